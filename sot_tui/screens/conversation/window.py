"""The part of a conversation that is in memory, grouped into the blocks that are drawn."""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import groupby

from sot_tui.agents.transcripts.reading.entries import (
    CALL,
    RESULT,
    TRIED,
    TranscriptEntry,
    TranscriptPage,
    TranscriptReader,
    label_tool_call_with_outcome,
    merge_entry_versions,
)
from sot_tui.base.records import Record

EntryKey = tuple[int, int]
"""The position of an entry's record in the log, and the entry's index within that record."""

MARGIN_BLOCKS = 30
"""Number of blocks kept in memory above and below the visible ones."""
GROUP_CALLS = 100
"""Maximum tool calls per collapsed group, so that drawing one summary line never needs the whole log."""


class ConversationBlock(Record):
    """A unit of display: a message, a collapsed group of tool calls, or one call of an expanded group."""

    entry: TranscriptEntry
    group: tuple[TranscriptEntry, ...] = ()
    """The tool calls summarized in this block's first line, if any."""
    failures: int = 0
    is_open: bool = False
    result: TranscriptEntry | None = None
    is_last: bool = True
    """Whether a blank line follows this block."""


def _get_log_position(entry: TranscriptEntry) -> int:
    position, _ = entry.key
    return position


class LoadedConversationRange:
    """The part of a conversation log that is in memory. It grows by pages and is trimmed around the visible blocks."""

    def __init__(self, log: TranscriptReader) -> None:
        self.log = log
        self.blocks: list[ConversationBlock] = []
        self.has_earlier = True
        self.has_later = False
        self.unfolded = False
        self._toggled: set[EntryKey] = set()
        """Keys of the calls whose group the user has toggled away from the `unfolded` default."""
        self._entries: dict[EntryKey, TranscriptEntry] = {}
        self._start: int | None = None
        self._end: int | None = None

    def reset_to_log_position(self, position: int | None) -> None:
        """Discard the loaded entries and continue reading from a log position. None means the end of the log."""
        self._entries = {}
        self.blocks = []
        self._start = self._end = position
        self.has_earlier = position != 0
        self.has_later = position is not None

    def load_page_at_position(self, position: int) -> None:
        """Replace the loaded entries by the page that starts at a position. If reading it fails, they are kept."""
        page = self.log.read_page_after(position)
        self.reset_to_log_position(position)
        self._end = page.end
        self.has_later = page.has_more
        self._add_log_page(page)

    def is_entry_loaded(self, key: EntryKey) -> bool:
        return key in self._entries

    def load_earlier_page(self) -> None:
        """Load the page of the log that precedes the loaded entries."""
        page = self.log.read_page_before(self._start)
        self._start = page.start
        self.has_earlier = page.has_more
        if self._end is None:
            self._end = page.end
        self._add_log_page(page)

    def load_later_page(self) -> None:
        """Load the page of the log that follows the loaded entries."""
        if self._end is not None:
            page = self.log.read_page_after(self._end)
            self._end = page.end
            self.has_later = page.has_more
            self._add_log_page(page)

    def _add_log_page(self, page: TranscriptPage) -> None:
        if page.entries:
            self._entries.update((entry.key, entry) for entry in page.entries)
            self._rebuild_blocks()

    def unload_distant_entries(self, first: int, last: int) -> None:
        """Free the entries that are far outside the visible blocks, which have the indices `first` to `last`.

        Entries that come from the same log record are kept or freed together.
        """
        before = len(self._entries)
        # Trimming waits for twice the margin, so that it does not happen at every step of scrolling.
        if first > 2 * MARGIN_BLOCKS:
            start = _get_log_position(self.blocks[first - MARGIN_BLOCKS].entry)
            self._start = start
            self._entries = {key: entry for key, entry in self._entries.items() if _get_log_position(entry) >= start}
            self.has_earlier = True
        if last + 2 * MARGIN_BLOCKS < len(self.blocks):
            end = _get_log_position(self.blocks[last + MARGIN_BLOCKS].entry)
            if end > _get_log_position(self.blocks[last].entry):
                self._entries = {key: entry for key, entry in self._entries.items() if _get_log_position(entry) < end}
                self._end = end
                self.has_later = True
        if len(self._entries) != before:
            self._rebuild_blocks()

    def find_block_index_of_entry(self, key: EntryKey) -> int:
        """Return the index of the block that shows an entry."""
        return max(0, bisect_right(self.blocks, key, key=lambda block: block.entry.key) - 1)

    def set_all_tool_calls_unfolded(self, *, unfolded: bool) -> None:
        self.unfolded = unfolded
        self._toggled = set()
        self._rebuild_blocks()

    def toggle_tool_call_group(self, block: ConversationBlock) -> None:
        """Expand or collapse the group of tool calls that starts at a block."""
        keys = {call.key for call in block.group}
        self._toggled = self._toggled - keys if self._toggled & keys else self._toggled | keys
        self._rebuild_blocks()

    def _rebuild_blocks(self) -> None:
        latest: dict[object, TranscriptEntry] = {}
        for key, entry in sorted(self._entries.items()):
            # A log can hold several versions of one entry under the same id. They are shown as one.
            identity = (entry.kind, entry.id) if entry.id else key
            if identity in latest:
                latest[identity] = merge_entry_versions(latest[identity], entry)
            else:
                latest[identity] = entry
        # A result has no block of its own. It is shown with its call.
        shown = (entry for entry in latest.values() if entry.kind != RESULT)
        self.blocks = []
        for is_call, run in groupby(shown, lambda entry: entry.kind == CALL):
            entries = tuple(run)
            if is_call:
                self.blocks.extend(self._group_tool_calls(entries, latest))
            else:
                self.blocks.extend(ConversationBlock(entry) for entry in entries)

    def _group_tool_calls(
        self, calls: tuple[TranscriptEntry, ...], latest: dict[object, TranscriptEntry]
    ) -> Iterator[ConversationBlock]:
        for start in range(0, len(calls), GROUP_CALLS):
            group = calls[start : start + GROUP_CALLS]
            results = [latest.get((RESULT, call.id)) for call in group]
            group = tuple(map(label_tool_call_with_outcome, group, results, strict=False))
            failures = sum(call.verb == TRIED for call in group)
            is_toggled = any(call.key in self._toggled for call in group)
            is_open = self.unfolded != is_toggled
            if not is_open:
                yield ConversationBlock(group[0], group, failures)
                continue
            for call, result in zip(group, results, strict=True):
                yield ConversationBlock(
                    call,
                    group=group if call is group[0] else (),
                    failures=failures,
                    is_open=True,
                    result=result,
                    is_last=call is group[-1],
                )
