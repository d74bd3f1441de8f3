"""A doubtful screen counts as neither a free input box nor a dialog, and malformed output has no effect."""

import sys

import pytest

from sot_tui.agents.input_boxes import STYLES
from sot_tui.wake import cells, dialog, input_box, passthrough, pastes, prompt
from sot_tui.wake.asciicast import parse_asciicast
from sot_tui.wake.choices import OptionSelectionMethod, ParsedDialog, parse_dialog
from sot_tui.wake.grid import ScreenGrid
from sot_tui.wake.policy import WakeAction
from sot_tui.wake.prompt import WAKE_BOX, InputBoxAvailability
from sot_tui.wake.replay import RecordingPlayer
from sot_tui.wake.screen_lines import is_horizontal_rule
from sot_tui.wake.terminal import TerminalEmulator

pytestmark = pytest.mark.guard

COLUMNS = 40
RULE, MARK, PLACEHOLDER = "─" * COLUMNS, "❯\u00a0", "[Pasted text #1]"
CURSOR, HIDE, DIM, PLAIN = "\x1b7", "\x1b[?25l", "\x1b[2m", "\x1b[m"
CLAUDE, CODEX, OPENCODE = STYLES["claude"], STYLES["codex"], STYLES["opencode"]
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
def test_screen_when_it_only_resembles_an_input_box_then_none_is_found(style, lines):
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
def test_box_when_it_holds_only_spaces_lines_or_a_placeholder_then_that_is_a_draft(lines):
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
def test_empty_box_when_the_line_below_shows_another_mode_then_it_takes_no_prompt(agent, line, below):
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
def test_box_when_it_may_hold_something_else_then_it_does_not_hold_the_prompt(line, text):
    assert not input_box.input_box_contains_only(box(line + CURSOR), CLAUDE, text)


@pytest.mark.parametrize("shown", [f"{CURSOR}one two three", f"three{CURSOR}", CURSOR + PLACEHOLDER])
def test_prompt_when_any_form_of_it_is_still_in_the_box_then_it_has_not_been_sent(shown):
    assert not input_box.is_text_gone_from_input_box(box(MARK + shown), CLAUDE, "one\ntwo three")


def test_menu_when_the_line_is_the_prompts_own_then_it_is_no_entry():
    assert input_box.read_selected_menu_entry(box(" > /chat", f"  clear{CURSOR}"), STYLES["gemini"], draw()) == ""


def test_prompt_when_it_starts_with_a_bang_then_no_agent_gets_it_as_a_shell_command():
    for agent in ("claude", "codex"):
        assert pastes.split_into_pastes("!ls", STYLES[agent])[0] == " "
    for agent in ("copilot", "pi"):
        with pytest.raises(pastes.UntypablePrompt):
            pastes.split_into_pastes("!ls", STYLES[agent])


def test_wake_when_the_box_is_not_exactly_free_or_the_line_then_it_is_refused():
    start = f"{MARK}[sot-comm] you have mail: run"
    assert (
        prompt.read_claude_input_box_state(box(start, f"  comm-poll.sh{CURSOR}")).verdict is InputBoxAvailability.HOLDS
    )
    states = [
        prompt.read_claude_input_box_state(box(start, f"x comm-poll.sh{CURSOR}")),
        prompt.read_claude_input_box_state(box(start[:14] + CURSOR + start[14:], "  comm-poll.sh")),
        prompt.read_claude_input_box_state(box(f"{MARK}{CURSOR}a{DIM} hint{PLAIN}")),
        prompt.read_codex_input_box_state(draw(f"› {CURSOR}draft")),
        prompt.read_codex_input_box_state(draw(f"›    {CURSOR}")),
    ]
    assert [state.verdict for state in states] == [InputBoxAvailability.REFUSED] * 5


def test_rule_when_it_is_short_or_has_other_text_then_it_is_no_border():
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
def test_text_when_it_only_resembles_a_dialog_then_none_is_detected(lines):
    assert dialog.detect_dialog(draw(*lines)) is None


def test_permission_when_open_then_it_is_no_startup_dialog():
    assert dialog.detect_dialog(draw(RULE, *MENU))
    assert not dialog.is_startup_dialog(MENU)


@pytest.mark.parametrize(
    "options", [("   1. Red", " ❯ 2. my own words"), ("   1. Red", " ❯ 2. Type something.", "   3. Blue")]
)
def test_option_when_a_text_field_may_have_focus_then_no_digit_is_typed(options):
    assert parse_dialog(draw(RULE, " Which?", *options, " Esc to cancel")).method is OptionSelectionMethod.DOWN


def test_option_when_it_leaves_the_dialog_open_then_it_is_no_answer():
    offer = ParsedDialog((), ("Yes", "No", "Type something."), OptionSelectionMethod.NUMBER, kind="permission")
    assert (offer.deny_option_index, offer._replace(space_ticks=True).deny_option_index) == (1, None)
    assert offer.does_option_keep_dialog_open(2)


def test_buttons_when_not_exactly_one_is_selected_or_the_top_may_be_hidden_then_that_counts():
    def parse(buttons, top):
        return parse_dialog(draw(*[""] * top, "┃ Permission required", f"┃   {buttons}", "┃ ctrl+f fullscreen"))

    allow, reject = f"\x1b[41mAllow{PLAIN}", f"\x1b[41mReject{PLAIN}"
    assert [parse(f"{allow}   Reject", top).is_truncated for top in (1, 2)] == [True, False]
    assert parse(f"{allow}   {reject}", 2) is None


@pytest.mark.parametrize(
    "chunks",
    [[b"\x1bP2;title\x1b\\"], [b"\x1b]2;title\x18"], [b"\x1b]2;title", b"x" * 20_000 + b"\x07"]],
    ids=["another kind", "cancelled", "too long"],
)
def test_string_when_it_is_no_complete_command_then_it_sets_no_title(chunks):
    terminal = TerminalEmulator(COLUMNS, 2)
    for chunk in chunks:
        terminal.feed(chunk, 0)
    assert terminal.snapshot(0).title == ""


def test_output_when_it_completes_a_query_then_it_does_not_only_draw():
    terminal = TerminalEmulator(COLUMNS, 2)
    terminal.feed(b"\x1b[", 0)
    assert not terminal.has_only_drawing_sequences(b"6n")


def test_character_when_it_has_no_width_or_none_is_known_then_it_takes_no_cell(monkeypatch):
    grid = ScreenGrid(3, 1, 0)
    grid.draw("é\x01b")
    monkeypatch.setitem(sys.modules, "wcwidth", None)
    assert (grid.display, cells._char_width("\u0591")) == (["éb "], 0)


def test_clipboard_when_a_program_reads_it_or_writes_too_much_then_nothing_is_passed_on():
    assert passthrough.parse_clipboard_write("c;?") == ""
    assert passthrough.decode_clipboard_text("eHh4" * (passthrough.COPY_LIMIT // 4 + 1)) == ""


@pytest.mark.parametrize(("data", "action"), [("\x1b[?62;22c", WakeAction.TYPE), ("a", WakeAction.NO)])
def test_recorded_input_when_it_is_the_terminals_own_reply_then_it_is_not_the_user_typing(data, action):
    player = RecordingPlayer(COLUMNS, 5)
    player.feed_event((0, "o", f"{RULE}\r\n{MARK}{CURSOR}\r\n{RULE}\x1b8"))
    player.feed_event((10, "i", data))
    assert player.snapshot_at(11).decision.action is action


def test_recording_when_it_is_damaged_or_would_stall_the_emulator_then_it_is_rejected():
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
