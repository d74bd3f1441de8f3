"""Applies SGR (text attribute) escape sequences to a cell's attributes.

A colour's parameters may be separated by semicolons or colons, an underline style's only by colons. An unknown or
out-of-range attribute is skipped along with its parameters. If a colour's parameters are missing, the rest of the
sequence is ignored.
"""

import re

from sot_tui.wake.cells import COLORS, NAMED_COLORS, PLAIN, CellAttributes, CellPalette, CellStyle

SGR_PATTERN = re.compile(r"\x1b\[([0-9;:]*)m")
"""Matches an SGR sequence. Splitting a line with it gives alternating text and parameters."""

FG, BG, BOLD, DIM, ITALIC, UNDERLINE, UNDERLINE_COLOR, BLINK, REVERSE, HIDDEN, STRIKE, OVERLINE = range(12)
"""Indexes into a `CellAttributes` tuple."""

_SIMPLE_CODES: dict[int, tuple[tuple[int, str | bool | int], ...]] = {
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
    **{30 + number: ((FG, NAMED_COLORS[number]),) for number in range(8)},
    **{40 + number: ((BG, NAMED_COLORS[number]),) for number in range(8)},
    **{90 + number: ((FG, NAMED_COLORS[8 + number]),) for number in range(8)},
    **{100 + number: ((BG, NAMED_COLORS[8 + number]),) for number in range(8)},
}
"""The attributes that each single-number SGR code sets."""
_COLOR_CODES = {38: FG, 48: BG, 58: UNDERLINE_COLOR}
"""The SGR codes that are followed by a colour, and the attribute that each one sets."""
_MAX_UNDERLINE_STYLE = 5
"""The highest underline style."""


def apply_sgr_to_style(palette: CellPalette, style: CellStyle, params: str) -> CellStyle:
    """Return the style that results from applying SGR parameters to `style`. Transitions are cached."""
    cached = style.transitions.get(params)  # compare with None: a style with no cells is falsy
    if cached is not None:
        return cached
    return palette.cache_sgr_style_transition(style, params, apply_sgr(style.attributes, params))


def apply_sgr(attributes: CellAttributes, params: str) -> CellAttributes:
    """Return the cell attributes that result from applying SGR parameters."""
    fields: list[str | bool | int] = list(attributes)
    parts = iter(params.split(";"))
    for part in parts:
        if ":" in part:
            _apply_sgr_subparameters(fields, part.split(":"))
            continue
        number = _parse_sgr_parameter(part)
        if number == 0:
            fields = [*PLAIN[:-1], attributes[-1]]  # SGR 0 does not close a hyperlink
        elif number in _COLOR_CODES:
            kind = _parse_sgr_parameter(next(parts, ""))
            # 5 announces an index into the 256 colours, and 2 announces red, green and blue.
            if kind == 5:
                color = _parse_indexed_color(next(parts, "-"))
            elif kind == 2:
                color = _parse_rgb_color([next(parts, "-") for _ in range(3)])
            else:
                break  # the number of parameters to skip is unknown
            if color:
                fields[_COLOR_CODES[number]] = color
        else:
            for index, value in _SIMPLE_CODES.get(number, ()):
                fields[index] = value
    return tuple(fields)  # type: ignore[return-value]  # each place keeps its type


def _apply_sgr_subparameters(fields: list[str | bool | int], parts: list[str]) -> None:
    number = _parse_sgr_parameter(parts[0])
    if number == 4 and len(parts) == 2 and _parse_sgr_parameter(parts[1]) <= _MAX_UNDERLINE_STYLE:
        fields[UNDERLINE] = _parse_sgr_parameter(parts[1])
    elif number in _COLOR_CODES:
        kind = _parse_sgr_parameter(parts[1])
        color = ""
        if kind == 5 and len(parts) > 2:
            color = _parse_indexed_color(parts[2])
        elif kind == 2 and len(parts) >= 5:
            # With six parts, the third is a colour space.
            color = _parse_rgb_color(parts[3:6] if len(parts) > 5 else parts[2:5])
        if color:
            fields[_COLOR_CODES[number]] = color


def _parse_sgr_parameter(part: str) -> int:
    """Parse an SGR parameter. An empty one is 0."""
    return int(part) if part.isdecimal() else 0


def _parse_indexed_color(part: str) -> str:
    """Return the colour for a 256-colour index, or "" if the index is missing or out of range."""
    if part == "-":
        return ""
    number = _parse_sgr_parameter(part)
    return COLORS[number] if number < len(COLORS) else ""


def _parse_rgb_color(parts: list[str]) -> str:
    """Return the hex colour for red, green and blue parameters, or "" if one is missing or out of range."""
    if "-" in parts:
        return ""
    levels = [_parse_sgr_parameter(part) for part in parts]
    return "".join([f"{level:02x}" for level in levels]) if max(levels) < 256 else ""
