"""Runs `sot-tui merge`, and holds it in the middle of its landing."""

import fcntl
import subprocess
from contextlib import contextmanager


@contextmanager
def hold_landing(machine, project, *words):
    """Yield the command while it waits for the repository's lock, or None if it has ended without a landing.

    It goes on after the block, and is waited for.
    """
    (project / ".git/sot-tui").mkdir(exist_ok=True)
    argv = [machine.commands / "sot-tui", "merge", "--yes", *words]
    with (project / ".git/sot-tui/merge-lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with subprocess.Popen(
            argv, cwd=project, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        ) as command:
            try:
                yield command if any("waiting for another merge" in line for line in command.stderr) else None
            finally:
                lock.close()
                errors = command.stderr.read()
    assert "Traceback" not in errors
