"""Handlers of the commands for messages and drafts."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.engine.asks import mail
from sot_tui.engine.client import Outcome, What
from sot_tui.engine.commands import Context, handles
from sot_tui.engine.doors import mail_door
from sot_tui.engine.mail import search
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Stance
from sot_tui.session import announced_mail, scratch

if TYPE_CHECKING:
    from collections.abc import Callable


@handles(mail.Send, log=What.MAIL)
async def _send(context: Context, command: mail.Send) -> Outcome:
    await context.core.wait_for_join()
    if answer := mail_door.answer_in(context.core.fleet, command):
        return await context.do(answer)
    return await context.core.run("send", lambda: context.mailroom.send(command.to, command.text))


@handles(mail.Broadcast, log=What.MAIL)
async def _broadcast(context: Context, command: mail.Broadcast) -> mail.BroadcastDone:
    await context.core.wait_for_join()
    return await context.core.run("send", lambda: context.mailroom.broadcast(command))


@handles(mail.OpenMail, rescan=False)
async def _open_mail(context: Context, command: mail.OpenMail) -> mail.Page:
    if command.poll:
        await context.core.wait_for_join()
    if context.core.fleet.stance is not Stance.HOST:  # only the engine that hosts may move a cursor
        command = replace(command, poll=False)
    page = await context.core.run("inbox", lambda: context.mailroom.opened(command))
    if (wakes := context.running.wakes()) is not None:
        page = replace(page, letters=tuple(replace(message, rung=wakes.rung(message)) for message in page.letters))
    return await _mark_announced(context, page)


async def _mark_announced(context: Context, page: mail.Page) -> mail.Page:
    """Mark the messages that were announced to the agent through an answer channel or a hook, rather than a wake."""
    agent = context.core.fleet.agents.get(page.handle)
    if agent is None or (session := rules.session_of(context.core.fleet, agent)) is None:
        return page
    mark = await context.core.run("inbox", lambda: scratch.read(context.home, announced_mail.mark_of(session.id))[:18])
    last = int(mark) if mark.isdecimal() and int(mark) <= page.total else 0
    messages = (
        replace(message, rung=mail.Known.YES) if message.line <= last and not message.read and message.to else message
        for message in page.letters
    )
    return replace(page, letters=tuple(messages))


@handles(mail.ReadLetter, rescan=False)
async def _read_letter(context: Context, command: mail.ReadLetter) -> mail.Body:
    return await context.core.run("inbox", lambda: context.mailroom.body(command.letter))


@handles(mail.Search, rescan=False)
async def _search(context: Context, command: mail.Search) -> mail.Found:
    return await context.core.run("search", lambda: search.look(context.home, context.store, command))


@handles(mail.Listed, log=What.MAIL)
async def _advance_cursor(context: Context, command: mail.Listed) -> Outcome:
    return await context.core.run("inbox", lambda: context.mailroom.listed(command.batch))


@handles(mail.MarkOpened)
async def _mark_opened(context: Context, command: mail.MarkOpened) -> Outcome:
    return await _write_store(context, lambda: context.store.mark_opened(command.letter))


@handles(mail.LoadDrafts, rescan=False)
async def _load_drafts(context: Context, _command: mail.LoadDrafts) -> mail.Drafts:
    return await context.core.run("desk", context.store.drafts)


@handles(mail.KeepDraft, rescan=False)
async def _keep_draft(context: Context, command: mail.KeepDraft) -> Outcome:
    return await _write_store(context, lambda: context.store.keep(command.draft))


@handles(mail.DropDraft, rescan=False)
async def _drop_draft(context: Context, command: mail.DropDraft) -> Outcome:
    return await _write_store(context, lambda: context.store.drop(command.slot))


@handles(mail.LayOut, rescan=False)
async def _write_editor_file(context: Context, command: mail.LayOut) -> mail.Sheet:
    if (message := command.letter) is not None:
        return await context.core.run("desk", lambda: context.mailroom.sheet(message))
    return await context.core.run("desk", lambda: context.store.lay_out(command.text.encode("utf-8", "replace")))


@handles(mail.TakeUp, rescan=False)
async def _read_editor_file(context: Context, command: mail.TakeUp) -> mail.Body:
    return await context.core.run("desk", lambda: context.store.take_up(command.sheet))


async def _write_store(context: Context, write: Callable[[], str]) -> Outcome:
    error = await context.core.run("desk", write)
    return Outcome(not error, error)
