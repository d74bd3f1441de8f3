"""The screen that searches all past conversations. With no search terms, it lists the newest ones."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.fleet.values import EngineRole
from sot_tui.history import search
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.widgets.lines import LineSpan, NumberedKeys

if TYPE_CHECKING:
    from sot_tui.history.files import TranscriptArchive

MAX_RESULTS = 1000
_REFRESH_SECS = 0.04


class ConversationsScreen(HistoryBrowser):
    """Lists matching conversations, one per line."""

    NAME, HEADING, HINT = "conversations", "Conversations", 'Search for words, or "a phrase"'
    AUTO_FOCUS = "#search-words"

    async def load_results(self, archive: TranscriptArchive) -> None:
        """Search in a thread, and show the results as they arrive."""
        hits, terms, may_index = (
            self.hits,
            self.search_terms,
            self.window_state.fleet.stance is not EngineRole.READ_ONLY,
        )
        shows_headless = self.shows_headless

        def find() -> int:
            hidden = 0
            for hit in search.search_conversations(archive, terms, may_index=may_index):
                if not shows_headless and archive.is_headless(hit.file):
                    hidden += 1
                    continue
                hits[str(len(hits) + 1)] = hit
                if len(hits) == MAX_RESULTS:
                    break
            return hidden

        search_task = asyncio.ensure_future(asyncio.to_thread(find))
        while not search_task.done():
            await asyncio.wait([search_task], timeout=_REFRESH_SECS)
            self.result_list.show(NumberedKeys(len(hits)))
        hidden = await search_task
        count = f"the newest {MAX_RESULTS:,}" if len(hits) == MAX_RESULTS else f"{len(hits)} found, newest first"
        self.show_title(count if hits else "nothing found", hidden)
        if hits:
            return
        if hidden:
            self.show_note("Only headless runs match. Press enter, then . to show them.")
        elif terms:
            self.show_note("No message has all of these words. Try fewer.")
        else:
            self.show_note("There are no conversations of Claude Code or Codex on this machine yet.")

    def transcript_for_key(self, key: str) -> Transcript:
        """Return a conversation positioned at the match, or at its end if there are no search terms."""
        file, line = self.hits[key].file, self.hits[key].line if self.search_terms else 0
        return Transcript(file.source.format.table.key, file.path, file.id, line=line, search_terms=self.search_terms)

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[LineSpan, ...]:
        """Return the spans of a result: its age, its project, and the matching text in context."""
        hit, project_width = self.hits[key], min(20, width // 5)
        text_width = width - project_width - 9
        text = hit.text if self.search_terms else hit.title or hit.text
        if self.search_terms and text.lower().find(self.search_terms[0]) + len(self.search_terms[0]) >= text_width - 1:
            text = search.clip_around_match(text, self.search_terms, text_width, text_width // 3)
        text = show.fit_to_width(show.sanitize(text), text_width)
        start = text.lower().find(self.search_terms[0]) if self.search_terms else -1
        start, end = (start, start + len(self.search_terms[0])) if start >= 0 else (0, 0)
        return (
            LineSpan("▌" if selected else " ", "bar"),
            LineSpan(show.align_right(show.format_age(hit.file.modified_at, self.window_state.now()), 4) + " ", "dim"),
            LineSpan(
                show.fit_to_width(show.sanitize(os.path.basename(hit.folder).replace("-wt-", "/")), project_width)
                + "  ",
                "second",
            ),
            *(LineSpan(text[:start]), LineSpan(text[start:end], "count"), LineSpan(text[end:])),
        )
