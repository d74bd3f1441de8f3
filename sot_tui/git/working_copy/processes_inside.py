"""Finds a process that works inside a worktree, and so stands in the way of removing it."""

import os
from collections.abc import Collection

from sot_tui.base import processes

UNKNOWN_PROCESS = "unknown"
"""Stands for a pid when the system does not tell which processes work in a folder."""
SETUP_VARIABLE = "SOT_SETUP"
"""Marks the processes that a worktree's set-up started, which its teardown is expected to stop."""


def find_process_in_folder(path: str, ignored_rows: Collection[str] = (), *, ignore_setup: bool = False) -> str:
    """Return the pid of a process whose working directory is inside `path`, or "" if there is none.

    Returns `UNKNOWN_PROCESS` if the system cannot tell. `ignored_rows` holds the ids of agent terminals whose processes
    do not count. With `ignore_setup`, nor do those that the set-up started.
    """
    pids = processes.find_processes_in_folder(path)
    if pids is processes.UNKNOWN:
        return UNKNOWN_PROCESS
    for pid in pids:
        if ignore_setup and processes.read_selected_env_vars(pid, (SETUP_VARIABLE,)) == {SETUP_VARIABLE: "1"}:
            continue
        # Check twice, because a process in the middle of an exec shows a mix of its old and new details.
        if _counts_as_process_using_worktree(pid, ignored_rows) and _counts_as_process_using_worktree(
            pid, ignored_rows
        ):
            return str(pid)
    return ""


def _counts_as_process_using_worktree(pid: int, ignored_rows: Collection[str]) -> bool:
    """Return whether a process found in a worktree should block the worktree's removal.

    The dashboard's own read-only git and gh commands do not, nor do processes in the terminals `ignored_rows`.
    """
    variables = processes.read_selected_env_vars(
        pid, (processes.ROW_VARIABLE, "GIT_OPTIONAL_LOCKS", "GH_PROMPT_DISABLED")
    )
    if variables is processes.UNKNOWN:
        return processes.find_row_id_of_process(pid) not in ignored_rows
    row = variables.pop(processes.ROW_VARIABLE, None)
    argv = processes.read_arguments_or_process_name(pid)
    if not argv or row in ignored_rows or (variables and os.path.basename(argv[0]) in {"git", "gh"}):
        return False
    # Between its fork and its exec, a child of this process still has this process's arguments.
    has_our_arguments = argv == processes.read_arguments_or_process_name(os.getpid())
    return not (has_our_arguments and next(processes.iter_ancestors(pid), 0) == os.getpid())
