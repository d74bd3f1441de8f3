"""Links and copies, from a program's bytes to what the capsule sends."""

import base64
import os

import pytest

from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.wake import passthrough
from sot_tui.wake.terminal import TerminalEmulator

PULL = "https://example.org/pull/7"


def link(address, text):
    return f"\x1b]8;id=1;{address}\x1b\\{text}\x1b]8;;\x07"


def fed(text, size=(20, 3)):
    terminal = TerminalEmulator(*size)
    terminal.feed(text.encode(), 0.0)
    return terminal


def linked(row):
    return [(cell.data, cell.link) for cell in row if cell.link]


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        (PULL, PULL),
        ("http://localhost:3000?a=b;c@d", "http://localhost:3000?a=b;c@d"),
        ("mailto:a@example.org", "mailto:a@example.org"),
        ("file:///src/café 1.py", "file:///src/caf%C3%A9%201.py"),
        (f"file://{os.uname().nodename}/src", f"file://{os.uname().nodename}/src"),
        ("file://another.example/share", ""),
        ("file:////another.example/share", ""),
        ("https://github.com@example.org/", ""),
        ("javascript:alert(1)", ""),
        ("ssh://example.org", ""),
        (f"{PULL}\x9c\x9b2J", ""),
        (f"{PULL}\x1b\\", ""),
        (PULL + "a" * passthrough.LINK_LIMIT, ""),
        (PULL + "é" * 1000, ""),
    ],
    ids=lambda value: ascii(value[:30]),
)
def test_filter_keeps_only_safe_link_addresses(address, expected):
    assert passthrough.sanitize_link(address) == expected


def test_link_lasts_until_closed_even_if_attributes_are_reset_inside_it():
    terminal = fed("a" + link(PULL, "\x1b[1mb\x1b[0mc\x1b[K") + "d" + link("javascript:x", "e"))
    assert linked(terminal.snapshot(0.0).rows[0]) == [("b", PULL), ("c", PULL)]


def test_history_keeps_a_link_that_has_scrolled_off():
    terminal = fed("\r\n" * 3 + link(PULL, "a\r\nb\r\nc\r\nd") + "\r\n" * 4)
    rows = terminal.get_history_rows(0, terminal.history_length)
    assert [cell for row in rows for cell in linked(row)] == [(letter, PULL) for letter in "abcd"]


def test_sent_rows_carry_links_and_a_reader_that_ignores_them_gets_the_text():
    row = fed(link(PULL, "a") + "b").snapshot(0.0).rows[0]
    (part,) = capsule_protocol.encode_rows([(0, row)])
    assert capsule_protocol.decode_rows(part, 20) == {0: row}
    assert {len(look) for look in part["looks"]} == {5}
    del part["links"]
    assert capsule_protocol.decode_rows(part, 20) == {0: tuple(cell._replace(link="") for cell in row)}


@pytest.mark.slow
def test_each_part_fits_a_line_even_if_every_cell_has_a_long_link():
    terminal = fed("".join(link(f"{PULL}/{number:02000}", "x") for number in range(2000)), (1000, 2))
    parts = list(capsule_protocol.encode_rows(enumerate(terminal.snapshot(0.0).rows)))
    assert max(len(capsule_protocol.encode_line(part)) for part in parts) < capsule_protocol.LINE_LIMIT


def copy(text, selection="c"):
    return f"\x1b]52;{selection};{base64.b64encode(text.encode()).decode()}\x07"


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        (copy("make deploy"), "make deploy"),
        (copy("old") + copy("né\tw\r\n", ""), "né\tw\n"),
        (copy("a\x1b[201~b"), "a[201~b"),
        (f"\x1bPtmux;\x1b{copy('wrapped')}\x1b\\", "wrapped"),
        (copy("x" * 300_000), "x" * 300_000),
        (copy("x" * 400_000), ""),
        (copy("selected", "p"), ""),
        ("\x1b]52;c;?\x07", ""),
        ("\x1b]52;c;not base64\x07", ""),
    ],
    ids=["plain", "newest", "controls", "tmux", "long", "too-long", "primary", "query", "damaged"],
)
def test_copy_written_in_pieces_is_taken_once_and_never_answered(output, expected):
    terminal = TerminalEmulator(20, 3)
    data = output.encode()
    for piece in (data[:3], data[3:4], data[4:20_000], data[20_000:]):
        terminal.feed(piece, 0.0)
    assert passthrough.decode_clipboard_text(terminal.take_clipboard_write()) == expected
    assert (terminal.take_clipboard_write(), terminal.take_replies()) == ("", b"")
    assert not "".join(cell.data for cell in terminal.snapshot(0.0).rows[0]).strip()
