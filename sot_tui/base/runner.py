"""Runs a program to completion with a timeout, and captures its output."""

import errno
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple
lazy import signal
lazy import subprocess


class ProgramResult(NamedTuple):
    """The exit code and output of a program."""

    code: int
    stdout: bytes
    stderr: bytes


def run_program(
    command: Sequence[str],
    timeout: float,
    *,
    env: Mapping[str, str] | None = None,
    cwd: str | None = None,
    stdin: bytes = b"",
    captures_output: bool = True,
) -> ProgramResult:
    """Run a program. Raises TimeoutError or another OSError. A timeout or interrupt kills its children too."""
    if timeout <= 0:
        raise TimeoutError(errno.ETIMEDOUT, "no time was left")
    output = subprocess.PIPE if captures_output else subprocess.DEVNULL
    try:
        process = subprocess.Popen(
            command, cwd=cwd, env=env, stdin=subprocess.PIPE, stdout=output, stderr=output, start_new_session=True
        )
    except ValueError as error:  # a NUL in an argument or a variable
        raise OSError(errno.EINVAL, str(error)) from error
    with process:
        try:
            stdout, stderr = process.communicate(stdin, timeout=timeout)
        except BaseException as error:
            signal_process_group(process.pid, signal.SIGKILL)
            if isinstance(error, subprocess.TimeoutExpired):
                raise TimeoutError(errno.ETIMEDOUT, f"no answer within {timeout:g} s") from None
            raise
    return ProgramResult(process.returncode, stdout or b"", stderr or b"")


def signal_process_group(group: int, signal_number: int) -> None:
    """Signal a process group, ignoring the error if it has exited.

    EPERM is ignored too, because macOS reports it instead of ESRCH while only zombies are left.
    """
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(group, signal_number)


def run_and_capture_stdout(
    command: Sequence[str], timeout: float, *, env: Mapping[str, str] | None = None, cwd: str | None = None
) -> str:
    """Return what a program prints if it succeeds, without surrounding whitespace; else an empty string."""
    try:
        result = run_program(command, timeout, env=env, cwd=cwd)
    except OSError:
        return ""
    return "" if result.code else os.fsdecode(result.stdout).strip()
