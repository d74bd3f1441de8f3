"""`sot-tui worktree-clean --caches`: free the disk space of check folders, caches and removed agents' recordings."""

import os

from sot_tui.base import user_input
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_result, write_stdout
from sot_tui.setup import disk_use

_MAX_ANSWER_BYTES = 1024


def free_disk_space(*, is_dry_run: bool) -> int:
    """Show what is idle, ask, and delete it. Raises RefusedError if nobody can be asked, or the answer is no."""
    items = disk_use.list_stored_items(os.environ)
    idle = [item for item in items if item.is_idle and item.size]
    used = [item for item in items if not item.is_idle]
    if used:
        print_result(f"In use, so they stay: {disk_use.describe_sizes(used)}")
    if not idle:
        print_result("There is nothing to free")
        return ExitCode.OK
    print_result(f"Idle: {disk_use.describe_sizes(idle)}")
    print_result("The next check in each project runs its set-up from scratch. The recordings are of removed agents.")
    if is_dry_run:
        return ExitCode.OK
    if not os.isatty(0):
        raise RefusedError("--caches asks first, so run it in a terminal; nothing was deleted")
    write_stdout(f"Free {disk_use.format_size(sum(item.size for item in idle))}? [y/N] ")
    if not user_input.parse_bool(os.fsdecode(os.read(0, _MAX_ANSWER_BYTES))):
        raise RefusedError("nothing was deleted")
    freed = 0
    code = ExitCode.OK
    for item, reason in disk_use.free_items(os.environ, idle):
        if reason:
            print_result(sanitize_line(f"kept {item.paths[0]}: {reason}"))
            code = ExitCode.FAILED
        else:
            freed += item.size
    print_result(f"Freed {disk_use.format_size(freed)}")
    return code
