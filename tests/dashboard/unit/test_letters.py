"""Text outside terminals keeps the marks and joiners that it is spelled with, and loses those that only pile up."""

import unicodedata

import pytest
from hypothesis import given, strategies as st
from rich.segment import Segment
from textual.app import App

from sot_tui.base.errors import RefusedError
from sot_tui.fleet.planned.proposals import check_proposed_text
from sot_tui.fleet.queries.filters import parse_filter
from sot_tui.screens import show
from sot_tui.screens.terminals.cells import sanitize_cell
from sot_tui.screens.text_box.sanitized import SanitizedTextArea
from sot_tui.screens.widgets.field import TextField
from tests.support.sentences import SENTENCES, as_drawn

DRAWN_SENTENCES = st.sampled_from([as_drawn(sentence) for sentence in SENTENCES.values()])


def is_mark(char):
    return unicodedata.category(char).startswith("M")


@pytest.mark.parametrize("script", SENTENCES)
def test_sentence_is_shown_as_it_was_written(script):
    assert show.sanitize(SENTENCES[script]) == as_drawn(SENTENCES[script])


@pytest.mark.parametrize(("word", "columns"), [("किताब", 5), ("ශ්\u200dරී", 2), ("น้ำ", 2), ("👩\u200d💻", 2)], ids=ascii)
def test_word_is_given_the_columns_that_it_takes_in_a_terminal(word, columns):
    assert show.cell_width(word) == columns


@given(DRAWN_SENTENCES, st.integers(4, 30))
def test_wrapping_keeps_each_letter_with_its_marks(sentence, width):
    lines = list(show.wrap_text(sentence, width))
    assert "".join(lines).replace(" ", "") == sentence.replace(" ", "")
    assert all(show.cell_width(line) <= width for line in lines)
    assert not any(is_mark(line[0]) for line in lines if line)


@given(DRAWN_SENTENCES, st.integers(5, 30))
def test_truncating_keeps_each_letter_with_its_marks(sentence, width):
    fitted = show.fit_to_width(sentence, width)
    kept = fitted.rstrip(" ").removesuffix(show.ELLIPSIS)
    assert show.cell_width(fitted) == width
    assert sentence.startswith(kept)
    assert kept == sentence or not is_mark(sentence[len(kept)])


def test_cropping_a_line_keeps_the_marks_of_its_last_letter():
    left, right = Segment("ที่abcdef").split_cells(1)
    assert (left.text, right.text) == ("ที่", "abcdef")


@pytest.mark.guard
@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("ก" + "\u0e49" * 30, "ก\u0e49\u0e49"),
        ("q\u05b0\u05b1\u05b2\u05b3", "q\u05b0\u05b1"),
        ("ש" + "".join(map(chr, range(0x5B0, 0x5BD))), "ש\u05b0\u05b1\u05b2\u05b3\u05b4"),
        ("q" + "\u0323\u0323\u200b" * 9, "q\u0323\u0323"),
        ("r\u200c", "r"),
        ("ب" + "\u200c\u200d" * 9, "ب\u200c"),
    ],
    ids=["repeated", "foreign", "too many", "separated", "joiner in Latin", "run of joiners"],
)
def test_marks_and_joiners_that_spell_nothing_are_dropped(written, shown):
    assert show.sanitize(written) == sanitize_cell(written, 1) == shown


def test_decomposed_greek_keeps_three_accents():
    decomposed = unicodedata.normalize("NFD", "ᾆ")
    assert unicodedata.normalize("NFD", show.sanitize(decomposed)) == decomposed


def test_filter_composes_the_accents_that_were_typed():
    assert parse_filter("Vie\u0323\u0302t") == parse_filter("Vi\u1ec7t")


def test_tasks_can_be_proposed_in_any_script():
    check_proposed_text("\n".join([*SENTENCES.values(), "API\u200cها"]))


@pytest.mark.guard
@pytest.mark.parametrize("text", ["r\u200cm", "می\u200c\u200cخواهم", "می\u2060خواهم"], ids=ascii)
def test_proposal_with_a_joiner_that_spells_nothing_is_refused(text):
    with pytest.raises(RefusedError, match="invisible character"):
        check_proposed_text(text)


@pytest.mark.parametrize("word", ["किताबें", "می\u200cخواهم"], ids=ascii)
async def test_text_boxes_delete_a_whole_word(word):
    app = App()
    async with app.run_test():
        field = TextField(f"one {word}")
        area = SanitizedTextArea(f"one {word}")
        await app.mount(field, area)
        field.action_end()
        field.action_delete_left_word()
        area.action_cursor_line_end()
        area.action_delete_word_left()
        assert (field.value, area.text) == ("one ", "one ")
