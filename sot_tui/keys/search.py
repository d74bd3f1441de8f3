"""Ranks the entries of the palette and the help for what the user has typed, word by word and in any order."""

import re
from collections.abc import Sequence
from typing import NamedTuple

_FILLER = (
    "a an the this that my me i it its to of for in on with from and or how do can want what is are "
    "show view see open read go get list agent agents session sessions task tasks current selected"
)
"""Words that fit nearly every action. They help to rank the entries, but do not decide which ones are found."""
_ENDING = re.compile(r"(?<=\w{3})(?:ing|ed|es|e|(?<!s)s)$")
_DOUBLED_LETTER = re.compile(r"(?<=\w\w)([gmnpt])\1$")

_WHOLE_NAME = 20
_WHOLE_OTHER_NAME = 10
"""What an entry gains if the query is all of one of its names."""
_WORD_OF_NAME = 6
_WORD_OF_OTHER_NAME = 4
_WORD_OF_DESCRIPTION = 2
"""What an entry gains for each word of the query. The beginning of a word gains half."""


class Searchable(NamedTuple):
    """The texts by which an entry is found."""

    name: str
    description: str = ""
    other_names: Sequence[str] = ()


def rank(query: str, entries: Sequence[Searchable]) -> list[int]:
    """Return the indices of the entries that have the most words of the query, the best first."""
    words = _split(query)
    filler = _split(_FILLER)
    deciding = [word for word in words if word not in filler] or words
    counts = [sum(bool(_score_word(word, entry)) for word in deciding) for entry in entries]
    most = max(counts, default=0)
    if not most:
        return []
    matches = [index for index, count in enumerate(counts) if count == most]
    return sorted(matches, key=lambda index: -_score(words, deciding, entries[index]))


def _score(words: list[str], deciding: list[str], entry: Searchable) -> float:
    score = sum(_score_word(word, entry) / (1 if word in deciding else 4) for word in words)
    whole = (set(words), set(deciding))
    if set(_split(entry.name)) in whole:
        return score + _WHOLE_NAME
    for position, name in enumerate(entry.other_names):
        if set(_split(name)) in whole:
            # Two actions can share a name. It belongs more to the one that lists it earlier.
            return score + _WHOLE_OTHER_NAME + 1 / (1 + position)
    return score


def _score_word(word: str, entry: Searchable) -> float:
    texts = (
        (entry.name, _WORD_OF_NAME),
        (" ".join(entry.other_names), _WORD_OF_OTHER_NAME),
        (entry.description, _WORD_OF_DESCRIPTION),
    )
    return max(weight * _match_word(word, text) for text, weight in texts)


def _match_word(word: str, text: str) -> float:
    """Return 1 if the text has the word, a half if one of its words begins with it, and otherwise 0."""
    if word not in text.casefold():
        return 0
    if word in _split(text):
        return 1
    return 0.5 if re.search(rf"(?<![^\W_]){re.escape(word)}", text.casefold()) else 0


def _split(text: str) -> list[str]:
    """Return a text's words without their English endings, so that "merging" is found as "merge"."""
    words = re.findall(r"[^\W_]+", text.casefold())
    return [_DOUBLED_LETTER.sub(r"\1", _ENDING.sub("", word)) for word in words]
