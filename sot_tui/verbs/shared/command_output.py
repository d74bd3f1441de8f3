"""Forwards the output of a project's setup or check command to stderr, with control characters escaped."""

from __future__ import annotations

from sot_tui.verbs.shared.console import tell
from sot_tui.work import project

_LONGEST = 1 << 16


class Relay:
    """Forwards a command's output to stderr. Inside `with`, SIGTERM and SIGHUP stop the command like Ctrl+C."""

    def __init__(self) -> None:
        self._rest = b""

    def __enter__(self) -> Relay:  # noqa: PYI034  (typing is not imported here)
        import signal  # noqa: PLC0415  (slow to import)

        for signum in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(signum) is signal.SIG_DFL:
                signal.signal(signum, signal.default_int_handler)
        return self

    def __exit__(self, *_: object) -> None:
        self.heard(b"\n")

    def heard(self, data: bytes) -> None:
        """Print the complete lines, and buffer the rest."""
        complete, _, self._rest = (self._rest + data + b"\n" * (len(self._rest) > _LONGEST)).rpartition(b"\n")
        tell(*(f"  {line}" for line in project.output_lines(complete)))
