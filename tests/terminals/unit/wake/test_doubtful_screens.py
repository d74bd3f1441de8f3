"""A doubtful screen counts as neither a free input box nor a dialog, and malformed output has no effect."""

import sys

import pytest

from sot_tui.agents.input_boxes import STYLES
from sot_tui.wake import cells, dialog, input_box, passthrough, pastes, prompt
from sot_tui.wake.asciicast import parse_asciicast
from sot_tui.wake.buffer.grid import ScreenGrid
from sot_tui.wake.choices import OptionSelectionMethod, ParsedDialog, parse_dialog
from sot_tui.wake.policy import WakeAction
from sot_tui.wake.prompt import WAKE_BOX, InputBoxAvailability
from sot_tui.wake.replay import RecordingPlayer
from sot_tui.wake.screen_lines import is_horizontal_rule
from sot_tui.wake.terminal import TerminalEmulator

pytestmark = pytest.mark.guard

COLUMNS = 40
RULE = "─" * COLUMNS
MARK = "❯\u00a0"
PLACEHOLDER = "[Pasted text #1]"
CURSOR = "\x1b7"
HIDE = "\x1b[?25l"
DIM = "\x1b[2m"
PLAIN = "\x1b[m"
CLAUDE = STYLES["claude"]
CODEX = STYLES["codex"]
OPENCODE = STYLES["opencode"]
MENU = (" Do you want to proceed?", " ❯ 1. Yes", "   2. No", " Esc to cancel")


def draw(*lines):
    """Return a screen with these lines. `CURSOR` marks the cursor's place."""
    terminal = TerminalEmulator(COLUMNS, 10)
    terminal.feed(("\r\n".join(lines) + "\x1b8").encode(), 0)
    return terminal.snapshot(0)


def box(*lines):
    return draw(RULE, *lines, RULE)


@pytest.mark.parametrize(
    ("style", "lines"),
    [
        (CLAUDE, (RULE, MARK, CURSOR + RULE, "text", RULE)),
        (CLAUDE, (RULE, f"  one{CURSOR}", "  two", RULE)),
        (CLAUDE, (RULE, "one", f"  two{CURSOR}", RULE)),
        (WAKE_BOX, (RULE, "  one", f"  two{CURSOR}", RULE)),
        (WAKE_BOX, ("▄" * COLUMNS, MARK + CURSOR, "▀" * COLUMNS)),
        (CODEX, ("› an old prompt", f"• its answer{CURSOR}")),
        (OPENCODE, ("┃", f"┃  {CURSOR}{HIDE}", "╹")),
        (OPENCODE, ("  ┃", f"x ┃  {CURSOR}", "  ╹")),
    ],
)
def test_screen_that_only_resembles_an_input_box_has_none(style, lines):
    assert input_box.find_input_box(draw(*lines), style) is None


@pytest.mark.parametrize(
    "lines",
    [
        (f"{MARK}{DIM}a hint{PLAIN}", f"  {CURSOR}"),
        (f"{MARK}      {CURSOR}",),
        (f"{MARK}{DIM}a{CURSOR}{PLAIN}",),
        (MARK + CURSOR, ""),
        (f"{MARK}{CURSOR}{DIM}{PLACEHOLDER}{PLAIN}",),
    ],
)
def test_input_box_with_only_spaces_lines_or_a_placeholder_holds_a_draft(lines):
    assert input_box.why_not_ready_for_prompt(box(*lines), CLAUDE) == input_box.DRAFT


@pytest.mark.parametrize(
    ("agent", "line", "below"),
    [
        ("claude", MARK, "Enter to confirm"),
        ("claude", MARK, "-- NORMAL --"),
        ("claude", MARK, "  ◯ main"),
        ("gemini", " > ", "[NORMAL]"),
        ("copilot", "❯ ", " Shell"),
    ],
)
def test_empty_input_box_takes_no_prompt_if_the_line_below_shows_another_mode(agent, line, below):
    assert input_box.why_not_ready_for_prompt(draw(RULE, line + CURSOR, RULE), STYLES[agent]) == ""
    assert input_box.why_not_ready_for_prompt(draw(RULE, line + CURSOR, RULE, below), STYLES[agent])


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("!\u00a0hello", "hello"),
        (MARK, "🙂"),
        (f"{MARK}lo", "hello"),
        (f"{MARK}🙂", "one\ntwo"),
        (f"{MARK}draft{PLACEHOLDER}", "one\ntwo"),
        (f"{MARK}{PLACEHOLDER}draft", "one\ntwo"),
    ],
)
def test_input_box_that_may_hold_something_else_does_not_hold_the_prompt(line, text):
    assert not input_box.input_box_contains_only(box(line + CURSOR), CLAUDE, text)


@pytest.mark.parametrize("shown", [f"{CURSOR}one two three", f"three{CURSOR}", CURSOR + PLACEHOLDER])
def test_prompt_is_not_sent_while_any_form_of_it_is_in_the_input_box(shown):
    assert not input_box.is_text_gone_from_input_box(box(MARK + shown), CLAUDE, "one\ntwo three")


def test_line_of_the_prompt_itself_is_not_a_menu_entry():
    assert input_box.read_selected_menu_entry(box(" > /chat", f"  clear{CURSOR}"), STYLES["gemini"], draw()) == ""


def test_prompt_that_starts_with_a_bang_reaches_no_agent_as_a_shell_command():
    for agent in ("claude", "codex"):
        assert pastes.split_into_pastes("!ls", STYLES[agent])[0] == " "
    for agent in ("copilot", "pi"):
        with pytest.raises(pastes.UntypablePrompt):
            pastes.split_into_pastes("!ls", STYLES[agent])


def test_wake_is_refused_unless_the_input_box_is_exactly_free_or_holds_the_line():
    start = f"{MARK}[sot-comm] you have mail: run"
    assert (
        prompt.read_claude_input_box_state(box(start, f"  comm-poll.sh{CURSOR}")).verdict is InputBoxAvailability.HOLDS
    )
    states = [
        prompt.read_claude_input_box_state(box(start, f"x comm-poll.sh{CURSOR}")),
        prompt.read_claude_input_box_state(box(start[:14] + CURSOR + start[14:], "  comm-poll.sh")),
        prompt.read_claude_input_box_state(box(f"{MARK}{CURSOR}a{DIM} hint{PLAIN}")),
    ]
    assert [state.verdict for state in states] == [InputBoxAvailability.REFUSED] * 3


def test_rule_that_is_short_or_has_other_text_is_not_a_border():
    assert not is_horizontal_rule("───", COLUMNS)
    assert not is_horizontal_rule("─x─", 3)


@pytest.mark.parametrize(
    "lines",
    [
        (RULE, MARK, RULE, *MENU),
        MENU,
        ("Would you like to run it?", "› 1. Yes", "  2. No"),
        ("x │ Allow it?", "x │ ● 1. Yes", "x │   2. No", "x ╰──"),
        ("│ Allow it?", "│   1. Yes", "│   2. No", "╰──"),
        ("┃ Allow it?", "┃ 1. Yes", "┃ 2. No"),
    ],
)
def test_text_that_only_resembles_a_dialog_is_not_detected_as_one(lines):
    assert dialog.detect_dialog(draw(*lines)) is None


def test_open_permission_request_is_not_a_startup_dialog():
    assert dialog.detect_dialog(draw(RULE, *MENU))
    assert not dialog.is_startup_dialog(MENU)


@pytest.mark.parametrize(
    "options", [("   1. Red", " ❯ 2. my own words"), ("   1. Red", " ❯ 2. Type something.", "   3. Blue")]
)
def test_no_digit_is_typed_if_a_text_field_may_have_focus(options):
    assert parse_dialog(draw(RULE, " Which?", *options, " Esc to cancel")).method is OptionSelectionMethod.DOWN


def test_option_that_leaves_the_dialog_open_is_not_an_answer():
    offer = ParsedDialog((), ("Yes", "No", "Type something."), OptionSelectionMethod.NUMBER, kind="permission")
    assert (offer.deny_option_index, offer.replace(space_ticks=True).deny_option_index) == (1, None)
    assert offer.does_option_keep_dialog_open(2)


def test_buttons_need_exactly_one_selection_and_a_possibly_hidden_top_counts_as_cut():
    def parse(buttons, top):
        return parse_dialog(draw(*[""] * top, "┃ Permission required", f"┃   {buttons}", "┃ ctrl+f fullscreen"))

    allow = f"\x1b[41mAllow{PLAIN}"
    reject = f"\x1b[41mReject{PLAIN}"
    assert [parse(f"{allow}   Reject", top).is_truncated for top in (1, 2)] == [True, False]
    assert parse(f"{allow}   {reject}", 2) is None


@pytest.mark.parametrize(
    "chunks",
    [[b"\x1bP2;title\x1b\\"], [b"\x1b]2;title\x18"], [b"\x1b]2;title", b"x" * 20_000 + b"\x07"]],
    ids=["another kind", "cancelled", "too long"],
)
def test_incomplete_command_string_sets_no_title(chunks):
    terminal = TerminalEmulator(COLUMNS, 2)
    for chunk in chunks:
        terminal.feed(chunk, 0)
    assert terminal.snapshot(0).title == ""


def test_output_that_completes_a_query_is_not_treated_as_drawing_only():
    terminal = TerminalEmulator(COLUMNS, 2)
    terminal.feed(b"\x1b[", 0)
    assert not terminal.has_only_drawing_sequences(b"6n")


def test_character_of_zero_or_unknown_width_takes_no_cell(monkeypatch):
    grid = ScreenGrid(3, 1, 0)
    grid.draw("é\x01b")
    monkeypatch.setitem(sys.modules, "wcwidth", None)
    assert (grid.display, cells._char_width("\u0591")) == (["éb "], 0)


def test_clipboard_reads_and_oversized_writes_are_not_passed_on():
    assert passthrough.parse_clipboard_write("c;?") == ""
    assert passthrough.decode_clipboard_text("eHh4" * (passthrough.COPY_LIMIT // 4 + 1)) == ""


@pytest.mark.parametrize(("data", "action"), [("\x1b[?62;22c", WakeAction.TYPE), ("a", WakeAction.NO)])
def test_terminals_own_reply_in_a_recording_does_not_count_as_typing(data, action):
    player = RecordingPlayer(COLUMNS, 5)
    player.feed_event((0, "o", f"{RULE}\r\n{MARK}{CURSOR}\r\n{RULE}\x1b8"))
    player.feed_event((10, "i", data))
    assert player.snapshot_at(11).decision.action is action


def test_recording_that_is_damaged_or_would_stall_the_emulator_is_rejected():
    header = '{"version": 2, "width": 80, "height": 24}\n'
    for text, reason in (
        ("[]", "header"),
        (header.replace("2,", "4,"), "formats"),
        (header.replace("80", "9999"), "sizes go"),
        (header.replace("24", "9999"), "sizes go"),
        (header.replace("24", '"\\u001b"'), "size of 80x␛"),
        (header + 'broken\n[1, "o", "text"]\n', "line 2 is not JSON"),
        (header + '[1e99, "o", "text"]\n', "impossible time"),
    ):
        with pytest.raises(ValueError, match=reason):
            parse_asciicast(text.encode())
