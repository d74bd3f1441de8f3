"""The cells of a row's terminal as they are painted: what our terminal then shows are those cells, and nothing else."""

import json
import unicodedata
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given, strategies as st
from rich.cells import cell_len
from rich.console import Console
from rich.style import Style
from textual.color import Color
from textual.strip import Strip

from sot_tui.base.text import is_spelling_joiner
from sot_tui.screens.terminals import cells
from sot_tui.screens.terminals.cells import StyledColumnRange, UnderlineStyleFilter, render_row, sanitize_cell
from sot_tui.wake.cells import BLANK, Cell
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator
from tests.support.screens.fake_viewer import FakeViewer
from tests.terminals.unit.wake.test_terminal_recordings import FOLDER, INDEX

CONSOLE = Console(color_system="truecolor", force_terminal=True)
KINDS = UnderlineStyleFilter(lambda: CONSOLE, colours=True)
DRAWN_ELSE = {
    "⚠\ufe0f": "⚠",
    "ℹ\ufe0f": "ℹ",
    "❤\ufe0f": "❤",
    "1\ufe0f\u20e3": "1\u20e3",
    "👩\u200d💻": "👩",
    "👨\u200d👩\u200d👧\u200d👦": "👨",
    "🏽": " ",
    "🇨": "C",
    "🇦": "A",
    "🇯": "J",
    "🇵": "P",
}
"""What the recordings hold that terminals disagree about, and what is drawn in its place."""


def bytes_of(strip: Strip) -> str:
    """Return what our terminal is sent for a strip."""
    return strip.apply_filter(KINDS, Color(0, 0, 0)).render(CONSOLE)


def seen(rows: Sequence[tuple[Cell, ...]], columns: int) -> tuple[tuple[Cell, ...], ...]:
    """Return the cells of a terminal that is sent some rows as they are painted."""
    terminal = TerminalEmulator(columns, len(rows))
    for y, row in enumerate(rows):
        terminal.feed(f"\x1b[{y + 1}H{bytes_of(render_row(row, columns, None))}".encode(), 0.0)
    return terminal.snapshot(0.0).rows


def end_of(entry: dict[str, Any]) -> list[ScreenSnapshot]:
    with (FOLDER / entry["file"]).open(encoding="utf-8") as file:
        head, *events = map(json.loads, file)
    terminal = TerminalEmulator(head["width"], head["height"])
    screens = []
    for at, (now, kind, data) in enumerate(events):
        if kind == "o":
            terminal.feed(data.encode(), now)
        elif kind == "r":
            terminal.resize(*map(int, data.split("x")))
        if at % 50 == 0 or at == len(events) - 1:
            screens.append(terminal.snapshot(now))
    return screens


@pytest.mark.parametrize("entry", INDEX, ids=lambda entry: str(entry["file"]).removesuffix(".cast"))
@pytest.mark.slow
def test_painted_recording_has_the_text_and_attributes_of_the_model(entry: dict[str, Any]) -> None:
    """What is painted is sent to a terminal once more, and is there what it was; tests elsewhere hold that to tmux."""
    known = set()
    for screen in end_of(entry):
        rows = [row for row in dict.fromkeys(screen.rows) if row not in known]  # each is painted by itself
        if not rows:
            continue
        known.update(rows)
        wanted = [tuple(cell._replace(data=DRAWN_ELSE.get(cell.data, cell.data)) for cell in row) for row in rows]
        for y, (row, painted) in enumerate(zip(wanted, seen(rows, screen.columns), strict=True)):
            for x, (cell, found) in enumerate(zip(row, painted, strict=True)):
                same = found._replace(data=cell.data) if not cell.data.strip() and not found.data.strip() else found
                assert same == cell, (y, x)


@pytest.mark.parametrize("entry", INDEX[:12], ids=lambda entry: str(entry["file"]).removesuffix(".cast"))
def test_each_cell_stays_in_its_column_wherever_a_recording_is_cut(entry: dict[str, Any]) -> None:
    screen = end_of(entry)[-1]
    for start in (0, 1, 7, 33):
        for columns in (1, 20, 120):
            for row in screen.rows:
                strip = render_row(row[start:], columns, None)
                assert sum(cell_len(segment.text) for segment in strip) == columns == strip.cell_length


LOOKS = st.builds(
    lambda codes: f"\x1b[{';'.join(codes)}m",
    st.lists(
        st.sampled_from(
            ["0", "1", "2", "3", "4", "4:3", "4:4", "4:5", "21", "5", "7", "8", "9", "53", "31", "93", "44", "102",
             "38;5;33", "48;5;255", "38;2;250;202;222", "48;2;1;2;3", "58;5;3", "58;5;12", "58;2;9;8;7"]
        ),
        min_size=1,
        max_size=4,
    ),
)  # fmt: skip
TEXTS = st.lists(st.sampled_from([*"ab 漢字❯─│█é한", "e\u0301"]), min_size=1, max_size=6).map("".join)


@given(st.lists(st.tuples(LOOKS, TEXTS), max_size=8))
def test_cells_are_drawn_with_any_style_that_they_have(parts: list[tuple[str, str]]) -> None:
    terminal = TerminalEmulator(30, 4)
    terminal.feed("".join(look + text for look, text in parts).encode(), 0.0)
    rows = [
        tuple(cell if cell.underline else cell._replace(underline_color="default") for cell in row)
        for row in terminal.snapshot(0.0).rows
    ]
    assert list(seen(rows, 30)) == rows


@given(st.lists(st.characters(), min_size=1, max_size=4).map("".join), st.sampled_from([1, 2]))
def test_cell_with_any_text_fills_its_columns_and_has_no_side_effect(data: str, columns: int) -> None:
    text = sanitize_cell(data, columns)
    assert cell_len(text) == columns
    for index, char in enumerate(text):
        assert unicodedata.category(char) not in {"Cc", "Cf", "Cs", "Zl", "Zp"} or is_spelling_joiner(text, index)
    assert sum("\u0300" <= char <= "\u036f" for char in text) <= 2


@pytest.mark.guard
@pytest.mark.parametrize(
    ("data", "drawn"),
    [
        ("\x1b", "\ufffd"),
        ("\u202e", "\ufffd"),
        ("\u0301", "\ufffd"),
        ("\u1161", "\ufffd"),
        ("\u3164", " "),
        ("\U0001f1e9", "D"),
        ("a\x1b", "a"),
        ("漢", "\ufffd"),
    ],
    ids=ascii,
)
def test_cell_that_could_affect_the_terminal_or_its_neighbour_is_replaced(data, drawn):
    assert sanitize_cell.__wrapped__(data, 1) == drawn


@given(
    st.lists(st.builds(Cell, st.text(max_size=3), bg=st.text(max_size=7)), min_size=1, max_size=12),
    st.integers(0, 8),
    st.integers(1, 15),
)
@pytest.mark.slow
def test_row_of_hostile_cells_keeps_its_stated_width(row: list[Cell], start: int, columns: int) -> None:
    strip = render_row(row[start:], columns, None, [StyledColumnRange(2, 4, Style(reverse=True))])
    assert sum(cell_len(segment.text) for segment in strip) == columns
    assert not set(bytes_of(strip).replace("\x1b[", "")) & {chr(code) for code in (*range(0x20), *range(0x7F, 0xA0))}


@pytest.mark.guard
def test_escape_in_a_cell_or_link_is_not_drawn():
    cell = FakeViewer(b"a").terminal.snapshot(0.0).rows[0][0]
    cells._cell_style.cache_clear()
    (segment,) = cells.render_row([cell._replace(data="\x1b", link="https://a/\x1b\\")], 1, None)
    assert segment.text == "\ufffd"
    assert "\x1b" not in (segment.style.link or "")
    assert cells._underline_colour_code("default") == ""


def test_wide_character_cut_by_the_edge_is_not_half_drawn() -> None:
    row = (Cell("a"), Cell("漢"), Cell(""), Cell("b"))
    assert render_row(row, 2, None).text == "a "
    assert render_row(row[2:], 2, None).text == " b"
    assert render_row(row, 4, None).text == "a漢b"
    assert render_row((), 3, None).text == "   "
    assert render_row((BLANK,), 3, None).text == "   "


def test_span_that_begins_inside_a_wide_character_marks_all_of_it() -> None:
    row = (Cell("漢"), Cell(""), Cell("b"))
    strip = render_row(row, 3, None, [StyledColumnRange(1, 2, Style(reverse=True))])
    assert [(segment.text, bool(segment.style and segment.style.reverse)) for segment in strip] == [
        ("漢", True), ("b", False),
    ]  # fmt: skip


def test_plain_underline_is_sent_first_for_terminals_that_lack_the_styled_one() -> None:
    strip = render_row((Cell("x", fg="red", underline=3, underline_color="0000ff"),), 1, None)
    assert bytes_of(strip) == "\x1b[4;31m\x1b[4:3m\x1b[58:2::0:0:255mx\x1b[0m"
