"""Per-project settings, and the project's set-up and check commands (docs/internals/merging.md).

The settings are stored in git's config (`git config sot-tui.check 'make test'`), so a clone or a branch can never
supply a command. An agent can write them too, so the user must confirm a set-up command that is new to a repository
before it runs.
"""

import os
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
lazy import select
lazy import signal
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.runner import REPOSITORY_VARIABLES

ASKED_KEY = "sot-tui.asked"
"""Set once the user has accepted or declined the proposed settings."""
UNTESTED_KEY = "sot-tui.untested"
_WATCHDOG_SCRIPT = 'read -r _ || { kill -TERM "-$1" && sleep 2 && kill -KILL "-$1"; }'
"""Stops a process group if its input ends without a line, which means that this process was killed."""
_POLL_SECS = 0.1
_KILL_WAIT_SECS = 2.0
_FIRST_EXIT_POLL_SECS = 0.0005
"""A program that has closed its output is usually about to exit."""
_READ_BYTES = 1 << 20
KEPT_OUTPUT_LINES = 500
KEPT_OUTPUT_BYTES = 1 << 16
"""How much of the end of the output of a merge or a check is kept."""


class ProjectSettings(Record):
    """A repository's `sot-tui.*` git config values."""

    setup: str = ""
    check: str = ""
    method: str = ""
    generated: tuple[str, ...] = ()
    """Patterns for ignored folders that can be regenerated (`sot-tui.made`)."""
    copy: tuple[str, ...] = ()
    """Patterns for the ignored files to copy into each worktree, in the syntax of `.gitignore`."""
    teardown: str = ""
    was_asked: bool = False
    finds_untested: bool = False

    @property
    def check_recipe(self) -> tuple[object, ...]:
        """The settings on which the result of a check depends."""
        return self.setup, self.check, self.teardown, self.copy, self.generated


def read_project_settings(folder: str) -> ProjectSettings:
    """Read the settings of the repository that contains `folder`.

    Raises RefusedError if git fails, so that an unreadable check command is not mistaken for no check.
    """
    return parse_project_settings(read_git_config(folder))


def read_git_config(folder: str) -> list[tuple[str, str]]:
    """Return all git settings that apply in `folder`, in git's order. Raises RefusedError if git fails."""
    entries = (entry.partition("\n") for entry in runner.read_git_entries(folder, "config", "-z", "--list"))
    return [(key, value) for key, _, value in entries]


def parse_project_settings(config: Sequence[tuple[str, str]]) -> ProjectSettings:
    """Pick the `sot-tui.*` values from a list of git settings."""
    last = {key: value.strip() for key, value in config}
    generated = (word for key, value in config if key == "sot-tui.made" for word in value.replace(",", " ").split())
    keys = ("setup", "check", "method", "copy", "teardown")
    setup, check, method, copy, teardown = (last.get(f"sot-tui.{key}", "") for key in keys)
    patterns = tuple(filter(None, (word.removeprefix("./").removesuffix(",") for word in _split_words(copy))))
    was_asked = last.get(ASKED_KEY, "false") != "false"
    untested = last.get(UNTESTED_KEY, "").lower() in {"true", "yes", "on", "1"}
    return ProjectSettings(
        setup=setup,
        check=check,
        method=method.lower(),
        generated=tuple(generated),
        copy=patterns,
        teardown=teardown,
        was_asked=was_asked,
        finds_untested=untested,
    )


def _split_words(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError:  # an apostrophe in a name
        return text.split()


def environ_without_git_repo_variables() -> dict[str, str]:
    """Return this process's environment without the variables that would send git to another repository."""
    return {name: value for name, value in os.environ.items() if name not in REPOSITORY_VARIABLES}


def run_program(
    argv: Sequence[str],
    folder: str,
    environ: dict[str, str],
    on_output: Callable[[bytes], None],
    *,
    stop_children: bool = False,
) -> int:
    """Run a program without a terminal or time limit, and return its exit code.

    Raises RefusedError if it cannot start. `on_output` is called at least ten times a second with any new output. If
    `on_output` raises, or this process is killed, the program and its children are stopped. With `stop_children`,
    children that outlive the program are stopped too.
    """
    try:
        process = subprocess.Popen(
            argv, cwd=folder, env=environ, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
    except OSError as error:
        raise RefusedError(f"{argv[0]} could not be run in {folder}: {error.strerror}") from error
    code = None
    with process, ExitStack() as watchdog:
        try:
            watchdog.enter_context(_stop_process_group_if_parent_dies(process.pid))
            code = _forward_output_until_exit(process, on_output)
        finally:
            signals = []
            if code is None:  # it was interrupted, and may still be running
                signals = [signal.SIGTERM, signal.SIGKILL]
            elif stop_children:
                signals = [signal.SIGTERM]
            for signal_number in signals:
                with suppress(OSError, subprocess.TimeoutExpired):
                    os.killpg(process.pid, signal_number)
                    process.wait(_KILL_WAIT_SECS)
    return code


@contextmanager
def _stop_process_group_if_parent_dies(group: int) -> Iterator[None]:
    watchdog = subprocess.Popen(
        ["/bin/sh", "-c", _WATCHDOG_SCRIPT, "sh", str(group)], cwd="/", start_new_session=True,
        stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        yield
    finally:
        watchdog.communicate(b"\n")


def _forward_output_until_exit(process: Popen[bytes], on_output: Callable[[bytes], None]) -> int:
    """Pass a program's output to `on_output` until it exits, and return its exit code.

    Once the output is closed there is nothing to wait on, so the exit is polled for, with growing pauses.
    """
    pipes = [process.stdout.fileno()] if process.stdout else []
    code = None
    pause = _POLL_SECS
    while code is None:  # not until EOF: a server that it started may keep the pipe open
        code = process.poll()
        data = b""
        if select.select(pipes, [], [], pause if code is None else 0)[0]:
            data = os.read(pipes[0], _READ_BYTES)
            if not data:
                pipes = []
                pause = _FIRST_EXIT_POLL_SECS
        elif not pipes:
            pause = min(2 * pause, _POLL_SECS)
        on_output(data)
    return code


def split_output_into_lines(data: bytes) -> list[str]:
    """Split a command's output into lines, without colour codes or blank lines. The text is still untrusted."""
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", data.decode("utf-8", "replace"))
    return [line.expandtabs(4) for line in text.splitlines() if line.strip()]
