"""Applies SGR (text attribute) escape sequences to a cell's attributes.

A colour's numbers may be separated by semicolons or colons, an underline style only by colons. An unknown or
out-of-range attribute is skipped together with its own numbers. A colour that lacks its numbers ends the sequence.
"""

from __future__ import annotations

import re

from sot_tui.wake.cells import COLORS, NAMED, PLAIN, Look, Palette, Style

SELECTION = re.compile(r"\x1b\[([0-9;:]*)m")
"""Matches an SGR sequence. Splitting a line with it gives alternating text and parameters."""

FG, BG, BOLD, DIM, ITALIC, UNDERLINE, UNDERLINE_COLOR, BLINK, REVERSE, HIDDEN, STRIKE, OVERLINE = range(12)
"""Indexes into a `CellAttributes` tuple."""

_SET: dict[int, tuple[tuple[int, str | bool | int], ...]] = {
    1: ((BOLD, True),),
    2: ((DIM, True),),
    3: ((ITALIC, True),),
    4: ((UNDERLINE, 1),),
    5: ((BLINK, True),),
    6: ((BLINK, True),),
    7: ((REVERSE, True),),
    8: ((HIDDEN, True),),
    9: ((STRIKE, True),),
    21: ((UNDERLINE, 2),),
    22: ((BOLD, False), (DIM, False)),
    23: ((ITALIC, False),),
    24: ((UNDERLINE, 0),),
    25: ((BLINK, False),),
    27: ((REVERSE, False),),
    28: ((HIDDEN, False),),
    29: ((STRIKE, False),),
    39: ((FG, "default"),),
    49: ((BG, "default"),),
    53: ((OVERLINE, True),),
    55: ((OVERLINE, False),),
    59: ((UNDERLINE_COLOR, "default"),),
    **{30 + number: ((FG, NAMED[number]),) for number in range(8)},
    **{40 + number: ((BG, NAMED[number]),) for number in range(8)},
    **{90 + number: ((FG, NAMED[8 + number]),) for number in range(8)},
    **{100 + number: ((BG, NAMED[8 + number]),) for number in range(8)},
}
"""The attributes that each single-number SGR code sets."""
_COLORED = {38: FG, 48: BG, 58: UNDERLINE_COLOR}
"""The SGR codes that are followed by a colour, and the attribute that each one sets."""
_UNDERLINES = 5
"""The highest underline style."""


def selected(palette: Palette, style: Style, params: str) -> Style:
    """Return the style that results from applying SGR parameters to `style`. Transitions are cached."""
    cached = style.turns.get(params)  # compare with None: a style with no cells is falsy
    return palette.turn(style, params, turned(style.look, params)) if cached is None else cached


def turned(attributes: Look, params: str) -> Look:
    """Return the cell attributes that result from applying SGR parameters."""
    fields: list[str | bool | int] = list(attributes)
    parts = iter(params.split(";"))
    for part in parts:
        if ":" in part:
            _set_by_colons(fields, part.split(":"))
            continue
        number = _number(part)
        if number == 0:
            fields = [*PLAIN[:-1], attributes[-1]]  # SGR 0 does not close a hyperlink
        elif number in _COLORED:
            kind = _number(next(parts, ""))
            if kind == 5:
                color = _indexed(next(parts, "-"))
            elif kind == 2:
                color = _mixed([next(parts, "-") for _ in range(3)])
            else:
                break  # the number of parameters to skip is unknown
            if color:
                fields[_COLORED[number]] = color
        else:
            for index, value in _SET.get(number, ()):
                fields[index] = value
    return tuple(fields)  # type: ignore[return-value]  # each place keeps its type


def _set_by_colons(fields: list[str | bool | int], parts: list[str]) -> None:
    number = _number(parts[0])
    if number == 4 and len(parts) == 2 and _number(parts[1]) <= _UNDERLINES:
        fields[UNDERLINE] = _number(parts[1])
    elif number in _COLORED:
        kind = _number(parts[1])
        color = ""
        if kind == 5 and len(parts) > 2:
            color = _indexed(parts[2])
        elif kind == 2 and len(parts) >= 5:
            # With six parts, the third is a colour space.
            color = _mixed(parts[3:6] if len(parts) > 5 else parts[2:5])
        if color:
            fields[_COLORED[number]] = color


def _number(part: str) -> int:
    """Parse an SGR parameter. An empty one is 0."""
    return int(part) if part.isdecimal() else 0


def _indexed(part: str) -> str:
    """Return the colour for a 256-colour index, or "" if the index is missing or out of range."""
    if part == "-":
        return ""
    number = _number(part)
    return COLORS[number] if number < len(COLORS) else ""


def _mixed(parts: list[str]) -> str:
    """Return the hex colour for red, green and blue parameters, or "" if one is missing or out of range."""
    if "-" in parts:
        return ""
    levels = [_number(part) for part in parts]
    return "".join([f"{level:02x}" for level in levels]) if max(levels) < 256 else ""
