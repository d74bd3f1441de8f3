"""A resize wraps the main screen and its scrollback anew, and loses no text."""

import pytest

from sot_tui.wake.buffer import scrollback
from sot_tui.wake.cells import join_cell_text
from sot_tui.wake.terminal import TerminalEmulator
from tests.terminals.unit.wake.test_terminal import rows


def play(*steps, size=(10, 4), history=50):
    """Return a terminal that has drawn each string, and taken each size."""
    terminal = TerminalEmulator(*size, history)
    for step in steps:
        if isinstance(step, str):
            terminal.feed(step.encode(), 0)
        else:
            terminal.resize(*step)
    return terminal


def read_all_rows(terminal):
    cell_rows = [*terminal.get_history_rows(0, terminal.history_length), *terminal.snapshot(0).rows]
    return [join_cell_text(row).rstrip() for row in cell_rows]


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        pytest.param(["port 18771\r\n$ ", (8, 4), "x"], "port 187|71|$ x", id="empty rows are used first"),
        pytest.param(["abcdefgh", (4, 4), "x"], "abcd|efgh|x", id="cursor at the new edge"),
        pytest.param(["abcdefghij", (12, 4), "x"], "abcdefghijx", id="cursor at the old edge"),
        pytest.param(["abcdefgh\x1b[5G", (4, 4), "x"], "abcd|xfgh", id="cursor inside"),
        pytest.param(["abc日本", (4, 4)], "abc|日本", id="wide character at the edge"),
        pytest.param(["abc日本", (4, 4), (9, 4)], "abc日本", id="its gap is no space"),
        pytest.param(["a        b", (2, 1), (10, 4)], "a        b", id="spaces in the scrollback"),
        pytest.param(["\x1b[44ma\x1b[K\x1b[m\r\nb", (4, 4)], "a|b", id="a background does not wrap"),
        pytest.param(
            ["abcdef\x1b[?1049h", (2, 1), (4, 4), "\x1b[?1049lx"], "abcd|efx", id="below the alternate screen"
        ),
        pytest.param(["1\r\n2\r\n3\r\n4\r\n5\x1b[H\x1b[2Jabcdef", (4, 4), (9, 4)], "abcdef", id="stays cleared"),
    ],
)
def test_screen_is_reflowed(steps, expected):
    assert rows(play(*steps).snapshot(0)) == expected


def test_links_and_styles_survive_the_scrollback():
    output = "\x1b[31m\x1b]8;;https://a.example\x07the manual\x1b]8;;\x07\x1b[m\r\n$"
    terminal = play(output, (3, 1))
    assert {(row[0].link, row[0].fg) for row in terminal.get_history_rows(0, 4)} == {("https://a.example", "red")}
    terminal.resize(10, 4)
    assert terminal.snapshot(0).rows == play(output).snapshot(0).rows


def test_full_scrollback_loses_nothing_until_new_output_comes():
    terminal = play("".join(f"\x1b[32m{number:010}\x1b[m\r\n" for number in range(99)))
    before = read_all_rows(terminal)
    first_index = terminal.total_rows_scrolled_off - terminal.history_length
    for size in ((3, 2), (20, 9), (4, 4)):
        terminal.resize(*size)
        assert "".join(read_all_rows(terminal)) == "".join(before)
        assert terminal.total_rows_scrolled_off - terminal.history_length == first_index
    terminal.feed(b"x\r\n" * 200, 0)
    assert terminal.history_length == 50


def test_resize_leaves_the_scrollback_alone_until_it_is_read(monkeypatch):
    terminal = play("0123456789\r\n" * 99 + "\x1b[?2004h")
    monkeypatch.delattr(scrollback, "rewrap_line")
    terminal.resize(5, 4)
    assert rows(terminal.snapshot(0)) == "56789|01234|56789"


@pytest.mark.parametrize("switch", ["", "\x1b[?1049h"], ids=["main", "alternate"])
def test_screen_is_whole_again_if_its_size_returns_before_the_program_notices(switch):
    output = f"{switch}──────────\r\n> draft\r\n──────────\r\nhelp\x1b[2;8H"
    after = play(output, (4, 1), (10, 4)).snapshot(0)
    assert after == play(output).snapshot(0)


def test_input_row_follows_the_prompt():
    terminal = play("0123456789\r\n" * 9 + "an answer\r\n\x1b[?2004h> ")
    for size in ((4, 6), (4, 2), (3, 1), (20, 8)):
        terminal.resize(*size)
        read_all_rows(terminal)
        screen = terminal.snapshot(0)
        assert screen.input_row == screen.cursor_y
    terminal.feed(b"\x1b[A\r\x1b[Ka draft", 0)
    assert terminal.snapshot(0).input_row == 0
