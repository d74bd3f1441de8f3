"""What each request offers, and what each answer sends back."""

import pytest

from sot_tui.agents.channels import hook_forms, request_form, server_forms
from sot_tui.agents.channels.request_form import NO, STOP, YES
from sot_tui.agents.channels.server_forms import QUESTION

BASH = {"tool_name": "Bash", "tool_input": {"description": "tidy", "command": "ls\nreason: none", "new": [1]}}
DENY = {"behavior": "deny", "message": "The user refused this."}
RULE = {"type": "addRules", "behavior": "allow", "destination": "session"}
QUESTIONS = [
    {"id": "a", "question": "Which?", "multiSelect": True, "options": [{"label": "x"}, {"label": "y"}]},
    {"id": "b", "question": "Why?"},
]


def offered(asked):
    return {label: asked.submit([number], "").data for number, label in enumerate(asked.options)}


def printed(**decision):
    return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}}


@pytest.mark.parametrize(("agent", "shape"), [("claude", printed), ("codex", printed), ("copilot", dict)])
def test_permission_is_shown_in_full_and_each_answer_uses_the_format_of_its_agent(agent, shape):
    asked = hook_forms.form_from_hook_request(agent, BASH)
    stop = {STOP: shape(**DENY, interrupt=True)} if agent == "copilot" else {}
    assert asked.lines == ("Allow Bash?", "command:", "  | ls", "  | reason: none", "description: tidy", "new: [1]")
    no = shape(**DENY, interrupt=True) if agent == "claude" else shape(**DENY)
    assert offered(asked) == {YES: shape(behavior="allow"), NO: no, **stop}
    assert asked.refusal.data == no


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ({**RULE, "rules": [{"toolName": "Bash", "ruleContent": "ls:*"}]}, "for Bash(ls:*) in this session"),
        ({**RULE, "rules": [{"toolName": "Bash"}]}, "any use of Bash"),
        ({"type": "addDirectories", "directories": ["/a", "/b"], "destination": "session"}, "/a, /b"),
        ({**RULE, "rules": [], "destination": "new"}, '"destination": "new"'),
    ],
)
def test_permission_suggestion_is_named_in_full_and_sent_back_unchanged(change, named):
    asked = hook_forms.form_from_hook_request("claude", {**BASH, "permission_suggestions": [change]})
    assert named in asked.options[1]
    assert asked.submit([1], "").data == printed(behavior="allow", updatedPermissions=[change])


def test_agent_gets_the_answers_to_two_questions_at_once():
    given = {"questions": QUESTIONS}
    by_hook = hook_forms.form_from_hook_request("claude", {"tool_name": "AskUserQuestion", "tool_input": given})
    assert (by_hook.title, by_hook.is_multi_select) == ("Which? (1 of 2)", True)
    assert [
        one.submit([0, 1], "").submit([], "so").data
        for one in (by_hook, server_forms.form_from_codex_request(QUESTION, given))
    ] == [
        printed(behavior="allow", updatedInput={**given, "answers": {"Which?": "x, y", "Why?": "so"}}),
        {"answers": {"a": {"answers": ["x", "y"]}, "b": {"answers": ["so"]}}},
    ]


@pytest.mark.parametrize(
    ("build", "kind", "fields"),
    [
        (hook_forms.form_from_hook_request, "claude", {"tool_name": "Bash", "tool_input": "ls"}),
        (hook_forms.form_from_hook_request, "claude", {"tool_name": "AskUserQuestion", "tool_input": {"questions": 7}}),
        (
            hook_forms.form_from_hook_request,
            "claude",
            {"tool_name": "Bash", "tool_input": {"command": "x" * request_form.MAX_CHARS}},
        ),
        (server_forms.form_from_codex_request, QUESTION, {"questions": [{"options": [{"label": "x"}] * 9}]}),
        (server_forms.form_from_codex_request, "item/new", {"questions": QUESTIONS}),
    ],
)
def test_unknown_secret_or_oversized_request_is_left_to_its_terminal(build, kind, fields):
    asked = build(kind, fields)
    assert asked is None or not asked.fits_size_limits


@pytest.mark.guard
def test_command_that_asks_to_leave_the_sandbox_is_shown_and_counted_as_an_escalation():
    event = {"tool_name": "Bash", "tool_input": {"command": "ls", "dangerouslyDisableSandbox": True}}
    form = hook_forms.form_from_hook_request("claude", event)
    assert form.escalates
    assert "dangerouslyDisableSandbox: true" in form.lines


@pytest.mark.guard
def test_tool_with_only_a_familiar_name_or_field_is_shown_as_unknown():
    def build_form(agent, tool, **fields):
        return hook_forms.form_from_hook_request(agent, {"tool_name": tool, "tool_input": fields})

    assert build_form("claude", "mcp__db__run", command="ls").command == ""
    assert build_form("copilot", "ExitPlanMode", plan="x").options[0] == "Yes"
    assert hook_forms.get_edited_file_path("codex", {"tool_name": "Write", "tool_input": {"file_path": "/a"}}) == ""
