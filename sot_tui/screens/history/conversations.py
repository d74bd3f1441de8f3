"""The search in all conversations. Results come as they are found; without words, the newest ones are listed."""

from __future__ import annotations

import asyncio
import os
from itertools import islice
from typing import TYPE_CHECKING

from sot_tui.agents.sessions.session import moment
from sot_tui.fleet.values import Stance
from sot_tui.history import search, wording
from sot_tui.screens import show
from sot_tui.screens.history.browser import Browser
from sot_tui.screens.widgets.lines import Numbered, Piece

if TYPE_CHECKING:
    from sot_tui.history.files import Archive

HITS_LIMIT = 1000
_SHOW_SECS = 0.04


class ConversationsScreen(Browser):
    """One line for each conversation."""

    NAME, HEADING, HINT = "conversations", "Conversations", 'Search for words, or "a phrase"'
    AUTO_FOCUS = "#search-words"

    async def fill(self, archive: Archive) -> None:
        """Search in a thread, and show what it has so far."""
        hits, words, may_index = self.hits, self.words, self.desk.fleet.stance is not Stance.READ_ONLY

        def find() -> None:
            for number, hit in enumerate(islice(search.hits(archive, words, may_index=may_index), HITS_LIMIT), 1):
                hits[str(number)] = hit

        finding = asyncio.ensure_future(asyncio.to_thread(find))
        while not finding.done():
            await asyncio.wait([finding], timeout=_SHOW_SECS)
            self.lines.show(Numbered(len(hits)))
        await finding
        self.entitle(f"the newest {HITS_LIMIT:,}" if len(hits) == HITS_LIMIT else f"{len(hits)} found, newest first")
        if not hits:
            self.entitle("nothing found")
            none = "There are no conversations of Claude Code or Codex on this machine yet."
            self.preview.open_at([("", "No message has all of these words. Try fewer." if words else none)])

    async def read(self, archive: Archive, key: str, /) -> None:
        """Show the conversation at the place that was found."""
        hit = self.hits[key]
        said = await asyncio.to_thread(search.preview, archive, hit, self.words)
        sections = [
            (one.kind and f"{wording.speaker(hit, one.kind)}  {wording.moment(moment(one.stamp))}", one.text)
            for one in said
        ]
        found = next((number for number, one in enumerate(said) if one.line >= hit.line), 0)
        self.preview.open_at(sections or [("", archive.note() or "This conversation is gone.")], found, self.words)

    def paint(self, key: str, width: int, chosen: bool) -> tuple[Piece, ...]:
        """Return age, project, and the words in their sentence."""
        hit, cells = self.hits[key], min(20, width // 5)
        room = width - cells - 9
        text = hit.text if self.words else hit.title or hit.text
        if self.words and text.lower().find(self.words[0]) + len(self.words[0]) >= room - 1:
            text = search.cut(text, self.words, room, room // 3)
        text = show.fit(show.plain(text), room)
        start = text.lower().find(self.words[0]) if self.words else -1
        start, end = (start, start + len(self.words[0])) if start >= 0 else (0, 0)
        return (
            Piece("▌" if chosen else " ", "bar"),
            Piece(show.fit_right(show.age(hit.file.written, self.desk.now()), 4) + " ", "dim"),
            Piece(show.fit(show.plain(os.path.basename(hit.folder).replace("-wt-", "/")), cells) + "  ", "second"),
            *(Piece(text[:start]), Piece(text[start:end], "count"), Piece(text[end:])),
        )
