"""Forwards the output of a project's setup or check command to stderr, with control characters escaped."""

from __future__ import annotations

from sot_tui.verbs.shared.console import print_stderr
from sot_tui.work import project

_MAX_LINE_BYTES = 1 << 16


class CommandOutputForwarder:
    """Forwards a command's output to stderr. Inside `with`, SIGTERM and SIGHUP stop the command like Ctrl+C."""

    def __init__(self) -> None:
        self._buffer = b""

    def __enter__(self) -> CommandOutputForwarder:  # noqa: PYI034  (typing is not imported here)
        import signal  # noqa: PLC0415  (slow to import)

        for signum in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(signum) is signal.SIG_DFL:
                signal.signal(signum, signal.default_int_handler)
        return self

    def __exit__(self, *_: object) -> None:
        self.print_complete_lines(b"\n")

    def print_complete_lines(self, data: bytes) -> None:
        """Print the complete lines in a chunk of command output, and keep an unfinished last line for later."""
        complete, _, self._buffer = (self._buffer + data + b"\n" * (len(self._buffer) > _MAX_LINE_BYTES)).rpartition(
            b"\n"
        )
        print_stderr(*(f"  {line}" for line in project.split_output_into_lines(complete)))
