"""Lists an agent's commands and skills from its folders, for an agent that cannot be asked."""

import glob
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice

from sot_tui.agents import claude, codex
from sot_tui.base.disk import Disk, read_first_bytes
from sot_tui.base.records import Record

_FILES_LIMIT = 500
_HEAD_BYTES = 4096
_COMMAND_FILES = ("commands/*.md", "commands/*/*.md", "commands/*/*/*.md")
_SKILL_FILES = "skills/*/SKILL.md"


class _CommandSources(Record):
    prefix: str
    folders: tuple[str, ...]
    """Relative to the project. The agent's config folder is searched as well."""
    home_folders: tuple[str, ...]
    patterns: tuple[str, ...]
    built_in: Mapping[str, str]
    only_typed: Mapping[str, str]
    """Built-in commands that we can give only in our own terminals."""


_COMPACT = {"/compact": "Summarize the conversation", "/rename": "Rename the conversation"}
_CLEAR = {"/clear": "Start a new conversation", "/init": "Write instructions for this project"}
_SOURCES = {
    claude.TABLE.key: _CommandSources(
        prefix="/",
        folders=(".claude",),
        home_folders=(),
        patterns=(*_COMMAND_FILES, _SKILL_FILES),
        built_in=_COMPACT | _CLEAR,
        only_typed={},
    ),
    codex.TABLE.key: _CommandSources(
        prefix="$",
        folders=(".agents", ".codex"),
        home_folders=(".agents",),
        patterns=(_SKILL_FILES,),
        built_in=_COMPACT | {"/review": "Review the changes"},
        only_typed=_CLEAR
        | {"/model": "Choose the model", "/plan": "Switch to plan mode", "/status": "Show the settings"},
    ),
}


class CommandFolders(Record):
    work: str
    config: str
    home: str


def list_commands(disk: Disk, agent: str, folders: CommandFolders, *, can_type: bool) -> dict[str, str]:
    """Return each command as it is typed, with its description. The user's own come first."""
    sources = _SOURCES.get(agent)
    if sources is None:
        return {}
    roots = [f"{parent}/{name}" for parent in _walk_up_to_repository(folders.work) for name in sources.folders]
    roots += [folders.config, *(f"{folders.home}/{name}" for name in sources.home_folders)]
    files = (
        (root, name)
        for root in roots
        for pattern in sources.patterns
        for name in sorted(glob.glob(pattern, root_dir=root))
    )
    commands: dict[str, str] = {}
    for root, file in islice(files, _FILES_LIMIT):
        with suppress(OSError):
            name, description = _parse_command(file, read_first_bytes(disk, f"{root}/{file}", _HEAD_BYTES))
            if re.fullmatch(r"[\w:-]+", name):
                commands.setdefault(sources.prefix + name, description)
    commands.update(sources.built_in)
    if can_type:
        commands.update(sources.only_typed)
    return commands


def _walk_up_to_repository(folder: str) -> Iterator[str]:
    while folder.strip("/"):
        yield folder
        if os.path.lexists(f"{folder}/.git"):
            return
        folder = os.path.dirname(folder)


def _parse_command(file: str, head: bytes) -> tuple[str, str]:
    """Return the name and description of a Markdown command or skill. No name if it is only for the model."""
    header = ""
    body = head.decode("utf-8", "replace")
    if body.startswith("---"):
        header, _, body = body[3:].partition("\n---")
    # The header is YAML. Only `key: value` lines and the first line of a block value are read.
    fields = {key: value.strip("\"' \r") for key, value in re.findall(r"(?m)^([\w-]+): *(?:[>|]-?\s+)?(.*)", header)}
    kind, *parts = file.removesuffix(".md").split("/")
    name = fields.get("name", parts[0]) if kind == "skills" else ":".join(parts)
    if fields.get("user-invocable") == "false":
        return "", ""
    return name, fields.get("description") or body.strip().partition("\n")[0]
