"""The pane beside the list: the selected agent's header, its terminal or conversation, and its question.

A question is shown once. A request that came through a hook or server replaces the agent's own dialog, except in a
terminal that the user has entered. Any other dialog stays as the agent drew it if it fits, and is rewrapped if not. The
divider is thick beside a question only once all of it has been on the screen.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, ClassVar

from textual import on, work
from textual.containers import Horizontal
from textual.content import Content
from textual.message import Message
from textual.widgets import Input

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import OpenMail
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import MAIL, State
from sot_tui.screens import actions, show
from sot_tui.screens.conversation.values import transcript_of
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.requests import questions, rows
from sot_tui.screens.requests.view import RequestView
from sot_tui.screens.terminal import question
from sot_tui.screens.terminal.view import TerminalView
from sot_tui.screens.widgets.field import Field

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.binding import BindingType

    from sot_tui.engine.client import Letter
    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Request
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.requests.questions import Question
    from sot_tui.screens.terminal.question import OnScreen
    from sot_tui.wake.terminal import Screen

LAST_LETTERS = 4
_KNOWN_ROWS = LAST_LETTERS + 6
"""Enough for most agents, so that moving the cursor causes no new layout."""


class Asked(NamedTuple):
    """The question that the pane shows, and whether the user could read all of it."""

    question: Question | None = None
    in_sight: bool = False
    """Whether it is on the screen, and every row of it has been."""

    @property
    def request(self) -> Request | None:
        """The question's request. None for a dialog that is answered by keys."""
        return self.question.request if self.question else None


class Pane(Horizontal):
    """Shows the selected agent's terminal or conversation, and its open question."""

    BLANK = True
    BINDINGS: ClassVar[list[BindingType]] = [*actions.bindings(actions.Where.ROW, "screen.")]

    class Changed(Message):
        """Posted when the question changes, or the terminal connects or disconnects."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(id="pane")
        self._desk = desk
        self.view = TerminalView(desk.client, id="terminal")
        self.conversation = ConversationView(id="conversation")
        self.view.can_focus = self.conversation.can_focus = self.conversation.display = False
        self.shows_conversation = False
        self._prefers_conversation = False
        """Whether the user has switched the pane from terminals to conversations."""
        self._scrolled_back = ""
        """The handle whose conversation is shown only because its terminal has no scrollback."""
        self._watched = False
        self.searched = Field(id="row-words", compact=True, select_on_focus=False, max_length=200)
        self.searched.keys, self.searched.ending = frozenset({"escape", "enter", "up", "down"}), self.search_key
        self._words = {name: show.Words(id=name) for name in ("divider", "card", "known", "panel", "row-found")}
        self._search_line = Horizontal(self.searched, self._words["row-found"], id="row-search")
        self.searched.placeholder = "Search"
        self.request_view = RequestView(id="ask")
        self._further_requests = 0
        self._keys_by_row: dict[int, str] = {}
        """The options of the agent's own dialog, by their row in the window."""
        self._terminal_rows: int | None = None
        """The terminal's maximum height, which keeps the extra answers directly below the agent's own dialog."""
        self.asked = Asked()
        self.asked_at = 0.0
        """Monotonic time at which the shown question last changed."""
        self._line: Line | None = None
        self._instead = Content("")
        self._read: tuple[Screen | None, OnScreen | None] = (None, None)
        self._letters: tuple[str, tuple[Letter, ...]] = ("", ())
        self._letters_for: object = None
        self._told: object = None
        self._divided: object = None

    def compose(self) -> ComposeResult:
        labels = self._words
        yield labels["divider"]
        views = (labels["known"], self.view, self.conversation)
        yield show.Covered(labels["card"], *views, self.request_view, self._search_line, labels["panel"])

    def on_mount(self) -> None:
        """Redraw after every layout change, since that can hide or reveal part of a question."""
        self.screen.screen_layout_refresh_signal.subscribe(self, lambda _: self._draw())

    def show(self, line: Line | None, placeholder: Content, *, watched: bool) -> None:
        """Show an agent, or `placeholder` if there is none. Its terminal is followed only while `watched`."""
        self._line, self._instead, self._watched = line, placeholder, watched
        self.view.follow(rules.row_of(self._desk.fleet, line.one) if line and watched else None)
        self._choose_view()
        if any(session.transcript and not session.row for session in self._desk.fleet.sessions.values()):
            self.conversation.preload()

    # -- terminal or conversation --------------------------------------------------------------------------------------

    @property
    def body(self) -> TerminalView | ConversationView:
        """The view that is shown now: the terminal or the conversation."""
        return self.conversation if self.shows_conversation else self.view

    @property
    def is_scrolled(self) -> bool:
        """Whether the user has scrolled away from the end."""
        if self.shows_conversation:
            return bool(self._scrolled_back) or not self.conversation.frame.at_end
        return bool(self.view.looks_back)

    def go_to_end(self) -> None:
        """Scroll to the end, and return to the terminal if scrolling had switched to the conversation."""
        self.body.action_last()
        if self._scrolled_back:
            self.switch_view(to_conversation=False)

    def switch_view(self, *, to_conversation: bool) -> None:
        """Choose whether agents' conversations or their terminals are shown."""
        self.close_search()
        self._prefers_conversation, self._scrolled_back = to_conversation, ""
        self._choose_view()

    @on(TerminalView.NoScrollback)
    def _scroll_in_conversation(self, event: TerminalView.NoScrollback) -> None:
        if self._line and not self.shows_conversation:
            self._scrolled_back = self._line.one.handle
            self._choose_view()
        self.conversation.step(event.lines)

    @on(ConversationView.ScrolledPastEnd)
    def _scroll_back_to_terminal(self) -> None:
        if self._scrolled_back:
            self.go_to_end()

    def _choose_view(self) -> None:
        fleet, line = self._desk.fleet, self._line
        transcript = transcript_of(fleet, line)
        if line is None or line.one.handle != self._scrolled_back or self.view.typing:
            self._scrolled_back = ""
        if line and transcript and rules.row_of(fleet, line.one):
            # A dialog that only keys can answer is read on the terminal itself.
            has_dialog = line.state is State.BLOCKED and not rules.answerable(fleet, line.one, self._desk.now())
            self.view.has_conversation = not (self.view.typing or has_dialog)
            may_replace = self.view.has_conversation or (self.has_class("entered") and not self.view.typing)
            transcript = transcript if may_replace and (self._prefers_conversation or self._scrolled_back) else None
        else:
            self.view.has_conversation = False
        self.shows_conversation = transcript is not None
        is_growing = line is not None and line.state is State.WORKING
        self.conversation.show(transcript if self._watched else None, is_growing=is_growing)
        self._draw()

    @on(TerminalView.Changed)
    @on(ConversationView.Changed)
    @on(RequestView.Scrolled)
    def _draw(self) -> None:
        if not self.is_attached or not self.view.is_attached:
            return
        fleet, now, line, view = self._desk.fleet, self._desk.now(), self._line, self.view
        width = max(20, self._words["card"].size.width)
        option_rows, terminal_rows = self._keys_by_row, self._terminal_rows
        asked, marked = self._show_question(line, width)
        if self._terminal_rows != terminal_rows:
            view.styles.max_height = self._terminal_rows
        if self._keys_by_row != option_rows:
            self.request_view.moved_at = monotonic()
        placeholder = self._instead
        has_body = self.shows_conversation or view.screen_shown or view.is_opening or view.is_live
        if line is not None and not asked.request and not has_body:
            reason = view.not_live.sentence if view.not_live else ""
            placeholder = Content("\n").join([wording.known(fleet, line, now, reason), self._messages(line, width)])
        self._put("known", placeholder)
        if placeholder:  # otherwise every change of an age would repaint the whole pane
            needed = placeholder.get_height({}, max(1, self._words["card"].size.width - 1)) + 1
            self._words["known"].styles.max_height = max(needed, _KNOWN_ROWS)
        git = self._desk.git
        git_details = git.card(line) if git and line else ()
        header = wording.card(fleet, line, now, self._facts(asked), width, git_details) if line else Content("")
        self._words["card"].say(header)
        if self._words["panel"].display:

            def messages(cells: int) -> Content:
                return self._messages(line, cells) if line and not placeholder else Content("")

            self._words["panel"].say(git.panel(line, width, messages) if git and line else messages(width))
        current, hits = view.found
        search_status = f" {current} of {hits}" if hits else " No matches" if self.searched.value else ""
        if self.shows_conversation:
            search_status = f" {self.conversation.frame.search_state}"
        self._words["row-found"].say(Content.styled(search_status, "$second"))
        self._show_divider(marked if asked.in_sight else range(0))
        if asked != self.asked:
            self.asked, self.asked_at = asked, monotonic()
        if self._told != (state := (asked, view.is_live, view.is_opening, self.shows_conversation)):
            self._told = state
            self.post_message(self.Changed())

    def _put(self, name: str, content: Content) -> None:
        self._words[name].display = bool(content)
        self._words[name].say(content)

    def _facts(self, asked: Asked) -> str:
        view, snapshot = self.view, self.view.snapshot
        if self.shows_conversation:
            return "" if self.conversation.frame.at_end else "more below ↓"
        if snapshot is None or not view.display:
            return "last screen" if view.not_live and view.not_live.screen else ""
        if asked.request and view.typing:
            return "its question is in the list"
        if view.looks_back:
            return f"{show.counted(view.looks_back, 'line')} back"
        if snapshot.lag:
            return f"{max(1, snapshot.lag >> 10)} KiB behind"
        return "wider than this view" if snapshot.screen.columns > view.size.width + 1 > 1 else ""

    # -- the question --------------------------------------------------------------------------------------------------

    def _show_question(self, line: Line | None, width: int) -> tuple[Asked, range]:
        """Show an agent's question. Return it, and the window rows that it occupies."""
        fleet, now, view, entered = self._desk.fleet, self._desk.now(), self.view, self.has_class("entered")
        request, dialog = self._questions(line)
        self._keys_by_row, self._terminal_rows = {}, None
        if line and self.shows_conversation:
            return self._ask_below_conversation(line, request, width)
        self.conversation.display = False
        has_terminal = entered or view.screen_shown is not None or view.is_opening or view.is_live
        if request and not entered:
            is_mail = request.request is not None and request.request.door == MAIL
            view.display = has_terminal and (dialog is not None or is_mail) and self._leaves_room(request, width)
            view.end_at(dialog.rows.start if dialog else None)
            return self._present(request, width)
        view.display = has_terminal
        if dialog and not view.typing:
            return self._show_dialog(dialog, width)
        view.end_at(None)
        is_watching = view.screen_shown and not view.typing
        self.request_view.note(wording.below_terminal(fleet, line, now) if line and is_watching else Content(""))
        # A hook may hold a request that the agent does not draw.
        return Asked(None if dialog else request), range(0)

    def _show_dialog(self, dialog: OnScreen, width: int) -> tuple[Asked, range]:
        """Show a dialog that only keys can answer."""
        view, asked = self.view, dialog.question
        footer = rows.footer_rows(asked, width)
        room = self._room() - len(footer)
        is_cut = asked.dialog is not None and asked.dialog.cut
        if not (is_cut or self.has_class("entered")) and (dialog.columns > width or len(dialog.rows) > room):
            view.display = self._leaves_room(asked, width)
            view.end_at(dialog.rows.start)
            return self._present(asked, width)
        view.end_at(dialog.rows.stop)
        self._terminal_rows = dialog.rows.stop
        self.request_view.present_footer(footer)
        shown = view.lines_of(dialog.rows, dialog.columns)
        if shown:
            self._keys_by_row = {shown.start + row - dialog.rows.start: key for row, key in dialog.keys_by_row.items()}
        return Asked(asked, self._is_on_screen() and bool(shown) and not is_cut), shown

    def _ask_below_conversation(self, line: Line, request: Question | None, width: int) -> tuple[Asked, range]:
        fleet, now, note = self._desk.fleet, self._desk.now(), self.request_view.note
        self.view.display = False
        self.conversation.display = self.has_class("entered") or not request or self._leaves_room(request, width, 1)
        if request:
            return self._present(request, width, gap=int(self._leaves_room(request, width, 1)))
        if line.state is State.BLOCKED:
            asks = show.words(wording.summary(fleet, line, now), "$state-blocked")
            note(asks + "\n" + show.words(wording.how_to_answer(fleet, line, now), "$second"))
        elif rules.row_of(fleet, line.one) or line.state is not State.ENDED:
            note(wording.below_terminal(fleet, line, now))
        else:
            note(show.words(wording.status(fleet, line, now)))
        return Asked(), range(0)

    def _questions(self, line: Line | None) -> tuple[Question | None, OnScreen | None]:
        """Return an agent's first open request, and the dialog on its screen."""
        if line is None or line.state is not State.BLOCKED:
            return None, None
        waiting = rules.answerable(self._desk.fleet, line.one, self._desk.now())
        self._further_requests = max(0, len(waiting) - 1)
        if not waiting:
            return None, None if self.view.typing else self._on_screen()
        request = questions.of_request(waiting[0])
        if waiting[0].door == MAIL:  # it blocks nothing in the terminal
            return None if self.has_class("entered") else request, None
        return request, self._on_screen()

    def _room(self) -> int:
        """Return the number of rows between the header and the bottom panel."""
        panel = self._words["panel"]
        return self.size.height - 1 - (panel.outer_size.height if panel.display else 0)

    def _leaves_room(self, asked: Question, width: int, gap: int = 0) -> bool:
        return self.request_view.rows_needed(asked, width) + gap < self._room()

    def _present(self, asked: Question, width: int, gap: int = 0) -> tuple[Asked, range]:
        view = self.request_view
        view.present(asked, width, self._room() - gap, self._desk.ticks.of(asked), self._further_requests, gap=gap)
        if (is_on_screen := self._is_on_screen()) and self._watched and self.screen.is_active:
            view.mark_seen()
        return Asked(asked, is_on_screen and view.all_seen), view.region.line_range

    def _is_on_screen(self) -> bool:
        view = self.request_view
        return self.display and view.is_laid_out and self.region.contains_region(view.region)

    @on(TerminalView.Clicked)
    def _answer_by_click(self, event: TerminalView.Clicked) -> None:
        """A click on an option of the agent's own dialog answers. Any other click enters the terminal."""
        key = self._keys_by_row.get(event.screen_row)
        if key and event.on_text and not self.view.typing:
            event.stop()
            self.app.call_later(self.app.run_action, f"act('answer', '{key}')", self.screen)

    def _on_screen(self) -> OnScreen | None:
        screen = self.view.screen_shown if self.view.is_live else None
        if screen is not self._read[0]:
            self._read = (screen, screen and question.on_screen(screen))
        return self._read[1]

    def _show_divider(self, marked: range) -> None:
        beside = self.has_class("beside")
        thin = ("│", "$primary") if self.has_class("entered") else ("│" if beside else " ", "$foreground 20%")
        thick = ("┃" if beside else "▌", "$state-blocked")
        if self._divided != (state := (thin, thick, marked, self.region.line_range)):
            self._divided = state
            cells = (Content.styled(*(thick if row in marked else thin)) for row in self.region.line_range)
            self._words["divider"].say(Content("\n").join(cells))

    # -- recent messages -----------------------------------------------------------------------------------------------

    def _messages(self, line: Line, width: int) -> Content:
        """Return an agent's latest messages. They are reloaded when the agent or its mail changes."""
        handle, mail = line.one.handle, self._desk.fleet.mail_of(line.one.handle)
        if self.display and not line.one.label and self._letters_for != (handle, mail):
            self._letters_for = (handle, mail)
            self._read_letters(handle)
        return wording.messages(self._letters[1] if self._letters[0] == handle else (), self._desk.now(), width)

    @work(group="letters", exclusive=True, exit_on_error=False)
    async def _read_letters(self, handle: str) -> None:
        self._letters = (handle, (await self._desk.client.do(OpenMail(handle, newest=LAST_LETTERS))).letters)
        self._draw()

    # -- searching -----------------------------------------------------------------------------------------------------

    def open_search(self) -> None:
        self._search_line.display = True
        self.screen.set_focus(self.searched)

    def close_search(self) -> None:
        if self._search_line.display:
            self.screen.set_focus(self.body)
            self._search_line.display = False
            self.searched.value = ""
            self.view.end_search()
            self.conversation.search("")

    def search_key(self, key: str) -> bool:
        """Handle a key in the search field: Escape closes it, and the others move between matches."""
        if key == "escape":
            self.close_search()
        elif self.shows_conversation:
            self.conversation.next_match(1 if key == "down" else -1)
        else:
            self._go_on(1 if key == "down" else -1)
        return True

    @work(group="search", exit_on_error=False)
    async def _go_on(self, direction: int) -> None:
        await self.view.next_hit(direction)

    @on(Input.Changed)
    def _words_changed(self, event: Input.Changed) -> None:
        if self.shows_conversation:
            self.conversation.search(event.value)
        else:
            self._search(event.value)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def _search(self, query: str) -> None:
        try:
            await self.view.search(query)
        except SotError as error:
            self._desk.refuse(error.sentence)
