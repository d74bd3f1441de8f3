"""Handlers for the commands that start, end, resume and view rows, and that list folders to start a row in."""

from __future__ import annotations

import asyncio
import os
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.comm import names
from sot_tui.engine.asks import rows as asks
from sot_tui.engine.client import CreateRow, Outcome, PauseQueue, RowDone, SendPrompt, What
from sot_tui.engine.commands import Context, handles
from sot_tui.engine.next_fleet import Happened
from sot_tui.engine.rows import environment_origin, new_row, past_conversation
from sot_tui.engine.rows.row import LATCHED, Phase, Refused, Wanted
from sot_tui.fleet import state as rules
from sot_tui.session import spawning, start_defaults

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.engine.rows.supervisor import Rows


@handles(CreateRow, log=What.ROW)
async def _create_row(context: Context, command: CreateRow) -> RowDone:
    result = await _create(context, context.require_rows(), command)
    if result.good:
        context.running.forget_turn(result.row)
        key = rules.row_key(result.row)
        if (
            command.instead_of and key in context.core.fleet.queues
        ):  # the queued prompts were written for another conversation
            await context.do(PauseQueue(key))
        if command.task.strip():
            await context.do(SendPrompt(key, command.task, first_task=True))
    return result


async def _create(context: Context, rows: Rows, command: CreateRow) -> RowDone:
    """Look up the past conversation and create the worktree, if the command asks for them; then start the row."""
    home, environ = context.home, context.environ
    if command.past:
        complete = partial(past_conversation.completed, home, environ, rows.here, command, rows.listed())
        completed = await context.in_thread(complete)
        if isinstance(completed, Refused):
            return _not_started(completed)
        if completed.instead_of:
            return await past_conversation.in_place(rows, completed)
        command = completed
    if not command.worktree:
        return await _start(context, rows, command)
    worktree = await context.in_thread(partial(new_row.worktree, home, environ, command))
    if isinstance(worktree, Refused):
        return _not_started(worktree)
    _log_warnings(context, (f"{worktree.path}: {error}" for error in worktree.faults))
    return replace(await _start(context, rows, replace(command, root=worktree.path)), worktree=worktree.path)


async def _start(context: Context, rows: Rows, command: CreateRow) -> RowDone:
    home, environ = context.home, context.environ
    command, program = await context.in_thread(partial(new_row.as_agent, home, environ, command))
    tries = len(names.TIERS)  # a concurrent spawn may take the planned handle first
    while True:
        tries -= 1
        plan = await context.in_thread(partial(new_row.plan, home, environ, command, rows.listed()))
        if isinstance(plan, Refused):
            return _not_started(plan)
        row = await rows.create(replace(new_row.wanted(plan, command), program=program))
        if not tries or not isinstance(row, Refused) or row.code != "handle_in_use":
            break
    if isinstance(row, Refused):
        return _not_started(row)
    _log_warnings(context, await context.in_thread(partial(spawning.announce, home, plan, row.id, row.agent)))
    if not command.past:
        try:
            await context.in_thread(partial(start_defaults.remember, home, environ, row.root, row.agent, row.arguments))
        except SotError as error:
            _log_warnings(context, [error.sentence])
    handle_text = f" of @{plan.handle}" if plan.handle else ""
    return RowDone(good=True, sentence=f"started agent '{row.label}'{handle_text} in {row.cwd}", row=row.id)


def _not_started(refusal: Refused) -> RowDone:
    return RowDone(good=False, sentence=refusal.sentence, code=refusal.code)


def _log_warnings(context: Context, warnings: Iterable[str]) -> None:
    for warning in warnings:
        context.core.tell(Happened(What.ROW, warning, good=False))


@handles(asks.OpenShell, log=What.ROW)
async def _open_shell(context: Context, command: asks.OpenShell) -> RowDone:
    rows = context.require_rows()
    async with context.opening_shell:
        if row := rows.find(command.beside):
            wanted = Wanted(row.label, row.root, folder=row.folder, beside=row.beside or row.id)
        elif command.beside.startswith("/"):
            folder = command.beside.rstrip("/") or "/"
            wanted = Wanted(os.path.basename(folder), folder, beside=folder)
        else:
            return RowDone(good=False, sentence="that agent is gone; no shell was opened", code="unknown_workspace")
        for existing in rows.listed():
            if existing.beside == wanted.beside and existing.phase not in {*LATCHED, Phase.ENDING}:
                return RowDone(good=True, sentence="", row=existing.id)
        shell = await rows.create(replace(wanted, asker=command.asker, size=command.size))
    if isinstance(shell, Refused):
        return _not_started(shell)
    return RowDone(good=True, sentence=f"opened a shell in {shell.cwd}", row=shell.id)


@handles(asks.EndRow, log=What.ROW)
async def _end_row(context: Context, command: asks.EndRow) -> Outcome:
    rows = context.require_rows()
    row = rows.find(command.row)
    if row is None:
        return Outcome.failure(f"there is no agent {command.row}; nothing was ended")
    ended = await (rows.destroy(row.id) if command.remove else rows.end(row.id, "ended at the dashboard"))
    if isinstance(ended, Refused):
        return Outcome.failure(ended.sentence)
    context.running.forget_turn(command.row)
    status = "is removed" if command.remove else "has ended; it stays in the list"
    return Outcome(good=True, sentence=f"agent '{row.label}' {status}")


@handles(asks.ResumeRow, log=What.ROW)
async def _resume_row(context: Context, command: asks.ResumeRow) -> Outcome:
    row = await context.require_rows().resume(command.row, command.asker, command.size)
    if isinstance(row, Refused):
        return Outcome.failure(row.sentence)
    return Outcome(good=True, sentence=f"agent '{row.label}' is running again")


@handles(asks.ResumeLine, rescan=False)
async def _show_resume_command(context: Context, command: asks.ResumeLine) -> asks.Line:
    return await context.in_thread(partial(context.require_rows().resume_line, command.row, command.asker))


@handles(asks.LookElsewhere)
async def _read_remote_screen(context: Context, command: asks.LookElsewhere) -> asks.FarScreen:
    return await context.remote.look(context.core.fleet, command.handle, viewed=command.viewed)


@handles(asks.ListFolders, rescan=False)
async def _list_folders(context: Context, command: asks.ListFolders) -> asks.Folders:
    home, environ, fleet = context.home, context.environ, context.core.fleet

    def scan() -> asks.Folders:
        callers_path = environment_origin.of_process(home, command.asker).get(
            "PATH", ""
        )  # some agents may be only on the caller's PATH
        path = f"{callers_path}:{environ.get('PATH', os.defpath)}"
        folders = new_row.folders({**environ, "PATH": path}, fleet, command.prefix)
        return new_row.with_project(home, environ, folders, command.prefix)

    try:
        async with asyncio.timeout(new_row.LIST_SECS):
            return await context.in_thread(scan)
    except TimeoutError:
        return command.failed(f"{command.prefix}: it could not be listed within {new_row.LIST_SECS:g} s")
