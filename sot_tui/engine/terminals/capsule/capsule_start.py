"""Starts the capsule, and checks whether one is running.

A capsule is always a newly executed program, never a plain fork, because the dashboard and the daemon have threads. It
validates its arguments, detaches and reports success or failure in one line.

An agent finds out which terminal it runs in by reading the capsule's command line (ROW-04). For that, argv[0] is
`sot-capsule` in the interpreter's folder, and the terminal's folder is a separate argument. Some Python builds
overwrite argv[0], so a capsule is also recognized by its module name.
"""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents import conversations
from sot_tui.base import paths, processes
from sot_tui.base.errors import describe_error
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder
from sot_tui.engine.terminals.capsule import capsule_protocol
lazy from sot_tui.base.disk import Disk

START_SECS = 120.0
"""Timeout for a capsule to report whether it started. It is long, since a busy machine must not fail a start."""
EXIT_ROW_LOCKED = 70
"""Exit status of a capsule whose row is locked by another capsule (docs/reference/socket.md)."""
COLUMNS = 120
LINES = 40
"""The default terminal size, used until a viewer resizes the row."""
_MESSAGE_LIMIT = 500
"""Maximum length of a capsule's error message."""
_LOCK_EX_NB = 2 | 4
"""LOCK_EX | LOCK_NB for flock(2), the same on Linux and macOS."""


class CapsuleStartRequest(Record):
    folder: str
    """The row's folder."""
    run: str
    root: str
    argv: tuple[str, ...]
    environ: Mapping[str, str]
    columns: int
    lines: int
    resumes: bool


class CapsuleStarted(Record):
    pid: int


class CapsuleStartFailure(Record):
    reason: str
    row_locked: bool = False
    """Another capsule holds the row."""


def choose_initial_terminal_size(size: tuple[int, int] | None) -> tuple[int, int]:
    """Return the initial terminal size, clamped to the limits. A 0 by 0 size (no layout yet) gives the default."""
    if size is None or min(size) < 1:
        return COLUMNS, LINES
    return min(size[0], capsule_protocol.COLUMNS[1]), min(size[1], capsule_protocol.LINES[1])


def start_capsule_process(disk: Disk, request: CapsuleStartRequest) -> CapsuleStarted | CapsuleStartFailure:
    """Start a capsule, and block for at most `START_SECS` until it reports success or failure."""
    program = f"{os.path.dirname(os.path.abspath(sys.executable))}/{processes.CAPSULE_PROGRAM}"
    flags = ["--run", request.run, "--cols", str(request.columns), "--lines", str(request.lines)]
    if request.resumes:
        flags.append("--resume")
    # -E and -P keep the project and the agent's environment from influencing what the capsule imports.
    argv = [program, "-E", "-P", "-m", processes.CAPSULE_MODULE, request.folder, *flags, "--", *request.argv]
    try:
        paths.make_folder(disk, request.folder)
        # Set cwd here: if the capsule's forked child failed to change directory, it would run on as a copy of its
        # parent.
        process = subprocess.Popen(
            argv,
            executable=sys.executable,
            cwd=request.root,
            env=dict(request.environ),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        return CapsuleStartFailure(explain_missing_folder(request.root) or describe_error(error))
    try:
        stdout, stderr = process.communicate(timeout=START_SECS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        return CapsuleStartFailure(f"its terminal process was not up within {START_SECS:g} s")
    return _parse_start_report(stdout, stderr, process.returncode)


def _parse_start_report(stdout: bytes, stderr: bytes, status: int) -> CapsuleStarted | CapsuleStartFailure:
    line = stdout.decode(errors="replace").partition("\n")[0]
    with suppress(ValueError):
        report = json.loads(line)
        if status == 0 and isinstance(report, dict) and isinstance(report.get("pid"), int):
            return CapsuleStarted(report["pid"])
    last_error_line = stderr.decode(errors="replace").strip().rpartition("\n")[2]
    reason = line.removeprefix("refused: ") or last_error_line or f"its terminal process ended with {status}"
    return CapsuleStartFailure(sanitize_line(reason)[:_MESSAGE_LIMIT], row_locked=status == EXIT_ROW_LOCKED)


def is_terminal_lock_held(disk: Disk, folder: str) -> bool:
    """Return whether the process that owns an agent's terminal (its capsule) still holds its lock file.

    A capsule holds the lock for its whole life, and the kernel releases it when the process exits. Raises OSError if
    the answer cannot be determined.
    """
    try:
        descriptor = disk.open(f"{folder}/supervisor.lock", os.O_RDWR)
    except FileNotFoundError:
        return False
    try:
        disk.lock(descriptor, _LOCK_EX_NB)
    except BlockingIOError:
        return True
    finally:
        disk.close(descriptor)  # this releases the lock, if we got it
    return False


def remove_unused_terminal_folder(disk: Disk, folder: str) -> None:
    """Remove the state folder of an agent that never ran. Only the files that a start creates are deleted."""
    for name in ("supervisor.lock", *(name for name in disk.listdir(folder) if name.startswith(conversations.FILE))):
        with suppress(FileNotFoundError):
            disk.unlink(f"{folder}/{name}")
    disk.rmdir(folder)
