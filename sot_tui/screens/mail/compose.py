"""The dialog in which the user writes a message to one agent's address or to all agents.

The result is the protocol's literal line, `filed -> @h` or `FAILED -> @h: <reason>`. The dialog warns before sending if
the recipient is offline or unknown. The draft is stored until the message is in the recipient's inbox (see `drafts`).
"""

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import ScreenResume
from textual.widgets import Button, Input, TextArea
lazy from textual.app import ComposeResult
lazy from textual.timer import Timer

from sot_tui.base.plurals import pluralize
from sot_tui.comm.names import is_valid_handle
from sot_tui.engine.client import PromptTarget
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.list import wording
from sot_tui.screens.mail import quoting
from sot_tui.screens.mail.drafts import (
    AUTOSAVE_SECS,
    BROADCAST_SLOT,
    Draft,
    format_address,
    make_draft_key_for_many_recipients,
    make_draft_key_for_recipient,
)
from sot_tui.screens.mail.recipients import (
    explain_why_not_online,
    format_broadcast_status,
    list_broadcast_recipients,
    list_offline_recipients,
    suggest_recipient_handles,
)
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.text_box.sanitized import PASTE_LIMIT
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine
from sot_tui.screens.widgets.suggestions import Autocomplete
lazy from sot_tui.screens.window_state import MachineState

PASTE_TRUNCATED_MESSAGE = (
    f"Only the first {PASTE_LIMIT:,} characters were pasted. To send a whole file, use sot-tui send --file"
)
_SUGGESTION_LINES = 5
_MIN_HANDLE_CELLS = 8
_MAX_HANDLE_CELLS = 30
_SUGGESTION_MARGIN_CELLS = 5
"""The cells of a suggestion beside its address and state: the cursor bar, the gap and the right margin."""
_ADDRESS_CHARACTERS = r"[@A-Za-z0-9._-]*"
_MAX_ADDRESS_CHARS = 65
"""The longest handle, and a leading `@`."""


def make_compose_dialog_for_address(machine_state: MachineState, handle: str, note: str = "") -> ComposeScreen:
    return _make_dialog(machine_state, Draft(make_draft_key_for_recipient(handle), to=handle), note)


def make_dialog_quoting_agent_question(machine_state: MachineState, handle: str, question: str) -> ComposeScreen:
    """Return a compose dialog that quotes an agent's question."""
    quote = "\n".join(map(quoting.quote_line, question.split("\n")))
    text = f"@{handle} asks:\n{quote}\n\n"
    about = quoting.summarize(question)
    draft = Draft(make_draft_key_for_recipient(handle), to=handle, text=text, about=about, prefill=text)
    return _make_dialog(machine_state, draft)


def compose_new_message(machine_state: MachineState) -> ComposeScreen:
    """Return a compose dialog with no recipient filled in."""
    return _make_dialog(machine_state, Draft(make_draft_key_for_recipient("")))


def compose_broadcast(machine_state: MachineState) -> ComposeScreen:
    return _make_dialog(machine_state, Draft(BROADCAST_SLOT, to_all=True))


def compose_to_many_recipients(machine_state: MachineState, handles: tuple[str, ...], note: str) -> ComposeScreen:
    """Return a compose dialog that sends the same message to each of several recipients."""
    # The recipients may be on different machines, so this draft belongs to none of them.
    new_draft = Draft(make_draft_key_for_many_recipients(handles), to_all=True, recipients=handles)
    return ComposeScreen(machine_state, machine_state.dashboard.drafts.get_or_add_draft(new_draft), note)


def _make_dialog(machine_state: MachineState, new_draft: Draft, note: str = "") -> ComposeScreen:
    """Return a dialog for `new_draft`, or for the unsent draft that this machine already has in the same slot."""
    return ComposeScreen(machine_state, machine_state.get_or_add_machine_draft(new_draft), note)


def list_destinations(machine_state: MachineState, recipient: str) -> list[Destination]:
    """Return the agent whose files a text box completes: the recipient, if it runs on this machine."""
    entry = machine_state.find_agent_list_entry(recipient)
    if entry is None or not entry.agent.is_local:
        return []
    return [Destination(machine_state.client, PromptTarget(recipient))]


def explain_why_draft_cannot_be_sent(draft: Draft) -> str:
    """Return why a draft cannot be sent, or an empty string if it is valid."""
    if not draft.to_all and not is_valid_handle(draft.to):
        return "Not sent: choose a recipient first"
    return "" if draft.text.strip() else "Not sent: the message is empty"


class ComposeScreen(Dialog[None]):
    """Edits one draft until it is sent or the dialog is closed."""

    KEY_CONTEXT = KeyContext.COMPOSE
    AUTO_FOCUS = ""

    def __init__(self, machine_state: MachineState, draft: Draft, note: str = "") -> None:
        """Create the dialog for editing `draft`. `note` is shown above the text, unless the message is a reply."""
        super().__init__(machine_state)
        self._draft = draft
        self._note = note
        self._needs_recipient = not draft.to and not draft.to_all
        self._autosave_timer: Timer | None = None
        self._error = ""
        """A validation or editor error to display; empty if there is none."""
        self._is_sent = False

    def compose(self) -> ComposeResult:
        with Vertical(id="compose"):
            yield show.SanitizedTextWidget(id="compose-title")
            yield TextField(
                value=self._draft.to, id="compose-to", restrict=_ADDRESS_CHARACTERS, max_length=_MAX_ADDRESS_CHARS
            )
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
        draft = self._draft
        recipient_field = self.get_cached_child("compose-to", TextField)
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
        about_text = f"In reply to: {draft.about}" if draft.about else self._note
        about.display = bool(about_text)
        about.set_content(show.make_sanitized_content(about_text, "$faint"))
        text_area.move_cursor(text_area.document.end)
        # Set focus synchronously, so that a key that is already queued goes to the right field.
        self.set_focus(recipient_field if self._needs_recipient else text_area)
        self.refresh_from_agent_snapshot()
        self._show_send_progress_or_error()

    def _format_title(self) -> Content:
        draft = self._draft
        if draft.is_sent_separately_to_many:
            return Content.styled(f"Write to {pluralize(len(draft.recipients), 'agent')}", "b")
        where = ""
        if len(self.dashboard.machines) > 1:
            where = f" on {draft.sending_machine_name or 'this machine'}"
        if draft.to_all:
            title = "Write to all agents"
        elif not draft.to:
            title = "New message"
        elif draft.about:
            title = f"Reply to @{draft.to}"
        else:
            title = f"Write to @{draft.to}"
        return show.make_sanitized_content(f"{title}{where}", "b")

    def on_unmount(self) -> None:
        """Save the draft, however the dialog was closed."""
        self._draft.is_editing = False
        self.dashboard.drafts.sync_later(self._draft)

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
        """Return the line below the recipient field, which says before sending whether the message can arrive."""
        fleet = self.machine_state.fleet
        now = self.machine_state.now()
        outage = self.machine_state.outage
        if outage:
            status = outage.format_short_status(self.dashboard.now())
            key = key_label_for("back", KeyContext.COMPOSE)
            return show.make_sanitized_content(f"{status}; {key} keeps the draft", "$warning")
        if self._draft.is_sent_separately_to_many:
            return show.make_sanitized_content(", ".join(map(format_address, self._draft.recipients)), "$second")
        if self._draft.to_all:
            recipients = list_broadcast_recipients(fleet, self._draft)
            # A broadcast's draft lists recipients only after an attempt has missed some.
            return format_broadcast_status(fleet, recipients, now, is_retry=bool(self._draft.recipients))
        if self._suggestions.is_open:
            key = key_label_for("complete", KeyContext.COMPOSE)
            return show.make_sanitized_content(f"Press {key} to accept the selected address", "$faint")
        to = _parse_handle(self.get_cached_child("compose-to", Input).value)
        if not to:
            return Content(" ")
        problem = explain_why_not_online(fleet, to, now)
        if problem:
            return show.make_sanitized_content(problem, "$warning")
        return show.make_sanitized_content(f"@{to} is online", "$state-done")

    def _sync_recipient_field(self) -> None:
        """Update the draft and the suggestions from the field's current value.

        A key that follows typing at once can be handled before the field's `Changed` event has arrived.
        """
        self._draft.to = _parse_handle(self.get_cached_child("compose-to", Input).value)
        self._show_suggestions()

    def _show_suggestions(self) -> None:
        """Suggest the addresses of online agents while the recipient field has focus."""
        field = self.get_cached_child("compose-to", Input)
        typed = _parse_handle(field.value)
        matches = []
        if field.has_focus:
            matches = suggest_recipient_handles(self.machine_state.fleet, typed, self.machine_state.now())
        # An address that is already typed in full needs no suggestion.
        self._suggestions.show_suggestions([] if matches == [typed] else matches, _SUGGESTION_LINES)

    def _paint_suggestion(self, handle: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        fleet = self.machine_state.fleet
        now = self.machine_state.now()
        entry = self.machine_state.find_agent_list_entry(handle)
        if entry is None:
            return ()
        name_width = min(_MAX_HANDLE_CELLS, max(_MIN_HANDLE_CELLS, width // 2))
        state_width = max(0, width - name_width - _SUGGESTION_MARGIN_CELLS)
        state = show.sanitize(wording.format_agent_state_and_summary(fleet, entry, now))
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            fit_span(handle, name_width, "strong" if selected else ""),
            StyledTextSpan("  " + show.fit_to_width(state, state_width), "dim"),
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
                # Enter keeps an exact address, even if a longer one is suggested.
                if self._draft.to not in self.machine_state.fleet.registry_entries:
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

    def _save_draft(self) -> None:
        # The store owns the save, so that closing this dialog does not cancel it.
        self.dashboard.drafts.sync_later(self._draft)

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        """Edit the draft in the user's external editor."""
        error = await self.get_cached_child("compose-text", TextBox).edit_in_editor(self.machine_state)
        self._show_error(error)

    def action_new_line(self) -> None:
        self.get_cached_child("compose-text", TextBox).type_text("\n")

    def _list_destinations(self) -> list[Destination]:
        return list_destinations(self.machine_state, self._draft.to)

    # -- sending -------------------------------------------------------------------------------------------------------

    def _show_send_progress_or_error(self) -> None:
        result = self.get_cached_child("compose-result", show.SanitizedTextWidget)
        error = self._error or self._draft.send_error
        result.display = self._draft.sending or bool(error)
        if self._draft.sending:
            result.set_content(Content.styled("Sending …", "$faint"))
        else:
            lines = [show.make_sanitized_content(line, "b $error") for line in error.split("\n")]
            result.set_content(Content("\n").join(lines))

    def _show_error(self, error: str) -> None:
        self._error = error
        if self.is_open:
            self._show_send_progress_or_error()

    @on(Button.Pressed, "#compose-close")
    def action_back(self) -> None:
        """Close the dialog, and delete the draft if it is empty."""
        if self._draft.is_empty and not self._draft.sending:
            self.app.run_worker(self.dashboard.drafts.delete(self._draft), group="keep", exit_on_error=False)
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
            self._start_sending()

    @work(group="ask", exclusive=True, exit_on_error=False)
    async def _confirm_and_broadcast(self) -> None:
        fleet = self.machine_state.fleet
        now = self.machine_state.now()
        recipients = list_broadcast_recipients(fleet, self._draft)
        if not recipients:
            self._show_error("Not sent: there is nobody to write to")
            return
        question = f"Send this to {pluralize(len(recipients), 'agent')}?"
        offline = list_offline_recipients(fleet, recipients, now)
        lines = [("Online", f"{len(recipients) - len(offline)} will get it")]
        if offline:
            lines.append(("Offline", f"{len(offline)} will not ({', '.join(offline)})"))
        keys = f"{key_label_for('mark')} and press {key_label_for('reply')}"
        lines.append(("Note", f"This wakes nobody. To have agents act now, mark them with {keys}"))
        dialog = ConfirmDialog(self.machine_state, question, tuple(lines), "Send to all")
        if await self.push_screen_and_await_result(dialog):
            self._start_sending()

    def _start_sending(self) -> None:
        # The app owns the worker, so that closing this dialog does not cancel the send.
        self.app.run_worker(self._send_draft(), group="send", exit_on_error=False)

    async def _send_draft(self) -> None:
        sending = self.dashboard.drafts.send_draft(self._draft)
        # The draft counts as being sent only once the coroutine has started, so the progress is drawn after that.
        self.call_later(self._show_send_progress_or_error)
        succeeded = await sending
        if self.is_open:
            self._show_send_progress_or_error()
            self.refresh_from_agent_snapshot()
        # A draft that was edited during the send is kept, and the dialog then stays open.
        is_draft_kept = self.dashboard.drafts.get(self._draft.slot) is self._draft
        self._is_sent = succeeded and not is_draft_kept
        self._close_if_sent()

    @on(ScreenResume)
    def _close_if_sent(self) -> None:
        """Close the dialog after a send. A covered dialog cannot close, so this also runs when it is uncovered."""
        if self._is_sent and self.is_active:
            self.dismiss()


def _parse_handle(typed: str) -> str:
    """Strip whitespace and an optional leading `@` from a typed address."""
    return typed.strip().removeprefix("@")
