"""Which lines a person's filter lets through. Pure."""

from __future__ import annotations

from sot_tui.base import typed_values
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.glance import WORDS, Line
from sot_tui.fleet.state import Shown, derive

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.values import Fleet

_FILTER_FIELDS = frozenset({"state", "host", "is"})


class Term(NamedTuple):
    """One word of a filter."""

    field: str
    """`state`, `host`, `is`, or empty for a text that may stand anywhere."""
    text: str
    negated: bool = False


def terms(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> tuple[Term, ...]:
    """Return the words of a filter: `state:blocked`, `host:box`, a plain text, and any of them behind a `!`."""
    found = []
    for word in text.casefold().split():
        bare = typed_values.handle(word.removeprefix("!"))
        field, sign, value = bare.partition(":")
        known = bool(sign) and field in fields
        # A word that is still being typed (`!`, `state:`) hides nobody.
        if value if known else bare:
            found.append(Term(field if known else "", value if known else bare, word.startswith("!")))
    return tuple(found)


def no_fields(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> str:
    """Return what a filter names as a field though it is none, in words that name the fields; "" for none.

    Such a word stands for itself, so whoever mistypes a field sees nobody and is not told why.
    """
    named = [word.removeprefix("!").partition(":") for word in text.casefold().split()]
    wrong = [f"{field}:" for field, sign, _ in named if sign and field.isalpha() and field not in fields]
    known = ", ".join(f"{field}:" for field in sorted(fields, reverse=True))
    return f"Unknown filter {wrong[0]}; try {known}" if wrong else ""


def filtered(fleet: Fleet, lines: Iterable[Line], text: str, now: float) -> list[Line]:
    """Return those lines that every word of a filter lets through, in the order given."""
    wanted = terms(text)
    return [line for line in lines if not wanted or _lets_through(wanted, line, derive(fleet, line.one, now))]


def _lets_through(wanted: tuple[Term, ...], line: Line, shown: Shown) -> bool:
    return all(_fits(term, line, shown) is not term.negated for term in wanted)


def _fits(term: Term, line: Line, shown: Shown) -> bool:
    one = line.one
    if term.field == "host":
        return one.host.casefold().startswith(term.text)
    if term.field == "is":
        return line.place[0].name.lower().startswith(term.text)
    states = (line.state.value, shown.word, WORDS[line.state].lower())
    if term.field == "state":
        return any(word.startswith(term.text) for word in states)
    names = (line.label.heading, line.label.runs, line.label.agent, "" if one.label else f"@{one.handle}")
    texts = (*names, *states, shown.summary, one.host, one.repo, line.mark.note)
    return any(term.text in text.casefold() for text in texts)
