"""Codex's requests as forms. The orders of options are those of the dialogs of Codex 0.177."""

import pytest

from sot_tui.agents import codex
from sot_tui.agents.channels import server_forms
from sot_tui.agents.channels.request_form import ReplyToAgentRequest
from sot_tui.agents.channels.server_forms import COMMAND, EDIT, QUESTION, RIGHTS, TOOL, form_from_codex_request

NO_FIELDS = {"message": "Go?", "mode": "form", "requestedSchema": {"properties": {}}}
ADD = {"path": "/p/new", "kind": {"type": "add"}, "diff": "one\n--- two\n"}


def rule(*words):
    return {"acceptWithExecpolicyAmendment": {"execpolicy_amendment": list(words)}}


def results(form):
    return [form.submit([number], "").data for number in range(len(form.options))]


@pytest.mark.parametrize(
    ("available", "decisions", "effects"),
    [
        (["accept", rule("make"), "cancel"], ["accept", rule("make"), "cancel", "decline"], "allow lasting deny deny"),
        (["accept", "cancel"], ["accept", "cancel", "decline"], "allow deny deny"),
        (["accept", "decline", "cancel"], ["accept", "decline", "cancel"], "allow deny deny"),
        (["accept", rule("bash", "-lc", "a\nb"), "cancel"], ["accept", "cancel", "decline"], "allow deny deny"),
        (None, ["accept", "cancel", "decline"], "allow deny deny"),
    ],
)
def test_command_has_the_digits_of_its_dialog(available, decisions, effects):
    form = form_from_codex_request(COMMAND, {"command": "make", "availableDecisions": available})
    assert results(form) == [{"decision": decision} for decision in decisions]
    assert form.effects == tuple(effects.split())
    assert (form.refusal, form.submit([], "later")) == tuple(
        ReplyToAgentRequest({"decision": "decline"}, it) for it in ("", "later")
    )


@pytest.mark.parametrize(
    ("more", "action", "escalates"),
    [
        ({"kind": "command", "environmentId": "local", "reason": "r", "additionalPermissions": None}, "command", False),
        ({"additionalPermissions": {"network": {"enabled": True}}}, "command", True),
        ({"networkApprovalContext": {"host": "example.org"}}, "command", True),
        ({"environmentId": "staging"}, "command", True),
        ({"kind": "writeStdin"}, "", True),
    ],
)
def test_command_escalates_only_if_it_asks_for_more_than_itself(more, action, escalates):
    form = form_from_codex_request(COMMAND, {"command": "/bin/bash -lc 'make test'", "cwd": "/p", **more})
    assert (form.action, form.command, form.folder) == (action, action and "make test", "/p")
    assert form.escalates == escalates


def test_edit_is_a_unified_diff_of_every_file():
    move = {"path": "/p/a", "kind": {"type": "update", "move_path": "/p/b"}, "replaces": "lost\n"}
    changes = [
        ADD,
        {"path": "/p/old", "kind": {"type": "add"}, "diff": "after\n", "replaces": "before\n"},
        {"path": "/p/x\n+y", "kind": {"type": "delete"}, "diff": "gone\n"},
        {**move, "diff": "@@ -1 +1 @@\n-b\n+B\n\n\nMoved to: /p/b"},
    ]
    form = form_from_codex_request(EDIT, {"reason": None, "grantRoot": None}, changes, "/p")
    assert form.lines[form.body_start :] == (
        *("--- /dev/null", "+++ /p/new", "@@ -0,0 +1,2 @@", "+one", "+--- two"),
        *("--- /p/old", "+++ /p/old", "@@ -1 +1 @@", "-before", "+after"),
        *('--- "/p/x\\n+y"', "+++ /dev/null", "@@ -1 +0,0 @@", "-gone"),
        *("--- /p/b", "+++ /dev/null", "@@ -1 +0,0 @@", "-lost"),
        *("--- /p/a", "+++ /p/b", "@@ -1 +1 @@", "-b", "+B"),
    )
    assert (form.body_format, form.action, form.folder, form.escalates) == ("diff", "edit", "/p", False)
    assert form.paths == ("/p/new", "/p/old", "/p/x\n+y", "/p/a", "/p/b")
    assert [result["decision"] for result in results(form)] == ["accept", "acceptForSession", "cancel", "decline"]
    assert form_from_codex_request(EDIT, {"grantRoot": "/"}, [ADD]).escalates


def test_rights_have_the_digits_of_their_dialog():
    form = form_from_codex_request(RIGHTS, {"permissions": {"net": 1}})
    turn = {"permissions": {"net": 1}, "scope": "turn"}
    assert results(form) == [turn, turn | {"strictAutoReview": True}, turn | {"scope": "session"}, {"permissions": {}}]
    assert (form.escalates, form.effects) == (True, ("lasting", "lasting", "lasting", "deny"))


@pytest.mark.parametrize(
    ("meta", "answers"),
    [
        (None, "accept decline cancel"),
        ({"codex_approval_kind": "mcp_tool_call"}, "accept cancel decline"),
        ({"codex_approval_kind": "mcp_tool_call", "persist": "session"}, "accept session cancel decline"),
        ({"persist": ["always", "session"]}, "accept session always decline cancel"),
    ],
)
def test_mcp_approval_has_the_digits_of_its_dialog(meta, answers):
    form = form_from_codex_request(TOOL, {**NO_FIELDS, "_meta": meta})
    assert [result.get("_meta", {}).get("persist", result["action"]) for result in results(form)] == answers.split()


def test_question_offers_none_of_the_above_as_its_dialog_does():
    form = form_from_codex_request(QUESTION, {"questions": [{"id": "a", "isOther": True, "options": [{"label": "x"}]}]})
    assert [result["answers"]["a"]["answers"] for result in results(form)] == [["x"], ["None of the above"]]


@pytest.mark.parametrize(
    ("method", "params", "shown"),
    [
        (EDIT, {}, "edits"),
        (COMMAND, {"command": "ls", "availableDecisions": ["accept", "new", "cancel"]}, "ls"),
        (QUESTION, {"questions": [{"question": "Password?", "isSecret": True}]}, "Password?"),
        (TOOL, {**NO_FIELDS, "requestedSchema": {"properties": {"name": {}}}}, "fields: name"),
        (TOOL, {"mode": "url", "message": "Log in", "url": "https://example.org"}, "https://example.org"),
        (TOOL, {**NO_FIELDS, "_meta": {"codex_approval_kind": "tool_suggestion"}}, "Go?"),
    ],
)
def test_request_that_cannot_be_represented_is_shown_without_answers(method, params, shown):
    form = form_from_codex_request(method, params)
    assert (form.options, form.words) == ((), "")
    assert shown in "\n".join(form.lines)


@pytest.mark.guard
@pytest.mark.parametrize(
    ("method", "params", "changes"),
    [
        (server_forms.EDIT, {}, [{"path": "/a", "kind": {"type": "chmod"}}]),
        (server_forms.TOOL, {"mode": "url", "requestedSchema": {"properties": {}}}, []),
    ],
)
def test_codex_request_that_cannot_be_shown_can_only_be_refused(method, params, changes):
    form = server_forms.form_from_codex_request(method, params, changes)
    assert (form.options, bool(form.refusal)) == ((), True)


@pytest.mark.guard
def test_prompt_that_looks_like_a_server_setting_is_not_passed_on():
    assert codex.SERVER.extract_settings(("-c", "a=1", "--", "-c", "b=2")) == ["-c", "a=1"]
