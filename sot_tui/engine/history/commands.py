"""Handlers of the commands that read conversations and prepare to resume them."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from sot_tui.engine.client import (
    AlternativeResumeFolders,
    CommandOutcome,
    ConversationPage,
    ConversationSearchResults,
    CreateFolderForResume,
    FindAlternativeResumeFolders,
    FinishedTasksThisWeek,
    ListFinishedWork,
    ReadConversationPage,
    SearchConversations,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.history.service import HistoryService
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.fleet.values import EngineRole
from sot_tui.history import merge_status, substitute_folder
from sot_tui.history.files import TranscriptArchive


@command_handler(ReadConversationPage, rescan=False)
async def _read_conversation_page(context: CommandContext, command: ReadConversationPage) -> ConversationPage:
    return await context.get(HistoryService).read_page(context.core.fleet, command)


@command_handler(SearchConversations, rescan=False)
async def _search_conversations(context: CommandContext, command: SearchConversations) -> ConversationSearchResults:
    if not command.offset and not context.get(HistoryService).has_search(command.search_id):
        archive = TranscriptArchive(
            context.home, await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.asker)
        )
        may_index = command.may_index and context.core.fleet.stance is not EngineRole.READ_ONLY
        context.get(HistoryService).start_search(archive, replace(command, may_index=may_index))
    return await context.get(HistoryService).fetch_search_results(command.search_id, max(0, command.offset))


@command_handler(ListFinishedWork, rescan=False)
async def _list_finished_agent_tasks(context: CommandContext, command: ListFinishedWork) -> FinishedTasksThisWeek:
    archive = TranscriptArchive(
        context.home, await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.asker)
    )
    return await context.get(HistoryService).list_finished_work(archive, command)


@command_handler(FindAlternativeResumeFolders, rescan=False)
async def _find_folders_to_resume_in(
    context: CommandContext, command: FindAlternativeResumeFolders
) -> AlternativeResumeFolders:
    _, repository = await context.in_thread(partial(merge_status.locate_removed_worktree, command.folder))
    return AlternativeResumeFolders(
        repository, substitute_folder.make_substitute_folder_path(context.environ, command.past)
    )


@command_handler(CreateFolderForResume, rescan=False)
async def _create_folder_for_resume(context: CommandContext, command: CreateFolderForResume) -> CommandOutcome:
    await context.in_thread(partial(substitute_folder.create_substitute_folder, context.environ, command.folder))
    return CommandOutcome(good=True)
