"""What each request offers, and what each answer sends back."""

import pytest

from sot_tui.agents.doors import hook_forms, request_form, server_forms
from sot_tui.agents.doors.request_form import NO, STOP, YES
from sot_tui.agents.doors.server_forms import QUESTION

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
def test_permission_when_a_hook_asks_then_it_is_whole_and_each_answer_is_in_its_agents_form(agent, shape):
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
def test_proposal_when_offered_then_it_is_named_in_full_and_sent_back_as_it_came(change, named):
    asked = hook_forms.form_from_hook_request("claude", {**BASH, "permission_suggestions": [change]})
    assert named in asked.options[1]
    assert asked.submit([1], "").data == printed(behavior="allow", updatedPermissions=[change])


def test_questions_when_there_are_two_then_the_agent_hears_both_answers_at_once():
    given = {"questions": QUESTIONS}
    by_hook = hook_forms.form_from_hook_request("claude", {"tool_name": "AskUserQuestion", "tool_input": given})
    assert (by_hook.title, by_hook.several) == ("Which? (1 of 2)", True)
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
def test_request_when_unknown_secret_or_too_long_then_it_is_left_to_its_terminal(build, kind, fields):
    asked = build(kind, fields)
    assert asked is None or not asked.fits_size_limits
