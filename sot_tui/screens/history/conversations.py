"""The screen that searches all past conversations. With no search terms, it lists the newest ones."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.fleet.values import Stance
from sot_tui.history import search
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history.browser import Browser
from sot_tui.screens.widgets.lines import Numbered, Piece

if TYPE_CHECKING:
    from sot_tui.history.files import Archive

HITS_LIMIT = 1000
_SHOW_SECS = 0.04


class ConversationsScreen(Browser):
    """Lists matching conversations, one per line."""

    NAME, HEADING, HINT = "conversations", "Conversations", 'Search for words, or "a phrase"'
    AUTO_FOCUS = "#search-words"

    async def fill(self, archive: Archive) -> None:
        """Search in a thread, and show the results as they arrive."""
        hits, terms, may_index = self.hits, self.words, self.desk.fleet.stance is not Stance.READ_ONLY
        shows_headless = self.shows_headless

        def find() -> int:
            hidden = 0
            for hit in search.hits(archive, terms, may_index=may_index):
                if not shows_headless and archive.is_headless(hit.file):
                    hidden += 1
                    continue
                hits[str(len(hits) + 1)] = hit
                if len(hits) == HITS_LIMIT:
                    break
            return hidden

        search_task = asyncio.ensure_future(asyncio.to_thread(find))
        while not search_task.done():
            await asyncio.wait([search_task], timeout=_SHOW_SECS)
            self.lines.show(Numbered(len(hits)))
        hidden = await search_task
        count = f"the newest {HITS_LIMIT:,}" if len(hits) == HITS_LIMIT else f"{len(hits)} found, newest first"
        self.entitle(count if hits else "nothing found", hidden)
        if hits:
            return
        if hidden:
            self.show_note("Only headless runs match. Press enter, then . to show them.")
        elif terms:
            self.show_note("No message has all of these words. Try fewer.")
        else:
            self.show_note("There are no conversations of Claude Code or Codex on this machine yet.")

    def transcript_of(self, key: str) -> Transcript:
        """Return a conversation positioned at the match, or at its end if there are no search terms."""
        file, line = self.hits[key].file, self.hits[key].line if self.words else 0
        return Transcript(file.source.format.table.key, file.path, file.id, line=line, words=self.words)

    def paint(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        """Return the spans of a result: its age, its project, and the matching text in context."""
        hit, project_width = self.hits[key], min(20, width // 5)
        text_width = width - project_width - 9
        text = hit.text if self.words else hit.title or hit.text
        if self.words and text.lower().find(self.words[0]) + len(self.words[0]) >= text_width - 1:
            text = search.cut(text, self.words, text_width, text_width // 3)
        text = show.fit(show.plain(text), text_width)
        start = text.lower().find(self.words[0]) if self.words else -1
        start, end = (start, start + len(self.words[0])) if start >= 0 else (0, 0)
        return (
            Piece("▌" if selected else " ", "bar"),
            Piece(show.fit_right(show.age(hit.file.written, self.desk.now()), 4) + " ", "dim"),
            Piece(
                show.fit(show.plain(os.path.basename(hit.folder).replace("-wt-", "/")), project_width) + "  ", "second"
            ),
            *(Piece(text[:start]), Piece(text[start:end], "count"), Piece(text[end:])),
        )
