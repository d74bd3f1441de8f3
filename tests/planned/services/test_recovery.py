"""A started task is taken up again after a reboot, but never twice and never against the user."""

import pytest

from sot_tui.agents.report import BLOCKED, IDLE, WORKING
from sot_tui.engine.client import ResumeRow, SetPromptQueuePaused
from sot_tui.engine.planned.places import Places
from sot_tui.engine.planned.recovery import MAX_RESTARTS, SETTLE_SECS, TaskRecovery
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.values.prompts import Continuation, PromptQueue
from tests.planned.stand_ins import (
    AGENT,
    CHECKING,
    EXITED,
    FAILS,
    NO_TURN,
    NOW,
    ROW,
    STARTED,
    UNCHECKED,
    at_limit,
    engine,
    make_queue,
    make_task,
)

__all__ = ["engine"]
pytestmark = pytest.mark.guard

RESUMED = {"state": IDLE, "check": UNCHECKED, "session": NO_TURN}
CUT_OFF = {"interrupted_at": NOW - 1000}
UNREADABLE = {"session": NO_TURN | {"agent": "own", "title": ""}}
STUCK = make_queue("continue", pause_reason="it was not delivered", stuck_agent_key=AGENT)
TASK = StoredTask(make_task(), RUNNING, row=ROW, run_started_at=STARTED - 5000)
SAME_RUN = TASK.replace(run_started_at=STARTED)


async def look(engine, times=2, secs=SETTLE_SECS + 1):
    store = engine.core.get(TaskStore)
    for _ in range(times):
        for stored in list(store.tasks.values()):
            await engine.core.get(TaskRecovery).look_after(stored)
        engine.clock.advance(secs)


async def start(engine, stored=TASK, **changes):
    engine.show(**RESUMED | changes)
    await engine.plan(stored)


@pytest.mark.parametrize(
    ("stored", "changes"),
    [
        pytest.param(TASK, {"hand_overs": {ROW: "codex"}}, id="handed over"),
        pytest.param(TASK, {"state": BLOCKED}, id="asks"),
        pytest.param(TASK, {"row": EXITED}, id="exited between turns"),
        pytest.param(TASK, {"row": EXITED | CUT_OFF | {"is_held": True, "start_error": "held"}}, id="held"),
        pytest.param(TASK, {"row": CUT_OFF | {"stop_reason": "time limit"}}, id="stopped"),
        pytest.param(TASK, {"queue": PromptQueue(continuation=Continuation())}, id="continue is queued"),
        pytest.param(TASK, at_limit(NOW + 3600), id="limited"),
        pytest.param(TASK, at_limit(NOW - 3600) | {"queue": make_queue()}, id="reset, with a prompt"),
        pytest.param(TASK, {"queue": make_queue()}, id="a prompt is due"),
        pytest.param(TASK, {"queue": make_queue(sending=True, pause_reason="by you")}, id="a prompt is on its way"),
        pytest.param(TASK, {"queue": STUCK.replace(prompts=make_queue().prompts)}, id="the user's prompt is stuck"),
        pytest.param(TASK, {"queue": STUCK.replace(pause_reason="")}, id="stuck behind a draft"),
        pytest.param(TASK, {"queue": STUCK, **UNREADABLE}, id="stuck, and may have arrived"),
        pytest.param(SAME_RUN, {"queue": STUCK}, id="stuck without a reboot"),
        pytest.param(SAME_RUN, {"row": CUT_OFF}, id="cut off without a reboot"),
        pytest.param(TASK, {"session": {}}, id="finished, not checked yet"),
        pytest.param(TASK, {"check": CHECKING}, id="being checked"),
        pytest.param(TASK, {"check": {}, "queue": make_queue()}, id="passed, with more to do"),
    ],
)
async def test_task_whose_agent_needs_no_help_is_kept_and_left_alone(engine, stored, changes):
    await start(engine, stored, **changes)
    await look(engine)
    assert (engine.prompts.sent, engine.prompts.removed, engine.commands) == ([], [], [])
    assert engine.on_disk.tasks == (stored,)


@pytest.mark.parametrize(
    ("stored", "changes"),
    [
        pytest.param(TASK, {"rows": {}}, id="removed"),
        pytest.param(TASK, {"check": {}}, id="checked"),
        pytest.param(
            TASK.replace(task=make_task(folder="/src/shop")), {"session": {}, "check": None}, id="finished in place"
        ),
        pytest.param(SAME_RUN, {}, id="the user pressed Esc"),
        pytest.param(TASK, UNREADABLE, id="its conversation cannot tell"),
    ],
)
async def test_task_that_is_over_or_the_users_is_forgotten_without_a_prompt(engine, stored, changes):
    await start(engine, stored, **changes)
    await look(engine)
    assert (engine.prompts.sent, engine.on_disk.tasks) == ([], ())


async def test_no_other_continue_is_sent_after_the_user_removes_one(engine):
    await start(engine)
    engine.prompts.is_continue_removed = True
    await look(engine)
    assert (engine.prompts.sent, engine.on_disk.tasks) == ([], ())


@pytest.mark.parametrize(
    ("changes", "removed"),
    [({}, []), (at_limit(NOW - 3600), []), ({"row": CUT_OFF, **UNREADABLE}, []), ({"queue": STUCK}, ["p1"])],
)
async def test_task_whose_turn_was_lost_gets_one_continue(engine, changes, removed):
    await start(engine, **changes)
    await look(engine)
    assert (engine.prompts.sent, engine.prompts.removed) == (["continue"], removed)
    assert engine.on_disk.tasks == (SAME_RUN.replace(restarts=1),)


async def test_task_is_not_sent_twice_if_its_agent_is_killed_just_before_the_continue(engine):
    await start(engine)
    await look(engine, 1)
    engine.show(**RESUMED, sessions={})
    await look(engine, 1)
    assert engine.prompts.sent == ["continue"]


async def test_stuck_next_try_of_a_task_is_sent_and_not_replaced(engine):
    await start(engine, queue=STUCK, check=FAILS | {"will_retry": True})
    await look(engine)
    assert (engine.commands, engine.prompts.removed) == ([SetPromptQueuePaused(AGENT, paused=False)], [])


async def test_later_stop_is_the_users_if_the_task_has_worked_since_the_reboot(engine):
    await start(engine, state=WORKING)
    await look(engine, 1)
    engine.show(**RESUMED)
    await look(engine)
    assert engine.prompts.sent == []


async def test_agent_that_has_only_just_stopped_keeps_its_slot_and_gets_no_prompt_yet(engine):
    await start(engine, state=BLOCKED)
    await look(engine)
    free = engine.core.get(Places).count_free_places()
    engine.show(**RESUMED)
    await look(engine, 3, secs=SETTLE_SECS / 4)
    assert (engine.prompts.sent, engine.core.get(Places).count_free_places()) == ([], free - 1)


async def test_task_whose_terminal_has_crashed_keeps_its_place_but_not_for_ever(engine):
    places = engine.core.get(Places)
    await start(engine, SAME_RUN, state="", row={"phase": "unreachable"})
    free = places.count_free_places()
    await look(engine, 6, secs=5)
    assert places.count_free_places() == free - 1
    await look(engine, 12, secs=5)
    assert places.count_free_places() == free


async def test_agent_that_dies_after_every_resume_is_eventually_given_up(engine):
    await start(engine, row=EXITED | CUT_OFF)
    await look(engine, 2 * MAX_RESTARTS + 4)
    assert (engine.commands, engine.on_disk.tasks) == ([ResumeRow(ROW)] * MAX_RESTARTS, ())
