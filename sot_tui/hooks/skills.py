"""What an agent has to know, as skills that it reads: their texts, and how they are put into its folder and taken out.

A skill that we wrote bears, as its last line, the hash of everything before it: that is the exact record of what is
ours. One that a person wrote, or has changed since, bears none that fits; it is never written over and never removed.
Claude Code's plugin, Copilot's extension and Codex' rules are kept in the same way.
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
"""Every skill there is, by the name of its folder."""

_SEAL = b"<!-- written by sot-tui hooks install; sha256 "
_END = b" -->"
_LIMIT = 1 << 20


class Skill(Enum):
    """What lies where a skill of ours belongs; the value says it to a person."""

    MISSING = "is missing"
    OURS = "stands"
    OTHER = "stands, of another version"
    FOREIGN = "is a person's own, and is left alone"


def place(environ: Mapping[str, str], agent: str, name: str) -> str:
    """Return where an agent looks for a skill of this name, or for a file that its table names."""
    return f"{HOOKED[agent].folder_in(environ)}/{f'skills/{name}/SKILL.md' if name in SKILLS else name}"


def text(name: str) -> bytes:
    """Return a skill, or one of `agents/files`, as it is written, its seal included.

    In the latter, `PATHS` stands for a list of this program's paths. JSON has no comments, so there `SEAL` marks a
    string for the seal, and `PROGRAM` stands for this program in a command.
    """
    from sot_tui.hooks.package_files import CONTENTS  # noqa: PLC0415  (most hooks need none of them)

    source = CONTENTS[os.path.basename(name)]
    if name in SKILLS:
        return _sealed(source)
    own = program.lasting_path(os.environ)
    if name.endswith(".json"):
        word = os.fsencode(json.dumps(program.shell_word(own), ensure_ascii=False)[1:-1])
        head, tail = (part.replace(b"PROGRAM", word) for part in source.split(b"SEAL"))
        return _sealed(head, tail)
    found = json.dumps(list(dict.fromkeys((own, os.path.realpath(own)))), ensure_ascii=False)
    comment = b"\n// " if name.endswith(".ts") else b" "  # the others end in an open comment
    return _sealed(source.rstrip().replace(b"PATHS", os.fsencode(found)) + comment)


def has_seal(path: str) -> bool:
    """Tell whether we wrote a file, even if it was edited since."""
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                return _SEAL in file.read(_LIMIT)
    return False


def standing(home: Home, path: str, name: str) -> Skill:
    """Tell what lies at a skill's place; raises Unreadable when that cannot be told."""
    try:
        if not stat.S_ISREG(home.disk.stat(path).st_mode):
            return Skill.FOREIGN
        data = home.disk.read_up_to(path, _LIMIT)
    except (FileNotFoundError, NotADirectoryError):
        return Skill.MISSING
    except OSError as error:
        raise Unreadable(f"{path} could not be read: {error.strerror}") from error
    ours = text(name)
    if data == ours:
        return Skill.OURS
    body, _, rest = data.rpartition(_SEAL)
    return Skill.OTHER if _sealed(body, rest.partition(_END)[2]) == data else Skill.FOREIGN


def install(home: Home, path: str, name: str) -> Skill:
    """Put a skill at its place, unless a person's own lies there; return what lay there. Raises Unreadable."""
    found = standing(home, path, name)
    if found in {Skill.MISSING, Skill.OTHER}:
        folder = os.path.dirname(path)
        try:
            paths.make_folder(home.disk, folder)
            home.disk.replace(f"{folder}/.{home.procs.pid()}.{home.procs.serial()}.tmp", path, text(name), mode=0o644)
        except OSError as error:
            raise Unreadable(f"{path} could not be written: {error.strerror}") from error
    return found


def uninstall(home: Home, path: str, name: str) -> Skill:
    """Remove a skill that we wrote, and the folders that held nothing else; return what lay there."""
    found = standing(home, path, name)
    if found in {Skill.OURS, Skill.OTHER}:
        try:
            home.disk.unlink(path)
        except OSError as error:
            raise Unreadable(f"{path} could not be removed: {error.strerror}") from error
        with suppress(OSError):  # a person keeps something in it
            for _ in range(2 if name in SKILLS else name.count("/")):
                path = os.path.dirname(path)
                home.disk.rmdir(path)
    return found


def _sealed(body: bytes, tail: bytes = b"\n") -> bytes:
    covered = body if tail == b"\n" else body + b"\0" + tail
    return body + _SEAL + sha256(covered).hexdigest().encode() + _END + tail
