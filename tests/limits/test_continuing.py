"""An agent is told to continue only if the user asked, only when it is due, and once for each stop."""

import os
from asyncio import sleep
from copy import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.report import DONE, ERROR, REPORT, StatusReport
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base import paths
from sot_tui.engine.client import ChangeAccount, ContinueStoppedAgents, SendPromptResult
from sot_tui.engine.limits import continuing
from sot_tui.engine.limits.auto_continue import MAX_RETRIES, RECENT_SECS, AutoContinuer
from sot_tui.engine.prompts import escape_key
from sot_tui.engine.prompts.continue_records import ContinueRecord, ContinueRecords
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.prompts.worker import RESET_MARGIN_SECS
from sot_tui.engine.terminals.environment import agent_accounts
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.fleet.queue_file import UNDELIVERED
from sot_tui.fleet.turns.values import AgentTurn, TurnState
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.prompts import Continuation
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.prompts.prompt_scene import API, ENDED, SESSION, make_prompt
from tests.support.fake_system import EPOCH

pytestmark = pytest.mark.guard

OVERLOADED = {"state": ERROR, "says": "API Error: 529 Overloaded"}
CONVERSATION = "11111111-2222-4333-8444-555555555555"
REFUSED = TerminalRequestRefused("busy", "it is busy")


@pytest.fixture
def engine(engine, monkeypatch):
    """Add the restarts of terminals. `actions` records them, and each Esc."""

    def record(name):
        async def act(*_):
            engine.actions.append(name)
            if name == "restart" and not engine.refusal:
                engine.show(interrupted_at=EPOCH - 60)
            return engine.refusal

        return act

    engine.actions = []
    engine.refusal = None
    engine.records = engine.core.get(ContinueRecords)
    engine.terminals.restarts = SimpleNamespace(restart_agent=record("restart"), change_account=record("move"))
    engine.terminals.get_start_environment = lambda _: None
    monkeypatch.setattr(escape_key, "close_usage_limit_dialog", record("esc"))
    return engine


# -- on request --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("resets_in", "command"),
    [(600, ContinueStoppedAgents()), (-10, ContinueStoppedAgents(only="other")), (0, ContinueStoppedAgents(only=API))],
    ids=["before the reset", "another agent", "not stopped"],
)
async def test_agent_is_not_told_to_continue_before_it_is_due(engine, resets_in, command):
    if resets_in:
        engine.show_limit(resets_in)
    assert not (await engine.run_command(command)).succeeded
    assert (engine.route.sent, engine.queued, engine.actions) == ([], [], [])


async def test_continue_requested_twice_is_sent_once_unless_it_failed(engine):
    engine.show_limit(-10)
    outcomes = []
    for status in (DeliveryStatus.FAILED, DeliveryStatus.DELIVERED, DeliveryStatus.DELIVERED):
        engine.route.result = DeliveryResult(status)
        outcomes.append((await engine.run_command(ContinueStoppedAgents())).succeeded)
    assert (outcomes, engine.actions) == ([False, True, False], ["esc", "esc"])
    assert [prompt.continuation.session for prompt in engine.route.prompts] == [SESSION.id] * 2


async def test_continue_requested_for_the_reset_waits_for_it(engine):
    engine.show_limit(600)
    assert (await engine.run_command(ContinueStoppedAgents(at_reset=True))).succeeded
    await sleep(1)
    assert (engine.route.sent, engine.queue.continuation.at) == ([], EPOCH + 600 + RESET_MARGIN_SECS)


async def test_retry_becomes_a_wait_for_the_reset_once_that_is_known(engine):
    engine.show_limit(600)
    await engine.prompts.send_continue(engine.agent.id, Continuation(EPOCH + 15, SESSION.id, 1, MAX_RETRIES))
    await sleep(1)
    assert engine.queue.continuation == Continuation(EPOCH + 600 + RESET_MARGIN_SECS, SESSION.id)


async def test_second_continue_is_not_queued_for_an_interrupted_turn(engine):
    engine.show(interrupted_at=EPOCH - 60)
    engine.route.report(busy=True)
    await engine.enqueue("continue")
    assert not (await engine.run_command(ContinueStoppedAgents())).succeeded
    assert engine.queued == ["continue"]


@pytest.mark.parametrize(
    ("refusal", "queued", "sent"), [(None, [], ["continue"]), (None, ["task"], ["task"]), (REFUSED, [], [])]
)
async def test_continue_restarts_an_ended_agent_and_gives_it_one_turn(engine, refusal, queued, sent):
    engine.show(phase=ENDED, interrupted_at=EPOCH - 60)
    engine.refusal = refusal
    await engine.enqueue(*(make_prompt(text, first_task=True) for text in queued))
    outcome = await engine.run_command(ContinueStoppedAgents())
    await sleep(1)
    assert (outcome.succeeded, "it is busy" in outcome.message, engine.route.sent) == (not refusal, bool(refusal), sent)


async def test_continue_is_refused_until_the_terminals_are_loaded(engine):
    engine.services.rows = None
    assert "not known yet" in (await engine.run_command(ContinueStoppedAgents())).message


# -- by itself ---------------------------------------------------------------------------------------------------------


async def review(engine, record, secs=1):
    await engine.records.save(engine.agent, record)
    engine.core.start_service(engine.core.get(AutoContinuer))
    await sleep(secs)
    return await ContinueRecords(engine.core).find(engine.agent)


@pytest.mark.parametrize(
    ("agent", "record", "is_queued"),
    [
        (OVERLOADED, ContinueRecord(), True),
        ({"state": ERROR, "says": "Invalid API key"}, ContinueRecord(), False),
        (OVERLOADED | {"age": RECENT_SECS + 1}, ContinueRecord(), False),
        (OVERLOADED, ContinueRecord(handled_at=EPOCH), False),
        (OVERLOADED, None, False),
    ],
    ids=["passing error", "lasting error", "old", "removed by the user", "not chosen"],
)
async def test_retry_is_queued_for_a_new_transient_stop_if_the_user_chose_that(engine, agent, record, is_queued):
    await engine.records.set_always("process:claude:9")
    engine.show(**agent)
    stored = await review(engine, record)
    assert (engine.queued, bool(stored and stored.retries)) == (["continue"] * is_queued, is_queued)
    assert not is_queued or engine.queue.continuation.at >= EPOCH + 10
    assert len(await engine.records.load()) == 1 + bool(record)


def make_limited_fleet():
    says = "You've hit your weekly limit · try again at Jan 1st, 2100 9:00 AM (UTC)"
    report = StatusReport(ERROR, says, REPORT, EPOCH - 60)
    row = RowSnapshot("api", "", "api", "/", "claude", "ready", report=report, is_agent=True)
    return Fleet(host="box", rows={row.id: row})


@pytest.mark.parametrize(("settings", "expected"), [("", []), ("auto_continue = true", ["row:api"])])
async def test_limited_agent_is_continued_only_if_the_user_chose_that(simulation, monkeypatch, settings, expected):
    async def send_continue(_dispatcher, agent_id, _continuation):
        continued.append(agent_id)
        return SendPromptResult(succeeded=False)

    file = Path(paths.settings_file(os.environ))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(settings)
    monkeypatch.setattr(PromptDispatcher, "send_continue", send_continue)
    core = simulation.make_core(make_limited_fleet())
    continued = []
    await core.get(AutoContinuer)._review_agents()
    assert continued == expected


async def test_stop_is_not_retried_if_the_program_takes_no_prompts(engine):
    engine.show(**OVERLOADED, agent="none", is_agent=False)
    await review(engine, ContinueRecord())
    assert engine.core.log == ""


async def test_user_is_told_when_the_retries_are_used_up(engine):
    engine.show(**OVERLOADED)
    stored = await review(engine, ContinueRecord(retries=MAX_RETRIES))
    assert (engine.queued, stored.handled_at, "still fails" in engine.core.log) == ([], EPOCH, True)


async def test_user_is_told_if_continue_cannot_be_queued(engine):
    engine.show(**OVERLOADED)
    engine.disk.full = "prompts.json"
    await review(engine, ContinueRecord())
    assert "is not continued" in engine.core.log


@pytest.mark.parametrize(
    ("prompt", "queue"),
    [
        (make_prompt(continuation=Continuation(EPOCH + 60)), {}),
        (make_prompt(), {"hold": UNDELIVERED, "pause_reason": "it broke"}),
        (make_prompt(continuation=Continuation(), attempt="plugin:1"), {"pause_reason": "its turn failed"}),
    ],
    ids=["queued", "stuck", "being sent"],
)
async def test_stop_stays_open_if_the_queue_takes_no_continue(engine, prompt, queue):
    engine.show(**OVERLOADED)
    await engine.enqueue(prompt, **queue)
    await sleep(1)
    stored = await review(engine, ContinueRecord())
    assert (engine.queued, stored.handled_at) == (["next"], 0)


@pytest.mark.parametrize("agent", [{"state": DONE}, {"session": SESSION.replace(finished=EPOCH, transcript="/log")}])
@pytest.mark.parametrize("always", [False, True])
async def test_retry_choice_ends_with_the_finished_turn_unless_it_was_for_always(engine, agent, always):
    engine.show(**agent)
    stored = await review(engine, ContinueRecord(always=always, retries=2))
    assert stored == (ContinueRecord(EPOCH, always=True) if always else None)


async def test_retry_choice_outlasts_a_turn_that_finished_before_the_reopened_stop(engine):
    """After a kill, the last recorded turn can be that one until the terminal has reported again."""
    earlier_turn = AgentTurn(TurnState.FINISHED, TurnMark(1, EPOCH - 90))
    engine.show(state=None)
    engine.core.update_fleet(turns={engine.agent.id: earlier_turn})
    await engine.records.save(engine.agent, ContinueRecord(handled_at=EPOCH, handled_turn=TurnMark(2, EPOCH - 30)))
    await engine.records.reopen_stop(engine.agent)
    assert await review(engine, await engine.records.find(engine.agent))


async def test_retry_choice_does_not_carry_over_to_a_new_agent_in_the_terminal(engine):
    engine.terminals.by_id["api"] = replace(engine.terminals.by_id["api"], created=EPOCH + 1)
    engine.show(**OVERLOADED)
    assert (await review(engine, ContinueRecord(always=True)), engine.queued) == (None, [])


async def test_nothing_is_queued_for_a_stop_until_the_terminals_are_checked(engine):
    engine.services.checked.clear()
    engine.show(**OVERLOADED)
    await review(engine, ContinueRecord())
    assert engine.queued == []


# -- under another account ---------------------------------------------------------------------------------------------


@pytest.fixture
def logs(engine):
    """Return where the conversation's log is under the default account, and would be under the account `work`."""
    row_folder = Path(paths.row_folder(os.environ, "api"))
    row_folder.mkdir(parents=True)
    conversations.store_conversation_id(engine.core.home, str(row_folder), "claude", CONVERSATION)
    folders = (
        Path(agent_accounts.get_account_config_folder(os.environ, name), "projects/p") for name in ("default", "work")
    )
    files = [folder / f"{CONVERSATION}.jsonl" for folder in folders]
    for file in files:
        file.parent.mkdir(parents=True)
    files[0].write_text("one\ntwo\n")
    return files


def copy_conversation(engine, account="work"):
    continuing.copy_conversation_to_account(engine.core.home, engine.terminals.by_id["api"], account, os.environ)


@pytest.mark.usefixtures("logs")
async def test_move_that_cannot_work_is_refused_and_the_agent_keeps_running(engine):
    engine.terminals.by_id["codex"] = replace(engine.terminals.by_id["api"], agent="codex")
    refused = {("gone", "work"): "is gone", ("codex", "work"): "Only", ("api", "home"): "no account"}
    for arguments, reason in (refused | {("api", "default"): "already uses"}).items():
        assert reason in (await engine.run_command(ChangeAccount(*arguments))).message
    assert engine.actions == []


@pytest.mark.usefixtures("logs")
@pytest.mark.parametrize(
    ("is_limited", "refusal", "expected"),
    [(False, None, (True, [])), (True, REFUSED, (False, [])), (True, None, (False, ["continue"]))],
)
async def test_only_a_limited_agent_is_continued_after_a_move(engine, is_limited, refusal, expected):
    engine.refusal = refusal
    engine.route.result = DeliveryResult(DeliveryStatus.FAILED)
    if is_limited:
        engine.show_limit(600)
    assert ((await engine.run_command(ChangeAccount("api", "work"))).succeeded, engine.route.sent) == expected


@pytest.mark.parametrize(("there", "backups"), [("one\n", []), ("one\nother\n", ["one\nother\n"])])
async def test_copy_keeps_a_different_version_in_the_other_account(engine, logs, there, backups):
    logs[1].write_text(there)
    copy_conversation(engine)
    assert (logs[1].read_text(), [file.read_text() for file in logs[1].parent.glob("*.bak")]) == ("one\ntwo\n", backups)
    folder = conversations.read_stored_agent_config_folder(
        engine.core.home, paths.row_folder(os.environ, "api"), "claude"
    )
    assert folder == str(logs[1].parents[2])


async def test_copy_includes_the_sub_agents_and_checkpoints_of_the_conversation(engine, logs):
    names = (f"projects/p/{CONVERSATION}/subagents/one.jsonl", f"file-history/{CONVERSATION}/one")
    for name in names:
        file = logs[0].parents[2] / name
        file.parent.mkdir(parents=True)
        file.touch()
    copy_conversation(engine)
    assert all((logs[1].parents[2] / name).exists() for name in names)


async def test_copy_does_not_replace_a_log_that_the_accounts_share(engine, logs):
    logs[1].symlink_to(logs[0])
    copy_conversation(engine)
    assert logs[1].is_symlink()


async def test_copy_fails_if_the_account_is_gone_or_the_log_is_unreadable(engine, logs):
    with pytest.raises(FileNotFoundError, match="account is gone"):
        copy_conversation(engine, "home")
    projects = logs[0].parents[1]
    projects.rename(projects.with_name("moved"))
    projects.symlink_to(projects.name)  # a loop stops root too
    with pytest.raises(PermissionError, match="cannot be read"):
        copy_conversation(engine)
