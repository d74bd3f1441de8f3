"""Which events cause a push, and what the push says."""

import pytest
from msgspec.structs import astuple

from sot_tui.notify.decide import (
    PushDecision,
    PushNotification,
    build_push_for_hook_event,
    can_deduplicate_event,
    decide_push,
    get_project_name_from_cwd,
)
from sot_tui.notify.event import NotifyEvent
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, SESSION_END, STOP


@pytest.mark.parametrize(
    ("event", "said"),
    [
        (STOP.replace(agent_id="a"), ("silent", "", "agent context")),
        (STOP.replace(agent_type="a"), ("silent", "", "agent context")),
        (SESSION_END.replace(agent_type="a"), ("silent", "", "agent context")),
        (
            PERMISSION_REQUEST.replace(notification_type="elicitation_dialog", agent_type="a"),
            ("silent", "", "agent context"),
        ),
        (SESSION_END, ("silent", "", "session end")),
        (STOP.replace(goal_active=True), ("silent", "", "goal active: deferring to built-in /goal")),
        (STOP, ("send", "done", "root completion")),
        (PI_TURN, ("send", "done", "root completion")),
        (PERMISSION_REQUEST, ("send", "blocked", "permission prompt")),
        (
            PERMISSION_REQUEST.replace(notification_type="elicitation_dialog"),
            ("send", "blocked", "elicitation dialog"),
        ),
        (
            PERMISSION_REQUEST.replace(notification_type="elicitation_url_dialog"),
            ("send", "blocked", "elicitation dialog"),
        ),
        (
            PERMISSION_REQUEST.replace(notification_type="agent_needs_input"),
            ("send", "blocked", "background session needs input"),
        ),
        (IDLE, ("silent", "", "unhandled notification type: idle_prompt")),
        (IDLE.replace(source_event="SubagentStop"), ("silent", "", "unhandled event: SubagentStop")),
    ],
)
def test_each_row_of_the_decision_table_gives_its_outcome_and_exact_reason(
    event: NotifyEvent, said: tuple[str, str, str]
) -> None:
    assert astuple(decide_push(event)) == said


@pytest.mark.parametrize("said", ["", "still working…", "approve this?", "ERROR"])
def test_decision_does_not_depend_on_the_text(said: str) -> None:
    assert decide_push(PI_TURN.replace(assistant=said, user=said)) == PushDecision("send", "done", "root completion")


@pytest.mark.parametrize(
    "event",
    [
        IDLE.replace(harness="pi", source_event="Stop"),
        IDLE.replace(harness="pi", notification_type="permission_prompt"),
    ],
)
def test_d5_ignored_event_is_silent_whatever_its_source(event: NotifyEvent) -> None:
    assert decide_push(event).outcome == "silent"
    assert not can_deduplicate_event(event)


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("permission_prompt", "needs permission"),
        ("elicitation_dialog", "needs input"),
        ("elicitation_url_dialog", "needs input"),
        ("agent_needs_input", "needs input"),
    ],
)
def test_notice_for_an_input_event_without_a_message_says_what_is_needed(kind: str, body: str) -> None:
    event = PERMISSION_REQUEST.replace(notification_type=kind, message="")
    assert build_push_for_hook_event(event, "blocked", "earth:3", "earth").body == body


def test_completion_notice_is_titled_with_the_project_and_workspace() -> None:
    event = PI_TURN.replace(cwd="/home/user/project")
    assert build_push_for_hook_event(event, "done", "earth:3", "earth") == PushNotification(
        "project · earth:3", "assistant", "done"
    )
    assert build_push_for_hook_event(event, "done", "", "earth").title == "project · earth"
    assert (
        build_push_for_hook_event(event, "done", "", "earth", label="Fix the parser").title == "Fix the parser · earth"
    )
    needs = PERMISSION_REQUEST.replace(notification_type="agent_needs_input")
    assert build_push_for_hook_event(needs, "blocked", "earth:3", "earth").title == "project · earth"


@pytest.mark.parametrize(
    ("cwd", "name"), [("/home/user/project/", "project"), ("", "."), ("/", "/"), ("//", "/"), ("x", "x")]
)
def test_project_name_is_the_last_element_of_the_folder(cwd: str, name: str) -> None:
    assert get_project_name_from_cwd(cwd) == name


@pytest.mark.parametrize("said", ["", "```\n```", '{"a":1}', " \n "])
def test_notice_says_turn_complete_if_the_assistant_said_nothing_readable(said: str) -> None:
    assert build_push_for_hook_event(PI_TURN.replace(assistant=said), "done", "", "earth").body == "turn complete"


@pytest.mark.parametrize(
    ("event", "is_one"),
    [
        (PI_TURN, True),
        (STOP, True),
        (PI_TURN.replace(completion_id=""), False),
        (PI_TURN.replace(session_id=""), False),
        (PI_TURN.replace(agent_id="a"), False),
        (STOP.replace(goal_active=True), False),
        (PERMISSION_REQUEST, False),
        (SESSION_END, False),
    ],
)
def test_only_completions_that_have_an_id_and_are_sent_can_be_claimed(event: NotifyEvent, is_one: bool) -> None:
    """NCL-01: a claim needs an eligible completion with a trustworthy id, outside a dry run."""
    assert can_deduplicate_event(event) is is_one
