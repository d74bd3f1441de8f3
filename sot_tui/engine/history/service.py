"""Searches and reads past conversations for dashboards, and prepares to resume them.

A log is opened only if it belongs to a listed agent, or if a search has reported it. It is read in large pages, because
each request from another machine costs a round trip.
"""

import asyncio
from time import monotonic

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import (
    LogReplacedError,
    TranscriptEntry,
    TranscriptReader,
    entry_matches_query,
)
from sot_tui.base.errors import RefusedError
from sot_tui.base.task_text import TRIAL_START
from sot_tui.engine.client import (
    CONVERSATIONS_LIMIT,
    FINISHED_TASKS_LIMIT,
    AlternativeResumeFolders,
    CommandOutcome,
    ConversationPage,
    ConversationSearchHit,
    ConversationSearchResults,
    CreateFolderForResume,
    FindAlternativeResumeFolders,
    FinishedTask,
    FinishedTaskGroup,
    FinishedTasksThisWeek,
    ListFinishedWork,
    ReadConversationPage,
    SearchConversations,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.history import finished, merge_status, search, substitute_folder
from sot_tui.history.files import TranscriptArchive
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.history.past_tasks import list_past_tasks
lazy from sot_tui.fleet.values.fleet import Fleet

ABANDONED_SECS = 10.0
"""A search is stopped when nobody has fetched its results for this long."""
_CHECK_SECS = 0.02
_LONGEST_WAIT_SECS = 1.0
"""How often a waiting request looks for new results, and when it returns without any."""
_RESULTS_PER_REPLY = 250
_THREADS = 4
ENOUGH_ENTRIES = 100
ENOUGH_CHARS = 64_000
"""A reply grows until it has this many entries or characters, since much of a log is never displayed."""
READ_SECS = 0.05
SEARCH_SECS = 0.4
"""After this time, a reply is sent with whatever it has."""


class _RunningSearch:
    """A conversation search in progress. Its background thread appends the hits to `found`."""

    def __init__(self, archive: TranscriptArchive, request: SearchConversations, pool: GrowingThreadPool) -> None:
        self.archive = archive
        self.found: list[ConversationSearchHit] = []
        self.hidden_headless = 0
        self.abandon_timer: asyncio.TimerHandle | None = None
        self.task = asyncio.create_task(pool.run(self._collect_results, request), name="sot-search")

    def _collect_results(self, request: SearchConversations) -> None:
        for hit in search.search_conversations(self.archive, request.terms, may_index=request.may_index):
            if not request.includes_headless and self.archive.is_headless_conversation(hit.file):
                self.hidden_headless += 1
                continue
            self.found.append(_convert_hit_to_found_conversation(hit))
            if len(self.found) == CONVERSATIONS_LIMIT:
                return


class HistoryService:
    """Reads and searches agents' conversation logs for dashboards, in background threads."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._search_pool = GrowingThreadPool("history", _THREADS)
        self._page_pool = GrowingThreadPool("conversation", _THREADS)
        self._searches: dict[str, _RunningSearch] = {}
        self._reported_logs: set[tuple[str, str]] = set()
        """The agent and path of every log that a search has returned."""

    def close(self) -> None:
        for search_id in tuple(self._searches):
            self._stop_search(search_id)
        self._search_pool.close()
        self._page_pool.close()

    async def read_page(self, fleet: Fleet, request: ReadConversationPage) -> ConversationPage:
        """Read a part of a conversation log.

        Raises RefusedError unless the log belongs to a listed agent or was reported by a search.
        """
        wanted = (request.agent, request.path)
        sessions = (*fleet.sessions.values(), *(row.last_session for row in fleet.rows.values()))
        is_listed = any(session and (session.agent, session.transcript) == wanted for session in sessions)
        if not (is_listed or wanted in self._reported_logs) or not logs.has_transcript_reader(request.agent):
            raise RefusedError("it is not a listed agent's conversation, or one that a search has found")
        if not 0 <= (request.position or 0) < 1 << 62 or request.line < 0:
            raise RefusedError("there is no such position in a log")
        return await self._page_pool.run(read_conversation_page, request)

    def has_search(self, search_id: str) -> bool:
        return search_id in self._searches

    def start_search(self, archive: TranscriptArchive, request: SearchConversations) -> None:
        """Start a search of past conversations, first stopping the search that `request.replaces` names."""
        self._stop_search(request.replaces)
        self._stop_search(request.search_id)
        self._searches[request.search_id] = _RunningSearch(archive, request, self._search_pool)

    async def fetch_search_results(self, search_id: str, offset: int) -> ConversationSearchResults:
        """Return a search's results from `offset` on, waiting briefly if there are none yet.

        Raises RefusedError if the search no longer exists.
        """
        loop = asyncio.get_running_loop()
        running = self._searches.get(search_id)
        if running is not None:
            if running.abandon_timer:
                running.abandon_timer.cancel()
            running.abandon_timer = loop.call_later(ABANDONED_SECS, self._stop_search, search_id)
            deadline = loop.time() + _LONGEST_WAIT_SECS
            while not running.task.done():
                await asyncio.wait([running.task], timeout=_CHECK_SECS)
                if len(running.found) > offset or loop.time() > deadline:
                    break
        if running is None or running.archive.stopped:
            raise RefusedError("the search was interrupted")
        batch = tuple(running.found[offset : offset + _RESULTS_PER_REPLY])
        self._reported_logs.update((hit.agent, hit.path) for hit in batch)
        if not running.task.done() or offset + len(batch) < len(running.found):
            return ConversationSearchResults(batch, has_more=True)
        self._stop_search(search_id)
        running.task.result()  # raises the thread's exception, if any
        warning = running.archive.describe_skipped_files()
        return ConversationSearchResults(batch, hidden_headless=running.hidden_headless, warning=warning)

    def _stop_search(self, search_id: str) -> None:
        running = self._searches.pop(search_id, None)
        if running:
            running.archive.stopped = True
            running.task.cancel()
            if running.abandon_timer:
                running.abandon_timer.cancel()

    async def list_finished_work(self, archive: TranscriptArchive, request: ListFinishedWork) -> FinishedTasksThisWeek:
        await self._core.get(OutcomeTracker).catch_up()
        with archive:
            work = await self._search_pool.run(_collect_finished_work, archive, request)
        return await self._search_pool.run(_add_past_tasks, self._core, work, request.week_start)


def _convert_hit_to_found_conversation(hit: search.ConversationHit) -> ConversationSearchHit:
    file = hit.file
    return ConversationSearchHit(
        agent=file.source.format.table.key,
        id=file.id,
        path=file.path,
        agent_folder=file.source.folder,
        modified_at=file.modified_at,
        folder=hit.folder,
        title=hit.title,
        text=hit.text,
        line=hit.line,
        at=hit.at,
    )


def _collect_finished_work(archive: TranscriptArchive, request: ListFinishedWork) -> FinishedTasksThisWeek:
    groups = finished.list_finished_turns(archive, period_starts=(request.today_start, request.week_start))
    files = {turn.hit.file.path: turn.hit.file for group in groups for turn in group.turns}
    headless = {path for path, file in files.items() if archive.is_headless_conversation(file)}
    described = []
    room = FINISHED_TASKS_LIMIT
    for group in groups:
        turns = group.turns[: max(0, room)]
        room -= len(group.turns)
        tasks = tuple(
            _convert_turn_to_finished_task(turn, is_headless=turn.hit.file.path in headless)
            for turn in turns
            if not turn.hit.text.startswith(TRIAL_START)
        )
        if tasks:
            described.append(FinishedTaskGroup(group.period, group.period == finished.TODAY, group.project, tasks))
    return FinishedTasksThisWeek(tuple(described), left_out=max(0, -room), warning=archive.describe_skipped_files())


def _add_past_tasks(core: EngineCore, work: FinishedTasksThisWeek, since: float) -> FinishedTasksThisWeek:
    tasks, damage = list_past_tasks(core.environ, core.fleet, since, core.home.clock.now())
    warning = f"What became of some tasks is unknown: {damage}" if damage else work.warning
    return work.replace(past_tasks=tasks, warning=warning)


def _convert_turn_to_finished_task(turn: finished.FinishedTurn, *, is_headless: bool) -> FinishedTask:
    return FinishedTask(
        conversation=_convert_hit_to_found_conversation(turn.hit),
        answer=turn.answer,
        ended=turn.ended,
        secs=turn.secs,
        branch=turn.branch,
        files=turn.files,
        merge_status=turn.state,
        is_saved=turn.state in {merge_status.MERGED, merge_status.COMMITTED},
        summary=turn.summary,
        is_headless=is_headless,
    )


@command_handler(ReadConversationPage, rescan=False)
async def _read_conversation_page(context: CommandContext, command: ReadConversationPage) -> ConversationPage:
    return await context.get(HistoryService).read_page(context.core.fleet, command)


@command_handler(SearchConversations, rescan=False)
async def _search_conversations(context: CommandContext, command: SearchConversations) -> ConversationSearchResults:
    if not command.offset and not context.get(HistoryService).has_search(command.search_id):
        archive = TranscriptArchive(
            context.home,
            await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid),
        )
        may_index = command.may_index and context.core.fleet.role is not EngineRole.READ_ONLY
        context.get(HistoryService).start_search(archive, command.replace(may_index=may_index))
    return await context.get(HistoryService).fetch_search_results(command.search_id, max(0, command.offset))


@command_handler(ListFinishedWork, rescan=False)
async def _list_finished_agent_tasks(context: CommandContext, command: ListFinishedWork) -> FinishedTasksThisWeek:
    archive = TranscriptArchive(
        context.home, await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)
    )
    return await context.get(HistoryService).list_finished_work(archive, command)


@command_handler(FindAlternativeResumeFolders, rescan=False)
async def _find_folders_to_resume_in(
    context: CommandContext, command: FindAlternativeResumeFolders
) -> AlternativeResumeFolders:
    _, repository = await context.in_thread(merge_status.locate_removed_worktree, command.folder)
    substitute = substitute_folder.make_substitute_folder_path(context.environ, command.past)
    way_back = await context.in_thread(explain_missing_folder, command.folder) if repository else None
    return AlternativeResumeFolders(repository, substitute, way_back=way_back or "")


@command_handler(CreateFolderForResume, rescan=False)
async def _create_folder_for_resume(context: CommandContext, command: CreateFolderForResume) -> CommandOutcome:
    await context.in_thread(substitute_folder.create_substitute_folder, context.environ, command.folder)
    return CommandOutcome(succeeded=True)


def read_conversation_page(request: ReadConversationPage) -> ConversationPage:
    """Read the requested part of a log. The caller must have checked that the path is a conversation's."""
    log = logs.open_transcript(request.agent, request.path, request.conversation)
    log.file_identity = request.file_identity
    try:
        return _read_until_page_is_full(log, request)
    except LogReplacedError:
        return ConversationPage(was_replaced=True)
    except OSError as error:
        return ConversationPage(is_missing=isinstance(error, FileNotFoundError), error=error.strerror or str(error))


def _read_until_page_is_full(log: TranscriptReader, request: ReadConversationPage) -> ConversationPage:
    """Join pages of a log until there is enough to show, a query has matched, the log ends or time is up."""
    position = log.find_line_offset(request.line) if request.line else request.position
    is_forward = request.forward and position is not None
    deadline = monotonic() + (SEARCH_SECS if request.query else READ_SECS)
    entries: list[TranscriptEntry] = []
    first = None
    while True:
        page = log.read_page_after(position or 0) if is_forward else log.read_page_before(position)
        first = first or page
        position = page.end if is_forward else page.start
        wanted = [entry for entry in page.entries if not request.query or entry_matches_query(entry, request.query)]
        entries = entries + wanted if is_forward else wanted + entries
        is_full = len(entries) >= ENOUGH_ENTRIES or sum(len(entry.text) for entry in entries) >= ENOUGH_CHARS
        has_match = request.query and entries
        if is_full or has_match or not page.has_more or monotonic() > deadline:
            start = first.start if is_forward else page.start
            end = page.end if is_forward else first.end
            return ConversationPage(tuple(entries), start, end, page.has_more, log.file_identity)
