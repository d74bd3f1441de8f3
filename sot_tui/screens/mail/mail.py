"""The inbox screen: all messages to one address, with a reading pane.

Viewing the user's own inbox marks it as read. The new messages are listed first, and only then is the inbox's stored
cursor moved past exactly those bytes (docs/reference/protocol.md). Viewing any other inbox marks nothing as read, and
the title says so.

The list has an entry for every message, but at first only the newest are loaded. Older ones load when they scroll into
view, so an inbox of 100,000 messages opens as fast as one of ten.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from textual import work

from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import InboxMessage, MarkMessageBatchRead, MessageKind, MessagePage, ReadInbox
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM
from sot_tui.screens.mail import compose
from sot_tui.screens.mail.message_list import MessageListScreen
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys

if TYPE_CHECKING:
    from textual.widget import AwaitMount

    from sot_tui.screens.window_state import MachineState

RETRY_SECS = 2.0
"""Delay before retrying a locked inbox; the same as the engine's tick."""
PAGE_SIZE = 256
"""Messages loaded per request: a few screenfuls."""
MAX_CACHED_MESSAGES = 20_000
"""Maximum messages kept in memory. Those far from the selection are dropped and reloaded on demand."""


class InboxScreen(MessageListScreen):
    """Lists the messages in one inbox, newest last.

    `then` is the machine and the address of an agent's inbox, to which the key for messages leads on.
    """

    def __init__(
        self, machine_state: MachineState, handle: str, *, at: int = 0, then: tuple[MachineState, str] | None = None
    ) -> None:
        super().__init__(machine_state)
        self.handle = handle
        self._then = then
        self._initial_line = at
        """The line to select initially, or 0 to choose one from the unread messages."""
        self._has_loaded = False
        self._page = MessagePage(handle)
        self._messages: dict[int, InboxMessage] = {}
        self._missing: set[int] = set()
        self._fetching = False
        self._unavailable: set[int] = set()
        """Lines that were requested but not returned. They are requested again after the next reload."""
        self._listed_up_to = 0
        self._counts_at_load: object = None

    @property
    def is_users_own_inbox(self) -> bool:
        return self.handle == self.machine_state.fleet.operator

    @property
    def _should_mark_viewed_messages_read(self) -> bool:
        """Whether viewing this inbox marks its messages as read, by advancing its read cursor."""
        return self.is_users_own_inbox and self.machine_state.fleet.is_host

    def mailbox_owner_handle(self) -> str:
        return self.handle

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        """Return the legend of status symbols: new or opened in the user's inbox, read or unread in an agent's."""
        yours = super().get_symbol_legend()[:2]
        others = super().get_symbol_legend()[2:]
        return yours if self.is_users_own_inbox else others

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "messages" and self._then:
            return ""
        if name == "next_unread":
            return "" if self._list_unopened_message_lines() else "You have no unread messages here"
        return "" if name == "pane_left" else super().explain_why_action_unavailable(name)

    def action_messages(self) -> None:
        if self._then:
            self.mark_opened_if_shown_long_enough()
            self.app.switch_screen(InboxScreen(*self._then))

    def action_compose(self) -> AwaitMount:
        """Start a new message. In an agent's inbox it is addressed to that agent."""
        if self.is_users_own_inbox:
            return super().action_compose()
        return self.app.push_screen(compose.make_compose_dialog_for_address(self.machine_state, self.handle))

    def action_pane_left(self) -> None:
        """Move focus from the reading pane to the message list. If the list has focus already, close the inbox."""
        if self.get_cached_child("index", LineList).has_focus:
            self.dismiss()
        else:
            super().action_pane_left()

    # -- loading -------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self.update_title()
        self.watch(self.get_cached_child("index", LineList), "scroll_y", self.update_title, init=False)
        # Wait for layout: the list needs its size before it can scroll to the end.
        self.call_after_refresh(self._load_inbox)

    def refresh_from_agent_snapshot(self) -> None:
        """Reload the inbox when its message counts change."""
        if self.is_open and self._counts_at_load not in {None, self.machine_state.fleet.get_mail(self.handle)}:
            self._load_inbox()

    def action_reload(self) -> None:
        self._load_inbox()

    @work(group="read", exclusive=True, exit_on_error=False)
    async def _load_inbox(self) -> None:
        self._counts_at_load = self.machine_state.fleet.get_mail(self.handle)
        page = await self.machine_state.client.run_command(
            ReadInbox(self.handle, PAGE_SIZE, self._should_mark_viewed_messages_read)
        )
        if page.busy:
            # A locked inbox is retried, never skipped. The list and the cursor stay as they are.
            self.machine_state.show_error(" ".join(page.notes) or "The inbox is busy; trying again in a moment")
            self.set_timer(RETRY_SECS, self._load_inbox)
            return
        if page.error and self._page.total:
            self.machine_state.show_error(page.error)  # keep the current list: unreadable does not mean empty
            return
        self._show_message_page(page)
        for note in page.notes:
            self.machine_state.show_error(note)
        if page.batch:
            self.call_after_refresh(self._advance_read_cursor, page)

    @work(group="listed", exit_on_error=False)
    async def _advance_read_cursor(self, page: MessagePage) -> None:
        """Mark a page of messages as read, by moving the inbox's stored cursor past them.

        Call this only after all of those messages have been shown in the list.
        """
        outcome = await self.machine_state.client.run_command(MarkMessageBatchRead(page.batch))
        self.machine_state.show_command_result(outcome)
        if outcome.succeeded and page.handle == self.handle:
            self._listed_up_to = page.total
            self.show_selected_message()

    # -- message list --------------------------------------------------------------------------------------------------

    def _show_message_page(self, page: MessagePage) -> None:
        if not self.is_open:
            return
        self._unavailable.clear()
        cached = self._messages
        if page.total < self._page.total or any(
            message.line in cached and cached[message.line].mark != message.mark for message in page.messages
        ):
            cached.clear()  # the inbox was truncated or replaced
            self._listed_up_to = 0
        self._page = page
        self._has_loaded = True
        self._cache_message_page(page)
        index = self.get_cached_child("index", LineList)
        index.set_line_keys(LineNumberKeys(page.total), first=str(self._choose_initially_selected_line(page)))
        self.update_title()
        self.show_selected_message()

    def _choose_initially_selected_line(self, page: MessagePage) -> int:
        """Return the line that the caller asked for, else the first new message, else the last message."""
        if self._initial_line:
            return min(self._initial_line, page.total)
        new = [
            message for message in page.messages if not (message.opened if self.is_users_own_inbox else message.read)
        ]
        if len(new) == len(page.messages) < page.total:
            return page.total  # the whole page is new, so the first new message may be earlier: start at the end
        unopened = self._list_unopened_message_lines()
        if unopened:
            return unopened[0]  # direct messages take priority over broadcasts
        return new[0].line if new else page.total

    def _list_unopened_message_lines(self) -> list[int]:
        """Return the inbox line numbers of the known direct messages that the user has not opened."""
        if not self.is_users_own_inbox:
            return []
        cached = self._messages
        not_loaded = {line for line in self._page.waiting if line not in cached}
        loaded = {
            line for line, message in cached.items() if message.kind is MessageKind.DIRECTED and not message.opened
        }
        return sorted(not_loaded | loaded)

    def _describe_offscreen_unread(self) -> str:
        """Describe how many unopened messages are above and below the visible lines, or return "" if none are."""
        index = self.get_cached_child("index", LineList)
        top = index.scroll_offset.y
        lines = self._list_unopened_message_lines() if self._has_loaded else []
        above = sum(line <= top for line in lines)
        below = sum(line > top + index.size.height for line in lines)
        if above and below:
            return f"{above} unread above, {below} below"
        if above:
            return f"{above} unread above"
        return f"{below} unread below" if below else ""

    def action_next_unread(self) -> None:
        """Select the user's next unopened message, wrapping around at the end."""
        index = self.get_cached_child("index", LineList)
        lines = self._list_unopened_message_lines()
        current = int(index.selected_key or 0)
        index.select_key(str(next((line for line in lines if line > current), lines[0])))
        self.focus_message_list()
        index.repaint()
        self.update_title()

    def _cache_message_page(self, page: MessagePage) -> None:
        self._messages |= {message.line: message for message in page.messages}
        if len(self._messages) > MAX_CACHED_MESSAGES:
            selected = int(self.get_cached_child("index", LineList).selected_key or 0)
            near = sorted(self._messages, key=lambda line: abs(line - selected))[: MAX_CACHED_MESSAGES // 2]
            self._messages = {line: self._messages[line] for line in near}

    def message_for_key(self, key: str) -> InboxMessage | None:
        """Return the message for a list key. If it is not loaded, schedule loading it and return None."""
        line = int(key)
        message = self._messages.get(line)
        if message is None and line not in self._unavailable:
            if not self._missing:
                self.call_later(self._fetch_missing_messages)
            self._missing.add(line)
        return message

    @work(group="older", exit_on_error=False)
    async def _fetch_missing_messages(self) -> None:
        """Load the missing visible messages, one page at a time, newest first."""
        if self._fetching or not self.is_open:
            return
        await self._fetch_visible_page()

    async def _fetch_visible_page(self) -> None:
        index = self.get_cached_child("index", LineList)
        top = index.scroll_offset.y
        # After fast scrolling, most of the requested lines are no longer visible.
        self._missing.intersection_update(range(top + 1, top + index.size.height + 1))
        if not self._missing:
            return
        self._fetching = True
        try:
            last = max(self._missing)
            # The page also takes some newer messages, in case the user scrolls back down.
            before = min(self._page.total, last + PAGE_SIZE // 4) + 1
            page = await self.machine_state.client.run_command(ReadInbox(self.handle, PAGE_SIZE, before=before))
        finally:
            self._fetching = False
        if not self.is_open or page.handle != self.handle:
            return
        self._cache_message_page(page)
        if page.error:
            self.machine_state.show_error(page.error)
        if last not in self._messages:
            self._unavailable.add(last)
        self._missing.clear()
        index.repaint()  # painting requests any lines that are still missing
        self.show_selected_message()

    # -- display -------------------------------------------------------------------------------------------------------

    def update_title(self) -> None:
        """Show whose inbox this is, its size or state, and how many unread messages are out of sight."""
        count = pluralize(self._page.total, "message")
        if self._page.error:
            state = "unreadable"
        elif self._has_loaded:
            state = ""
        else:
            state = "loading …"
        unread_note = "" if self._should_mark_viewed_messages_read else "they stay unread"
        if self.is_users_own_inbox:
            heading = "Your inbox" if state else f"{count} in your inbox"
            details = [state, unread_note]
        elif self.size.width < MEDIUM_FROM:
            heading = f"Messages to {self.handle}"
            details = [state or unread_note]
        else:
            heading = f"Messages to {self.handle}"
            details = [state or count, f"{unread_note} for the agent"]
        title = show.fill_markup_template(
            " [b]$heading[/]  [$faint]$details[/]", heading=heading, details=" · ".join(filter(None, details))
        )
        offscreen = self._describe_offscreen_unread()
        if offscreen:
            badge = show.fill_markup_template(
                " [b $accent]● $away[/]  [$faint]$key[/]",
                away=offscreen,
                key=key_label_for("next_unread", KeyContext.MESSAGES),
            )
            # If both do not fit, the count of unread messages replaces the title.
            title = badge if title.cell_length + badge.cell_length > self.size.width else title.append(badge)
        self.set_widget_text("mail-title", title)

    def get_reading_pane_placeholder(self) -> str:
        if self._page.total and self.get_cached_child("index", LineList).selected_key is not None:
            return "Loading …"
        if self._page.error:
            return (
                f"{self._page.error} · Press {key_label_for('reload', KeyContext.MESSAGES)} to try again, or "
                "run sot-tui doctor"
            )
        return "No messages" if self._has_loaded else ""

    def mark_cached_message_opened(self, message: InboxMessage) -> None:
        cached = self._messages.get(message.line)
        if message.inbox == self.handle and cached is not None and cached.mark == message.mark:
            self._messages[message.line] = replace(cached, opened=True)
            self.update_title()

    def selected_message(self) -> InboxMessage | None:
        """Return the selected message. Its `read` flag is set if this screen has marked it as read since loading it."""
        message = super().selected_message()
        if message is not None and not message.read and self.is_users_own_inbox and message.line <= self._listed_up_to:
            return replace(message, read=True)
        return message
