"""The base class of the message screens: a list on the left, the selected message on the right.

A message is "filed" once it is in an inbox, and "read" once the recipient's stored read position is past it. "Opened"
is a separate flag that the dashboard sets when the user views the message.

The list holds only the start of a long message, and the rest is loaded when it is selected. All message content is
untrusted text.
"""

from __future__ import annotations

from abc import abstractmethod
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar, NamedTuple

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
from sot_tui.screens.mail import compose, editor
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.widget import AwaitMount, Widget

    from sot_tui.engine.client import InboxMessage
    from sot_tui.screens.window_state import MachineState

MARK_OPENED_SECS = 1.0
"""A message counts as opened after being displayed this long, so scrolling past it does not open it."""
MAX_COPY_BYTES = 70_000
"""Maximum bytes to copy. In base64 this fits one OSC 52 clipboard sequence (xterm allows 100 kB)."""

_SYMBOL_CELLS = 2
_MIN_NAME_CELLS = 8
_GAP_CELLS = 2
_PREFERRED_TEXT_CELLS = 40
_RIGHT_MARGIN_CELLS = 1
_AGE_CELLS = 5
_LABEL_CELLS = 7
_CURSOR_CELLS = 2
_MIN_HEADER_CELLS = 10
_MAX_HEADER_FIELD_LINES = 2
_SPACES_PER_TAB = 4
_NOTES = {
    MessageKind.OTHER: "Sent by this inbox's owner, or to somebody else; it never counts as unread",
    MessageKind.UNPARSED: "This line of the inbox is not a valid message; it is shown as it is",
}
SPLIT_MIN_WIDTH = 100
"""Minimum width, in columns, for the side-by-side layout."""
_NEEDS_SELECTION = frozenset({"open_message", "pane_right", "reply", "copy", "open_editor"})
"""Actions that need a selected message."""


class _MessageId(NamedTuple):
    """Identifies a message, whatever its flags say and however much of its text is loaded."""

    inbox: str
    line: int
    mark: str


class _LoadedBody(NamedTuple):
    """The full text of a long message."""

    message_id: _MessageId
    body: MessageBody


class MessageListScreen(BaseScreen[None]):
    """A list of messages with a reading pane. Subclasses supply the messages, their order and the title."""

    KEY_CONTEXT = KeyContext.MESSAGES
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#index"
    NAME_CELLS: ClassVar[int] = 20
    """Maximum width of the sender or recipient column."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._last_loaded: _LoadedBody | None = None
        self._shown: InboxMessage | None = None
        """The message in the reading pane."""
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
    def mark_cached_message_opened(self, message: InboxMessage) -> None:
        """Mark the cached copy of a message as opened. That copy may be newer, so it keeps its other fields."""

    def build_header_widgets(self) -> list[Widget]:
        """Return extra widgets to place between the title and the message list."""
        return []

    def get_message_status_symbol(self, message: InboxMessage) -> str:
        """Return the symbol shown beside a message.

        In the user's inbox it marks unopened messages. In an agent's inbox it shows whether the agent has read the
        message.
        """
        if self._is_in_users_inbox(message):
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
        """Return "you" for the user's own address, and any other address unchanged."""
        return "you" if handle and handle == self.machine_state.fleet.operator else handle

    def get_reading_pane_placeholder(self) -> str:
        """Return the placeholder for the reading pane when no message is selected."""
        return "No messages"

    # -- layout --------------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        yield MessageScreenTitle(id="mail-title")
        yield StuckLockBanner(self.machine_state)
        yield from self.build_header_widgets()
        yield build_list_and_reading_pane(LineList(self._paint_entry, id="index"))
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.MESSAGES)

    @property
    def _reading_pane(self) -> TextViewer:
        return self.get_cached_child("letter-text", TextViewer)

    def refresh_on_clock_tick(self) -> None:
        """Refresh the message ages, and mark the displayed message as opened after `MARK_OPENED_SECS`."""
        if not self.is_open:
            return
        self.get_cached_child("index", LineList).repaint()
        message = self._shown
        if message is None:
            return
        self._show_header(message)
        self.mark_opened_if_shown_long_enough()

    def mark_opened_if_shown_long_enough(self) -> None:
        if self._shown and self.is_active and self.machine_state.now() - self._shown_since >= MARK_OPENED_SECS:
            self.mark_message_opened(self._shown)

    # -- message list --------------------------------------------------------------------------------------------------

    def selected_message(self) -> InboxMessage | None:
        selected = self.get_cached_child("index", LineList).selected_key
        return self.message_for_key(selected) if selected is not None else None

    def _paint_entry(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        message = self.message_for_key(key)
        bar = StyledTextSpan("▌ " if selected else "  ", "bar")
        if message is None:
            return (bar, StyledTextSpan(show.fit_to_width("  …", width - _CURSOR_CELLS), "dim"))
        return (bar, *self.format_message_list_row(message, width - _CURSOR_CELLS))

    def format_message_list_row(self, message: InboxMessage, width: int) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a message's list entry: status symbol, name, first line and age."""
        # In a narrow list, the name and the text shrink in proportion.
        name_share = width * self.NAME_CELLS // (self.NAME_CELLS + _PREFERRED_TEXT_CELLS)
        name_width = min(self.NAME_CELLS, max(_MIN_NAME_CELLS, name_share))
        fixed_width = _SYMBOL_CELLS + _GAP_CELLS + _AGE_CELLS + _RIGHT_MARGIN_CELLS
        text_width = max(0, width - fixed_width - name_width)
        symbol = self.get_message_status_symbol(message)
        symbol_style = "count" if symbol == show.NEW else "dim"
        first_line = show.sanitize(show.extract_first_unquoted_line(message.text))
        text_style = "dim" if self._should_dim_message(message) else ""
        age = show.format_age(parse_timestamp(message.at), self.machine_state.now())
        return (
            StyledTextSpan(show.fit_to_width(symbol, _SYMBOL_CELLS), symbol_style),
            fit_span(self.get_sender_or_recipient_label(message), name_width, self._name_style(message)),
            StyledTextSpan(" " * _GAP_CELLS + show.fit_to_width(first_line, text_width), text_style),
            StyledTextSpan(show.align_right(age, _AGE_CELLS), "dim"),
            StyledTextSpan(" "),
        )

    def _name_style(self, message: InboxMessage) -> str:
        """Return the style of the name column: bold for unopened messages to the user."""
        if self._is_in_users_inbox(message):
            return "" if message.opened else "strong"
        return "dim" if message.opened else ""

    def _should_dim_message(self, message: InboxMessage) -> bool:
        if message.kind is not MessageKind.DIRECTED:
            return True
        return message.opened and not self._is_in_users_inbox(message)

    def _is_in_users_inbox(self, message: InboxMessage) -> bool:
        return message.inbox == self.machine_state.fleet.operator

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
            self._reading_pane.show_text("")
            return
        if not self._is_message_displayed(message):
            self._shown_since = self.machine_state.now()
            self.get_cached_child("mail", SplitView).remove_class("reading")
        self._shown = message
        self._show_header(message)
        if message.is_complete:
            self._reading_pane.show_text(message.text, words=self.search_terms)
        elif self._last_loaded is not None and self._last_loaded.message_id == _message_id(message):
            self._show_message_body(message, self._last_loaded.body)
        else:
            self._reading_pane.show_text(message.text, note="Loading the rest …", words=self.search_terms)
            self._load_full_text(message)

    @work(group="body", exclusive=True, exit_on_error=False)
    async def _load_full_text(self, message: InboxMessage) -> None:
        body = await self.machine_state.client.run_command(ReadMessage(message))
        self._last_loaded = _LoadedBody(_message_id(message), body)
        if self._is_message_displayed(message) and self.is_open:
            self._show_message_body(message, body)

    def _is_message_displayed(self, message: InboxMessage) -> bool:
        return self._shown is not None and _message_id(self._shown) == _message_id(message)

    def _show_message_body(self, message: InboxMessage, body: MessageBody) -> None:
        text = body.text or message.text
        omitted = body.chars - len(body.text)
        note = body.error
        if omitted and not note:
            editor_key = key_label_for("open_editor", KeyContext.MESSAGES)
            note = f"… and {omitted:,} more characters. Press {editor_key} to open it all in your editor"
        self._reading_pane.show_text(text, note=note, words=self.search_terms)

    def _show_header(self, message: InboxMessage) -> None:
        """Show a message's sender, recipient, time and delivery status: labelled, or in two lines if narrow."""
        is_narrow = self.size.width < MEDIUM_FROM
        fields = self._list_narrow_header_fields(message) if is_narrow else self._list_header_fields(message)
        if message.kind in _NOTES:
            label = "" if is_narrow else "note"
            fields.append((label, _NOTES[message.kind]))
        header = self.get_cached_child("letter-head", show.SanitizedTextWidget)
        width = max(_MIN_HEADER_CELLS, header.size.width)
        lines = []
        for label, value in fields:
            label_cells = _LABEL_CELLS if label else 0
            lines.append(show.format_with_hanging_indent(label, value, width, label_cells, _MAX_HEADER_FIELD_LINES))
        self.set_widget_text("letter-head", Content("\n").join(lines))

    def _list_header_fields(self, message: InboxMessage) -> list[tuple[str, str]]:
        """Return the header's (label, value) lines."""
        sender = self.format_address_or_you(message.sender) or "unknown"
        if message.repo and message.sender != self.machine_state.fleet.operator:
            sender += f" ({message.repo})"
        if message.kind is MessageKind.BROADCAST:
            recipient = "everybody"
        else:
            recipient = self.format_address_or_you(message.to) or "unknown"
        return [
            ("from", sender),
            ("to", recipient),
            ("sent", _describe_time_sent(message, self.machine_state.now())),
            ("status", self._describe_delivery_status(message)),
        ]

    def _list_narrow_header_fields(self, message: InboxMessage) -> list[tuple[str, str]]:
        """Return the header as two (label, value) lines whose labels are empty."""
        sender = self.format_address_or_you(message.sender) or "?"
        recipient = self.format_address_or_you(message.to) or "all"
        sent = _describe_time_sent(message, self.machine_state.now())
        return [("", f"{sender} → {recipient}"), ("", f"{sent} · {self._describe_delivery_status(message)}")]

    def _describe_delivery_status(self, message: InboxMessage) -> str:
        inbox_owner = get_roster(self.machine_state.fleet).at_address(message.inbox)
        has_ended = explanation.has_session_ended(inbox_owner, self.machine_state.now())
        return describe_delivery(message, ended=has_ended)

    # -- marking as opened ---------------------------------------------------------------------------------------------

    def mark_message_opened(self, message: InboxMessage) -> None:
        # `mark` is the key under which a message is recorded as opened.
        if not message.opened and message.mark:
            self._record_that_message_was_opened(message)

    @work(group="mark", exit_on_error=False)
    async def _record_that_message_was_opened(self, message: InboxMessage) -> None:
        await self.machine_state.run_and_report(MarkMessageOpened(message))
        self.mark_cached_message_opened(message)
        if self._shown and self._is_message_displayed(message):
            self._shown = replace(self._shown, opened=True)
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
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if name == "pane_left" and not self._reading_pane.has_focus:
            return "There is nothing further left"
        if name == "pane_right" and self._reading_pane.has_focus:
            return "There is nothing further right"
        if name == "messages":
            return "Go back and select an agent first"
        if name == "next_unread":
            return "That works in an inbox only"
        if name in {"threads", "sent"}:
            return "" if self.mailbox_owner_handle() else "You have no address here yet"
        return self._explain_why_selection_forbids(name) if name in _NEEDS_SELECTION else ""

    def _explain_why_selection_forbids(self, name: str) -> str:
        message = self.selected_message()
        if message is None:
            return "No message is selected"
        if name == "reply":
            return _explain_why_cannot_reply(message, self.machine_state.fleet.operator)
        return ""

    def action_pane_right(self) -> None:
        """Mark the selected message as opened and focus the reading pane."""
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)
            self.get_cached_child("mail", SplitView).add_class("reading")
            self._reading_pane.focus()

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
        return self.app.push_screen(compose.compose_reply(self.machine_state, message))

    def action_next_unread(self) -> None:
        """Select the user's next unopened message. Only the inbox screen implements this."""

    def action_search(self) -> AwaitMount | None:
        return self.machine_state.open("mail_search")

    def action_threads(self) -> None:
        self.machine_state.open("threads", self.mailbox_owner_handle())

    def action_sent(self) -> None:
        self.machine_state.open("sent", self.mailbox_owner_handle())

    def mailbox_owner_handle(self) -> str:
        """Return the address whose mail is shown; by default, the user's own."""
        return self.machine_state.fleet.operator

    def action_copy(self) -> None:
        message = self.selected_message()
        if message is not None:
            self.mark_message_opened(message)
            self._copy_message(message)

    @work(group="copy", exclusive=True, exit_on_error=False)
    async def _copy_message(self, message: InboxMessage) -> None:
        if message.is_complete:
            body = MessageBody(message.text, message.chars)
        else:
            body = await self.machine_state.client.run_command(ReadMessage(message))
        if body.error:
            self.machine_state.show_error(body.error)
            return
        # Replace control characters, so that the text is safe to paste into a shell. The limit is high enough that no
        # line is cut, even one that consists of tabs.
        line_limit = _SPACES_PER_TAB * len(body.text) + 1
        text = sanitize_lines(body.text, line_limit)
        # The cut may split a character, whose remaining bytes are then dropped.
        copied = text.encode("utf-8", "replace")[:MAX_COPY_BYTES].decode("utf-8", "ignore")
        self.app.copy_to_clipboard(copied)
        is_truncated = len(copied) < len(text) or len(body.text) < body.chars
        if is_truncated:
            description = f"the first {len(copied):,} of {body.chars:,} characters"
        else:
            description = f"{len(copied):,} characters"
        notice = show.format_clipboard_notice(description)
        self.machine_state.show_command_result(CommandOutcome(succeeded=not is_truncated, message=notice))

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        """Open the full text of the selected message in the user's editor."""
        message = self.selected_message()
        if message is None:
            return
        self.mark_message_opened(message)
        editor_file = await self.machine_state.client.run_command(CreateTempFileForEditor(message=message))
        if editor_file.error:
            self.machine_state.show_error(editor_file.error)
            return
        try:
            error = await editor.edit_file(self.app, self.dashboard.editor, editor_file.path)
        finally:
            await self.machine_state.client.run_command(ReadAndDeleteEditorFile(editor_file))
        if error:
            self.machine_state.show_error(error)

    def action_back(self) -> None:
        """Return focus to the list, or close the screen if the list already has focus."""
        if self._reading_pane.has_focus:
            self.focus_message_list()
        else:
            self.mark_opened_if_shown_long_enough()
            self.dismiss()


class MessageScreenTitle(show.SanitizedTextWidget):
    """The title line of a message screen. Clicking it selects the next unopened message."""

    def on_click(self) -> None:
        screen = self.screen
        if isinstance(screen, MessageListScreen) and not screen.explain_why_action_unavailable("next_unread"):
            screen.action_next_unread()


def build_list_and_reading_pane(index: LineList) -> SplitView:
    """Return a split view of the message list and a reading pane."""
    return SplitView(
        index,
        Vertical(show.SanitizedTextWidget(id="letter-head"), TextViewer(id="letter-text"), id="letter"),
        id="mail",
    )


def _describe_time_sent(message: InboxMessage, now: float) -> str:
    """Return a message's local time and age. A timestamp that cannot be parsed is shown as it is."""
    sent_at = parse_timestamp(message.at)
    if sent_at is None:
        return message.at or "unknown"
    return f"{format_local_time(sent_at, now)} · {show.format_age(sent_at, now)} ago"


def _explain_why_cannot_reply(message: InboxMessage, own_handle: str) -> str:
    if not is_valid_handle(message.sender):
        return "The sender has no valid address to reply to"
    return "This is your own message" if message.sender == own_handle else ""


def describe_delivery(message: InboxMessage, *, ended: bool = False) -> str:
    """Describe a message's delivery status, such as "Delivered, agent told, read". Unknown steps are left out.

    `ended` says that the recipient's session has ended.
    """
    if message.kind is MessageKind.UNPARSED:
        return "In the inbox"
    facts = ["Delivered"]
    was_notified = message.was_woken
    if was_notified is YesNoUnknown.YES:
        facts.append("agent told")
    elif was_notified is not YesNoUnknown.UNKNOWN:
        facts.append("agent not told yet")
    if message.read:
        facts.append("read")
    elif ended:
        facts.append(explanation.READER_ENDED)
    else:
        facts.append("not read yet")
    return ", ".join(facts)


def _message_id(message: InboxMessage) -> _MessageId:
    return _MessageId(message.inbox, message.line, message.mark)


class SplitView(Container):
    """Sets the CSS class `split` on itself when it is wide enough for two columns."""

    def on_resize(self, event: events.Resize) -> None:
        self.set_class(event.size.width >= SPLIT_MIN_WIDTH, "split")
