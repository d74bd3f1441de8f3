"""Real programs in a real row: what the capsule shows equals what tmux shows for the very same bytes."""

import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import capsule_protocol, run_folder
from tests.support.oracles import RESET_SEQUENCE, Tmux, capture_screen
from tests.support.polling import read_json_lines, until
from tests.support.programs import require_program
from tests.terminals.capsule.process import CapsuleConnection, CapsuleRow

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("forked_subprocesses")]

TEXTUAL = """\
from textual.app import App
from textual.widgets import DataTable, Footer, Header, Input


class Real(App):
    def compose(self):
        yield Header()
        yield Input(placeholder="a dim word")
        yield DataTable()
        yield Footer()

    def on_mount(self):
        table = self.query_one(DataTable)
        table.add_columns("handle", "state", "漢字")
        table.add_rows([f"row {number}", "works", "❤️"] for number in range(50))


Real().run()
"""


class Program(NamedTuple):
    """What is run, and what is pressed in it once its screen shows some words."""

    argv: tuple[str, ...]
    first: str
    steps: tuple[tuple[str, str], ...]
    """Bytes to type, and the words that come of them; the screens are compared after each."""


PROGRAMS = {
    "bash": Program(
        ("bash", "--norc", "-i"),
        "bash-",
        (
            ("ls -la / | head -15\r", "root"),
            ("for i in $(seq 40); do printf '\\033[3%dm%d \\033[0m漢字\\n' $((i % 8)) $i; done\r", "40 "),
            ("echo a long line that is edited", "edited"),
            ("\x01\x1bf\x1bd\x1b[C\x05\x7f\x7f!", "edit!"),
            ("\x03clear; printf '\\033[2mdim\\033[22m \\033[4:3mcurly\\033[0m\\n'\r", "curly"),
        ),
    ),
    "vim": Program(
        ("vim", "-u", "NONE", "-N", "-i", "NONE", "text.txt"),
        "line 1",
        (
            (":syntax on | set number hlsearch ruler laststatus=2\r", "1 line 1"),
            ("/7\r", "line 7"),
            ("ddp10GOnew 漢字 text\x1b", "new 漢字 text"),
            (":split\r\x04", "text.txt"),
            ("gg:3,9d\r", "fewer lines"),
            ("u", "more lines"),
        ),
    ),
    "less": Program(
        ("less", "text.txt"),
        "line 1",
        ((" ", "line 40"), ("b", "line 1"), ("/99\r", "line 99"), ("G", "line 300"), ("kkk", "line 29")),
    ),
    # Without --readonly, a key that htop misreads can change the priority of any process on the machine.
    "htop": Program(
        ("htop", "--readonly", "-d", "100"), "PID", (("\x1bOB\x1bOB", "PID"), ("\x1bOP", "htop"), ("q", "PID"))
    ),
    "tmux": Program(
        ("tmux", "-S", "inner", "-f", "/dev/null", "new-session", "bash --norc"),
        "bash-",
        (
            ("seq 1 50\r", "50"),
            ('\x02"', "bash-"),
            ("echo below\r", "below"),
            ("\x02%", "bash-"),
            ("\x02[", "[0/"),
            ("\x1b[5~", "["),
            ("q", "below"),
            ("\x02:", ":"),
            ("rename-window 漢字\r", "漢字"),
        ),
    ),
    "textual": Program(
        (sys.executable, "app.py"),
        "works",
        (("typed", "typed"), ("\t\x1b[B\x1b[B\x1b[6~", "row 2"), ("\x1b[F", "row 4")),
    ),
}


def output(row: CapsuleRow) -> bytes:
    """Return every byte that the agent wrote, by its recording."""
    folder = Path(run_folder.run_folder_path(str(row.folder), run_folder.read_current_run_id(Disk(), str(row.folder))))
    events = read_json_lines(folder / "run.cast")[1:]
    return "".join(event[2] for event in events if event[1] == "o").encode()


def still(row: CapsuleRow, wire: CapsuleConnection) -> bytes:
    """Wait until the program writes nothing more for a while, and its screen has all of it; return what it wrote."""
    last = b""

    def rests() -> bool:
        nonlocal last
        before = last
        last = output(row)
        status = wire.status()
        return last == before and status["lag"] == 0 and not status["synchronizing"]

    for _ in range(4):
        until(rests, "it comes to rest")
    return last


@pytest.mark.parametrize("name", PROGRAMS)
def test_screen_of_a_program_in_a_row_matches_tmux(row: CapsuleRow, comm_home: Path, name: str) -> None:
    """Given the same bytes from bash, vim, less, htop, tmux or a Textual app, every cell matches."""
    program = PROGRAMS[name]
    require_program(program.argv[0])
    (row.root / "text.txt").write_text("".join(f"line {number}\n" for number in range(1, 301)))
    (row.root / "app.py").write_text(TEXTUAL)
    wire = row.start_and_connect(*program.argv, size=(100, 30))
    try:
        with Tmux(comm_home.parent, 100, 30) as tmux:
            wire.wait_for_text(program.first)
            compared = 0
            for typed, words in (("", program.first), *program.steps):
                if typed:
                    wire.type(typed)
                wire.wait_for_text(words)
                written = still(row, wire)
                said = wire.ask("snapshot", since=-1)
                if output(row) != written:  # it draws by itself, as htop does: what was compared must be one moment
                    continue
                rows = capsule_protocol.decode_rows(said, said["cols"])
                ours = capture_screen(tuple(rows[place] for place in range(said["lines"])), *said["cursor"])
                tmux.write(0, RESET_SEQUENCE + written)
                theirs = tmux.capture(0)
                assert ours == theirs, f"after {typed!r}"
                compared += 1
            assert compared >= len(program.steps) - 1
    finally:
        if name == "tmux":  # its server has left the row's terminal behind, and goes on without it
            subprocess.run(["tmux", "-S", str(row.root / "inner"), "kill-server"], check=False)
