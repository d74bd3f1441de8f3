"""A request is shown as what it would do, and nothing is approved that the user has not seen."""

import os
from pathlib import Path

import pytest

from sot_tui.agents import poll_command
from sot_tui.agents.doors import (
    claude_choices,
    diffs,
    effects,
    file_edits,
    hook_forms,
    mail_signals,
    own_server,
    plugin_errors,
    server_companion,
    server_forms,
)
from sot_tui.agents.doors.request_form import PermissionDialogContext
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome
from sot_tui.fleet.values import PendingAgentRequest
from sot_tui.screens.requests import confirmations, edits, plan, questions, rows
from sot_tui.screens.requests.ticks import TickedOptions
from sot_tui.screens.terminal.cells import sanitize_cell
from tests.support.fake_system import FakeMachine, JumpingClock

pytestmark = pytest.mark.guard

BASH = {"tool_name": "Bash", "tool_input": {"command": "make test"}}
REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))
POLL = {"command": "/bin/sh -c 'sot-tui poll'", "proposedExecpolicyAmendment": ["sot-tui", "poll"]}


@pytest.mark.parametrize(
    ("event", "label"),
    [
        ({"tool_name": "ExitPlanMode", "tool_input": {"plan": "x"}}, "Yes"),
        (BASH, "Yes, and don't ask again"),
        (BASH, "Yes, and don't ask again for: rm *"),
    ],
)
def test_dialog_when_an_option_has_no_exact_hook_output_then_none_is_offered(event, label):
    assert claude_choices.build_permission_choices(event, PermissionDialogContext((label, "No"))) == []


@pytest.mark.parametrize(
    ("label", "is_confirmed"),
    [("Yes", False), ("No", False), ("Always allow", True), ("Yes, for make", True), ("Yes, use auto mode", True)],
)
def test_answer_when_it_has_a_lasting_effect_then_it_is_marked_and_confirmed(label, is_confirmed):
    assert effects.effect_needs_confirmation(effects.classify_option_effect_by_label(label)) == is_confirmed
    question = questions.question_from_request(REQUEST._replace(options=(label,)))
    assert question.answers[0].needs_confirmation == is_confirmed
    assert rows.render_answers(question, 80)[0].content.plain.endswith(")") == is_confirmed


def test_lasting_yes_when_a_command_imitates_the_trust_heading_then_it_is_still_confirmed():
    assert confirmations.describe_lasting_answer(("Folder access",), "Yes, and don't ask again").question


def test_question_when_rendered_then_it_names_the_subagent_and_has_no_control_characters():
    question = questions.question_from_request(REQUEST._replace(asker="tester", options=("Yes\x1b[2J\n 2  No",)))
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
def test_plan_when_markdown_would_hide_words_then_it_is_not_rendered(source, shown):
    assert [row.plain.strip() for row in plan.render_plan(source, 60)] == shown


@pytest.mark.parametrize("path", ["/src/shop/../../etc/hosts", "/src/shopping/list"])
def test_path_when_it_is_not_plainly_in_the_project_then_it_is_shown_whole(path):
    assert edits.make_relative(path, "/src/shop") == path


@pytest.mark.parametrize(("path", "header"), [("/b", "@@ -1 +1 @@"), ("/a", "@@ -1,5 +1 @@")])
def test_diff_when_it_does_not_match_its_paths_or_header_then_it_is_not_shortened(path, header):
    diff = ("--- /a", "+++ /a", header, "-old", "+new")
    request = REQUEST._replace(lines=("Allow?", *diff), body_start=1, paths=(path,))
    assert edits.shorten_edit.__wrapped__(request, "") == (("Allow?",), diff)


def test_diff_when_too_much_has_changed_to_compare_then_all_of_it_is_shown(monkeypatch):
    monkeypatch.setattr(diffs, "_MAX_COMPARED_LINES", 2)
    assert diffs.build_unified_diff("a", "1\n2\n3\n", "a", "4\n2\n5\n")[3:] == ["-1", "-2", "-3", "+4", "+2", "+5"]


@pytest.mark.parametrize(("path", "folder"), [("~/notes", "/nowhere"), ("a\0b", "/nowhere"), ("notes", "")])
def test_edited_file_when_its_path_is_uncertain_then_it_is_not_taken_for_new(path, folder):
    assert file_edits.read_file_snapshot(Disk(), path, folder).problem == "its path cannot be resolved"


def test_edited_file_when_it_is_a_link_then_the_request_names_its_target(tmp_path):
    (tmp_path / "notes").symlink_to(tmp_path / "keys")
    file = file_edits.read_file_snapshot(Disk(), f"{tmp_path}/notes", "")
    event = {"tool_name": "Write", "tool_input": {"file_path": file.path, "content": "x"}}
    assert f"resolves to: {tmp_path}/keys" in hook_forms.form_from_hook_request("claude", event, file=file).lines


@pytest.mark.parametrize(
    ("tool", "fields", "text", "reason"),
    [
        ("Write", {"content": "a"}, "a", "stay the same"),
        ("Write", {}, "a", "has no content"),
        ("Edit", {"old_string": "", "new_string": "b"}, "a", "not in it"),
        ("Edit", {"old_string": "c", "new_string": "b"}, "a", "not in it"),
        ("Edit", {"old_string": "a", "new_string": "b"}, "aa", "more than once"),
        ("Edit", {"old_string": "a", "new_string": "b" * 2100, "replace_all": True}, "a" * 2100, "too large"),
        ("NotebookEdit", {"new_source": "b"}, "a", "not a notebook"),
        ("NotebookEdit", {"new_source": "b", "cell_id": "x"}, '{"cells": []}', "no such cell"),
    ],
    ids=lambda value: str(value)[:16],
)
def test_edit_when_its_result_is_uncertain_then_no_diff_is_shown(tool, fields, text, reason):
    with pytest.raises(file_edits.NoDiffError, match=reason):
        file_edits.preview_edit_as_diff(tool, fields, file_edits.FileSnapshot("/a", "/a", text))


@pytest.mark.parametrize(
    ("method", "params", "changes"),
    [
        (server_forms.EDIT, {}, [{"path": "/a", "kind": {"type": "chmod"}}]),
        (server_forms.TOOL, {"mode": "url", "requestedSchema": {"properties": {}}}, []),
    ],
)
def test_codex_request_when_it_cannot_be_shown_then_it_can_only_be_refused(method, params, changes):
    form = server_forms.form_from_codex_request(method, params, changes)
    assert (form.options, bool(form.refusal)) == ((), True)


def test_helper_when_codex_asks_then_it_approves_only_a_plain_mail_read(monkeypatch):
    requests = [
        (server_forms.COMMAND, POLL),
        (server_forms.EDIT, POLL),
        (server_forms.COMMAND, {**POLL, "command": "/bin/sh -c 'make'"}),
        (server_forms.COMMAND, {**POLL, "command": "'"}),
        (server_forms.COMMAND, {**POLL, "command": "myshell -c 'sot-tui poll'"}),
        (server_forms.COMMAND, {**POLL, "environmentId": "cloud"}),
        (server_forms.COMMAND, {**POLL, "networkApprovalContext": {"host": "example.com"}}),
    ]
    messages = [{}, *({"id": at, "method": method, "params": params} for at, (method, params) in enumerate(requests))]
    messages += [
        {"method": "thread/status/changed", "params": {"status": {"activeFlags": flags}}}
        for flags in (["waitingOnApproval"], [])
    ]
    sent = []

    class Server:
        def __init__(self, *_):
            pass

        set_deadline = connect = __init__

        def send(self, **message):
            sent.append(message)

        def receive(self):
            if not messages:
                raise OSError("closed")
            return messages.pop(0)

    monkeypatch.setenv("SHELL", "myshell")
    monkeypatch.setattr(server_companion, "WebSocket", Server)
    monkeypatch.setattr(poll_command, "list_auto_approvable_poll_commands", lambda *_: ["sot-tui poll"])
    server_companion._run_codex_server_helper("unused")
    assert [message["id"] for message in sent if "result" in message] == [0]
    assert sent[-1]["method"] == "thread/unsubscribe"


def test_signal_file_when_the_session_id_is_a_path_then_no_file_is_touched(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path(".turn").write_text("mine")
    signal = mail_signals.get_mail_signal_file(CommHome(str(tmp_path)), os.environ, "../../notes")
    assert not signal.path
    signal.create_flag_file("turn")
    signal.delete_flag_file("turn")
    assert Path(".turn").read_text() == "mine"


def test_signal_files_when_cleaned_up_then_recent_ones_and_those_of_open_sessions_stay(tmp_path):
    home = CommHome(str(tmp_path), clock=JumpingClock())
    for name, changed in (("ended", 0), ("open.turn", 0), ("recent", home.clock.now())):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (changed, changed))
    mail_signals.remove_ended_session_files(home, {}, {"open"}, str(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == {"open.turn", "recent"}


@pytest.mark.parametrize(
    ("data", "drawn"),
    [
        ("\x1b", "\ufffd"),
        ("\u202e", "\ufffd"),
        ("\u0301", "\ufffd"),
        ("\u1161", "\ufffd"),
        ("\u3164", " "),
        ("\U0001f1e9", "D"),
        ("a\x1b", "a"),
        ("漢", "\ufffd"),
    ],
    ids=ascii,
)
def test_cell_when_it_could_act_on_the_terminal_or_its_neighbour_then_it_is_replaced(data, drawn):
    assert sanitize_cell.__wrapped__(data, 1) == drawn


def test_command_when_it_asks_to_leave_the_sandbox_then_that_is_shown_and_counts_as_more_rights():
    event = {"tool_name": "Bash", "tool_input": {"command": "ls", "dangerouslyDisableSandbox": True}}
    form = hook_forms.form_from_hook_request("claude", event)
    assert form.escalates
    assert "dangerouslyDisableSandbox: true" in form.lines


def test_ticks_when_a_question_changes_but_keeps_its_id_then_they_are_gone():
    ticks, question = TickedOptions(), questions.question_from_request(REQUEST._replace(several=True))
    ticks.toggle(question, "1")
    changed = questions.question_from_request(question.request._replace(options=("No", "Yes")))
    assert [ticks.list_ticked_option_keys(shown) for shown in (question, changed)] == [("1",), ()]


def test_plugin_error_when_another_process_has_the_pid_then_it_is_not_blamed(tmp_path):
    machine = FakeMachine()
    home = CommHome(str(tmp_path), procs=machine.start(7))
    plugin_errors.save_plugin_error(home, environ := {"XDG_STATE_HOME": str(tmp_path)}, 7, b'{"reason": "refused"}')
    assert plugin_errors.read_plugin_error(home, environ, 7) == "refused"
    machine.end(7)
    machine.start(7)
    assert plugin_errors.read_plugin_error(home, environ, 7) == ""


def test_server_settings_when_the_prompt_looks_like_one_then_it_is_not_passed_on():
    assert own_server._extract_codex_config_arguments(("-c", "a=1", "--", "-c", "b=2")) == ["-c", "a=1"]


def test_tool_when_only_its_name_or_field_is_familiar_then_it_is_shown_as_an_unknown_one():
    def build_form(agent, tool, **fields):
        return hook_forms.form_from_hook_request(agent, {"tool_name": tool, "tool_input": fields})

    assert build_form("claude", "mcp__db__run", command="ls").command == ""
    assert build_form("copilot", "ExitPlanMode", plan="x").options[0] == "Yes"
    assert hook_forms.get_edited_file_path("codex", {"tool_name": "Write", "tool_input": {"file_path": "/a"}}) == ""


def test_answer_when_it_changes_the_mode_then_its_confirmation_says_so():
    assert questions.AnswerOption("2", "Yes", effects.CHANGE_MODE).confirmation == confirmations.CHANGE_MODE


def test_diff_when_it_names_its_files_then_those_lines_do_not_look_like_changes():
    lines = ("--- a", "+++ a", "@@ -1 +1 @@", "--- b")
    question = questions.question_from_request(REQUEST._replace(lines=lines, body_format="diff"))
    drawn = [row.content.plain.strip() for row in rows.render_question_text.__wrapped__(question, 80)]
    assert drawn == [*lines[:3], "- -- b"]
