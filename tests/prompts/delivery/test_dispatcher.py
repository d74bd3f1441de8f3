"""Which prompts are accepted, who may get a queue, and that a queue without an agent becomes drafts."""

import os
from asyncio import sleep
from copy import replace
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import BLOCKED, IDLE, WORKING, BackgroundTask
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.engine.client import PROMPT_CHARS, EditPrompt, InterruptTurn, SendPrompt, SetPromptQueuePaused
from sot_tui.engine.limits.hand_over_journal import AgentLaunch, HandOver, HandOverJournal
from sot_tui.engine.prompts import commands, escape_key, keyboard, route
from sot_tui.engine.prompts.dispatcher import GONE_SECS
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.fleet.queue_file import BY_USER, INTERRUPTED, QUEUE_FILE, QueueFileContents, StoredPromptQueue
from sot_tui.fleet.values.prompts import Continuation
from tests.prompts.prompt_scene import API, ENDED, LATER, SESSION, make_prompt
from tests.support.fake_system import EPOCH, FakeMachine

__all__ = ["commands"]  # importing it registers its handlers
pytestmark = pytest.mark.guard

SHELL = {"agent": "none", "is_agent": False, "foreground_program": ""}


@pytest.fixture
def escapes(monkeypatch):
    """Record each Esc that is pressed in a terminal."""

    async def press(_rows, row):
        pressed.append(row)
        return True

    pressed = []
    monkeypatch.setattr(escape_key, "press_escape", press)
    monkeypatch.setattr(escape_key, "close_usage_limit_dialog", press)
    return pressed


@pytest.mark.parametrize(
    ("agent", "command", "reason"),
    [
        ({}, SendPrompt(API, "next", "../id"), "up to 64 letters"),
        ({}, SendPrompt(API, " \n"), "is empty"),
        ({}, SendPrompt(API, "x" * (PROMPT_CHARS + 1)), "name a file"),
        ({}, SendPrompt("row:other", "next"), "no longer listed"),
        ({"phase": ENDED}, SendPrompt(API, "next"), "has ended"),
        (SHELL, SendPrompt(API, "next"), "cannot be prompted"),
        ({}, SendPrompt(API, "[File a.txt 0123456789ab]", attach=True), "is missing"),
    ],
)
async def test_undeliverable_prompt_is_refused_with_the_reason(engine, agent, command, reason):
    engine.show(**agent)
    result = await engine.prompts.accept(command)
    assert (result.succeeded, engine.queued) == (False, [])
    assert reason in result.message


async def test_only_line_endings_and_invalid_characters_change_in_an_accepted_prompt(engine):
    result = await engine.prompts.accept(SendPrompt(API, "\n  one\r\n\ttwo\udc80 \n"), wait=True)
    assert (result.delivered, result.message[:4], engine.route.sent) == (True, "Sent", ["  one\n\ttwo? "])


async def test_prompt_finds_an_agent_that_has_only_just_started(engine):
    async def find_agent():
        engine.show()

    engine.core.update_fleet(rows={})
    engine.sessions.rescan_and_wait = find_agent
    result = await engine.prompts.send_prompt(API, "next", "")
    assert (result.succeeded, result.message[:6]) == (True, "Queued")


@pytest.mark.parametrize(
    ("text", "by_user", "attach"),
    [("see @a.py", True, True), ("see @a.py", False, False), ("> mine", True, True)],
)
async def test_only_the_users_own_prompt_attaches_a_mentioned_file(engine, text, by_user, attach):
    await engine.prompts.accept(SendPrompt(API, text, attach=by_user))
    assert engine.queue.prompts[0].attach == attach


async def test_queues_that_are_not_loaded_stay_unchanged_and_a_later_start_finds_them(stopped_engine):
    engine = stopped_engine
    QUEUE_FILE.write(engine.core.home.disk, os.environ, QueueFileContents({API: StoredPromptQueue((make_prompt(),))}))
    results = await engine.prompts.send_prompt(API, "new", ""), await engine.run_command(EditPrompt("next", "new"))
    assert all("not available" in result.reason for result in results)
    assert results[1].refusal
    await engine.start_prompts()
    await sleep(1)
    assert engine.route.sent == ["next"]


@pytest.mark.parametrize(
    ("first", "queue", "busy", "when", "skips"),
    [
        (make_prompt(), {"hold": BY_USER, "pause_reason": "paused"}, False, {}, True),
        (make_prompt(), {"hold": BY_USER, "pause_reason": "paused"}, True, {}, False),
        (make_prompt(), {"hold": INTERRUPTED, "pause_reason": route.ESC}, True, {}, True),
        (make_prompt(), {"hold": BY_USER, "pause_reason": "paused"}, False, {"when": LATER}, False),
        (make_prompt(when=LATER), {}, False, {}, False),
        (
            make_prompt(continuation=Continuation(EPOCH + 60), skips_pause=True),
            {"pause_reason": route.ERROR, "acknowledged": ""},
            False,
            {},
            False,
        ),
    ],
    ids=["answer", "busy", "correction", "for later", "not paused", "behind a continue"],
)
async def test_only_an_answer_or_correction_skips_a_paused_queue(engine, first, queue, busy, when, skips):
    engine.route.report(busy=busy, stop=route.ERROR)
    await engine.enqueue(first, **queue)
    await sleep(1)
    await engine.prompts.accept(SendPrompt(API, "new", **when))
    assert next(prompt.skips_pause for prompt in engine.queue.prompts if prompt.text == "new") == skips


async def test_pause_change_is_refused_if_nothing_is_queued_or_the_agent_has_ended(engine):
    assert "nothing is queued" in (await engine.run_command(SetPromptQueuePaused(API))).message
    await engine.enqueue("next")
    await engine.run_command(SetPromptQueuePaused(API))
    await sleep(1)
    engine.show(phase=ENDED)
    assert "has ended" in (await engine.run_command(SetPromptQueuePaused(API, paused=False))).message
    assert (engine.route.sent, engine.queue.hold) == ([], BY_USER)


@pytest.mark.parametrize(("attempt", "queued"), [("", ["next"]), ("plugin:1", [])])
async def test_only_a_started_delivery_continues_while_a_stored_hand_over_is_unfinished(
    stopped_engine, attempt, queued
):
    engine = stopped_engine
    launch = AgentLaunch("claude")
    await HandOverJournal(engine.core).save("api", HandOver("api", launch, launch, "id", "", "", "", True))
    engine.route.recoveries = [DeliveryResult(DeliveryStatus.DELIVERED)]
    await engine.start_prompts()
    await engine.enqueue(make_prompt(attempt=attempt))
    await sleep(1)
    assert (engine.route.sent, engine.queued) == ([], queued)


async def test_queues_are_neither_sent_nor_dropped_until_the_terminals_are_checked(engine):
    engine.terminals.has_finished_startup_checks = False
    await engine.enqueue("next")
    await engine.enqueue("other", key="row:unknown")
    await sleep(1)
    assert (engine.route.sent, engine.queued) == ([], ["next", "other"])


@pytest.mark.parametrize("by_new_prompt", [False, True])
async def test_queue_becomes_drafts_if_another_agent_takes_the_terminal(engine, by_new_prompt):
    engine.route.report(busy=True)
    await engine.prompts.send_prompt(API, "old", "")
    await sleep(1)
    engine.terminals.by_id["api"] = replace(engine.terminals.by_id["api"], created=2)
    engine.route.report()
    if by_new_prompt:
        await engine.prompts.send_prompt(API, "new", "")
    await sleep(4)
    assert (engine.route.sent, [draft.text for draft in engine.drafts]) == (["new"] * by_new_prompt, ["old"])


@pytest.mark.parametrize(("start", "sent", "drafts"), [("999", [], 1), (None, ["old"], 0)], ids=["reused", "unknown"])
async def test_queue_becomes_drafts_if_its_pid_is_reused(engine, start, sent, drafts):
    machine = FakeMachine()
    engine.core.home = engine.core.home.replace(procs=machine.start(SESSION.pid))
    engine.route.report(busy=True)
    await engine.prompts.send_prompt(engine.show_outside(SESSION).id, "old", "")
    await sleep(1)
    machine.running[SESSION.pid] = start
    engine.route.report()
    await sleep(4)
    assert (engine.route.sent, len(engine.drafts)) == (sent, drafts)


async def test_queue_becomes_drafts_for_its_conversation_if_the_session_stays_away(engine):
    engine.route.report(busy=True)
    agent = engine.show_outside(Session("codex", "thread", channel=BY_SERVER))
    await engine.prompts.send_prompt(agent.id, "next", "")
    await sleep(1)
    engine.core.update_fleet(sessions={})
    await sleep(2)
    assert engine.queued == ["next"]
    engine.clock.advance(GONE_SECS)
    await sleep(1)
    assert (engine.queued, [(draft.text, draft.left) for draft in engine.drafts]) == ([], [("next", (agent.id,))])


async def test_queue_of_a_removed_terminal_stays_until_its_drafts_are_saved(engine):
    engine.disk.full = "drafts"
    await engine.enqueue(make_prompt("begun", attempt="keys"), "next", key="row:removed")
    await sleep(1)
    assert engine.queued == ["begun", "next"]
    assert "No space" in engine.core.fleet.queues["row:removed"].wait_reason
    engine.disk.full = ""
    await sleep(4)
    reasons = {draft.text: draft.refused.partition(":")[0] for draft in engine.drafts}
    assert (engine.queued, reasons) == ([], {"begun": "It may have been sent", "next": "Not sent"})


async def test_prompt_queued_while_older_ones_become_drafts_is_not_lost(engine):
    async def run_in_thread(executor, *arguments):
        if executor == "storage":
            await engine.store.add_prompt("row:removed", make_prompt("late"), "api", "")
        return await run(executor, *arguments)

    run = engine.core.run_in_thread
    engine.core.run_in_thread = run_in_thread
    await engine.enqueue("next", key="row:removed")
    await sleep(2)
    assert {draft.text for draft in engine.drafts} == {"next", "late"}


async def test_worker_failure_fails_the_service_so_that_the_user_is_told(engine):
    engine.route.choose_route = None
    await engine.enqueue("next")
    await sleep(0.3)
    assert isinstance(engine.core.tasks[0].exception(), TypeError)
    engine.core.tasks.clear()


@pytest.mark.parametrize("is_limited", [False, True])
async def test_obstacle_that_the_agent_caused_is_cleared_and_its_text_is_kept(engine, escapes, is_limited):
    async def take_restored_prompt():
        return restored.pop() if restored else ""

    restored = ["interrupted"]
    plugin = SimpleNamespace(state={"status": "idle"}, take_restored_prompt=take_restored_prompt)
    engine.prompts.plugins.get_route_for_pid = lambda _: plugin
    engine.show_limit(-10) if is_limited else engine.show(session=SESSION)
    engine.route.report(obstacle="it is in the way")
    await engine.enqueue("next")
    await sleep(0.3)
    assert (bool(escapes), [draft.text for draft in engine.drafts]) == (is_limited, ["interrupted"] * (not is_limited))


@pytest.mark.parametrize(("turn", "order"), [("old", ["first", "second"]), ("new", ["second", "first"])])
async def test_prompt_goes_ahead_after_a_new_failure_but_not_one_that_still_shows_after_a_delivery(engine, turn, order):
    engine.route.route_id = keyboard.BY_KEYS
    engine.route.report(stop=route.ERROR, turn="old")
    await engine.enqueue("try again", "first")
    await sleep(0.3)
    assert engine.route.sent == ["try again"]
    engine.route.report(stop=route.ERROR, turn=turn)
    await engine.prompts.accept(SendPrompt(API, "second"))
    assert engine.queued == order


# -- stopping a turn ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("state", [WORKING, BLOCKED])
async def test_stop_requested_twice_presses_esc_once_and_holds_the_queue(engine, escapes, state):
    async def interfere():
        await sleep(1)
        second.append(await engine.run_command(InterruptTurn(API)))
        engine.show(parts=(BackgroundTask("helper", WORKING, "", EPOCH),))

    second = []
    engine.show(state)
    engine.route.report(busy=True)
    await engine.enqueue("next")
    engine.core.start_service(SimpleNamespace(run=lambda _: interfere()))
    first = await engine.run_command(InterruptTurn(API))
    assert (escapes, engine.queue.hold, first.message[:7]) == (["api"], INTERRUPTED, "Stopped")
    assert "Still running in the background: a sub-agent" in first.message
    assert first.around_name[0] == "Stopped "
    assert "already being stopped" in second[0].message
    assert (await engine.run_command(InterruptTurn(API))).succeeded


@pytest.mark.parametrize(
    ("agent", "words"),
    [
        ({"state": IDLE}, "no turn to stop"),
        ({"state": WORKING, "phase": ENDED}, "no turn to stop"),
        ({"state": WORKING, "last_session": SESSION}, "no turn to stop"),
        ({"state": WORKING, "kind": "setup"}, "no turn to stop"),
        ({"state": WORKING, **SHELL}, "only be interrupted in its own terminal"),
    ],
)
async def test_stop_presses_no_key_if_no_turn_is_running(engine, escapes, agent, words):
    engine.show(**agent)
    assert words in (await engine.run_command(InterruptTurn(API))).message
    assert escapes == []


async def test_stop_does_not_report_success_while_a_prompt_is_still_being_sent(engine):
    await engine.enqueue(make_prompt(attempt="plugin:1"))
    assert "has not reacted" in (await engine.run_command(InterruptTurn(API))).message


@pytest.mark.parametrize("session", [SESSION, Session("codex", "thread", channel=BY_SERVER, maybe_left=True)])
async def test_stop_presses_esc_if_there_is_no_plugin_or_the_thread_may_be_another(engine, escapes, session):
    engine.prompts.plugins.get_route_for_pid = lambda _: None
    engine.show(WORKING, session=session)
    await engine.run_command(InterruptTurn(API))
    assert escapes == ["api"]
