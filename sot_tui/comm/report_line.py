"""Reads the line with which an agent says how its turn ended (WAK-15). No I/O, and all text is untrusted.

`SITREP:` means done, `SITREP-QUESTION:` that the user has to answer, and `SITREP-WAITING:` that the agent is waiting
for something else.
"""

import re

from sot_tui.base.records import Record
from sot_tui.base.text import MAX_LINE_CHARS
from sot_tui.comm.facts import StatusSubcommand

KEYWORD = "SITREP"
_SUFFIXES = {StatusSubcommand.DONE: "", StatusSubcommand.BLOCKED: "-QUESTION", StatusSubcommand.WAITING: "-WAITING"}
_VERBS = {suffix: verb for verb, suffix in _SUFFIXES.items()}
_LINE = (
    rf"(?m)^(?P<opening>[ \t#*_]*)(?P<ticks>`*){KEYWORD}(?P<suffix>|-QUESTION|-WAITING)"
    r"(?P<closing>[*_`]*):(?P<text>.*)$"
)
_LONE_SURROGATE = "[\ud800-\udfff]"


class TurnReport(Record):
    verb: StatusSubcommand
    text: str | None
    """The headline, the question or what is awaited. None if nothing follows the keyword."""

    @property
    def asks(self) -> bool:
        return self.verb is StatusSubcommand.BLOCKED

    @property
    def waits(self) -> bool:
        return self.verb is StatusSubcommand.WAITING

    @property
    def headline(self) -> str:
        return _strip_end_of_bold(self.text or "")

    @property
    def line(self) -> str:
        return f"{KEYWORD}{_SUFFIXES[self.verb]}: {self.headline}".rstrip()


def find_report(message: str) -> TurnReport | None:
    """Return the last report line of a message.

    It may be a heading, bold or italic. If nothing follows the keyword, the next line that is not empty is its text.
    """
    match = _find_line(message)
    if match is None:
        return None
    text = _read_text(match)
    if not text:
        text = message[match.end() :].strip().partition("\n")[0].strip()
    text = re.sub(_LONE_SURROGATE, "\ufffd", text)
    if len(text) > MAX_LINE_CHARS:
        text = text[: MAX_LINE_CHARS - 1] + "…"
    return TurnReport(_VERBS[match["suffix"]], text or None)


def put_headline_first(message: str) -> str:
    """Return a message for readers who do not know the keyword: the report's text, and then the rest."""
    match = _find_line(message)
    if match is None:
        return message
    headline = _strip_end_of_bold(_read_text(match))
    parts = (headline, message[: match.start()].strip(), message[match.end() :].strip())
    return "\n\n".join(filter(None, parts))


def remove_keyword(message: str) -> str:
    """Return a message for readers who do not know the keyword, with the report's text in its place."""
    match = _find_line(message)
    if match is None:
        return message
    text = _strip_end_of_bold(_read_text(match))
    if _VERBS[match["suffix"]] is StatusSubcommand.WAITING:  # its text, such as "for CI", is no sentence alone
        text = f"Waiting: {text}"
    return f"{message[: match.start()]}{text}{message[match.end() :]}".strip("\n")


def _strip_end_of_bold(text: str) -> str:
    """Remove what `**SITREP:** text` leaves before the text. The protocol's registry keeps that."""
    return re.sub(r"^[*_]+ ", "", text)


def _find_line(message: str) -> re.Match[str] | None:
    if KEYWORD not in message:
        return None
    end = len(message.rstrip())
    last = None
    for match in re.finditer(_LINE, message):
        # Anywhere but on the last line, backticks mean that the agent only talks about the keyword.
        if not match["ticks"] or match.end() >= end:
            last = match
    return last


def _read_text(match: re.Match[str]) -> str:
    """Return what follows the keyword. Markup may enclose the whole line, or the keyword alone."""
    text = match["text"].rstrip(" \t\r*")
    if match["closing"]:
        return text.strip(" \t")
    underscores = "_" * match["opening"].count("_")
    if not text.startswith("_") or text == underscores:
        text = text.removesuffix(underscores)
    ticks = match["ticks"]
    if text.startswith(ticks):
        text = text.removeprefix(ticks)
    elif ticks in text:
        before, _, after = text.rpartition(ticks)
        text = before + after
    return text.strip(" \t")
