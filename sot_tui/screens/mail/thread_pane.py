"""The right side of the messages screen: a thread's title, its page and the reply box.

The pane holds only the messages near those in sight. It asks for them again when the user scrolls on or mail changes,
so a thread of 100,000 messages costs no more than one of a hundred.
"""

import asyncio
from collections.abc import Callable
from time import monotonic

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.comm import questions
from sot_tui.comm.names import is_valid_handle
from sot_tui.comm.threads import ThreadKind
from sot_tui.engine.client import (
    AnswerAgentRequest,
    CommandOutcome,
    InboxMessage,
    MessageBody,
    ReadMessage,
    ReadThread,
    ThreadPage,
    ThreadStart,
)
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers.guards import JUST_APPEARED, is_too_soon_to_answer
from sot_tui.screens.mail import fate, message_rows, threads
from sot_tui.screens.mail.reply import ReplyBox, ReplyTarget
from sot_tui.screens.mail.shown import ShownMessages
from sot_tui.screens.mail.thread_view import ThreadView
from sot_tui.screens.mail.threads import ListedThread
lazy from sot_tui.screens.mail.names import AddressBook
lazy from sot_tui.screens.window_state import MachineState

_MIN_REACH = 40
_BODY_DELAY_SECS = 0.1
"""The start of a long message is painted before the rest is fetched, which is not at all if the user moves on."""
_SPARE_MESSAGES = 10
"""More messages are loaded when only this many are left beyond those in sight."""


class ThreadPane(Vertical):
    def __init__(self, get_book: Callable[[MachineState], AddressBook]) -> None:
        super().__init__(id="thread-pane")
        self._get_book = get_book
        self._title = show.SanitizedTextWidget(id="thread-title")
        self._notice = show.SanitizedTextWidget(id="thread-notice")
        self.view = ThreadView(self._lay_out)
        self.reply = ReplyBox()
        self.entry: ListedThread | None = None
        self.is_settled = asyncio.Event()
        """Set unless the page is about to show another thread, or another part of it."""
        self.is_settled.set()
        self.question: InboxMessage | None = None
        """The question to the user that a number would answer."""
        self.question_shown_at = 0.0
        self.shown: ShownMessages | None = None
        self._terms: tuple[str, ...] = ()
        self._bodies: dict[str, MessageBody | None] = {}
        """The texts of long messages; None while one is being loaded."""
        self._were_new: set[str] = set()
        """These keep their label for as long as the thread is shown."""
        self._is_outdated = asyncio.Event()
        self._extended_from: str | None = None

    def compose(self) -> ComposeResult:
        yield self._title
        yield self._notice
        yield self.view
        yield self.reply

    # -- loading -------------------------------------------------------------------------------------------------------

    def show_thread(self, entry: ListedThread, terms: tuple[str, ...]) -> None:
        self._terms = terms
        if self.entry and (self.entry.key, self.entry.machines) == (entry.key, entry.machines):
            self.entry = entry
            return
        self.show_notice_only("")
        self.entry = entry
        self.shown = ShownMessages(self.view, entry)
        self.go_to(ThreadStart.NEW, entry.message if entry.is_hit else None)

    def show_notice_only(self, notice: str) -> None:
        self.note_shown_messages()
        self.workers.cancel_node(self)
        self.entry = None
        self.shown = None
        self.question = None
        self._bodies = {}
        self._were_new = set()
        self._show_notice(notice, "$faint")
        self.view.show_page(ThreadPage())
        self.is_settled.set()

    def go_to(self, start: ThreadStart, message: InboxMessage | None = None) -> None:
        if self.entry:
            self.is_settled.clear()
            self._follow_thread(self.entry, start, message)

    def reload(self) -> None:
        self._is_outdated.set()

    @on(ThreadView.Jumped)
    def _jump(self, event: ThreadView.Jumped) -> None:
        self.go_to(event.start)

    @work(group="page", exclusive=True, exit_on_error=False)
    async def _follow_thread(self, entry: ListedThread, start: ThreadStart, wanted: InboxMessage | None) -> None:
        """Show a thread from `start` or from the `wanted` message, and keep the page up to date."""
        page = await self._read_page(entry, start, wanted)
        if not page.error:
            is_chosen = bool(page.messages) and (wanted is not None or start is ThreadStart.FIRST)
            self.view.show_page(page, _choose_top(page, start, wanted), is_chosen=is_chosen)
            self._follow_view()
        self.is_settled.set()
        while True:
            await self._is_outdated.wait()
            page = await self._read_page(entry, start, self._top_message or wanted)
            if page.messages or not (page.error or page.notes):  # unreadable does not mean empty
                self.view.update_page(page)

    async def _read_page(self, entry: ListedThread, start: ThreadStart, around: InboxMessage | None) -> ThreadPage:
        self._is_outdated.clear()
        reach = max(_MIN_REACH, self.size.height)
        page = await threads.read_page(entry, ReadThread(entry.thread, around, start, reach))
        self._show_notice(page.error or "; ".join(page.notes), "$error")
        self._were_new.update(message.key for message in page.messages if not message.opened)
        keys = {message.key for message in page.messages}
        self._bodies = {key: body for key, body in self._bodies.items() if key in keys}
        return page

    @property
    def _top_message(self) -> InboxMessage | None:
        in_sight = self.view.visible_range
        return self.view.page.messages[in_sight.start] if in_sight else None

    def _load_what_comes_into_sight(self, entry: ListedThread) -> None:
        page = self.view.page
        in_sight = self.view.visible_range
        for message in page.messages[in_sight.start : in_sight.stop]:
            if not message.is_complete and message.key not in self._bodies:
                self._bodies[message.key] = None
                self._load_body(entry.find_holder(message), message)
        is_near_start = page.earlier and in_sight.start < _SPARE_MESSAGES
        is_near_end = page.later and len(page.messages) - in_sight.stop < _SPARE_MESSAGES
        top = self._top_message
        # Asking twice from the same place would bring the same page, without end.
        if (is_near_start or is_near_end) and top and top.key != self._extended_from:
            self._extended_from = top.key
            self.reload()

    @work(group="body", exit_on_error=False)
    async def _load_body(self, machine: MachineState, message: InboxMessage) -> None:
        await asyncio.sleep(_BODY_DELAY_SECS)
        body = await machine.client.run_command(ReadMessage(message))
        # Its rows are cached, so laying them out in a thread first keeps the keys responsive.
        await asyncio.to_thread(message_rows.lay_out_text, message.kind, body.text, self.view.text_cells)
        self._bodies[message.key] = body
        self.view.redraw()

    # -- drawing -------------------------------------------------------------------------------------------------------

    def _lay_out(self, message: InboxMessage, cells: int) -> list[message_rows.Row]:
        if self.entry is None:
            raise LookupError("no thread is shown")
        shown = message_rows.ShownMessage(
            message,
            self._bodies.get(message.key),
            is_new=message.key in self._were_new,
            takes_numbers=self.question is not None and self.question.key == message.key,
        )
        return message_rows.lay_out_message(self._get_book(self.entry.users_machine), shown, cells, self._terms)

    def _show_notice(self, text: str, style: str) -> None:
        self._notice.display = bool(text)
        self._notice.set_content(show.make_sanitized_content(text, style))

    @on(ThreadView.Moved)
    def _follow_view(self) -> None:
        if not self.reply.field.is_attached:  # the screen is closing
            return
        entry = self.entry
        if entry is None:
            self._title.set_content(Content(""))
            self.reply.offer(None)
            return
        book = self._get_book(entry.users_machine)
        self._title.set_content(self._format_title(book, entry))
        self._find_question(book)
        self.reply.offer(self._choose_reply_target(book, entry))
        self._load_what_comes_into_sight(entry)
        self.note_shown_messages()

    def _format_title(self, book: AddressBook, entry: ListedThread) -> Content:
        page = self.view.page
        above = page.earlier + self.view.visible_range.start
        below = page.later + len(page.messages) - self.view.visible_range.stop
        position = f"  ↑ {above:,} earlier" if above else ""
        if not self.view.is_at_end:
            position += f"  ↓ {below:,} more" if below else "  ↓ more"
        cells = max(1, self.view.text_cells - len(position))
        names = book.name_thread(entry.thread, cells, entry.message.sent_at)
        lines = [Content.assemble((show.fit_to_width(names, cells), "b"), (position, "$second"))]
        for debtor in map(book.look_up, fate.list_who_owes_an_answer(book, entry.thread)):
            debt = " owe an answer" if debtor.is_user else " owes an answer"
            name = debtor.fit(max(1, self.view.text_cells - len(debt)))
            lines.append(Content.styled(name + debt, "$state-blocked"))
        return Content("\n").join(lines)

    def note_shown_messages(self, *, is_deliberate: bool = False) -> None:
        if self.shown:
            self.shown.record(is_deliberate=is_deliberate)

    # -- answering -----------------------------------------------------------------------------------------------------

    def _find_question(self, book: AddressBook) -> None:
        """Take the chosen question, or else the first whose choices are in sight. The agent list begins there too."""
        asked = [
            message
            for message in self.view.list_messages_ending_in_sight()
            if book.is_user(message.inbox) and fate.find_open_question(book, message)
        ]
        question = self.view.chosen_message
        if question not in asked:
            question = asked[0] if asked else None
        has_changed = (question and question.key) != (self.question and self.question.key)
        self.question = question
        if has_changed:
            self.question_shown_at = monotonic()
            self.view.redraw()

    async def answer_question(self, number: int) -> None:
        question = self.question
        if question is None or self.entry is None:
            return
        machine = self.entry.find_holder(question)
        if number > len(questions.parse_choices(question.text)):
            key = key_label_for("reply", KeyContext.MESSAGES)
            machine.show_error(f"This question has no answer {number}. For your own words, select it and press {key}")
        elif is_too_soon_to_answer(machine.dashboard, self.question_shown_at):
            machine.show_error(JUST_APPEARED)
        else:
            self.note_shown_messages(is_deliberate=True)
            _, question_id, _ = questions.split_message(question.text)
            outcome = await machine.client.run_command(AnswerAgentRequest(question_id, (number,)))
            name = self._get_book(machine).look_up(question.sender).name
            message = outcome.format_with_name(name, f"@{question.sender}")
            machine.show_command_result(CommandOutcome(outcome.succeeded, message))

    @property
    def shows_own_broadcasts(self) -> bool:
        if self.entry is None or self.entry.thread.kind is not ThreadKind.BROADCAST:
            return False
        return self.entry.users_machine.fleet.operator in self.entry.thread.parties

    def _find_message_to_reply_to(self) -> InboxMessage | None:
        """Return the selected message. A notice that no answer came stands for its question."""
        selected = self.view.selected_message
        kind, question_id, _ = questions.split_message(selected.text if selected else "")
        if kind != questions.UNANSWERED:
            return selected
        wanted = (questions.QUESTION, question_id)
        asked = (message for message in self.view.page.messages if questions.split_message(message.text)[:2] == wanted)
        return next(asked, None)

    def _choose_reply_target(self, book: AddressBook, entry: ListedThread) -> ReplyTarget | None:
        agents = [address for address in entry.thread.parties if is_valid_handle(address) and not book.is_user(address)]
        if not agents or entry.thread.kind is ThreadKind.DAMAGED or not book.machine.fleet.is_host:
            return None
        message = self._find_message_to_reply_to()
        if message is None or message.sender not in agents:
            return ReplyTarget(book, entry.thread, tuple(agents), quoted=None)
        agents.sort(key=lambda address: address != message.sender)
        # A reply that directly follows the agent's message needs no quote, unless it is to answer a question.
        is_own_thread = any(map(book.is_user, entry.thread.parties))
        is_latest = not self.view.page.later and message.key == self.view.page.messages[-1].key
        needs_quote = not (is_own_thread and is_latest) or fate.find_open_question(book, message)
        return ReplyTarget(book, entry.thread, tuple(agents), quoted=message if needs_quote else None)


def _choose_top(page: ThreadPage, start: ThreadStart, wanted: InboxMessage | None) -> int:
    """Return the index of the message with which the page opens."""
    messages = page.messages
    last = max(0, len(messages) - 1)
    if wanted:
        # The page may hold another copy of a broadcast, which has the same text and about the same time.
        distances = [
            (message.key != wanted.key, message.text != wanted.text, abs(message.sent_at - wanted.sent_at))
            for message in messages
        ]
        return distances.index(min(distances)) if distances else 0
    if start is ThreadStart.NEW:
        return next((index for index, message in enumerate(messages) if not message.opened), last)
    return 0 if start is ThreadStart.FIRST else last
