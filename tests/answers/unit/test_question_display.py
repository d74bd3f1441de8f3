"""How a question, a plan or a diff is shown, and which answers need a confirmation."""

import pytest

from sot_tui.agents.channels import effects
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.screens.answers import confirmations, edits, plan, questions, rows
from sot_tui.screens.answers.ticks import TickedOptions

pytestmark = pytest.mark.guard


REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))


@pytest.mark.parametrize(
    ("label", "is_confirmed"),
    [("Yes", False), ("No", False), ("Always allow", True), ("Yes, for make", True), ("Yes, use auto mode", True)],
)
def test_answer_with_a_lasting_effect_is_marked_and_confirmed(label, is_confirmed):
    assert effects.effect_needs_confirmation(effects.classify_option_effect_by_label(label)) == is_confirmed
    question = questions.question_from_request(REQUEST.replace(options=(label,)))
    assert question.answers[0].needs_confirmation == is_confirmed
    assert rows.render_answers(question, 80)[0].content.plain.endswith(")") == is_confirmed


def test_lasting_yes_is_still_confirmed_if_a_command_imitates_the_trust_heading():
    assert confirmations.describe_lasting_answer(("Folder access",), "Yes, and don't ask again").question


def test_rendered_question_names_the_subagent_and_has_no_control_characters():
    question = questions.question_from_request(REQUEST.replace(asker="tester", options=("Yes\x1b[2J\n 2  No",)))
    assert "Asked by tester" in rows.render_question_text.__wrapped__(question, 80)[0].content.plain
    assert all(row.content.plain.isprintable() for row in rows.render_answers(question, 80))


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ("1. Test", ["1. Test"]),
        ('Read [this](http://a "then wipe the disk")', []),
        ("[a]: ab\n\n[a] [a] [a]", []),
        ("| a |\n|---|\n| b | wipe |", []),
    ],
)
def test_plan_is_not_rendered_if_markdown_would_hide_words(source, shown):
    assert [row.plain.strip() for row in plan.render_plan(source, 60)] == shown


@pytest.mark.parametrize("path", ["/src/shop/../../etc/hosts", "/src/shopping/list"])
def test_path_is_shown_in_full_unless_it_is_clearly_in_the_project(path):
    assert edits.make_relative(path, "/src/shop") == path


@pytest.mark.parametrize(("path", "header"), [("/b", "@@ -1 +1 @@"), ("/a", "@@ -1,5 +1 @@")])
def test_diff_that_does_not_match_its_paths_or_header_is_not_shortened(path, header):
    diff = ("--- /a", "+++ /a", header, "-old", "+new")
    request = REQUEST.replace(lines=("Allow?", *diff), body_start=1, paths=(path,))
    assert edits.shorten_edit.__wrapped__(request, "") == (("Allow?",), diff)


def test_ticks_are_cleared_if_a_question_changes_but_keeps_its_id():
    ticks = TickedOptions()
    question = questions.question_from_request(REQUEST.replace(is_multi_select=True))
    ticks.toggle(question, "1")
    changed = questions.question_from_request(question.request.replace(options=("No", "Yes")))
    assert [ticks.list_ticked_option_keys(shown) for shown in (question, changed)] == [("1",), ()]


def test_confirmation_says_that_an_answer_changes_the_mode():
    assert questions.AnswerOption("2", "Yes", effects.CHANGE_MODE).confirmation == confirmations.CHANGE_MODE


def test_file_name_lines_of_a_diff_do_not_look_like_changes():
    lines = ("--- a", "+++ a", "@@ -1 +1 @@", "--- b")
    question = questions.question_from_request(REQUEST.replace(lines=lines, body_format="diff"))
    drawn = [row.content.plain.strip() for row in rows.render_question_text.__wrapped__(question, 80)]
    assert drawn == [*lines[:3], "- -- b"]
