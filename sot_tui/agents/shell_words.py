"""Splits a shell command that is made only of literal words. No I/O.

The grammar is narrower than any shell's. What it accepts means the same words in sh, bash and zsh, and it has no
variable, substitution, glob, redirection or second command.
"""

from __future__ import annotations

import re

_CONTROL = r"\x00-\x08\x0b-\x1f\x7f"
_PIECE = rf"""[A-Za-z0-9@_./:,+\]-]|\\'|'[^'{_CONTROL}]*'|"(?:[^"\\$`{_CONTROL}]|\\[^\n{_CONTROL}])*\""""
_WORD = rf"(?:{_PIECE})+"
_LINE = rf"{_WORD}(?: +{_WORD})*"
_HERE_DOCUMENT = rf"(?P<head>[^\n<]*?) *(?P<input><< ?(?P<quote>['\"])(?P<end>\w+)(?P=quote)\n(?P<body>[^{_CONTROL}]*))"


def split_here_document(line: str) -> tuple[str, str]:
    """Return a command and its here-document, or the whole line and "" if it does not end in a literal one.

    A here-document is literal if its delimiter is quoted. Any text after its first closing line is another command.
    """
    match = re.fullmatch(_HERE_DOCUMENT, line.strip(" \n"), re.ASCII)
    if match is None:
        return line, ""
    *body, last = match["body"].split("\n")
    if last != match["end"] or match["end"] in body:
        return line, ""
    return match["head"], match["input"]


def split_literal_words(line: str) -> list[str] | None:
    """Return the words without their quotes, or None if a shell could do anything else with the line."""
    line = line.strip(" \n")
    if not re.fullmatch(_LINE, line):
        return None
    return [re.sub(_PIECE, _unquote, word) for word in re.findall(_WORD, line)]


def has_quoted_backslash(line: str) -> bool:
    """Return whether fish could read literal words differently. It has escapes even between single quotes."""
    return any("\\" in piece[1:] for piece in re.findall(_PIECE, line))


def _unquote(match: re.Match[str]) -> str:
    piece = match[0]
    if piece.startswith('"'):
        return re.sub(r'\\([$`"\\])', r"\1", piece[1:-1])  # shlex would keep the backslash before $ and `
    return piece[1:-1] if piece.startswith("'") else piece[-1]
