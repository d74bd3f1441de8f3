"""The list on the left of the messages screen. Each entry takes two rows: who is talking, and what was said."""

from collections.abc import Callable, Sequence

from textual.geometry import Region, Size

from sot_tui.comm.threads import ThreadKind, extract_first_unquoted_line
from sot_tui.screens import show
from sot_tui.screens.mail import fate
from sot_tui.screens.mail.message_rows import ASKS
from sot_tui.screens.mail.names import AddressBook, join_names
from sot_tui.screens.mail.reply import find_unsent_reply
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
lazy from sot_tui.screens.mail.thread_view import ThreadView
lazy from sot_tui.screens.mail.threads import ListedThread
lazy from sot_tui.screens.window_state import MachineState

SYMBOL_LEGEND = (
    (show.NEW, "It has messages for you that you have not seen."),
    (ASKS, "A question waits for an answer."),
    (show.UNREAD, "The agent has not read the message yet."),
    (show.READ, "Among sent or found messages: the agent has read it."),
)
_ROWS = 2
_MARGIN_CELLS = 4
"""The cursor's bar, the symbol, and a space on each side of the text."""


class ThreadListView(LineList):
    def __init__(self, get_book: Callable[[MachineState], AddressBook], page: ThreadView) -> None:
        super().__init__(self._paint_names, id="threads")
        self._get_book = get_book
        self._page = page
        self._entries: dict[str, ListedThread] = {}
        self._key_of_each_row: list[str] = []

    @property
    def selected_entry(self) -> ListedThread | None:
        return self._entries.get(self.selected_key or "")

    def show_entries(self, entries: Sequence[ListedThread]) -> None:
        self._entries = {entry.key: entry for entry in entries}
        self._key_of_each_row = [key for key in self._entries for _ in range(_ROWS)]
        self.set_line_keys(tuple(self._entries))

    @property
    def _row_keys(self) -> Sequence[str]:
        return self._key_of_each_row

    def _update_virtual_size(self) -> None:
        self.virtual_size = Size(self.size.width, len(self._row_keys))

    def _scroll_to_selection(self) -> None:
        if self._selected is not None and self.size.height:
            rows = Region(0, _ROWS * self._index_by_key[self._selected], 1, _ROWS)
            self.scroll_to_region(rows, animate=False, immediate=True, force=True)

    def _get_line_key_and_spans_at_row(self, row: int, width: int) -> tuple[str | None, tuple[StyledTextSpan, ...]]:
        if not 0 <= row < len(self._row_keys):
            return None, ()
        key = self._row_keys[row]
        paint = self._paint_preview if row % _ROWS else self._paint_names
        return key, paint(key, width, key == self._selected)

    def _paint_names(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        entry = self._entries[key]
        book = self._get_book(entry.users_machine)
        message = entry.message
        count = f" {entry.unread:,}" if entry.unread else ""
        cells = width - _MARGIN_CELLS - len(count)
        if entry.is_hit and entry.thread.kind is ThreadKind.PAIR:
            sender = book.look_up(message.sender, message.sent_at)
            names = join_names(sender, " → ", book.look_up(message.inbox, message.sent_at), cells)
        else:
            names = book.name_thread(entry.thread, cells, message.sent_at)
        return (
            StyledTextSpan("▌" if selected else " ", "bar"),
            _choose_symbol(book, entry),
            StyledTextSpan(" "),
            fit_span(names, cells, "strong" if entry.has_unshown else ""),
            StyledTextSpan(count, "count"),
        )

    def _paint_preview(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        entry = self._entries[key]
        age = f" {show.format_age(entry.message.sent_at or None, entry.users_machine.now())}"
        preview = StyledTextSpan(entry.message.preview, "second")
        draft = None if entry.is_hit else find_unsent_reply(entry.users_machine, entry.thread)
        if draft and not draft.is_editing:
            label, style = ("Not delivered", "warn") if draft.send_error else ("Draft", "waiting")
            preview = StyledTextSpan(f"{label}: {extract_first_unquoted_line(draft.text)}", style)
        return (
            StyledTextSpan("▌  " if selected else "   ", "bar"),
            fit_span(preview.text, width - _MARGIN_CELLS - len(age), preview.part),
            StyledTextSpan(age, "dim"),
        )

    def action_page_up(self) -> None:
        """Scroll the conversation, so that it can be read without leaving the list."""
        self._page.action_page_up()

    def action_page_down(self) -> None:
        self._page.action_page_down()


def _choose_symbol(book: AddressBook, entry: ListedThread) -> StyledTextSpan:
    message = entry.message
    is_to_agent = not book.is_user(message.inbox)
    if entry.is_hit:
        symbol = show.READ if message.read else show.UNREAD
        return StyledTextSpan(symbol if is_to_agent else " ", "dim")
    if entry.unread:
        return StyledTextSpan(show.NEW, "count")
    debtors = fate.list_who_owes_an_answer(book, entry.thread)
    if debtors:
        return StyledTextSpan(ASKS, "blocked" if any(map(book.is_user, debtors)) else "dim")
    is_waiting = is_to_agent and entry.thread.kind is ThreadKind.PAIR and not message.read
    return StyledTextSpan(show.UNREAD if is_waiting else " ", "dim")
