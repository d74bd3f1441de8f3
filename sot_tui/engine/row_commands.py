"""What a person asks of the rows of this box: to start, end and resume them, to answer their dialogs, to find a folder.

Each command becomes one call of what rules it (`rows.making`, the supervisor, `rows.dialogs`), and what that says is
its outcome, word for word. Nothing is decided here, and no row is touched but by its key.
"""

from __future__ import annotations

import asyncio
import os
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.comm import names
from sot_tui.engine.client import (
    AnswerDialog,
    AnswerNeed,
    CreateRow,
    EndRow,
    Folders,
    ListFolders,
    OnScreens,
    OpenShell,
    Outcome,
    ReadDialog,
    ReadScreens,
    ReadWholeDialog,
    ResumeLine,
    ResumeRow,
    RowDone,
)
from sot_tui.engine.doors import key_door
from sot_tui.engine.hosting import row_refusal
from sot_tui.engine.rows import environment_origin, new_row, past_conversation
from sot_tui.engine.rows.dialogs import Dialogs
from sot_tui.engine.rows.row import LATCHED, Phase, Refused, Wanted
from sot_tui.session import spawning, start_defaults

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.fleet.values import Fleet


class RowCommands:
    """Carries out what is asked of the rows; the disk is touched by `in_thread`, `noted` hears of what went amiss."""

    def __init__(
        self, home: Home, environ: Mapping[str, str], in_thread: InThread, noted: Callable[[str], None]
    ) -> None:
        self._home, self._environ = home, environ
        self._in_thread, self._noted = in_thread, noted
        self._dialogs = Dialogs(home.clock)
        self._opening = asyncio.Lock()

    async def carry_out(self, command: object, rows: Rows | None, fleet: Fleet) -> object:
        """Return the outcome of a command; without rows it is refused in its own form."""
        if isinstance(command, ListFolders):
            return await self._folders(fleet, command)
        if rows is None:
            return row_refusal(command, fleet.stance_why or "the rows of this box are not known yet")
        match command:
            case CreateRow():
                return await self._created(rows, command)
            case OpenShell():
                async with self._opening:
                    return await self._shell(rows, command)
            case EndRow(row, remove):
                return await self._ended(rows, row, remove=remove)
            case ResumeRow(row):
                resumed = await rows.resume(row, command.asker, command.size)
                if isinstance(resumed, Refused):
                    return Outcome(good=False, sentence=resumed.sentence)
                return Outcome(good=True, sentence=f"row '{resumed.label}' runs again")
            case ResumeLine(row):
                return await self._in_thread(lambda: rows.resume_line(row, command.asker))
            case _:
                return await self._at_dialogs(command, rows, fleet)

    async def _at_dialogs(self, command: object, rows: Rows, fleet: Fleet) -> object:
        now = self._home.clock.now()
        match command:
            case ReadScreens():
                return OnScreens(tuple((await key_door.read(self._dialogs, rows, fleet, now)).items()))
            case AnswerNeed():
                return await key_door.answer(self._dialogs, rows, fleet, now, command)
            case ReadDialog() | ReadWholeDialog():
                return await self._dialogs.read(rows, command.row, whole=isinstance(command, ReadWholeDialog))
            case AnswerDialog():
                return await self._dialogs.answer(rows, command)
            case _:
                raise TypeError(f"no such command: {command!r}")

    async def _created(self, rows: Rows, asked: CreateRow) -> RowDone:
        if asked.past:
            complete = partial(past_conversation.completed, self._home, self._environ, rows.here, asked, rows.listed())
            whole = await self._in_thread(complete)
            if isinstance(whole, Refused):
                return RowDone(good=False, sentence=whole.sentence, code=whole.code)
            if whole.instead_of:
                return await past_conversation.in_place(rows, whole)
            asked = whole
        return await (self._in_worktree if asked.worktree else self._made)(rows, asked)

    async def _in_worktree(self, rows: Rows, asked: CreateRow) -> RowDone:
        added = await self._in_thread(partial(new_row.worktree, self._home, self._environ, asked))
        if isinstance(added, Refused):
            return RowDone(good=False, sentence=added.sentence, code=added.code)
        for fault in added.faults:
            self._noted(f"{added.path}: {fault}")
        return replace(await self._made(rows, replace(asked, root=added.path)), worktree=added.path)

    async def _made(self, rows: Rows, asked: CreateRow) -> RowDone:
        asked, program = await self._in_thread(partial(new_row.as_agent, self._home, self._environ, asked))
        tries = len(names.TIERS)  # a spawn at the same moment may be first to a handle
        while True:
            tries -= 1
            planned = await self._in_thread(partial(new_row.plan, self._home, self._environ, asked, rows.listed()))
            if isinstance(planned, Refused):
                return RowDone(good=False, sentence=planned.sentence, code=planned.code)
            made = await rows.create(replace(new_row.wanted(planned, asked), program=program))
            if not tries or not isinstance(made, Refused) or made.code != "handle_in_use":
                break
        if isinstance(made, Refused):
            return RowDone(good=False, sentence=made.sentence, code=made.code)
        for note in await self._in_thread(partial(spawning.announce, self._home, planned, made.id, made.agent)):
            self._noted(note)
        if not asked.past:
            try:
                choice = (made.root, made.agent, made.arguments)
                await self._in_thread(partial(start_defaults.remember, self._home, self._environ, *choice))
            except SotError as error:
                self._noted(error.sentence)
        whose = f" of @{planned.handle}" if planned.handle else ""
        return RowDone(good=True, sentence=f"started row '{made.label}'{whose} in {made.cwd}", row=made.id)

    async def _shell(self, rows: Rows, asked: OpenShell) -> RowDone:
        if row := rows.find(asked.beside):
            wanted = Wanted(row.label, row.root, folder=row.folder, beside=row.beside or row.id)
        elif asked.beside.startswith("/"):
            folder = asked.beside.rstrip("/") or "/"
            wanted = Wanted(os.path.basename(folder), folder, beside=folder)
        else:
            return RowDone(good=False, sentence="that agent is gone; no shell was opened", code="unknown_workspace")
        for shell in rows.listed():
            if shell.beside == wanted.beside and shell.phase not in {*LATCHED, Phase.ENDING}:
                return RowDone(good=True, sentence="", row=shell.id)
        made = await rows.create(replace(wanted, asker=asked.asker, size=asked.size))
        if isinstance(made, Refused):
            return RowDone(good=False, sentence=made.sentence, code=made.code)
        return RowDone(good=True, sentence=f"opened a shell in {made.cwd}", row=made.id)

    async def _ended(self, rows: Rows, key: str, *, remove: bool) -> Outcome:
        row = rows.find(key)
        if row is None:
            return Outcome(good=False, sentence=f"there is no row {key}; nothing was ended")
        ended = await (rows.destroy(row.id) if remove else rows.end(row.id, "ended at the dashboard"))
        if isinstance(ended, Refused):
            return Outcome(good=False, sentence=ended.sentence)
        words = "is removed" if remove else "has ended; it stays in the list"
        return Outcome(good=True, sentence=f"row '{row.label}' {words}")

    async def _folders(self, fleet: Fleet, asked: ListFolders) -> Folders:
        def listed() -> Folders:
            theirs = environment_origin.of_process(self._home, asked.asker).get("PATH", "")  # agents are there too
            path = f"{theirs}:{self._environ.get('PATH', os.defpath)}"
            found = new_row.folders({**self._environ, "PATH": path}, fleet, asked.prefix)
            return new_row.with_project(self._home, self._environ, found, asked.prefix)

        try:
            async with asyncio.timeout(new_row.LIST_SECS):
                return await self._in_thread(listed)
        except TimeoutError:
            return Folders(fault=f"{asked.prefix}: it could not be listed within {new_row.LIST_SECS:g} s")
