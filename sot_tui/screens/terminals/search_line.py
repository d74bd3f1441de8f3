"""The line at the bottom of the pane in which the user searches an agent's terminal or conversation."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input

from sot_tui.base.errors import SotError
from sot_tui.screens import show
from sot_tui.screens.widgets.field import TextField

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.conversation.view import ConversationView
    from sot_tui.screens.terminals.view import TerminalView

_MAX_QUERY_CHARS = 200


class PaneSearchLine(Horizontal):
    """A search field and its match count, hidden until `open` is called.

    It searches the conversation while `shows_conversation` returns true, and otherwise the terminal.
    """

    def __init__(
        self,
        terminal: TerminalView,
        conversation: ConversationView,
        *,
        shows_conversation: Callable[[], bool],
        show_error: Callable[[str], None],
    ) -> None:
        field = TextField(id="row-words", compact=True, select_on_focus=False, max_length=_MAX_QUERY_CHARS)
        field.intercepted_keys = frozenset({"escape", "enter", "up", "down"})
        field.key_handler = self.handle_search_key
        field.placeholder = "Search"
        match_count = show.SanitizedTextWidget(id="row-found")
        super().__init__(field, match_count, id="row-search")
        self.field = field
        self._match_count = match_count
        self._terminal = terminal
        self._conversation = conversation
        self._shows_conversation = shows_conversation
        self._show_error = show_error

    def open(self) -> None:
        self.display = True
        self.screen.set_focus(self.field)

    def close(self) -> None:
        """Hide the line if it is open, remove the highlights, and give the focus back to the searched view."""
        if not self.display:
            return
        searched_view = self._conversation if self._shows_conversation() else self._terminal
        self.screen.set_focus(searched_view)
        self.display = False
        self.field.value = ""
        self._terminal.end_search()
        self._conversation.search("")

    def update_match_count(self) -> None:
        self._match_count.set_content(Content.styled(self._format_match_count(), "$second"))

    def _format_match_count(self) -> str:
        if self._shows_conversation():
            return f" {self._conversation.frame.search_state}"
        current, total = self._terminal.match_number_and_total
        if total:
            return f" {current} of {total}"
        return " No matches" if self.field.value else ""

    def handle_search_key(self, key: str) -> bool:
        """Close the line on Escape, go to the next match on Down, and to the previous one on Up or Enter.

        Always returns True, which tells the field that the key was handled.
        """
        direction = 1 if key == "down" else -1
        if key == "escape":
            self.close()
        elif self._shows_conversation():
            self._conversation.go_to_next_match(direction)
        else:
            self._go_to_next_terminal_match(direction)
        return True

    @work(group="search", exit_on_error=False)
    async def _go_to_next_terminal_match(self, direction: int) -> None:
        await self._terminal.go_to_next_match(direction)

    @on(Input.Changed)
    def _search_for_typed_text(self, event: Input.Changed) -> None:
        if self._shows_conversation():
            self._conversation.search(event.value)
        else:
            self._search_terminal(event.value)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def _search_terminal(self, query: str) -> None:
        try:
            await self._terminal.search(query)
        except SotError as error:
            self._show_error(error.message)
