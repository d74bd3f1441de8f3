"""Runs the project's set-up command once in a new worktree: in the agent's terminal, or for `worktree-new`."""

import os
import sys
from binascii import b2a_base64
from contextlib import suppress
lazy import signal
lazy import subprocess

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.git import ignored_files, project, repos, worktrees
from sot_tui.git.confinement.commands import Runner, choose_rights
from sot_tui.git.shell.commands import prepare_command
from sot_tui.git.shell.running import COMMANDS_VARIABLE
from sot_tui.git.working_copy import approval, disposable, environment, isolation, shared_changes
from sot_tui.git.working_copy.approval import HOW_TO_ANSWER
from sot_tui.git.working_copy.processes_inside import SETUP_VARIABLE

PENDING_FILE = "sot-tui-not-set-up"
"""An empty file that exists in a worktree's git folder until its set-up has succeeded."""
_WRAPPER = (
    f'"$1" -E -P -m sot_tui.git.working_copy.setup_command "$2" || exit; shift 2; unset {COMMANDS_VARIABLE}; exec "$@"'
)
_HOW_TO_APPROVE = f"start an agent in the worktree, or {HOW_TO_ANSWER}"
_ASKING = f"blocked:kind=question:msg={b2a_base64(b'Run the new set-up command?', newline=False).decode()}"


def is_pending(top: str) -> bool:
    git_folder = worktrees.read_gitdir_from_dot_git_file(top)
    return bool(git_folder) and os.path.exists(f"{git_folder}/{PENDING_FILE}")


def read_pending_command(top: str) -> str:
    """Return the set-up command that a worktree still needs, or "". Raises RefusedError."""
    return project.read_project_settings(top).setup if is_pending(top) else ""


def read_approved_command(top: str) -> str:
    """Return the pending command, for a caller that cannot ask the user. Raises RefusedError if it is new."""
    command = read_pending_command(top)
    if command:
        common = repos.find_common_git_folder(top)
        approval.refuse_unapproved(approval.list_commands(common, setup=command), _HOW_TO_APPROVE)
    return command


def ask_for_approval(top: str) -> str:
    """Return the pending command, after asking in this terminal if it is new. Return "" if the user declines."""
    return (
        approval.ask_in_terminal(repos.find_common_git_folder(top), "set-up", lambda: read_pending_command(top)) or ""
    )


def run_setup(top: str, command: str, run: Runner, *, asks_shell: bool = True) -> int:
    """Run a worktree's set-up with `run(argv, environ)`, and return its exit code. Raises SotError or OSError."""
    copy = environment.find_working_copy(top)
    if copy is None:
        raise RefusedError(f"{top} is no longer a worktree")
    environ = copy.build_environment(os.environ) if asks_shell else copy.adapt_environment(os.environ)
    environ[SETUP_VARIABLE] = "1"
    cause = isolation.find_shared_install(copy, command, environ)
    if cause:
        raise RefusedError(f"The set-up was refused: {cause}")
    for warning in ignored_files.copy_project_files(ignored_files.find_source_checkout(top), top):
        _print(warning)  # the settings may be newer than the worktree
    _print(f"Setting up: {command}")
    main = repos.find_repository(top).main.path
    with disposable.record_new_files(top), shared_changes.undoing_changes(main, top, _print):
        code = choose_rights(copy).run(*prepare_command(command, environ, top), run, is_setup=True)
    if not code:
        with suppress(FileNotFoundError):
            os.unlink(f"{copy.git_folder}/{PENDING_FILE}")
    return code


def build_command_prefix(top: str) -> tuple[str, ...]:
    """Return the arguments to put before an agent's command, so that a pending set-up runs first."""
    return ("/bin/sh", "-c", _WRAPPER, "sh", sys.executable, top) if read_pending_command(top) else ()


def _print(text: str) -> None:
    with suppress(OSError):  # the terminal may have been closed
        os.write(2, f"{sanitize_line(text, len(text) + 1)}\n".encode("utf-8", "replace"))


def _report_state(state: str) -> None:
    os.write(1, f"\x1b]7501;state={state}\x07".encode())


def _set_up_in_terminal(top: str) -> int:
    command = read_pending_command(top)
    if not approval.is_approved(repos.find_common_git_folder(top), command):
        _report_state(_ASKING)
        command = ask_for_approval(top)
    code = 0
    if command:
        _report_state("idle:kind=setup")  # `SETTING_UP`. As "working", it would count as a turn
        # This terminal's environment already comes from the shell.
        code = run_setup(top, command, lambda argv, env: subprocess.call(argv, cwd=top, env=env), asks_shell=False)
    _report_state("clear")
    if code:
        _print(f"Set-up failed (exit {code}). Run again to retry. To change it, {HOW_TO_ANSWER}.")
    return code


def _exit_cleanly_when_stopped() -> None:
    """Let a set-up's changes be undone even if its agent is ended meanwhile."""
    stop_signals = (signal.SIGHUP, signal.SIGTERM)

    def exit_once(number: int, _frame: object) -> None:
        for other in stop_signals:
            signal.signal(other, signal.SIG_IGN)
        sys.exit(128 + number)

    for number in stop_signals:
        signal.signal(number, exit_once)


if __name__ == "__main__":
    _exit_cleanly_when_stopped()
    try:
        sys.exit(_set_up_in_terminal(sys.argv[1]))
    except (SotError, OSError) as error:
        _print(describe_error(error))
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(130)
