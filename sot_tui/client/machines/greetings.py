"""Tells a remote command's output from what the start-up files of the machine's shell print before it.

The command first prints a line of our own, and everything up to that line is a greeting.
"""

_MARK = "sot-tui-output-begins"
_KEPT_BYTES = 1 << 16
MARK_LINE = f"\n{_MARK}\n".encode()
PRINT_MARK = f"echo; echo {_MARK}"
"""A greeting may lack its last line break. This means the same in sh, fish and tcsh."""
SKIP_GREETING = f'while IFS= read -r line && [ "$line" != {_MARK} ]; do :; done; exec cat -u'
"""What `GreetingFilter` does, as a script for sh."""


class GreetingFilter:
    """Drops the greeting from output that arrives in chunks."""

    def __init__(self) -> None:
        self._has_seen_mark = False
        self._tail = b""

    def feed(self, chunk: bytes) -> bytes:
        """Return the part of `chunk` that is the command's own output. An empty chunk ends the output."""
        if self._has_seen_mark:
            return chunk
        if not chunk:  # the command never ran, and what was printed instead may say why
            return self._tail
        greeting, mark, output = (self._tail + chunk).partition(MARK_LINE)
        self._has_seen_mark = bool(mark)
        self._tail = greeting[-_KEPT_BYTES:]
        return output
