"""What the view and its worker thread exchange. Importing this loads no Markdown parser."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.transcripts.reading import logs
from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet import state as rules

if TYPE_CHECKING:
    from collections.abc import Mapping

    from rich.style import Style
    from textual.strip import Strip

    from sot_tui.agents.transcripts.reading.entries import Entry
    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Fleet


class Transcript(NamedTuple):
    """A conversation to show, and where to open it."""

    agent: str
    path: str = ""
    id: str = ""
    excerpt: tuple[Entry, ...] = ()
    """Shown from its top, in place of a file."""
    line: int = 0
    """The line of the file at which to open it; 0 for its end."""
    words: tuple[str, ...] = ()
    """Lowercase words to highlight."""

    @property
    def speaker(self) -> str:
        """Return the name that stands above its answers."""
        return catalog.table_of(self.agent).name


def transcript_of(fleet: Fleet, line: Line | None) -> Transcript | None:
    """Return the conversation of a line, if its agent keeps a log that we can read."""
    session = rules.session_of(fleet, line.one) if line else None
    if session is None or not session.transcript or not logs.is_readable(session.agent):
        return None
    return Transcript(session.agent, session.transcript, session.id)


class Look(NamedTuple):
    """The size and styles that a conversation is rendered for."""

    width: int
    height: int
    styles: Mapping[str, Style]


class Frame(NamedTuple):
    """The lines that are visible."""

    lines: tuple[Strip, ...] = ()
    at_end: bool = True
    answer: str = ""
    """The Markdown source of the lowest answer among them."""
    words: tuple[str, ...] = ()
    match_line: int | None = None
    """Which of the lines has the current match of a search."""
    search_state: str = ""
    is_partial: bool = False
    """Time ran out before it was complete, so another frame should be requested."""
