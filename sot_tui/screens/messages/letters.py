"""The base class of the message screens: a list on the left, the selected message on the right.

A message in an inbox is filed. It is read once the recipient's cursor has passed it. "Opened" is the dashboard's own
flag for messages that the user has viewed. The list holds only the start of a long message, and the rest is loaded when
it is selected. All message content is untrusted text.
"""

from __future__ import annotations

from abc import abstractmethod
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar

from textual import on, work
from textual.containers import Vertical
from textual.content import Content

from sot_tui.base.clock import seconds_of
from sot_tui.base.text import visible_lines
from sot_tui.comm.names import is_handle
from sot_tui.engine.client import Body, Kind, Known, LayOut, MarkOpened, Outcome, ReadLetter, TakeUp
from sot_tui.fleet import explanation
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import MEDIUM_FROM, Place
from sot_tui.screens.messages import compose, editor
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.reader import Reader
from sot_tui.screens.widgets.split_view import Split
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.widget import AwaitMount, Widget

    from sot_tui.engine.client import Letter
    from sot_tui.screens.desk import Desk

OPENED_SECS = 1.0
"""A message counts as opened after being displayed this long, so scrolling past it does not open it."""
COPY_BYTES = 70_000
"""Maximum bytes to copy. In base64 this fits one OSC 52 clipboard sequence (xterm allows 100 kB)."""

_AGE_CELLS = 5
_LABEL_CELLS = 7
_NOTES = {
    Kind.OTHER: "Sent by this inbox's owner, or to somebody else; it never counts as unread",
    Kind.UNPARSED: "This line of the inbox is not a valid message; it is shown as it is",
}


class LettersScreen(Place[None]):
    """A list of messages with a reading pane. Subclasses supply the messages, their order and the title."""

    WHERE = Where.MAIL
    OFFERS = True
    AUTO_FOCUS = "#index"
    WHO_CELLS: ClassVar[int] = 20
    """Maximum width of the sender or recipient column."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._body: tuple[Letter, Body] | None = None
        """The full text of the most recently loaded long message."""
        self._shown: Letter | None = None
        self._shown_since = 0.0
        self.words: tuple[str, ...] = ()
        """Search terms to highlight in the message text."""

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    @abstractmethod
    def letter_of(self, key: str) -> Letter | None:
        """Return the message for a list key, or None if it is not loaded yet."""

    @abstractmethod
    def say_title(self) -> None:
        """Update the title line."""

    @abstractmethod
    def opened(self, message: Letter) -> None:
        """Replace the cached copy of a message that has just been marked as opened."""

    def above(self) -> list[Widget]:
        """Return extra widgets to place between the title and the message list."""
        return []

    def sign(self, message: Letter) -> str:
        """Return a message's status symbol: new or not in the user's inbox, read or unread in any other."""
        if message.inbox == self.desk.fleet.operator:
            return "" if message.opened else show.NEW
        return show.READ if message.read else show.UNREAD

    def signs(self) -> tuple[tuple[str, str], ...]:
        """Return the status symbols and their meanings, for the help screen."""
        return (
            (show.NEW, "A message to you that you have not opened."),
            ("no sign", "A message to you that you have opened."),
            (show.UNREAD, "The agent has not read it yet."),
            (show.READ, "The agent has read it."),
        )

    def who(self, message: Letter) -> str:
        """Return the text for a message's name column; by default, the sender."""
        return self.called(message.sender) or "?"

    def called(self, handle: str) -> str:
        """Return "you" for the user's own handle, and any other handle unchanged."""
        return "you" if handle and handle == self.desk.fleet.operator else handle

    def empty_words(self) -> str:
        """Return the placeholder for the reading pane when no message is selected."""
        return "No messages"

    # -- layout --------------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        yield MailTitle(id="mail-title")
        yield LockBanner(self.desk)
        yield from self.above()
        yield with_letter(Lines(self._paint, id="index"))
        yield MessageLine(self.desk)
        yield KeyLine(Where.MAIL)

    def time_passed(self) -> None:
        """Refresh the message ages, and mark the displayed message as opened after `MARK_OPENED_SECS`."""
        if not self.is_open:
            return
        self.piece("index", Lines).repaint()
        message = self._shown
        if message is not None:
            self._say_head(message)
            if self.is_current and self.desk.now() - self._shown_since >= OPENED_SECS:
                self.mark(message)

    # -- message list --------------------------------------------------------------------------------------------------

    def letter(self) -> Letter | None:
        selected = self.piece("index", Lines).selected
        return self.letter_of(selected) if selected is not None else None

    def _paint(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        message = self.letter_of(key)
        bar = Piece("▌ " if selected else "  ", "bar")
        if message is None:
            return (bar, Piece(show.fit("  …", width - 2), "dim"))
        return (bar, *self.pieces(message, width - 2))

    def pieces(self, message: Letter, width: int) -> tuple[Piece, ...]:
        """Return the spans of a message's list entry: status symbol, name, first line and age."""
        name_width = min(self.WHO_CELLS, max(8, width * self.WHO_CELLS // (self.WHO_CELLS + 40)))
        text_width = max(0, width - 2 - name_width - 2 - _AGE_CELLS - 1)
        symbol = self.sign(message)
        return (
            Piece(show.fit(symbol, 2), "count" if symbol == show.NEW else "dim"),
            Piece(show.fit(show.plain(self.who(message)), name_width), self._weight(message)),
            Piece(
                "  " + show.fit(show.plain(show.first_line(message.text)), text_width),
                "dim" if self._weak(message) else "",
            ),
            Piece(show.fit_right(show.age(seconds_of(message.at), self.desk.now()), _AGE_CELLS), "dim"),
            Piece(" "),
        )

    def _weight(self, message: Letter) -> str:
        """Return the style of the name column: bold for unopened messages to the user."""
        if message.inbox == self.desk.fleet.operator:
            return "" if message.opened else "strong"
        return "dim" if message.opened else ""

    def _weak(self, message: Letter) -> bool:
        return message.kind is not Kind.DIRECTED or (message.opened and message.inbox != self.desk.fleet.operator)

    # -- reading pane --------------------------------------------------------------------------------------------------

    @on(Lines.Moved, "#index")
    def show_letter(self) -> None:
        """Show the selected message. For a long one, show the start at once and load the rest."""
        if not self.is_open:
            return
        message = self.letter()
        if message is None:
            self._shown = None
            self.put("letter-head", show.words(self.empty_words(), "$faint"))
            self.piece("letter-text", Reader).read("")
            return
        if not self._shows(message):
            self._shown_since = self.desk.now()
            self.piece("mail", Split).remove_class("reading")
        self._shown = message
        self._say_head(message)
        if message.whole:
            self.piece("letter-text", Reader).read(message.text, words=self.words)
        elif self._body is not None and _place(self._body[0]) == _place(message):
            self._say_body(message, self._body[1])
        else:
            self.piece("letter-text", Reader).read(message.text, note="Loading the rest …", words=self.words)
            self._bring(message)

    @work(group="body", exclusive=True, exit_on_error=False)
    async def _bring(self, message: Letter) -> None:
        body = await self.desk.client.do(ReadLetter(message))
        self._body = (message, body)
        if self._shows(message) and self.is_open:
            self._say_body(message, body)

    def _shows(self, message: Letter) -> bool:
        return self._shown is not None and _place(self._shown) == _place(message)

    def _say_body(self, message: Letter, body: Body) -> None:
        text = body.text or message.text
        omitted = body.chars - len(body.text)
        note = body.fault or (
            f"… and {omitted:,} more characters. Press o to open it all in your editor" if omitted else ""
        )
        self.piece("letter-text", Reader).read(text, note=note, words=self.words)

    def _say_head(self, message: Letter) -> None:
        now = self.desk.now()
        sent_at = seconds_of(message.at)
        sent = f"{message.at or 'unknown'}{f' · {show.age(sent_at, now)} ago' if sent_at is not None else ''}"
        recipient = "everybody" if message.kind is Kind.BROADCAST else self.called(message.to) or "unknown"
        ended = explanation.has_ended(self.desk.fleet, message.inbox, self.desk.now())
        if self.size.width < MEDIUM_FROM:
            fields = [
                ("", f"{self.called(message.sender) or '?'} → {self.called(message.to) or 'all'}"),
                ("", f"{sent} · {known(message, ended=ended)}"),
            ]
        else:
            repo = f" ({message.repo})" if message.repo and message.sender != self.desk.fleet.operator else ""
            fields = [
                ("from", f"{self.called(message.sender) or 'unknown'}{repo}"),
                ("to", recipient),
                ("sent", sent),
                ("status", known(message, ended=ended)),
            ]
        if message.kind in _NOTES:
            fields.append(("note" if fields[0][0] else "", _NOTES[message.kind]))
        width = max(10, self.piece("letter-head", show.Words).size.width)
        lines = [show.hang(label, value, width, _LABEL_CELLS if label else 0, 2) for label, value in fields]
        self.put("letter-head", Content("\n").join(lines))

    # -- marking as opened ---------------------------------------------------------------------------------------------

    def mark(self, message: Letter) -> None:
        if not message.opened and message.mark:
            self._mark(message)

    @work(group="mark", exit_on_error=False)
    async def _mark(self, message: Letter) -> None:
        self.desk.say(await self.desk.client.do(MarkOpened(message)))
        opened = replace(message, opened=True)
        self.opened(opened)
        if self._shows(message):
            self._shown = opened
        if self.is_open:
            self.piece("index", Lines).repaint()

    @on(Lines.Clicked, "#index")
    def _clicked(self) -> None:
        message = self.letter()
        if message is not None:
            self.mark(message)

    @on(Lines.Opened, "#index")
    def _twice_clicked(self) -> None:
        if self.may("open_letter"):
            self.action_open_letter()

    # -- actions -------------------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        if reason := super().why_not(name):
            return reason
        if name == "pane_left" and not self.piece("letter-text", Reader).has_focus:
            return "There is nothing further left"
        if name == "pane_right" and self.piece("letter-text", Reader).has_focus:
            return "There is nothing further right"
        if name == "next_need":
            return "That works in an inbox only"
        if name in {"threads", "sent"}:
            return "" if self.owner() else "You have no address here yet"
        if name not in _ABOUT_ONE:
            return ""
        message = self.letter()
        if message is None:
            return "No message is selected"
        return _why_no_reply(message, self.desk.fleet.operator) if name == "reply" else ""

    def action_open_letter(self) -> None:
        self.into_letter()

    def into_letter(self) -> None:
        """Mark the selected message as opened and focus the reading pane."""
        message = self.letter()
        if message is not None:
            self.mark(message)
            self.piece("mail", Split).add_class("reading")
            self.piece("letter-text", Reader).focus()

    def out_of_letter(self) -> None:
        self.piece("mail", Split).remove_class("reading")
        self.piece("index", Lines).focus()

    def action_pane_left(self) -> None:
        self.out_of_letter()

    def action_pane_right(self) -> None:
        self.into_letter()

    def action_reply(self) -> AwaitMount | None:
        message = self.letter()
        if message is None:
            return None
        self.mark(message)
        return self.app.push_screen(compose.reply(self.desk, message))

    def action_next_need(self) -> None:
        """Select the user's next unopened message. Only the inbox screen implements this."""

    def action_search(self) -> AwaitMount | None:
        return self.desk.open.mail_search()

    def action_threads(self) -> None:
        self.desk.open.threads(self.owner())

    def action_sent(self) -> None:
        self.desk.open.sent(self.owner())

    def owner(self) -> str:
        """Return the handle whose mail is shown; by default, the user's."""
        return self.desk.fleet.operator

    def action_copy(self) -> None:
        message = self.letter()
        if message is not None:
            self.mark(message)
            self._copy(message)

    @work(group="copy", exclusive=True, exit_on_error=False)
    async def _copy(self, message: Letter) -> None:
        body = Body(message.text, message.chars) if message.whole else await self.desk.client.do(ReadLetter(message))
        if body.fault:
            self.desk.refuse(body.fault)
            return
        # Strip control characters, so that the text is safe to paste into a shell.
        text = visible_lines(body.text, 4 * len(body.text) + 1)
        copied = text.encode("utf-8", "replace")[:COPY_BYTES].decode("utf-8", "ignore")
        self.app.copy_to_clipboard(copied)
        is_truncated = len(copied) < len(text) or len(body.text) < body.chars
        description = (
            f"the first {len(copied):,} of {body.chars:,} characters" if is_truncated else f"{len(copied):,} characters"
        )
        self.desk.say(Outcome(good=not is_truncated, sentence=show.copied(description)))

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_outside(self) -> None:
        """Open the full text of the selected message in the user's editor."""
        message = self.letter()
        if message is None:
            return
        self.mark(message)
        editor_file = await self.desk.client.do(LayOut(letter=message))
        if editor_file.fault:
            self.desk.refuse(editor_file.fault)
            return
        try:
            error = await editor.edit(self.app, self.desk.editor, editor_file.path)
        finally:
            await self.desk.client.do(TakeUp(editor_file))
        if error:
            self.desk.refuse(error)

    def action_back(self) -> None:
        """Return focus to the list, or close the screen if the list already has focus."""
        if self.piece("letter-text", Reader).has_focus:
            self.out_of_letter()
        else:
            self.dismiss()


class MailTitle(show.Words):
    """The title line of a message screen. Clicking it selects the next unopened message."""

    def on_click(self) -> None:
        screen = self.screen
        if isinstance(screen, LettersScreen) and not screen.why_not("next_need"):
            screen.action_next_need()


_ABOUT_ONE = frozenset({"open_letter", "pane_right", "reply", "copy", "open_outside"})
"""Actions that need a selected message."""


def with_letter(index: Lines) -> Split:
    """Return a split view of the message list and a reading pane."""
    return Split(index, Vertical(show.Words(id="letter-head"), Reader(id="letter-text"), id="letter"), id="mail")


def _why_no_reply(message: Letter, me: str) -> str:
    if not is_handle(message.sender):
        return "The sender has no valid address to reply to"
    return "This is your own message" if message.sender == me else ""


def known(message: Letter, *, ended: bool = False) -> str:
    """Describe a message's delivery status, such as "Delivered, agent told, read". Unknown facts are omitted."""
    if message.kind is Kind.UNPARSED:
        return "In the inbox"
    facts = ["Delivered"]
    if message.rung is not Known.UNKNOWN:
        facts.append("agent told" if message.rung is Known.YES else "agent not told yet")
    facts.append("read" if message.read else explanation.READER_ENDED if ended else "not read yet")
    return ", ".join(facts)


def _place(message: Letter) -> tuple[str, int, str]:
    return (message.inbox, message.line, message.mark)
