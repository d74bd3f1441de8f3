"""Lets limited agents continue, when the person says so: Codex by its queue, Claude Code by a word typed in its row.

The word is typed into an empty prompt only, and sent only once it stands there alone. Each stop is answered once.
"""

from __future__ import annotations

import asyncio
import subprocess
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import terminal_signs
from sot_tui.agents.report import DONE, ERROR, IDLE, WORKING
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER
from sot_tui.engine.client import ChangeAccount, ContinueLimited, Outcome, What
from sot_tui.engine.doors.notices import by_command
from sot_tui.engine.limits import accounts
from sot_tui.engine.next_fleet import Happened
from sot_tui.engine.rows.launch import DEFAULT_ACCOUNT
from sot_tui.engine.rows.row import Refused
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State
from sot_tui.wake import dialog, prompt
from sot_tui.wake.prompt import Verdict

if TYPE_CHECKING:
    from sot_tui.engine.core import Core
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.session_watch import SessionWatch
    from sot_tui.fleet.values import Agent

WORD = "continue"
LOOK_SECS, LOOKS = 0.3, 40
"""To an agent, an Enter that follows a text any sooner is a line of a paste."""
START_LOOKS = 2000
"""Looks at an agent that starts under another account, where the person may have to trust the folder first."""


class Limits:
    """Carries out the commands about limits."""

    def __init__(self, core: Core, sessions: SessionWatch, blocking: InThread) -> None:
        self._core, self._sessions, self._blocking = core, sessions, blocking
        self._answered: dict[str, float | None] = {}
        """For each line that was told to continue, since when it had been stopped."""
        self._starting: dict[str, asyncio.Task[None]] = {}

    def close(self) -> None:
        """Wait for no agent any more."""
        for task in self._starting.values():
            task.cancel()

    async def carry_out(self, command: ContinueLimited | ChangeAccount, rows: Rows | None) -> Outcome:
        """Return what came of a command."""
        if rows is None:
            return Outcome(good=False, sentence="The agents are not known yet; try again in a moment")
        if isinstance(command, ChangeAccount):
            return await self._move(rows, command)
        now = self._core.home.clock.now()
        due = {
            one: found.since
            for one, found in rules.limited_here(self._core.fleet, now)
            if (command.early or found.until <= now) and self._answered.get(one.handle, 0.0) != found.since
        }
        if not due:
            return Outcome(good=False, sentence="No agent is ready to continue")
        self._answered |= {one.handle: since for one, since in due.items()}
        left = []
        for one, why in zip(due, await asyncio.gather(*(self._tell(rows, one) for one in due)), strict=True):
            if why:
                self._answered.pop(one.handle, None)
                left.append(f"{rules.called(one)} ({why})")
        count = f"{len(due) - len(left)} of " * bool(left) + f"{len(due)} agent{'s' * (len(due) > 1)}"
        return Outcome(not left, f"Told {count} to continue" + f". Not told: {', '.join(left)}" * bool(left))

    async def _tell(self, rows: Rows, one: Agent) -> str:
        """Return why it was not told."""
        row, session = rules.row_of(self._core.fleet, one), rules.session_of(self._core.fleet, one)
        if session is None or session.door not in {BY_SERVER, BY_QUEUE}:
            return await _type(rows, row.id) if row else "continue it in its own terminal"
        if session.maybe_left:
            return "its terminal may have closed"

        def by_server() -> bool:
            return any(each.has(session.id) and each.queue(session.id, WORD) for each in self._sessions.servers())

        try:
            if session.door == BY_SERVER:
                taken = await self._sessions.speak(by_server)
            else:
                taken = await self._blocking(partial(by_command, session, WORD))
        except (OSError, subprocess.TimeoutExpired):
            taken = False
        return "" if taken else "Codex did not confirm it"

    async def _move(self, rows: Rows, asked: ChangeAccount) -> Outcome:
        core, row = self._core, rows.find(asked.row)
        if row is None:
            return Outcome(good=False, sentence="That agent is gone")
        if why := await self._blocking(partial(accounts.refusal, row, asked.account, core.environ)):
            return Outcome(good=False, sentence=why)
        one = rules.line_of(core.fleet, rules.row_key(row.id))
        was_limited = one and rules.state_of(core.fleet, one, core.home.clock.now()) is State.LIMITED
        if waiting := self._starting.pop(row.id, None):
            waiting.cancel()
        account = "" if asked.account == DEFAULT_ACCOUNT else asked.account
        carry = partial(accounts.take_along, core.home, row, asked.account)
        if refused := await rows.change_account(row.id, account, asked.asker, carry):
            return Outcome(good=False, sentence=refused.sentence)
        if was_limited:
            self._starting[row.id] = asyncio.create_task(self._after_first_turn(rows, row.id, row.label))
        return Outcome(good=True, sentence=f"Moved {row.label} to the account {asked.account}")

    async def _after_first_turn(self, rows: Rows, key: str, name: str) -> None:
        """Let a row continue once the turn is over with which every run begins."""
        why, has_worked = "it did not get ready", False
        for _ in range(START_LOOKS):
            await asyncio.sleep(LOOK_SECS)
            row = self._core.fleet.rows.get(key)
            if row is None or row.ended or row.report.state == ERROR:
                break
            has_worked = has_worked or row.report.state == WORKING
            if row.report.state == DONE or (has_worked and row.report.state == IDLE):
                why = await _type(rows, key)
                break
        words = f"{name} was not told to continue: {why}" if why else f"Told {name} to continue"
        self._core.tell(Happened(What.NOTICE if why else What.ROW, words, not why))


async def _type(rows: Rows, row: str) -> str:
    """Close the limit's own dialog, type the word, send it: each once, on the screen that was seen. Return why not."""
    sent: set[bytes] = set()
    for _ in range(LOOKS):
        seen = await rows.screen(row)
        if isinstance(seen, Refused):
            return seen.sentence
        if not sent and terminal_signs.meaning(seen.signs).state == WORKING:
            return ""
        box, asked = prompt.read(seen.screen, WORD), dialog.read(seen.screen)
        keys = {Verdict.FREE: WORD.encode(), Verdict.HOLDS: b"\r"}.get(box.verdict, b"")
        if asked and asked.kind is dialog.Kind.LIMIT:
            keys = b"\x1b"
        if not (seen.lag or seen.synchronizing or seen.queued):
            if not keys and not sent:
                return "you have a draft there" if box.reason in {prompt.DRAFT, prompt.PASTED} else box.reason
            if keys and keys not in sent and not await rows.type_on(row, keys, seen):
                sent.add(keys)
            if b"\r" in sent:
                return ""
        await asyncio.sleep(LOOK_SECS)
    return "its prompt did not take the word"
