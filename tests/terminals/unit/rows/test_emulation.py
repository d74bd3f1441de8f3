"""The screen behind its queue: bounded, in order, honest about its lag, and past any fault of the model."""

from sot_tui.engine.terminals.capsule.emulation import BATCH_BYTES, LAG_LIMIT, QueuedEmulator, extract_input_modes
from sot_tui.engine.terminals.terminal_values import TerminalInputModes
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator


def text(screen: ScreenSnapshot) -> list[str]:
    return ["".join(cell.data for cell in row).rstrip() for row in screen.rows]


def fed(emulation: QueuedEmulator, now: float = 0.0) -> bytes:
    """Feed everything that waits."""
    answers = b""
    while emulation.has_queued_output:
        answers += emulation.process_queued_output_batch(now)
    return answers


def test_lag_says_how_much_output_waits_and_each_turn_takes_a_bounded_part() -> None:
    emulation = QueuedEmulator(80, 24)
    emulation.enqueue_output(b"x" * (BATCH_BYTES + 100))
    emulation.enqueue_output(b"y" * 50)
    assert emulation.lag == BATCH_BYTES + 150
    emulation.process_queued_output_batch(0)
    assert emulation.lag == 150
    emulation.process_queued_output_batch(0)
    assert emulation.lag == 0
    assert not emulation.has_queued_output


def test_no_more_output_is_read_while_more_than_the_bound_waits() -> None:
    emulation = QueuedEmulator(80, 24)
    while emulation.has_queue_space:
        emulation.enqueue_output(b"x" * 65536)
    assert LAG_LIMIT <= emulation.lag < LAG_LIMIT + 65536
    emulation.process_queued_output_batch(0)
    assert emulation.has_queue_space is (emulation.lag < LAG_LIMIT)


def test_output_around_a_resize_is_drawn_at_the_size_of_each_part() -> None:
    """What was written for 80 columns is drawn in 80, however late it is fed."""
    emulation = QueuedEmulator(80, 3)
    emulation.enqueue_output(b"\x1b[1;80Hx\r\n")
    emulation.resize(20, 3)
    emulation.enqueue_output(b"\x1b[3;80Hy")
    fed(emulation)
    screen = emulation.get_screen_snapshot(0)
    assert (screen.columns, screen.lines) == (20, 3)
    assert text(screen)[2] == " " * 19 + "y"
    assert "".join(text(screen)).split() == ["x", "y"]


def test_reader_gets_only_the_rows_changed_since_it_last_read() -> None:
    emulation = QueuedEmulator(20, 5)
    emulation.enqueue_output(b"one\r\ntwo\r\nthree")
    fed(emulation)
    first = emulation.get_screen_snapshot(0)
    assert [place for place, _ in emulation.list_rows_changed_since(first, -1)] == [0, 1, 2, 3, 4]
    assert emulation.list_rows_changed_since(first, first.revision) == []
    emulation.enqueue_output(b"\x1b[2;1HTWO")
    fed(emulation)
    second = emulation.get_screen_snapshot(0)
    emulation.enqueue_output(b"\x1b[5;1HFIVE")
    fed(emulation)
    third = emulation.get_screen_snapshot(0)
    assert [place for place, _ in emulation.list_rows_changed_since(third, first.revision)] == [1, 4]
    assert [place for place, _ in emulation.list_rows_changed_since(third, second.revision)] == [4]
    assert len(emulation.list_rows_changed_since(third, third.revision + 5)) == 5, (
        "a revision that never was knows nothing"
    )


def test_feeding_a_query_returns_its_reply() -> None:
    emulation = QueuedEmulator(80, 24)
    emulation.enqueue_output(b"abc\x1b[6n")
    assert fed(emulation) == b"\x1b[1;4R"


class Broken(TerminalEmulator):
    """A model that fails at a sign."""

    def feed(self, data: bytes, now: float) -> None:
        if b"BOOM" in data:
            raise IndexError("a hole in the model")
        super().feed(data, now)


def test_failed_model_restarts_and_the_revisions_continue() -> None:
    emulation = QueuedEmulator(20, 3, Broken)
    emulation.enqueue_output(b"before")
    fed(emulation)
    seen = emulation.get_screen_snapshot(0)
    emulation.resize(30, 4)
    emulation.enqueue_output(b"BOOM")
    emulation.enqueue_output(b"after")
    fed(emulation)
    screen = emulation.get_screen_snapshot(0)
    assert (emulation.error_count, emulation.last_error) == (1, "IndexError: a hole in the model")
    assert (screen.columns, screen.lines) == (30, 4)
    assert text(screen) == ["after", "", "", ""]
    assert screen.revision > seen.revision
    assert len(emulation.list_rows_changed_since(screen, seen.revision)) == 4
    assert emulation.lag == 0


def test_history_positions_stay_stable_when_old_rows_are_dropped() -> None:
    emulation = QueuedEmulator(20, 3)
    emulation.enqueue_output(b"".join(b"%d\r\n" % number for number in range(3000)))
    fed(emulation)
    first, total, rows, _ = emulation.read_scrollback_page(2000, 3)
    assert total == 2998
    assert first == total - 2000
    assert ["".join(cell.data for cell in row).rstrip() for row in rows] == ["2000", "2001", "2002"]
    assert emulation.read_scrollback_page(0, 2)[2][0] == emulation.read_scrollback_page(first, 1)[2][0]
    assert emulation.read_scrollback_page(10**9, 5)[2] == []


def test_modes_that_a_program_requests_decide_how_input_is_sent() -> None:
    emulation = QueuedEmulator(80, 24)
    emulation.enqueue_output(b"\x1b[?1h\x1b[?2004h\x1b[?1002h\x1b[?1006h\x1b[?1049h\x1b[20h")
    fed(emulation)
    modes = extract_input_modes(emulation.get_screen_snapshot(0))
    assert modes == TerminalInputModes(True, True, True, 1002, 1006, True)
