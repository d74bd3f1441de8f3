"""The wake can read any screen a program draws, and calls it free only if it meets WAK-02."""

from hypothesis import given, strategies as st

from sot_tui.wake import choices, dialog, policy, prompt
from sot_tui.wake.policy import AgentStateForWakeDecision, TerminalObservation, WakeAction
from sot_tui.wake.prompt import InputBoxAvailability
from sot_tui.wake.screen_lines import is_horizontal_rule, read_screen_lines
from sot_tui.wake.terminal import TerminalEmulator

COLUMNS = 40
LINES = 8
RULE = "─" * COLUMNS
PIECES = (
    RULE,
    "─── ↑ 1 more " + "─" * 27,
    "❯\u00a0",
    "❯ ",
    "❯ 1. Yes",
    "  2. No",
    "!\u00a0",
    "› 1. Yes (y)",
    "  ● main",
    "  ◯ other",
    prompt.WAKE_LINE,
    "Do you want to proceed?",
    "esc to interrupt",
    "Esc to cancel",
    "-- INSERT --",
    " ☐ Format",
    "\x1b[2m",
    "\x1b[7m",
    "\x1b[0m",
    "\x1b[38;5;246m",
    "\r\n",
    "\r\n",
    "\x1b[H",
    "\x1b[2J",
    "\x1b[5;3H",
    "▔" * COLUMNS,
    "\u00a0",
    "日本",
    "a",
    "\x1b]0;◐ x\x07",
    "\x1b]7501;state=working\x07",
)
drawn = st.one_of(
    st.lists(st.sampled_from(PIECES), max_size=30).map("".join),
    st.text(max_size=200),
)


@given(drawn, st.integers(1, 60), st.integers(1, 12))
def test_any_screen_is_read_without_an_error(text: str, columns: int, lines: int) -> None:
    terminal = TerminalEmulator(columns, lines)
    terminal.feed(text.encode("utf-8", "replace"), 0.0)
    screen = terminal.snapshot(0.0)
    dialog.detect_dialog(screen)
    choices.parse_dialog(screen)
    policy.get_screen_region_watched_for_changes(screen)


@given(st.lists(st.sampled_from(PIECES), max_size=30).map("".join))
def test_screen_judged_free_meets_the_contracts_conditions(text: str) -> None:
    """WAK-02: a free prompt has its glyph and no-break space between two rules, no draft, and the cursor in front."""
    terminal = TerminalEmulator(COLUMNS, LINES)
    # A box below whatever is drawn, so that many of the screens come near to a free one.
    terminal.feed(f"{text}\x1b[0m\x1b[6;1H{RULE}\r\n❯\u00a0\r\n{RULE}\x1b[7;3H{text[-1:]}".encode(), 0.0)
    screen = terminal.snapshot(0.0)
    seen = prompt.read_claude_input_box_state(screen)
    if seen.verdict is InputBoxAvailability.FREE:
        rows = read_screen_lines(screen)
        row = screen.rows[screen.cursor_y]
        assert all(is_horizontal_rule(rows[at], COLUMNS) for at in (screen.cursor_y - 1, screen.cursor_y + 1))
        start = "".join(cell.data for cell in row).index("❯\u00a0")
        assert start + 1 <= screen.cursor_x <= start + 2
        undimmed = [cell for cell in row[start + 2 :] if not cell.dim and cell.data != " "]
        assert all(cell.reverse for cell in undimmed)
        assert dialog.detect_dialog(screen) is None
    judged = policy.decide_wake(TerminalObservation(screen), AgentStateForWakeDecision(), 2.0)
    assert judged.action is WakeAction.NO or seen.verdict is not InputBoxAvailability.REFUSED
