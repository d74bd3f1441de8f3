"""In a real terminal, the pane and a tile show a program's characters where tmux does, and typing resizes nothing."""

import json
import sys
from pathlib import Path

import pytest
from rich.cells import split_graphemes

from tests.dashboard.e2e.test_cockpit_terminal import TYPING, started, window
from tests.support.oracles import Tmux
from tests.support.polling import until

__all__ = ["window"]

pytestmark = [pytest.mark.e2e, pytest.mark.needs("tmux")]

RECORDINGS = sorted((Path(__file__).parents[2] / "data" / "screens").glob("*.cast"))
COLUMNS = 80
LINES = 36
PLACES = {"pane": ((120, 40), "", (40, 2)), "tile": ((82, 41), "w", (1, 2))}
"""The window's size, the keys that lead to the place, and the position of the terminal's first cell."""
REPLAY = """\
import os, signal, sys, tty
tty.setraw(0)
def note_size(*_):
    with open("sizes", "a") as sizes:
        print(*os.get_terminal_size(1), file=sizes)
signal.signal(signal.SIGWINCH, note_size)
os.write(1, b"ready")
while data := os.read(0, 65536):
    if data[:1] == b"@":  # the rest of what it reads answers the recording's queries
        with open(sys.argv[1], "rb") as output:
            sys.stdout.buffer.write(b"\\x1b[H\\x1b[2J" + output.read())
        sys.stdout.flush()
"""


def read_output(recording):
    _, *events = map(json.loads, recording.read_text(encoding="utf-8").splitlines())
    return "".join(data for _, kind, data in events if kind == "o").encode()


def show_in_tmux(folder, output):
    with Tmux(folder, COLUMNS, LINES) as tmux:
        tmux.write(0, output)
        return [row.rstrip() for row in tmux.ask("capture-pane -p")]


def cut_out(screen, left, top):
    """Return the rows of the terminal whose first cell is at this place of the dashboard."""
    rows = []
    for row in screen.split("\n")[top : top + LINES]:
        kept = ""
        column = 0
        for start, end, cells in split_graphemes(row)[0]:
            if left <= column < left + COLUMNS:
                kept += row[start:end]
            column += cells
        rows.append(kept.rstrip())
    return rows


def list_cases():
    """The gate plays one recording in each place. The hunt plays each in both."""
    for number, recording in enumerate(RECORDINGS):
        for turn, (place, layout) in enumerate(PLACES.items()):
            marks = () if turn == number else pytest.mark.stress
            yield pytest.param(recording, *layout, marks=marks, id=f"{place}-{recording.stem}")


@pytest.mark.parametrize(("recording", "size", "keys", "corner"), list(list_cases()))
def test_terminal_looks_as_in_tmux_while_watched_and_typed_in(machine, window, tmp_path, recording, size, keys, corner):
    output = tmp_path / "output"
    output.write_bytes(read_output(recording))
    expected = show_in_tmux(tmp_path, output.read_bytes())
    sizes = machine.project / "sizes"
    terminal = window(*size)
    agent = started(machine, sys.executable, "-I", "-c", REPLAY, str(output))
    agent.wait_for_text("ready")
    terminal.wait_for_text("ready")
    terminal.press(*keys)
    until(lambda: sizes.exists() and sizes.read_text().endswith(f"{COLUMNS} {LINES}\n"), "it has the size of its place")
    sizes.unlink()

    def looks_right():
        return cut_out(terminal.text(), *corner) == expected

    agent.type("@")
    terminal.until(looks_right, "\n".join(expected))
    terminal.press("Enter")
    terminal.wait_for_text("back to the grid" if keys else TYPING)
    terminal.until(looks_right, "\n".join(expected))
    terminal.press("F12")
    terminal.wait_for_text("enter type")
    terminal.until(looks_right, "\n".join(expected))
    assert not sizes.exists()
