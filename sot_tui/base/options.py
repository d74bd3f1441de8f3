"""The one reader of command lines (decision 0043).

A command's options are those in the `Usage:` paragraph of its help, so the two cannot disagree. An option takes a value
if a placeholder follows it there. An unknown option is refused, and never passed on as text.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

_HELP = {"-h": False, "--help": False}
_SHOWN_CHARS = 80
_TEXTS = (" QUESTION...", " WORDS...")
"""Placeholders of free text that options may follow."""


class Given(NamedTuple):
    """A command line, taken apart."""

    options: list[tuple[str, str]]
    """Each option and its value, in order; a flag's value is empty."""
    words: list[str]
    wrong: str
    """The first mistake, or empty."""

    @property
    def values(self) -> dict[str, str]:
        """The last value of each option."""
        return dict(self.options)

    @property
    def stray(self) -> str:
        """The first mistake, for a command that takes options only."""
        return self.wrong or (f"unknown argument {self.words[0]}" if self.words else "")

    def has(self, *names: str) -> bool:
        """Tell whether any of these options was given."""
        return any(name in names for name, _ in self.options)


def declared(usage: str) -> dict[str, bool]:
    """Return the options in a help text, and whether each takes a value."""
    found = {}
    for line in usage.partition("Usage:")[2].partition("\n\n")[0].splitlines():
        words = line.replace("[", " | ").replace("]", " | ").replace("|", " | ").split()
        for word, after in zip(words, [*words[1:], "|"], strict=False):
            if _is_like_an_option(word):
                found[word] = after[0] not in "|<-" and not after.endswith("...")
    return found


def read(argv: Sequence[str], usage: str, text_after: int | None = None) -> Given:
    """Take a command line apart by its help text.

    In a command that ends in free text, `text_after` is the number of words before that text. From the text's first
    word on, nothing is an option.
    """
    return scan(argv, declared(usage), text_after, takes_text=any(text in usage for text in _TEXTS))


def scan(
    argv: Sequence[str], options: Mapping[str, bool], text_after: int | None = None, *, takes_text: bool = False
) -> Given:
    """Do what `read` does, for a table of options."""
    known, takes_text = {**options, **_HELP}, takes_text or text_after is not None
    found: list[tuple[str, str]] = []
    words: list[str] = []
    wrong = ""
    left = list(reversed(argv))
    while left and (text_after is None or len(words) <= text_after) and (word := left.pop()) != "--":
        name, equals, value = word.partition("=")
        if name not in known:
            if _is_like_an_option(word) or (not takes_text and word.startswith("-") and word != "-"):
                wrong = wrong or _unknown(name, options, takes_text=takes_text)
            else:
                words.append(word)
        elif equals and not known[name]:
            wrong = wrong or f"{name} takes no value"
        elif equals or not known[name]:
            found.append((name, value))
        elif left and left[-1].partition("=")[0] not in known:
            found.append((name, left.pop()))
        else:
            wrong = wrong or f"{name} needs a value"
    return Given(found, [*words, *reversed(left)], wrong)


def _is_like_an_option(word: str) -> bool:
    return word.startswith("-") and word[1:].removeprefix("-")[:1].isalpha() and word.split() == [word]


def _unknown(name: str, options: Mapping[str, bool], *, takes_text: bool) -> str:
    from difflib import get_close_matches  # noqa: PLC0415  (only a typo needs it)

    name = visible(name, _SHOWN_CHARS)
    long = f"--{name.lstrip('-').lower()}"
    close = [one for one in options if one.startswith(long)] or get_close_matches(long, options, n=1, cutoff=0.75)
    hint = f" (did you mean {close[0]}?)" if close else ""
    return f"unknown option {name}{hint}" + ("; put -- before text that starts with a dash" if takes_text else "")
