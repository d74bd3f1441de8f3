"""The dialog for writing a message as the operator, to one handle or to all.

The result is the protocol's literal line, `filed -> @h` or `FAILED -> @h: <reason>`. The dialog warns before sending if
the recipient is offline or unknown. The draft is stored until the message is filed (see `drafts`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import Paste
from textual.message import Message
from textual.widgets import Button, Input, TextArea

from sot_tui.base.text import visible_lines
from sot_tui.comm.names import is_handle
from sot_tui.fleet import state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.list import wording
from sot_tui.screens.messages import editor
from sot_tui.screens.messages.drafts import TO_ALL, Draft, slot_of_handle, slot_of_reply, slot_of_several
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine
from sot_tui.screens.widgets.suggestions import Completion

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.timer import Timer

    from sot_tui.engine.client import Letter
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.desk import Desk

PASTE_LIMIT = 100_000
"""Maximum characters per paste. There are better ways to give an agent a whole file."""
CUT = f"Only the first {PASTE_LIMIT:,} characters were pasted. To send a whole file, use sot-tui send --file"
KEEP_SECS = 0.5
"""Delay between the last keystroke and saving the draft. A crash loses at most this much typing."""
QUOTE_LINES = 30
"""Maximum number of lines quoted in a reply."""
ABOUT_CHARS = 200
"""Maximum length of the "In reply to" line."""
_KNOWN_LINES = 5
_HANDLE_CELLS = 30


def write_to(desk: Desk, handle: str, note: str = "") -> ComposeScreen:
    return ComposeScreen(desk, desk.drafts.open(Draft(slot_of_handle(handle), handle)), note)


def answer(desk: Desk, handle: str, question: str) -> ComposeScreen:
    """Return a compose dialog that quotes an agent's question."""
    quote = "\n".join(f"> {show.paragraph(line)}".rstrip() for line in question.split("\n"))
    text = f"@{handle} asks:\n{quote}\n\n"
    draft = Draft(slot_of_handle(handle), handle, text, question.split("\n", 1)[0][:ABOUT_CHARS], prefill=text)
    return ComposeScreen(desk, desk.drafts.open(draft))


def anew(desk: Desk) -> ComposeScreen:
    """Return a compose dialog with no recipient filled in."""
    return ComposeScreen(desk, desk.drafts.open(Draft(slot_of_handle(""))))


def reply(desk: Desk, message: Letter) -> ComposeScreen:
    """Return a compose dialog that quotes the message being replied to."""
    text = quoted(message)
    about = message.text.lstrip("\n").split("\n", 1)[0][:ABOUT_CHARS]
    draft = Draft(slot_of_reply(message), message.sender, text, about, prefill=text)
    return ComposeScreen(desk, desk.drafts.open(draft))


def to_all(desk: Desk) -> ComposeScreen:
    return ComposeScreen(desk, desk.drafts.open(Draft(TO_ALL, to_all=True)))


def to_several(desk: Desk, handles: tuple[str, ...], note: str = "") -> ComposeScreen:
    """Return a compose dialog that sends the same message to each of several handles."""
    return ComposeScreen(desk, desk.drafts.open(Draft(slot_of_several(handles), to_all=True, left=handles)), note)


def quoted(message: Letter) -> str:
    """Return the start of a reply: an attribution line, then the original text with `>` before each line."""
    lines = message.text.replace("\r\n", "\n").rstrip("\n").split("\n")
    quote = [f"> {show.paragraph(line)}".rstrip() for line in lines[:QUOTE_LINES]]
    if len(lines) > QUOTE_LINES or not message.whole:
        quote.append("> […]")
    when = f" at {show.plain(message.at)}" if message.at else ""
    return "\n".join([f"@{message.sender} wrote{when}:", *quote, "", ""])


def receivers(fleet: Fleet, draft: Draft) -> list[str]:
    """Return the handles that a broadcast goes to: those not reached yet, or else everyone but the operator."""
    return list(draft.left) or [handle for handle in fleet.agents if handle != fleet.operator]


def fault_of(draft: Draft) -> str:
    """Return why a draft cannot be sent, or an empty string if it is valid."""
    if not draft.to_all and not is_handle(draft.to):
        return "Not sent: choose a recipient first"
    return "" if draft.text.strip() else "Not sent: the message is empty"


class Writing(TextArea):
    """A text area that strips control characters from pasted text and limits its length."""

    class Cut(Message):
        """Posted when a paste was truncated to `PASTE_LIMIT`."""

    async def _on_paste(self, event: Paste) -> None:
        clean = visible_lines(event.text.replace("\r", "\n") if "\n" not in event.text else event.text, PASTE_LIMIT)
        await super()._on_paste(Paste(clean[:PASTE_LIMIT]))
        if max(len(clean), len(event.text)) > PASTE_LIMIT:
            self.post_message(self.Cut())
        event.stop()
        event.prevent_default()


class ComposeScreen(Dialog[None]):
    """Edits one draft until it is sent or the dialog is closed."""

    WHERE = Where.COMPOSE
    AUTO_FOCUS = ""

    def __init__(self, desk: Desk, draft: Draft, note: str = "") -> None:
        """`note` is shown above the text, unless the message is a reply."""
        super().__init__(desk)
        self._draft, self._note = draft, note
        self._asked_for_receiver = not draft.to
        self._keeping: Timer | None = None
        self._fault = ""
        """A validation or editor error to display; empty if there is none."""

    def compose(self) -> ComposeResult:
        with Vertical(id="compose"):
            yield show.Words(id="compose-title")
            yield Field(value=self._draft.to, id="compose-to", restrict=r"[@A-Za-z0-9._-]*", max_length=65)
            yield Lines(self._paint_known, id="compose-known")
            yield show.Words(id="compose-live")
            yield show.Words(id="compose-about")
            yield Writing(self._draft.text, id="compose-text", show_line_numbers=False)
            yield show.Words(id="compose-result")
            with Horizontal(id="compose-buttons"):
                yield Button(Content("Send"), id="compose-send", variant="primary", compact=True)
                yield Button(Content("Save draft"), id="compose-close", compact=True)
            yield KeyLine(Where.COMPOSE)

    def on_mount(self) -> None:
        """Restore the draft, and focus the recipient field if it is empty, otherwise the text."""
        draft, recipient_field = self._draft, self.piece("compose-to", Field)
        draft.writing = True
        recipient_field.keys, recipient_field.ending = frozenset({"tab", "enter", "up", "down"}), self._receiver_key
        recipient_field.border_title = Content("To")
        recipient_field.display = not draft.to_all
        self._known = Completion(recipient_field, self.piece("compose-known", Lines), self._taken)
        text_area = self.piece("compose-text", Writing)
        text_area.border_title = Content("Message")
        self.put("compose-title", self._title())
        about = self.piece("compose-about", show.Words)
        about.display = bool(draft.about or self._note)
        about.say(show.words(f"In reply to: {draft.about}" if draft.about else self._note, "$faint"))
        text_area.move_cursor(text_area.document.end)
        # Set focus synchronously, so that a key that is already queued goes to the right field.
        self.set_focus(recipient_field if self._asked_for_receiver and not draft.to_all else text_area)
        self.fleet_changed()
        self._show_result()

    def _title(self) -> Content:
        draft = self._draft
        if draft.to_several:
            return Content.styled(f"Write to {show.counted(len(draft.left), 'agent')}", "b")
        if draft.to_all:
            return Content.styled("Write to all agents", "b")
        prefix = "Reply to" if draft.about else "Write to"
        return (
            show.ours("[b]$what @$to[/]", what=prefix, to=draft.to) if draft.to else Content.styled("New message", "b")
        )

    def on_unmount(self) -> None:
        """Save the draft, however the dialog was closed."""
        self._draft.writing = False
        self.app.run_worker(self.desk.drafts.keep(self._draft), group="keep", exit_on_error=False)

    def fleet_changed(self) -> None:
        """Update the address suggestions and the recipient's online status."""
        if self.is_open:
            self._show_known()
            self.put("compose-live", self._live_words())

    def time_passed(self) -> None:
        """Recheck the recipient, who may go offline while the user writes."""
        self.fleet_changed()

    # -- recipient -----------------------------------------------------------------------------------------------------

    def _live_words(self) -> Content:
        fleet, now = self.desk.fleet, self.desk.now()
        if self._draft.to_several:
            return show.words(", ".join(f"@{handle}" for handle in self._draft.left), "$second")
        if self._draft.to_all:
            return _all_words(fleet, receivers(fleet, self._draft), now, again=bool(self._draft.left))
        to = _handle(self.piece("compose-to", Input).value)
        if self._known.is_open:
            return show.words("Press tab to accept the selected address", "$faint")
        if not to:
            return Content(" ")
        agent = fleet.agents.get(to)
        if to == fleet.operator:
            return show.words("This is your own address", "$warning")
        if agent is None:
            return show.words(f"@{to} is not known here; other machines will be tried", "$warning")
        if not rules.is_live(fleet, agent, now):
            return show.words(f"@{to} is offline and cannot get messages", "$warning")
        return show.words(f"@{to} is online", "$state-done")

    def _list_now(self) -> None:
        """Update the suggestions from the field's current value, without waiting for its `Changed` event."""
        self._draft.to = _handle(self.piece("compose-to", Input).value)
        self._show_known()

    def _show_known(self) -> None:
        """Suggest online handles while the recipient field has focus."""
        field = self.piece("compose-to", Input)
        typed = _handle(field.value)
        matches = completions(self.desk.fleet, typed, self.desk.now()) if field.has_focus else []
        self._known.show([] if matches == [typed] else matches, _KNOWN_LINES)

    def _paint_known(self, handle: str, width: int, selected: bool) -> tuple[Piece, ...]:
        fleet, now = self.desk.fleet, self.desk.now()
        line = self.desk.line(handle)
        if line is None:
            return ()
        name_width = min(_HANDLE_CELLS, max(8, width // 2))
        return (
            Piece("▌ " if selected else "  ", "bar"),
            Piece(show.fit(show.plain(handle), name_width), "strong" if selected else ""),
            Piece("  " + show.fit(show.plain(wording.status(fleet, line, now)), max(0, width - name_width - 5)), "dim"),
            Piece(" "),
        )

    def on_descendant_focus(self) -> None:
        """Show or hide the suggestions as the recipient field gains or loses focus."""
        self.fleet_changed()

    def _receiver_key(self, key: str) -> bool:
        """Handle Up, Down, Tab and Enter in the recipient field."""
        match key:
            case "up":
                self.action_known_up()
            case "down":
                self.action_known_down()
            case "tab":
                self.action_complete()
            case _:
                self._list_now()
                if self._draft.to not in self.desk.fleet.agents:
                    self._known.take()
                self.set_focus(self.piece("compose-text", Writing))
        return True

    def action_known_up(self) -> None:
        self._known.up()

    def action_known_down(self) -> None:
        self._known.down()

    def action_complete(self) -> None:
        """Accept the selected suggestion or, if there is none, move to the next field."""
        self._list_now()
        if not self._known.take():
            self.focus_next()

    def _taken(self, handle: str) -> str:
        self._draft.to = handle
        return handle

    @on(Lines.Clicked, "#compose-known")
    def _known_clicked(self) -> None:
        self._known.take_clicked()

    @on(Input.Changed, "#compose-to")
    def _receiver_changed(self, event: Input.Changed) -> None:
        self._draft.to = _handle(event.value)
        self.fleet_changed()
        self._keep_soon()

    # -- message text --------------------------------------------------------------------------------------------------

    @on(TextArea.Changed, "#compose-text")
    def _text_changed(self, event: TextArea.Changed) -> None:
        self._draft.text = event.text_area.text
        self._keep_soon()

    @on(Writing.Cut)
    def _paste_cut(self) -> None:
        self._say_fault(CUT)

    def _keep_soon(self) -> None:
        if self._keeping is not None:
            self._keeping.stop()
        self._keeping = self.set_timer(KEEP_SECS, self._keep)

    @work(group="keep", exit_on_error=False)
    async def _keep(self) -> None:
        await self.desk.drafts.keep(self._draft)

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_outside(self) -> None:
        """Edit the draft in the user's external editor."""
        text, error = await editor.edit_text(self.app, self.desk, self._draft.text)
        text_area = self.piece("compose-text", Writing)
        text_area.text = text
        text_area.move_cursor(text_area.document.end)
        self._say_fault(error)

    # -- sending -------------------------------------------------------------------------------------------------------

    def _show_result(self) -> None:
        result = self.piece("compose-result", show.Words)
        error = self._fault or self._draft.refused
        result.display = self._draft.sending or bool(error)
        if self._draft.sending:
            result.say(Content.styled("Sending …", "$faint"))
        else:
            result.say(Content("\n").join([show.words(line, "b $error") for line in error.split("\n")]))

    def _say_fault(self, error: str) -> None:
        self._fault = error
        if self.is_open:
            self._show_result()

    @on(Button.Pressed, "#compose-close")
    def action_back(self) -> None:
        """Close the dialog, and delete the draft if it is empty."""
        if self._draft.empty and not self._draft.sending:
            self.app.run_worker(self.desk.drafts.drop(self._draft), group="keep", exit_on_error=False)
        self._draft.writing = False  # set now, because the screen below is shown before this one unmounts
        self.dismiss()

    @on(Button.Pressed, "#compose-send")
    def action_send(self) -> None:
        draft = self._draft
        if draft.sending:
            return
        self._say_fault(fault_of(draft))
        if self._fault:
            return
        if draft.to_all and not draft.to_several:
            self._ask_and_send()
        else:
            # The app owns the worker, so that closing this dialog does not cancel the send.
            self.app.run_worker(self._send(), group="send", exit_on_error=False)

    @work(group="ask", exclusive=True, exit_on_error=False)
    async def _ask_and_send(self) -> None:
        fleet, now = self.desk.fleet, self.desk.now()
        recipients = receivers(fleet, self._draft)
        if not recipients:
            self._say_fault("Not sent: there is nobody to write to")
            return
        question = f"Send this to {show.counted(len(recipients), 'agent')}?"
        offline = [handle for handle in recipients if not _is_live(fleet, handle, now)]
        lines = [("Online", f"{len(recipients) - len(offline)} will get it")]
        if offline:
            lines.append(("Offline", f"{len(offline)} will not ({', '.join(offline)})"))
        if await self.wait_for(Confirm(self.desk, question, tuple(lines), "Send to all")):
            self.app.run_worker(self._send(), group="send", exit_on_error=False)

    async def _send(self) -> None:
        sending = self.desk.drafts.send(self._draft)
        self.call_later(self._show_result)
        succeeded = await sending
        if self.is_open:
            self._show_result()
            self.fleet_changed()
        if succeeded and self.is_current and self.desk.drafts.get(self._draft.slot) is not self._draft:
            self.dismiss()


def completions(fleet: Fleet, typed: str, now: float) -> list[str]:
    """Return the online handles that contain the typed text, prefix matches first."""
    query = typed.lower()
    matches = [
        handle
        for handle, agent in fleet.agents.items()
        if query in handle.lower() and handle != fleet.operator and rules.is_live(fleet, agent, now)
    ]
    return sorted(matches, key=lambda handle: (not handle.lower().startswith(query), handle.lower(), handle))


def _all_words(fleet: Fleet, recipients: list[str], now: float, *, again: bool) -> Content:
    offline = sum(not _is_live(fleet, handle, now) for handle in recipients)
    who = f"To {show.counted(len(recipients), 'remaining agent' if again else 'agent')}"
    if not offline:
        return show.words(f"{who}, all online", "$state-done")
    are = "is" if offline == 1 else "are"
    return show.words(f"{who} · {offline} {are} offline and will not get it", "$warning")


def _is_live(fleet: Fleet, handle: str, now: float) -> bool:
    agent = fleet.agents.get(handle)
    return agent is not None and rules.is_live(fleet, agent, now)


def _handle(typed: str) -> str:
    """Strip whitespace and an optional leading `@` from a typed handle."""
    return typed.strip().removeprefix("@")
