"""When a wait for an agent's turn, or for its check, is over."""

import pytest

from sot_tui.agents.report import ERROR, REPORT, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.fleet.queries import turn_progress
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.prompts import Continuation, PromptQueue, QueuedPrompt, SentPrompt
from sot_tui.git.checks.results import CheckState, WorkCheck
from tests.agents.unit.fleet.sample_agents import first
from tests.support.screens.fleets import agents, entry, fleet
from tests.support.screens.scenes import Scene
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row

pytestmark = pytest.mark.guard


PROMPTS = (QueuedPrompt("p", "go"),)
CONTINUING = {"row:r": PromptQueue(PROMPTS, continuation=Continuation(NOW + 60))}
UNDELIVERED = {"row:r": PromptQueue(PROMPTS, "a prompt was not delivered", stuck_agent_key="row:r")}
WITH_TASK = {"task_first_line": "go", "is_agent": True}


def done_with_prompt_sent(ago):
    return make_fleet(make_row("done"), sent_prompts={"row:r": SentPrompt(NOW - ago, NOW - ago + 60)})


WAITS = {
    "done before its last prompt": (done_with_prompt_sent(1), False, None),
    "done, and its last prompt began no turn": (done_with_prompt_sent(61), False, "done"),
    "idle, with an undelivered prompt": (make_fleet(make_row("idle"), queues=UNDELIVERED), False, "blocked"),
    "idle before its task": (make_fleet(make_row("idle", started_at=NOW - 5, **WITH_TASK)), False, None),
    "idle without a task": (make_fleet(make_row("idle", started_at=NOW - 5, is_agent=True)), False, "done"),
    "done with its task": (make_fleet(make_row("done", started_at=NOW - 5, **WITH_TASK)), False, "done"),
    "done": (make_fleet(make_row("done")), False, "done"),
    "done, with mail to read": (make_fleet(make_row("done")), True, None),
    "done, with prompts queued": (make_fleet(make_row("done"), queues={"row:r": PromptQueue(PROMPTS)}), False, None),
    "ended": (make_fleet(make_row(phase="stopped")), False, "ended"),
    "exited": (make_fleet(make_entry(waiting="CI"), session_links={"h": HandleSessionLink(gone=True)}), False, "ended"),
    "failed": (make_fleet(make_row("error")), False, "failed"),
    "failed, with a retry": (make_fleet(make_row("error"), queues=CONTINUING), False, None),
}


@pytest.mark.parametrize(("fleet", "is_due", "outcome"), WAITS.values(), ids=WAITS)
def test_wait_ends_when_no_more_work_is_coming(fleet, is_due, outcome):
    turn = turn_progress.check_whether_turn_has_ended(fleet, first(fleet), NOW, turn_is_due=is_due, awaits_reply=False)
    assert turn.outcome == outcome


@pytest.mark.parametrize(
    ("state", "outcome"),
    [(None, "failed"), (CheckState.CHECKING, None), (CheckState.FAILED, "failed"), (CheckState.PASSED, "done")],
)
def test_wait_for_a_check_is_not_done_until_the_check_has_passed(state, outcome):
    fleet = make_fleet(make_row("done"), checks={"row:r": WorkCheck(state, turn_stamp=NOW - 100)} if state else {})
    assert (
        turn_progress.include_check(turn_progress.TurnWaitStatus("", "done"), fleet, first(fleet), NOW).outcome
        == outcome
    )


def test_neither_mail_nor_a_check_prolongs_a_wait_while_a_dialog_is_open():
    fleet = make_fleet(make_row("blocked"), checks={"row:r": WorkCheck()})
    turn = turn_progress.check_whether_turn_has_ended(fleet, first(fleet), NOW, turn_is_due=True, awaits_reply=False)
    assert turn_progress.include_check(turn, fleet, first(fleet), NOW).outcome == "blocked"


def test_wait_ends_when_nobody_is_there_but_not_at_an_error_that_will_be_retried():
    def wait(shown, key):
        agent = get_roster(shown).find(key)
        return check_whether_turn_has_ended(shown, agent, NOW, turn_is_due=False, awaits_reply=False).outcome

    assert wait(fleet(registry_entries=agents({"operator-box": entry(seen=90_000)})), "operator-box") == "ended"
    shown = Scene({"api": "o"}).fleet
    shown = shown.replace(rows={"api": shown.rows["api"].replace(report=StatusReport(ERROR, "Busy", REPORT, NOW))})
    retrying = shown.replace(queues={"row:api": PromptQueue(continuation=Continuation(NOW + 60))})
    assert [wait(shown, "api-box"), wait(retrying, "api-box")] == ["failed", None]
