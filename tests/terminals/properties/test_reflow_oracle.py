"""Our terminal beside tmux, on random lines between random changes of size."""

from random import Random

import pytest

from sot_tui.wake.terminal import TerminalEmulator
from tests.support.oracles import Tmux, capture_screen
from tests.terminals.unit.wake.test_reflow import read_all_rows

pytestmark = [pytest.mark.bytes, pytest.mark.needs("tmux")]

WORDS = ("a", "port", "18771", "x" * 17, "\x1b[31mred\x1b[m", "wo\u0308rter")


def draw_lines(random, words, count):
    return "".join("\r\n" + " ".join(random.choices(words, k=random.randrange(9))) for _ in range(count)).encode()


@pytest.mark.parametrize("words", [WORDS, (*WORDS, "日本語")], ids=["narrow", "wide"])
@pytest.mark.parametrize("seed", range(8))
def test_rows_and_cursor_are_those_of_tmux_after_each_resize(tmp_path, seed, words):
    random = Random(seed)
    terminal = TerminalEmulator(30, 8)
    with Tmux(tmp_path, 30, 8) as tmux:

        def write(output):
            terminal.feed(output, 0)
            tmux.write(0, output)

        write(draw_lines(random, words, 40))
        for _ in range(20):
            write(draw_lines(random, words, random.randrange(3)) + b"$ typed" + b"\x1b[D" * random.randrange(3))
            size = (random.randint(8, 50), random.randint(3, 12))
            terminal.resize(*size)
            if words != WORDS:
                # tmux can lose its cursor's line when it joins rows up to a wide character. So it joins them all first.
                tmux.resize(0, 500, size[1])
            tmux.resize(0, *size)
            screen = terminal.snapshot(0)
            assert capture_screen(screen.rows, screen.cursor_x, screen.cursor_y) == tmux.capture(0)
            if random.random() < 0.3:  # reading rewraps the scrollback, so it must also go unread
                assert read_all_rows(terminal) == tmux.ask("capture-pane -p -S -")
            write(b"end")
