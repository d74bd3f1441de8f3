"""Takes a row's conversation along to another account: it is copied, and no other version of it is ever lost."""

from __future__ import annotations

import errno
import os
import shutil
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.engine.rows import launch

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.rows.row import Row


def refusal(row: Row, account: str, environ: Mapping[str, str]) -> str:
    """Return why a row cannot go to an account."""
    if not catalog.table_of(row.agent).accounts:
        return f"Only {catalog.DEFAULT.name} can change its account here"
    if account not in dict(launch.accounts(environ)):
        return f"There is no account '{account}'"
    return f"{row.label} already uses the account {account}" * (account == (row.account or launch.DEFAULT_ACCOUNT))


def take_along(home: Home, row: Row, account: str, environ: Mapping[str, str]) -> None:
    """Copy the conversation of a row whose agent has ended, with its sub-agents and checkpoints; raises OSError."""
    table, own = catalog.table_of(row.agent), paths.row_folder(environ, row.id)
    folders = dict(launch.accounts(environ))
    if account not in folders:
        raise FileNotFoundError(errno.ENOENT, "that account is gone")
    usual = launch.account_folder(environ, row.account) if row.account else table.folder_in(environ)
    source, target = conversations.folder_of_row(home, own, row.agent) or usual, folders[account]
    talk = conversations.of_row(home, own, row.agent)
    if talk is None:
        talk = conversations.of_older_row(table, source, row.root, row.created)
    files = conversations.files_of(table, source, talk) if talk else []
    if not files and conversations.can_resume(table, source, talk):
        raise PermissionError(errno.EACCES, f"{source} cannot be read")
    beside = [below for file in files for below in (os.path.splitext(file)[0], f"{source}/file-history/{talk}")]
    more = [f"{folder}/{name}" for below in beside for folder, _, names in os.walk(below) for name in names]
    for file in (*filter(os.path.isfile, more), *files):
        _copy(home, file, os.path.join(target, os.path.relpath(file, source)))
    conversations.follow(home, own, row.agent, talk, target)


def _copy(home: Home, source: str, target: str) -> None:
    if os.path.exists(target) and os.path.samefile(source, target):  # accounts may share a folder by a link
        return
    paths.make_folder(home.disk, os.path.dirname(target))
    shutil.copy2(source, draft := f"{target}.sot-tui.tmp")
    if os.path.exists(target) and not _begins_with(source, target):
        home.disk.rename(target, f"{target}.{home.clock.now():.6f}.bak")
    home.disk.rename(draft, target)


def _begins_with(path: str, beginning: str) -> bool:
    with open(path, "rb") as whole, open(beginning, "rb") as part:
        return all(whole.read(len(piece)) == piece for piece in iter(lambda: part.read(1 << 20), b""))
