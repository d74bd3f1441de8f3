"""Parses a search query, matches it against a message, and cuts excerpts around the match."""

import re

EXCERPT_CHARS = 200
NO_PROMPT = "(went on without a prompt)"
"""Shown in place of the excerpt of a prompt, for a turn that had none."""


def parse_query(query: str) -> tuple[str, ...]:
    """Split a search query into lower-case terms. Text in double quotes is one term."""
    matches = re.findall(r'"([^"]+)"(?!\S)|(\S+)', query.lower())
    return tuple(dict.fromkeys(quoted or word for quoted, word in matches))


def contains_all_terms(text: str, terms: tuple[str, ...]) -> bool:
    """Return whether `text` contains all of the search terms, ignoring case."""
    text = text.lower()
    return bool(text) and all(term in text or _find_term(text, term) >= 0 for term in terms)


def _find_term(text: str, term: str) -> int:
    """Return the index of a search term in `text`, or -1. A space in a phrase matches any whitespace."""
    if " " not in term.strip():
        return text.find(term)
    match = re.search(r"\s+".join(map(re.escape, re.split(r"(?<=\S) +(?=\S)", term))), text)
    return match.start() if match else -1


def clip_around_match(text: str, terms: tuple[str, ...], chars: int, lead: int) -> str:
    """Return an excerpt of `chars` characters that starts at most `lead` characters before the first search term.

    An ellipsis marks each end at which `text` was cut.
    """
    position = _find_term(text.lower(), terms[0]) if terms else 0
    start = 0
    if position > lead:
        # Start at a word, if one begins within the lead.
        space = text.find(" ", position - lead, position)
        start = space + 1 if space >= 0 else position - lead
    prefix = "…" if start > 0 else ""
    suffix = "…" if start + chars < len(text) else ""
    return prefix + text[start : start + chars] + suffix


def make_excerpt(text: str, terms: tuple[str, ...] = ()) -> str:
    """Return a one-line excerpt of `text` that includes the first search term."""
    return " ".join(clip_around_match(text, terms if len(text) > EXCERPT_CHARS else (), EXCERPT_CHARS, 40).split())
