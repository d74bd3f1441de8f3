"""The cells of a terminal and its colours: made once, forgotten before they are too many, none of a wrong number."""

import pytest

from sot_tui.wake import cells
from sot_tui.wake.attributes import BG, FG, UNDERLINE, UNDERLINE_COLOR, apply_sgr
from sot_tui.wake.cells import PLAIN, CellPalette

MOST = 4096
"""How many cells a palette makes before it forgets."""


def test_palette_forgets_all_earlier_cells_when_its_cache_overflows() -> None:
    """A program that prints every sign in every colour must not fill the memory of who watches it."""
    palette = CellPalette()
    red = apply_sgr(PLAIN, "31;44")
    colored = palette.cache_sgr_style_transition(palette.plain, "31;44", red)
    made = [colored[chr(0x4E00 + number)] for number in range(MOST - 1)]
    assert made[0][1:] == red
    assert (palette.cells_created, len(colored), len(palette.plain.transitions)) == (MOST, MOST - 1, 1)
    cell = palette.plain["a"]
    assert (cell.data, cell[1:]) == ("a", PLAIN)
    assert (palette.cells_created, len(colored), len(palette.plain), len(palette.plain.transitions)) == (
        MOST + 1,
        0,
        1,
        0,
    )
    assert (len(palette._filled), len(palette._erased)) == (1, 0)
    assert colored["b"][1:] == red  # whoever uses a style goes on with it
    assert palette.cache_sgr_style_transition(palette.plain, "31;44", red)["b"] == colored["b"]


def test_palette_creates_each_cell_once_while_there_are_few() -> None:
    palette = CellPalette()
    first = palette.plain["a"]
    assert [palette.plain[sign].data for sign in "bcd"] == ["b", "c", "d"]
    assert palette.plain["a"] is first
    assert palette.cells_created == 4
    assert palette.cache_sgr_style_transition(
        palette.plain, "1", apply_sgr(PLAIN, "1")
    ) is palette.cache_sgr_style_transition(palette.plain, "1", apply_sgr(PLAIN, "1"))
    assert palette.cells_created == 6


def test_width_cache_is_cleared_when_full_and_widths_are_computed_again() -> None:
    widths = cells._CharWidthCache()
    kept = []
    for number in range(3 * cells._MAX_CACHED_WIDTHS):
        assert widths[chr(0x4E00 + number % 20_000)] == 2
        kept.append(len(widths))
    assert max(kept) == cells._MAX_CACHED_WIDTHS


@pytest.mark.parametrize(("sign", "width"), [("\U0001f1e6", 1), ("\U0001f1ff", 1), ("項", 2), ("a", 1), ("\u0301", 0)])
def test_character_widths_match_those_of_agents_and_half_a_flag_is_one_column(sign: str, width: int) -> None:
    assert cells._CharWidthCache()[sign] == width


@pytest.mark.parametrize("place", [38, 48, 58])
@pytest.mark.parametrize(
    ("params", "color"),
    [
        ("5;255", "eeeeee"),
        ("5;9", "brightred"),
        ("5;256", None),
        ("5;", "black"),
        ("5", None),
        ("2;255;0;16", "ff0010"),
        ("2;256;0;0", None),
        ("2;0;0;256", None),
        ("2;1;2", None),
        (":5:255", "eeeeee"),
        (":5:256", None),
        (":5", None),
        (":2:255:0:16", "ff0010"),
        (":2::255:0:16", "ff0010"),
        (":2:255:0", None),
        (":7:1", None),
    ],
)
def test_color_is_built_from_its_numbers_and_is_none_if_they_are_out_of_range(
    place: int, params: str, color: str | None
) -> None:
    said = f"{place}{params}" if params.startswith(":") else f"{place};{params}"
    at = {38: FG, 48: BG, 58: UNDERLINE_COLOR}[place]
    look = apply_sgr(PLAIN, said)
    assert look[at] == ("default" if color is None else color)
    assert [one for number, one in enumerate(look) if number != at] == [
        one for number, one in enumerate(PLAIN) if number != at
    ]


@pytest.mark.parametrize(("params", "kind"), [("4:0", 0), ("4:3", 3), ("4:5", 5), ("4:6", 0), ("4:", 0), ("4:1:2", 0)])
def test_underline_is_built_from_its_kind_and_is_none_if_that_is_out_of_range(params: str, kind: int) -> None:
    assert apply_sgr(PLAIN, params)[UNDERLINE] == kind
