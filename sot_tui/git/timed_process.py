"""Runs programs that take no repository locks, and so can be killed with their children on a timeout."""

import os
import time
from typing import Self
lazy import threading

from sot_tui.base import runner
from sot_tui.base.errors import UnreadableError
from sot_tui.git.git import READ_TIMEOUT_S
from sot_tui.git.git_commands import failures
from sot_tui.git.git_commands.building import REPOSITORY_VARIABLES, build_git_command

_REMOVED_VARIABLES = (*REPOSITORY_VARIABLES, "GIT_DIFF_OPTS", "GH_REPO", "GH_FORCE_TTY", "GH_DEBUG", "CLICOLOR_FORCE")
_READ_ONLY_ENV = {"GIT_OPTIONAL_LOCKS": "0", "GIT_ALLOW_PROTOCOL": ""}
"""With no protocol allowed, a partial clone cannot fetch anything."""
_GIT_CONFIG = (
    "core.hooksPath=/dev/null", "core.splitIndex=false", "core.safecrlf=false",
    "core.bigFileThreshold=10m", "core.ignoreStat=false", "status.showStash=false", "diff.suppressBlankEmpty=false",
    "hook.post-index-change.enabled=false",
)  # fmt: skip


def run_with_timeout(
    command: list[str], folder: str, extra_env: dict[str, str], timeout: float, stdin: bytes
) -> tuple[int, bytes, str]:
    """Run a program and return its exit code, stdout and stderr. Raises TimeoutError or another OSError."""
    environ = {name: value for name, value in os.environ.items() if name not in _REMOVED_VARIABLES} | extra_env
    code, out, err = runner.run_program(command, timeout, env=environ, cwd=folder, stdin=stdin)
    return code, out, err.decode("utf-8", "replace").strip()


_GIT_USAGE_CODE = 129


class GitUsageError(UnreadableError):
    """Git does not know an option, so it is too old."""


class GitReader:
    """Runs git commands that leave the repository unchanged, in one folder and under one shared deadline."""

    def __init__(self, folder: str, timeout: float = READ_TIMEOUT_S) -> None:
        self.folder = folder
        self.environ = dict(_READ_ONLY_ENV)
        self._deadline = time.monotonic() + timeout

    def read_output_bytes(self, *args: str, stdin: bytes = b"") -> bytes:
        """Run git and return its output. Raises UnreadableError on failure.

        Exit code 1 counts as success if git printed no error message.
        """
        # Git enters the folder itself. A forked child that is there before its exec cannot be told from the user's
        # own processes, and would stop a merge from removing the worktree.
        folder = os.path.abspath(self.folder)
        cwd = "/" if os.path.isdir(folder) else folder
        command, environ = build_git_command(folder, args, settings=_GIT_CONFIG, extra_env=self.environ)
        timeout = self._deadline - time.monotonic()
        try:
            code, out, stderr = runner.run_program(command, timeout, env=environ, cwd=cwd, stdin=stdin)
        except TimeoutError:
            raise UnreadableError("git took too long") from None
        except OSError as error:
            raise UnreadableError(f"git could not be run: {error.strerror}") from error
        lines = stderr.decode("utf-8", "replace").splitlines()
        if code not in {0, 1} or (code and failures.has_error_line(lines)):
            failure = GitUsageError if code == _GIT_USAGE_CODE else UnreadableError
            raise failure(failures.describe_failure(lines, f"git {args[0]} ended with {code}"))
        return out

    def read_output_text(self, *args: str) -> str:
        """Run git and return its output as a string, without the final newline."""
        return os.fsdecode(self.read_output_bytes(*args).removesuffix(b"\n"))


class BackgroundGitRead:
    """Runs one git command in a thread while the body of a `with` statement runs. Leaving the body waits for it."""

    def __init__(self, reader: GitReader, *args: str) -> None:
        self._reader = reader
        self._args = args
        self._result: bytes | Exception = UnreadableError(f"git {args[0]} has not finished")
        self._thread = threading.Thread(target=self._run_git, name="sot-git-background", daemon=True)
        self.seconds = 0.0
        """How long the command took."""

    def __enter__(self) -> Self:
        """Start the git command in a background thread."""
        try:
            self._thread.start()
        except RuntimeError:  # the system cannot start another thread
            self._run_git()
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        """Wait for the background git command to finish, unless the user has pressed Ctrl+C."""
        if self._thread.is_alive() and (error_type is None or issubclass(error_type, Exception)):
            self._thread.join()

    def get_output(self) -> bytes:
        """Return the finished command's output. Raises UnreadableError if it failed."""
        if isinstance(self._result, Exception):
            raise self._result
        return self._result

    def _run_git(self) -> None:
        started = time.monotonic()
        try:
            self._result = self._reader.read_output_bytes(*self._args)
        except Exception as error:  # noqa: BLE001  (re-raised in the caller's thread)
            self._result = error
        self.seconds = time.monotonic() - started
