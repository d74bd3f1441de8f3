"""Which lines of a screen count as a dialog, erring on the safe side."""

from sot_tui.wake import dialog
from sot_tui.wake.terminal import TerminalEmulator

APPROVAL = dialog.APPROVAL
RULE = "─" * 60
MENU = (RULE, " Bash command", "", "   git push", "", " Do you want to proceed?", " ❯ 1. Yes", "   2. No")
HINT = "   Esc to cancel · Tab to amend"


def read(*lines: str) -> dialog.OpenDialog | None:
    terminal = TerminalEmulator(60, 30)
    terminal.feed("\r\n".join(lines).encode(), 0.0)
    return dialog.detect_dialog(terminal.snapshot(0.0))


def test_dialog_allows_only_a_limited_number_of_hint_lines_below_its_options() -> None:
    waits = dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Bash command")
    assert read(*MENU, "", HINT) == waits
    assert read(*MENU, "", "", "", "", "", "", HINT) == waits
    assert read(*MENU, "", "a", "b", "c", "Esc to cancel") == waits
    assert read(*MENU, "", "a", "b", "c", "d", "Esc to cancel") is None
    assert read(*MENU, "    a", "    b", "    c", "    d", "    e", "Esc to cancel") == waits
    assert read(*MENU, "   a", "   b", "   c", "   d", "Esc to cancel") is None
    assert read(*MENU) is None


def test_one_option_is_not_a_menu_and_only_some_dialog_kinds_need_none() -> None:
    assert read(*MENU[:-1], HINT) is None
    assert read(RULE, " Accessing workspace:", "", " Is it yours?", " ❯ 1. Yes", HINT) == dialog.OpenDialog(
        dialog.DialogKind.TRUST, "Accessing workspace:"
    )
    anew = read(RULE, " Trust this folder?", "", " Is it yours?", " ❯ 1. No, exit", "   2. Yes", HINT)  # from 2.1.356
    assert anew == dialog.OpenDialog(dialog.DialogKind.TRUST, "Trust this folder?")


def test_keywords_far_below_the_heading_are_content_and_do_not_set_the_kind() -> None:
    matter = (" Bash command", "", "   a", "   b", "   c", "   Auto mode", "", " Do you want to proceed?")
    options = (" ❯ 1. Yes", "   2. No", HINT)
    assert read(RULE, *matter, *options) == dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Bash command")
    heading = (" Enable auto mode?", "", "   a")
    assert read(RULE, *heading, *options) == dialog.OpenDialog(dialog.DialogKind.AUTO_MODE, "Enable auto mode?")


def test_plan_is_named_by_its_heading_and_other_dialogs_by_their_question() -> None:
    options = (" ❯ 1. Yes", "   2. No", HINT)
    plan = (RULE, " Ready to code?", "", "   a plan", "", " Would you like to go on?", *options)
    assert read(*plan) == dialog.OpenDialog(dialog.DialogKind.PLAN, "Ready to code?")
    other = (RULE, " Fetch", "", "   a page", "", " Do you want to fetch this?", *options)
    assert read(*other) == dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Do you want to fetch this?")


def test_codex_approval_is_named_by_the_nearest_question_that_is_not_a_reason() -> None:
    options = ("› 1. Yes", "  2. No", "", APPROVAL)
    approval = dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Run this command?")
    assert read("Would it?", "Run this command?", "Reason: may I?", "", *options) == approval
    assert read("words", "", *options) == dialog.OpenDialog(dialog.DialogKind.PERMISSION, "words")
    assert read("words", "  1. Yes", "  2. No", "", APPROVAL) is None
    question = dialog.OpenDialog(dialog.DialogKind.QUESTION, "Which one?")
    assert read("Question 1/2", "Which one?", "", *options[:-1], "enter to submit answer") == question
    assert read("") is None


def test_dialog_state_changes_only_when_two_checks_in_a_row_agree() -> None:
    one, other = (dialog.OpenDialog(dialog.DialogKind.PERMISSION, line) for line in ("one", "other"))
    looks = dialog.DialogDebouncer()
    settled = []
    for seen in (one, one, other, one, other, other, None, other, None, None):
        looks = looks.record_detected_dialog(seen)
        settled.append(looks.settled)
    assert settled == [None, one, one, one, one, other, other, other, other, None]


def test_unnumbered_options_are_recognised_by_their_margin() -> None:
    top = (RULE, " Bash command", "", " Do you want to proceed?", " ❯ Yes")
    waits = dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Bash command")
    more = "     and so on"
    assert read(*top, "   No", HINT.strip()) == waits
    assert read(*top, more, more, more, "   No", HINT.strip()) == waits
    assert read(*top, more, more, more, more, "   No", HINT.strip()) is None
    assert read(*top, more, HINT.strip()) is None


def test_no_dialog_continues_below_a_rule_on_the_last_line_of_the_screen() -> None:
    lines = (*MENU, HINT, RULE)
    terminal = TerminalEmulator(60, len(lines))
    terminal.feed("\r\n".join(lines).encode(), 0.0)
    assert dialog.detect_dialog(terminal.snapshot(0.0)) is None
    goes_on = (RULE, " Bash command", "", " Do you want to proceed?", " ❯ 1. Yes", RULE, "   2. No", HINT)
    assert read(*goes_on) == dialog.OpenDialog(dialog.DialogKind.PERMISSION, "Bash command")


def test_dialog_answered_by_keys_is_recognised_by_its_last_line_of_text() -> None:
    lines = (RULE, " Enable auto mode?", "", "   words of it", "", " Enter to confirm · Esc to cancel")
    assert read(*lines) == dialog.OpenDialog(dialog.DialogKind.AUTO_MODE, "Enable auto mode?")
    assert read(*lines, "", "   more") is None
