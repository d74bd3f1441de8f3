"""Scrolls and searches an agent's conversation log, and renders the lines that are visible in the dashboard.

Only the visible part is loaded, so a huge log scrolls as fast as a small one. The scroll position is stored as a block
(one message, or a group of tool calls) and a line offset within it. Searches must read the whole log, so they run in
small steps. Calls may block, and run in a worker thread. While data is being fetched from another machine, the previous
lines stay on screen.
"""

from collections.abc import Callable, Generator
from functools import partial
from time import monotonic

lazy from textual.strip import Strip

from sot_tui.agents.transcripts.reading import format_check, logs
from sot_tui.agents.transcripts.reading.entries import (
    ANSWER,
    NOTE,
    InMemoryTranscript,
    LogReplacedError,
    PageNotReadyError,
    TranscriptEntry,
    TranscriptReader,
    entry_matches_query,
    normalize_for_search,
)
from sot_tui.screens.conversation.rendering import BLANK, EntryRenderer
from sot_tui.screens.conversation.values import (
    NO_MORE_MATCHES,
    NOT_FOUND,
    NOT_SEARCHED,
    SEARCHING,
    RenderOptions,
    Transcript,
    VisibleConversationLines,
)
from sot_tui.screens.conversation.window import ConversationBlock, EntryKey, LoadedConversationRange

SLICE_SECS = 0.04
"""Time budget for one frame. When it runs out, a partial frame is returned."""
EMPTY_NOTICE = "Nothing has been said yet."
UNKNOWN_FORMAT_NOTICE = "The conversation cannot be shown, because its log has an unknown format."

type _Steps[T] = Generator[bool, None, T]
"""Work that is done in small steps. It yields whether it is waiting for a page from another machine."""


def _retry_until_page_is_ready[T](read: Callable[[], T]) -> _Steps[T]:
    while True:
        try:
            return read()
        except PageNotReadyError:
            yield True


def _open_local_log(transcript: Transcript) -> TranscriptReader:
    if transcript.path and transcript.remote_client is None:
        return logs.open_transcript(transcript.agent, transcript.path, transcript.id)
    return InMemoryTranscript(transcript.excerpt)


class ConversationDocument:
    """The scroll position, search state and rendered lines of one open conversation."""

    def __init__(self, transcript: Transcript, options: RenderOptions, remote: TranscriptReader | None = None) -> None:
        """Open a conversation. If its log is on another machine, pass the reader for that log as `remote`."""
        self._transcript = transcript
        self._options = options
        self._window = LoadedConversationRange(remote or _open_local_log(transcript))
        self._last_frame: VisibleConversationLines | None = None
        self._renderer = EntryRenderer(options, transcript.agent_display_name)
        self._rendered: dict[ConversationBlock, list[Strip]] = {}
        self._is_following = True
        self._key: EntryKey = (0, 0)
        self._offset = 0
        self._visible: list[tuple[ConversationBlock, int]] = []
        """For each visible line, its block and its index within that block."""
        self._search_terms = transcript.search_terms
        self._query = ""
        self._match: tuple[EntryKey, int] | None = None
        self._search_state = ""
        self._task: _Steps[None] | None = self._scroll_to_initial_line() if transcript.line else None
        """The jump or search in progress: a generator that yields after each page of the log."""
        self._deadline = 0.0
        self._opening = self._task
        """The task that finds the initial line. Nothing is drawn until it ends, because drawing would move the window.
        """
        if not transcript.path:
            self.go_to_start()

    # -- commands ------------------------------------------------------------------------------------------------------

    def set_render_options(self, options: RenderOptions) -> None:
        """Apply a new size or theme, and discard the rendered lines if they are affected."""
        if (options.width, options.styles) != (self._options.width, self._options.styles):
            self._renderer = EntryRenderer(options, self._transcript.agent_display_name)
            self._rendered = {}
        self._options = options

    def scroll(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        if self._is_following and lines < 0:
            self.render_frame()
            if self._window.blocks:
                self._is_following = False
        self._offset += lines

    def go_to_start(self) -> None:
        self._window.reset_to_log_position(0)
        self._is_following = False
        self._key = (0, 0)
        self._offset = 0
        self._cancel_task()

    def go_to_end(self) -> None:
        """Scroll to the last message, and follow new messages as they arrive."""
        if self._window.has_later:
            self._window.reset_to_log_position(None)
        self._is_following = True
        self._cancel_task()

    def _cancel_task(self) -> None:
        if self._task is not None:
            self._task = None
            self._search_state = ""

    def set_all_tool_calls_unfolded(self, *, unfolded: bool) -> None:
        self._window.set_all_tool_calls_unfolded(unfolded=unfolded)

    def toggle_tool_calls_at_line(self, y: int) -> None:
        """Expand or collapse the group of tool calls whose summary is on visible line `y`."""
        if y >= len(self._visible):
            return
        block, line_in_block = self._visible[y]
        if block.group and line_in_block == 0:
            self._window.toggle_tool_call_group(block)
            self._is_following = False

    # -- searching -----------------------------------------------------------------------------------------------------

    def search(self, query: str) -> None:
        """Go to the last match in the whole conversation. An empty query ends the search."""
        self._query = normalize_for_search(query)
        self._match = None
        self._task = None
        self._search_state = ""
        self._search_terms = (self._query,) if self._query else ()
        self.go_to_next_match(-1)

    def go_to_next_match(self, direction: int) -> None:
        """Scroll to the next search match if `direction` is 1, or to the previous one if it is -1."""
        if self._query and self._task is None:
            # Without a match to go on from, the whole log is searched from its end.
            self._task = self._find_next_match(direction if self._match else -1)
            self._search_state = SEARCHING

    def _find_next_match(self, direction: int) -> _Steps[None]:
        log = self._window.log
        key, line = self._match or (None, 0)
        if key is None:
            page = yield from _retry_until_page_is_ready(partial(log.read_next_page_for_search, None, -1, self._query))
        else:
            # Look for a further match in the current entry before moving on to other entries.
            yield from self._ensure_entry_loaded(key)
            further = [y for y in self._find_lines_matching_search(key)[::direction] if (y - line) * direction > 0]
            if further:
                self._show_match(key, further[0])
                return
            page = yield from _retry_until_page_is_ready(partial(log.read_page_after, key[0]))
        while True:
            for entry in page.entries[::direction]:
                is_further = key is None or (entry.key > key if direction > 0 else entry.key < key)
                if (
                    is_further
                    and entry_matches_query(entry, self._query)
                    and (yield from self._show_entry(entry, direction))
                ):
                    return
            if not (page.has_more if direction > 0 else page.start > 0):
                break
            yield False
            position = page.end if direction > 0 else page.start
            page = yield from _retry_until_page_is_ready(
                partial(log.read_next_page_for_search, position, direction, self._query)
            )
        self._search_state = NO_MORE_MATCHES if self._match else NOT_FOUND

    def _show_entry(self, entry: TranscriptEntry, direction: int) -> _Steps[bool]:
        """Scroll to the search match in a conversation entry. Return False if the entry is hidden as a duplicate."""
        yield from self._ensure_entry_loaded(entry.key)
        block = self._get_block_containing_entry(entry.key)
        if block.group and not block.is_open:
            self._window.toggle_tool_call_group(block)
        if self._get_block_containing_entry(entry.key).entry.key != entry.key:
            return False
        self._show_match(entry.key, self._find_lines_matching_search(entry.key)[::direction][0])
        return True

    def _scroll_to_initial_line(self) -> _Steps[None]:
        window = self._window
        position = yield from _retry_until_page_is_ready(partial(window.log.find_line_offset, self._transcript.line))
        window.reset_to_log_position(position)
        while window.has_later and not window.blocks:
            yield from _retry_until_page_is_ready(window.load_later_page)
            yield False
        if window.blocks:
            key = window.blocks[0].entry.key
            self._show_match(key, self._find_lines_matching_search(key)[0])

    def _ensure_entry_loaded(self, key: EntryKey) -> _Steps[None]:
        if not self._window.is_entry_loaded(key):
            yield from _retry_until_page_is_ready(partial(self._window.load_page_at_position, key[0]))
            self._is_following = False
            self._key = key
            self._offset = 0
            self._visible = []
        if not self._window.blocks:
            raise LogReplacedError

    def _get_block_containing_entry(self, key: EntryKey) -> ConversationBlock:
        return self._window.blocks[self._window.find_block_index_of_entry(key)]

    def _find_lines_matching_search(self, key: EntryKey) -> list[int]:
        """Return the indices of a block's lines that match the search.

        A phrase that wraps across lines is located by its first word.
        """
        block = self._get_block_containing_entry(key)
        texts = list(enumerate(normalize_for_search(line.text) for line in self._render_block(block)))
        has_heading = bool(block.group) or not (block.is_open or block.entry.kind == NOTE)
        if has_heading:
            texts = texts[1:]
        for needle in (*self._search_terms[:1], *" ".join(self._search_terms).split()[:1]):
            lines = [y for y, text in texts if needle in text]
            if lines:
                return lines
        return [0]

    def _show_match(self, key: EntryKey, line: int) -> None:
        self._match = (key, line)
        self._search_state = ""
        if not any(block.entry.key == key and y == line for block, y in self._visible):
            self._is_following = False
            self._key = key
            self._offset = line - self._options.height // 2

    # -- drawing -------------------------------------------------------------------------------------------------------

    def render_frame(self) -> VisibleConversationLines:
        """Load new log entries, continue any search, and return the visible lines."""
        self._deadline = monotonic() + SLICE_SECS
        try:
            self._last_frame = self._build_frame_or_error_notice()
        except PageNotReadyError:
            frame = self._last_frame or self._build_frame_showing_only_notice("Loading …")
            return frame.replace(search_state=self._search_state, is_partial=False)
        return self._last_frame

    def _build_frame_or_error_notice(self) -> VisibleConversationLines:
        try:
            return self._build_visible_frame()
        except OSError as error:
            self._window.reset_to_log_position(None)
            self._is_following = True
            self._task = None
            self._match = None
            self._visible = []
            self._search_state = NOT_SEARCHED if self._query else ""
            if isinstance(error, LogReplacedError):
                return VisibleConversationLines(search_state=self._search_state, is_partial=True)
            if isinstance(error, FileNotFoundError):
                return self._build_frame_showing_only_notice("Its log is missing.")
            return self._build_frame_showing_only_notice(f"Its log cannot be read: {error.strerror}.")

    def _build_visible_frame(self) -> VisibleConversationLines:
        window = self._window
        height = self._options.height
        is_waiting: bool | None = False
        while self._task is not None and not is_waiting and monotonic() < self._deadline:
            # None means that the task has finished.
            is_waiting = next(self._task, None)
            if is_waiting is None:
                self._task = None
        if self._task is not None and self._task is self._opening:
            if is_waiting:
                raise PageNotReadyError
            return VisibleConversationLines(is_partial=True)
        if self._is_following:
            window.load_later_page()
            if window.has_later:  # so much was appended that it is quicker to start at the end again
                window.reset_to_log_position(None)
        elif not window.has_later:
            window.load_later_page()
        is_complete = self._is_following or self._fill_viewport(height)
        # Scrolling down to the last line resumes following new messages.
        if not self._is_following and is_complete and len(self._visible) <= height and not window.has_later:
            self._is_following = True
        if self._is_following:
            is_complete = self._fill_viewport_from_end(height)
        is_partial = not is_complete or (self._task is not None and not is_waiting)
        if not window.blocks:
            return (
                VisibleConversationLines(search_state=self._search_state, is_partial=True)
                if is_partial
                else self._build_frame_showing_only_notice(self._explain_lack_of_messages())
            )
        del self._visible[height:]
        lines = tuple(self._render_block(block)[y] for block, y in self._visible)
        if is_complete:
            self._evict_offscreen_blocks()
        positions = [(block.entry.key, y) for block, y in self._visible]
        match_line = positions.index(self._match) if self._query and self._match in positions else None
        answer = next((block.entry.text for block, _ in reversed(self._visible) if block.entry.kind == ANSWER), "")
        return VisibleConversationLines(
            lines, self._is_following, answer, self._search_terms, match_line, self._search_state, is_partial
        )

    def _explain_lack_of_messages(self) -> str:
        transcript = self._transcript
        is_unknown = transcript.has_unknown_format
        if transcript.remote_client is None:  # the engine checks only running agents, and only every few seconds
            is_unknown = format_check.has_unknown_format(transcript.agent, transcript.path)
        return UNKNOWN_FORMAT_NOTICE if is_unknown else EMPTY_NOTICE

    def _build_frame_showing_only_notice(self, text: str) -> VisibleConversationLines:
        state = NOT_SEARCHED if self._query and text == UNKNOWN_FORMAT_NOTICE else self._search_state
        return VisibleConversationLines(
            tuple(self._renderer.render_message(TranscriptEntry(NOTE, text))), search_state=state
        )

    def _render_block(self, block: ConversationBlock) -> list[Strip]:
        """Return a block's lines, cached: a group's summary and an unfolded tool call, or else a message."""
        if block not in self._rendered:
            lines = []
            if block.group:
                lines.append(self._renderer.render_call_summary(block.group, block.failures, is_open=block.is_open))
            if block.is_open:
                lines += self._renderer.render_tool_call(block.entry, block.result)
            if not lines:
                lines = self._renderer.render_message(block.entry)
            if block.is_last:
                lines = [*lines, BLANK]
            self._rendered[block] = lines
        return self._rendered[block]

    def _fill_viewport_from_end(self, height: int) -> bool:
        """Fill the viewport so that the log's last line is at the bottom. Return False if time ran out."""
        window = self._window
        while not window.blocks and window.has_earlier:
            window.load_earlier_page()
            if not window.blocks and monotonic() > self._deadline:
                return False
        if not window.blocks:
            self._visible = []
            return True
        last = window.blocks[-1]
        self._key = last.entry.key
        self._offset = len(self._render_block(last)) - 1 - height
        return self._fill_viewport(height, load_later=False)

    def _fill_viewport(self, height: int, *, load_later: bool = True) -> bool:
        """Load pages of the conversation until the viewport is full. Return False if the frame's time limit ran out.

        One extra line is kept if the conversation continues below the viewport.
        """
        window = self._window
        while True:
            index, offset, self._visible = self._resolve_scroll_position()
            needs_earlier = offset < 0 and window.has_earlier
            needs_later = load_later and len(self._visible) <= height
            if needs_earlier or (needs_later and window.has_later):
                if monotonic() > self._deadline:
                    return False
                if needs_earlier:
                    window.load_earlier_page()
                else:
                    window.load_later_page()
                continue
            if window.blocks:
                self._key = window.blocks[index].entry.key
                self._offset = max(0, offset)
            return True

    def _resolve_scroll_position(self) -> tuple[int, int, list[tuple[ConversationBlock, int]]]:
        """Work out what is visible at the current scroll position.

        Return the index of the top block, the number of its lines that are scrolled past, and a (block, line index)
        pair for each visible line. One extra pair follows if there is more below.
        """
        blocks = self._window.blocks
        index = self._window.find_block_index_of_entry(self._key)
        offset = self._offset
        while offset < 0 and index > 0:
            index -= 1
            offset += len(self._render_block(blocks[index]))
        while index < len(blocks) - 1 and offset >= len(self._render_block(blocks[index])):
            offset -= len(self._render_block(blocks[index]))
            index += 1
        lines: list[tuple[ConversationBlock, int]] = []
        for number in range(index, len(blocks)):
            block = blocks[number]
            first = max(0, offset) if number == index else 0
            count = len(self._render_block(block))
            if number == len(blocks) - 1:
                count -= 1  # no empty line after the last block
            lines += [(block, y) for y in range(first, min(count, first + self._options.height + 1 - len(lines)))]
            if len(lines) > self._options.height:
                break
        return index, offset, lines

    def _evict_offscreen_blocks(self) -> None:
        window = self._window
        if self._visible:
            first_block, _ = self._visible[0]
            last_block, _ = self._visible[-1]
            window.unload_distant_entries(
                window.find_block_index_of_entry(first_block.entry.key),
                window.find_block_index_of_entry(last_block.entry.key),
            )
        self._rendered = {block: self._rendered[block] for block in window.blocks if block in self._rendered}
