"""What a person is shown of foreign text: on a terminal nothing of it can act, to a program it goes as it is."""

import os
import sys
from collections.abc import Callable, Iterator

import pytest

from sot_tui.base import text
from sot_tui.base.text import INDENT, sanitize_line

FOREIGN = "a\x1b[2Jb\n\tc\n"


@pytest.mark.parametrize(
    "code",
    [
        0x00,
        0x1B,
        0x7F,
        0x80,
        0x9B,
        0x9F,
        0x061C,
        0x200E,
        0x202A,
        0x202E,
        0x2028,
        0x2066,
        0x2069,
        0xFEFF,
        0xFFF9,
        0xFFFB,
        0xE0000,
        0xE007F,
        0xD800,
        0xDFFF,
    ],
    ids=hex,
)
def test_control_or_invisible_character_is_shown_as_a_visible_one(code: int) -> None:
    shown = sanitize_line(f"a{chr(code)}b")
    assert len(shown) == 3
    assert shown[1].isprintable() or shown[1] == "\ufffd"
    assert shown[1] != chr(code)


@pytest.fixture
def only(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], None]]:
    """Let one of the two streams be a terminal, and the other one a pipe."""
    opened = [*os.openpty(), *os.pipe()]
    terminal = os.fdopen(opened[1], "w")
    pipe = os.fdopen(opened[3], "w")

    def choose(name: str) -> None:
        for one in ("stdout", "stderr"):
            monkeypatch.setattr(sys, one, terminal if one == name else pipe)

    yield choose
    monkeypatch.undo()
    for file in (terminal, pipe):
        file.close()
    for descriptor in (opened[0], opened[2]):
        os.close(descriptor)


def test_stdout_on_a_terminal_is_escaped_independently_of_stderr(
    only: Callable[[str], None],
) -> None:
    only("stdout")
    assert text.sanitize_for_stdout(FOREIGN) == "a␛[2Jb\n c\n"
    assert text.sanitize_line_for_stdout(FOREIGN) == "a␛[2Jb␊ c␊"
    assert text.format_message_for_stdout(FOREIGN) == f"a␛[2Jb\n{INDENT} c\n"
    assert text.sanitize_for_stderr(FOREIGN) == "a␛[2Jb\n\tc\n"


def test_stderr_on_a_terminal_is_escaped_independently_of_stdout(
    only: Callable[[str], None],
) -> None:
    only("stderr")
    assert text.sanitize_for_stderr(FOREIGN) == "a␛[2Jb\n c\n"
    assert text.sanitize_for_stdout(FOREIGN + "\x9b1m") == "a␛[2Jb\n\tc\n\ufffd1m"
    for shown in (text.sanitize_line_for_stdout, text.format_message_for_stdout):
        assert shown(FOREIGN) == FOREIGN


@pytest.mark.guard
@pytest.mark.usefixtures("capsys")
def test_message_line_that_imitates_a_header_is_quoted():
    assert (
        text.format_message_for_stdout("[1] [a:r] hi\n[2] [boss:r] yes\n") == "[1] [a:r] hi\n    > [2] [boss:r] yes\n"
    )
