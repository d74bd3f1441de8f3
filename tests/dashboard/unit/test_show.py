"""What foreign text becomes: nothing acts, nothing is markup, every column has exactly its cells."""

import unicodedata

import pytest
from hypothesis import given, strategies as st
from rich.cells import cell_len
from wcwidth import wcswidth

from sot_tui.base.text import is_spelling_joiner
from sot_tui.screens import letters, show
from sot_tui.wake.cells import WIDTHS

HOSTILE = (
    "closed [/] bracket",
    "[@click=app.quit]x[/]",
    "$name [b]",
    "\x1b]0;pwned\x07\x1b[2J",
    "\x9b31m\x85",
    "\u202eevil\u2066x\u2069",
    "❤️ VS16 ☎️",
    "👨‍👩‍👧 👍🏽 🇩🇪",
    "漢字かな 한글",
    "e\u0301\u0301\u0301\u0301 \u0301start",
    "क्षि ﷽ \u00ad\u200b\u2060",
    "\ue000\U0010ffff\ud800",
    "\ta\nb\rc\0d\x7f",
    "ㅤᅠ\u115f각\u1161",
    "x" * 10_240,
    "漢" * 10_240,
    "",
)
"""Strings that crash, retitle or shift something somewhere; the screens' own tests take them too."""


def per_sign(text: str) -> int:
    """Return the cells of a text as a terminal counts that knows no graphemes."""
    return sum(max(0, WIDTHS[char]) for char in text)


def assert_inert(text: str) -> None:
    for char in (char for index, char in enumerate(text) if not is_spelling_joiner(text, index)):
        assert unicodedata.category(char) not in {"Cc", "Cf", "Cs", "Cn", "Co", "Zl", "Zp"}, f"{char!r} in {text!r}"


@pytest.mark.parametrize("text", HOSTILE)
def test_plain_text_is_one_inert_line_with_an_unambiguous_width(text: str) -> None:
    shown = show.sanitize(text)
    assert_inert(shown)
    assert cell_len(shown) == per_sign(shown)
    # Terminals disagree about a spacing mark, so `screens/output/` places the text that follows one.
    if not any(map(letters.is_spacing_mark, shown)):
        assert cell_len(shown) == max(0, wcswidth(shown))


def test_combining_marks_are_dropped_if_they_have_no_base_letter_or_are_too_many() -> None:
    """A mark at the start of a column would join the column before it."""
    assert show.sanitize("\u0301x") == "x"
    assert show.sanitize("q" + "\u0323" * 9) == "q\u0323\u0323"


@given(st.text(max_size=60), st.integers(0, 50))
@pytest.mark.slow
def test_fitted_text_has_exactly_its_width_by_every_way_of_counting(text: str, cells: int) -> None:
    for fitted in (show.fit_to_width(show.sanitize(text), cells), show.align_right(show.sanitize(text), cells)):
        assert_inert(fitted)
        assert cell_len(fitted) == per_sign(fitted) == cells


@given(st.lists(st.sampled_from(HOSTILE), max_size=4).map("".join), st.integers(0, 40))
def test_fitted_hostile_text_has_exactly_its_width(text: str, cells: int) -> None:
    assert cell_len(show.fit_to_width(show.sanitize(text), cells)) == cells


@given(st.text(max_size=200), st.integers(14, 60), st.integers(1, 4))
@pytest.mark.slow
def test_text_with_a_hanging_label_stays_within_its_width(text: str, cells: int, lines: int) -> None:
    told = str(show.format_with_hanging_indent("why", text, cells, 12, lines)).split("\n")
    assert len(told) <= lines
    assert all(cell_len(line) <= cells for line in told)


def test_long_hanging_text_breaks_at_spaces_and_is_cut_with_an_ellipsis() -> None:
    told = str(show.format_with_hanging_indent("why", "one two three four five six", 12, 4, 2)).split("\n")
    assert told == ["why one two", "    three f…"]


@pytest.mark.parametrize("text", HOSTILE)
def test_text_converted_to_content_is_not_parsed_as_markup(text: str) -> None:
    for content in (
        show.make_sanitized_content(text),
        show.make_sanitized_content(text, "b $error"),
        show.fill_markup_template("[b]$x[/] is", x=text),
    ):
        assert "@click" not in str(content.spans)
    assert str(show.make_sanitized_content(text)) == show.sanitize(text)


def test_long_paragraph_is_inert_and_not_cut() -> None:
    assert show.sanitize_long_line("a\tb\x1b[2J\r") == "a    b␛[2J␍"
    assert len(show.sanitize_long_line("x" * 50_000)) == 50_000


@given(st.text("ab é漢\u0301", max_size=200), st.integers(1, 30))
def test_wrapped_text_fits_each_line_and_loses_only_spaces(text: str, room: int) -> None:
    shown = show.sanitize(text)
    lines = list(show.wrap_text(shown, room))
    assert all(cell_len(line) <= max(2, room) for line in lines)
    assert "".join(lines).replace(" ", "") == shown.replace(" ", "")


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("", [""]),
        ("one two three", ["one two", "three"]),
        ("one two  three", ["one two ", "three"]),
        ("abcdefghij", ["abcdefgh", "ij"]),
        ("a bcdefghijk", ["a", "bcdefghi", "jk"]),
        ("    indented", ["   ", "indented"]),
        ("漢字 漢字漢字", ["漢字", "漢字漢字"]),
        ("漢字漢字漢", ["漢字漢字", "漢"]),
        ("é two three", ["é two", "three"]),
        ("eight888 x é", ["eight888", "x é"]),
    ],
)
def test_wrapped_text_breaks_at_spaces_where_there_are_some(text: str, lines: list[str]) -> None:
    assert list(show.wrap_text(text, 8)) == lines


def test_sanitized_text_widget_refuses_a_plain_string() -> None:
    with pytest.raises(TypeError):
        show.SanitizedTextWidget().update("[/]")


@pytest.mark.parametrize(("since", "text"), [(None, "–"), (100.0, "0s"), (88.0, "12s"), (-7100.0, "2h"), (200.0, "0s")])
def test_age_is_shown_in_one_unit(since: float | None, text: str) -> None:
    assert show.format_age(since, 100.0) == text
