"""What both screens of the past have: words to look for, results, the selected one to read, and keys to take it up.

The conversations belong to this window's account, so threads of its own read them and no engine is asked.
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
    """`terminal` is the size that an agent starts with; `go_to` selects a line in the list of agents."""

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
        """Lay it out as the messages are, whose style sheet it shares."""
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

    # -- what each screen knows ----------------------------------------------------------------------------------------

    async def fill(self, archive: Archive) -> None:
        """Find and list what fits the words."""
        raise NotImplementedError

    def transcript_of(self, key: str) -> Transcript:
        """Return what the preview shows for a result."""
        raise NotImplementedError

    def paint(self, key: str, width: int, chosen: bool) -> tuple[Piece, ...]:
        """Return one line of the results."""
        raise NotImplementedError

    # -- showing -------------------------------------------------------------------------------------------------------

    @property
    def lines(self) -> Lines:
        """Return the results."""
        return self.piece("index", Lines)

    @property
    def preview(self) -> ConversationView:
        """Return the conversation beside them."""
        return self.piece("letter-text", ConversationView)

    def show_note(self, text: str) -> None:
        """Show a sentence in place of a conversation."""
        self.preview.show(Transcript("", excerpt=(Entry(NOTE, text),)))

    def entitle(self, state: str, hidden: int = 0) -> None:
        """Say how much was found, and how many headless runs are hidden."""
        state += f" · {show.counted(hidden, 'headless run')} hidden" if hidden else ""
        self.put("mail-title", show.ours(" [b]$name[/]  [$faint]$state[/]", name=self.HEADING, state=state))

    def on_mount(self) -> None:
        """Begin."""
        self.action_reload()

    def action_reload(self) -> None:
        """Look again."""
        self._begin(0)

    @on(Input.Changed)
    def _typed(self, event: Input.Changed) -> None:
        if (words := search.words_in(event.value)) != self.words:
            self.words = words
            self._begin(TYPING_SECS)

    def _begin(self, pause: float) -> None:
        self.hits = {}  # at once: a quick Enter must not take up a result of other words
        self.lines.show(())
        self.preview.show(None)
        self.entitle("searching …")
        self._show_selected()
        self._fill(pause)

    @work(group="fill", exclusive=True, exit_on_error=False)
    async def _fill(self, pause: float) -> None:
        await asyncio.sleep(pause)
        with Archive(self.desk.home or home_here(), os.environ) as archive:
            await self.fill(archive)
        self.desk.refuse(archive.note())

    @on(Lines.Moved)
    def _show_selected(self) -> None:
        key, head = self.lines.selected or "", Content("")
        if hit := self.hits.get(key):
            agent, now = hit.file.source.format.table.name, " · open now" * bool(resuming.open_in(self.desk, hit))
            form = "[b]$agent[/]$now [$faint]$id[/]\n[$second]$folder[/]"
            head = show.ours(form, agent=agent, now=now, id=hit.file.id, folder=wording.path(hit.folder)[-200:])
        self.put("letter-head", head)
        if key:
            self.preview.show(self.transcript_of(key))

    # -- what a person does --------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        """Return why an action can do nothing now."""
        if why := super().why_not(name):
            return why
        if name in {"take_up", "fork", "copy"} and self.lines.selected not in self.hits:
            return "Select a conversation first"
        if name in {"take_up", "fork"} and self._is_starting:
            return "Starting …"
        return "You are there already" if name == self.NAME else ""

    def typing(self) -> Where | None:
        """Return that words are typed, while they are."""
        return Where.WORDS if isinstance(self.focused, Field) else None

    def on_descendant_focus(self) -> None:
        """Give a narrow screen to the preview while it is read."""
        self.piece("mail", Split).set_class(self.focused is self.preview, "reading")

    def _leave_field(self, _key: str) -> bool:
        self.action_pane_left()
        return True

    def action_typed(self, name: str) -> None:
        """End the typing by a click on the key line."""
        (self.action_pane_left if name == "keep" else self.action_back)()

    def action_search(self) -> None:
        """Type other words."""
        self.set_focus(self.piece("search-words", Field))

    def action_pane_left(self) -> None:
        """Go to the results."""
        self.piece("mail", Split).remove_class("reading")
        self.set_focus(self.lines)

    def action_pane_right(self) -> None:
        """Go to the preview."""
        self.set_focus(self.preview)

    def action_back(self) -> None:
        """Go from the preview to the results, and from there to the list of agents."""
        (self.action_pane_left if self.focused is self.preview else self.dismiss)()

    def action_finished(self) -> None:
        """Change to the other of the two screens."""
        self.dismiss()
        self.desk.open.history(self.terminal, self.go_to, finished=self.NAME != "finished")

    action_conversations = action_finished

    def action_headless(self) -> None:
        """Show or hide the runs that scripts have started."""
        self.shows_headless = not self.shows_headless
        self._begin(0)

    def action_tool_calls(self) -> None:
        """Unfold or fold the tool calls in the preview."""
        self.preview.toggle_tool_calls()

    def on_text_selected(self) -> None:
        """Copy what the mouse has selected in the preview."""
        if text := self.preview.selected_text:
            self.app.copy_to_clipboard(text)
            self.desk.tell(show.copied(show.counted(len(text), "character")))

    def action_copy(self) -> None:
        """Copy the id."""
        conversation = self.hits[self.lines.selected or ""].file.id
        self.app.copy_to_clipboard(conversation)
        self.desk.tell(show.copied(conversation))

    @on(Lines.Opened)
    async def _opened(self) -> None:
        await self.action_act("take_up")

    def action_fork(self) -> None:
        """Go on in a copy."""
        self.action_take_up(fork=True)

    def action_take_up(self, *, fork: bool = False) -> None:
        """Go on in the conversation. The worker is the app's: closing this screen must not stop a start halfway."""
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
