"""For the worktree subcommands: prints the output of a project's commands, escaped, and names its missing settings."""

from contextlib import suppress
from typing import Self
lazy import signal

from sot_tui.base.errors import SotError
from sot_tui.cli.shared.console import print_stderr, quote_on_stderr
from sot_tui.git import project
from sot_tui.git.working_copy import approval, question

_MAX_LINE_BYTES = 1 << 16


class CommandOutputForwarder:
    """Forwards a command's output to stderr. Inside `with`, SIGTERM and SIGHUP stop the command like Ctrl+C."""

    def __init__(self) -> None:
        self._buffer = b""

    def __enter__(self) -> Self:
        for signum in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(signum) is signal.SIG_DFL:
                signal.signal(signum, signal.default_int_handler)
        return self

    def __exit__(self, *_: object) -> None:
        self.print_complete_lines(b"\n")

    def print_complete_lines(self, data: bytes) -> None:
        """Print the complete lines in a chunk of command output, and keep an unfinished last line for later."""
        if len(self._buffer) > _MAX_LINE_BYTES:
            data += b"\n"  # break an endless line, so that the buffer stays small
        complete, _, self._buffer = (self._buffer + data).rpartition(b"\n")
        quote_on_stderr(*(f"  {line}" for line in project.split_output_into_lines(complete)))


def print_missing_settings(prefix: str, folder: str) -> None:
    with suppress(SotError, OSError):  # the command itself reports a repository that cannot be read
        asked = question.read_question(folder, only_if_due=True)
        missing = question.list_missing_settings(asked)
        if missing:
            print_stderr(
                f"{prefix} this project is not set up: {'; '.join(item.problem for item in missing)}.",
                f"To set it up, {approval.HOW_TO_ANSWER}, or run:",
                *(f"  {item.command}" for item in missing),
                *asked.list_notes_for_terminal(),
                "An existing worktree is then set up when sot-tui next starts an agent in it.",
            )
