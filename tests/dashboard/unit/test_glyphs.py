"""ASCII signs in the place of drawn ones: the same width, every state a shape of its own, where it is wanted."""

import subprocess
import sys

import pytest
from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual.color import Color

from sot_tui.screens import show
from sot_tui.screens.glyphs import AsciiFilter, to_ascii

SHOWN = "▌ ◆ ✓ ● ◌ ○ ? ◇ ╌ ◐ └ · … – — ≥ → ↑ ↓ ←→ “x” ──┼──│╭╮ ▇▇ ▏ 🔎"


@pytest.mark.parametrize("every_sign", [True, False])
def test_ascii_symbols_keep_their_width(every_sign: bool) -> None:
    told = to_ascii(SHOWN, every_sign)
    assert told.isascii()
    assert cell_len(told) == cell_len(SHOWN)


def test_every_state_has_a_distinct_ascii_shape() -> None:
    shapes = [to_ascii(shape, all_characters=False) for shape in show.STATE_SYMBOLS.values()]
    assert len(set(shapes)) == len(shapes)


@pytest.mark.parametrize(("every_sign", "said"), [(True, "?? caf? > ??"), (False, "漢 café > 👍")])
def test_outside_text_is_unchanged_on_a_utf8_terminal(every_sign: bool, said: str) -> None:
    assert to_ascii("漢 café → 👍", every_sign) == said
    assert cell_len(said) == cell_len("漢 café → 👍")


def test_filtered_line_keeps_its_styles_and_its_ascii_text() -> None:
    bold = Style(bold=True)
    line = [Segment("abc", bold), Segment("● x", bold)]
    drawn = AsciiFilter(all_characters=False).apply(line, Color(0, 0, 0))
    assert drawn[0] is line[0]
    assert drawn[1] == Segment("* x", bold)


_ASK = "from sot_tui.setup.terminal_locale import is_utf8_locale; print(is_utf8_locale())"


@pytest.mark.parametrize(
    ("said", "utf8"),
    [
        ({}, False),
        ({"LANG": "C"}, False),
        ({"LC_ALL": "C"}, False),
        ({"LC_ALL": "POSIX", "LANG": "C.UTF-8"}, False),
        ({"LANG": "C.UTF-8"}, True),
        ({"LC_CTYPE": "C.UTF-8"}, True),
        ({"LC_CTYPE": "UTF-8"}, True),  # what ssh passes on from a Mac
        ({"LC_CTYPE": "C", "LANG": "C.UTF-8"}, False),
        ({"LC_ALL": "C.utf8"}, True),
        ({"LANG": "C", "LC_CTYPE": "C.UTF-8"}, True),
        ({"LANG": "xx_YY.UTF-8"}, True),
        ({"LANG": "xx_YY.ISO-8859-1"}, False),
        ({"LANG": "C.UTF-8", "PYTHONUTF8": "1"}, True),
        ({"LANG": "C", "PYTHONUTF8": "1"}, False),
    ],
    ids=str,
)
@pytest.mark.slow
def test_locale_in_a_fresh_interpreter_is_the_one_that_the_terminal_was_given(said: dict[str, str], utf8: bool) -> None:
    """Python reads UTF-8 under the C locale, and says so in LC_CTYPE; the terminal knows nothing of that."""
    ran = subprocess.run([sys.executable, "-c", _ASK], env=said, capture_output=True, text=True, check=True)
    assert ran.stdout.strip() == str(utf8)
