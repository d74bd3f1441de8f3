"""Installs and removes the skill files that teach agents to use sot-comm.

A file that we write ends with a seal, a hash of its contents, which identifies it as ours. A file that the user wrote
or edited has no matching seal, and is never overwritten or removed. Claude Code's plugin, Copilot's extension and
Codex's rules are managed in the same way.
"""

from __future__ import annotations

import json
import os
import stat
from contextlib import suppress
from enum import Enum
from hashlib import sha256

from sot_tui.agents.catalog import HOOKED
from sot_tui.base import paths, program
from sot_tui.base.errors import Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

SKILLS = ("sot-comm", "sot-session-start")
"""The folder names of all our skills."""

_SEAL = b"<!-- written by sot-tui hooks install; sha256 "
_END = b" -->"
_LIMIT = 1 << 20


class Skill(Enum):
    """The state of the file at a skill's install path. Each member's value describes it to the user."""

    MISSING = "is missing"
    OURS = "is up to date"
    OTHER = "is from another version"
    FOREIGN = "is your own, and is left alone"


def place(environ: Mapping[str, str], agent: str, name: str) -> str:
    """Return the install path of a skill, or of another file that the agent's table names."""
    return f"{HOOKED[agent].folder_in(environ)}/{f'skills/{name}/SKILL.md' if name in SKILLS else name}"


def text(name: str) -> bytes:
    """Return the contents to install for a skill or a file from `agents/files`, including the seal.

    In `agents/files`, `PATHS` is replaced by a list of this program's paths. JSON has no comments, so there the seal
    replaces `SEAL` inside a string, and this program's path replaces `PROGRAM`.
    """
    from sot_tui.hooks.package_files import CONTENTS  # noqa: PLC0415  (most hooks do not need these files)

    source = CONTENTS[os.path.basename(name)]
    if name in SKILLS:
        return _sealed(source)
    executable = program.lasting_path(os.environ)
    if name.endswith(".json"):
        quoted = os.fsencode(json.dumps(program.shell_word(executable), ensure_ascii=False)[1:-1])
        head, tail = (part.replace(b"PROGRAM", quoted) for part in source.split(b"SEAL"))
        return _sealed(head, tail)
    path_list = json.dumps(list(dict.fromkeys((executable, os.path.realpath(executable)))), ensure_ascii=False)
    comment = b"\n// " if name.endswith(".ts") else b" "  # the other files end in an open comment
    return _sealed(source.rstrip().replace(b"PATHS", os.fsencode(path_list)) + comment)


def has_seal(path: str) -> bool:
    """Return whether we wrote a file, even if it has been edited since."""
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                return _SEAL in file.read(_LIMIT)
    return False


def standing(home: Home, path: str, name: str) -> Skill:
    """Return whether the file is missing, current, from another version, or the user's own. Raises UnreadableError."""
    try:
        if not stat.S_ISREG(home.disk.stat(path).st_mode):
            return Skill.FOREIGN
        data = home.disk.read_up_to(path, _LIMIT)
    except (FileNotFoundError, NotADirectoryError):
        return Skill.MISSING
    except OSError as error:
        raise Unreadable(f"{path} could not be read: {error.strerror}") from error
    expected = text(name)
    if data == expected:
        return Skill.OURS
    body, _, rest = data.rpartition(_SEAL)
    return Skill.OTHER if _sealed(body, rest.partition(_END)[2]) == data else Skill.FOREIGN


def install(home: Home, path: str, name: str) -> Skill:
    """Install or update a skill unless the user has their own there. Returns the earlier state.

    Raises UnreadableError.
    """
    state = standing(home, path, name)
    if state in {Skill.MISSING, Skill.OTHER}:
        folder = os.path.dirname(path)
        try:
            paths.make_folder(home.disk, folder)
            home.disk.replace(f"{folder}/.{home.procs.pid()}.{home.procs.serial()}.tmp", path, text(name), mode=0o644)
        except OSError as error:
            raise Unreadable(f"{path} could not be written: {error.strerror}") from error
    return state


def uninstall(home: Home, path: str, name: str) -> Skill:
    """Remove a skill that we wrote, and any folders that this leaves empty. Returns the earlier state."""
    state = standing(home, path, name)
    if state in {Skill.OURS, Skill.OTHER}:
        try:
            home.disk.unlink(path)
        except OSError as error:
            raise Unreadable(f"{path} could not be removed: {error.strerror}") from error
        with suppress(OSError):  # the folder has other files in it
            for _ in range(2 if name in SKILLS else name.count("/")):
                path = os.path.dirname(path)
                home.disk.rmdir(path)
    return state


def _sealed(body: bytes, tail: bytes = b"\n") -> bytes:
    hashed = body if tail == b"\n" else body + b"\0" + tail
    return body + _SEAL + sha256(hashed).hexdigest().encode() + _END + tail
