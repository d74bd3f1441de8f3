"""Sending the tasks that did not land back to their agents, in order."""

import asyncio

import pytest

from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CommandOutcome, MarkTurnSeen, SendBackTasks, SendPrompt, TaskToSendBack
from sot_tui.engine.merges import send_back
from tests.merges.prepared import raising
from tests.merges.queue.without_worker import FAILED, HANDED_BACK, WAITING, build_job, engine

__all__ = ["engine"]
pytestmark = pytest.mark.guard


async def send(engine, *names):
    return await engine.run_command(SendBackTasks("round", tuple(TaskToSendBack(f"row:{name}") for name in names)))


async def test_send_back_prompts_nobody_if_an_agent_or_its_work_is_out_of_reach(engine, monkeypatch):
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {0: ("Fix it", None)})
    engine.scene.make_peers("c")
    engine.core.fleet = engine.scene.fleet
    for names in ((), ("a", "gone"), ("a", "c")):
        assert "can no longer be prompted" in (await send(engine, *names)).message
    monkeypatch.setattr(send_back, "prepare_round", raising(OSError(5, "Input/output error")))
    assert ("Input/output error" in (await send(engine, "a")).message, engine.sent) == (True, [])


async def test_nobody_waits_for_the_first_task_of_a_chain_if_it_was_not_prompted(engine, monkeypatch):
    monkeypatch.setattr(CheckStore, "request_checks", lambda *_: asyncio.sleep(0))
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {1: ("Fix it", None), 0: ("Follow", 1)})
    engine.delivers = False
    assert not (await send(engine, *"ab")).succeeded
    assert [command.text for command in engine.sent if isinstance(command, SendPrompt)] == ["Fix it"]


async def test_tasks_sent_back_that_share_files_each_wait_for_the_one_before(engine, monkeypatch):
    async def request_checks(_, folder):
        checked.append(folder)

    checked = []
    monkeypatch.setattr(CheckStore, "request_checks", request_checks)
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {0: ("Fix it", None), 1: ("Follow", 0)})
    await engine.load(build_job("a", FAILED), build_job("b"), build_job("c", FAILED))
    engine.delivers = False
    assert not (await send(engine, *"abc")).succeeded
    assert engine.read_states() == {"a": FAILED, "b": WAITING, "c": FAILED}
    engine.delivers = True
    engine.sent[:] = []
    checked[:] = []
    assert await send(engine, *"abc") == CommandOutcome(
        succeeded=True, message="Sent 2 back; 1 waits for the one before"
    )
    assert [type(command) for command in engine.sent] == [MarkTurnSeen, SendPrompt] * 2
    assert (bool(engine.sent[1].when.kind), engine.sent[3].when.name == "row:a") == (False, True)
    assert (checked, engine.read_states()) == (["/src/a", "/src/b"], {"a": HANDED_BACK, "b": WAITING})
