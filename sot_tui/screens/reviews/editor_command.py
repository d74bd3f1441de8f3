"""Opens a changed file in the user's editor or diff viewer. File names never reach a shell."""

import os
import re
import shlex

from sot_tui.git.reviews.values import DiffRange
from sot_tui.screens.mail.editor import split_editor_command, suspend_dashboard_and_run_program
from sot_tui.screens.reviews.threads import run_in_daemon_thread
lazy from sot_tui.screens.reviews.diff_view import DiffView
lazy from sot_tui.screens.reviews.loading import LoadedDiff
lazy from sot_tui.screens.window_state import MachineState

_PLACEHOLDER = re.compile(r"\{(file|line|base|folder)\}")
"""A placeholder in the editor command, such as `{file}`."""
_GOTO_LINE_ARGS = {
    **dict.fromkeys(("code", "code-insiders", "codium", "cursor", "windsurf"), ("--goto", "{file}:{line}")),
    **dict.fromkeys(("subl", "zed", "hx", "helix"), ("{file}:{line}",)),
    **dict.fromkeys(("idea", "pycharm", "kate", "mate"), ("--line", "{line}", "{file}")),
}
"""Arguments for editors that do not support `+LINE FILE`."""
_PAGERS = ("delta", "diff-so-fancy")
"""Viewers that read a diff from stdin."""


def build_open_in_editor_command(
    editor: str, viewer: str, *, is_deleted: bool = False, **values: str
) -> list[str] | str:
    """Return the command that opens a changed file in the editor or diff viewer, or an error message.

    The command must be run in the checkout's root folder.
    """
    argv = split_editor_command(viewer or editor)
    if isinstance(argv, str):
        return argv
    program = os.path.basename(argv[0])
    # A command with placeholders is run as the user wrote it. Others get the arguments that their program expects.
    is_bare = not any(map(_PLACEHOLDER.search, argv))
    if is_bare and not viewer:
        if is_deleted:
            return "That file no longer exists"
        argv += _GOTO_LINE_ARGS.get(program, ("+{line}", "{file}"))
    elif is_bare and program in _PAGERS:
        pager = f"{shlex.join(argv)} {'--paging=always' if program == 'delta' else '| less'}"
        argv = ["env", f"GIT_PAGER={pager}", "LESS=R", "git", "-p", "diff-index", "-p", "-M", "{base}", "--"]
    return [_PLACEHOLDER.sub(lambda match: values[match[1]], word) for word in argv]


async def open_line_at_cursor(
    machine_state: MachineState, view: DiffView, shown: LoadedDiff, diff_range: DiffRange
) -> None:
    """Open the line under the cursor in the external editor or diff viewer."""
    status = shown.status
    path, line = view.get_path_and_line_at_cursor()
    base = status.head if diff_range is DiffRange.UNCOMMITTED and status.head else shown.version.fork
    values = {"file": f"{status.top}/{path}", "line": str(line), "base": base, "folder": status.top}
    is_deleted = any(file.path == path and file.status == "deleted" for file in view.files)
    commands = machine_state.dashboard.editor, machine_state.dashboard.viewer
    argv = await run_in_daemon_thread(lambda: build_open_in_editor_command(*commands, is_deleted=is_deleted, **values))
    if isinstance(argv, str):
        machine_state.show_error(argv)
    else:
        machine_state.show_error(await suspend_dashboard_and_run_program(view.app, argv, status.top))
