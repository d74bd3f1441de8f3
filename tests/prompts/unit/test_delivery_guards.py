"""When a queued prompt must not go to its agent, and that no "continue" is queued unasked."""

import os
import time
from pathlib import Path

import pytest

from sot_tui.agents.report import BLOCKED, IDLE, REPORT, StatusReport
from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import SendPromptResult
from sot_tui.engine.core import EngineCore
from sot_tui.engine.limits.auto_continue import AutoContinuer
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.queue_file import BY_USER, UNDELIVERED, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import Fleet, RowSnapshot
from tests.prompts.test_resume_after_restart import ResumedQueue, Route

LIMITED = ("error", "You've hit your weekly limit · try again at Jan 1st, 2100 9:00 AM (UTC)")


def make_fleet(state, says):
    report = StatusReport(state, says, REPORT, time.time() - 60)
    row = RowSnapshot("api", "", "api", "/", "claude", "ready", report=report, is_agent=True)
    return Fleet(host="box", rows={row.id: row})


async def offer_prompt(queue, report):
    """Let the worker take one step with a route that is ready. Return what it delivered."""
    queue.core.fleet, queue.route = make_fleet(*report), Route("plugin:1")
    await queue.worker.deliver_next_prompt_if_ready(get_roster(queue.core.fleet).find_in_terminal("api"))
    return queue.route.delivered


@pytest.mark.parametrize(
    ("report", "delivered"), [((IDLE, ""), ["next"]), ((BLOCKED, "Run make db?"), []), (LIMITED, [])]
)
async def test_prompt_when_a_dialog_is_open_or_a_limit_holds_then_it_waits(report, delivered):
    assert await offer_prompt(ResumedQueue(), report) == delivered


@pytest.mark.parametrize(
    "stored",
    [
        StoredPromptQueue((StoredPrompt("id", "next"),)).with_hold(BY_USER, "you paused it"),
        StoredPromptQueue((StoredPrompt("id", "next", when=StartCondition(AT, 2**32)),)),
    ],
    ids=["paused", "for later"],
)
async def test_prompt_when_the_user_has_put_it_off_then_it_waits(stored):
    queue = ResumedQueue()
    queue.queues["key"] = stored
    assert await offer_prompt(queue, (IDLE, "")) == []


async def test_prompt_when_a_killed_engine_may_have_sent_it_then_it_is_not_sent_again():
    async def recover(*_):
        return DeliveryResult(DeliveryStatus.UNKNOWN)

    queue = ResumedQueue()
    queue.queues["key"] = StoredPromptQueue((StoredPrompt("id", "next", attempt="plugin:1"),))
    queue.recover_interrupted_delivery = recover
    assert (await offer_prompt(queue, (IDLE, "")), queue.queues["key"].hold) == ([], UNDELIVERED)


@pytest.mark.parametrize(("settings", "expected"), [("", []), ("auto_continue = true", ["row:api"])])
async def test_limited_agent_is_continued_only_if_the_user_chose_that(monkeypatch, settings, expected):
    async def send_continue(_dispatcher, agent_id, _continuation):
        continued.append(agent_id)
        return SendPromptResult(good=False)

    (file := Path(paths.settings_file(os.environ))).parent.mkdir(parents=True, exist_ok=True)
    file.write_text(settings)
    monkeypatch.setattr(PromptDispatcher, "send_continue", send_continue)
    core, continued = EngineCore(get_current_comm_home(), os.environ, make_fleet(*LIMITED)), []
    await core.get(AutoContinuer)._review_agents()
    await core.close()
    assert continued == expected
