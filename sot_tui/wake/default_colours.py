"""A terminal's default text and background colours, from which programs choose a light or a dark theme."""

import re

from sot_tui.base.records import Record

THEME_UPDATES = 2031
"""Mode: the program wants to be told when the colours change."""


class DefaultColours(Record):
    """Each colour is six hexadecimal digits."""

    text: str
    background: str

    @property
    def is_valid(self) -> bool:
        return all(re.fullmatch(r"[0-9a-f]{6}", colour) for colour in (self.text, self.background))

    @property
    def is_light(self) -> bool:
        red, green, blue = bytes.fromhex(self.background)
        return 0.299 * red + 0.587 * green + 0.114 * blue > 128

    def format_theme_report(self) -> str:
        """Return the sequence that tells a program whether the theme is dark (1) or light (2)."""
        return f"\x1b[?997;{2 if self.is_light else 1}n"


DARK = DefaultColours("d0d0d0", "101014")
LIGHT = DefaultColours("22272e", "fbfbf9")


def format_x11_colour(colour: str) -> str:
    return "rgb:" + "/".join(f"{level:02x}" * 2 for level in bytes.fromhex(colour))
