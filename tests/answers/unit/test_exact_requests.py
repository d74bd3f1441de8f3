"""A request shows exactly what will run: in the dashboard, on the command line and on the phone."""

from types import SimpleNamespace

import pytest
from hypothesis import given, strategies as st

from sot_tui.agents.channels import blanks, hook_forms
from sot_tui.agents.channels.request_form import format_name_value_lines
from sot_tui.cli.commands import needs
from sot_tui.engine.answers.pending import PendingRequest
from sot_tui.engine.client import TerminalDialogContent
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.notify.phone import buttons
from sot_tui.notify.phone.risk import PhoneApprovalLevel, RiskAssessment
from sot_tui.notify.settings import PushTarget
from sot_tui.screens import show
from sot_tui.screens.answers import questions, rows
from sot_tui.screens.answers.code_lines import wrap_code_line
from sot_tui.wake import choices
from sot_tui.wake.terminal import TerminalEmulator

pytestmark = pytest.mark.guard

REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))
SCRIPTS = pytest.mark.parametrize(
    ("script", "shown"),
    [
        ("if a:\n    if b:\n        go()", ["if a:", "    if b:", "        go()"]),
        ("echo 'a            b'\n\n\nls", ["echo 'a            b'", "", "", "ls"]),
        ("echo a │\n" + "─" * 30, ["echo a │", "─" * 30]),
        ("all:\n\tcut -d'\t'", ["all:", "⇥   cut -d'⇥'"]),
        ("rm a \\ \n  ", ["rm a \\␣", "␣␣"]),
        ("ls" + " " * 500 + "; rm a\nls" + "\t" * 11 + "b", ["ls⟦500 spaces⟧; rm a", "ls⟦11 tabs⟧b"]),
        ("ls" + "\n " * 50 + "\nrm a", ["ls", "⟦50 blank lines⟧", "rm a"]),
        (" " * 40 + "a\n" + " " * 44 + "b", [" " * 40 + "a", " " * 40 + "⟦4 spaces⟧b"]),
        ("rm a\u00a0b\nls" + "\u2800" * 99 + "c\ufe01", ["rm a<U+00A0>b", "ls⟦99 blanks⟧c<U+FE01>"]),
        ("ls⟦9 spaces⟧\n↳a␣⇥", ["ls<U+27E6>9 spaces<U+27E7>", "<U+21B3>a<U+2423><U+21E5>"]),
    ],
)


def request_to_run(script):
    return REQUEST.replace(lines=("Allow Bash?", *format_name_value_lines({"command": script})))


def draw(question, width=100):
    return [row.content.plain[4:].rstrip() for row in rows.render_question_text.__wrapped__(question, width)]


def push(request):
    envelope = buttons.PushTitleAndReplyTopic("shop", PushTarget("https://ntfy.example/answers", ""))
    assessment = RiskAssessment(PhoneApprovalLevel.DESK_ONLY, "")
    return buttons.build_push_content(request, assessment, envelope).body.split("\n")


def read_dialog(*lines):
    terminal = TerminalEmulator(80, 30)
    terminal.feed("\r\n".join(lines).encode(), 0.0)
    return TerminalDialogContent.from_parsed(choices.parse_dialog(terminal.snapshot(0.0)))


@SCRIPTS
def test_script_keeps_or_marks_its_white_space_everywhere(script, shown):
    request = request_to_run(script)
    expected = [f"  | {line}".rstrip() for line in shown]
    printed = needs._list_marked_lines({"kind": "permission", "text": "\n".join(request.lines)})
    for lines in (draw(questions.question_from_request(request)), push(request), printed):
        assert [line.rstrip() for line in lines if line.startswith("  |")] == expected


@SCRIPTS
def test_edit_keeps_or_marks_its_white_space(script, shown):
    request = REQUEST.replace(lines=tuple(f"+{line}" for line in script.split("\n")), body_format="diff")
    assert draw(questions.question_from_request(request)) == [f"+ {line}".rstrip() for line in shown]


def test_wrapped_line_keeps_its_indentation_and_cannot_pass_for_a_new_line():
    question = questions.question_from_request(
        request_to_run("if a:\n    echo never do this: rm -r /srv/shop/build/cache/old")
    )
    assert draw(question, 33)[2:] == [
        "  | if a:",
        "  |     echo never do this:",
        "  |     ↳ rm -r",
        "  |     ↳ /srv/shop/build/ca",
        "  |     ↳che/old",
    ]


@given(st.text(" ab界", max_size=120), st.integers(4, 40))
def test_wrapping_loses_and_adds_nothing(line, width):
    first, *others = wrapped = list(wrap_code_line(line, width))
    joined = first + "".join(row.partition(blanks.CONTINUATION_MARK)[2] for row in others)
    assert joined.replace(blanks.SPACE_MARK, " ") == line
    assert not any(row.endswith(" ") for row in wrapped)
    assert width == 4 or all(show.cell_width(row) <= width for row in wrapped)


def test_count_of_padding_stands_out_from_the_text():
    question = questions.question_from_request(request_to_run("ls" + " " * 99 + "a"))
    row = rows.render_question_text.__wrapped__(question, 80)[1].content
    assert [row.plain[span.start : span.end] for span in row.spans if span.style == "reverse"] == ["⟦99 spaces⟧"]


def test_question_in_prose_is_wrapped_without_marks():
    request = REQUEST.replace(kind="question", lines=("Quelle couleur\u00a0? Red or green ",))
    assert draw(questions.question_from_request(request), 25) == ["Quelle couleur\u00a0? Red", "or green"]


def test_dialog_from_a_screen_keeps_the_indentation_and_blank_lines_of_its_command():
    script = ["$ python3 - <<EOF", "if a:", "        print('│          │') │", "", "", "EOF"]
    dialog = read_dialog(
        "  Would you like to run the following command?",
        "",
        *(f"  {line}" for line in script),
        "",
        "› 1. Yes, proceed (y)",
        "  2. No (esc)",
        "",
        "  Press enter to confirm or esc to cancel",
    )
    question = questions.question_from_dialog(dialog)
    assert draw(question)[2:8] == [f"  {line}".rstrip() for line in script]
    assert question.request.lines == dialog.lines  # which an engine of any release compares with its screen
    assert f"  {script[2]}" in push(question.request.replace(channel=KEYS))


def test_box_in_a_dialog_loses_only_its_right_border():
    lines = ("╭" + "─" * 90 + "╮", "│     ls │".ljust(91) + "│", "╰" + "─" * 90 + "╯", "a │")
    question = questions.AgentQuestion(lines, (), REQUEST.replace(kind="dialog"), is_from_screen=True)
    assert draw(question, 25) == ["╭" + "─" * 19, "│     ls │", "╰" + "─" * 19, "a │"]


def test_padding_does_not_push_the_end_of_a_command_out_of_its_title():
    event = {"tool_name": "Bash", "tool_input": {"command": "ls" + " " * 5000 + "; rm a"}}
    form = hook_forms.form_from_hook_request("codex", event)
    pending = SimpleNamespace(id="", session="", channel="", since=0.0, asker="", pid=0, form_to_display=form)
    assert PendingRequest.request_for_display.fget(pending).title == "approve Bash: ls ; rm a"
