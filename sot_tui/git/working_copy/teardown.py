"""Runs the project's teardown command before a worktree is removed. If it fails, the worktree stays."""

import os
import time

from sot_tui.base.errors import RefusedError
from sot_tui.git import project, repos
from sot_tui.git.confinement.commands import CommandRights, choose_rights
from sot_tui.git.merges.context import OutputTail
from sot_tui.git.shell.commands import prepare_command
from sot_tui.git.working_copy import approval, disposable, environment, setup_command
from sot_tui.git.working_copy.approval import HOW_TO_ANSWER

TIMEOUT_S = 300
"""A removal cannot be cancelled, and other merges wait for it."""
_NOT_APPROVED = f"its teardown command is not approved; {HOW_TO_ANSWER}"


def may_run(top: str, command: str, shown: str = "") -> bool:
    """Return whether a teardown is approved, or is the one that a command has `shown` to its caller."""
    return command in {"", shown} or approval.is_approved(repos.find_common_git_folder(top), command)


def find_blocker(top: str, shown: str = "") -> str:
    """Return why a worktree's teardown cannot run, or ""."""
    return "" if may_run(top, project.read_project_settings(top).teardown, shown) else _NOT_APPROVED


def tear_down_worktree(top: str, shown: str = "") -> bool:
    """Run a worktree's teardown, and return whether it has one. Raises RefusedError or OSError."""
    command = project.read_project_settings(top).teardown
    copy = environment.find_working_copy(top) if command else None
    if not copy:
        return False
    if not may_run(top, command, shown):
        raise RefusedError(_NOT_APPROVED)
    with disposable.record_new_files(top):
        failure = run_teardown(top, command, copy.build_environment(os.environ), choose_rights(copy))
    if failure and not setup_command.read_pending_command(top):  # otherwise there may be nothing to tear down
        raise RefusedError(f"its {failure}")
    return True


def run_teardown(top: str, command: str, environ: dict[str, str], rights: CommandRights) -> str:
    """Run a teardown command, and return how it failed, or "". It undoes the set-up, and so has the same rights."""
    tail = OutputTail()
    deadline = time.monotonic() + TIMEOUT_S

    def on_output(data: bytes) -> None:
        tail.append_output(data)
        if time.monotonic() > deadline:
            raise TimeoutError

    def run(argv: tuple[str, ...], variables: dict[str, str]) -> int:
        return project.run_program(argv, top, variables, on_output, stop_children=True)

    try:
        code = rights.run(*prepare_command(command, environ, top), run, is_setup=True)
    except TimeoutError:
        return f"teardown did not finish within {TIMEOUT_S} s"
    except RefusedError as error:
        return f"teardown did not run: {error.message}"
    return ": ".join((f"teardown failed (exit {code})", *tail.get_last_lines()[-1:])) if code else ""
