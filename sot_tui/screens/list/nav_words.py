"""What the nav says in sentences: of an empty list, of what a row asks, of what ends with it; all pure functions."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.base.clock import seconds_of
from sot_tui.base.program import own_command
from sot_tui.engine.client import Kind, RowDialog
from sot_tui.fleet import explanation, state as rules
from sot_tui.fleet.state import BY_HAND, MADE_ANEW
from sot_tui.fleet.values import Reading
from sot_tui.screens import actions, show
from sot_tui.screens.actions import Where
from sot_tui.screens.list import handles
from sot_tui.screens.place import MEDIUM_FROM

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.engine.client import Letter
    from sot_tui.fleet.values import Agent, Fleet, Request, RowSeen

READ_SECS = 0.6
"""Seconds in which no key answers what has just come into sight: nobody reads it in less."""

_FRAME = " ─╌╭╮╰╯"
_LABEL_CELLS = 13
_LINES_OF = {"says": 2, "why": 2}
"""Lines that a label of the detail may take; any other one takes one."""
_NARROW_LINES = 3
"""Lines of the detail where there is room for nothing but what the session says, and why it is shown so."""
_COMMAND_CELLS = 25
"""Cells beside a command of the empty list: what it does, and the gaps."""


def way_out(fleet: Fleet) -> str:
    """Return why the registry could not be read, and what a person can do about it."""
    registry = fleet.registry
    if registry.no_home:
        return f"{registry.why} — sot-tui join, in a session's project folder, makes it"
    if registry.missing:
        return f"{registry.why} — {MADE_ANEW}"
    by_hand = BY_HAND.format(path=f"{fleet.home}/registry.json")
    return f"{registry.why} — {by_hand}" if registry.why else by_hand


FITS_NOBODY = Content("\n").join(
    [
        Content.styled("The filter fits nobody.", "b"),
        Content("Its words: state:blocked  host:box  any text  !word for what is not to be there."),
        Content("All of them must fit. Esc shows everybody."),
    ]
)


def nobody(fleet: Fleet, width: int) -> Content:
    """Return what stands in the place of the list while there is nobody to list."""
    if fleet.registry.reading is Reading.NOT_YET:
        return Content.styled("reading the registry …", "$foreground 60%")
    if fleet.registry.reading is Reading.UNREADABLE:
        return show.words(
            "there is no good picture to show: the registry has not been readable since this window opened"
        )
    typed = own_command(os.environ)
    commands = (
        (f"{typed} join", "take a handle"),
        (f'{typed} status waiting "…"', "say what it waits for"),
        (f'{typed} send @{fleet.operator or "handle"} "…"', "write to you"),
    )
    longest = max(show.width(command) for command, _ in commands)
    lines = [
        Content.styled("No session has joined yet.", "b"),
        Content("Press n to start an agent, or run these in a session's folder:"),
        Content(""),
    ]
    for command, about in commands:
        what = about if width >= max(MEDIUM_FROM, longest + _COMMAND_CELLS) else ""
        lines.append(
            Content.assemble(
                ("  " + show.fit(show.plain(command), longest), "b $accent"), ("  " + what, "$foreground 70%")
            )
        )
    lines += [Content(""), show.words(f"comm home: {fleet.home}", "$foreground 60%")]
    return Content("\n").join(lines)


def outside(fleet: Fleet, one: Agent) -> str:
    """Return where a session runs that is in no row; empty for any other line."""
    session = None if one.workspace_id else rules.session_of(fleet, one)
    return f"type to it where it runs: {explanation.where(session)}" if session else ""


def ended(one: Agent, row: RowSeen, unread: int, shown: rules.Shown) -> tuple[tuple[str, str], ...]:
    """Return what ends with a row, what goes with it, and what stays."""
    program = rules.program_of(row)
    entry = "" if one.label else f", and @{one.handle} from the registry"
    inbox = ""
    if not one.label:
        mail = f" with {unread} unread message{'' if unread == 1 else 's'}" if unread else ""
        inbox = f", and the inbox of @{one.handle}{mail}"
    removed = ("remove", f"the row goes from the list{entry}")
    stays = ("stays", f"the recording of its run{inbox}")
    if over := rules.end_of(row):
        return (("was", f"{program} in {row.root}; {over}"), removed, stays)
    return (
        ("ends", f"{program} in {row.root}, and what runs in its terminal"),
        *((("now", handles.said(shown)),) if not one.label else ()),
        ("keep", "the row stays in the list with its end, and can run again"),
        removed,
        stays,
    )


def asking(
    reasons: list[tuple[str, str]], dialog: RowDialog, width: int, room: int, *, by_keys: bool = True
) -> tuple[Content, bool]:
    """Return why a row is blocked, its dialog and the keys that answer it in so many lines, and whether all fits."""
    wide = width >= MEDIUM_FROM
    told = [
        show.hang(f"  {label}" if wide else " ", text, width - 1, _LABEL_CELLS if wide else 1)
        for label, text in reasons
        if label == "why"
    ]
    left, lines = max(3, room - 1), dialog_lines(dialog, width)
    if len(told) + len(lines) > left:  # a command that is to be allowed is worth more than what stands around it
        lines = [line for line in lines if line.strip(_FRAME)]
        told = told[: max(0, left - len(lines))]
    whole = len(lines) <= left and not dialog.cut
    if len(lines) > left:
        more = "and more" if dialog.cut else f"{len(lines) - left + 1} more lines"
        lines = [*lines[: left - 1], f"  {show.ELLIPSIS} {more}"]
    said = "type the number; the screen is read again before it is sent" if wide and by_keys else "type the number"
    keys = answer_keys(dialog, said if whole else "shows all of it first", width)
    return Content("\n").join([*told, *map(Content, lines), keys]), whole


def as_dialog(asked: Request, further: int) -> RowDialog:
    """Return a request as it is shown; its last number opens a field for words."""
    labels = (*asked.options, f"{'Several numbers, or your own words' if asked.several else asked.words} …")
    about = (asked.asker and f"asked by its sub-agent {asked.asker}", f"{further} more waiting" if further > 0 else "")
    lines = (*filter(None, [" · ".join(filter(None, about))]), *asked.lines, "")
    keys = tuple(str(number) for number in range(1, len(labels) + 1))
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


def answer_keys(dialog: RowDialog, words: str, width: int) -> Content:
    """Return the line with the keys that answer a dialog, each of which can be clicked."""
    # Every word of this markup is ours, and a key is a digit.
    keys = [f"[@click=screen.{actions.call_with(_ANSWER, key)}][b $accent] {key} [/][/]" for key in dialog.keys]
    line = Content.from_markup(f"  [$foreground 50%]answer[/] {''.join(keys)} [$foreground 50%]{words}[/]")
    return line.truncate(width, ellipsis=True)


_ANSWER = actions.named(Where.NAV, "answer")


def detail(reasons: list[tuple[str, str]], letters: Sequence[Letter], now: float, width: int) -> Content:
    """Return why a handle is shown as it is, and its last messages."""
    lines = [show.hang(f"  {label}", text, width - 1, _LABEL_CELLS, _LINES_OF.get(label, 1)) for label, text in reasons]
    if letters:
        told = " · ".join(letter(one, now) for one in letters)
        lines.append(show.hang("  last", told, width - 1, _LABEL_CELLS))
    return Content("\n").join(lines)


def narrow(reasons: list[tuple[str, str]], width: int) -> Content:
    """Return what a session says, and why it is shown so, in the few lines there are."""
    told = show.hang(" ", reasons[0][1], width - 1, 1, _NARROW_LINES - 1)
    left = _NARROW_LINES - 1 - told.plain.count("\n")
    more = [show.hang(" ", text, width - 1, 1, left) for label, text in reasons[1:] if label == "why"]
    return Content("\n").join([told, *more])


def letter(one: Letter, now: float) -> str:
    """Return a message in a few words: who, the beginning of what is said in it, and when."""
    at = seconds_of(one.at)
    first = show.first_line(one.text)
    said = first if len(first) <= 60 else first[:59] + show.ELLIPSIS
    sender = one.sender if one.kind is not Kind.UNPARSED else "?"
    return f"{sender} → “{said}” {show.age(at, now)}"
