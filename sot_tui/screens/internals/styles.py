"""Access to the escape codes that Rich caches in a style. Textual's strips draw from the same attributes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.strip import Strip

if TYPE_CHECKING:
    from rich.color import ColorSystem
    from rich.console import Console
    from rich.style import Style


def get_color_system(console: Console) -> ColorSystem | None:
    return console._color_system


def get_sgr_codes(style: Style, color_system: ColorSystem) -> str:
    """Return the codes that draw a style, including any from `set_sgr_codes`."""
    return Strip.render_ansi(style, color_system) if style._ansi is None else style._ansi


def set_sgr_codes(style: Style, codes: str) -> None:
    style._ansi = codes
