"""Loads and saves terminal files: `<config folder>/workspaces-<declared host>/<slug>.toml` (docs/reference/socket.md).

Files are replaced atomically and durably. TOML tables written by other programs are preserved. An unreadable or invalid
file is reported and never overwritten, and its terminal does not run. The files mirror the engine's state, and are read
only once, at startup.
"""

import os
from collections.abc import Mapping
from typing import Any

lazy import tomlkit

from sot_tui.agents import catalog
from sot_tui.base import json_file, paths, text_encoding, toml_file
from sot_tui.base.jsonline import get_str
from sot_tui.comm import names
from sot_tui.engine.terminals.row import Row
from sot_tui.fleet.reading.stored_terminals import read_stored_terminal_ids
lazy from sot_tui.comm.home import CommHome

FILE_LIMIT = 1 << 18
"""Maximum bytes read from a row file. A real one has a few hundred."""
_OWN_TABLE = "tui"
"""The TOML table for the keys that only sot-tui writes."""


class TerminalRecordStore:
    """The TOML files that store the settings of this machine's terminals."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], host: str) -> None:
        self._home = home
        self._folder = paths.row_config_folder(environ, host)
        self._environ = environ
        self._other_tables: dict[str, str] = {}
        """The TOML tables written by other programs, by slug."""

    def load(self) -> tuple[list[Row], list[str]]:
        """Return the agent terminals of all valid files, sorted by slug, and an error message for each invalid file."""
        try:
            file_names = sorted(self._home.disk.listdir(self._folder))
        except FileNotFoundError:
            return [], []
        except OSError as error:
            return [], [f"{self._folder} could not be read, so no terminal is known: {error.strerror}"]
        rows: list[Row] = []
        errors: list[str] = []
        for name in file_names:
            slug = name.removesuffix(".toml")
            if slug == name or name.startswith("."):
                continue
            try:
                text = text_encoding.decode_text(
                    self._home.disk.read_with_size_limit(f"{self._folder}/{name}", FILE_LIMIT)
                )
                row = parse_terminal_record(text, slug)
            except (OSError, ValueError) as error:
                errors.append(f"{self._folder}/{name} is not used: {_describe_load_error(error)}")
                continue
            if any(row.id == other.id for other in rows):
                errors.append(f"{self._folder}/{name} is not used: it names {row.id}, as another file does")
                continue
            self._other_tables[slug] = extract_third_party_toml_tables(text)
            rows.append(row)
        return rows, errors

    def list_all_ids(self) -> set[str]:
        """Return the ids of the terminals that have run here and were not removed, even if they cannot be loaded."""
        ids = read_stored_terminal_ids(self._home.disk, self._environ).ids
        return {row_id for row_id in ids if os.path.isdir(paths.row_folder(self._environ, row_id))}

    def save(self, row: Row) -> None:
        """Write an agent terminal's file durably. Raises OSError, in which case the old file is unchanged."""
        disk = self._home.disk
        paths.make_folder(disk, self._folder)
        path = self._record_file_path(row.slug)
        disk.write_atomically(path, format_terminal_record(row, self._other_tables.get(row.slug, "")).encode())
        disk.flush_folder(self._folder)

    def remove(self, row: Row) -> None:
        """Remove an agent terminal's file, if it exists."""
        try:
            self._home.disk.unlink(self._record_file_path(row.slug))
        except FileNotFoundError:
            return
        self._other_tables.pop(row.slug, None)
        self._home.disk.flush_folder(self._folder)

    def has_file(self, slug: str) -> bool:
        """Return whether a settings file exists for the terminal with this slug.

        An invalid file counts too, so that its name is not reused.
        """
        try:
            self._home.disk.stat(self._record_file_path(slug))
        except FileNotFoundError:
            return False
        return True

    def _record_file_path(self, slug: str) -> str:
        return f"{self._folder}/{slug}.toml"


def parse_terminal_record(text: str, slug: str) -> Row:
    """Parse an agent terminal's TOML file. Raises ValueError if it is invalid."""
    data = toml_file.parse_toml(text)
    own = data.get(_OWN_TABLE)
    if not isinstance(own, dict):
        own = {}
    try:
        json_file.require_supported_format(own)
    except json_file.NewerFormatError as error:
        raise ValueError(error.strerror) from error
    command = _get_string_list(own, "command")
    extra = _get_string_list(own, "arguments")
    row_id = get_str(data, "workspace_id")
    if not row_id or not names.is_file_safe_handle(row_id):
        raise ValueError("it has no workspace_id")
    if get_str(data, "slug") != slug:
        raise ValueError(f"its slug is not {slug}")
    root = get_str(data, "project_root")
    if not root.startswith("/") or "\0" in root:
        raise ValueError("its project_root is no absolute path")
    default_definition = catalog.DEFAULT if data.get("autostart_claude") is True else catalog.SHELL
    agent = get_str(data, "agent") or default_definition.key
    if not names.is_file_safe_handle(agent):
        raise ValueError("its agent is no agent's name")
    created = data.get("created", 0)
    handle = get_str(data, "agent_handle")
    name = get_str(data, "agent_name")
    return Row(
        id=row_id,
        slug=slug,
        label=get_str(data, "label") or slug,
        root=root,
        created=created if isinstance(created, int) else 0,
        agent=agent,
        agent_name=name if names.is_file_safe_handle(name) else "",
        agent_handle=handle if names.is_file_safe_handle(handle) else "",
        task=get_str(data, "task"),
        title=get_str(own, "title"),
        account=get_str(data, "account"),
        command=command,
        arguments=extra,
        program=get_str(own, "program"),
        folder=get_str(own, "folder"),
        beside=get_str(own, "beside"),
        is_shared=own.get("shared") is True,
    )


def format_terminal_record(row: Row, other_tables: str = "") -> str:
    """Format an agent terminal as TOML: sot-tui's keys (docs/reference/socket.md), then other programs' tables."""
    own = {
        json_file.KEY: json_file.FORMAT,
        "command": row.command,
        "arguments": row.arguments,
        "folder": row.folder,
        "beside": row.beside,
        "program": row.program,
        "title": row.title,
        "shared": row.is_shared,
    }
    document = {
        "workspace_id": row.id,
        "slug": row.slug,
        "label": row.label,
        "project_root": row.root,
        "session_name": row.legacy_session_name,
        "created": row.created,
        "autostart_claude": row.agent == catalog.DEFAULT.key,
        "agent": row.agent,
        "agent_name": row.agent_name,
        "task": row.task,
        "runtime": "capsule",
        "agent_handle": row.agent_handle,
        "account": row.account,
        _OWN_TABLE: {key: value for key, value in own.items() if value},
    }
    return tomlkit.dumps(document) + (f"\n{other_tables}" if other_tables else "")


def extract_third_party_toml_tables(text: str) -> str:
    """Return, verbatim, the TOML tables that other programs wrote in a terminal's file.

    A table that has the same name as one of sot-tui's keys is left out.
    """
    ours = toml_file.parse_toml(format_terminal_record(Row(id="", slug="", label="", root="", created=0)))
    lines: list[str] = []
    is_other_table = False
    depth = 0
    for line, bare in zip(text.split("\n"), toml_file.strip_toml_strings_and_comments(text).split("\n"), strict=True):
        if not depth and bare.lstrip().startswith("["):  # inside brackets, "[" starts a nested array
            is_other_table = toml_file.parse_toml(f"{line}\n").keys().isdisjoint(ours)
        depth += sum(bare.count(bracket) for bracket in "[{") - sum(bare.count(bracket) for bracket in "]}")
        if is_other_table:
            lines.append(line)
    return "\n".join(lines)


def resolve_duplicate_addresses(rows: list[Row], registered: Mapping[str, str]) -> list[Row]:
    """Return the agent terminals, after resolving mail addresses that several of them claim.

    `registered` maps each address to the id of the terminal that owns it according to the registry. That terminal keeps
    the address and the others lose it. If none of the claimants is the owner, they all lose it.
    """
    declared: dict[str, list[Row]] = {}
    for row in rows:
        if row.agent_handle:
            declared.setdefault(row.agent_handle, []).append(row)
    return [
        row.replace(agent_handle="")
        if len(declared.get(row.agent_handle, ())) > 1 and registered.get(row.agent_handle) != row.id
        else row
        for row in rows
    ]


def _get_string_list(table: dict[str, Any], key: str) -> tuple[str, ...]:
    strings = table.get(key, [])
    if not isinstance(strings, list) or not all(isinstance(word, str) for word in strings):
        raise ValueError(f"its {key} is no list of words")
    return tuple(strings)


def _describe_load_error(error: OSError | ValueError) -> str:
    return (error.strerror or "it could not be read") if isinstance(error, OSError) else str(error)
