"""Lays out one message: a heading with its sender, its text, a question's choices, and its fate. No I/O.

Whatever the sender wrote is indented. Only our own headings and notes begin further left, so no text can imitate them.
"""

import re
from collections.abc import Sequence
from functools import lru_cache

from sot_tui.base.records import Record
from sot_tui.base.text import make_search_pattern
from sot_tui.comm import questions
from sot_tui.engine.client import InboxMessage, MessageBody, MessageKind
from sot_tui.fleet.usage import format_local_time
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.mail import fate, quoting
from sot_tui.screens.mail.names import AddressBook, Party
from sot_tui.screens.results.markdown import render_markdown
from sot_tui.screens.widgets.lines import StyledTextSpan, fit_span

Row = tuple[StyledTextSpan, ...]

ASKS = show.STATE_SYMBOLS[State.BLOCKED]
_INDENT = "  "
_MARKUP = re.compile(r"[`*_\[<>#|~\\&]|^\s*(?:[-+=]|\d+[.)])", re.MULTILINE)
_VERBS = {questions.QUESTION: "asks", questions.ANSWER: "answers", questions.UNANSWERED: "did not answer"}
_ODD_LINES = {
    MessageKind.OTHER: "Sent by this inbox's owner, or to somebody else; it never counts as unread",
    MessageKind.UNPARSED: "This line of the inbox is not a valid message; it is shown as it is",
}


class ShownMessage(Record):
    message: InboxMessage
    body: MessageBody | None
    """More of a long message's text, once that is loaded."""
    is_new: bool
    takes_numbers: bool
    """Whether it is the question that a number key would answer."""


def lay_out_message(book: AddressBook, shown: ShownMessage, cells: int, terms: Sequence[str]) -> list[Row]:
    """Return the rows of a message, with search `terms` highlighted. The first row is its heading."""
    message = shown.message
    text = shown.body.text if shown.body and shown.body.text else message.text
    reply = quoting.parse_reply(text) if book.is_user(message.sender) else None
    if reply:  # the quote is worded for the agent, with addresses and tags
        author = book.look_up(reply.sender, message.sent_at).name
        context = f"{author} wrote: {reply.quoted}"
        text = reply.words
    else:
        context = questions.parse_replied_title(text) or ""
    rows = [*_lay_out_context(context, cells), *lay_out_text(message.kind, text, cells)]
    if terms:
        rows = [_highlight(row, terms) for row in rows]
    return [
        _format_heading(book, shown, cells),
        *rows,
        *_wrap_note(show.ELLIPSIS, _describe_missing_text(shown), "dim", cells),
        *_list_choices(message, cells),
        *_list_notes(book, shown, cells),
    ]


@lru_cache(128)
def lay_out_text(kind: MessageKind, text: str, cells: int) -> Sequence[Row]:
    width = cells - len(_INDENT)
    rows: list[Row] = []
    if kind is not MessageKind.UNPARSED:
        tag, _, text = questions.split_message(text)
        if tag == questions.UNANSWERED:  # sot-tui sends this notice in the agent's name
            text = f"({text})"
        if _MARKUP.search(text):
            rows = render_markdown(text, width)
    if not rows:  # it has no markup, is too large to render, or must be shown as it is
        lines = map(show.sanitize_long_line, text.replace("\r\n", "\n").rstrip("\n").split("\n"))
        rows = [(StyledTextSpan(part),) for line in lines for part in show.wrap_text(line, width)]
    return [(StyledTextSpan(_INDENT), *row) for row in rows]


def _lay_out_context(text: str, cells: int) -> list[Row]:
    """Return the rows of what a message replies to."""
    margin = f"{_INDENT}> "
    lines = map(show.sanitize_long_line, text.splitlines())
    parts = (part for line in lines for part in show.wrap_text(line, cells - len(margin)))
    return [(StyledTextSpan(margin + part, "dim"),) for part in parts]


def _format_heading(book: AddressBook, shown: ShownMessage, cells: int) -> Row:
    message = shown.message
    sender = book.look_up(message.sender, message.sent_at) if message.sender else Party("No sender")
    time = f" {format_local_time(message.sent_at, book.machine.now())}" if message.sent_at else ""
    new = " new" if shown.is_new else ""
    kind, _, _ = questions.split_message(message.text)
    verb = f" {_VERBS[kind]}" if kind else ""
    if sender.is_user:
        verb = verb.removesuffix("s")
    room = max(1, cells - len(time) - len(new))
    name = sender.fit(max(1, room - len(verb)))
    room -= show.cell_width(name)
    details = f" ({sender.details}){verb}"
    if not sender.details or show.cell_width(details) > room:
        details = verb
    return (
        StyledTextSpan(name, _choose_name_style(sender, message)),
        StyledTextSpan(show.fit_to_width(details, room), "second"),
        StyledTextSpan(new, "new"),
        StyledTextSpan(time, "dim"),
    )


def _choose_name_style(sender: Party, message: InboxMessage) -> str:
    if sender.is_user:
        return "you"
    return "first-agent" if message.sender == message.thread.parties[0] else "second-agent"


def _describe_missing_text(shown: ShownMessage) -> str:
    body = shown.body
    if body is None:
        return "" if shown.message.is_complete else "Loading the rest"
    omitted = body.chars - len(body.text)
    if not omitted:
        return body.error
    key = key_label_for("open_editor", KeyContext.MESSAGES)
    return f"and {omitted:,} more characters. Press {key} to open it all in your editor"


def _list_choices(message: InboxMessage, cells: int) -> list[Row]:
    rows: list[Row] = []
    for number, choice in enumerate(questions.parse_choices(message.text), 1):
        label = f"{_INDENT}[{number}] "
        for line in show.wrap_text(show.sanitize(choice), cells - len(label)):
            rows.append((StyledTextSpan(label, "strong"), StyledTextSpan(line)))
            label = " " * len(label)
    return rows


def _list_notes(book: AddressBook, shown: ShownMessage, cells: int) -> list[Row]:
    message = shown.message
    if message.kind in _ODD_LINES:
        return _wrap_note("!", _ODD_LINES[message.kind], "dim", cells)
    if message.kind is MessageKind.BROADCAST:
        return []
    recipient = book.look_up(message.inbox)
    name = recipient.fit(cells // 2)
    rows = []
    if message.was_skipped:
        rows += _wrap_note(show.UNREAD, "Never read: it was for an earlier agent with this address", "dim", cells)
    elif not message.read and not recipient.is_user:
        reason = fate.explain_why_unread(book, message.inbox)
        unread = f"{name} has not read this yet"
        rows += _wrap_note(show.UNREAD, f"{unread}: {reason}" if reason else unread, "dim", cells)
    if fate.find_open_question(book, message):
        note = "Waiting for your answer" if recipient.is_user else f"Waiting for an answer from {name}"
        if shown.takes_numbers and book.find_entry(message.sender) is None:
            note = f"Its sender is not in the list. {key_label_for('answer', KeyContext.MESSAGES)} closes it"
        elif shown.takes_numbers and questions.parse_choices(message.text):
            note += ". Press a number"
        # Always one row, because the rows in sight decide which question takes the numbers.
        rows.append((fit_span(f"{ASKS} {note}", cells, "asks"),))
    return rows


def _wrap_note(symbol: str, note: str, style: str, cells: int) -> list[Row]:
    if not note:
        return []
    first, *others = show.wrap_text(show.sanitize(note), cells - len(_INDENT))
    lines = [f"{symbol} {first}", *(_INDENT + line for line in others)]
    return [(StyledTextSpan(line, style),) for line in lines]


def _highlight(row: Row, terms: Sequence[str]) -> Row:
    pattern = re.compile(f"({'|'.join(map(make_search_pattern, terms))})", re.IGNORECASE)
    # `split` returns the matches at the odd positions.
    return tuple(
        StyledTextSpan(piece, f"{span.part} hit" if position % 2 else span.part)
        for span in row
        for position, piece in enumerate(pattern.split(span.text))
    )
