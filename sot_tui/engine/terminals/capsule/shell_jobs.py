"""Finds out which command a shell is running."""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.base.text import sanitize_line

_MAX_PROCESSES = 32
_COMMAND_CHARS = 100


def find_job_arguments(shell: int, group: int | None = None) -> list[str]:
    """Return the arguments of the first program in the job `group`, or else in any of a shell's jobs; [] for none."""
    for pid in processes.list_family(shell, _MAX_PROCESSES):
        with suppress(OSError):  # it has just exited
            own_group = os.getpgid(pid)
            # The helpers that draw a prompt run in the shell's own process group, or in another session.
            is_job = own_group != shell and os.getsid(pid) == os.getsid(shell)
            if is_job and group in {None, own_group}:
                argv = processes.read_arguments_or_process_name(pid)
                if argv and not catalog.is_interactive_shell(argv):
                    return argv
    return []


def format_command(argv: Sequence[str]) -> str:
    """Return a command line much as it was typed, such as `vite --open` for `/usr/bin/node /src/bin/vite --open`."""
    if not argv:
        return ""
    is_interpreted = os.path.basename(argv[0]).lower().rstrip("0123456789.") in catalog.INTERPRETERS
    if is_interpreted and len(argv) > 1 and os.path.isabs(argv[1]):
        argv = argv[1:]
    # A program such as npm puts its whole command line into its first argument.
    program = os.path.basename(argv[0]) if os.path.isabs(argv[0]) else argv[0]
    return sanitize_line(" ".join((program, *argv[1:])), _COMMAND_CHARS)


def process_group_exists(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except OSError:
        return False
    return True
