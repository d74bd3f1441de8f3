"""The output of a project's set-up or check, passed on to stderr line by line with its controls made visible."""

from __future__ import annotations

from sot_tui.verbs.shared.console import tell
from sot_tui.work import project

_LONGEST = 1 << 16


class Relay:
    """While it is entered, being told to end stops the command too, as Ctrl+C does."""

    def __init__(self) -> None:
        self._rest = b""

    def __enter__(self) -> Relay:  # noqa: PYI034  (typing is not imported here)
        import signal  # noqa: PLC0415  (slow to import)

        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) is signal.SIG_DFL:
                signal.signal(number, signal.default_int_handler)
        return self

    def __exit__(self, *_: object) -> None:
        self.heard(b"\n")

    def heard(self, data: bytes) -> None:
        """Pass on the lines that are complete."""
        whole, _, self._rest = (self._rest + data + b"\n" * (len(self._rest) > _LONGEST)).rpartition(b"\n")
        tell(*(f"  {line}" for line in project.output_lines(whole)))
