"""Which lines a person's filter lets through. Pure."""

from __future__ import annotations

from sot_tui.base import typed
from sot_tui.base.light import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.state import Shown, called, derive, line_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.values import Agent, Fleet

_FILTER_FIELDS = frozenset({"state", "host"})


class Term(NamedTuple):
    """One word of a filter."""

    field: str
    """`state`, `host`, or empty for a text that may stand anywhere."""
    text: str
    negated: bool = False


def terms(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> tuple[Term, ...]:
    """Return the words of a filter: `state:blocked`, `host:box`, a plain text, and any of them behind a `!`."""
    found = []
    for word in text.casefold().split():
        bare = typed.handle(word.removeprefix("!"))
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
    return f"{wrong[0]} is no field; there is {known}" if wrong else ""


def filtered(fleet: Fleet, keys: Iterable[str], text: str, now: float) -> tuple[str, ...]:
    """Return those lines that every word of a filter lets through, in the order given."""
    wanted = terms(text)
    return tuple(
        key
        for key in keys
        if (one := line_of(fleet, key)) is not None
        and (not wanted or _lets_through(wanted, one, derive(fleet, one, now)))
    )


def _lets_through(wanted: tuple[Term, ...], one: Agent, shown: Shown) -> bool:
    return all(_fits(term, one, shown) is not term.negated for term in wanted)


def _fits(term: Term, one: Agent, shown: Shown) -> bool:
    if term.field == "host":
        return one.host.casefold().startswith(term.text)
    if term.field == "state":
        return any(word.startswith(term.text) for word in (shown.state.value, shown.word))
    return any(term.text in text.casefold() for text in (called(one), shown.word, shown.summary, one.host, one.repo))
