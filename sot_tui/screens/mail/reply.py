"""The box below a conversation, in which the user writes to one of its agents.

Each thread has one draft. It holds the message exactly as it will be sent, so the drafts screen can send it too. If
that begins with a quote, the box shows only the user's words, and names the quoted message above them.
"""

from typing import ClassVar

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.message import Message
from textual.widgets import TextArea
lazy from textual.app import ComposeResult
lazy from textual.binding import BindingType
lazy from textual.timer import Timer

from sot_tui.base.records import Record
from sot_tui.comm.threads import ThreadId, identify_thread
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.mail import fate, quoting
from sot_tui.screens.mail.compose import PASTE_TRUNCATED_MESSAGE, explain_why_draft_cannot_be_sent, list_destinations
from sot_tui.screens.mail.drafts import AUTOSAVE_SECS, Draft, make_draft_key_for_thread
from sot_tui.screens.mail.recipients import explain_why_not_online
from sot_tui.screens.text_box.box import TextBox
lazy from sot_tui.engine.client import InboxMessage
lazy from sot_tui.screens.mail.names import AddressBook
lazy from sot_tui.screens.text_box.attaching import Destination
lazy from sot_tui.screens.window_state import MachineState

_BORDER_CELLS = 8
_NOTE_PADDING_CELLS = 2


class ReplyTarget(Record):
    """What a reply would be, if the user began one now."""

    book: AddressBook
    thread: ThreadId
    recipients: tuple[str, ...]
    """The agents in the thread, the likelier one first."""
    quoted: InboxMessage | None

    @property
    def quoted_key(self) -> str | None:
        return self.quoted.key if self.quoted else None


class _ReplyText(TextBox):
    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(KeyContext.COMPOSE, "screen.")]


class ReplyBox(Vertical):
    """From the moment that it takes the focus, its recipient stays the same, whatever arrives in the thread."""

    class Sent(Message):
        """Posted when a reply is in its recipient's inbox."""

        def __init__(self, machine: MachineState, recipient: str) -> None:
            super().__init__()
            self.machine = machine
            self.recipient = recipient

    def __init__(self) -> None:
        super().__init__(id="reply")
        self.field = _ReplyText(KeyContext.COMPOSE, self._list_destinations, id="reply-text")
        self.field.highlight_cursor_line = False
        self._note = show.SanitizedTextWidget(id="reply-note")
        self._offered: ReplyTarget | None = None
        self._editing: tuple[ReplyTarget, Draft] | None = None
        self._title = ""
        self._autosave_timer: Timer | None = None
        self.display = False

    def compose(self) -> ComposeResult:
        yield self._note
        yield self.field

    def offer(self, target: ReplyTarget | None) -> None:
        """Set what a reply would be. An open box takes that up only while it is empty and its recipient is the same."""
        previous = self._offered
        self._offered = target
        if target and previous and self._editing and not self.field.text:
            begun, _ = self._editing
            is_same_talk = target.thread == begun.thread and len(target.recipients) == 1
            if is_same_talk and target.quoted_key != previous.quoted_key:
                self._start_editing(target)
        self._draw()

    @property
    def can_change_recipient(self) -> bool:
        return self._editing is not None and len(self._editing[0].recipients) > 1

    def _list_destinations(self) -> list[Destination]:
        if self._editing is None:
            return []
        target, draft = self._editing
        return list_destinations(target.book.machine, draft.to)

    # -- the draft -----------------------------------------------------------------------------------------------------

    def on_descendant_focus(self) -> None:
        if self._editing is None and self._offered:
            self._start_editing(self._offered)

    def on_descendant_blur(self) -> None:
        if self.app.app_focus:  # otherwise the user is only in another window, and the focus will return
            self._stop_editing()
            self._draw()

    def on_unmount(self) -> None:
        self._stop_editing()

    def _start_editing(self, target: ReplyTarget, text: str = "") -> None:
        draft = target.book.machine.get_or_add_machine_draft(Draft(make_draft_key_for_thread(target.thread)))
        if draft.is_empty:
            draft.to = target.recipients[0]
            draft.about = quoting.summarize(target.quoted.preview or "an empty message") if target.quoted else ""
            quote = quoting.quote_message(target.quoted, target.book.machine.fleet.operator) if target.quoted else ""
            draft.text = quote + text
        draft.prefill, words = quoting.split_draft(draft)
        draft.is_editing = True
        self._editing = (target, draft)
        self.field.set_text(words)
        self._draw()

    def _stop_editing(self) -> None:
        if self._editing:
            self._record_text()
            self._editing[1].is_editing = False
            self._save()
            self._editing = None

    def _record_text(self) -> None:
        if self._editing is None:
            return
        target, draft = self._editing
        text = draft.prefill + self.field.text
        if text == draft.text:
            return
        draft.text = text
        if not self.field.text.strip():  # deleting the words gives up a reply that has failed
            draft.send_error = ""
        drafts = target.book.machine.dashboard.drafts
        if drafts.get(draft.slot) is None:  # it was sent or deleted on the drafts screen, while this box stayed open
            drafts.get_or_add_draft(draft)

    @on(TextArea.Changed)
    def _save_after_pause(self) -> None:
        self._record_text()
        if self._autosave_timer:
            self._autosave_timer.stop()
        self._autosave_timer = self.set_timer(AUTOSAVE_SECS, self._save)

    def _save(self) -> None:
        if self._editing:
            target, draft = self._editing
            target.book.machine.dashboard.drafts.sync_later(draft)

    @on(TextBox.Cut)
    def _report_cut_paste(self) -> None:
        if self._editing:
            self._editing[0].book.machine.show_error(PASTE_TRUNCATED_MESSAGE)

    # -- actions -------------------------------------------------------------------------------------------------------

    def run_compose_action(self, name: str) -> None:
        """Run an action of `KeyContext.COMPOSE`."""
        if self._editing is None:
            return
        target, draft = self._editing
        if name == "send":
            self._record_text()
            # The app owns the worker, so leaving does not cancel it. Keys that follow wait, and begin the next message.
            self.app.run_worker(self._send(target, draft), group=OPENING, exit_on_error=False)
        elif name == "open_editor":
            self.run_worker(self._edit_in_editor(target.book.machine), group="editor", exit_on_error=False)
        elif name == "complete":
            draft.to = next((address for address in target.recipients if address != draft.to), draft.to)
            self._save()
            self._draw()
        elif name == "suggestion_up":
            self.field.action_cursor_up()
        elif name == "suggestion_down":
            self.field.action_cursor_down()
        else:
            self.field.start_own_action(name)

    async def _edit_in_editor(self, machine: MachineState) -> None:
        machine.show_error(await self.field.edit_in_editor(machine))

    async def _send(self, target: ReplyTarget, draft: Draft) -> None:
        machine = target.book.machine
        words = self.field.text
        refusal = explain_why_draft_cannot_be_sent(Draft(draft.slot, draft.to, words))
        if refusal:
            machine.show_error(refusal)
            return
        self.call_later(self._draw)
        recipient = draft.to
        was_delivered = await machine.dashboard.drafts.send_draft(draft)
        if was_delivered and self._editing and self._editing[1] is draft:
            typed_since = self.field.text.removeprefix(words)
            draft.text = ""
            own_thread = identify_thread(machine.fleet.operator, recipient)
            self._editing = None
            draft.is_editing = False
            machine.dashboard.drafts.sync_later(draft)
            self._start_editing(ReplyTarget(target.book, own_thread, (recipient,), quoted=None), typed_since)
            self.post_message(self.Sent(machine, recipient))
        elif self.is_attached:
            self._draw()

    # -- drawing -------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        self._draw()

    def _draw(self) -> None:
        target = self._editing[0] if self._editing else self._offered
        self.display = target is not None
        if target is None:
            return
        draft = self._editing[1] if self._editing else find_unsent_reply(target.book.machine, target.thread)
        if not self._editing:
            words = quoting.split_draft(draft)[1] if draft else ""
            if words != self.field.text:
                self.field.set_text(words)
        recipient = target.book.look_up(draft.to if draft else target.recipients[0])
        opening = "to " if any(map(target.book.is_user, target.thread.parties)) else "from You to "
        name = recipient.fit(max(1, self.size.width - _BORDER_CELLS - len(opening)))
        title = opening + name
        if title != self._title:  # setting it repaints the box, and this runs with every scroll
            self._title = title
            self.field.border_title = Content(title)
        key = key_label_for("reply", KeyContext.MESSAGES)
        self.field.placeholder = "" if self._editing else f"Press {key} to write"
        notes = _list_notes(target.book, draft, self.size.width - _NOTE_PADDING_CELLS) if draft else []
        self._note.display = bool(notes)
        self._note.set_content(Content("\n").join(notes))


def find_unsent_reply(machine: MachineState, thread: ThreadId) -> Draft | None:
    draft = machine.dashboard.drafts.get(machine.prefix_key_with_machine(make_draft_key_for_thread(thread)))
    return draft if draft and not draft.is_empty else None


def _list_notes(book: AddressBook, draft: Draft, cells: int) -> list[Content]:
    home = book.find_machine(draft.to)
    notes = []
    if draft.sending:
        notes.append(show.make_sanitized_content("Sending …", "$faint"))
    elif draft.send_error:
        notes.append(show.make_sanitized_content(f"{show.FAILED} Not delivered: {draft.send_error}", "b $error"))
    elif warning := explain_why_not_online(home.fleet, draft.to, home.now()):
        notes.append(show.make_sanitized_content(warning, "$warning"))
    if draft.about:
        reply = quoting.parse_reply(draft.text)
        if reply and reply.question_id in fate.list_open_questions(book, draft.to, book.machine.fleet.operator):
            about = show.make_sanitized_content(f"This answers: {draft.about}", "$state-blocked")
        else:
            about = show.make_sanitized_content(f"In reply to: {draft.about}", "$faint")
        notes.append(about.truncate(max(1, cells), ellipsis=True))
    return notes
