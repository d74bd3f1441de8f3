"""The base class of the message screens: a list on the left, the selected message on the right.

A message is "filed" once it is in an inbox, and "read" once the recipient's stored read position is past it. "Opened"
is a separate flag that the dashboard sets when the user views the message.

The list holds only the start of a long message, and the rest is loaded when it is selected. All message content is
untrusted text.
"""

from __future__ import annotations

from abc import abstractmethod
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar

from textual import events, on, work
from textual.containers import Container, Vertical
from textual.content import Content

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.text import sanitize_lines
from sot_tui.comm.names import is_valid_handle
from sot_tui.engine.client import (
    CommandOutcome,
    CreateTempFileForEditor,
    MarkMessageOpened,
    MessageBody,
    MessageKind,
    ReadAndDeleteEditorFile,
    ReadMessage,
    YesNoUnknown,
)
from sot_tui.fleet import explanation
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import format_local_time
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM, BaseScreen
from sot_tui.screens.messages import compose, editor
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.widget import AwaitMount, Widget

    from sot_tui.engine.client import InboxMessage
    from sot_tui.screens.window_state import WindowState

MARK_OPENED_SECS = 1.0
"""A message counts as opened after being displayed this long, so scrolling past it does not open it."""
MAX_COPY_BYTES = 70_000
"""Maximum bytes to copy. In base64 this fits one OSC 52 clipboard sequence (xterm allows 100 kB)."""

_AGE_CELLS = 5
_LABEL_CELLS = 7
_NOTES = {
    MessageKind.OTHER: "Sent by this inbox's owner, or to somebody else; it never counts as unread",
    MessageKind.UNPARSED: "This line of the inbox is not a valid message; it is shown as it is",
}
SPLIT_MIN_WIDTH = 100
"""Minimum width, in columns, for the side-by-side layout."""


class MessageListScreen(BaseScreen[None]):
    """A list of messages with a reading pane. Subclasses supply the messages, their order and the title."""

    WHERE = KeyContext.MESSAGES
    OFFERS = True
    AUTO_FOCUS = "#index"
    NAME_CELLS: ClassVar[int] = 20
    """Maximum width of the sender or recipient column."""

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(window_state)
        self._body: tuple[InboxMessage, MessageBody] | None = None
        """The full text of the most recently loaded long message."""
        self._shown: InboxMessage | None = None
        self._shown_since = 0.0
        self.search_terms: tuple[str, ...] = ()
        """Search terms to highlight in the message text."""

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    @abstractmethod
    def message_for_key(self, key: str) -> InboxMessage | None:
        """Return the message for a list key, or None if it is not loaded yet."""

    @abstractmethod
    def update_title(self) -> None: ...

    @abstractmethod
    def replace_cached_message(self, message: InboxMessage) -> None:
        """Replace the cached copy of a message that has just been marked as opened."""

    def build_header_widgets(self) -> list[Widget]:
        """Return extra widgets to place between the title and the message list."""
        return []

    def get_message_status_symbol(self, message: InboxMessage) -> str:
        """Return the symbol shown beside a message.

        In the user's inbox it marks unopened messages. In an agent's inbox it shows whether the agent has read the
        message.
        """
        if message.inbox == self.window_state.fleet.operator:
            return "" if message.opened else show.NEW
        return show.READ if message.read else show.UNREAD

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        """Return the status symbols and their meanings, for the help screen."""
        return (
            (show.NEW, "A message to you that you have not opened."),
            ("no sign", "A message to you that you have opened."),
            (show.UNREAD, "The agent has not read it yet."),
            (show.READ, "The agent has read it."),
        )

    def get_sender_or_recipient_label(self, message: InboxMessage) -> str:
        """Return the text for a message's name column; by default, the sender."""
        return self.format_address_or_you(message.sender) or "?"

    def format_address_or_you(self, handle: str) -> str:
        """Return "you" for the user's own address (handle), and any other address unchanged."""
        return "you" if handle and handle == self.window_state.fleet.operator else handle

    def get_reading_pane_placeholder(self) -> str:
        """Return the placeholder for the reading pane when no message is selected."""
        return "No messages"

    # -- layout --------------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        yield MessageScreenTitle(id="mail-title")
        yield StuckLockBanner(self.window_state)
        yield from self.build_header_widgets()
        yield build_list_and_reading_pane(LineList(self._paint_entry, id="index"))
        yield StatusMessageLine(self.window_state)
        yield KeyHintLine(KeyContext.MESSAGES)

    def refresh_on_clock_tick(self) -> None:
        """Refresh the message ages, and mark the displayed message as opened after `MARK_OPENED_SECS`."""
        if not self.is_open:
            return
        self.get_cached_child("index", LineList).repaint()
        message = self._shown
        if message is not None:
            self._show_header(message)
            if self.is_active and self.window_state.now() - self._shown_since >= MARK_OPENED_SECS:
                self.mark_message_opened(message)

    # -- message list --------------------------------------------------------------------------------------------------

    def selected_message(self) -> InboxMessage | None:
        selected = self.get_cached_child("index", LineList).selected_key
        return self.message_for_key(selected) if selected is not None else None

    def _paint_entry(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        message = self.message_for_key(key)
        bar = StyledTextSpan("▌ " if selected else "  ", "bar")
        if message is None:
            return (bar, StyledTextSpan(show.fit_to_width("  …", width - 2), "dim"))
        return (bar, *self.format_message_list_row(message, width - 2))

    def format_message_list_row(self, message: InboxMessage, width: int) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a message's list entry: status symbol, name, first line and age."""
        name_width = min(self.NAME_CELLS, max(8, width * self.NAME_CELLS // (self.NAME_CELLS + 40)))
        text_width = max(0, width - 2 - name_width - 2 - _AGE_CELLS - 1)
        symbol = self.get_message_status_symbol(message)
        return (
            StyledTextSpan(show.fit_to_width(symbol, 2), "count" if symbol == show.NEW else "dim"),
            fit_span(self.get_sender_or_recipient_label(message), name_width, self._name_style(message)),
            StyledTextSpan(
                "  " + show.fit_to_width(show.sanitize(show.extract_first_unquoted_line(message.text)), text_width),
                "dim" if self._should_dim_message(message) else "",
            ),
            StyledTextSpan(
                show.align_right(show.format_age(parse_timestamp(message.at), self.window_state.now()), _AGE_CELLS),
                "dim",
            ),
            StyledTextSpan(" "),
        )

    def _name_style(self, message: InboxMessage) -> str:
        """Return the style of the name column: bold for unopened messages to the user."""
        if message.inbox == self.window_state.fleet.operator:
            return "" if message.opened else "strong"
        return "dim" if message.opened else ""

    def _should_dim_message(self, message: InboxMessage) -> bool:
        return message.kind is not MessageKind.DIRECTED or (
            message.opened and message.inbox != self.window_state.fleet.operator
        )

    # -- reading pane --------------------------------------------------------------------------------------------------

    @on(LineList.Moved, "#index")
    def show_selected_message(self) -> None:
        """Show the selected message in the reading pane. A long one appears in part while the rest loads."""
        if not self.is_open:
            return
        message = self.selected_message()
        if message is None:
            self._shown = None
            self.set_widget_line("letter-head", self.get_reading_pane_placeholder(), "$faint")
            self.get_cached_child("letter-text", TextViewer).show_text("")
            return
        if not self._is_message_displayed(message):
            self._shown_since = self.window_state.now()
            self.get_cached_child("mail", SplitView).remove_class("reading")
        self._shown = message
        self._show_header(message)
        if message.is_complete:
            self.get_cached_child("letter-text", TextViewer).show_text(message.text, words=self.search_terms)
        elif self._body is not None and _message_id(self._body[0]) == _message_id(message):
            self._show_message_body(message, self._body[1])
        else:
            self.get_cached_child("letter-text", TextViewer).show_text(
                message.text, note="Loading the rest …", words=self.search_terms
            )
            self._load_full_text(message)

    @work(group="body", exclusive=True, exit_on_error=False)
    async def _load_full_text(self, message: InboxMessage) -> None:
        body = await self.window_state.client.run_command(ReadMessage(message))
        self._body = (message, body)
        if self._is_message_displayed(message) and self.is_open:
            self._show_message_body(message, body)

    def _is_message_displayed(self, message: InboxMessage) -> bool:
        return self._shown is not None and _message_id(self._shown) == _message_id(message)

    def _show_message_body(self, message: InboxMessage, body: MessageBody) -> None:
        text = body.text or message.text
        omitted = body.chars - len(body.text)
        note = body.fault or (
            (
                f"… and {omitted:,} more characters. Press {key_label_for('open_editor', KeyContext.MESSAGES)} "
                "to open it all in your editor"
            )
            if omitted
            else ""
        )
        self.get_cached_child("letter-text", TextViewer).show_text(text, note=note, words=self.search_terms)

    def _show_header(self, message: InboxMessage) -> None:
        now = self.window_state.now()
        sent_at = parse_timestamp(message.at)
        sent = message.at or "unknown"
        if sent_at is not None:
            sent = f"{format_local_time(sent_at, now)} · {show.format_age(sent_at, now)} ago"
        recipient = (
            "everybody"
            if message.kind is MessageKind.BROADCAST
            else self.format_address_or_you(message.to) or "unknown"
        )
        reader = get_roster(self.window_state.fleet).at_address(message.inbox)
        ended = explanation.has_session_ended(reader, self.window_state.now())
        if self.size.width < MEDIUM_FROM:
            fields = [
                (
                    "",
                    (
                        f"{self.format_address_or_you(message.sender) or '?'} → "
                        f"{self.format_address_or_you(message.to) or 'all'}"
                    ),
                ),
                ("", f"{sent} · {describe_delivery(message, ended=ended)}"),
            ]
        else:
            repo = f" ({message.repo})" if message.repo and message.sender != self.window_state.fleet.operator else ""
            fields = [
                ("from", f"{self.format_address_or_you(message.sender) or 'unknown'}{repo}"),
                ("to", recipient),
                ("sent", sent),
                ("status", describe_delivery(message, ended=ended)),
            ]
        if message.kind in _NOTES:
            fields.append(("note" if fields[0][0] else "", _NOTES[message.kind]))
        width = max(10, self.get_cached_child("letter-head", show.SanitizedTextWidget).size.width)
        lines = [
            show.format_with_hanging_indent(label, value, width, _LABEL_CELLS if label else 0, 2)
            for label, value in fields
        ]
        self.set_widget_text("letter-head", Content("\n").join(lines))

    # -- marking as opened ---------------------------------------------------------------------------------------------

    def mark_message_opened(self, message: InboxMessage) -> None:
        if not message.opened and message.mark:
            self._record_that_message_was_opened(message)

    @work(group="mark", exit_on_error=False)
    async def _record_that_message_was_opened(self, message: InboxMessage) -> None:
        await self.window_state.run_and_report(MarkMessageOpened(message))
        opened = replace(message, opened=True)
        self.replace_cached_message(opened)
        if self._is_message_displayed(message):
            self._shown = opened
        if self.is_open:
            self.get_cached_child("index", LineList).repaint()

    @on(LineList.Clicked, "#index")
    def _handle_click(self) -> None:
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)

    @on(LineList.Opened, "#index")
    def _handle_double_click(self) -> None:
        if self.check_action_allowed("open_message"):
            self.action_open_message()

    # -- actions -------------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        if reason := super().explain_why_action_unavailable(name):
            return reason
        if name == "pane_left" and not self.get_cached_child("letter-text", TextViewer).has_focus:
            return "There is nothing further left"
        if name == "pane_right" and self.get_cached_child("letter-text", TextViewer).has_focus:
            return "There is nothing further right"
        if name == "next_unread":
            return "That works in an inbox only"
        if name in {"threads", "sent"}:
            return "" if self.mailbox_owner_handle() else "You have no address here yet"
        if name not in _NEEDS_SELECTION:
            return ""
        message = self.selected_message()
        if message is None:
            return "No message is selected"
        return _explain_why_cannot_reply(message, self.window_state.fleet.operator) if name == "reply" else ""

    def action_pane_right(self) -> None:
        """Mark the selected message as opened and focus the reading pane."""
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)
            self.get_cached_child("mail", SplitView).add_class("reading")
            self.get_cached_child("letter-text", TextViewer).focus()

    action_open_message = action_pane_right

    def focus_message_list(self) -> None:
        self.get_cached_child("mail", SplitView).remove_class("reading")
        self.get_cached_child("index", LineList).focus()

    def action_pane_left(self) -> None:
        self.focus_message_list()

    def action_reply(self) -> AwaitMount | None:
        message = self.selected_message()
        if message is None:
            return None
        self.mark_message_opened(message)
        return self.app.push_screen(compose.compose_reply(self.window_state, message))

    def action_next_unread(self) -> None:
        """Select the user's next unopened message. Only the inbox screen implements this."""

    def action_search(self) -> AwaitMount | None:
        return self.window_state.open("mail_search")

    def action_threads(self) -> None:
        self.window_state.open("threads", self.mailbox_owner_handle())

    def action_sent(self) -> None:
        self.window_state.open("sent", self.mailbox_owner_handle())

    def mailbox_owner_handle(self) -> str:
        """Return the address (handle) whose mail is shown; by default, the user's own."""
        return self.window_state.fleet.operator

    def action_copy(self) -> None:
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)
            self._copy_message(message)

    @work(group="copy", exclusive=True, exit_on_error=False)
    async def _copy_message(self, message: InboxMessage) -> None:
        body = (
            MessageBody(message.text, message.chars)
            if message.is_complete
            else await self.window_state.client.run_command(ReadMessage(message))
        )
        if body.fault:
            self.window_state.show_error(body.fault)
            return
        # Strip control characters, so that the text is safe to paste into a shell.
        text = sanitize_lines(body.text, 4 * len(body.text) + 1)
        copied = text.encode("utf-8", "replace")[:MAX_COPY_BYTES].decode("utf-8", "ignore")
        self.app.copy_to_clipboard(copied)
        is_truncated = len(copied) < len(text) or len(body.text) < body.chars
        description = (
            f"the first {len(copied):,} of {body.chars:,} characters" if is_truncated else f"{len(copied):,} characters"
        )
        self.window_state.show_command_result(
            CommandOutcome(good=not is_truncated, sentence=show.format_clipboard_notice(description))
        )

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        """Open the full text of the selected message in the user's editor."""
        message = self.selected_message()
        if message is None:
            return
        self.mark_message_opened(message)
        editor_file = await self.window_state.client.run_command(CreateTempFileForEditor(letter=message))
        if editor_file.fault:
            self.window_state.show_error(editor_file.fault)
            return
        try:
            error = await editor.edit_file(self.app, self.window_state.editor, editor_file.path)
        finally:
            await self.window_state.client.run_command(ReadAndDeleteEditorFile(editor_file))
        if error:
            self.window_state.show_error(error)

    def action_back(self) -> None:
        """Return focus to the list, or close the screen if the list already has focus."""
        if self.get_cached_child("letter-text", TextViewer).has_focus:
            self.focus_message_list()
        else:
            self.dismiss()


class MessageScreenTitle(show.SanitizedTextWidget):
    """The title line of a message screen. Clicking it selects the next unopened message."""

    def on_click(self) -> None:
        screen = self.screen
        if isinstance(screen, MessageListScreen) and not screen.explain_why_action_unavailable("next_unread"):
            screen.action_next_unread()


_NEEDS_SELECTION = frozenset({"open_message", "pane_right", "reply", "copy", "open_editor"})
"""Actions that need a selected message."""


def build_list_and_reading_pane(index: LineList) -> SplitView:
    """Return a split view of the message list and a reading pane."""
    return SplitView(
        index,
        Vertical(show.SanitizedTextWidget(id="letter-head"), TextViewer(id="letter-text"), id="letter"),
        id="mail",
    )


def _explain_why_cannot_reply(message: InboxMessage, me: str) -> str:
    if not is_valid_handle(message.sender):
        return "The sender has no valid address to reply to"
    return "This is your own message" if message.sender == me else ""


def describe_delivery(message: InboxMessage, *, ended: bool = False) -> str:
    """Describe a message's delivery status, such as "Delivered, agent told, read". Unknown steps are left out."""
    if message.kind is MessageKind.UNPARSED:
        return "In the inbox"
    facts = ["Delivered"]
    if message.rung is not YesNoUnknown.UNKNOWN:
        facts.append("agent told" if message.rung is YesNoUnknown.YES else "agent not told yet")
    facts.append("read" if message.read else explanation.READER_ENDED if ended else "not read yet")
    return ", ".join(facts)


def _message_id(message: InboxMessage) -> tuple[str, int, str]:
    return (message.inbox, message.line, message.mark)


class SplitView(Container):
    """Sets the CSS class `split` on itself when it is wide enough for two columns."""

    def on_resize(self, event: events.Resize) -> None:
        self.set_class(event.size.width >= SPLIT_MIN_WIDTH, "split")
