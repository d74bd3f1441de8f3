"""Splits a shell command line into simple commands, for the small grammar that sh, bash and zsh read alike.

It understands quoting, `*` and `?`, the separators `&&`, `||`, `|`, `;` and newline, and redirections that only merge
or discard output. Everything else raises `UnsupportedShellSyntax`: expansions, substitutions, subshells,
here-documents, comments, background jobs and redirections to files.
"""

from __future__ import annotations

import glob
import re
from typing import NamedTuple

_SPACES = re.compile(r"[ \t]+")
_SEPARATOR = re.compile(r"&&|\|\||\|(?!&)|;|\n")
_REDIRECTION = re.compile(
    r"([12]?>&[12]|([12]?>|<) ?/dev/null)(?=[ \t\n;|]|&&|\Z)"
    r"|&> ?/dev/null *(?=[\n;|]|&&|\Z)"  # in sh, a word after this would be a command of its own
)
_WORD_PART = re.compile(
    r"""(?P<plain>(?:[\w@%+=:,./-]|(?<=[A-Za-z0-9])[~^])+)
    |(?P<wildcard>\*(?!\*)|\?)
    |'(?P<single>[^']*)'
    |"(?P<double>(?:[^"$`\\]|\\[^\n]|\$(?="))*)"
    |\\(?P<escaped>[^\n])""",
    re.VERBOSE,
)


class UnsupportedShellSyntax(ValueError):
    """The command line uses shell syntax that this parser does not support."""


class ShellWord(NamedTuple):
    """A shell word with its quotes removed."""

    text: str
    pattern: str | None
    """The pattern for `glob`, if the word has an unquoted wildcard."""


def parse_shell_command(line: str) -> list[list[ShellWord]]:
    """Split a command line into simple commands, and return the words of each. Raises UnsupportedShellSyntax."""
    if not line.replace("\n", " ").replace("\t", " ").isprintable():
        raise UnsupportedShellSyntax("invisible character")
    commands: list[list[ShellWord]] = [[]]
    position = 0
    while position < len(line):
        if match := _SPACES.match(line, position) or _REDIRECTION.match(line, position):
            position = match.end()
        elif match := _SEPARATOR.match(line, position):
            commands.append([])
            position = match.end()
        else:
            word, position = _read_shell_word(line, position)
            commands[-1].append(word)
    return [words for words in commands if words]


def _read_shell_word(line: str, start: int) -> tuple[ShellWord, int]:
    text, pattern, has_wildcard, position = "", "", False, start
    while match := _WORD_PART.match(line, position):
        kind = match.lastgroup or ""
        part = re.sub(r'\\(["$`\\])', r"\1", match[kind]) if kind == "double" else match[kind]
        text += part
        pattern += part if kind == "wildcard" else glob.escape(part)
        has_wildcard |= kind == "wildcard"
        position = match.end()
    # zsh expands =name to the path of a program, and a number before > is a file descriptor.
    if position == start or text.startswith("=") or (text.isdigit() and line.startswith(("<", ">"), position)):
        raise UnsupportedShellSyntax(line[start])
    return ShellWord(text, pattern if has_wildcard else None), position
