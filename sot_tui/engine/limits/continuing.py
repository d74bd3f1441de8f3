"""Sends "continue" to agents stopped by a usage limit, a reboot or a kill, at most once per stop."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.engine.client import ChangeAccount, ContinueLimited, Outcome, SendPrompt
from sot_tui.engine.limits import accounts
from sot_tui.engine.prompts import keyboard
from sot_tui.engine.rows.launch import DEFAULT_ACCOUNT
from sot_tui.engine.rows.row import Refused
from sot_tui.fleet import glance, labels, prompts, state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.engine.core import Core
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.prompts.dispatcher import Dispatcher
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.fleet.values import Agent

WORD = "continue"


class Limits:
    """Carries out the commands that continue an agent or move it to another account."""

    def __init__(self, core: Core, dispatcher: Dispatcher, blocking: InThread) -> None:
        self._core, self._prompts, self._blocking = core, dispatcher, blocking
        self._answered: dict[str, float | None] = {}
        """For each handle that was told to continue, the time at which it had stopped."""

    async def continue_stopped(self, rows: Rows, command: ContinueLimited) -> Outcome:
        """Prompt the stopped agents that the command selects to continue."""
        fleet, now = self._core.fleet, self._core.home.clock.now()
        due = {
            agent: verdict.since
            for agent, verdict in (*rules.limited_here(fleet, now), *rules.interrupted_here(fleet, now))
            if (command.early or verdict.until <= now)
            and command.only in {"", agent.handle, glance.identity(fleet, agent)}
            and self._answered.get(agent.handle, 0.0) != verdict.since
            and not any(prompt.text == WORD for prompt in prompts.queue_of(fleet, agent).prompts[:1])
        }
        if not due:
            return Outcome(good=False, sentence="No agent is ready to continue")
        self._answered |= {agent.handle: since for agent, since in due.items()}
        outcomes = await asyncio.gather(*(self._continue(rows, agent, command.asker) for agent in due))
        failures = []
        for agent, outcome in zip(due, outcomes, strict=True):
            if not outcome.good:
                self._answered.pop(agent.handle, None)
                failures.append(f"{labels.name_of(fleet, agent)} ({outcome.sentence})")
        count = f"{len(due) - len(failures)} of " * bool(failures) + f"{len(due)} agent{'s' * (len(due) > 1)}"
        return Outcome(
            not failures, f"Told {count} to continue" + f". Not told: {', '.join(failures)}" * bool(failures)
        )

    async def _continue(self, rows: Rows, agent: Agent, caller_pid: int) -> Outcome:
        row, to = rules.row_of(self._core.fleet, agent), glance.identity(self._core.fleet, agent)
        if row and rules.end_of(row):
            resumed = await rows.resume(row.id, caller_pid)
            if isinstance(resumed, Refused):
                return Outcome(good=False, sentence=resumed.sentence)
        elif row:
            await keyboard.close_limit_dialog(rows, row.id)
        outcome = await self._prompts.send(SendPrompt(to, WORD), first=True)
        return Outcome(outcome.good, outcome.sentence.removeprefix("Not sent: "))

    async def change_account(self, rows: Rows, command: ChangeAccount) -> Outcome:
        """Restart a row under another account, and tell it to continue if a usage limit had stopped it."""
        core, row = self._core, rows.find(command.row)
        if row is None:
            return Outcome(good=False, sentence="That agent is gone")
        if error := await self._blocking(partial(accounts.refusal, row, command.account, core.environ)):
            return Outcome(good=False, sentence=error)
        agent = rules.line_of(core.fleet, rules.row_key(row.id))
        was_limited = agent and rules.state_of(core.fleet, agent, core.home.clock.now()) is State.LIMITED
        account = "" if command.account == DEFAULT_ACCOUNT else command.account
        copy_conversation = partial(accounts.take_along, core.home, row, command.account)
        if refused := await rows.change_account(row.id, account, command.asker, copy_conversation):
            return Outcome(good=False, sentence=refused.sentence)
        if was_limited:
            outcome = await self._prompts.send(SendPrompt(rules.row_key(row.id), WORD), first=True)
            if not outcome.good:
                return Outcome(good=False, sentence=f"Moved {row.label}, but did not continue it. {outcome.sentence}")
        return Outcome(good=True, sentence=f"Moved {row.label} to the account {command.account}")
