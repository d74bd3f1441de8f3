"""Agents learn the theme's colours, and their text stays readable in a window of another theme."""

import os
from pathlib import Path

import pytest
from textual.color import BLACK, WHITE
from textual.theme import BUILTIN_THEMES

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.colours.stored_colours import read_colours, store_colours
from sot_tui.screens import themes
from sot_tui.screens.internals.key_parser import KeyParser
from sot_tui.screens.internals.outer_colours import OuterColours
from sot_tui.screens.terminals.colours import MIN_CONTRAST, OuterPalette, contrast_ratio
from sot_tui.wake.default_colours import DefaultColours

THEMES = [theme for theme in (*themes.CUSTOM_THEMES, *BUILTIN_THEMES.values()) if not theme.ansi]
CREAM = DefaultColours("112233", "fdf6e3")


def set_theme(name):
    settings = Path(paths.settings_file(os.environ))
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text(f'theme = "{name}"\n')


def test_stored_colours_hold_until_the_setting_changes():
    store_colours(Disk(), os.environ, CREAM)
    assert read_colours(Disk(), os.environ) == CREAM
    for theme in THEMES:
        set_theme(theme.name)
        assert read_colours(Disk(), os.environ).is_light != theme.dark, theme.name


@pytest.mark.parametrize("end", ["\x07", "\x1b\\"])
def test_terminals_reply_is_never_taken_for_keys(end):
    colours = OuterColours()
    colours.was_asked = True
    parser = KeyParser(colours=colours)
    data = f"a\x1b]10;rgb:1/2/3{end}b\x1b]11;rgba:FDFD/f6f6/e3e3/ffff{end}c"
    assert [event.key for char in data for event in parser.feed(char)] == ["a", "b", "c"]
    assert colours.known == CREAM


@pytest.mark.parametrize("colour", [BLACK, WHITE])
def test_text_for_the_other_kind_of_theme_stays_readable(colour):
    for theme in THEMES:
        palette = themes.get_terminal_palette_for_theme(theme)
        assert contrast_ratio(*palette.resolve_cell_colours(colour, None)) >= MIN_CONTRAST
    text, _ = OuterPalette(colour).resolve_cell_colours(colour, None)
    assert contrast_ratio(text, colour) >= MIN_CONTRAST
    assert contrast_ratio(*OuterPalette(None).resolve_cell_colours(None, colour)) >= MIN_CONTRAST
