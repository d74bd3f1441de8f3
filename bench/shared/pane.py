"""Runs a program in a pseudo-terminal and reads its output, so that benchmarks time what a user would see.

This process does the reading, so all times come from its clock. Searches ignore colours and cursor moves, and
everything sent before `discard_output`. The dashboard sends only the cells that changed, so searches also cover the
screen lines that have changed since then.
"""

import os
import re
import select
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from types import TracebackType
from typing import Self

from ptyprocess import PtyProcess, PtyProcessError

from sot_tui.wake.cells import Cell
from sot_tui.wake.terminal import TerminalEmulator

SIZE = (120, 40)
DEADLINE_SECS = 60.0
"""How long to wait for a text before the benchmark fails."""
_CHUNK_BYTES = 1 << 16
_READS_PER_FRAME = 8
"""A terminal delivers at most 4 kB in one read."""
_ERROR_OUTPUT_CHARS = 4000
"""How much of the actual output an error message includes."""
_CONTROL = re.compile(rb"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[@-Z\\^_]|[\x00-\x1f]")


class Pane:
    """A program in its own terminal. Leaving the context ends both."""

    def __init__(
        self, command: Sequence[str], environ: Mapping[str, str], cwd: str, size: tuple[int, int] = SIZE
    ) -> None:
        self._terminal = TerminalEmulator(*size, history=0)
        self._not_emulated = b""
        self._lines_at_discard = self._screen_lines()
        self.bytes_received = 0
        self.started_at = time.perf_counter()
        self._process = PtyProcess.spawn(list(command), cwd=cwd, env=dict(environ), dimensions=(size[1], size[0]))
        self._output = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            self._process.close(force=True)
        except PtyProcessError:  # it was killed, but a busy machine needs more than a tenth of a second for that
            self._process.wait()

    @property
    def pid(self) -> int:
        return self._process.pid

    def press(self, keys: bytes) -> None:
        os.write(self._process.fd, keys)

    def discard_output(self) -> None:
        """Exclude the output so far from later searches."""
        self._output = b""
        self._lines_at_discard = self._screen_lines()

    def get_recent_text(self) -> str:
        """Return the text sent since `discard_output`, and the screen lines that it changed."""
        lines = [new for old, new in zip(self._lines_at_discard, self._screen_lines(), strict=False) if new != old]
        changed = ["".join([cell.data for cell in line]) for line in lines]
        return "\n".join([_CONTROL.sub(b"", self._output).decode("utf-8", "replace"), *changed])

    def _screen_lines(self) -> tuple[tuple[Cell, ...], ...]:
        self._terminal.feed(self._not_emulated, now=0.0)
        self._not_emulated = b""
        return self._terminal.snapshot(now=DEADLINE_SECS).rows

    def wait_for(self, pattern: str) -> float:
        """Read until the output matches a regular expression, and return the time of the last read."""
        deadline = time.perf_counter() + DEADLINE_SECS
        regex = re.compile(pattern)
        while not regex.search(self.get_recent_text()):
            if not self._read(deadline - time.perf_counter()):
                raise AssertionError(
                    f"timed out waiting for {pattern!r}\n{self.get_recent_text()[-_ERROR_OUTPUT_CHARS:]}"
                )
            self._read_rest_of_frame()
        return self._read_at

    def drain(self, secs: float) -> None:
        """Read the program's output for this many seconds."""
        deadline = time.perf_counter() + secs
        while (left := deadline - time.perf_counter()) > 0:
            self._read(left)

    def _read_rest_of_frame(self) -> None:
        """Read what has already arrived, so that emulating a frame's first part does not delay reading its last."""
        with suppress(AssertionError):  # the program has ended, which the next read reports if the text is missing
            for _ in range(_READS_PER_FRAME):
                if not self._read(0.0):
                    break

    def _read(self, secs: float) -> bool:
        if not select.select([self._process.fd], [], [], max(0.0, secs))[0]:
            return False
        try:
            chunk = os.read(self._process.fd, _CHUNK_BYTES)
        except OSError as error:  # how Linux reports that the other side has closed
            raise AssertionError(f"the program has ended\n{self.get_recent_text()[-_ERROR_OUTPUT_CHARS:]}") from error
        self._read_at = time.perf_counter()
        self._output += chunk
        self._not_emulated += chunk
        self.bytes_received += len(chunk)
        return True

    _read_at = 0.0
