"""Prepares lines of code for the diff view: makes them safe to show, and finds the syntax style of each character."""

import os
import re
from collections.abc import Sequence
from functools import lru_cache

lazy from pygments.lexers import find_lexer_class_for_filename

from sot_tui.git import diff
from sot_tui.screens import show

_MAX_LINE_CHARS = 4000
_MAX_HIGHLIGHT_CHARS = 400
"""A longer line gets no syntax highlighting."""
TOKEN_STYLES = {
    "Keyword": "keyword",
    "Operator.Word": "keyword",
    "Comment": "dim",
    "Literal.String": "literal",
    "Literal.Number": "literal",
    **dict.fromkeys(("Name.Function", "Name.Class", "Name.Tag", "Name.Decorator", "Generic.Heading"), "name"),
}
"""The style for each of Pygments' token types, and for its subtypes."""
REVEALED_CHARACTER = re.compile(r"<[0-9A-F]{2}>|<U\+[0-9A-F]{4,6}>")
"""What is shown in place of an invisible character or an invalid byte, such as `<U+200B>` or `<FF>`."""


def sanitize_and_truncate(text: str) -> str:
    """Return a line as it is shown. A diff's wrapping and styles count the characters of this text."""
    excess = len(text) - _MAX_LINE_CHARS
    shown = text if excess <= 0 else f"{text[:_MAX_LINE_CHARS]}… ({excess:,} more characters)"
    return show.sanitize_long_line(diff.reveal_hidden_characters(shown))


@lru_cache(256)
def _style_for_token(token: object) -> str:
    """Return the style for a token type such as `Token.Literal.String.Double`, or "" if it has none."""
    for name, style in TOKEN_STYLES.items():
        if str(token).startswith(f"Token.{name}"):
            return style
    return ""


def _prepare_line_for_lexer(line: str) -> str:
    if len(line) > _MAX_HIGHLIGHT_CHARS:
        return ""
    return sanitize_and_truncate(line.removesuffix("\r"))


def highlight_syntax(path: str, lines: Sequence[str]) -> list[list[str]]:
    """Return the syntax style of each character in each line, or no styles if the language is unknown."""
    lexer_class = find_lexer_class_for_filename(os.path.basename(path))
    text = "\n".join(map(_prepare_line_for_lexer, lines))
    styles: list[list[str]] = [[]]
    if lexer_class is None:
        return styles
    lexer = lexer_class(stripnl=False)  # stripping blank lines at the start would shift all the others
    for token, token_text in lexer.get_tokens(text):
        style = _style_for_token(token)
        # A token can span lines. Its first piece continues the current line, and each further piece starts a new one.
        first_piece, *further_pieces = token_text.split("\n")
        styles[-1] += [style] * len(first_piece)
        styles += [[style] * len(piece) for piece in further_pieces]
    return styles
