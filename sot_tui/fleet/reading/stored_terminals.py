"""Finds the terminals that have not been removed, also those that no engine lists."""

import os
import re
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base import paths, text_encoding, toml_file
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk

_ID_LINE = re.compile(rb"""workspace_id\s*=\s*["']([\w.-]+)""")
_MAX_FILE_BYTES = 1 << 18
_MAX_TITLE_CHARS = 200


class StoredTerminals(Record):
    ids: frozenset[str]
    is_complete: bool
    """False if a file did not tell whose it is, so that no terminal is known to be removed."""


class StoredAgent(Record):
    kind: str
    """The key of its program; empty for a shell or a plain command."""
    title: str


def read_stored_terminal_ids(disk: Disk, environ: Mapping[str, str]) -> StoredTerminals:
    """Read the ids in all terminals' files, even in invalid ones.

    That includes the files under other host names, such as that of the machine from which the home was copied.
    """
    config_folder = paths.config_folder(environ)
    prefix = os.path.basename(paths.row_config_folder(environ, ""))
    try:
        folders = [f"{config_folder}/{name}" for name in disk.listdir(config_folder) if name.startswith(prefix)]
        files = [f"{folder}/{name}" for folder in filter(os.path.isdir, folders) for name in disk.listdir(folder)]
    except OSError as error:
        return StoredTerminals(frozenset(), is_complete=isinstance(error, FileNotFoundError))
    ids = [_read_id(disk, path) for path in files if path.endswith(".toml")]
    return StoredTerminals(frozenset(filter(None, ids)), is_complete=None not in ids)


def read_stored_agents(disk: Disk, environ: Mapping[str, str], host: str) -> dict[str, StoredAgent]:
    """Return what each of this machine's terminals was started with, by its id. Unreadable files are left out."""
    folder = paths.row_config_folder(environ, host)
    try:
        files = [f"{folder}/{name}" for name in disk.listdir(folder) if name.endswith(".toml")]
    except OSError:
        return {}
    agents = {}
    for path in files:
        with suppress(OSError, ValueError):
            record = toml_file.parse_toml(text_encoding.decode_text(disk.read_with_size_limit(path, _MAX_FILE_BYTES)))
            kind = get_str(record, "agent")
            own_table = record.get("tui")
            title = get_str(own_table, "title") if isinstance(own_table, dict) else ""
            agents[get_str(record, "workspace_id")] = StoredAgent(
                kind="" if kind == catalog.SHELL.key else kind,
                title=title or get_str(record, "task").strip().partition("\n")[0][:_MAX_TITLE_CHARS],
            )
    return agents


def _read_id(disk: Disk, path: str) -> str | None:
    try:
        data = disk.read_with_size_limit(path, _MAX_FILE_BYTES)
    except OSError:
        return None
    match = _ID_LINE.search(data.replace(b"\0", b""))  # an editor may have saved it as UTF-16
    return match[1].decode() if match else None
