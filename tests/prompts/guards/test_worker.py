"""A queued prompt is sent once, only when its agent is ready for it, and is never lost. Time is simulated."""

import os
from asyncio import sleep

import pytest

from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, SETTING_UP, WORKING
from sot_tui.base.clock import format_timestamp
from sot_tui.engine.client import CommandOutcome, ResumeRow, SendPrompt
from sot_tui.engine.commands import HANDLERS, CommandHandler
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.continue_records import ContinueRecord, ContinueRecords
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.fleet.queue_file import AGENT_ENDED, BY_USER, INTERRUPTED, UNDELIVERED, read_queue_file
from sot_tui.fleet.values import Agent, Continuation
from sot_tui.wake.input_box import DRAFT
from tests.prompts.guards.simulated_engine import API, ENDED, LATER, SESSION, make_prompt
from tests.support.fake_system import EPOCH

pytestmark = pytest.mark.guard

PAUSED = {"hold": BY_USER, "paused": "you paused it", "acknowledged": ""}
CONTINUE = make_prompt("continue", continuation=Continuation(EPOCH, SESSION.id), skips_pause=True)
LOGGED = SESSION._replace(transcript="/log")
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
async def test_prompt_when_the_agent_is_not_ready_then_it_waits_until_it_is(engine, agent, readiness):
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
        (CONTINUE._replace(continuation=Continuation(EPOCH + 60)), {"resets_in": -10}, False),
        (CONTINUE, {"resets_in": -10}, True),
        (make_prompt(ignores_limit=True), {"resets_in": 600}, True),
        (make_prompt("/compact"), {"resets_in": 600}, False),
        (make_prompt("/model opus"), {"resets_in": 600}, True),
    ],
)
async def test_prompt_when_a_limit_has_stopped_the_agent_then_it_goes_only_once_due(engine, prompt, limit, is_sent):
    engine.show_limit(**limit)
    await engine.enqueue(prompt)
    await sleep(1)
    assert bool(engine.route.sent) == is_sent


@pytest.mark.parametrize(
    ("prompt", "queue", "expected"),
    [
        (make_prompt(), {}, (AGENT_ENDED, "the agent was ended")),
        (make_prompt(), PAUSED, (BY_USER, "you paused it")),
        (make_prompt(first_task=True), {}, ("", "")),
    ],
)
async def test_queue_when_the_agent_has_ended_then_only_a_first_task_awaits_a_restart(engine, prompt, queue, expected):
    engine.show(phase=ENDED)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    assert (engine.route.sent, (engine.queue.hold, engine.queue.paused)) == ([], expected)


@pytest.mark.parametrize(
    ("agent", "prompt", "queue", "is_resumed"),
    [
        ({"last_session": SESSION}, make_prompt(), {}, True),
        ({"last_session": SESSION}, make_prompt(), PAUSED, False),
        ({"last_session": SESSION}, make_prompt(when=LATER), {}, False),
        ({"kind": SETTING_UP}, make_prompt(), {}, False),
    ],
)
async def test_agent_when_resting_then_only_a_due_prompt_resumes_it(
    engine, monkeypatch, agent, prompt, queue, is_resumed
):
    async def resume(_context, command):
        resumed.append(command)
        return CommandOutcome(good=True)

    resumed = []
    monkeypatch.setitem(HANDLERS, ResumeRow, CommandHandler(resume, None, False))
    engine.show(**agent)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    assert (bool(resumed), engine.route.sent) == (is_resumed, [])


@pytest.mark.parametrize(
    ("agent", "sent", "queued"),
    [
        ({"session": SESSION._replace(id="another")}, [], []),
        ({"session": LOGGED._replace(turn_started=EPOCH + 1)}, [], []),
        ({"session": LOGGED}, ["continue"], []),
        ({"session": LOGGED, "state": WORKING, "age": -1}, [], ["continue"]),
        ({"state": DONE, "age": -1}, [], []),
        ({"state": DONE}, ["continue"], []),
        ({"state": IDLE, "age": -1}, ["continue"], []),
        ({"state": WORKING, "age": -1, "started": EPOCH + 1, "phase": "starting"}, [], ["continue"]),
    ],
)
async def test_continue_when_the_agent_has_gone_on_without_it_then_it_lapses(engine, agent, sent, queued):
    engine.show(**agent)
    await engine.enqueue(CONTINUE)
    await sleep(1)
    assert (engine.route.sent, engine.queued) == (sent, queued)


async def test_continue_when_it_lapses_on_a_guess_then_the_stop_is_reopened_and_other_prompts_stay(engine):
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
        ({"interrupted": EPOCH}, {}, route.CUT_OFF, AGENT_ENDED),
        ({}, {"stop": route.QUESTION}, route.QUESTION, ""),
        ({}, {"stop": route.ESC}, route.ESC, INTERRUPTED),
    ],
)
async def test_queue_when_a_turn_is_cut_short_then_it_pauses_until_resumed(engine, agent, readiness, paused, hold):
    engine.show(**agent)
    engine.route.report(**readiness)
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert (engine.route.sent, engine.queue.paused, engine.queue.hold) == ([], paused, hold)
    await engine.prompts.set_queue_paused(API, paused=False)
    await sleep(1)
    assert engine.route.sent == ["next"]


async def test_queue_when_the_route_reports_a_new_turn_then_an_older_failure_does_not_pause_it(engine):
    engine.show(ERROR, "It broke")
    engine.route.report(busy=True)
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert engine.queue.paused == ""


async def test_queue_when_a_hook_has_recorded_a_question_then_the_next_prompt_does_not_answer_it(engine):
    entry = Agent("api", "box", "api", question="Which one?", last_seen=format_timestamp(EPOCH))
    engine.core.update_fleet(agents={"api": entry})
    await engine.enqueue("next", acknowledged="")
    await sleep(1)
    assert (engine.route.sent, engine.queue.paused) == ([], route.QUESTION)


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
async def test_resume_when_another_stop_follows_then_it_does_not_cover_that_one(engine, steps, paused):
    engine.route.route_id = "keys"
    engine.route.report(stop=route.ERROR, turn="resumed", obstacle=DRAFT)
    await engine.enqueue("next")
    await sleep(1)
    for engine.route.route_id, stop in steps:
        engine.route.report(stop=stop, turn="other", obstacle=DRAFT, busy=not stop)
        await sleep(4)
    assert engine.queue.paused == paused


async def test_resume_when_the_route_cannot_report_yet_then_it_covers_the_stop_reported_later(engine):
    engine.route.report(obstacle="it is not ready yet")
    await engine.enqueue("next")
    await sleep(1)
    engine.route.report(stop=route.ERROR, turn="4")
    await sleep(1)
    assert engine.route.sent == ["next"]


@pytest.mark.parametrize(("was_working", "sent"), [(True, []), (False, ["fix"])])
async def test_esc_when_a_prompt_was_to_skip_the_pause_then_it_goes_only_if_written_later(engine, was_working, sent):
    engine.route.report(busy=was_working, stop="" if was_working else route.ESC)
    await engine.enqueue(make_prompt("fix", skips_pause=True), "older", acknowledged="")
    await sleep(1)
    engine.route.report(stop=route.ESC)
    await sleep(4)
    assert (engine.route.sent, engine.queue.hold) == (sent, INTERRUPTED)


async def test_esc_when_a_continue_is_queued_then_it_is_still_sent(engine):
    engine.route.report(busy=True)
    await engine.enqueue(CONTINUE, acknowledged="")
    await sleep(1)
    engine.route.report(stop=route.ESC)
    await sleep(4)
    assert engine.route.sent == ["continue"]


async def test_esc_when_it_still_shows_just_after_a_typed_prompt_then_the_queue_is_not_held(engine):
    engine.route.route_id = "keys"
    engine.route.report(stop=route.ESC)
    await engine.enqueue("first", "second")
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == (["first"], "")


@pytest.mark.parametrize(("first", "sent"), [("/compact", ["/compact", "second"]), ("first", ["first"])])
async def test_old_stop_when_it_still_shows_after_a_prompt_then_only_a_command_excuses_it(engine, first, sent):
    engine.route.report(stop=route.ERROR, turn="4")
    await engine.enqueue(first, "second")
    await sleep(1)
    assert engine.route.sent == sent


@pytest.mark.parametrize(
    ("queue", "second"),
    [
        (PAUSED, make_prompt()),
        (
            {"hold": AGENT_ENDED, "paused": "the agent was ended"},
            CONTINUE._replace(continuation=Continuation(EPOCH + 60)),
        ),
    ],
)
async def test_pause_when_a_prompt_has_skipped_it_then_it_stays_for_the_others(engine, queue, second):
    await engine.enqueue(make_prompt("fix", skips_pause=True), second, **queue)
    await sleep(1)
    assert (engine.route.sent, engine.queue.paused) == (["fix"], queue["paused"])


@pytest.mark.parametrize("waiting", [{"needs_typing": True, "obstacle": "type there"}, {"obstacle": DRAFT}])
@pytest.mark.parametrize(
    ("prompt", "queue", "hold"),
    [
        (make_prompt(), {}, UNDELIVERED),
        (make_prompt(when=LATER), {}, ""),
        (make_prompt(), {"hold": BY_USER, "paused": "you paused it"}, BY_USER),
    ],
)
async def test_prompt_when_the_user_types_one_while_it_waits_then_it_is_held(engine, waiting, prompt, queue, hold):
    engine.route.report(stop=route.ESC, **waiting)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    engine.show(BLOCKED, "Run make db?")
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == ([], hold)


@pytest.mark.parametrize(("busy", "hold"), [(True, UNDELIVERED), (False, "")])
async def test_prompt_when_left_in_the_box_and_a_turn_begins_then_it_is_not_typed_again(engine, busy, hold):
    engine.route.route_id, engine.route.result = "keys", DeliveryResult(FAILED)
    await engine.enqueue("next")
    await sleep(1)
    engine.route.report(busy=busy, obstacle=DRAFT)
    await engine.prompts.set_queue_paused(API, paused=False)
    await sleep(1)
    assert (engine.route.sent, engine.queue.hold) == (["next"], hold)


@pytest.mark.parametrize(
    ("route_id", "attempt", "secs"),
    [("keys", f"keys:{EPOCH:.0f}", 1), ("command", "command", 5), ("server:1", "server:1", 0.2)],
)
async def test_second_prompt_when_the_first_was_just_sent_then_it_waits_for_the_agent_to_react(
    engine, route_id, attempt, secs
):
    engine.route.route_id = route_id
    await engine.enqueue("first", "second")
    await sleep(secs)
    assert [(prompt.text, prompt.attempt[:15]) for prompt in engine.route.prompts] == [("first", attempt)]
    await sleep(4)
    assert engine.route.sent == ["first", "second"]


async def test_prompt_when_the_end_of_the_turn_is_not_reported_yet_then_it_waits_for_the_outcome(engine):
    engine.core.turns.is_in_turn(engine.agent)
    engine.show(WORKING, age=0)
    await engine.enqueue("next", acknowledged="")
    await sleep(0.2)
    assert engine.route.sent == []
    await sleep(1)
    assert engine.route.sent == ["next"]


async def test_attempt_when_it_begins_then_it_is_on_disk_and_afterwards_its_id_is_remembered(engine):
    async def deliver(_prompt):
        stored.extend(read_queue_file(engine.core.home, os.environ).queues[API].prompts)
        return DeliveryResult(DELIVERED)

    stored, engine.route.deliver = [], deliver
    await engine.enqueue("next")
    await sleep(1)
    assert [prompt.attempt for prompt in stored] == ["plugin:1"]
    assert read_queue_file(engine.core.home, os.environ) == ({}, ("next",))


CHANGES = {
    "removed": lambda queue: queue._replace(prompts=()),
    "edited": lambda queue: queue._replace(prompts=(make_prompt(text="edited", when=LATER),)),
    "paused": lambda queue: queue.with_hold(BY_USER, "you paused it"),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("updates_before", [0, 1, 2])
async def test_prompt_when_the_user_changes_it_during_a_step_then_it_is_not_sent(engine, change, updates_before):
    async def update_queue(key, *arguments):
        if next(countdown, None) == 0:
            await update(key, CHANGES[change])
        await update(key, *arguments)

    await engine.enqueue("next")
    update, countdown = engine.store.update_queue, iter(range(updates_before, -1, -1))
    engine.store.update_queue = update_queue
    await sleep(1)
    assert engine.route.sent == []


async def test_prompt_when_replaced_during_a_step_then_the_new_one_gets_its_own_route(engine):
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
async def test_prompt_when_its_delivery_fails_then_it_is_kept_held_and_reported(engine, status, words):
    engine.route.route_id, engine.route.result = "keys", DeliveryResult(status, "it broke")
    await engine.enqueue("next")
    await sleep(2)
    assert (engine.route.sent, engine.queued, engine.queue.hold) == (["next"], ["next"], UNDELIVERED)
    assert f"{words}: it broke" in engine.log


@pytest.mark.parametrize(("status", "queued"), [(FAILED, []), (UNKNOWN, ["next"])])
async def test_prompt_when_its_sender_waits_then_only_a_certain_failure_is_handed_back(engine, status, queued):
    engine.route.route_id, engine.route.result = "keys", DeliveryResult(status, "it broke")
    result = await engine.prompts.accept(SendPrompt(API, "next"), wait=True)
    assert (result.good, result.delivered, engine.queued) == (bool(queued), False, queued)
    assert "it broke" in result.sentence


async def test_prompt_when_a_plugin_did_not_confirm_it_then_the_plugin_is_asked_until_it_knows(engine):
    engine.route.result, engine.route.recoveries = DeliveryResult(UNKNOWN), [None, DeliveryResult(DELIVERED)]
    await engine.enqueue("next")
    await sleep(2)
    assert (engine.route.sent, engine.queued) == (["next"], [])


@pytest.mark.parametrize(("text", "queued"), [("/exit", []), ("next", ["next"])])
async def test_prompt_when_the_agent_ends_without_confirming_then_only_an_exit_counts_as_taken(engine, text, queued):
    async def deliver(_prompt):
        engine.show(phase=ENDED)
        return DeliveryResult(UNKNOWN)

    engine.route.route_id, engine.route.deliver = "keys", deliver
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
async def test_queue_when_an_idle_agent_cannot_take_its_prompt_then_it_needs_the_user(
    engine, prompt, limit, secs, stuck
):
    if limit:
        engine.show_limit(600)
    engine.route.report(obstacle=DRAFT, needs_user=True)
    await engine.enqueue(prompt)
    await sleep(1)
    engine.clock.elapsed += secs
    await sleep(1)
    assert (engine.queue.stuck, bool(engine.agent.stuck_queue)) == (stuck, bool(stuck))
