"""Text in any script keeps its marks on the way from a program, through our emulator, to the user's terminal."""

import unicodedata

import pytest
from hypothesis import given, strategies as st
from rich.color import ColorSystem
from rich.segment import Segment
from rich.style import Style
from textual._compositor import LayoutUpdate
from textual.geometry import Region
from textual.strip import Strip

from sot_tui.screens.output.frame_encoder import FrameEncoder
from sot_tui.screens.terminals.cells import StyledColumnRange, render_row
from sot_tui.screens.terminals.search_matches import SearchedRow, find_matches
from sot_tui.screens.terminals.spacing_marks import spread_row
from sot_tui.wake.cells import BLANK, Cell, join_cell_text
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.oracles import RESET_SEQUENCE, Tmux, capture_screen, text
from tests.support.sentences import SENTENCES, as_drawn

WORDS = sorted({word for sentence in SENTENCES.values() for word in sentence.split(" ")})
TEXTS = st.lists(st.sampled_from(WORDS), min_size=1, max_size=6).map(" ".join)
SPACING_MARKS = frozenset(char for word in WORDS for char in word if unicodedata.category(char) == "Mc")
NO_WRAPPING = b"\x1b[?7l"
"""Textual sets this mode."""
CODEX_STARTS = "\x1b]7501;state=idle:app=codex\x1b\\"
CODEX_ENDS = "\x1b]7501;state=clear\x1b\\"


def emulate(output, columns, lines=1):
    terminal = TerminalEmulator(columns, lines)
    terminal.feed(output.encode(), 0.0)
    return terminal


def read_rows(terminal):
    """Return the rows that hold text, without the cells that were never written."""
    screen = terminal.snapshot(0.0)
    older = terminal.get_history_rows(0, terminal.history_length)
    widths = terminal.list_history_row_wrap_widths(0, terminal.history_length)
    rows = zip([*older, *screen.rows], [*widths, *screen.wrapped], strict=True)
    return [row[:wrapped] if wrapped else row for row, wrapped in rows]


def read_text(terminal):
    return "".join(map(join_cell_text, read_rows(terminal))).rstrip(" ")


def encode(encoder, rows, columns, border="│"):
    """Return the output that draws rows between two borders."""
    edge = Strip([Segment(border)])
    strips = [[edge, render_row(row, columns, None), edge] for row in rows]
    update = LayoutUpdate(strips, Region(0, 0, columns + 2 * len(border), len(rows)))
    return encoder.encode_frame(update, (0, 0), ColorSystem.TRUECOLOR).encode()


@given(TEXTS, st.integers(2, 40), st.integers(2, 40), st.integers(1, 9))
def test_text_is_read_back_whole_at_any_width(written, columns, later_columns, chunk_size):
    terminal = TerminalEmulator(columns, 5)
    output = written.encode()
    for start in range(0, len(output), chunk_size):
        terminal.feed(output[start : start + chunk_size], 0.0)
    assert read_text(terminal) == written
    terminal.resize(later_columns, 5)
    assert read_text(terminal) == written


@given(TEXTS, st.integers(2, 40), st.integers(0, 40))
def test_text_is_drawn_whole_at_any_width(written, columns, cursor):
    overlays = [StyledColumnRange(cursor, cursor + 1, Style(reverse=True))]
    drawn = ""
    for row in read_rows(emulate(written, columns)):
        strip = render_row(row, len(row), None, overlays)
        assert sum(segment.cell_length for segment in strip) == len(row)
        drawn += strip.text
    assert drawn.rstrip(" ") == " ".join(map(as_drawn, written.split(" ")))


@given(TEXTS, TEXTS, st.integers(2, 40), st.sampled_from([frozenset(), SPACING_MARKS]))
def test_borders_stay_in_place_whatever_width_the_users_terminal_gives_a_mark(earlier, written, columns, narrow_marks):
    """kitty gives a spacing mark no column."""
    outer = TerminalEmulator(columns + 2, 1)
    outer._grid.zero_width_marks = narrow_marks
    outer.feed(NO_WRAPPING, 0.0)
    encoder = FrameEncoder()
    for row in [*read_rows(emulate(earlier, columns)), *read_rows(emulate(written, columns))]:
        outer.feed(encode(encoder, [row], columns), 0.0)
        shown = outer.snapshot(0.0).rows[0]
        assert (shown[0].data[0], shown[-1].data) == ("│", "│")
        letters = join_cell_text(shown).replace("\u2060", "").replace(" ", "").strip("│")
        assert letters == render_row(row, columns, None).text.replace(" ", "")


@pytest.mark.needs("tmux")
@pytest.mark.parametrize("columns", [7, 60])
def test_sentences_are_laid_out_as_in_tmux(tmp_path, columns):
    with Tmux(tmp_path, columns, 12) as tmux:
        for script, sentence in SENTENCES.items():
            # tmux gives the letter after a joiner no column, which is one of the intended differences.
            output = sentence.replace("\u200d", "\u200d\u2060")
            screen = emulate(output, columns, 12).snapshot(0.0)
            ours = capture_screen(screen.rows, screen.cursor_x, screen.cursor_y)
            (theirs,) = tmux.show([RESET_SEQUENCE + output.encode()])
            assert (text(ours), ours.cursor) == (text(theirs), theirs.cursor), script


@pytest.mark.needs("tmux")
def test_tmux_shows_each_sentence_that_we_draw(tmp_path):
    with Tmux(tmp_path, 62, 2) as tmux:
        for script, sentence in SENTENCES.items():
            frame = encode(FrameEncoder(), read_rows(emulate(sentence, 60)), 60)
            (shown,) = tmux.show([RESET_SEQUENCE + NO_WRAPPING + frame])
            line = text(shown)[0].replace("\u2060", "")
            assert line[0] + line[-1] == "││", script
            assert line[1:-1].split() == as_drawn(sentence).split(), script


@pytest.mark.needs("tmux")
def test_mark_in_the_last_column_of_the_window_stays_on_its_letter(tmp_path):
    frame = encode(FrameEncoder(), read_rows(emulate("ฉันดื่มที่", 5)), 5, border="")
    with Tmux(tmp_path, 5, 2) as tmux:
        assert text(tmux.show([RESET_SEQUENCE + NO_WRAPPING + frame])[0]) == ["ฉันดื่มที่"]


def test_codex_does_not_overwrite_the_vowel_signs_for_which_it_counts_no_column():
    terminal = emulate(f"{CODEX_STARTS}বাং\x1b[3Gলা\x1b[5Gগান", 12)
    (row,) = read_rows(terminal)
    assert join_cell_text(row).rstrip() == "বাংলা গান"
    assert render_row(row, 12, None).text == "বাংলা গান   "
    assert spread_row(row, 12).locate(terminal.snapshot(0.0).cursor_x) == 9


def test_vowel_signs_have_their_columns_again_when_codex_has_ended():
    assert emulate(f"{CODEX_STARTS}{CODEX_ENDS}গান", 12).snapshot(0.0).cursor_x == 3


def test_vowel_signs_without_a_column_are_drawn():
    row = (Cell("कि"), Cell("ता"), Cell("ब"), BLANK, BLANK, BLANK, Cell("|"))
    strip = render_row(row, 7, None, [StyledColumnRange(1, 2, Style(reverse=True))])
    assert strip.text == "किताब |"
    assert [segment.text for segment in strip if segment.style.reverse] == ["ता"]


@given(st.lists(st.sampled_from(["कि", "কাং", "ब", " ", "漢"]), max_size=12), st.integers(1, 14))
def test_making_room_for_marks_loses_no_letter_and_keeps_the_width(texts, columns):
    row = [Cell(part) for data in texts for part in ((data, "") if data == "漢" else (data,))]
    strip = render_row(row, columns, None)
    assert sum(segment.cell_length for segment in strip) == columns
    letters = [char for char in join_cell_text(row[:columns]) if char in "कকब"]
    assert [char for char in strip.text if char in "कকब"] == letters


@pytest.mark.parametrize(
    ("output", "query"),
    [
        (SENTENCES["Vietnamese"], "Việt"),
        (SENTENCES["Korean"], "한글"),
        ("Việt", unicodedata.normalize("NFD", "Việt")),
        ("ශ්\u200d\u2060රී", "ශ්\u200dරී"),
    ],
    ids=ascii,
)
def test_search_finds_a_word_in_another_encoding(output, query):
    (row,) = read_rows(emulate(output, 60))
    assert len(list(find_matches([SearchedRow(0, row, 0)], query))) == 1
