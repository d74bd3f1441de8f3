"""Accepting a prompt or a first task: it is queued, mailed or kept as a draft."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sot_tui.engine.client import (
    CommandOutcome,
    DeleteDraft,
    ReschedulePrompt,
    SaveDraft,
    SendMessage,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.engine.commands import HANDLERS, CommandContext, CommandHandler
from sot_tui.engine.prompts import prompt_intake
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.roster import get_roster
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def find(core, name="r"):
    return get_roster(core.fleet).find_in_terminal(name)


class Intake:
    """Runs `SendPrompt` with stand-ins for the queue, the drafts and mail."""

    def __init__(self, scene, monkeypatch, fleet, *, accepts=False, refused=()):
        self.core = scene.make_core(fleet, {PromptDispatcher: self})
        self.queued = []
        self.mailed = []
        self.drafts = {}
        self._accepts = accepts
        self._refused = refused
        for kind in (SaveDraft, DeleteDraft, SendMessage):
            monkeypatch.setitem(HANDLERS, kind, CommandHandler(self._handle, None, rescan=False))

    async def send(self, **fields):
        return await CommandContext(self.core).run_command(SendPrompt("row:r", "the task", "id1", **fields))

    async def find_agent(self, _key):
        return find(self.core)

    async def accept(self, prompt, **_):
        self.queued += [prompt] * self._accepts
        return SendPromptResult(succeeded=self._accepts, message="queued" if self._accepts else "no queue")

    async def _handle(self, _, command):
        if type(command) in self._refused:
            return CommandOutcome.failure("the disk is full")
        if isinstance(command, SaveDraft):
            self.drafts[command.draft.slot] = command.draft.text
        elif isinstance(command, DeleteDraft):
            self.drafts.pop(command.slot, None)
        else:
            self.mailed.append(command.text)
        return CommandOutcome(succeeded=True)


async def test_prompt_with_a_refused_condition_is_not_queued(scene, monkeypatch):
    intake = Intake(scene, monkeypatch, make_fleet(make_row()), accepts=True)
    assert "unknown here" in (await intake.send(when=StartCondition("eclipse"))).refusal
    assert intake.queued == []


@pytest.mark.parametrize(
    ("row", "refused", "drafts", "sentence"),
    [
        (make_row(), (), ["the task"], "kept as a draft"),
        (make_row(agent="none", is_agent=False), (), ["the task"], "kept as a draft"),
        (make_row(), (SaveDraft,), [], "the disk is full"),
    ],
)
async def test_user_is_told_where_to_find_a_first_task_that_was_not_queued(
    scene, monkeypatch, row, refused, drafts, sentence
):
    intake = Intake(scene, monkeypatch, make_fleet(row), refused=refused)
    result = await intake.send(first_task=True)
    assert (result.succeeded, list(intake.drafts.values())) == (False, drafts)
    assert sentence in result.message


@pytest.mark.parametrize(("refused", "mailed", "drafts"), [((), ["the task"], []), ((SendMessage,), [], ["the task"])])
async def test_mailed_first_task_is_sent_once_and_stays_a_draft_until_then(scene, monkeypatch, refused, mailed, drafts):
    fleet = make_fleet(make_row(agent="custom"), make_entry(workspace_id="r"))
    intake = Intake(scene, monkeypatch, fleet, refused=refused)
    for _ in range(2):
        await intake.send(first_task=True)
    await asyncio.sleep(prompt_intake.SESSION_SECS + 1)
    assert (intake.mailed, list(intake.drafts.values())) == (mailed, drafts)
    assert ("kept as a draft" in intake.core.log) == bool(drafts)


async def test_first_task_stays_a_draft_if_the_engine_stops_before_mailing_it(scene, monkeypatch):
    intake = Intake(scene, monkeypatch, make_fleet(make_row(agent="custom"), make_entry(workspace_id="r")))
    await intake.send(first_task=True)
    await asyncio.sleep(prompt_intake.SESSION_SECS - 1)  # the agent may still turn out to take prompts
    intake.core.get(prompt_intake.FirstTaskSender).close()
    await asyncio.sleep(5)
    assert (intake.mailed, list(intake.drafts.values())) == ([], ["the task"])


async def test_rescheduling_a_prompt_gives_its_queue_the_new_condition(scene):
    conditions = {}
    when = StartCondition(AT, NOW + 60)

    async def reschedule_prompt(prompt, condition):
        conditions[prompt] = condition

    queues = SimpleNamespace(find_recipient=lambda _: find(core), reschedule_prompt=reschedule_prompt)
    dispatcher = SimpleNamespace(open_queues_for_editing=lambda: nullcontext(queues))
    core = scene.make_core(make_fleet(make_row()), {PromptDispatcher: dispatcher})
    await CommandContext(core).run_command(ReschedulePrompt("p", when))
    assert conditions == {"p": when}
