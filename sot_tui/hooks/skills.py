"""Installs and removes the skill files that teach agents to exchange mail (sot-comm).

Each file that sot-tui writes ends with a hash of its contents (the seal). A file that the user wrote or edited has no
matching seal, and is never overwritten or removed. Claude Code's plugin and Copilot's extension are managed in the same
way.
"""

import json
import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from hashlib import sha256

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.base import program
from sot_tui.base.errors import UnreadableError
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.package_files import CONTENTS

SKILLS = ("sot-comm", "sot-session-start")
"""The folder names of all our skills."""

_SEAL_PREFIX = b"<!-- written by sot-tui hooks install; sha256 "
_SEAL_SUFFIX = b" -->"
_MAX_FILE_BYTES = 1 << 20


class SkillFileState(Enum):
    """The state of the file at a skill's install path. Each member's value describes it to the user."""

    MISSING = "is missing"
    OURS = "is up to date"
    OTHER = "is from another version"
    FOREIGN = "is your own, and is left alone"


def get_skill_install_path(environ: Mapping[str, str], agent: str, name: str) -> str:
    """Return the install path of a skill, or of another file that the agent's definition lists."""
    relative_path = f"skills/{name}/SKILL.md" if name in SKILLS else name
    return f"{WITH_HOOKS[agent].config_folder(environ)}/{relative_path}"


def render_skill_file(name: str) -> bytes:
    """Return the contents to install for a skill, or for a template in `agents/files`.

    The result includes a hash of itself, which shows later whether the user has edited the file. In a template, `PATHS`
    is replaced by a list of sot-tui's paths, and `CLEAR_PYTHON_VARIABLES` by that shell command. A JSON template cannot
    hold the hash in a comment, so its `SEAL` is replaced by the hash, and its `PROGRAM` by sot-tui's path.
    """
    source = CONTENTS[os.path.basename(name)]
    if name in SKILLS:
        return _append_content_hash(source)
    source = source.replace(b"CLEAR_PYTHON_VARIABLES", program.CLEAR_PYTHON_VARIABLES.encode())
    executable = program.stable_executable_path(os.environ)
    if name.endswith(".json"):
        quoted = os.fsencode(json.dumps(program.shell_quote(executable), ensure_ascii=False)[1:-1])
        head, tail = (part.replace(b"PROGRAM", quoted) for part in source.split(b"SEAL"))
        return _append_content_hash(head, tail)
    path_list = json.dumps(list(dict.fromkeys((executable, os.path.realpath(executable)))), ensure_ascii=False)
    comment = b"\n// " if name.endswith(".ts") else b" "  # the extension ends in an open comment
    return _append_content_hash(source.rstrip().replace(b"PATHS", os.fsencode(path_list)) + comment)


def has_content_hash(path: str) -> bool:
    """Return whether a file has sot-tui's content hash (seal), which shows that sot-tui wrote it.

    The hash need not match, so a file that was edited afterwards counts too.
    """
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                return _SEAL_PREFIX in file.read(_MAX_FILE_BYTES)
    return False


def check_skill_file_state(home: CommHome, path: str, name: str) -> SkillFileState:
    """Return whether the file is missing, current, from another version, or the user's own. Raises UnreadableError."""
    try:
        if not stat.S_ISREG(home.disk.stat(path).st_mode):
            return SkillFileState.FOREIGN
        data = home.disk.read_with_size_limit(path, _MAX_FILE_BYTES)
    except FileNotFoundError, NotADirectoryError:
        return SkillFileState.MISSING
    except OSError as error:
        raise UnreadableError(f"{path} could not be read: {error.strerror}") from error
    expected = render_skill_file(name)
    if data == expected:
        return SkillFileState.OURS
    return SkillFileState.OTHER if is_unedited(data) else SkillFileState.FOREIGN


def is_unedited(data: bytes) -> bool:
    """Return whether some version of sot-tui wrote a file, and its hash still fits its contents."""
    body, _, rest = data.rpartition(_SEAL_PREFIX)
    return _append_content_hash(body, rest.partition(_SEAL_SUFFIX)[2]) == data


def install_skill(home: CommHome, path: str, name: str) -> SkillFileState:
    """Install or update a skill file, unless the user has written their own file at `path`.

    Returns the state that the file was in before this call. Raises UnreadableError.
    """
    state = check_skill_file_state(home, path, name)
    if state in {SkillFileState.MISSING, SkillFileState.OTHER}:
        try:
            home.replace_file(path, render_skill_file(name), 0o644)
        except OSError as error:
            raise UnreadableError(f"{path} could not be written: {error.strerror}") from error
    return state


def uninstall_skill(home: CommHome, path: str, name: str) -> SkillFileState:
    """Remove a skill that sot-tui wrote, and any folders that this leaves empty. Return the file's previous state."""
    state = check_skill_file_state(home, path, name)
    if state in {SkillFileState.OURS, SkillFileState.OTHER}:
        try:
            home.disk.unlink(path)
        except OSError as error:
            raise UnreadableError(f"{path} could not be removed: {error.strerror}") from error
        depth = 2 if name in SKILLS else name.count("/")  # a skill is in `skills/NAME/`
        with suppress(OSError):  # the folder has other files in it
            for _ in range(depth):
                path = os.path.dirname(path)
                home.disk.rmdir(path)
    return state


def _append_content_hash(body: bytes, tail: bytes = b"\n") -> bytes:
    hashed = body if tail == b"\n" else body + b"\0" + tail
    return body + _SEAL_PREFIX + sha256(hashed).hexdigest().encode() + _SEAL_SUFFIX + tail
