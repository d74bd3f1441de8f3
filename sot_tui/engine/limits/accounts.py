"""Copies an agent's conversation files to another account.

If that account already has a different copy of the conversation, that copy is backed up first.
"""

from __future__ import annotations

import errno
import os
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.engine.rows import launch

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.rows.row import Row


def explain_account_change_refusal(home: CommHome, row: Row, account: str, environ: Mapping[str, str]) -> str:
    """Return why an agent cannot switch to an account, or "" if it can."""
    if not catalog.get_agent_definition(row.agent).accounts:
        return f"Only {catalog.DEFAULT.name} can change its account here"
    if account not in dict(launch.list_accounts(environ)):
        return f"There is no account '{account}'"
    with suppress(OSError):  # copying reports it
        current, wanted = _find_current_folder(home, row, environ), launch.get_account_config_folder(environ, account)
        if os.path.realpath(current) == os.path.realpath(wanted):
            return f"{row.label} already uses the account {account}"
    return ""


def _find_current_folder(home: CommHome, row: Row, environ: Mapping[str, str]) -> str:
    table = catalog.get_agent_definition(row.agent)
    reported = conversations.read_stored_agent_config_folder(home, paths.row_folder(environ, row.id), row.agent)
    return reported or table.config_folder(launch.choose_account(table, environ, row.account))


def copy_conversation_to_account(home: CommHome, row: Row, account: str, environ: Mapping[str, str]) -> None:
    """Copy a stopped agent's conversation, with its sub-agents and checkpoints, to another account. Raises OSError."""
    table, row_folder = catalog.get_agent_definition(row.agent), paths.row_folder(environ, row.id)
    folders = dict(launch.list_accounts(environ))
    if account not in folders:
        raise FileNotFoundError(errno.ENOENT, "that account is gone")
    source, target = _find_current_folder(home, row, environ), folders[account]
    conversation_id = conversations.read_conversation_id(home, row_folder, row.agent)
    if conversation_id is None:
        conversation_id = conversations.find_conversation_for_legacy_row(table, source, row.root, row.created)
    files = conversations.find_transcript_files(table, source, conversation_id) if conversation_id else []
    if not files and conversations.can_resume_conversation(table, source, conversation_id):
        raise PermissionError(errno.EACCES, f"{source} cannot be read")
    related_folders = [
        related for file in files for related in (os.path.splitext(file)[0], f"{source}/file-history/{conversation_id}")
    ]
    related_files = [
        f"{folder}/{name}" for related in related_folders for folder, _, names in os.walk(related) for name in names
    ]
    for file in (*filter(os.path.isfile, related_files), *files):
        _copy_with_backup(home, file, os.path.join(target, os.path.relpath(file, source)))
    conversations.store_reported_conversation_id(home, row_folder, row.agent, conversation_id, target)


def _copy_with_backup(home: CommHome, source: str, target: str) -> None:
    if os.path.exists(target) and os.path.samefile(source, target):  # accounts may share a folder through a symlink
        return
    paths.make_folder(home.disk, os.path.dirname(target))
    shutil.copy2(source, temp_path := f"{target}.sot-tui.tmp")
    if os.path.exists(target) and not _file_starts_with(source, target):
        home.disk.rename(target, f"{target}.{home.clock.now():.6f}.bak")
    home.disk.rename(temp_path, target)


def _file_starts_with(path: str, prefix_path: str) -> bool:
    with open(path, "rb") as file, open(prefix_path, "rb") as prefix_file:
        return all(file.read(len(chunk)) == chunk for chunk in iter(lambda: prefix_file.read(1 << 20), b""))
