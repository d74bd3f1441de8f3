"""Screens that list messages from many inboxes: search, sent messages and threads.

Each runs one engine search over all inboxes, fetched in batches. Results appear as they arrive, and leaving the screen
cancels the search. The number of results is limited, and the title shows when the limit is reached. No message is
marked as read.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from textual import on, work
from textual.widgets import Input

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import InboxMessage, MessageKind, SearchMail
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.mail.mail import InboxScreen
from sot_tui.screens.mail.message_list import MessageListScreen
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span

if TYPE_CHECKING:
    from textual.widget import AwaitMount, Widget

    from sot_tui.screens.window_state import MachineState

MAX_RESULTS = 2000
"""Maximum number of search results."""
REPEAT_SECS = 2.0
"""Minimum interval between automatic repeats of a search when the mail changes."""
BROADCAST_WINDOW_SECS = 60.0
"""Copies of one broadcast each have their own timestamp, and are filed within this many seconds."""
DEBOUNCE_SECS = 0.25
"""Delay between the last keystroke and the search."""


class _Broadcast(NamedTuple):
    """The copies of one broadcast that have been found so far."""

    entry_key: str
    sent_at: float
    inboxes: set[str]


class MailResultsScreen(MessageListScreen):
    """Base class for screens that list the results of one mail search."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._messages: dict[str, InboxMessage] = {}
        self._progress = ""
        """Search progress for the title; empty once the search is complete."""
        self._searching = False
        self._searched_at = 0.0
        self._mail_at_search: object = None

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    def build_mail_search_command(self) -> SearchMail | None:
        """Return the search to run, or None if there is nothing to search for."""
        raise NotImplementedError

    def list_result_keys_in_display_order(self) -> list[str]:
        """Return the list keys, newest message first."""
        return sorted(self._messages, key=lambda key: _newest_first_sort_key(self._messages[key]))

    # -- searching -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Set focus at once so that no typing is lost, and start the search after the first paint."""
        self.set_initial_focus()
        self.call_after_refresh(self.load_initial_results)

    def set_initial_focus(self) -> None:
        """Focus the widget that should receive the first keys. Does nothing by default."""

    def load_initial_results(self) -> None:
        self.update_title()
        self.run_search_and_show_results()

    def refresh_on_clock_tick(self) -> None:
        """Refresh the message ages, and run a search that was postponed by the rate limit."""
        super().refresh_on_clock_tick()
        self.refresh_from_agent_snapshot()

    def action_reload(self) -> None:
        self.run_search_and_show_results()

    def refresh_from_agent_snapshot(self) -> None:
        """Repeat the search if any mail has changed."""
        changed = self.machine_state.fleet.mail is not self._mail_at_search
        if (
            self.is_open
            and changed
            and not self._searching
            and self.machine_state.now() - self._searched_at >= REPEAT_SECS
        ):
            self.run_search_and_show_results(fresh=False)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def run_search_and_show_results(self, *, fresh: bool = True) -> None:
        """Run the mail search and list its results.

        With `fresh`, results are shown as they arrive. Otherwise the old results stay until the search has finished.
        """
        self._searching = True
        self._searched_at = self.machine_state.now()
        self._mail_at_search = self.machine_state.fleet.mail
        try:
            await self._fetch_search_results_in_batches(fresh=fresh)
        finally:
            self._searching = False

    async def _fetch_search_results_in_batches(self, *, fresh: bool) -> None:
        """Repeat the search command from where the last batch ended, until it is done or `MAX_RESULTS` is reached."""
        results: dict[str, InboxMessage] = {}
        command = self.build_mail_search_command()
        if command is not None and fresh:
            self._progress = "searching …"
        if fresh:
            self._messages = results
            self._show_results()
        while command is not None:
            batch = await self.machine_state.client.run_command(command)
            results |= {_make_message_list_key(message): message for message in batch.messages}
            for note in batch.notes:
                self.machine_state.show_error(note)
            position = batch.next
            if position is None or len(results) >= MAX_RESULTS:
                self._progress = "" if position is None else f"stopped at {MAX_RESULTS:,}; add words to narrow it down"
                break
            if fresh:
                self._progress = f"{position.seen} of {position.seen + len(position.left)} inboxes …"
                self._show_results()
            command = replace(command, position=position)
        self._messages = results
        self._show_results()

    def _show_results(self) -> None:
        if not self.is_open:
            return
        self.get_cached_child("index", LineList).set_line_keys(self.list_result_keys_in_display_order())
        self.update_title()
        self.show_selected_message()

    # -- display -------------------------------------------------------------------------------------------------------

    def message_for_key(self, key: str) -> InboxMessage | None:
        return self._messages.get(key)

    def mark_cached_message_opened(self, message: InboxMessage) -> None:
        key = _make_message_list_key(message)
        cached = self._messages.get(key)
        if cached is not None and cached.mark == message.mark:
            self._messages[key] = replace(cached, opened=True)

    def show_title(self, heading: str, details: str) -> None:
        """Set the screen's title line: `heading` in bold, then `details` and the progress of the search."""
        parts = [piece for piece in (details, self._progress) if piece]
        title = show.fill_markup_template(
            " [b]$heading[/]  [$faint]$details[/]", heading=heading, details=" · ".join(parts)
        )
        self.set_widget_text("mail-title", title)

    def get_reading_pane_placeholder(self) -> str:
        return self._progress or "Nothing found"


class MailSearchScreen(MailResultsScreen):
    """Keyword search over all inboxes."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._copies: dict[str, list[str]] = {}
        """The message keys behind each list entry. A broadcast has one per inbox."""

    AUTO_FOCUS = "#search-words"
    NAME_CELLS = 34

    def build_header_widgets(self) -> list[Widget]:
        field = TextField(id="search-words", placeholder="words · from:name · to:name", compact=True, max_length=200)
        field.intercepted_keys = frozenset({"enter", "down"})
        field.key_handler = self._move_focus_to_result_list
        return [field]

    def _move_focus_to_result_list(self, _: str) -> bool:
        self.set_focus(self.get_cached_child("index", LineList))
        return True

    def set_initial_focus(self) -> None:
        self.set_focus(self.get_cached_child("search-words", TextField))

    def list_result_keys_in_display_order(self) -> list[str]:
        """Return the list keys, newest first, with all copies of a broadcast merged into one entry."""
        me = self.machine_state.fleet.operator
        self._copies = {}
        newest: dict[object, _Broadcast] = {}
        for key in super().list_result_keys_in_display_order():
            message = self._messages[key]
            entry_key = key
            if message.kind is MessageKind.BROADCAST:
                identity = (message.sender, message.chars, message.text)
                sent_at = parse_timestamp(message.at) or 0.0
                # Copies of a broadcast share no id. The same text is another broadcast if it is much older, or if this
                # inbox already has a copy.
                if (
                    identity not in newest
                    or newest[identity].sent_at - sent_at > BROADCAST_WINDOW_SECS
                    or message.inbox in newest[identity].inboxes
                ):
                    newest[identity] = _Broadcast(f"all/{key}", sent_at, set())
                entry_key, _, inboxes = newest[identity]
                inboxes.add(message.inbox)
            self._copies.setdefault(entry_key, []).append(key)
        for copies in self._copies.values():
            copies.sort(key=lambda key: self._messages[key].inbox != me)  # prefer the user's own copy
        return list(self._copies)

    def message_for_key(self, key: str) -> InboxMessage | None:
        """Return the message for a list key. For a broadcast, return one of its copies."""
        copies = self._copies.get(key)
        return self._messages.get(copies[0]) if copies else None

    def _count_broadcast_copies(self, message: InboxMessage) -> int:
        key = _make_message_list_key(message)
        return next((len(copies) for copies in self._copies.values() if key in copies), 1)

    def get_text_field_key_context(self) -> KeyContext | None:
        """Return which key bindings apply while typing: those of the search field, if it has focus."""
        return (
            KeyContext.MESSAGE_SEARCH if isinstance(self.focused, TextField) else super().get_text_field_key_context()
        )

    def action_typed(self, name: str) -> None:
        """Handle a click on a key hint while the search field has focus."""
        if name == "accept":
            self._move_focus_to_result_list(name)
        else:
            self.action_back()

    def build_mail_search_command(self) -> SearchMail | None:
        words = tuple(self.get_cached_child("search-words", Input).value.split())
        self.search_terms = tuple(word for word in words if not word.startswith(("from:", "to:")))
        return SearchMail(words) if words else None

    @on(Input.Changed, "#search-words")
    def _handle_query_change(self) -> None:
        self._search_after_delay()

    @work(group="typing", exclusive=True, exit_on_error=False)
    async def _search_after_delay(self) -> None:
        await asyncio.sleep(DEBOUNCE_SECS)
        self.run_search_and_show_results()

    def update_title(self) -> None:
        self.show_title(
            "Search all inboxes", f"{len(self._copies):,} found" if self.search_terms or self._messages else ""
        )

    def get_sender_or_recipient_label(self, message: InboxMessage) -> str:
        """Return "sender → recipient"."""
        count = self._count_broadcast_copies(message)
        if count > 1:
            return f"{super().get_sender_or_recipient_label(message)} → all ({count} inboxes)"
        return f"{super().get_sender_or_recipient_label(message)} → {self.format_address_or_you(message.inbox)}"

    def get_reading_pane_placeholder(self) -> str:
        if not self.get_cached_child("search-words", Input).value.strip():
            return "Type words to find in the text, sender, recipient or project of any message."
        return super().get_reading_pane_placeholder()

    def action_open_message(self) -> None:
        """Open the inbox that contains the selected message, with that message selected."""
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)
            self.app.push_screen(InboxScreen(self.machine_state, message.inbox, at=message.line))

    def action_search(self) -> AwaitMount | None:
        self.set_initial_focus()
        return None

    def action_back(self) -> None:
        self.dismiss()


class SingleAddressMailScreen(MailResultsScreen):
    """Base class for screens that search the mail of one address."""

    def __init__(self, machine_state: MachineState, owner: str) -> None:
        super().__init__(machine_state)
        self._owner = owner

    def mailbox_owner_handle(self) -> str:
        return self._owner

    def build_mail_search_command(self) -> SearchMail:
        """Return a search for the messages that this screen's address has received or sent."""
        return SearchMail(owner=self._owner)


class SentMessagesScreen(SingleAddressMailScreen):
    """Lists the messages sent from one address, and whether each was read."""

    def build_mail_search_command(self) -> SearchMail:
        return SearchMail(sender=self._owner)

    def update_title(self) -> None:
        unread = sum(not message.read for message in self._messages.values())
        about = f"{pluralize(len(self._messages), 'message')} · {unread:,} not read yet"
        self.show_title(f"Sent by {self.format_address_or_you(self._owner)}", about)

    def get_sender_or_recipient_label(self, message: InboxMessage) -> str:
        """Return the recipient, which this screen shows in the name column."""
        return f"→ {message.inbox}{' (all)' if message.kind is MessageKind.BROADCAST else ''}"

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return ((show.UNREAD, "Not read yet."), (show.READ, "Read."))

    def action_sent(self) -> None:
        self.dismiss()


class ThreadListScreen(SingleAddressMailScreen):
    """Lists everyone that one address has exchanged messages with, most recent first."""

    def __init__(self, machine_state: MachineState, owner: str) -> None:
        super().__init__(machine_state, owner)
        self._threads: dict[str, list[str]] = {}
        """The message keys for each peer, newest first."""

    def list_result_keys_in_display_order(self) -> list[str]:
        """Group the messages by correspondent, and return the correspondents' addresses as list keys."""
        self._threads = {}
        for key in super().list_result_keys_in_display_order():
            self._threads.setdefault(get_other_party_address(self._messages[key], self._owner), []).append(key)
        return list(self._threads)

    def message_for_key(self, key: str) -> InboxMessage | None:
        """Return the newest message exchanged with the correspondent whose address is the list key."""
        thread = self._threads.get(key)
        return self._messages.get(thread[0]) if thread else None

    def format_message_list_row(self, message: InboxMessage, width: int) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a thread's list entry: unread symbol, correspondent, message count and latest message."""
        peer = get_other_party_address(message, self._owner)
        thread = [self._messages[key] for key in self._threads.get(peer, ())]
        new = sum(item.inbox == self._owner and not item.opened for item in thread)
        _, name_span, text, *rest = super().format_message_list_row(message, width - 5)
        return (
            StyledTextSpan(show.fit_to_width(show.NEW if new else "", 2), "count"),
            fit_span(peer, show.cell_width(name_span.text), "strong" if new else ""),
            StyledTextSpan(show.align_right(f"{len(thread):,}", 5), "count" if new else "dim"),
            text,
            *rest,
        )

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return ((show.NEW, "It has unread messages."), ("a number", "How many messages were sent and received."))

    def update_title(self) -> None:
        count = len(self._threads)
        self.show_title(f"Threads with {self.format_address_or_you(self._owner)}", pluralize(count, "thread"))

    def action_open_message(self) -> None:
        peer = self.get_cached_child("index", LineList).selected_key
        if peer is None:
            return
        messages = [self._messages[key] for key in self._threads[peer]]
        self.app.push_screen(ThreadScreen(self.machine_state, self._owner, peer, messages))

    def action_threads(self) -> None:
        self.dismiss()


class ThreadScreen(SingleAddressMailScreen):
    """Lists the messages exchanged with one correspondent (the peer), newest last."""

    def __init__(self, machine_state: MachineState, owner: str, peer: str, messages: list[InboxMessage]) -> None:
        super().__init__(machine_state, owner)
        self._peer = peer
        self._messages = {_make_message_list_key(message): message for message in messages}

    def load_initial_results(self) -> None:
        """Show the messages passed to the constructor, without searching again."""
        self._searched_at = self.machine_state.now()
        self._mail_at_search = self.machine_state.fleet.mail
        self._show_results()
        index = self.get_cached_child("index", LineList)
        if index.line_keys:
            index.select_key(index.line_keys[-1])
            index.repaint()

    def list_result_keys_in_display_order(self) -> list[str]:
        """Return the keys of the messages exchanged with the peer, newest last."""
        with_peer = [
            key
            for key in super().list_result_keys_in_display_order()
            if get_other_party_address(self._messages[key], self._owner) == self._peer
        ]
        return with_peer[::-1]

    def update_title(self) -> None:
        count = len(self.get_cached_child("index", LineList).line_keys)
        self.show_title(
            f"Between {self.format_address_or_you(self._owner)} and {self.format_address_or_you(self._peer)}",
            pluralize(count, "message"),
        )

    def get_sender_or_recipient_label(self, message: InboxMessage) -> str:
        """Return the sender of a received message, or "→ peer" for a sent one."""
        return message.sender if message.inbox == self._owner else f"→ {self._peer}"

    def action_threads(self) -> None:
        self.dismiss()


def get_other_party_address(message: InboxMessage, owner: str) -> str:
    """Return the sender of a message that the address `owner` received, or the recipient of one that it sent."""
    if message.inbox != owner:
        return message.inbox
    return message.sender or "no sender"


def _make_message_list_key(message: InboxMessage) -> str:
    return f"{message.inbox}/{message.line}/{message.mark}"


def _newest_first_sort_key(message: InboxMessage) -> tuple[float, str, int]:
    return (-(parse_timestamp(message.at) or 0.0), message.inbox, -message.line)
