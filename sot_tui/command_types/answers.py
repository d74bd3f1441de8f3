"""Commands that answer, clear or snooze an agent's request for the user's attention."""

from msgspec import field

from sot_tui.client.command import (
    READS,
    USER_ONLY,
    WRITES,
    Command,
    CommandOutcome,
    CommandResult,
    ResultWithErrorField,
)
from sot_tui.fleet.values.requests import PendingAgentRequest
lazy from sot_tui.wake.choices import ParsedDialog


class MarkTurnSeen(Command[CommandOutcome], name="clear_done", access=WRITES):
    """Record that the user has seen an agent's finished turn, which clears its `done` flag (WRK-18)."""

    handle: str


class SnoozeWaitingAgent(Command[CommandOutcome], name="set_aside", access=WRITES):
    """Snooze an agent's request for attention until the agent's state changes. `snoozed=False` ends the snooze."""

    handle: str
    snoozed: bool = field(default=True, name="aside")


class RemoveStaleAddress(Command[CommandOutcome], name="leave", access=WRITES):
    """Unregister the address of an agent that no longer runs. The result has the same message as `sot-tui leave`."""

    handle: str


class TerminalDialogContent(ResultWithErrorField):
    """The dialog that an agent shows in its terminal."""

    lines: tuple[str, ...] = ()
    """The dialog's text, without its border; empty if no dialog was recognised."""
    keys: tuple[str, ...] = ()
    """The number keys of its options."""
    error: str = ""
    """Why no dialog was recognised; empty if one was."""
    labels: tuple[str, ...] = ()
    """The label of each key, for dialogs that do not number their options."""
    cut: bool = False
    """Whether the row's terminal is too small to show the whole dialog."""
    effects: tuple[str, ...] = ()
    """The effect of each key (`agents/channels/effects.py`)."""
    exact_lines: tuple[str, ...] = ()
    """The text of a permission, if `lines` has only one of several empty lines in it."""

    @classmethod
    def from_parsed(cls, dialog: ParsedDialog) -> TerminalDialogContent:
        labels = () if dialog.numbered else dialog.labels
        return cls(
            lines=dialog.lines,
            keys=dialog.option_number_keys,
            labels=labels,
            cut=dialog.is_truncated,
            effects=dialog.option_effects,
            exact_lines=() if dialog.exact_lines == dialog.lines else dialog.exact_lines,
        )


class ReadDialogInEnlargedTerminal(Command[TerminalDialogContent], name="read_whole_dialog", access=READS):
    """Return the full text of a dialog that is cut off on screen, by briefly making the agent's terminal taller."""

    row: str


class ReadTerminalDialog(Command[TerminalDialogContent], name="read_dialog", access=READS):
    """Return the dialog on an agent's screen."""

    row: str


class AnswerDialog(Command[CommandOutcome], name="answer_dialog", access=USER_ONLY, if_refused="nothing was changed"):
    """Answer an agent's dialog, provided that its screen still shows exactly what the user saw."""

    row: str
    key: str
    """`1` to `9`, or `0` to refuse."""
    seen: tuple[str, ...]
    """`TerminalDialogContent.lines` as the user saw them."""


class AnswerAgentRequest(
    Command[CommandOutcome], name="answer_need", access=USER_ONLY, if_refused="nothing was answered"
):
    """Answer the agent's request with this id, by option numbers or with free text."""

    id: str
    numbers: tuple[int, ...] = ()
    text: str = ""
    way: str = "in the list"
    """Ignored: the engine determines the origin itself."""


class AllowRequests(Command[CommandOutcome], name="allow_requests", access=USER_ONLY, if_refused="nothing was allowed"):
    """Allow the commands of these requests once, each when fewer than `max_working` agents work."""

    ids: tuple[str, ...]


class KeyboardOnlyDialogs(CommandResult):
    """The open dialogs that can be answered only by pressing keys in an agent's terminal.

    `requests` holds (agent id, dialog) pairs, with the ids that the dashboard's agent list uses.
    """

    requests: tuple[tuple[str, PendingAgentRequest], ...] = ()


class ReadKeyboardOnlyDialogs(Command[KeyboardOnlyDialogs], name="read_screens", access=READS):
    """Read the dialogs on agents' screens that can be answered only with keystrokes, not through a hook or a server."""


class SetAwayMode(Command[CommandOutcome], name="set_away", access=USER_ONLY):
    """Turn away mode on or off."""

    away: bool
