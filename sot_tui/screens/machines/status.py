"""The status of a machine that is not connected."""

from sot_tui.base.clock import format_age
from sot_tui.base.records import Record
from sot_tui.client.machines.status import ConnectionState


class MachineOutage(Record):
    """Why there is no connection to a machine, and since when."""

    name: str
    state: str
    """`connecting`, `offline` or `is not seen`."""
    reason: str
    since: float
    """On this machine's clock."""
    since_there: float
    """On the other machine's clock. Its agents are shown as they were at that time."""

    def format_short_status(self, now: float) -> str:
        """Return a few words for the top bar, such as "atlas offline for 4m"."""
        if self.state == OFFLINE:
            return f"{self.name} {self.state} for {format_age(now - self.since)}"
        return f"{self.name} {self.state}"

    def format_headline_and_reason(self, now: float) -> str:
        return ": ".join(filter(None, (self.format_short_status(now), self.reason.rstrip("."))))


CONNECTING = "connecting"
OFFLINE = "offline"
NOT_SEEN = "is not seen"
OUTAGE_WORDS = {
    ConnectionState.CONNECTING: CONNECTING,
    ConnectionState.LOST: OFFLINE,
    ConnectionState.NEEDS_UPGRADE: NOT_SEEN,
}
