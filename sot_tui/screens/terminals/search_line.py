"""The line at the bottom of the pane in which the user searches an agent's terminal or conversation.

A terminal seldom holds all that its agent has said. So a search starts in the terminal, and goes on in the conversation
if it finds nothing there, or when the user moves up from the first match. The line says what was not searched.
"""

from collections.abc import Callable
from typing import Protocol

from textual import on, work
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input
lazy from textual.worker import Worker

from sot_tui.base.errors import SotError
from sot_tui.screens import show
from sot_tui.screens.conversation.values import NO_MORE_MATCHES, NOT_FOUND, SEARCHING
from sot_tui.screens.terminals.search_matches import SearchScope
from sot_tui.screens.widgets.field import TextField
lazy from sot_tui.screens.conversation.view import ConversationView
lazy from sot_tui.screens.terminals.view import TerminalView

_MAX_QUERY_CHARS = 200
_NOTHING_FOUND = {
    SearchScope.NOTHING: "Nothing to search",
    SearchScope.SCREEN: "None on this screen",
    SearchScope.RECENT_ROWS: "None in the lines that are kept",
    SearchScope.EVERYTHING: "No matches",
}


class _ViewSwitch(Protocol):
    def __call__(self, *, to_conversation: bool) -> None: ...


class PaneSearchLine(Horizontal):
    """A search field and its match count, hidden until `open` is called.

    While `can_switch_view` returns true, it searches both views, and has `switch_view` show the one with the match.
    Otherwise it searches the one that is shown.
    """

    def __init__(
        self,
        terminal: TerminalView,
        conversation: ConversationView,
        *,
        shows_conversation: Callable[[], bool],
        can_switch_view: Callable[[], bool],
        switch_view: _ViewSwitch,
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
        self._can_switch_view = can_switch_view
        self._switch_view = switch_view
        self._show_error = show_error
        self._query = ""
        self._direction = -1
        """In which direction the user last moved between matches."""
        self._terminal_search: Worker[None] | None = None

    def open(self) -> None:
        self.display = True
        self.screen.set_focus(self.field)

    def close(self) -> None:
        """Hide the line if it is open, remove the highlights, and give the focus back to the searched view."""
        if not self.display:
            return
        self.display = False
        self._query = ""
        self.workers.cancel_group(self, "search")
        has_match = self._conversation.frame.match_line is not None
        if self.field.value and not has_match:
            self._return_to_terminal()
        self.screen.set_focus(self._conversation if self._shows_conversation() else self._terminal)
        self.field.value = ""
        self._terminal.end_search()
        self._conversation.search("")

    def update_match_count(self) -> None:
        """Show the state of the search, after following up on what has changed in either view."""
        if self._query and not self._is_searching_terminal:
            if self._has_left_conversation_at_its_end():
                self._return_to_terminal()
            elif not self._shows_conversation() and self._are_terminal_results_outdated():
                self._start_search()
        self._match_count.set_content(Content.styled(f" {self._describe_state()}", "$second"))

    @property
    def _is_searching_terminal(self) -> bool:
        return self._terminal_search is not None and not self._terminal_search.is_finished

    def _has_left_conversation_at_its_end(self) -> bool:
        """Return whether the terminal's matches come next: the conversation has none, or none further down."""
        _, total = self._terminal.match_number_and_total
        if not (total and self._shows_conversation()):
            return False
        state = self._conversation.search_state
        return state == NOT_FOUND or (state == NO_MORE_MATCHES and self._direction > 0)

    def _are_terminal_results_outdated(self) -> bool:
        _, total = self._terminal.match_number_and_total
        if self._terminal.search_scope is None:
            return True
        return not total and self._terminal.is_text_on_screen(self._query)

    def _describe_state(self) -> str:
        if not self._query:
            return ""
        scope = self._terminal.search_scope
        if scope is None and self._is_searching_terminal:
            return SEARCHING
        if self._shows_conversation():
            return self._describe_state_in_conversation()
        if scope is None:
            return SEARCHING
        current, total = self._terminal.match_number_and_total
        if not total:
            return _NOTHING_FOUND[scope]
        place = " on this screen" if scope is SearchScope.SCREEN else ""
        return f"{current} of {total}{place}"

    def _describe_state_in_conversation(self) -> str:
        state = self._conversation.search_state
        if not self._can_switch_view():
            return state
        # The search may just have left the terminal, so the line says where it is now.
        if state == NO_MORE_MATCHES:
            return "No more matches in the conversation"
        return state or "In the conversation"

    def handle_search_key(self, key: str) -> bool:
        """Close the line on Escape, go to the next match on Down, and to the previous one on Up or Enter.

        Always returns True, which tells the field that the key was handled.
        """
        self._direction = 1 if key == "down" else -1
        current, total = self._terminal.match_number_and_total
        is_at_first_match = current == 1 and self._direction < 0
        may_have_earlier_text = self._terminal.search_scope is not SearchScope.EVERYTHING
        if key == "escape":
            self.close()
        elif self._shows_conversation():
            self._conversation.go_to_next_match(self._direction)
        elif not total:
            self._start_search()  # there may be new output
        elif is_at_first_match and may_have_earlier_text and self._can_switch_view():
            self._go_on_in_conversation()
        else:
            self._go_to_next_terminal_match(self._direction)
        return True

    @work(group="search", exit_on_error=False)
    async def _go_to_next_terminal_match(self, direction: int) -> None:
        await self._terminal.go_to_next_match(direction)

    @on(Input.Changed)
    def _search_for_typed_text(self, event: Input.Changed) -> None:
        if self.display:
            self._query = event.value
            self._direction = -1
            self._start_search()
            self.update_match_count()

    def _start_search(self) -> None:
        self._terminal.end_search()
        self._conversation.search(self._query)
        if self._can_switch_view() or not self._shows_conversation():
            self._terminal_search = self._search_terminal_first(self._query)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def _search_terminal_first(self, query: str) -> None:
        try:
            await self._terminal.search(query)
        except SotError as error:
            self._show_error(error.message)
        _, total = self._terminal.match_number_and_total
        if total or not query:
            self._return_to_terminal()
        elif self._can_switch_view() and not self._shows_conversation():
            self._go_on_in_conversation()

    def _go_on_in_conversation(self) -> None:
        self._switch_view(to_conversation=True)
        self._conversation.search(self._query)
        self.update_match_count()

    def _return_to_terminal(self) -> None:
        if self._shows_conversation() and self._can_switch_view():
            self._switch_view(to_conversation=False)
