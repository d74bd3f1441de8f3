"""Parses the user's filter text and applies it to the agent list. No I/O."""

from collections.abc import Iterable

from sot_tui.base import user_input
from sot_tui.base.records import Record
from sot_tui.base.text import compose
from sot_tui.fleet.checks.current import get_check_to_show
from sot_tui.fleet.checks.wording import describe_check
from sot_tui.fleet.overview import UNMERGED_SECTIONS, AgentListEntry
from sot_tui.fleet.status.display import AgentDisplayStatus, build_display_status
from sot_tui.fleet.status.signs import choose_sign
lazy from sot_tui.fleet.values.fleet import Fleet

_FILTER_FIELDS = frozenset({"state", "host", "is"})


class FilterTerm(Record):
    """One whitespace-separated term of a filter."""

    field: str
    """`state`, `host`, `is`, or empty to match the text in any field."""
    text: str
    negated: bool = False


def parse_filter(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> tuple[FilterTerm, ...]:
    """Parse a filter into terms: `state:blocked`, `host:atlas` or plain text. A leading `!` negates a term."""
    parsed = []
    for word in compose(text).casefold().split():
        bare = user_input.parse_handle(word.removeprefix("!"))
        field, colon, value = bare.partition(":")
        if not (colon and field in fields):
            field = ""
            value = bare
        # An incomplete term (`!`, `state:`) is ignored, because the user is still typing it.
        if value:
            parsed.append(FilterTerm(field, value, negated=word.startswith("!")))
    return tuple(parsed)


def describe_unknown_filter_field(text: str, fields: frozenset[str] = _FILTER_FIELDS) -> str:
    """Return a warning if the filter uses an unknown `field:` prefix, otherwise "".

    Such a term is matched as plain text, so a typo would otherwise empty the list without explanation.
    """
    split_terms = [word.removeprefix("!").partition(":") for word in text.casefold().split()]
    unknown = [f"{field}:" for field, colon, _ in split_terms if colon and field.isalpha() and field not in fields]
    known = ", ".join(f"{field}:" for field in sorted(fields, reverse=True))
    return f"Unknown filter {unknown[0]}; try {known}" if unknown else ""


def filter_agent_list(fleet: Fleet, entries: Iterable[AgentListEntry], text: str, now: float) -> list[AgentListEntry]:
    """Return the list entries that match every term of the filter, preserving their order."""
    filter_terms = parse_filter(text)
    return [
        entry
        for entry in entries
        if not filter_terms
        or _matches_all_terms(filter_terms, entry, build_display_status(fleet, entry.agent, now), now)
    ]


def _matches_all_terms(
    filter_terms: tuple[FilterTerm, ...], entry: AgentListEntry, status: AgentDisplayStatus, now: float
) -> bool:
    return all(_matches_term(term, entry, status, now) is not term.negated for term in filter_terms)


def _matches_term(term: FilterTerm, entry: AgentListEntry, status: AgentDisplayStatus, now: float) -> bool:
    """Return whether an entry matches a term, ignoring negation. A field matches by prefix, plain text anywhere."""
    agent = entry.agent
    check = get_check_to_show(entry.agent, now)
    if term.field == "host":
        return any(name.casefold().startswith(term.text) for name in (agent.host, entry.machine))
    if term.field == "is":
        section = entry.sort_key.section
        words = [section.label, section.name.lower(), check.state.value if check else ""]
        if section in UNMERGED_SECTIONS:
            # Such work counts as a need until it is seen, and then as inactive.
            words += ["unmerged", "needs"] if entry.why else ["unmerged", "inactive", "quiet"]
        return any(word.startswith(term.text) for word in words)
    states = (entry.state.value, status.word, entry.state_label.lower(), choose_sign(entry).word)
    if term.field == "state":
        return any(word.startswith(term.text) for word in states)
    names = (
        entry.label.name_and_title,
        entry.command_as_title,
        entry.label.kind_and_location,
        entry.label.agent,
        agent.mention if agent.is_registered else "",
    )
    texts = (
        *names,
        *states,
        status.summary,
        agent.host,
        agent.repo,
        entry.mark.note,
        describe_check(check, entry.task_status),
        check.summary if check else "",
    )
    return any(term.text in compose(text).casefold() for text in texts)
