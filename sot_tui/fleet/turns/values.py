"""What the engine records about each agent's last turn."""

from enum import Enum

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record


class TurnState(Enum):
    RUNNING = "running"
    FINISHED = "finished"
    """It has ended normally."""
    STOPPED = "stopped"
    """It has ended in any other way, or the agent has had no turn."""


class AgentTurn(Record):
    """An agent's last turn. Its times only identify things, and are compared for equality."""

    state: TurnState = TurnState.STOPPED
    mark: TurnMark = TurnMark()
    logged_start: float | None = None
    """`Session.turn_started`; None if the turn is known only from status reports."""
    answered_at: float | None = None
    """`Session.answered_at`, once the log has shown its answer."""
    run_started_at: float | None = field(default=None, name="run_started")
    """`RowSnapshot.run_stamp` of the process in which it was found finished."""
    began_after: int | None = None
    """The number of the machine's last turn that had ended when this one began."""
    earlier_mail: float | None = None
    """`InboxSummary.newest_at` of the unread mail from before the turn. 0 if there was none, None if not known yet."""
    login_refusal: TurnMark | None = None
    """The turn in which its login was refused: this one, or the one before while this has had no reply yet."""

    @property
    def has_finished(self) -> bool:
        return self.state is TurnState.FINISHED


NO_TURN = AgentTurn()
