"""A program in a terminal of its own, and the bytes it sends there: what a person would see is what is timed.

The reader is this process, so a sample is taken with the clock of who waits. Text is looked for with its colours and
cursor moves taken out; what the program has sent before `forget` does not count. The dashboard sends only the cells
that changed, so text is also looked for in the screen lines that have changed since then.
"""

from __future__ import annotations

import os
import re
import select
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Self

from ptyprocess import PtyProcess, PtyProcessError

from sot_tui.wake.terminal import TerminalEmulator

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from types import TracebackType

    from sot_tui.wake.cells import Cell

SIZE = (120, 40)
DEADLINE_SECS = 60.0
"""How long a text is waited for; what never comes is a fault of the bench."""
_CHUNK = 1 << 16
_READS_PER_FRAME = 8
"""A terminal delivers at most 4 kB in one read."""
_TOLD = 4000
"""Characters of what came instead that a fault tells."""
_CONTROL = re.compile(rb"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[@-Z\\^_]|[\x00-\x1f]")


class Pane:
    """One program and its terminal; both end with the context."""

    def __init__(
        self, command: Sequence[str], environ: Mapping[str, str], cwd: str, size: tuple[int, int] = SIZE
    ) -> None:
        self._terminal = TerminalEmulator(*size, history=0)
        self._not_emulated = b""
        self._forgotten_lines = self._screen_lines()
        self.bytes_received = 0
        self.began = time.perf_counter()
        self._process = PtyProcess.spawn(list(command), cwd=cwd, env=dict(environ), dimensions=(size[1], size[0]))
        self._sent = b""

    def __enter__(self) -> Self:
        """Return the pane."""
        return self

    def __exit__(
        self, kind: type[BaseException] | None, fault: BaseException | None, trace: TracebackType | None
    ) -> None:
        """End the program."""
        try:
            self._process.close(force=True)
        except PtyProcessError:  # it was killed, but a busy machine needs more than a tenth of a second for that
            self._process.wait()

    @property
    def pid(self) -> int:
        """Return the program's process id."""
        return self._process.pid

    def press(self, keys: bytes) -> None:
        """Send keys, as a terminal does."""
        os.write(self._process.fd, keys)

    def forget(self) -> None:
        """Let nothing that was sent so far count."""
        self._sent = b""
        self._forgotten_lines = self._screen_lines()

    def shown(self) -> str:
        """Return what was sent since, as text, and the screen lines that it changed."""
        lines = [new for old, new in zip(self._forgotten_lines, self._screen_lines(), strict=False) if new != old]
        changed = ["".join([cell.data for cell in line]) for line in lines]
        return "\n".join([_CONTROL.sub(b"", self._sent).decode("utf-8", "replace"), *changed])

    def _screen_lines(self) -> tuple[tuple[Cell, ...], ...]:
        self._terminal.feed(self._not_emulated, now=0.0)
        self._not_emulated = b""
        return self._terminal.snapshot(now=DEADLINE_SECS).rows

    def until(self, pattern: str) -> float:
        """Read until what was sent fits `pattern`, a regular expression; return when the read ended that brought it."""
        deadline = time.perf_counter() + DEADLINE_SECS
        wanted = re.compile(pattern)
        while not wanted.search(self.shown()):
            if not self._read(deadline - time.perf_counter()):
                raise AssertionError(f"it never came: {pattern!r}\n{self.shown()[-_TOLD:]}")
            self._read_rest_of_frame()
        return self._read_at

    def drain(self, secs: float) -> None:
        """Read for so long."""
        until = time.perf_counter() + secs
        while (left := until - time.perf_counter()) > 0:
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
            part = os.read(self._process.fd, _CHUNK)
        except OSError as ended:  # as Linux says that nobody is left on the other side
            raise AssertionError(f"the program has ended\n{self.shown()[-_TOLD:]}") from ended
        self._read_at = time.perf_counter()
        self._sent += part
        self._not_emulated += part
        self.bytes_received += len(part)
        return True

    _read_at = 0.0
