"""Handlers of the commands for messages and drafts."""

from collections.abc import Callable
from functools import partial

from sot_tui.comm import notice_claims, scratch
from sot_tui.command_types import mail
from sot_tui.engine.answers import mail_questions
from sot_tui.engine.client import CommandOutcome, EventTopic
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.mail import search
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.mail.threads import create_thread_reader
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.roster import get_roster


@command_handler(mail.SendMessage, log=EventTopic.MAIL)
async def _send_message(context: CommandContext, command: mail.SendMessage) -> CommandOutcome:
    await context.core.wait_for_user_registration()
    answer = mail_questions.parse_quoted_answer(context.core.fleet, command)
    if answer:
        return await context.run_command(answer)
    return await context.core.run_in_thread("send", context.get(create_mail_service).send, command.to, command.text)


@command_handler(mail.SendBroadcast, log=EventTopic.MAIL)
async def _send_broadcast(context: CommandContext, command: mail.SendBroadcast) -> mail.BroadcastResult:
    await context.core.wait_for_user_registration()
    return await context.core.run_in_thread("send", context.get(create_mail_service).broadcast, command)


@command_handler(mail.ReadInbox, rescan=False)
async def _read_inbox(context: CommandContext, command: mail.ReadInbox) -> mail.MessagePage:
    if command.poll:
        await context.core.wait_for_user_registration()
    if not context.core.fleet.is_host:  # only the engine that hosts may move a cursor
        command = command.replace(poll=False)
    page = await context.core.run_in_thread("inbox", context.get(create_mail_service).read_inbox_page, command)
    wakes = context.get(TerminalServices).wakes
    if wakes is not None:
        messages = tuple(message.replace(was_woken=wakes.was_woken_for_message(message)) for message in page.messages)
        page = page.replace(messages=messages)
    return await _flag_notified_messages(context, page)


async def _flag_notified_messages(context: CommandContext, page: mail.MessagePage) -> mail.MessagePage:
    """Flag the unread messages that the agent has already been notified of, for example by a hook."""
    session = get_roster(context.core.fleet).at_address(page.handle).session
    if session is None:
        return page
    file_name = notice_claims.get_claim_file_name(session.id)
    mark = await context.core.run_in_thread("inbox", lambda: scratch.read_file(context.home, file_name)[:18])
    # The claim is the number of the last claimed line. One beyond the inbox's end is not about this inbox.
    last = int(mark) if mark.isdecimal() and int(mark) <= page.total else 0
    messages = (
        message.replace(was_woken=mail.YesNoUnknown.YES)
        if message.line <= last and not message.read and message.to
        else message
        for message in page.messages
    )
    return page.replace(messages=tuple(messages))


@command_handler(mail.ReadMessage, rescan=False)
async def _read_message(context: CommandContext, command: mail.ReadMessage) -> mail.MessageBody:
    body = await context.core.run_in_thread("threads", context.get(create_thread_reader).find_body, command.message)
    if body is not None:
        return body
    return await context.core.run_in_thread(
        "inbox", context.get(create_mail_service).read_message_body, command.message
    )


@command_handler(mail.ListThreads, rescan=False)
async def _list_threads(context: CommandContext, command: mail.ListThreads) -> mail.ThreadList:
    reader = context.get(create_thread_reader)
    return await context.core.run_in_thread("threads", reader.list_threads, context.core.fleet, command)


@command_handler(mail.ReadThread, rescan=False)
async def _read_thread(context: CommandContext, command: mail.ReadThread) -> mail.ThreadPage:
    reader = context.get(create_thread_reader)
    return await context.core.run_in_thread("threads", reader.read_thread, context.core.fleet, command)


@command_handler(mail.MarkMessagesShown, log=EventTopic.MAIL)
async def _mark_messages_shown(context: CommandContext, command: mail.MarkMessagesShown) -> CommandOutcome:
    await context.core.wait_for_user_registration()
    service = context.get(create_mail_service)
    return await context.core.run_in_thread("inbox", service.mark_shown, context.core.fleet.operator, command.messages)


@command_handler(mail.SearchMail, rescan=False)
async def _search_mail(context: CommandContext, command: mail.SearchMail) -> mail.MailSearchResult:
    return await context.core.run_in_thread(
        "search", search.search_next_mail_chunk, context.home, context.get(open_user_store), command
    )


@command_handler(mail.MarkMessageBatchRead, log=EventTopic.MAIL)
async def _advance_inbox_cursor(context: CommandContext, command: mail.MarkMessageBatchRead) -> CommandOutcome:
    return await context.core.run_in_thread(
        "inbox", context.get(create_mail_service).mark_message_batch_read, command.batch
    )


@command_handler(mail.MarkMessageOpened)
async def _mark_message_opened(context: CommandContext, command: mail.MarkMessageOpened) -> CommandOutcome:
    return await _save_mail_state_in_thread(
        context, partial(context.get(open_user_store).mark_message_opened, command.message)
    )


@command_handler(mail.LoadDrafts, rescan=False)
async def _load_drafts(context: CommandContext, _command: mail.LoadDrafts) -> mail.SavedDraftList:
    return await context.core.run_in_thread("storage", context.get(open_user_store).load_drafts)


@command_handler(mail.SaveDraft, rescan=False)
async def _save_draft(context: CommandContext, command: mail.SaveDraft) -> CommandOutcome:
    return await _save_mail_state_in_thread(context, partial(context.get(open_user_store).save_draft, command.draft))


@command_handler(mail.DeleteDraft, rescan=False)
async def _delete_draft(context: CommandContext, command: mail.DeleteDraft) -> CommandOutcome:
    return await _save_mail_state_in_thread(context, partial(context.get(open_user_store).delete_draft, command.slot))


@command_handler(mail.CreateTempFileForEditor, rescan=False)
async def _write_editor_file(context: CommandContext, command: mail.CreateTempFileForEditor) -> mail.EditorTempFile:
    message = command.message
    if message is not None:
        return await context.core.run_in_thread("storage", context.get(create_mail_service).write_editor_file, message)
    return await context.core.run_in_thread(
        "storage", context.get(open_user_store).create_editor_file, command.text.encode("utf-8", "replace")
    )


@command_handler(mail.ReadAndDeleteEditorFile, rescan=False)
async def _read_and_remove_editor_file(
    context: CommandContext, command: mail.ReadAndDeleteEditorFile
) -> mail.MessageBody:
    return await context.core.run_in_thread(
        "storage", context.get(open_user_store).read_and_remove_editor_file, command.path
    )


async def _save_mail_state_in_thread(context: CommandContext, write: Callable[[], str]) -> CommandOutcome:
    error = await context.core.run_in_thread("storage", write)
    return CommandOutcome(not error, error)
