"""Turns a prompt into the pastes that make an agent take it as it is. Pure."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.input_boxes import BoxStyle

_CONTROLS = re.compile("(?:\x1b\\[|\x9b)20[01]~|[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class Untypable(Exception):
    """The agent would not take this text as a prompt. The message says why."""


def plain_text(prompt: str) -> str:
    """Return a prompt without paste marks, control characters (but tabs and line feeds) and trailing space."""
    return _CONTROLS.sub("", prompt.replace("\r\n", "\n").replace("\r", "\n")).rstrip()


def menu_command(text: str, style: BoxStyle) -> set[str]:
    """Return the names under which a menu may list this text; none unless the menu decides what Enter does."""
    if not re.fullmatch(style.menu_for, text):
        return set()
    word = text.rsplit(maxsplit=1)[-1].removeprefix("/")
    return {word, dict(style.aliases).get(word, word)}


def pastes_for(text: str, style: BoxStyle) -> list[str]:
    """Return what to paste, in order, for a text that `plain_text` has cleaned."""
    if not text:
        raise Untypable("the prompt is empty")
    if text.lstrip().startswith("!"):
        if style.before_bang is None:
            raise Untypable("it would run a text that starts with ! as a shell command")
        text = style.before_bang + text
    if re.search(style.needs_space, text) and not menu_command(text, style):
        text += " "
    return re.findall(style.piece, text)
