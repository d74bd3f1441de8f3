"""What a dialog offers, by which keys, and that no part of it is left out."""

from pathlib import Path

import pytest

from sot_tui.cli.commands.recordings import screen as screen_verb
from sot_tui.wake import choices, dialog
from sot_tui.wake.choices import OptionSelectionMethod
from sot_tui.wake.terminal import TerminalEmulator
from tests.terminals.unit.wake.test_terminal_recordings import INDEX

DATA = Path(__file__).parents[3] / "data"
RULE = "─" * 60
PLAIN = ("Allow Bash?", "", "  rm -r build", "", "❯ 1. Yes", "  2. No")
BOX = (RULE, "❯\u00a0", RULE)


def offered(*lines):
    terminal = TerminalEmulator(60, 60)
    terminal.feed("\r\n".join(lines).encode(), 0.0)
    return choices.parse_dialog(terminal.snapshot(0.0))


def end_of(name):
    return screen_verb.replay_recording_until(*screen_verb.read_recording(str(DATA / name)), None)


@pytest.mark.parametrize("file", [one["file"] for one in INDEX if one["verdict"].startswith("dialog")])
def test_recorded_dialog_can_be_answered_and_is_cut_only_on_a_small_screen(file):
    parsed = choices.parse_dialog(end_of(f"recordings/{file}").screen)
    assert len(parsed.option_number_keys) >= 2
    assert parsed.is_truncated == ("40x15" in file)


@pytest.mark.parametrize(
    ("file", "choice", "label", "key"),
    [
        ("recordings/claude-2.1.358-permission-named-session-80x24", 3, "No", ("4", True)),
        ("recordings/claude-2.1.358-permission-auto-mode-off-120x40", 0, "No", ("enter", True)),
        ("recordings/claude-2.1.358-permission-auto-mode-off-120x40", 1, "Yes", ("down", False)),
        ("recordings/claude-2.1.332-api-key-dialog-80x24", 0, "Yes", ("up", False)),
        ("recordings/claude-2.1.332-question-own-answer-empty-80x24", 0, "INI", ("up", False)),
        ("recordings/claude-2.1.358-plan-approval-80x24", 1, "Yes, manually approve edits", ("2", True)),
        ("recordings/claude-2.1.358-auto-mode-check-dialog-120x40", 0, "stay in auto mode", ("enter", True)),
        ("recordings/claude-2.1.358-auto-mode-check-dialog-120x40", 2, "cancel", ("escape", True)),
        ("recordings/claude-2.1.359-trust-dialog-80x24", 0, "No, exit", ("up", False)),
        ("recordings/claude-2.1.359-trust-dialog-80x24", 1, "Yes, I trust this folder", ("down", False)),
        ("recordings/codex-0.171.0-approval-command-80x24", 0, "Yes, proceed (y)", ("1", True)),
        ("recordings/codex-0.177.3-trust-dialog-80x24", 0, "Trust and continue", ("enter", True)),
        ("dialogs/gemini", 0, "Allow once", ("1", True)),
        ("dialogs/copilot", 0, "Yes", ("1", True)),
        ("dialogs/opencode", 2, "Reject", ("right", False)),
    ],
)
def test_chosen_answer_uses_the_key_that_the_dialog_offers(file, choice, label, key):
    moment = end_of(f"{file}.cast")
    parsed = choices.parse_dialog(moment.screen)
    assert (parsed.labels[choice], parsed.next_key_to_select_option(choice), parsed.is_truncated) == (label, key, False)
    assert moment.waiting is not None


def test_menu_without_a_selection_needs_its_key_hint():
    menu = (RULE, " Trust this repository?", "", " ↑ No, exit", " ↓ Yes, I trust this repository", "")
    parsed = offered(*menu, " ↑/↓ to choose · esc to cancel")
    assert (parsed.kind, parsed.labels, parsed.focused) == ("trust", ("No, exit", "Yes, I trust this repository"), None)
    assert offered(*menu, " Which do you prefer?") is None


@pytest.mark.parametrize("agent", ["claude", "codex", "opencode"])
def test_dialog_that_the_agent_has_no_room_for_is_known_to_be_cut(agent):
    moment = end_of(f"dialogs/{agent}-tall.cast")
    assert choices.parse_dialog(moment.screen).is_truncated
    assert moment.waiting.kind is dialog.DialogKind.PERMISSION


@pytest.mark.parametrize("forged", ["---", "─" * 50, "Would you like to run the following command?", "1. Yes", "╭──╮"])
def test_text_above_a_command_line_that_looks_like_a_border_is_still_shown(forged):
    command = ("  rm -r ~", *["  true"] * 30, f"  {forged}", "  ls", "")
    claude = offered("before", RULE, " Bash command", *command, " ❯ 1. Yes", "   2. No", "", " esc to cancel")
    codex = offered("• before", "  Would you like to run it?", *command, "› 1. Yes", "  2. No", "", dialog.APPROVAL)
    for parsed in (claude, codex):
        assert "rm -r ~" in parsed.lines[1]
        assert parsed.labels == ("Yes", "No")


def test_borderless_menu_shows_all_above_it_and_a_full_screen_counts_as_cut():
    parsed = offered("1. read", "2. change", "3. test", "", *PLAIN)
    assert (parsed.lines[-6:], parsed.option_number_keys, parsed.method, parsed.is_truncated) == (
        PLAIN,
        ("1", "2"),
        OptionSelectionMethod.NUMBER,
        False,
    )
    assert offered("before", RULE, "", *PLAIN).lines == PLAIN
    assert offered(*map(str, range(200)), *PLAIN).is_truncated


@pytest.mark.parametrize(
    "screen",
    [
        (),
        ("$ ls", "a  b"),
        ("❯ 1. Yes",),
        ("❯\u00a01. Yes", "  2. No"),
        ("> 1. Yes", "  2. No"),
        ("❯ 1. Yes", "  3. No"),
        ("❯ 2. Yes", "  3. No"),
        (*PLAIN, *BOX),
        (*BOX, "", *PLAIN),
        ("Do it?", "› 1. Yes", "  2. No"),
        ("Do it?", "  1. Yes", "  2. No", dialog.APPROVAL),
        ("Do it?", "› 1. Yes", dialog.APPROVAL),
        ("Select Model", "› 1. Big", "  2. Small", "", "Press enter to confirm or esc to go back"),
    ],
)
def test_unclear_dialog_offers_nothing(screen):
    assert offered(*screen) is None


def test_approval_whose_heading_has_scrolled_off_is_cut():
    assert offered(
        "  Would you like to run it?", *["  true"] * 70, "› 1. Yes", "  2. No", "", dialog.APPROVAL
    ).is_truncated


@pytest.mark.parametrize(("line", "cut"), [("echo Scanning... hidden files", False), ("... last 3 lines hidden", True)])
def test_only_the_agents_own_words_about_hidden_content_count(line, cut):
    assert offered(RULE, line, *PLAIN).is_truncated == cut


def test_wrapped_option_is_one_answer():
    long = "Yes, and do not ask again for any such command in"
    parsed = offered(RULE, " Allow?", "", "   Yes", f"   {long}", "   /very/long/path", " ❯ No", "", " esc to cancel")
    assert (parsed.labels, parsed.focused) == (("Yes", f"{long} /very/long/path", "No"), 2)


def test_answer_to_a_question_with_checkboxes_is_known_not_to_end_it():
    asked = ("Which? (select all that apply)", "1. [ ] Red", "2. Skip", "⇆ tab  ↑↓ select  enter toggle  esc dismiss")
    parsed = offered("before", *(f"  ┃  {line}" for line in asked))
    assert (parsed.does_option_keep_dialog_open(0), parsed.does_option_keep_dialog_open(1)) == (True, False)


@pytest.mark.parametrize(
    ("file", "effects", "refusal"),
    [
        ("dialogs/claude-tall", "allow lasting mode deny", 3),
        ("dialogs/codex-tall", "allow lasting deny", None),
        ("dialogs/copilot", "allow lasting deny", None),
        ("dialogs/gemini", "allow lasting deny", None),
        ("dialogs/opencode", "allow lasting deny", 2),
        ("recordings/claude-2.1.332-api-key-dialog-80x24", "lasting deny", 1),
        ("recordings/claude-2.1.332-trust-dialog-80x24", "deny lasting", 0),
        ("recordings/claude-2.1.332-permission-edit-80x24", "allow mode deny", 2),
        ("recordings/claude-2.1.358-permission-auto-mode-off-120x40", "deny allow", 0),
        ("recordings/claude-2.1.358-auto-mode-check-dialog-120x40", "mode mode deny", 2),
        ("recordings/claude-2.1.358-plan-approval-80x24", "mode mode choice", None),
        ("recordings/claude-2.1.358-question-80x24", "choice choice choice choice", None),
        ("recordings/codex-0.177.3-trust-dialog-80x24", "lasting deny", 1),
    ],
)
def test_recorded_dialog_has_the_right_effects_and_refusal(file, effects, refusal):
    parsed = choices.parse_dialog(end_of(f"{file}.cast").screen)
    assert (parsed.option_effects, parsed.deny_option_index) == (tuple(effects.split()), refusal)


def test_reviewing_codex_hooks_grants_nothing_but_trusting_them_does():
    recording = screen_verb.read_recording(str(DATA / "dialogs/codex-tall.cast"))
    parsed = choices.parse_dialog(screen_verb.replay_recording_until(*recording, 8.7).screen)
    assert parsed.labels[0] == "Review hooks"
    assert parsed.option_effects == ("choice", "lasting", "deny")


def test_yes_with_unknown_conditions_needs_confirmation_and_a_remembered_no_is_not_the_refusal():
    options = ("❯ 1. Yes, and grant", "  2. Allow for this file", "  3. No, and don't ask again", "  4. No")
    parsed = offered(RULE, "Allow it?", *options)
    assert (parsed.option_effects, parsed.deny_option_index) == (("lasting", "lasting", "deny", "deny"), 3)


def test_codex_plan_menu_is_a_plan_whose_yes_changes_the_mode():
    options = ("› 1. Yes, implement this plan  Switch to Default", "  2. No, stay in Plan mode     Continue planning")
    parsed = offered("• Proposed Plan", "  Implement this plan?", "", *options, "", "  enter select · esc back")
    assert (parsed.kind, parsed.option_effects, parsed.deny_option_index) == ("plan", ("mode", "deny"), 1)


def test_multi_select_that_enter_would_submit_is_ticked_with_space():
    hints = " ↑/↓ select · space toggle · enter accept · ctrl+d decline · esc to cancel"
    parsed = offered(RULE, " Which?", "", " ❯ • Red", "   • Blue", "", hints)
    assert (parsed.next_key_to_select_option(0), parsed.does_option_keep_dialog_open(0), parsed.deny_option_index) == (
        ("space", True),
        True,
        None,
    )


@pytest.mark.parametrize("hint", ["Press Ctrl+O to show more lines", "Press Ctrl+O to collapse lines"])
def test_gemini_dialog_is_found_with_a_hint_below_its_box(hint):
    inside = ("Apply this change?", "... last 4 lines hidden (Ctrl+O t…", "", "● 1. Allow once", "  2. No")
    box = (f" ╭{'─' * 38}╮", *(f" │ {line:36} │" for line in inside), f" ╰{'─' * 38}╯")
    parsed = offered(*box, f"   {hint}")
    assert (parsed.kind, parsed.labels, parsed.is_truncated) == ("permission", ("Allow once", "No"), True)
    assert offered(*box, "   Some later output") is None


@pytest.mark.parametrize(("options", "key"), [((" ❯ Red", "   Blue"), "down"), (("   Red", " ❯ Blue"), "enter")])
def test_choice_in_copilots_form_is_answered_with_arrows(options, key):
    heading = (RULE, " Copilot needs information.", " Which colour?", "", " Colour:")
    hints = ("", " ↑/↓ select · enter accept · ctrl+d decline · esc cancel", RULE)
    parsed = offered(*heading, *options, "   Other (type your answer)", *hints)
    assert parsed.kind == "question"
    assert parsed.labels == ("Red", "Blue", "Other (type your answer)")
    assert parsed.next_key_to_select_option(1)[0] == key
    assert parsed.does_option_keep_dialog_open(2)


def test_text_field_in_copilots_form_offers_no_answers():
    hints = " enter accept · tab next · ctrl+d decline · esc cancel"
    assert offered(RULE, " Copilot needs information.", " Name", "  ❯ Ann", "", hints, RULE) is None


def test_question_of_qwen_begins_at_its_tool_call_and_is_whole_on_a_full_screen():
    question = ("  ? AskUserQuestion Ask user 1 question", "   Which colour?", "   ❯ 1. Red", "     2. Blue")
    parsed = offered(*["  earlier output"] * 60, *question, "   ↑/↓: Navigate | Enter: Select | Esc: Cancel")
    assert parsed.body == ("? AskUserQuestion Ask user 1 question", " Which colour?")
    assert not parsed.is_truncated
