"""Remembers which trees passed which commands at a turn's end, so that a merge need not run them again.

An agent can write to its repository, so each pass is stored outside it, as a file in `tui/passed/`.
"""

import os
import time
from contextlib import suppress
lazy import hashlib

from sot_tui.base import paths
from sot_tui.base.disk import Disk
lazy from sot_tui.git.merges.plan import MergePlan

_DURATION = "duration"
KEEP_DAYS = 7
"""Tools and dependencies change outside the tree."""
_KEEP_SECS = KEEP_DAYS * 86400


def _get_path(plan: MergePlan, tree: str) -> str:
    subject = ascii((plan.common, tree, plan.settings.check_recipe))
    if plan.is_sandboxed:  # a pass with the user's rights says nothing about this
        subject += " confined"
    digest = hashlib.sha256(subject.encode()).hexdigest()
    return f"{paths.tui_state_folder(os.environ)}/passed/{digest}"


def _is_recent(path: str, secs: float = _KEEP_SECS) -> bool:
    try:
        return time.time() - os.stat(path).st_mtime < secs
    except OSError:
        return False


def has_passed(plan: MergePlan, tree: str, within_secs: float = _KEEP_SECS) -> bool:
    return _is_recent(_get_path(plan, tree), within_secs)


def record_pass(plan: MergePlan, tree: str) -> None:
    path = _get_path(plan, tree)
    folder = os.path.dirname(path)
    with suppress(OSError):  # the merge then runs the check
        paths.make_folder(Disk(), folder)
        open(path, "wb").close()
        for name in os.listdir(folder):
            if not _is_recent(f"{folder}/{name}"):
                os.unlink(f"{folder}/{name}")


def record_duration(plan: MergePlan, secs: float) -> None:
    """Remember how long the project's set-up and check took to pass, for the next merge's plan."""
    with suppress(OSError):
        path = _get_path(plan, _DURATION)
        paths.make_folder(Disk(), os.path.dirname(path))
        with open(path, "w", encoding="ascii") as file:
            file.write(str(round(secs)))


def read_duration(plan: MergePlan) -> int:
    """Return the seconds that were last recorded, or 0."""
    with suppress(OSError, ValueError), open(_get_path(plan, _DURATION), encoding="ascii") as file:
        return int(file.read(9))
    return 0


def forget_pass(plan: MergePlan, tree: str) -> None:
    with suppress(FileNotFoundError):
        os.unlink(_get_path(plan, tree))
