"""The sixteen colours of a terminal in each theme, and how text is kept readable on any of them. Pure.

Contrast is WCAG's ratio. Agents are told that they draw on a dark ground, so on a light one their own colours are
darkened as far as needed.
"""

from __future__ import annotations

from textual.color import BLACK, WHITE, Color

from sot_tui.base.light_typing import NamedTuple

READABLE = 4.5

_DARK = (
    "7f8997 ff7b7b 7fd48a d9d08f 6cb2f7 b79df2 6fcbd3 d8dee9 8b95a4 ff9d9d a5e6ad efe7b0 9ccbfa d0bdfa 9fe2e8 f5f7fa"
)
_LIGHT = (
    "22272e b3261e 1c7030 6f6200 1c5fa8 6a45b5 0d6a76 59636e 626b76 c4322a 217a37 796b00 2769b3 7650c0 127380 3d454f"
)


class Palette(NamedTuple):
    """The colours of a terminal in one theme."""

    ground: Color
    text: Color
    bars: Color
    dark: bool
    sixteen: tuple[Color, ...]

    def pair(self, text: int | Color | None, ground: int | Color | None) -> tuple[Color, Color]:
        """Return what a cell is drawn in. Each of its colours is one of the sixteen, an exact one, or not set."""
        if isinstance(ground, int):
            below = self.bars if ground in ({0} if self.dark else {7, 15}) else self.sixteen[ground]
        else:
            below = ground or self.ground
        if isinstance(text, Color):
            as_meant = isinstance(ground, Color) or (self.dark and ground is None)
            return text if as_meant else readable(text, below), below
        above = self.text if text is None else self.sixteen[text]
        if contrast(above, below) < READABLE:
            above = readable(max(self.ground, self.text, key=lambda one: contrast(one, below)), below)
        return above, below


def palette(ground: str, text: str, bars: str, *, dark: bool) -> Palette:
    """Return the palette for the colours of a theme."""
    below = Color.parse(ground)
    sixteen = tuple(readable(Color.parse(f"#{one}"), below) for one in (_DARK if dark else _LIGHT).split())
    return Palette(below, readable(below + Color.parse(text), below), below + Color.parse(bars), dark, sixteen)


def readable(colour: Color, ground: Color) -> Color:
    """Return a colour as it is, or just so much lighter or darker that it can be read on a ground."""
    pole = max(BLACK, WHITE, key=lambda one: contrast(one, ground))
    steps = (colour.blend(pole, step / 20) for step in range(20))
    return next((one for one in steps if contrast(one, ground) >= READABLE), pole)


def contrast(one: Color, other: Color) -> float:
    """Return the contrast of two colours, from 1 to 21."""
    darker, lighter = sorted((_luminance(one), _luminance(other)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: Color) -> float:
    red, green, blue = (
        part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in colour.normalized
    )
    return float(0.2126 * red + 0.7152 * green + 0.0722 * blue)
