"""Runs git with a timeout, without prompts, and without the variables that a git hook inherits.

`run_git` and the `read_git` functions can run any command, so on a timeout git gets time to remove its lock files.
A `GitReader` runs git in read-only mode: it takes no lock, runs no hook and fetches nothing, so it is killed at once.
If git fails, is missing or times out, callers must treat whatever they asked as unknown.

We know many repositories only by their git folder. Git does not treat that like a checkout: `safe.directory` names the
checkout, and `safe.bareRepository=explicit` forbids finding a git folder from inside it. Naming the folder with
`--git-dir` or `--bare` avoids both, but also skips git's check of its owner. So git is asked about a checkout first.
"""

import os
import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import NamedTuple, Self
lazy import signal
lazy import subprocess
lazy import threading

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.records import Record
from sot_tui.base.runner import ProgramResult, run_program, signal_process_group
from sot_tui.git import worktrees
lazy from sot_tui.git.confinement import marks

READ_TIMEOUT_S = 60
"""The timeout for read-only commands. `git status` is slow for a large tree on a slow mount."""
WRITE_TIMEOUT_S = 900
"""The timeout for commands that write files. A large tree takes minutes, so this only stops a hang."""
TERMINATE_GRACE_S = 10
"""Seconds that git gets to remove its lock files after SIGTERM."""
_RACE_ERRORS = (
    "fatal: failed to read ",
    "fatal: Invalid path ",
    "fatal: bad object ",
    "fatal: could not create directory ",
)
"""How git gives up on the files of a worktree that another git is creating or removing."""
_RACE_PAUSES_S = (0.02, 0.1, 0.4, 1.5)

PLACEHOLDER_IDENTITY = {
    f"GIT_{role}_{field}": value
    for role in ("AUTHOR", "COMMITTER")
    for field, value in (("NAME", "sot-tui"), ("EMAIL", "sot-tui@localhost"))
}
"""The author of commits that are never part of a branch."""

REPOSITORY_VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_PREFIX", "GIT_NAMESPACE")
"""Variables that a git hook inherits, which would redirect every command to the hook's repository."""
_REMOVED_VARIABLES = frozenset((*REPOSITORY_VARIABLES, "GIT_DIFF_OPTS"))
_NO_PROMPTS = {"GIT_TERMINAL_PROMPT": "0", "GIT_EDITOR": ":"}
"""Git starts no program for the editor `:`."""
_NO_FILE_MONITOR = "core.fsmonitor="
"""Old git would run "false" as a program."""
_WAIT_FOR_REF_LOCK = "reftable.lockTimeout=5000"
"""A reftable has one lock for all refs. Git's 100 ms are too short while many agents commit."""
_READ_ONLY_ENV = {"GIT_OPTIONAL_LOCKS": "0", "GIT_ALLOW_PROTOCOL": ""}
"""With no protocol allowed, a partial clone cannot fetch anything."""
_READ_ONLY_SETTINGS = (
    "core.hooksPath=/dev/null", "core.splitIndex=false", "core.safecrlf=false",
    "core.bigFileThreshold=10m", "core.ignoreStat=false", "status.showStash=false", "diff.suppressBlankEmpty=false",
    "hook.post-index-change.enabled=false",
)  # fmt: skip

_ERROR_PREFIXES = ("fatal: ", "error: ")
_NOISE = r"\s*$|(remote|hint|warning):\s*$|hint: |[Ww]arning: |(To|From) \S+$|The most similar command"
_HOOK_REFUSAL = r"(fatal|error): .*(aborted by .*hook|hook refused)| ! \[remote rejected\] .*hook declined"
_CONSEQUENCE = (
    r"fatal: (Could not read from remote repository|[Tt]he remote end hung up)"
    r"|error: (failed to push some refs|remote unpack failed)|Not committing merge|Automatic merge failed"
)
"""Lines that say only that git gave up. ssh, a hook or the remote has said why before them."""
_MAX_LISTED_ITEMS = 3
_GIT_USAGE_CODE = 129

_TRUST_TIMEOUT_S = 20

_known_checkouts: dict[str, str] = {}
"""By git folder, a checkout from which git has found it."""
_accepted_folders: set[tuple[str, int]] = set()
"""The path and inode of each git folder of this user's that git has accepted. It may outlive its last worktree."""


class GitResult(Record):
    """The result of running git or gh."""

    ok: bool
    out: bytes
    error: str
    """A one-line error message."""
    is_usage_error: bool = False


class GitUsageError(UnreadableError):
    """Git does not know an option, so it is too old."""


# -- running -----------------------------------------------------------------------------------------------------------


def run_git(
    folder: str,
    *args: str,
    timeout: float = READ_TIMEOUT_S,
    stdin_data: bytes | int = b"",
    extra_env: Mapping[str, str] | None = None,
    detached: bool = False,
) -> GitResult:
    """Run git in `folder`, with bytes or a file descriptor as its input.

    `detached` starts it in a new session, so it has no terminal and finishes even if this process is killed.
    """
    for pause in _RACE_PAUSES_S:
        result = _run_once(folder, args, timeout, stdin_data, extra_env, detached=detached)
        # Many commands read the files of every worktree without a lock. They do so before they change a ref or a file.
        has_lost_race = not result.ok and result.error.startswith(_RACE_ERRORS) and "worktrees/" in result.error
        if not has_lost_race:
            return result
        time.sleep(pause)
    return _run_once(folder, args, timeout, stdin_data, extra_env, detached=detached)


def read_git(folder: str, *args: str, stdin_data: bytes = b"", extra_env: Mapping[str, str] | None = None) -> str:
    """Run git and return its output without the final newline. Raises RefusedError if it fails."""
    result = run_git(folder, *args, stdin_data=stdin_data, extra_env=extra_env, detached=True)
    if not result.ok:
        raise RefusedError(result.error)
    return os.fsdecode(result.out.removesuffix(b"\n"))


def read_git_or_empty(folder: str, *args: str) -> str:
    """Run git and return its output, or "" if it fails. For querying things that may not exist."""
    try:
        return read_git(folder, *args)
    except RefusedError:
        return ""


def read_git_entries(folder: str, *args: str, extra_env: Mapping[str, str] | None = None) -> list[str]:
    """Run git and return its NUL-separated (`-z`) output as a list. Raises RefusedError if it fails."""
    return [entry for entry in read_git(folder, *args, extra_env=extra_env).split("\0") if entry]


def join_with_nul(entries: Iterable[str]) -> bytes:
    """Encode entries as NUL-terminated input for git's `-z` option."""
    return b"".join(os.fsencode(entry) + b"\0" for entry in entries)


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
        timeout = self._deadline - time.monotonic()
        result = _run_once(os.path.abspath(self.folder), args, timeout, stdin, self.environ, read_only=True)
        if not result.ok:
            failure = GitUsageError if result.is_usage_error else UnreadableError
            raise failure(_remove_error_prefix(result.error))
        return result.out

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


def _run_once(
    folder: str,
    args: tuple[str, ...],
    timeout: float,
    stdin_data: bytes | int,
    extra_env: Mapping[str, str] | None,
    *,
    detached: bool = False,
    read_only: bool = False,
) -> GitResult:
    if read_only:
        argv, environ = build_git_command(folder, args, settings=_READ_ONLY_SETTINGS, extra_env=extra_env)
    else:
        argv, environ = build_git_command(folder, (*marks.list_git_options(folder), *args), extra_env=extra_env)
    if timeout != WRITE_TIMEOUT_S:
        environ["GIT_OPTIONAL_LOCKS"] = "0"  # a read must not block other git commands
    try:
        if read_only and isinstance(stdin_data, bytes):
            # Git enters the folder itself. A forked child that is there before its exec cannot be told from the user's
            # own processes, and would stop a merge from removing the worktree.
            cwd = "/" if os.path.isdir(folder) else folder
            code, out, err = run_program(argv, timeout, env=environ, cwd=cwd, stdin=stdin_data)
        else:
            code, out, err = _run_with_gentle_timeout(argv, environ, timeout, stdin_data, detached=detached)
    except TimeoutError:
        message = "git took too long" if read_only else f"git {args[0]} gave no answer within {timeout:g} s"
        return GitResult(ok=False, out=b"", error=message)
    except OSError as error:
        return GitResult(ok=False, out=b"", error=f"git could not be run: {error.strerror}")
    lines = err.decode("utf-8", "replace").splitlines()
    has_answered_no = read_only and code == 1 and not any(line.startswith(_ERROR_PREFIXES) for line in lines)
    cause = _find_cause(lines) or f"git {args[0]} ended with {code}"
    return GitResult(code == 0 or has_answered_no, out, cause, is_usage_error=code == _GIT_USAGE_CODE)


def _run_with_gentle_timeout(
    argv: list[str], environ: dict[str, str], timeout: float, stdin_data: bytes | int, *, detached: bool
) -> ProgramResult:
    """Unlike `run_program`, send SIGTERM first, and leave git running on an interrupt. Raises OSError."""
    pipe = subprocess.PIPE
    if isinstance(stdin_data, int):
        stdin = stdin_data
        data = None
    else:
        stdin = pipe if stdin_data else subprocess.DEVNULL
        data = stdin_data or None
    process = subprocess.Popen(argv, env=environ, stdin=stdin, stdout=pipe, stderr=pipe, start_new_session=detached)
    try:
        out, err = process.communicate(data, timeout=timeout)
    except subprocess.TimeoutExpired:
        process.terminate()  # lets git remove its lock files
        if detached:  # ssh or a hook would keep the pipes open
            signal_process_group(process.pid, signal.SIGTERM)
        try:
            process.communicate(timeout=TERMINATE_GRACE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        raise TimeoutError from None
    return ProgramResult(process.returncode, out, err)


# -- the command line and the environment ------------------------------------------------------------------------------


class GitCommand(NamedTuple):
    argv: list[str]
    environ: dict[str, str]


def build_git_command(
    folder: str,
    args: Sequence[str],
    *,
    settings: Sequence[str] = (),
    extra_env: Mapping[str, str] | None = None,
    inherited: Mapping[str, str] | None = None,
    as_user: bool = False,
) -> GitCommand:
    """Return the command that runs git in `folder`, which may be a checkout or a git folder.

    Each of `settings` is `KEY=VALUE`. `inherited` replaces this process's environment. `as_user` is for a command that
    runs the user's hooks and shows their output: it keeps the user's language and file monitor.
    """
    source = os.environ if inherited is None else inherited
    environ = {name: value for name, value in source.items() if name not in _REMOVED_VARIABLES}
    environ |= _NO_PROMPTS
    settings = (_WAIT_FOR_REF_LOCK, *settings)
    if not as_user:
        environ["LC_ALL"] = "C"
        settings = (_NO_FILE_MONITOR, *settings)
    environ |= extra_env or {}
    options = [word for setting in settings for word in ("-c", setting)]
    return GitCommand(["git", *_build_location_options(folder), *options, *args], environ)


def is_git_folder(folder: str) -> bool:
    """Return whether git, started in `folder`, would take it for a bare repository."""
    has_layout = os.path.isfile(f"{folder}/HEAD") and os.path.isdir(f"{folder}/objects")
    return has_layout and not os.path.lexists(f"{folder}/.git")


def remember_checkout(git_folder: str, checkout: str) -> None:
    """Note a way to a git folder. One that was made with `--separate-git-dir` has no link back to its checkout."""
    if is_git_folder(git_folder) and not is_git_folder(checkout):
        _known_checkouts[os.path.realpath(git_folder)] = os.path.abspath(checkout)


def _build_location_options(folder: str) -> tuple[str, ...]:
    if not is_git_folder(folder):
        return ("-C", folder)
    git_folder = os.path.realpath(folder)
    parent, name = os.path.split(git_folder)
    if name == ".git":
        return ("-C", parent)
    if _is_accepted_by_git(git_folder):
        return ("-C", folder, "--bare")
    return ("-C", folder)  # git decides, and gives its reason if it refuses


def _is_accepted_by_git(git_folder: str) -> bool:
    """Return whether git agrees to work with this git folder from one of its checkouts."""
    try:
        status = os.stat(git_folder)
    except OSError:
        return False
    identity = (git_folder, status.st_ino)
    is_own = status.st_uid == os.geteuid()  # trust in another user's can be withdrawn, so git is asked each time
    if is_own and identity in _accepted_folders:
        return True
    is_accepted = any(ask_for_git_folder(checkout) == git_folder for checkout in _iter_checkouts(git_folder))
    if is_own and is_accepted:
        _accepted_folders.add(identity)
    return is_accepted


def _iter_checkouts(git_folder: str) -> Iterator[str]:
    """Yield the folders that may lead to a git folder. They are only hints, since its files may be anybody's."""
    if git_folder in _known_checkouts:
        yield _known_checkouts[git_folder]
    parent = os.path.dirname(git_folder)  # as for `api/.bare`
    for folder in (parent, *worktrees.read_worktree_links(git_folder).values()):
        if os.path.isfile(f"{folder}/.git"):
            yield folder


def ask_for_git_folder(checkout: str) -> str | None:
    """Return the shared git folder that git finds from a checkout, or None if it refuses."""
    if is_git_folder(checkout):
        return None
    command = build_git_command(checkout, ("rev-parse", "--git-common-dir"))
    try:
        code, out, _ = run_program(command.argv, _TRUST_TIMEOUT_S, env=command.environ, cwd="/")
    except OSError:
        return None
    if code:
        return None
    return os.path.realpath(os.path.join(checkout, os.fsdecode(out.removesuffix(b"\n"))))


# -- the cause of a failure --------------------------------------------------------------------------------------------


def describe_failure(output: Iterable[str], fallback: str) -> str:
    """Return the line that names the cause, without `fatal: ` or `error: `, or `fallback` if git has given none."""
    return _remove_error_prefix(_find_cause(output) or fallback)


def _remove_error_prefix(line: str) -> str:
    return line.partition(" ")[2] if line.startswith(_ERROR_PREFIXES) else line


def _find_cause(output: Iterable[str]) -> str:
    """Return git's first error, or else the last line before git gave up. Return "" if there is none."""
    lines = [line.rstrip() for line in output if not re.match(_NOISE, line)]
    for index, line in enumerate(lines):
        if re.match(_HOOK_REFUSAL, line):
            reason = _find_last_statement(lines[:index])
            refusal = _tidy(line)
            return f"{refusal}: {reason}" if reason else refusal
        if re.match(_CONSEQUENCE, line):
            return _find_last_statement(lines[:index]) or line
        if line.startswith(_ERROR_PREFIXES):
            return _add_listed_items(line, lines[index + 1 :])
    return _find_last_statement(lines)


def _find_last_statement(lines: Sequence[str]) -> str:
    """An indented line only continues another, except for the `!` of a ref that was not updated."""
    statements = [line for line in lines if not line[0].isspace() or line.startswith(" ! ")] or lines
    return _tidy(statements[-1]) if statements else ""


def _tidy(line: str) -> str:
    """Remove the mark and the padding of a row in git's table of refs."""
    return " ".join(line.removeprefix(" ! ").split())


def _add_listed_items(error: str, following: Sequence[str]) -> str:
    """Complete an error such as "these files would be overwritten:" with the indented lines below it."""
    items = [line.strip() for line in takewhile(lambda line: line.startswith("\t"), following)]
    if not (items and error.endswith(":")):
        return error
    return f"{error} {worktrees.join_names_with_limit(items, _MAX_LISTED_ITEMS)}"
