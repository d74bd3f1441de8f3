"""The dialog in which the user writes a message to one agent's address (handle) or to all agents.

The result is the protocol's literal line, `filed -> @h` or `FAILED -> @h: <reason>`. The dialog warns before sending if
the recipient is offline or unknown. The draft is stored until the message is in the recipient's inbox (see `drafts`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import ScreenResume
from textual.widgets import Button, Input, TextArea

from sot_tui.comm.names import is_valid_handle
from sot_tui.engine.client import InboxMessage, PromptTarget
from sot_tui.fleet.roster import get_roster
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.list import wording
from sot_tui.screens.messages.drafts import (
    BROADCAST_SLOT,
    Draft,
    format_address,
    make_draft_key_for_many_recipients,
    make_draft_key_for_recipient,
    make_draft_key_for_reply,
)
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.text_box.sanitized import PASTE_LIMIT
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine
from sot_tui.screens.widgets.suggestions import Autocomplete

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.timer import Timer

    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.window_state import WindowState

PASTE_TRUNCATED_MESSAGE = (
    f"Only the first {PASTE_LIMIT:,} characters were pasted. To send a whole file, use sot-tui send --file"
)
AUTOSAVE_SECS = 0.5
"""Delay between the last keystroke and saving the draft. A crash loses at most this much typing."""
QUOTE_LINES = 30
"""Maximum number of lines quoted in a reply."""
ABOUT_CHARS = 200
"""Maximum length of the "In reply to" line."""
_SUGGESTION_LINES = 5
_HANDLE_CELLS = 30


def make_compose_dialog_for_address(window_state: WindowState, handle: str, note: str = "") -> ComposeScreen:
    return ComposeScreen(
        window_state, window_state.get_or_add_machine_draft(Draft(make_draft_key_for_recipient(handle), handle)), note
    )


def make_dialog_quoting_agent_question(window_state: WindowState, handle: str, question: str) -> ComposeScreen:
    """Return a compose dialog that quotes an agent's question."""
    quote = "\n".join(f"> {show.sanitize_long_line(line)}".rstrip() for line in question.split("\n"))
    text = f"@{handle} asks:\n{quote}\n\n"
    draft = Draft(
        make_draft_key_for_recipient(handle), handle, text, question.split("\n", 1)[0][:ABOUT_CHARS], prefill=text
    )
    return ComposeScreen(window_state, window_state.get_or_add_machine_draft(draft))


def compose_new_message(window_state: WindowState) -> ComposeScreen:
    """Return a compose dialog with no recipient filled in."""
    return ComposeScreen(window_state, window_state.get_or_add_machine_draft(Draft(make_draft_key_for_recipient(""))))


def compose_reply(window_state: WindowState, message: InboxMessage) -> ComposeScreen:
    """Return a compose dialog that quotes the message being replied to."""
    text = quote_message(message)
    about = message.text.lstrip("\n").split("\n", 1)[0][:ABOUT_CHARS]
    draft = Draft(make_draft_key_for_reply(message), message.sender, text, about, prefill=text)
    return ComposeScreen(window_state, window_state.get_or_add_machine_draft(draft))


def compose_broadcast(window_state: WindowState) -> ComposeScreen:
    return ComposeScreen(window_state, window_state.get_or_add_machine_draft(Draft(BROADCAST_SLOT, to_all=True)))


def compose_to_many_recipients(window_state: WindowState, handles: tuple[str, ...], note: str) -> ComposeScreen:
    """Return a compose dialog that sends the same message to each of several recipients."""
    return ComposeScreen(
        window_state,
        window_state.drafts.get_or_add_draft(
            Draft(make_draft_key_for_many_recipients(handles), to_all=True, recipients=handles)
        ),
        note,
    )


def quote_message(message: InboxMessage) -> str:
    """Return the start of a reply: an attribution line, then the original text with `>` before each line."""
    lines = message.text.replace("\r\n", "\n").rstrip("\n").split("\n")
    quote = [f"> {show.sanitize_long_line(line)}".rstrip() for line in lines[:QUOTE_LINES]]
    if len(lines) > QUOTE_LINES or not message.is_complete:
        quote.append("> […]")
    when = f" at {show.sanitize(message.at)}" if message.at else ""
    return "\n".join([f"@{message.sender} wrote{when}:", *quote, "", ""])


def list_broadcast_recipients(fleet: Fleet, draft: Draft) -> list[str]:
    """Return the addresses to send a broadcast to: every agent or, on a retry, only those that it did not reach."""
    return list(draft.recipients) or [handle for handle in fleet.agents if handle != fleet.operator]


def explain_why_draft_cannot_be_sent(draft: Draft) -> str:
    """Return why a draft cannot be sent, or an empty string if it is valid."""
    if not draft.to_all and not is_valid_handle(draft.to):
        return "Not sent: choose a recipient first"
    return "" if draft.text.strip() else "Not sent: the message is empty"


class ComposeScreen(Dialog[None]):
    """Edits one draft until it is sent or the dialog is closed."""

    WHERE = KeyContext.COMPOSE
    AUTO_FOCUS = ""

    def __init__(self, window_state: WindowState, draft: Draft, note: str = "") -> None:
        """Create the dialog for editing `draft`. `note` is shown above the text, unless the message is a reply."""
        super().__init__(window_state)
        self._draft, self._note = draft, note
        self._needs_recipient = not draft.to
        self._autosave_timer: Timer | None = None
        self._error = ""
        """A validation or editor error to display; empty if there is none."""
        self._is_sent = False

    def compose(self) -> ComposeResult:
        with Vertical(id="compose"):
            yield show.SanitizedTextWidget(id="compose-title")
            yield TextField(value=self._draft.to, id="compose-to", restrict=r"[@A-Za-z0-9._-]*", max_length=65)
            yield LineList(self._paint_suggestion, id="compose-known")
            yield show.SanitizedTextWidget(id="compose-live")
            yield show.SanitizedTextWidget(id="compose-about")
            yield TextBox(KeyContext.COMPOSE, self._list_destinations, self._draft.text, id="compose-text")
            yield show.SanitizedTextWidget(id="compose-result")
            with Horizontal(id="compose-buttons"):
                yield Button(Content("Send"), id="compose-send", variant="primary", compact=True)
                yield Button(Content("Save draft"), id="compose-close", compact=True)
            yield KeyHintLine(KeyContext.COMPOSE)

    def on_mount(self) -> None:
        """Restore the draft, and focus the recipient field if it is empty, otherwise the text."""
        draft, recipient_field = self._draft, self.get_cached_child("compose-to", TextField)
        draft.is_editing = True
        recipient_field.intercepted_keys = frozenset({"tab", "enter", "up", "down"})
        recipient_field.key_handler = self._handle_recipient_key
        recipient_field.border_title = Content("To")
        recipient_field.display = not draft.to_all
        self._suggestions = Autocomplete(
            recipient_field, self.get_cached_child("compose-known", LineList), self._set_draft_recipient
        )
        text_area = self.get_cached_child("compose-text", TextBox)
        text_area.border_title = Content("Message")
        self.set_widget_text("compose-title", self._format_title())
        about = self.get_cached_child("compose-about", show.SanitizedTextWidget)
        about.display = bool(draft.about or self._note)
        about.set_content(
            show.make_sanitized_content(f"In reply to: {draft.about}" if draft.about else self._note, "$faint")
        )
        text_area.move_cursor(text_area.document.end)
        # Set focus synchronously, so that a key that is already queued goes to the right field.
        self.set_focus(recipient_field if self._needs_recipient and not draft.to_all else text_area)
        self.refresh_from_agent_snapshot()
        self._show_send_progress_or_error()

    def _format_title(self) -> Content:
        draft = self._draft
        if draft.is_sent_separately_to_many:
            return Content.styled(f"Write to {show.pluralize(len(draft.recipients), 'agent')}", "b")
        where = f" on {draft.sending_machine_name or 'this machine'}" if len(self.window_state.machines) > 1 else ""
        if draft.to_all:
            return show.make_sanitized_content(f"Write to all agents{where}", "b")
        prefix = "Reply to" if draft.about else "Write to"
        return show.make_sanitized_content(f"{prefix} @{draft.to}{where}" if draft.to else f"New message{where}", "b")

    def on_unmount(self) -> None:
        """Save the draft, however the dialog was closed."""
        self._draft.is_editing = False
        self.app.run_worker(self.window_state.drafts.save(self._draft), group="keep", exit_on_error=False)

    def refresh_from_agent_snapshot(self) -> None:
        """Update the address suggestions and the recipient's online status."""
        if self.is_open:
            self._show_suggestions()
            self.set_widget_text("compose-live", self._format_recipient_status())

    def refresh_on_clock_tick(self) -> None:
        """Recheck the recipient, who may go offline while the user writes."""
        self.refresh_from_agent_snapshot()

    # -- recipient -----------------------------------------------------------------------------------------------------

    def _format_recipient_status(self) -> Content:
        fleet, now = self.window_state.fleet, self.window_state.now()
        if outage := self.window_state.outage:
            return show.make_sanitized_content(
                f"{outage.format_short_status(self.window_state.local_machine_time())}; "
                f"{key_label_for('back', KeyContext.COMPOSE)} keeps the draft",
                "$warning",
            )
        if self._draft.is_sent_separately_to_many:
            return show.make_sanitized_content(", ".join(map(format_address, self._draft.recipients)), "$second")
        if self._draft.to_all:
            return _format_broadcast_status(
                fleet, list_broadcast_recipients(fleet, self._draft), now, again=bool(self._draft.recipients)
            )
        to = _parse_handle(self.get_cached_child("compose-to", Input).value)
        if self._suggestions.is_open:
            return show.make_sanitized_content(
                f"Press {key_label_for('complete', KeyContext.COMPOSE)} to accept the selected address",
                "$faint",
            )
        if not to:
            return Content(" ")
        if problem := _explain_why_not_online(fleet, to, now):
            return show.make_sanitized_content(problem, "$warning")
        return show.make_sanitized_content(f"@{to} is online", "$state-done")

    def _sync_recipient_field(self) -> None:
        """Update the suggestions from the field's current value, without waiting for its `Changed` event."""
        self._draft.to = _parse_handle(self.get_cached_child("compose-to", Input).value)
        self._show_suggestions()

    def _show_suggestions(self) -> None:
        """Suggest the addresses of online agents while the recipient field has focus."""
        field = self.get_cached_child("compose-to", Input)
        typed = _parse_handle(field.value)
        matches = (
            suggest_recipient_handles(self.window_state.fleet, typed, self.window_state.now())
            if field.has_focus
            else []
        )
        self._suggestions.show_suggestions([] if matches == [typed] else matches, _SUGGESTION_LINES)

    def _paint_suggestion(self, handle: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        fleet, now = self.window_state.fleet, self.window_state.now()
        line = self.window_state.find_agent_list_entry(handle)
        if line is None:
            return ()
        name_width = min(_HANDLE_CELLS, max(8, width // 2))
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            fit_span(handle, name_width, "strong" if selected else ""),
            StyledTextSpan(
                "  "
                + show.fit_to_width(
                    show.sanitize(wording.format_agent_state_and_summary(fleet, line, now)),
                    max(0, width - name_width - 5),
                ),
                "dim",
            ),
            StyledTextSpan(" "),
        )

    def on_descendant_focus(self) -> None:
        """Show or hide the suggestions as the recipient field gains or loses focus."""
        self.refresh_from_agent_snapshot()

    def _handle_recipient_key(self, key: str) -> bool:
        """Handle Up, Down, Tab and Enter in the recipient field."""
        match key:
            case "up":
                self.action_suggestion_up()
            case "down":
                self.action_suggestion_down()
            case "tab":
                self.action_complete()
            case _:
                self._sync_recipient_field()
                if self._draft.to not in self.window_state.fleet.agents:
                    self._suggestions.accept_selected_suggestion()
                self.set_focus(self.get_cached_child("compose-text", TextBox))
        return True

    def action_suggestion_up(self) -> None:
        self._suggestions.select_previous()

    def action_suggestion_down(self) -> None:
        self._suggestions.select_next()

    def action_complete(self) -> None:
        """Accept the selected suggestion or, if there is none, move to the next field."""
        self._sync_recipient_field()
        if not self._suggestions.accept_selected_suggestion():
            self.focus_next()

    def _set_draft_recipient(self, handle: str) -> str:
        self._draft.to = handle
        return handle

    @on(LineList.Clicked, "#compose-known")
    def _accept_clicked_suggestion(self) -> None:
        self._suggestions.accept_clicked_suggestion()

    @on(Input.Changed, "#compose-to")
    def _handle_recipient_change(self, event: Input.Changed) -> None:
        self._draft.to = _parse_handle(event.value)
        self.refresh_from_agent_snapshot()
        self._schedule_autosave()

    # -- message text --------------------------------------------------------------------------------------------------

    @on(TextArea.Changed, "#compose-text")
    def _handle_text_change(self, event: TextArea.Changed) -> None:
        self._draft.text = event.text_area.text
        self._schedule_autosave()

    @on(TextBox.Cut)
    def _warn_paste_truncated(self) -> None:
        self._show_error(PASTE_TRUNCATED_MESSAGE)

    def _schedule_autosave(self) -> None:
        if self._autosave_timer is not None:
            self._autosave_timer.stop()
        self._autosave_timer = self.set_timer(AUTOSAVE_SECS, self._save_draft)

    @work(group="keep", exit_on_error=False)
    async def _save_draft(self) -> None:
        await self.window_state.drafts.save(self._draft)

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        """Edit the draft in the user's external editor."""
        self._show_error(await self.get_cached_child("compose-text", TextBox).edit_in_editor(self.window_state))

    def action_new_line(self) -> None:
        self.get_cached_child("compose-text", TextBox).type_text("\n")

    def _list_destinations(self) -> list[Destination]:
        line = self.window_state.find_agent_list_entry(self._draft.to)
        is_here = line is not None and line.agent.is_local
        return [Destination(self.window_state.client, PromptTarget(self._draft.to))] if is_here else []

    # -- sending -------------------------------------------------------------------------------------------------------

    def _show_send_progress_or_error(self) -> None:
        result = self.get_cached_child("compose-result", show.SanitizedTextWidget)
        error = self._error or self._draft.send_error
        result.display = self._draft.sending or bool(error)
        if self._draft.sending:
            result.set_content(Content.styled("Sending …", "$faint"))
        else:
            result.set_content(
                Content("\n").join([show.make_sanitized_content(line, "b $error") for line in error.split("\n")])
            )

    def _show_error(self, error: str) -> None:
        self._error = error
        if self.is_open:
            self._show_send_progress_or_error()

    @on(Button.Pressed, "#compose-close")
    def action_back(self) -> None:
        """Close the dialog, and delete the draft if it is empty."""
        if self._draft.is_empty and not self._draft.sending:
            self.app.run_worker(self.window_state.drafts.delete(self._draft), group="keep", exit_on_error=False)
        self._draft.is_editing = False  # set now, because the screen below is shown before this one unmounts
        self.dismiss()

    @on(Button.Pressed, "#compose-send")
    def action_send(self) -> None:
        draft = self._draft
        if draft.sending:
            return
        self._show_error(explain_why_draft_cannot_be_sent(draft))
        if self._error:
            return
        if draft.to_all and not draft.is_sent_separately_to_many:
            self._confirm_and_broadcast()
        else:
            # The app owns the worker, so that closing this dialog does not cancel the send.
            self.app.run_worker(self._send_draft(), group="send", exit_on_error=False)

    @work(group="ask", exclusive=True, exit_on_error=False)
    async def _confirm_and_broadcast(self) -> None:
        fleet, now = self.window_state.fleet, self.window_state.now()
        recipients = list_broadcast_recipients(fleet, self._draft)
        if not recipients:
            self._show_error("Not sent: there is nobody to write to")
            return
        question = f"Send this to {show.pluralize(len(recipients), 'agent')}?"
        offline = [handle for handle in recipients if not _is_agent_live(fleet, handle, now)]
        lines = [("Online", f"{len(recipients) - len(offline)} will get it")]
        if offline:
            lines.append(("Offline", f"{len(offline)} will not ({', '.join(offline)})"))
        if await self.push_screen_and_await_result(
            ConfirmDialog(self.window_state, question, tuple(lines), "Send to all")
        ):
            self.app.run_worker(self._send_draft(), group="send", exit_on_error=False)

    async def _send_draft(self) -> None:
        sending = self.window_state.drafts.send_draft(self._draft)
        self.call_later(self._show_send_progress_or_error)
        succeeded = await sending
        if self.is_open:
            self._show_send_progress_or_error()
            self.refresh_from_agent_snapshot()
        self._is_sent = succeeded and self.window_state.drafts.get(self._draft.slot) is not self._draft
        self._close_if_sent()

    @on(ScreenResume)
    def _close_if_sent(self) -> None:
        """A dialog that is covered cannot close, so it does when it is on top again."""
        if self._is_sent and self.is_active:
            self.dismiss()


def suggest_recipient_handles(fleet: Fleet, typed: str, now: float) -> list[str]:
    """Return the online agents' addresses (handles) that contain the typed text, prefix matches first."""
    query = typed.lower()
    matches = [
        handle
        for handle, agent in fleet.agents.items()
        if query in handle.lower() and handle != fleet.operator and fleet.is_live(agent, now)
    ]
    return sorted(matches, key=lambda handle: (not handle.lower().startswith(query), handle.lower(), handle))


def _explain_why_not_online(fleet: Fleet, to: str, now: float) -> str:
    if to == fleet.operator:
        return "This is your own address"
    if to not in fleet.agents:
        return f"@{to} is not known here; other machines will be tried"
    if not _is_agent_live(fleet, to, now):
        return f"@{to} is offline and cannot get messages"
    agent = get_roster(fleet).find(to)
    return f"@{to} has stopped; mail waits until it resumes" if agent and (agent.is_resting or agent.ended) else ""


def _format_broadcast_status(fleet: Fleet, recipients: list[str], now: float, *, again: bool) -> Content:
    offline = sum(not _is_agent_live(fleet, handle, now) for handle in recipients)
    who = f"To {show.pluralize(len(recipients), 'remaining agent' if again else 'agent')}"
    if not offline:
        return show.make_sanitized_content(f"{who}, all online", "$state-done")
    are = "is" if offline == 1 else "are"
    return show.make_sanitized_content(f"{who} · {offline} {are} offline and will not get it", "$warning")


def _is_agent_live(fleet: Fleet, handle: str, now: float) -> bool:
    agent = fleet.agents.get(handle)
    return agent is not None and fleet.is_live(agent, now)


def _parse_handle(typed: str) -> str:
    """Strip whitespace and an optional leading `@` from a typed address (handle)."""
    return typed.strip().removeprefix("@")
