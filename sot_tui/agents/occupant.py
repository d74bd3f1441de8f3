"""Describes an agent or shell that works in a folder, so that a git merge can avoid disturbing it.

The `fleet` package, which tracks running agents, creates these records. The `work` package, which runs git, reads them.
"""

from collections.abc import Iterable

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record


class AgentOrShellInFolder(Record):
    """An agent or shell that works in a folder, and whether it is busy."""

    name: str
    folder: str
    handle: str = ""
    row: str = ""
    in_turn: bool = False
    at_rest: bool = False
    """Known to be idle, so ending it interrupts nothing."""
    pid: int = 0
    """The agent's process; 0 if it is unknown."""
    turn: TurnMark | None = None
    """The mark for a record that is made about its work now. None if no engine numbers its turns."""
    command: str = ""
    """What a shell runs; empty for an idle shell or an agent."""
    is_setting_up: bool = False
    """The project's set-up still runs, so its files cannot yet be told from the agent's."""


def name_working_agent(occupants: Iterable[AgentOrShellInFolder]) -> str:
    """Return an agent whose files are not ready to be committed, or "" if there is none."""
    return next((occupant.name for occupant in occupants if occupant.in_turn or occupant.is_setting_up), "")


def find_turn_mark(occupants: Iterable[AgentOrShellInFolder], folder: str) -> TurnMark | None:
    return next((occupant.turn for occupant in occupants if occupant.folder == folder and occupant.turn), None)
