"""A terminal that is larger than its place is shown wrapped, and loses no text."""

import pytest
from hypothesis import given, strategies as st

from sot_tui.screens.terminals.viewport import view_end_of_screen
from sot_tui.wake.cells import join_cell_text
from sot_tui.wake.terminal import TerminalEmulator


def view(text, width, height=400):
    terminal = TerminalEmulator(40, 30)
    terminal.feed(text.replace("\n", "\r\n").encode(), 0.0)
    screen = terminal.snapshot(0.0)
    return screen, view_end_of_screen(screen, width, height, None)


def show(text, width, height=400):
    _, viewport = view(text, width, height)
    return [join_cell_text(line.cells[:width]).rstrip() for line in viewport.lines]


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("● Serving the shop on port 18771", ["● Serving the shop", "  on port 18771"]),
        (
            "● The shop is up and it now listens on\n  port 18771",
            ["● The shop is up and", "  it now listens on", "  port 18771"],
        ),
        ("  echo one two three four\n  rm all", ["  echo one two three", "  four", "  rm all"]),
        ("─" * 40, ["─" * 20]),
        (f"│ {'Yes':36} │", [f"│ {'Yes':16} │"]),
        (f"{'42%':>39}", [f"{'42%':>20}"]),
        ("      return total + tax", ["      return total +", "      tax"]),
        ("the terminal itself has split a port 18771", ["the terminal itself", "has split a port", "18771"]),
        ("a" + "漢" * 12, ["a" + "漢" * 9, "漢" * 3]),
    ],
)
def test_rows_break_between_words_and_rules_and_gaps_shrink(text, lines):
    assert show(text, 20) == lines


@given(
    st.lists(
        st.sampled_from(["a", "word", " ", "     ", "漢", "\n", "\n  ", "one two six ", "●", "─────"]), max_size=28
    ),
    st.integers(6, 45),
)
def test_every_character_is_shown_once_and_is_found_where_it_is_shown(pieces, width):
    text = "".join(pieces)
    without_filler = str.maketrans("", "", " \n─")
    assert "".join(show(text, width)).translate(without_filler) == text.translate(without_filler)
    screen, viewport = view(text, width)
    for line in viewport.lines:
        for column, cell in enumerate(line.cells):
            row, terminal_column = line.find_terminal_cell(column)
            assert cell.data == " " or screen.rows[row][terminal_column] == cell


def test_low_place_drops_the_empty_middle_before_the_text_at_the_top():
    assert show("answer\x1b[30;1H> prompt", 40, height=3) == ["answer", "", "> prompt"]


def test_row_of_which_a_piece_is_hidden_is_not_whole():
    _, viewport = view("rm -r / and then something harmless\nYes?", 20, height=2)
    assert viewport.whole_rows == range(1, 2)
