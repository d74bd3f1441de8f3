"""A queued prompt is sent once, only when its agent is ready for it, and is never lost. Time is simulated."""

import os
from asyncio import sleep

import pytest
from msgspec.structs import astuple

from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, SETTING_UP, WORKING
from sot_tui.base.clock import format_timestamp
from sot_tui.engine.client import CommandOutcome, ResumeRow, SendPrompt
from sot_tui.engine.commands import HANDLERS, CommandHandler
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.continue_records import ContinueRecord, ContinueRecords
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.fleet.queue_file import AGENT_ENDED, BY_USER, INTERRUPTED, QUEUE_FILE, UNDELIVERED
from sot_tui.fleet.values.prompts import Continuation
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.wake.input_box import DRAFT
from tests.prompts.prompt_scene import API, ENDED, LATER, SESSION, make_prompt
from tests.support.fake_system import EPOCH

pytestmark = pytest.mark.guard

PAUSED = {"hold": BY_USER, "pause_reason": "you paused it", "acknowledged": ""}
CONTINUE = make_prompt("continue", continuation=Continuation(EPOCH, SESSION.id), skips_pause=True)
LOGGED = SESSION.replace(transcript="/log")
DELIVERED, NOT_NOW, FAILED, UNKNOWN = DeliveryStatus


@pytest.mark.parametrize(
    ("agent", "readiness"),
    [
        ({"state": BLOCKED, "says": "Run make db?"}, {}),
        ({"kind": SETTING_UP}, {}),
        ({}, {"busy": True}),
        ({}, {"obstacle": DRAFT}),
        ({"state": ERROR, "says": "You've hit your limit", "age": 0}, {}),
    ],
    ids=["dialog", "setup", "busy", "draft", "limit without a reset time yet"],
)
async def test_prompt_waits_until_the_agent_is_ready(engine, agent, readiness):
    engine.show(**agent)
    engine.route.report(**readiness)
    await engine.enqueue("next")
    await sleep(1)
    assert engine.route.sent == []
    engine.show()
    engine.route.report()
    await sleep(4)
    assert (engine.route.sent, engine.queued) == (["next"], [])


@pytest.mark.parametrize(
    ("prompt", "limit", "is_sent"),
    [
        (make_prompt(), {"resets_in": 600}, False),
        (make_prompt(), {"resets_in": -1}, False),
        (make_prompt(), {"resets_in": -10, "continues_at_reset": True}, False),
        (CONTINUE.replace(continuation=Continuation(EPOCH + 60)), {"resets_in": -10}, False),
        (CONTINUE, {"resets_in": -10}, True),
        (make_prompt(ignores_limit=True), {"resets_in": 600}, True),
        (make_prompt("/compact"), {"resets_in": 600}, False),
        (make_prompt("/model opus"), {"resets_in": 600}, True),
    ],
)
async def test_prompt_for_an_agent_stopped_by_a_limit_is_sent_only_once_due(engine, prompt, limit, is_sent):
    engine.show_limit(**limit)
    await engine.enqueue(prompt)
    await sleep(1)
    assert bool(engine.route.sent) == is_sent


async def test_continue_waits_for_the_exact_reset_also_once_a_resumed_agent_shows_no_limit(engine):
    engine.show_limit(55)
    await engine.enqueue(make_prompt(continuation=Continuation(engine.clock.now())))
    await sleep(1)
    engine.show(session=SESSION)
    await sleep(5)
    assert not engine.route.sent
    engine.clock.advance(60)
    await sleep(5)
    assert engine.route.sent


@pytest.mark.parametrize(
    ("prompt", "queue", "expected"),
    [
        (make_prompt(), {}, (AGENT_ENDED, "the agent was ended")),
        (make_prompt(), PAUSED, (BY_USER, "you paused it")),
        (make_prompt(first_task=True), {}, ("", "")),
    ],
)
async def test_only_a_first_task_waits_for_an_ended_agent_to_restart(engine, prompt, queue, expected):
    engine.show(phase=ENDED)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    assert (engine.route.sent, (engine.queue.hold, engine.queue.pause_reason)) == ([], expected)


@pytest.mark.parametrize(
    ("agent", "prompt", "queue", "is_resumed"),
    [
        ({"last_session": SESSION}, make_prompt(), {}, True),
        ({"last_session": SESSION}, make_prompt(), PAUSED, False),
        ({"last_session": SESSION}, make_prompt(when=LATER), {}, False),
        ({"kind": SETTING_UP}, make_prompt(), {}, False),
    ],
)
async def test_only_a_due_prompt_resumes_a_resting_agent(engine, monkeypatch, agent, prompt, queue, is_resumed):
    async def resume(_context, command):
        resumed.append(command)
        return CommandOutcome(succeeded=True)

    resumed = []
    monkeypatch.setitem(HANDLERS, ResumeRow, CommandHandler(resume, None, False))
    engine.show(**agent)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    assert (bool(resumed), engine.route.sent) == (is_resumed, [])


@pytest.mark.parametrize(
    ("agent", "sent", "queued"),
    [
        ({"session": SESSION.replace(id="another")}, [], []),
        ({"session": LOGGED.replace(turn_started=EPOCH + 1)}, [], []),
        ({"session": LOGGED}, ["continue"], []),
        ({"session": LOGGED, "state": WORKING, "age": -1}, [], ["continue"]),
        ({"state": DONE, "age": -1}, [], []),
        ({"state": DONE}, ["continue"], []),
        ({"state": IDLE, "age": -1}, ["continue"], []),
        ({"state": WORKING, "age": -1, "started_at": EPOCH + 1, "phase": "starting"}, [], ["continue"]),
    ],
)
async def test_continue_lapses_if_the_agent_has_gone_on_without_it(engine, agent, sent, queued):
    engine.show(**agent)
    await engine.enqueue(CONTINUE)
    await sleep(1)
    assert (engine.route.sent, engine.queued) == (sent, queued)


async def test_continue_that_lapses_on_a_guess_reopens_the_stop_and_keeps_other_prompts(engine):
    records = engine.core.get(ContinueRecords)
    await records.save(engine.agent, ContinueRecord(handled_at=EPOCH))
    engine.show(WORKING, age=-1)
    engine.route.report(busy=True)
    await engine.enqueue(CONTINUE, "next")
    await sleep(1)
    assert (engine.queued, (await records.find(engine.agent)).handled_at) == (["next"], 0)


@pytest.mark.parametrize(
    ("agent", "readiness", "paused", "hold"),
    [
        ({"state": ERROR, "says": "It broke"}, {}, route.ERROR, ""),
        ({"interrupted_at": EPOCH}, {}, route.CUT_OFF, AGENT_ENDED),
        ({}, {"stop": route.QUESTION}, route.QUESTION, ""),
        ({}, {"stop": route.ESC}, route.ESC, INTERRUPTED),
    ],
)
async def test_queue_pauses_after_an_interrupted_turn_until_resumed(engine, agent, readiness, paused, hold):
    engine.show(**agent)
    engine.route.report(**readiness)
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert (engine.route.sent, engine.queue.pause_reason, engine.queue.hold) == ([], paused, hold)
    await engine.prompts.set_queue_paused(API, paused=False)
    await sleep(1)
    assert engine.route.sent == ["next"]


async def test_older_failure_does_not_pause_the_queue_once_the_route_reports_a_new_turn(engine):
    engine.show(ERROR, "It broke")
    engine.route.report(busy=True)
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert engine.queue.pause_reason == ""


async def test_next_prompt_does_not_answer_a_question_that_a_hook_has_recorded(engine):
    entry = RegistryEntry("api", "box", "api", question="Which one?", last_seen=format_timestamp(EPOCH))
    engine.core.update_fleet(registry_entries={"api": entry})
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert (engine.route.sent, engine.queue.pause_reason) == ([], route.QUESTION)


@pytest.mark.parametrize(
    ("steps", "paused"),
    [
        ([("plugin:1", route.ERROR)], ""),
        ([("keys", route.ERROR)], route.ERROR),
        ([("plugin:1", route.QUESTION)], route.QUESTION),
        ([("keys", ""), ("plugin:1", route.ERROR)], route.ERROR),
    ],
    ids=["another route reports it", "another turn", "another reason", "after a turn"],
)
async def test_resume_does_not_cover_a_later_stop(engine, steps, paused):
    engine.route.route_id = "keys"
    engine.route.report(stop=route.ERROR, turn="resumed", obstacle=DRAFT)
    await engine.enqueue("next")
    await sleep(1)
    for engine.route.route_id, stop in steps:
        engine.route.report(stop=stop, turn="other", obstacle=DRAFT, busy=not stop)
        await sleep(4)
    assert engine.queue.pause_reason == paused


async def test_resume_covers_a_stop_that_the_route_can_only_report_later(engine):
    engine.route.report(obstacle="it is not ready yet")
    await engine.enqueue("next")
    await sleep(1)
    engine.route.report(stop=route.ERROR, turn="4")
    await sleep(1)
    assert engine.route.sent == ["next"]


@pytest.mark.parametrize(("was_working", "sent"), [(True, []), (False, ["fix"])])
async def test_prompt_skips_the_pause_after_esc_only_if_it_was_written_later(engine, was_working, sent):
    engine.route.report(busy=was_working, stop="" if was_working else route.ESC)
    await engine.enqueue(make_prompt("fix", skips_pause=True), "older", acknowledged="")
    await sleep(1)
    engine.route.report(stop=route.ESC)
    await sleep(4)
    assert (engine.route.sent, engine.queue.hold) == (sent, INTERRUPTED)


async def test_queued_continue_is_still_sent_after_esc(engine):
    engine.route.report(busy=True)
    await engine.enqueue(CONTINUE, acknowledged="")
    await sleep(1)
    engine.route.report(stop=route.ESC)
    await sleep(4)
    assert engine.route.sent == ["continue"]


async def test_esc_that_still_shows_just_after_a_typed_prompt_does_not_hold_the_queue(engine):
    engine.route.route_id = "keys"
    engine.route.report(stop=route.ESC)
    await engine.enqueue("first", "second")
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == (["first"], "")


@pytest.mark.parametrize(("first", "sent"), [("/compact", ["/compact", "second"]), ("first", ["first"])])
async def test_old_stop_that_still_shows_after_a_prompt_is_ignored_only_after_a_command(engine, first, sent):
    engine.route.report(stop=route.ERROR, turn="4")
    await engine.enqueue(first, "second")
    await sleep(1)
    assert engine.route.sent == sent


@pytest.mark.parametrize(
    ("queue", "second"),
    [
        (PAUSED, make_prompt()),
        (
            {"hold": AGENT_ENDED, "pause_reason": "the agent was ended"},
            CONTINUE.replace(continuation=Continuation(EPOCH + 60)),
        ),
    ],
)
async def test_pause_stays_for_the_other_prompts_after_one_has_skipped_it(engine, queue, second):
    await engine.enqueue(make_prompt("fix", skips_pause=True), second, **queue)
    await sleep(1)
    assert (engine.route.sent, engine.queue.pause_reason) == (["fix"], queue["pause_reason"])


@pytest.mark.parametrize("waiting", [{"needs_typing": True, "obstacle": "type there"}, {"obstacle": DRAFT}])
@pytest.mark.parametrize(
    ("prompt", "queue", "hold"),
    [
        (make_prompt(), {}, UNDELIVERED),
        (make_prompt(when=LATER), {}, ""),
        (make_prompt(), {"hold": BY_USER, "pause_reason": "you paused it"}, BY_USER),
    ],
)
async def test_waiting_prompt_is_held_if_the_user_types_one(engine, waiting, prompt, queue, hold):
    engine.route.report(stop=route.ESC, **waiting)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    engine.show(BLOCKED, "Run make db?")
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == ([], hold)


@pytest.mark.parametrize(("busy", "hold"), [(True, UNDELIVERED), (False, "")])
async def test_prompt_left_in_the_input_box_is_not_typed_again_once_a_turn_begins(engine, busy, hold):
    engine.route.route_id = "keys"
    engine.route.result = DeliveryResult(FAILED)
    await engine.enqueue("next")
    await sleep(1)
    engine.route.report(busy=busy, obstacle=DRAFT)
    await engine.prompts.set_queue_paused(API, paused=False)
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == (["next"], hold)


@pytest.mark.parametrize(("route_id", "secs"), [("keys", 1), ("command", 5), ("server:1", 0.2)])
async def test_second_prompt_waits_for_the_agent_to_react_to_the_first(engine, route_id, secs):
    engine.route.route_id = route_id
    await engine.enqueue("first", "second")
    await sleep(secs)
    assert [(prompt.text, prompt.attempt) for prompt in engine.route.prompts] == [("first", route_id)]
    assert engine.route.prompts[0].attempted_at == pytest.approx(EPOCH, abs=1)
    await sleep(4)
    assert engine.route.sent == ["first", "second"]


async def test_prompt_waits_until_the_outcome_of_the_turn_is_reported(engine):
    engine.core.turns.is_in_turn(engine.agent)
    engine.show(WORKING, age=0)
    await engine.enqueue("next", acknowledged="")
    await sleep(0.2)
    assert engine.route.sent == []
    await sleep(1)
    assert engine.route.sent == ["next"]


async def test_attempt_is_saved_when_it_begins_and_its_id_is_remembered_afterwards(engine):
    async def deliver(_prompt):
        stored.extend(QUEUE_FILE.read(engine.core.home.disk, os.environ).queues[API].prompts)
        return DeliveryResult(DELIVERED)

    stored = []
    engine.route.deliver = deliver
    await engine.enqueue("next")
    await sleep(1)
    assert [prompt.attempt for prompt in stored] == ["plugin:1"]
    assert astuple(QUEUE_FILE.read(engine.core.home.disk, os.environ))[:2] == ({}, ("next",))


CHANGES = {
    "removed": lambda queue: queue.replace(prompts=()),
    "edited": lambda queue: queue.replace(prompts=(make_prompt(text="edited", when=LATER),)),
    "paused": lambda queue: queue.with_hold(BY_USER, "you paused it"),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("updates_before", [0, 1, 2])
async def test_prompt_that_the_user_changes_during_a_step_is_not_sent(engine, change, updates_before):
    async def update_queue(key, *arguments):
        if next(countdown, None) == 0:
            await update(key, CHANGES[change])
        await update(key, *arguments)

    await engine.enqueue("next")
    update = engine.store.update_queue
    countdown = iter(range(updates_before, -1, -1))
    engine.store.update_queue = update_queue
    await sleep(1)
    assert engine.route.sent == []


async def test_prompt_that_replaces_another_during_a_step_gets_its_own_route(engine):
    async def check_readiness():
        if len(routed) == 1:
            await engine.store.edit_prompt("next", text="/clear")
        return engine.route.readiness

    routed = []
    engine.route.choose_route = lambda _agent, prompt: routed.append(prompt.text) or engine.route
    engine.route.check_readiness = check_readiness
    await engine.enqueue("next")
    await sleep(1)
    assert (routed, engine.route.sent) == (["next", "/clear"], ["/clear"])


@pytest.mark.parametrize(("status", "words"), [(FAILED, "was not delivered"), (UNKNOWN, "may or may not have arrived")])
async def test_prompt_whose_delivery_fails_is_kept_held_and_reported(engine, status, words):
    engine.route.route_id = "keys"
    engine.route.result = DeliveryResult(status, "it broke")
    await engine.enqueue("next")
    await sleep(2)
    assert (engine.route.sent, engine.queued, engine.queue.hold) == (["next"], ["next"], UNDELIVERED)
    assert f"{words}: it broke" in engine.core.log


@pytest.mark.parametrize(("status", "queued"), [(FAILED, []), (UNKNOWN, ["next"])])
async def test_only_a_certain_failure_is_handed_back_to_a_waiting_sender(engine, status, queued):
    engine.route.route_id = "keys"
    engine.route.result = DeliveryResult(status, "it broke")
    result = await engine.prompts.accept(SendPrompt(API, "next"), wait=True)
    assert (result.succeeded, result.delivered, engine.queued) == (bool(queued), False, queued)
    assert "it broke" in result.message


async def test_plugin_is_asked_about_an_unconfirmed_prompt_until_it_knows(engine):
    engine.route.result = DeliveryResult(UNKNOWN)
    engine.route.recoveries = [None, DeliveryResult(DELIVERED)]
    await engine.enqueue("next")
    await sleep(2)
    assert (engine.route.sent, engine.queued) == (["next"], [])


async def test_prompt_that_a_killed_engine_may_have_sent_is_not_sent_again(engine):
    engine.route.recoveries = [DeliveryResult(UNKNOWN)]
    await engine.enqueue(make_prompt(attempt="plugin:1"))
    await sleep(2)
    assert (engine.route.sent, engine.queue.hold) == ([], UNDELIVERED)


@pytest.mark.parametrize(("text", "queued"), [("/exit", []), ("next", ["next"])])
async def test_only_an_exit_command_counts_as_taken_if_the_agent_ends_without_confirming(engine, text, queued):
    async def deliver(_prompt):
        engine.show(phase=ENDED)
        return DeliveryResult(UNKNOWN)

    engine.route.route_id = "keys"
    engine.route.deliver = deliver
    await engine.enqueue(text)
    await sleep(1)
    assert engine.queued == queued


@pytest.mark.parametrize(
    ("prompt", "limit", "secs", "stuck"),
    [
        (make_prompt(), False, 1, ""),
        (make_prompt(), False, 61, DRAFT),
        (make_prompt(first_task=True), False, 1, DRAFT),
        (make_prompt(), True, 61, ""),
    ],
)
async def test_queue_needs_the_user_if_an_idle_agent_cannot_take_its_prompt(engine, prompt, limit, secs, stuck):
    if limit:
        engine.show_limit(600)
    engine.route.report(obstacle=DRAFT, needs_user=True)
    await engine.enqueue(prompt)
    await sleep(1)
    engine.clock.advance(secs)
    await sleep(1)
    assert (engine.queue.stuck_reason, bool(engine.agent.stuck_queue)) == (stuck, bool(stuck))
