"""Finds what was written to the main checkout while a task worked in its worktree. It cannot tell who wrote it."""

from __future__ import annotations

import os

from sot_tui.work.checks.changed_tests import MAX_NAMES
from sot_tui.work.merge.uncommitted import read_uncommitted_files

_SLACK_SECS = 1.0
"""Some sources give a turn's times in whole seconds."""


def list_main_checkout_changes(common: str, began: float, ended: float) -> tuple[str, ...]:
    """Return the uncommitted files that last changed in this period. Raises RefusedError and OSError."""
    main, name = os.path.split(common)
    if name != ".git":  # a bare repository has no checkout
        return ()
    names = (
        name for name in read_uncommitted_files(main).names if began <= _changed_at(main, name) <= ended + _SLACK_SECS
    )
    return tuple(names)[:MAX_NAMES]


def _changed_at(main: str, name: str) -> float:
    """A deletion is dated by the nearest folder that is left."""
    path = f"{main}/{name}"
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return os.lstat(path).st_mtime
