"""Themes, names, pins and notes: shown at once, kept in one file, and never at the cost of another window's."""

import os
from itertools import product
from pathlib import Path

import pytest
from textual.color import Color
from textual.theme import BUILTIN_THEMES

from sot_tui.comm.home import CommHome
from sot_tui.fleet.user_marks import AgentAnnotations, UserPreferencesFile
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens import themes
from sot_tui.screens.terminals.colours import contrast_ratio
from tests.support.screens.scenes import Scene, open_scene, press, terminal

COLOURED = [theme for theme in (*themes.CUSTOM_THEMES, *BUILTIN_THEMES.values()) if not theme.ansi]


@pytest.fixture
def file(comm_home):
    return UserPreferencesFile(CommHome(str(comm_home)), os.environ)


def test_contrast_of_known_colours_follows_wcag():
    assert [round(contrast_ratio(Color.parse(one), Color.parse("white")), 2) for one in ("black", "#767676")] == [
        21,
        4.54,
    ]


@pytest.mark.parametrize("theme", COLOURED, ids=lambda theme: theme.name)
def test_each_of_the_sixteen_terminal_colours_is_readable_on_every_other(theme):
    palette = themes.get_terminal_palette_for_theme(theme)
    assert (
        min(contrast_ratio(*palette.resolve_cell_colours(*pair)) for pair in product([None, *range(16)], repeat=2))
        >= 4.5
    )
    assert len({palette.resolve_cell_colours(number, None) for number in range(1, 7)}) == 6
    assert contrast_ratio(*palette.resolve_cell_colours(Color.parse("white"), None)) >= 4.5
    assert contrast_ratio(*palette.resolve_cell_colours(None, Color.parse("#225c2b"))) >= 4.5


async def test_theme_picker_previews_each_theme_readably_and_only_enter_keeps_one(file):
    scene = Scene({"a": "o"})
    scene.viewers["a"] = terminal("".join(f"\x1b[{code}m¤" for code in (*range(30, 38), *range(90, 98))))
    async with open_scene(scene, (80, 20)) as one:
        one.app.dashboard.marks_file = file
        seen = set()
        await press(one, "T", "g")
        for _ in one.app.available_themes:
            seen.add(one.app.theme)
            drawn = [part for strip in one.nav._compositor.render_strips() for part in strip if "¤" in part.text]
            assert sum(part.text.count("¤") for part in drawn) == 16
            for part in () if one.app.current_theme.ansi else drawn:
                assert contrast_ratio(*(Color(*it.triplet) for it in (part.style.color, part.style.bgcolor))) >= 4.5
                assert Color(*part.style.bgcolor.triplet) == one.nav.styles.background, one.app.theme
            await press(one, "j")
        assert seen == set(one.app.available_themes)
        await press(one, "escape")
        assert (one.app.theme, file.read().get_saved_preference("theme")) == ("sot-dark", "")
        await press(one, "T", "j", "enter")
    assert file.read().get_saved_preference("theme") == "sot-light"


async def test_name_note_and_pin_are_shown_found_and_kept_beside_those_of_another_window(file):
    async with open_scene({"a": "o", "b": "o"}) as one:
        one.app.dashboard.marks_file = file
        assert not file.update_preferences("row:a", {"note": "from there", "colour": "of a later version"})
        await press(one, "j", "N", *"[b]x", "tab", *"#ux", "enter", "p")
        assert one.lines.line_keys[0] == "row:b"
        assert "[b]x *" in one.line_of("b-box")
        assert "[b]x  #ux" in one.widget_text("#card")
        await press(one, "slash", *"#ux")
        assert list(one.lines.line_keys) == ["row:b"]
        await one.until(lambda: one.app.dashboard.marks.get_agent_annotations("row:a").note)
    assert file.read().get_agent_annotations("row:b") == AgentAnnotations("[b]x", "#ux", pinned=True)
    assert file.read().get_saved_preference("colour", "row:a") == "of a later version"


async def test_damaged_marks_file_is_kept_and_reported(file):
    file.update_preferences("row:a", {"note": "mine"})
    cut = Path(file.path).read_bytes()[:-3]
    Path(file.path).write_bytes(cut)
    async with open_scene({"a": "o"}) as one:
        one.app.dashboard.marks_file = file
        await press(one, "p")
        await one.until(lambda: "Not saved" in one.widget_text("#message"))
    assert Path(file.path).read_bytes() == cut


async def test_read_only_window_creates_no_theme_file(file):
    async with open_scene({"a": "o"}) as one:
        one.app.dashboard.marks_file = file
        one.engine.show(one.fleet.replace(role=EngineRole.READ_ONLY, read_only_reason="Read-only"))
        await press(one, "T", "j", "enter")
        assert one.app.theme == "sot-light"
    assert not Path(file.path).parent.exists()
