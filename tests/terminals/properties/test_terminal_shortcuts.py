"""Each shortcut of a row's terminal shows what the long way shows. Fed a byte at a time, a terminal takes none."""

import sys
import unicodedata
from random import Random

import pytest
from wcwidth import wcwidth

from sot_tui.engine.terminals.capsule.emulation import BATCH_BYTES, QueuedEmulator
from sot_tui.wake.cells import WIDTHS
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.examples import few_or_many
from tests.support.random_output import KINDS

pytestmark = pytest.mark.bytes

IN_LINES = ["a", "bc", " ", "defg", "✓", "\x1b[m", "\x1b[31m", "\x1b[1;4:3m"] * 4
IN_LINES += ["\x1b[44m", "日", "\u0301", "\u200d", "\t", "\x85", "\x1b[>4m", "\r", "\n"]
CONTROLS = "99B 99B H A 2A r 2;9r 1;2r 4h 4l 20h ?6h ?7l ?7h ?1049h ?1049l K 2J 3J L M S T 3b P @ c 6n ?7$p 22t 23t"
BETWEEN = [f"\x1b[{one}" for one in CONTROLS.split()] + ["\x1b[?2026h", "\x1b[?2026l"] * 6
BETWEEN += ["\x1b(0", "\x1b(B", "\x1b#8", "\x1bM", "\x1bZ", "\x1bc", "\b\b", "\x1b]0;a title\a", "\x1b]", "\x1b["]


def reads(random):
    for _ in range(30):
        lines = ["".join(random.choices(IN_LINES, k=random.randrange(7))) for _ in range(random.randrange(9))]
        other = random.choice(list(KINDS.values()))(random)[:60] if random.random() < 0.05 else ""
        data = (random.choice(BETWEEN) + "\r\n".join(lines) + other + random.choice(BETWEEN)).encode()
        cut = random.choice((0, random.randrange(len(data))))
        yield from filter(None, (data[:cut], data[cut:]))


def seen(terminal, now):
    history = (
        terminal.total_rows_scrolled_off,
        terminal.get_history_rows(0, 99),
        terminal.list_history_row_wrap_widths(0, 99),
    )
    return (
        terminal.snapshot(now)._replace(revision=0),
        history,
        terminal.take_replies(),
        terminal.take_title_and_status_reports(),
    )


@pytest.mark.timeout(900)
@few_or_many(50, 5000)
def test_output_fed_whole_gives_the_same_screen_and_history_as_byte_by_byte(examples):
    for seed in range(examples):
        random = Random(seed)
        size = random.randint(1, 12), random.randint(1, 5)
        short = TerminalEmulator(*size, history=30)
        long = TerminalEmulator(*size, history=30)
        for data in reads(random):
            short.feed(data, 0)
            for byte in data:
                long.feed(bytes([byte]), 0)
            if random.random() < 0.1:
                size = random.randint(1, 12), random.randint(1, 5)
                short.resize(*size)
                long.resize(*size)
            if random.random() < 0.3:
                assert seen(short, 0) == seen(long, 0), seed
        assert seen(short, 9) == seen(long, 9), seed


@pytest.mark.timeout(900)
@few_or_many(50, 5000)
def test_deferred_drawing_delays_no_reply_or_title_and_gives_the_same_screen(examples):
    for seed in range(examples):
        random = Random(seed)
        now = 0.0
        short = QueuedEmulator(12, 4)
        long = TerminalEmulator(12, 4)
        for data in reads(random):
            now += random.random() / 2
            long.feed(data, now)
            said = long.take_replies(), long.take_title_and_status_reports()
            if short.try_to_defer_output(data, now):
                assert said == (b"", []), seed
                continue
            short.enqueue_output(data)
            short.feed_deferred_output()
            assert (short.process_queued_output_batch(now), short.take_title_and_status_reports(), short.lag) == (
                *said,
                0,
            ), seed
            assert short.get_screen_snapshot(now)[:-1] == long.snapshot(now)[:-1], seed


@pytest.mark.guard
def test_drawing_is_not_deferred_if_a_full_batch_or_a_resize_is_waiting():
    emulation = QueuedEmulator(80, 24)
    assert emulation.try_to_defer_output(b"x" * BATCH_BYTES, 0)
    assert not emulation.try_to_defer_output(b"x", 0)
    emulation.feed_deferred_output()
    emulation.resize(9, 9)
    assert not emulation.try_to_defer_output(b"x", 0)


def test_log_that_scrolls_by_unseen_creates_no_cells():
    terminal = TerminalEmulator(80, 1)
    terminal.feed(b"\r\nthe quick brown fox" * 99 + b"\r\n", 0)
    assert terminal._grid.palette.cells_created == 0


def test_history_keeps_all_rows_if_attributes_come_in_several_sequences():
    """A style without cells was taken for unknown each time, and so counted against history's bound."""
    terminal = TerminalEmulator(80, 24)
    terminal.feed((b"\x1b[1m\x1b[32mx\x1b[m" * 8 + b"\r\n") * 2100, 0)
    assert terminal.history_length == 2000


@few_or_many(0x20000, sys.maxunicode + 1)
def test_width_from_pythons_tables_matches_wcwidth(examples):
    differ = {code for code in range(examples) if WIDTHS[chr(code)] != wcwidth(chr(code))}
    spacing_marks = {code for code in differ if unicodedata.category(chr(code)) == "Mc"}
    assert differ - spacing_marks <= set(range(0x1F1E6, 0x1F200)), "only the letters of flags"
