"""Decides whether an agent should be woken for unread mail, and whether typing into its terminal is safe.

WAK-01 to WAK-12 require a Claude Code terminal with an empty input box, 1.5 s without a change above the box's lower
border, and no Stop hook started in the last minute (`stop_at`).

That is not enough: the box can look idle for 19 s while the agent streams a reply. So nothing is typed while there is
any other sign that the agent is working. These signs were chosen by measuring false positives and negatives on recorded
sessions (docs/internals/terminals.md). They can only forbid typing, never allow it. Those that can stay on an idle
screen are ignored after a while. No I/O: the caller passes in the time and screen.

Any other agent is held to the same rules. Its definition says what its box and a running turn look like.
"""

from enum import Enum

from sot_tui.agents import abilities, catalog, terminal_status
from sot_tui.base.records import Record
from sot_tui.fleet.evidence import derive_state_ignoring_background_tasks
from sot_tui.fleet.values.states import State
from sot_tui.wake import dialog, leftovers, prompt
from sot_tui.wake.input_box import DRAFT, InputBox, find_input_box
from sot_tui.wake.intake import TAKEN_IN, InputIntake
from sot_tui.wake.prompt import InputBoxAvailability, InputBoxState
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.agents.report import StatusReport
lazy from sot_tui.wake.terminal import ScreenSnapshot

STILL_SECS = 1.5
"""Seconds that the screen must be unchanged before anything is typed (WAK-03)."""
STOP_SECS = 60.0
"""Seconds after `stop_at` during which the Stop hook is assumed to be running (WAK-12)."""
STOP_AHEAD_SECS = 1.0
"""How many seconds in the future a `stop_at` may be and still count."""
REMIND_SECS = 600.0
"""Seconds after which an agent is reminded of unread mail (WAK-08)."""
USER_TYPING_SECS = 2.5
"""Seconds after the user's last keystroke during which nothing is typed into that row."""
WEAK_EVIDENCE_SECS = 25.0
"""Seconds of an unchanged screen after which a busy title or status report is ignored.

This is longer than any pause observed in a turn (19 s), and lets us wake an agent whose last report was `working`.
"""
STRONG_EVIDENCE_SECS = 180.0
"""Seconds after which busy indicators in and below the input box are ignored. Another version may show them idle."""
AGENTS_STILL_SECS = 3.0
"""Replaces `WEAK_EVIDENCE_SECS` when background agents may be why the title or status says `working`."""
ENTER_AGAIN_SECS = 10.0
"""Minimum seconds between two presses of Enter for one wake line."""
FLOOR_SECS = 20.0
"""Seconds after the last heartbeat during which `floor` means a running turn. Esc leaves `floor` set forever."""

_IDLE_COLOR = "default"
_INTERRUPT = "esc to interrupt"
_HINT_ROWS = 3
"""How many rows below the box may contain the interrupt hint. The user's status line can come before it."""
_BUSY_TITLES = "◐◑◒◓"
_BRAILLE = ("\u2800", "\u28ff")
_QUEUED_HINT = "edit queued messages"


class WakeAction(Enum):
    """What may be typed into an idle agent's terminal to notify it of mail. `sot-tui screen` prints the value."""

    TYPE = "type"
    ENTER = "enter"
    NO = "no"


class WakeDecision(Record):
    """Whether it is safe to type into an agent's terminal right now, and the reason if not."""

    action: WakeAction
    reason: str = ""
    prompt: InputBoxState = InputBoxState(InputBoxAvailability.REFUSED)
    retry_soon: bool = False
    """Whether the same screen would be accepted after a short wait."""


class TerminalObservation(Record):
    """An agent terminal's screen at one point in time, with the state of its input and output."""

    screen: ScreenSnapshot
    lag: int = 0
    """Bytes of the agent's output that are not on the screen yet."""
    synchronizing: bool = False
    """Whether the agent is in the middle of drawing a synchronized frame."""
    queued: int = 0
    """Bytes of input that the agent has not read yet."""
    user_idle_s: float | None = None
    """Seconds since the user last typed into the row, or None if they never have."""
    report: StatusReport | None = None
    """The status that the agent has reported to the terminal. If None, it is taken from `screen`."""
    intake: InputIntake = TAKEN_IN
    quiet_s: float = 0.0
    """Seconds for which the terminal has had no output, and so has shown this very screen."""


class AgentStateForWakeDecision(Record):
    """The state of an agent and its terminal, apart from the screen, that decides whether the agent may be woken."""

    definition: AgentDefinition = catalog.DEFAULT
    vim: bool = False
    """Whether vim mode was seen in the row or is enabled in its agent's settings."""
    stop_age: float | None = None
    """Seconds since `stop_at`, or None if it is not set."""
    floor_age: float | None = None
    """Seconds since the running turn's last heartbeat, or None if no turn is running."""
    dialog: bool = False
    """Whether the registry says that a dialog or a question is waiting for the user."""


class ScreenStillnessTracker(Record):
    """Tracks how long an agent's screen, down to the bottom of its input box, has been unchanged."""

    part: object = None
    since: float = 0.0

    def observe_screen(
        self, screen: ScreenSnapshot, now: float, definition: AgentDefinition = catalog.DEFAULT
    ) -> ScreenStillnessTracker:
        """Return this tracker, or a new one that starts at `now` if the screen has changed."""
        part = get_screen_region_watched_for_changes(screen, definition)
        return self if part == self.part else ScreenStillnessTracker(part, now)


UNSEEN = ScreenStillnessTracker()
"""The initial value, for a screen that has not been observed yet."""
DIALOG_OPEN = "dialog open"
SCREEN_CHANGING = "screen moving"
SCREEN_LAGGING = "its screen lags behind"
UNREAD_KEYS = "its agent has not read its keys"
USER_TYPING = "someone is typing"
STOP_HOOK = "stop hook running"
VIM = "vim mode: never typed into"
WORKING = "a turn is at work"


def get_screen_region_watched_for_changes(
    screen: ScreenSnapshot, definition: AgentDefinition = catalog.DEFAULT
) -> object:
    """Return the part of a screen that must be unchanged before typing.

    That is the cursor and the rows down to the input box's lower border, or all rows if there is no box.
    """
    box = find_input_box(screen, prompt.get_wake_style(definition))
    rows = screen.rows if box is None else screen.rows[: box.last + 2]
    return (screen.columns, screen.cursor_x, screen.cursor_y, rows)


def why_typing_is_forbidden(row: AgentStateForWakeDecision) -> str:
    """Return why an agent's terminal must not be typed into, whatever its screen shows, or ""."""
    if not abilities.is_woken_by_typing(row.definition):
        name = catalog.SHELL.name if row.definition is catalog.SHELL else row.definition.key
        return f"{name}: never typed into"
    if row.vim:
        return VIM
    if row.stop_age is not None and -STOP_AHEAD_SECS <= row.stop_age < STOP_SECS:
        return STOP_HOOK
    return ""


def find_sign_of_running_turn(
    observation: TerminalObservation, row: AgentStateForWakeDecision, prompt_state: InputBoxState, rest_s: float
) -> str:
    """Return a sign that the agent is still working although its input box looks idle, or "" if there is none."""
    screen = observation.screen
    box = prompt_state.box
    if box is None:
        return ""
    if not row.definition.has_protocol_screen:
        return _find_defined_sign(observation, row.definition)
    if rest_s < STRONG_EVIDENCE_SECS:
        drawn = _find_busy_indicator(screen, box)
        if drawn:
            return drawn
    state = derive_state_ignoring_background_tasks(
        observation.report
        or terminal_status.terminal_status_to_status_report(terminal_status.terminal_status_from_screen(screen.status))
    )
    if state is State.BLOCKED:
        return "status report: blocked"
    if row.floor_age is not None and row.floor_age < FLOOR_SECS:
        return "fresh heartbeat"
    expiry_s = AGENTS_STILL_SECS if has_background_agents(observation, prompt_state) else WEAK_EVIDENCE_SECS
    if rest_s >= expiry_s:
        return ""  # the title and status stay busy while background agents run, even with a free prompt
    if screen.title.startswith(tuple(_BUSY_TITLES)) or _BRAILLE[0] <= screen.title[:1] <= _BRAILLE[1]:
        return "title"
    return "status report: working" if state is State.WORKING else ""


def _find_defined_sign(observation: TerminalObservation, definition: AgentDefinition) -> str:
    """These signs never expire, since nobody has measured how long such an agent may pause in a turn."""
    report = observation.report
    if report is None or not report.state:
        report = terminal_status.infer_agent_status_from_screen(read_screen_lines(observation.screen), definition, 0.0)
    state = derive_state_ignoring_background_tasks(report)
    return f"{report.source}: {report.state}" if state in {State.WORKING, State.BLOCKED} else ""


def _find_busy_indicator(screen: ScreenSnapshot, box: InputBox) -> str:
    """Return the indicator in or below the input box that shows a running turn, or ""."""
    glyph = screen.rows[box.first][box.left - 2]
    if glyph.fg != _IDLE_COLOR or glyph.dim:
        return "colour of the prompt"
    lines = read_screen_lines(screen)
    below = [line for line in lines[box.last + 2 :] if line][:_HINT_ROWS]
    if any(_INTERRUPT in line for line in below):
        return "interrupt hint"
    return "messages are queued" if _QUEUED_HINT in lines[box.first] else ""


def has_background_agents(observation: TerminalObservation, prompt_state: InputBoxState) -> bool:
    """Return whether sub-agents are running, according to the status report or their panel below the input box."""
    if prompt_state.box is None:
        return False
    if observation.report is not None and any(not part.command for part in observation.report.parts):
        return True
    return any(
        line.startswith("  ● main") for line in read_screen_lines(observation.screen)[prompt_state.box.last + 2 :]
    )


def read_box_state(observation: TerminalObservation, definition: AgentDefinition) -> InputBoxState:
    """Return the state of the input box. The notice is still ours if our own Enter has added a line break to it.

    That does not go for the protocol's box, which must hold exactly the line (WAK-09).
    """
    state = prompt.read_input_box_state(observation.screen, definition)
    if definition.has_protocol_screen or not observation.intake.is_ours or state.reason != DRAFT:
        return state
    style = prompt.get_wake_style(definition)
    if leftovers.holds_text_and_line_break(observation.screen, style, prompt.WAKE_LINE):
        return InputBoxState(InputBoxAvailability.HOLDS, f"it holds {prompt.WAKE_LINE}", state.box)
    return state


def decide_wake(
    observation: TerminalObservation, row: AgentStateForWakeDecision, still_s: float, rest_s: float = 0.0
) -> WakeDecision:
    """Decide what may be typed into the terminal of an agent that has unread mail.

    `still_s` is how many seconds its screen has been unchanged. `rest_s` is the same time as estimated from occasional
    polls, which can miss a change. It is therefore used only to dismiss stale signs that the agent is working, never as
    proof that the screen is still.
    """
    prompt_state = read_box_state(observation, row.definition)

    def build_do_not_wake_decision(reason: str, *, waits: bool = False) -> WakeDecision:
        return WakeDecision(WakeAction.NO, reason, prompt_state, waits)

    refused = why_typing_is_forbidden(row) or (VIM if prompt_state.vim else "")
    if refused:
        return build_do_not_wake_decision(refused)
    if observation.lag or observation.synchronizing:
        return build_do_not_wake_decision(SCREEN_LAGGING, waits=True)
    if prompt_state.verdict is InputBoxAvailability.REFUSED:
        is_open = prompt_state.box is None and (row.dialog or dialog.detect_dialog(observation.screen) is not None)
        return build_do_not_wake_decision(DIALOG_OPEN if is_open else prompt_state.reason)
    work = find_sign_of_running_turn(observation, row, prompt_state, max(still_s, rest_s))
    if work:
        return build_do_not_wake_decision(f"{WORKING} ({work})", waits=has_background_agents(observation, prompt_state))
    if observation.queued:
        return build_do_not_wake_decision(UNREAD_KEYS, waits=True)
    if observation.user_idle_s is not None and observation.user_idle_s < USER_TYPING_SECS:
        return build_do_not_wake_decision(USER_TYPING, waits=True)
    if observation.intake.obstacle:
        return build_do_not_wake_decision(observation.intake.obstacle)
    if still_s < STILL_SECS:
        return build_do_not_wake_decision(SCREEN_CHANGING, waits=True)
    return WakeDecision(
        WakeAction.TYPE if prompt_state.verdict is InputBoxAvailability.FREE else WakeAction.ENTER, "", prompt_state
    )


# -- when mail calls for a wake ----------------------------------------------------------------------------------------


class LastWakeRecord(Record):
    """The daemon's in-memory record of when it last woke the agent at one address."""

    newest: int
    """The 1-based inbox line number of the newest unread message when the wake line was typed."""
    at: float
    """The monotonic time at which it was typed."""
    enter_pending: bool = False
    """Whether the wake line was typed but has not been submitted."""
    not_before: float = 0.0
    """The monotonic time before which Enter is not retried, since a hung agent may not have read the last one yet."""
    is_lost: bool = False
    """Whether the line has left the input box, but the user may have deleted it, or the agent dropped it."""


class ScheduledWakeAction(Enum):
    """What the daemon should do next to tell an idle agent about its unread mail."""

    NOTHING = "nothing"
    FORGET = "forget"
    """All mail is read, so the record of the last wake can be dropped."""
    WAKE = "wake"
    """Type the wake line, or only press Enter if the input box already contains it."""
    COMPLETE = "complete"
    """Only press Enter, once the input box contains exactly the wake line."""


def choose_next_wake_action(
    unread: int, newest: int, last_wake: LastWakeRecord | None, now: float
) -> ScheduledWakeAction:
    """Decide the next step in telling an agent about its `unread` messages by typing a new-mail notice.

    `newest` is the inbox line number of the newest message. If a notice was typed but not submitted, the next step is
    to press Enter, even if the mail has since been read (WAK-09). No second notice is typed for ten minutes in that
    case, even if new mail arrives.
    """
    if last_wake is not None and last_wake.enter_pending and now - last_wake.at < REMIND_SECS:
        return ScheduledWakeAction.COMPLETE if now >= last_wake.not_before else ScheduledWakeAction.NOTHING
    if not unread:
        return ScheduledWakeAction.FORGET if last_wake is not None else ScheduledWakeAction.NOTHING
    if last_wake is None or newest > last_wake.newest or now - last_wake.at >= REMIND_SECS:
        return ScheduledWakeAction.WAKE
    return ScheduledWakeAction.NOTHING
