"""Reference terminals to compare our emulator with: tmux, and Ghostty if its binding is installed.

Each takes bytes and returns the rows and the cursor position. tmux runs as a private server with one control mode
client. Bytes are written directly to a pane's terminal, followed by a title change that shows when tmux has processed
them.
"""

import os
import re
import subprocess
import termios
import time
from pathlib import Path
from typing import Any, NamedTuple, Self

from sot_tui.wake.cells import BLANK, COLORS, NAMED_COLORS, Cell
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.polling import until
from tests.support.programs import require_program

RESET_SEQUENCE = b"\x18\x1b\\\x1b[?1049l\x1bc\x1b[?1049h\x1b[?1049l\x1b[2J\x1b[H\x1b7"
"""Resets any terminal: ends an open control string, clears the main screen and moves the saved cursors home."""

_DEADLINE_S = 60.0
_GRAPHICS = dict(zip("`afgjklmnopqrstuvwxyz{|}~", "◆▒°±┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│≤≥π≠£·", strict=True))
_SEQUENCE = re.compile(r"\x1b\[([0-9;:]*)m|\x1b\]8;[^\x1b]*\x1b\\|([\x0e\x0f])|([^\x1b\x0e\x0f])", re.DOTALL)


class ScreenCapture(NamedTuple):
    """A screen's contents, in a form that can be compared across terminals."""

    rows: tuple[tuple[Cell, ...], ...]
    """One cell per code point. Trailing blanks are removed, because tmux does not report erased cells."""
    cursor: tuple[int, int]
    """Column and row. A cursor past the last column is reported in the last column."""


def file_version(path: str | os.PathLike[str]) -> tuple[int, ...]:
    """Return what changes when a file is written or replaced. The access time, which any reader moves, is left out."""
    status = os.stat(path)
    return status.st_dev, status.st_ino, status.st_mode, status.st_size, status.st_mtime_ns


def text(shown: ScreenCapture) -> list[str]:
    """Return each row's text, without trailing spaces or trailing empty rows."""
    rows = ["".join([cell.data for cell in row]).rstrip(" ") for row in shown.rows]
    while rows and not rows[-1]:
        rows.pop()
    return rows


def capture_screen(rows: tuple[tuple[Cell, ...], ...], x: int, y: int) -> ScreenCapture:
    """Convert our emulator's rows and cursor to the comparable form, dropping links."""
    split_rows = ([cell._replace(data=char, link="") for cell in row for char in cell.data] for row in rows)
    return ScreenCapture(tuple(map(_trim_blanks, split_rows)), (x, y))


def screen_text(output: bytes, columns: int, lines: int) -> str:
    """Return what a terminal shows after `output`. The dashboard's raw output lacks the cells that did not change."""
    terminal = TerminalEmulator(columns, lines)
    terminal.feed(output, now=0.0)
    return "\n".join("".join([cell.data for cell in row]) for row in terminal.snapshot(now=9.0).rows)


def _trim_blanks(cells: list[Cell]) -> tuple[Cell, ...]:
    while cells and cells[-1]._replace(bg="default") == BLANK:
        cells.pop()
    return tuple(cells)


class Tmux:
    """A tmux server with panes of equal size, and its control client."""

    def __init__(self, folder: Path, columns: int, lines: int, panes: int = 1) -> None:
        self._columns = columns
        self._lines = lines
        socket = str(folder / "tmux")
        environment = {**os.environ, "LC_ALL": "C.UTF-8", "TERM": "xterm-256color"}
        environment.pop("TMUX", None)
        keep = "stty raw -echo; exec sleep 86400"
        size = ["-x", str(columns), "-y", str(lines)]
        self._client = subprocess.Popen(
            [
                require_program("tmux"),
                "-S",
                socket,
                "-f",
                "/dev/null",
                "-C",
                "new-session",
                "-f",
                "no-output",
                *size,
                keep,
            ],
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self._read_reply()
        for _ in range(panes - 1):
            self.ask(f"new-window -d '{keep}'")
        for option in ("status off", "window-size manual", "history-limit 500"):
            self.ask(f"set-option -g {option}")
        self.ask("set-option -g remain-on-exit on")
        self.windows = self.ask("list-windows -F '#{window_id}'")
        for window in self.windows:
            self.ask(f"resize-window -t {window} -x {columns} -y {lines}")
        self._ttys = [self.ask(f"display-message -p -t {window} '#{{pane_tty}}'")[0] for window in self.windows]
        self._files = [os.open(tty, os.O_WRONLY | os.O_NOCTTY) for tty in self._ttys]
        for file in self._files:
            _wait_until_raw(file)
        self._count = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for file in self._files:
            os.close(file)
        self._client.stdin and self._client.stdin.write(b"kill-server\n")
        self._client.communicate()

    def show(self, programs: list[bytes]) -> list[ScreenCapture]:
        """Write each input to its own pane and return the resulting screens."""
        for pane in range(len(programs)):
            self.write(pane, programs[pane])
        return [self.capture(pane) for pane in range(len(programs))]

    def write(self, pane: int, program: bytes) -> None:
        """Write bytes to a pane and wait until tmux has processed them."""
        file = self._files[pane]
        termios.tcflush(file, termios.TCIFLUSH)  # discard tmux's replies to queries
        self._count += 1
        mark = f"mark {self._count}"
        _write_all(file, program + f"\x1b\\\x1b]2;{mark}\x07".encode())
        deadline = time.monotonic() + _DEADLINE_S
        while (title := self.ask(f"display-message -p -t {self.windows[pane]} '#{{pane_title}}'")) != [mark]:
            assert time.monotonic() < deadline, f"the pane's title is {title}, expected {mark}"

    def resize(self, pane: int, columns: int, lines: int) -> None:
        self.ask(f"resize-window -t {self.windows[pane]} -x {columns} -y {lines}")

    def capture(self, pane: int) -> ScreenCapture:
        """Return a pane's current screen."""
        window = self.windows[pane]
        output = self.ask(f"display-message -p -t {window} '#{{cursor_x}} #{{cursor_y}} #{{pane_width}}'")[0]
        x, y, columns = map(int, output.split())
        lines = self.ask(f"capture-pane -p -e -N -t {window}")
        return ScreenCapture(tuple(_trim_blanks(row) for row in _parse_capture(lines)), (min(x, columns - 1), y))

    def ask(self, command: str) -> list[str]:
        """Run a tmux command and return its lines."""
        assert self._client.stdin
        self._client.stdin.write(command.encode() + b"\n")
        self._client.stdin.flush()
        return self._read_reply()

    def _read_reply(self) -> list[str]:
        assert self._client.stdout
        lines: list[str] | None = None
        for raw in self._client.stdout:
            line = raw.decode().rstrip("\n")
            if line.startswith("%begin "):
                lines = []
            elif line.startswith(("%end ", "%error ")):
                assert line.startswith("%end "), lines
                return lines or []
            elif lines is not None:
                lines.append(line)
        raise AssertionError("tmux is gone")


def _wait_until_raw(file: int) -> None:
    until(lambda: not termios.tcgetattr(file)[1] & termios.OPOST, "the pane's terminal is raw", _DEADLINE_S, pause=0.01)


def _write_all(file: int, data: bytes) -> None:
    while data:
        data = data[os.write(file, data) :]


_FLAGS = {1: "bold", 2: "dim", 3: "italic", 5: "blink", 7: "reverse", 8: "hidden", 9: "strike", 53: "overline"}
_COLOR_FIELDS = {38: "fg", 48: "bg", 58: "underline_color"}


def _parse_capture(lines: list[str]) -> list[list[Cell]]:
    """Parse the output of `capture-pane -e`. Attributes carry over from one row to the next."""
    rows = []
    style: dict[str, Any] = {}
    graphics = False
    for line in lines:
        row = []
        for match in _SEQUENCE.finditer(line):
            params, shift, char = match.groups()
            if params is not None:
                _apply_sgr(style, [part.split(":") for part in params.split(";")])
            elif shift:
                graphics = shift == "\x0e"
            elif char:
                row.append(Cell(_GRAPHICS.get(char, char) if graphics else char, **style))
        rows.append(row)
    return rows


def _apply_sgr(style: dict[str, Any], numbers: list[list[str]]) -> None:
    """Apply the parameters of one SGR sequence to `style`."""
    while numbers:
        parts = numbers.pop(0)
        number = int(parts[0] or 0)
        if number == 0:
            style.clear()
        elif number == 5 and len(parts) > 1:
            style["overline"] = True  # tmux 3.3 writes 53 as 5:3
        elif number == 4:
            style["underline"] = int(parts[1]) if len(parts) > 1 else 1
        elif number in _FLAGS:
            style[_FLAGS[number]] = True
        elif number in _COLOR_FIELDS:
            if len(parts) == 1:
                kind = numbers.pop(0)[0]
                rest = [numbers.pop(0)[0] for _ in range(1 if kind == "5" else 3)]
            else:
                kind, *rest = [part for part in parts[1:] if part]
            mixed = "".join([f"{int(level):02x}" for level in rest[-3:]])
            style[_COLOR_FIELDS[number]] = COLORS[int(rest[0])] if kind == "5" else mixed
        else:
            field = "fg" if number // 10 in {3, 9} else "bg"
            bright = 8 if number >= 90 else 0
            style[field] = "default" if number % 10 == 9 else NAMED_COLORS[number % 10 + bright]


class Ghostty:
    """A Ghostty terminal of a fixed size."""

    def __init__(self, columns: int, lines: int) -> None:
        import pyghostty

        self._terminal: Any = pyghostty.Terminal(cols=columns, rows=lines, scrollback=0)
        self._columns = columns

    def show(self, program: bytes) -> tuple[list[str], tuple[int, int]]:
        """Feed the input, and return the rows' text (trimmed like `text`) and the cursor."""
        self._terminal.feed(program)
        rows = [row.rstrip(" ") for row in self._terminal.text().split("\n")]
        while rows and not rows[-1]:
            rows.pop()
        return rows, self._terminal.cursor
