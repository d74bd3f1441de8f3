"""What the engine records about each agent's last turn."""

from enum import Enum, auto

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.json_values import json_keys
from sot_tui.base.records import Record


class TurnState(Enum):
    RUNNING = auto()
    FINISHED = auto()
    """It has ended normally."""
    STOPPED = auto()
    """It has ended in any other way, or the agent has had no turn."""


@json_keys(run_started_at="run_started")
class AgentTurn(Record):
    """An agent's last turn. Its times only identify things, and are compared for equality."""

    state: TurnState = TurnState.STOPPED
    mark: TurnMark = TurnMark()
    logged_start: float | None = None
    """`Session.turn_started`; None if the turn is known only from status reports."""
    answered_at: float | None = None
    """`Session.answered_at`, once the log has shown its answer."""
    run_started_at: float | None = None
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
