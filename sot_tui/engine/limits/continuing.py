"""Prompts the agents that a usage limit, a reboot or a kill has stopped to continue, once for each stop."""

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
        """For each line that was told to continue, since when it had been stopped."""

    async def continue_stopped(self, rows: Rows, command: ContinueLimited) -> Outcome:
        """Prompt the stopped agents that the command selects to continue."""
        fleet, now = self._core.fleet, self._core.home.clock.now()
        due = {
            one: found.since
            for one, found in (*rules.limited_here(fleet, now), *rules.interrupted_here(fleet, now))
            if (command.early or found.until <= now)
            and command.only in {"", one.handle, glance.identity(fleet, one)}
            and self._answered.get(one.handle, 0.0) != found.since
            and not any(prompt.text == WORD for prompt in prompts.queue_of(fleet, one).prompts[:1])
        }
        if not due:
            return Outcome(good=False, sentence="No agent is ready to continue")
        self._answered |= {one.handle: since for one, since in due.items()}
        outcomes = await asyncio.gather(*(self._continue(rows, one, command.asker) for one in due))
        left = []
        for one, outcome in zip(due, outcomes, strict=True):
            if not outcome.good:
                self._answered.pop(one.handle, None)
                left.append(f"{labels.name_of(fleet, one)} ({outcome.sentence})")
        count = f"{len(due) - len(left)} of " * bool(left) + f"{len(due)} agent{'s' * (len(due) > 1)}"
        return Outcome(not left, f"Told {count} to continue" + f". Not told: {', '.join(left)}" * bool(left))

    async def _continue(self, rows: Rows, one: Agent, asker: int) -> Outcome:
        row, to = rules.row_of(self._core.fleet, one), glance.identity(self._core.fleet, one)
        if row and rules.end_of(row):
            resumed = await rows.resume(row.id, asker)
            if isinstance(resumed, Refused):
                return Outcome(good=False, sentence=resumed.sentence)
        elif row:
            await keyboard.close_limit_dialog(rows, row.id)
        outcome = await self._prompts.send(SendPrompt(to, WORD), first=True)
        return Outcome(outcome.good, outcome.sentence.removeprefix("Not sent: "))

    async def change_account(self, rows: Rows, asked: ChangeAccount) -> Outcome:
        """Run a row again under another account, and continue it if a limit had stopped it."""
        core, row = self._core, rows.find(asked.row)
        if row is None:
            return Outcome(good=False, sentence="That agent is gone")
        if why := await self._blocking(partial(accounts.refusal, row, asked.account, core.environ)):
            return Outcome(good=False, sentence=why)
        one = rules.line_of(core.fleet, rules.row_key(row.id))
        was_limited = one and rules.state_of(core.fleet, one, core.home.clock.now()) is State.LIMITED
        account = "" if asked.account == DEFAULT_ACCOUNT else asked.account
        carry = partial(accounts.take_along, core.home, row, asked.account)
        if refused := await rows.change_account(row.id, account, asked.asker, carry):
            return Outcome(good=False, sentence=refused.sentence)
        if was_limited:
            outcome = await self._prompts.send(SendPrompt(rules.row_key(row.id), WORD), first=True)
            if not outcome.good:
                return Outcome(good=False, sentence=f"Moved {row.label}, but did not continue it. {outcome.sentence}")
        return Outcome(good=True, sentence=f"Moved {row.label} to the account {asked.account}")
