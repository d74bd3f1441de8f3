"""Quotes a message at the start of a reply. A reply that quotes an open question to the user answers it."""

import re

from sot_tui.base.records import Record
from sot_tui.comm import questions
from sot_tui.screens import show
lazy from sot_tui.engine.client import InboxMessage
lazy from sot_tui.screens.mail.drafts import Draft

QUOTE_LINES = 30
"""Maximum number of lines quoted in a reply."""
ABOUT_CHARS = 200
"""Maximum length of the "In reply to" line."""
_QUOTE = re.compile(r"@(?P<sender>\S+) wrote.*:\n(?P<lines>(?:>.*\n)+)\n")


class QuotingReply(Record):
    sender: str
    """The address of the one who is quoted."""
    quoted: str
    question_id: str | None
    words: str


def summarize(text: str) -> str:
    first_line, _, _ = text.partition("\n")
    return first_line[:ABOUT_CHARS]


def quote_line(line: str) -> str:
    return f"> {show.sanitize_long_line(line)}".rstrip()


def quote_message(message: InboxMessage, user: str) -> str:
    """Return the start of a reply: an attribution line, then the original text with `>` before each line."""
    lines = message.text.replace("\r\n", "\n").rstrip("\n").split("\n")
    quote = [quote_line(line) for line in lines[:QUOTE_LINES]]
    if len(lines) > QUOTE_LINES or not message.is_complete:
        quote.append("> […]")
    recipient = f" to @{message.inbox}" if message.to and message.inbox != user else ""
    when = f" at {message.at}" if message.sent_at else ""
    return "\n".join([f"@{message.sender} wrote{recipient}{when}:", *quote, "", ""])


def parse_reply(text: str) -> QuotingReply | None:
    """Take apart a text that begins with the result of `quote_message`."""
    quote = _QUOTE.match(text)
    if quote is None:
        return None
    kind, question_id, quoted = questions.split_message(re.sub(r"(?m)^> ?", "", quote["lines"]))
    is_question = kind == questions.QUESTION
    return QuotingReply(quote["sender"], quoted.strip("\n"), question_id if is_question else None, text[quote.end() :])


def split_draft(draft: Draft) -> tuple[str, str]:
    """Return the quote that `quote_message` has put into a draft, if any, and the user's words."""
    quote = _QUOTE.match(draft.text) if draft.about else None
    return (quote[0], draft.text[quote.end() :]) if quote else ("", draft.text)
