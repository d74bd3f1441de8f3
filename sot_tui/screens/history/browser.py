"""The base class of the two history screens: a search field, a result list and a conversation preview.

Conversation logs belong to the account that runs this window, so they are read in local threads, not by the engine.
"""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING, ClassVar

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.agents.transcripts.reading.entries import NOTE, Entry
from sot_tui.comm.home import home_here
from sot_tui.history import search, wording
from sot_tui.history.files import Archive
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import OPENING, Place
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.history import resuming
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.split_view import Split
from sot_tui.screens.widgets.status_lines import KeyLine, MessageLine

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

TYPING_SECS = 0.12


class Browser(Place[None]):
    """A history screen. `terminal` is the terminal size for a resumed agent; `go_to` selects an agent in the list."""

    WHERE = Where.HISTORY
    OFFERS = True
    NAME: ClassVar[str]
    HEADING: ClassVar[str]
    HINT: ClassVar[str]

    def __init__(self, desk: Desk, terminal: tuple[int, int], go_to: Callable[[str], None]) -> None:
        super().__init__(desk)
        self.terminal, self.go_to = terminal, go_to
        self.hits: dict[str, search.Hit] = {}
        self.words: tuple[str, ...] = ()
        self.shows_headless = False
        self._is_starting = False

    def compose(self) -> ComposeResult:
        """Use the same widget ids as the message screens, to share their style sheet."""
        yield show.Words(id="mail-title")
        field = Field(id="search-words", placeholder=self.HINT, compact=True, max_length=200)
        field.keys, field.ending = frozenset({"enter", "down"}), self._leave_field
        yield field
        with Split(id="mail"):
            yield Lines(self.paint, id="index")
            with Vertical(id="letter"):
                yield show.Words(id="letter-head")
                yield ConversationView(id="letter-text")
        yield MessageLine(self.desk)
        yield KeyLine(Where.HISTORY)

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    async def fill(self, archive: Archive) -> None:
        """Search the archive for the current terms and fill the result list."""
        raise NotImplementedError

    def transcript_of(self, key: str) -> Transcript:
        """Return the transcript to preview for a result."""
        raise NotImplementedError

    def paint(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        """Return the spans of one entry in the result list."""
        raise NotImplementedError

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def lines(self) -> Lines:
        return self.piece("index", Lines)

    @property
    def preview(self) -> ConversationView:
        return self.piece("letter-text", ConversationView)

    def show_note(self, text: str) -> None:
        """Show a notice in the preview pane instead of a conversation."""
        self.preview.show(Transcript("", excerpt=(Entry(NOTE, text),)))

    def entitle(self, state: str, hidden: int = 0) -> None:
        """Show the search status and the number of hidden headless runs in the title."""
        state += f" · {show.counted(hidden, 'headless run')} hidden" if hidden else ""
        self.put("mail-title", show.ours(" [b]$name[/]  [$faint]$state[/]", name=self.HEADING, state=state))

    def on_mount(self) -> None:
        self.action_reload()

    def action_reload(self) -> None:
        self._begin(0)

    @on(Input.Changed)
    def _typed(self, event: Input.Changed) -> None:
        if (terms := search.words_in(event.value)) != self.words:
            self.words = terms
            self._begin(TYPING_SECS)

    def _begin(self, delay: float) -> None:
        self.hits = {}  # clear now, so that a quick Enter cannot resume a result of the previous search
        self.lines.show(())
        self.preview.show(None)
        self.entitle("searching …")
        self._show_selected()
        self._fill(delay)

    @work(group="fill", exclusive=True, exit_on_error=False)
    async def _fill(self, delay: float) -> None:
        await asyncio.sleep(delay)
        with Archive(self.desk.home or home_here(), os.environ) as archive:
            await self.fill(archive)
        self.desk.refuse(archive.note())

    @on(Lines.Moved)
    def _show_selected(self) -> None:
        key, head = self.lines.selected or "", Content("")
        if hit := self.hits.get(key):
            agent, now = hit.file.source.format.table.name, " · open now" * bool(resuming.open_in(self.desk, hit))
            template = "[b]$agent[/]$now [$faint]$id[/]\n[$second]$folder[/]"
            head = show.ours(template, agent=agent, now=now, id=hit.file.id, folder=wording.path(hit.folder)[-200:])
        self.put("letter-head", head)
        if key:
            self.preview.show(self.transcript_of(key))

    # -- actions -------------------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        if reason := super().why_not(name):
            return reason
        if name in {"take_up", "fork", "copy"} and self.lines.selected not in self.hits:
            return "Select a conversation first"
        if name in {"take_up", "fork"} and self._is_starting:
            return "Starting …"
        return "You are there already" if name == self.NAME else ""

    def typing(self) -> Where | None:
        """Use the text-entry keys while the search field has focus."""
        return Where.WORDS if isinstance(self.focused, Field) else None

    def on_descendant_focus(self) -> None:
        """Let the preview fill a narrow screen while it has focus."""
        self.piece("mail", Split).set_class(self.focused is self.preview, "reading")

    def _leave_field(self, _key: str) -> bool:
        self.action_pane_left()
        return True

    def action_typed(self, name: str) -> None:
        """Handle a click on a key hint while the search field has focus."""
        (self.action_pane_left if name == "keep" else self.action_back)()

    def action_search(self) -> None:
        self.set_focus(self.piece("search-words", Field))

    def action_pane_left(self) -> None:
        self.piece("mail", Split).remove_class("reading")
        self.set_focus(self.lines)

    def action_pane_right(self) -> None:
        self.set_focus(self.preview)

    def action_back(self) -> None:
        """Move from the preview to the results, or from the results back to the agent list."""
        (self.action_pane_left if self.focused is self.preview else self.dismiss)()

    def action_finished(self) -> None:
        """Switch between the conversations screen and the finished work screen."""
        self.dismiss()
        self.desk.open.history(self.terminal, self.go_to, finished=self.NAME != "finished")

    action_conversations = action_finished

    def action_headless(self) -> None:
        """Show or hide headless runs, which were started by scripts."""
        self.shows_headless = not self.shows_headless
        self._begin(0)

    def action_tool_calls(self) -> None:
        self.preview.toggle_tool_calls()

    def on_text_selected(self) -> None:
        """Copy the text selected with the mouse in the preview."""
        if text := self.preview.selected_text:
            self.app.copy_to_clipboard(text)
            self.desk.tell(show.copied(show.counted(len(text), "character")))

    def action_copy(self) -> None:
        """Copy the selected conversation's id."""
        conversation = self.hits[self.lines.selected or ""].file.id
        self.app.copy_to_clipboard(conversation)
        self.desk.tell(show.copied(conversation))

    @on(Lines.Opened)
    async def _opened(self) -> None:
        await self.action_act("take_up")

    def action_fork(self) -> None:
        self.action_take_up(fork=True)

    def action_take_up(self, *, fork: bool = False) -> None:
        """Resume or fork the selected conversation. The app owns the worker, so it outlives this screen."""
        self._is_starting = True
        hit = self.hits[self.lines.selected or ""]
        self.app.run_worker(self._start(hit, fork=fork), group=OPENING, exit_on_error=False)

    async def _start(self, hit: search.Hit, *, fork: bool) -> None:
        try:
            if (key := await resuming.start(self, hit, self.terminal, fork=fork)) and self.is_open:
                self.go_to(key)
        finally:
            self._is_starting = False
            self.show_keys()
