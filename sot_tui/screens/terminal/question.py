"""What a line asks, as it is shown: a request's own lines, or where a dialog stands on a terminal's screen. Pure."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from rich.cells import cell_len
from textual.content import Content

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import RowDialog
from sot_tui.screens import show

if TYPE_CHECKING:
    from sot_tui.fleet.values import Request
    from sot_tui.wake.terminal import Screen

READ_SECS = 0.6
"""Seconds in which no key answers what has just come into sight: nobody reads it in less."""

_FRAME = " ─╌╭╮╰╯"


class OnScreen(NamedTuple):
    """A dialog on a terminal's screen."""

    dialog: RowDialog
    rows: range
    columns: int
    """How many columns its words reach over."""
    unfinished: frozenset[str]
    """The keys that only tick a box or open a field."""


def on_screen(screen: Screen) -> OnScreen | None:
    """Return the dialog that a screen shows, by the rule with which the engine checks an answer."""
    from sot_tui.wake import choices, prompt  # noqa: PLC0415  (behind the first frame)

    offer = choices.offered(screen)
    if offer is None:
        return None
    texts, found = prompt.text_of(screen), [screen.lines]
    for line in filter(None, map(str.strip, reversed(offer.lines))):
        found.append(next((row for row in reversed(range(found[-1])) if line in texts[row]), 0))
    rows = (
        range(found[-1], found[1] + 1) if found[-1] else range(max(row for row, text in enumerate(texts) if text) + 1)
    )
    return OnScreen(
        RowDialog(offer.lines, offer.keys, "", () if offer.numbered else offer.labels, offer.cut),
        rows,
        max(cell_len(texts[row].rstrip(f"{_FRAME}│")) for row in rows),
        frozenset(key for key in offer.keys if offer.needs_more(int(key) - 1)),
    )


def answer_keys(keys: tuple[str, ...], words: str) -> list[tuple[Content, str]]:
    """Return the keys that answer, each with what a click on it does."""
    found = [(Content.styled(f"{key} ", "b $state-blocked"), f"screen.act('answer', '{key}')") for key in keys]
    return [*found, (Content.styled(f"{words}  ", "$state-blocked"), "")]


def as_dialog(asked: Request, further: int) -> RowDialog:
    """Return a request as it is shown; its last number opens a field for words."""
    labels = (*asked.options, f"{'Several numbers, or your own words' if asked.several else asked.words} …")
    about = (asked.asker and f"Asked by its sub-agent {asked.asker}", f"{further} more waiting" if further > 0 else "")
    lines = (*filter(None, [" · ".join(filter(None, about))]), *asked.lines, "")
    keys = tuple("123456789r"[: len(labels)])
    return RowDialog(tuple(map(_one_line, lines)), keys, "", tuple(map(_one_line, labels)))


def _one_line(text: str) -> str:
    return text.replace("\n", "␊")


def dialog_lines(dialog: RowDialog, width: int) -> list[str]:
    """Return all of a dialog in lines that fit: only rules and padding get shorter, whatever else is long is folded."""
    lines = [*dialog.lines, *(f"{key}  {label}" for key, label in zip(dialog.keys, dialog.labels, strict=False))]
    found: list[str] = []
    for line in map(show.paragraph, lines):
        short = re.sub(r"(?<=\S) {8,}", "    ", line.removesuffix("│")).rstrip()
        found += show.folded(short if short.strip(_FRAME) else short[: width - 3], width - 3)
    return [f"  {line}".rstrip() for line in found]
