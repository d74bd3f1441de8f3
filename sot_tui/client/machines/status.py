"""The state of the connection to a remote machine, and the errors raised when it fails."""

from enum import Enum

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record


class ConnectionState(Enum):
    """The state of the connection to a remote machine. The value is the word shown to the user."""

    CONNECTING = "connecting"
    """The first attempt has not ended yet."""
    CONNECTED = "connected"
    LOST = "lost"
    """The connection broke, or could never be made."""
    NEEDS_UPGRADE = "needs upgrade"
    """ssh works, but sot-tui is missing there, or is of another release."""


class MachineStatus(Record):
    """The state of the connection to another machine, with the time and reason."""

    state: ConnectionState
    since: float
    """When the state began, on this machine's clock. After a loss, this is when the machine was last heard from."""
    reason: str = ""
    """One sanitized line, without the machine's name in front; empty while connecting or connected."""
    version: str = ""
    """The version of its daemon; empty until it has been connected."""

    @property
    def is_connected(self) -> bool:
        return self.state is ConnectionState.CONNECTED


class MachineUnreachable(RefusedError):
    """A machine's daemon could not be reached, or the connection to it broke."""

    def __init__(self, problem: str, advice: str = "") -> None:
        super().__init__(f"{problem}; {advice}" if advice else problem)
        self.problem = problem
        """The message without its advice."""


class LoginFailed(MachineUnreachable):
    """The ssh login was refused, or it needed a prompt, such as for a password or an unknown host key."""


class MachineNeedsUpgrade(MachineUnreachable):
    """The two machines run different releases. The message says which to upgrade."""


class NotInstalledOnMachine(MachineNeedsUpgrade):
    """The remote machine lacks this release of sot-tui, and has no later one. Installing this version fixes it."""
