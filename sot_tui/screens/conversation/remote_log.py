"""Reads a conversation log on another machine, without ever waiting for the network.

Pages are cached, and the next one is requested before it is needed. Reading a page that is not cached raises
`PageNotReadyError`, and the view is told when the page arrives. The cache is read in the view's worker thread;
everything else runs on the UI loop.
"""

import asyncio
import errno
import threading
from collections import deque
from collections.abc import Callable
from time import monotonic

from sot_tui.agents.transcripts.reading.entries import (
    ENTRY_KINDS,
    MESSAGE_CHARS,
    LogReplacedError,
    PageNotReadyError,
    TranscriptPage,
    TranscriptReader,
)
from sot_tui.engine.client import ConversationPage, EngineClient, ReadConversationPage
lazy from sot_tui.screens.conversation.values import Transcript

CACHED_PAGES = 16
IDLE_CHECK_SECS = 15.0
"""How often the log of an agent that seems to be idle is checked for new messages."""


class RemoteTranscriptReader(TranscriptReader):
    """Serves a conversation's pages from a cache that another machine's engine fills."""

    def __init__(self, client: EngineClient, transcript: Transcript, on_arrival: Callable[[], object]) -> None:
        self._client = client
        self._on_arrival = on_arrival
        self._log = ReadConversationPage(transcript.agent, transcript.path, transcript.id)
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._pages = deque[TranscriptPage](maxlen=CACHED_PAGES)
        self._last_page: TranscriptPage | None = None
        """The newest page that reached the end of the log."""
        self._replies: dict[ReadConversationPage, TranscriptPage] = {}
        """Replies that cannot be looked up by position, such as search results. Each is used once."""
        self._error: OSError | None = None
        self._pending: set[ReadConversationPage] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._may_have_grown = False
        self._is_closed = False
        self._expired_at = monotonic()
        self._seen_revision = client.fleet.revision

    def mark_cache_stale(self) -> None:
        """Make the next read at the end of the log fetch new messages, and retry a read that failed."""
        self._expired_at = monotonic()
        self._seen_revision = self._client.fleet.revision
        with self._lock:
            self._may_have_grown = True
            if not isinstance(self._error, LogReplacedError):
                self._error = None

    def mark_cache_stale_if_engine_changed(self) -> None:
        """Mark the cache as stale if the remote engine's state has changed, or if `IDLE_CHECK_SECS` have passed.

        Checking only then avoids constant requests over an idle connection.
        """
        if self._client.fleet.revision != self._seen_revision or monotonic() - self._expired_at > IDLE_CHECK_SECS:
            self.mark_cache_stale()

    def close(self) -> None:
        self._is_closed = True
        for task in self._tasks:
            task.cancel()

    # -- reading, in the worker thread ---------------------------------------------------------------------------------

    def read_page_before(self, position: int | None) -> TranscriptPage:
        with self._lock:
            self._raise_stored_error()
            request = self._log.replace(position=position)
            page = (
                self._take_fetched_page_or_request_it(request)
                if position is None
                else self._find_cached_page_before(position)
            )
            if page is None:
                self._schedule_page_fetch(request)
                raise PageNotReadyError
            # Request the next page before the user scrolls to it.
            if page.has_more and self._find_cached_page_before(page.start) is None:
                self._schedule_page_fetch(self._log.replace(position=page.start))
            return page

    def read_page_after(self, position: int) -> TranscriptPage:
        with self._lock:
            self._raise_stored_error()
            request = self._log.replace(position=position, forward=True)
            page = self._find_cached_page_after(position)
            if page is None:
                self._schedule_page_fetch(request)
                if self._find_cached_page_before(position) is None:  # after a jump, the lines above are needed too
                    self._schedule_page_fetch(self._log.replace(position=position))
                raise PageNotReadyError
            request = request.replace(position=page.end)
            if page.has_more and self._find_cached_page_after(page.end) is None:
                self._schedule_page_fetch(request)
            elif not page.has_more and self._may_have_grown and request not in self._pending:
                self._may_have_grown = False
                self._schedule_page_fetch(request)
            return page

    def read_next_page_for_search(self, position: int | None, direction: int, query: str) -> TranscriptPage:
        with self._lock:
            self._raise_stored_error()
            find_cached = self._find_cached_page_after if direction > 0 else self._find_cached_page_before
            cached = None if position is None else find_cached(position)
            return cached or self._take_fetched_page_or_request_it(
                self._log.replace(position=position, forward=direction > 0, query=query)
            )

    def find_line_offset(self, line: int) -> int:
        with self._lock:
            self._raise_stored_error()
            return self._take_fetched_page_or_request_it(self._log.replace(forward=True, line=line)).start

    def _find_cached_page_before(self, position: int) -> TranscriptPage | None:
        if position <= 0:
            return TranscriptPage([], 0, 0, has_more=False)
        for page in reversed(self._pages):
            if page.start < position <= page.end:
                entries = [entry for entry in page.entries if entry.key[0] < position]
                return TranscriptPage(entries, page.start, position, page.start > 0)
        return None

    def _find_cached_page_after(self, position: int) -> TranscriptPage | None:
        last = self._last_page
        covering = (page for page in reversed(self._pages) if page.start <= position < page.end)
        page = last if last and position >= last.start else next(covering, None)
        if page is None:
            return None
        entries = [entry for entry in page.entries if entry.key[0] >= position]
        if last and page is not last and page.end >= last.start:  # join them, or the view would think it is far behind
            entries = [entry for entry in entries if entry.key[0] < last.start] + last.entries
            page = last
        return TranscriptPage(entries, position, max(position, page.end), has_more=page is not last)

    def _take_fetched_page_or_request_it(self, request: ReadConversationPage) -> TranscriptPage:
        if request not in self._replies:
            self._schedule_page_fetch(request)
            raise PageNotReadyError
        return self._replies.pop(request)

    def _raise_stored_error(self) -> None:
        error = self._error
        if error:
            # A replaced log is reported once, so that the view starts again. Other errors stay until a retry.
            if isinstance(error, LogReplacedError):
                self._error = None
            raise error.with_traceback(None)

    def _schedule_page_fetch(self, request: ReadConversationPage) -> None:
        if request not in self._pending and not self._is_closed:
            self._pending.add(request)
            self._loop.call_soon_threadsafe(self._start_page_fetch_task, request)

    # -- fetching, on the UI loop --------------------------------------------------------------------------------------

    def _start_page_fetch_task(self, request: ReadConversationPage) -> None:
        if not self._is_closed:
            task = asyncio.create_task(self._fetch_page(request), name="sot-conversation-page")
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _fetch_page(self, request: ReadConversationPage) -> None:
        identity = self.file_identity
        reply = await self._client.run_command(request.replace(file_identity=identity))
        with self._lock:
            self._pending.discard(request)
            try:
                if identity in {"", self.file_identity}:  # otherwise it is about a file that has been replaced
                    self._cache_fetched_page(request, reply)
            except OSError as error:
                self._error = error
                self._last_page = None
                self.file_identity = ""
                self._pages.clear()
                self._replies.clear()
        self._on_arrival()

    def _cache_fetched_page(self, request: ReadConversationPage, reply: ConversationPage) -> None:
        page = _validate_and_extract_page(request, reply)
        if self.file_identity not in {"", reply.file_identity}:
            raise LogReplacedError
        self.file_identity = reply.file_identity
        if request.query or request.position is None:
            # Keep the three newest replies, since those of an abandoned search are never taken.
            self._replies = {**dict(list(self._replies.items())[-2:]), request: page}
        if request.query:
            return
        if page.start < page.end:
            self._pages.append(page)
        is_last = not page.has_more if request.forward else request.position is None
        if self._last_page is None or page.end > self._last_page.end or (is_last and page.end == self._last_page.end):
            self._last_page = page if is_last else None


def _validate_and_extract_page(request: ReadConversationPage, reply: ConversationPage) -> TranscriptPage:
    """Validate another machine's reply and return its page of the conversation.

    Raises OSError if the reply reports a failure, or if its positions in the log do not fit the request.
    """
    if reply.was_replaced:
        raise LogReplacedError
    if reply.error:
        raise OSError(errno.ENOENT if reply.is_missing else errno.EIO, reply.error)
    start = reply.start if request.forward or reply.has_more else 0
    end = reply.end
    if request.position is not None and request.forward:
        start = request.position
    elif request.position is not None:
        end = request.position
    if not 0 <= start <= end or (start == end and reply.has_more):
        raise OSError(errno.EIO, "its machine sent an invalid page")
    entries = (entry for entry in reply.entries if entry.kind in ENTRY_KINDS)
    shortened = [entry.replace(text=entry.text[: 2 * MESSAGE_CHARS]) for entry in entries]
    return TranscriptPage(shortened, start, end, reply.has_more)
