"""Parses the user's filter text and applies it to the agent list. No I/O."""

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
    """One whitespace-separated term of a filter."""

    field: str
    """`state`, `host`, `is`, or empty to match the text in any field."""
    text: str
    negated: bool = False


def terms(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> tuple[Term, ...]:
    """Parse a filter into terms: `state:blocked`, `host:atlas` or plain text. A leading `!` negates a term."""
    parsed = []
    for word in text.casefold().split():
        bare = typed_values.handle(word.removeprefix("!"))
        field, colon, value = bare.partition(":")
        has_field = bool(colon) and field in fields
        # An incomplete term (`!`, `state:`) is ignored, because the user is still typing it.
        if value if has_field else bare:
            parsed.append(Term(field if has_field else "", value if has_field else bare, word.startswith("!")))
    return tuple(parsed)


def no_fields(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> str:
    """Return a warning if the filter uses an unknown `field:` prefix, otherwise "".

    Such a term is matched as plain text, so a typo would otherwise empty the list without explanation.
    """
    split_terms = [word.removeprefix("!").partition(":") for word in text.casefold().split()]
    unknown = [f"{field}:" for field, colon, _ in split_terms if colon and field.isalpha() and field not in fields]
    known = ", ".join(f"{field}:" for field in sorted(fields, reverse=True))
    return f"Unknown filter {unknown[0]}; try {known}" if unknown else ""


def filtered(fleet: Fleet, entries: Iterable[Line], text: str, now: float) -> list[Line]:
    """Return the list entries that match every term of the filter, preserving their order."""
    filter_terms = terms(text)
    return [
        entry
        for entry in entries
        if not filter_terms or _lets_through(filter_terms, entry, derive(fleet, entry.one, now))
    ]


def _lets_through(filter_terms: tuple[Term, ...], entry: Line, status: Shown) -> bool:
    return all(_fits(term, entry, status) is not term.negated for term in filter_terms)


def _fits(term: Term, entry: Line, status: Shown) -> bool:
    agent = entry.one
    if term.field == "host":
        return agent.host.casefold().startswith(term.text)
    if term.field == "is":
        return entry.place[0].name.lower().startswith(term.text)
    states = (entry.state.value, status.word, WORDS[entry.state].lower())
    if term.field == "state":
        return any(word.startswith(term.text) for word in states)
    names = (entry.label.heading, entry.label.runs, entry.label.agent, "" if agent.label else f"@{agent.handle}")
    texts = (*names, *states, status.summary, agent.host, agent.repo, entry.mark.note)
    return any(term.text in text.casefold() for text in texts)
