"""`doctor`'s check that processes can be inspected, and its notes on the safety checks that are weaker on macOS."""

import sys
from importlib.util import find_spec

from sot_tui.base import processes
from sot_tui.base.process_backends import procfs
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, fault, ok, quote_for_shell, warn

_MACOS_LIMITS = {
    "detached jobs": "on macOS an agent's background job is refused, unless it clears its environment and opens a "
    "terminal of its own, as with a new tmux server (docs/guide/security.md)",
    "web accounts": "on macOS only its single-use link keeps other accounts out of `sot-tui web`",
}


def check_process_inspection(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Report whether other processes can be inspected.

    If they cannot, the safety checks on answering agents and on worktrees refuse the action.
    """
    source = procfs.ROOT if processes.has_procfs() else "psutil"
    pid = subject.home.procs.pid()
    effect = "so the checks that guard answers and worktrees refuse"
    if not processes.has_procfs() and find_spec("psutil") is None:
        install = f"{quote_for_shell(sys.executable)} -m pip install psutil"
        return [fault("processes", f"psutil is not installed, {effect}", install)]
    if processes.list_all_pids() is processes.UNKNOWN or processes.has_uninspectable_ancestor(pid):
        fact = f"{source} does not show what started this command, as in a sandbox, {effect} here"
        return [warn("processes", fact, "sot-tui doctor --self-test")]
    limits = {} if processes.has_procfs() else _MACOS_LIMITS
    return [
        ok("processes", f"other processes are read through {source}", quiet=True),
        *(ok(what, limit) for what, limit in limits.items()),
    ]
