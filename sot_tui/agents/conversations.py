"""Which conversation is a row's own, and whether there is anything in it to take up.

The id stands in the row's folder, in `conversation.<agent>`. A start writes it; then whoever hears of a newer one (a
hook, or the engine from the agent's own files) replaces it. Beside it stands the agent's folder as the running agent
had it, for a wrapper may have moved that. The agent's files are only read.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.base import jsonline, paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

FILE = "conversation"
_ARGUMENTS = f"{FILE}-arguments"

_HEAD_BYTES = 1 << 17
"""Bytes at the beginning of a conversation's file in which its folder and its first prompt stand."""


class Past(NamedTuple):
    """A conversation that a row is to start in."""

    id: str
    folder: str
    """The agent's own folder that holds it."""
    fork: bool = False


def is_id(text: str) -> bool:
    """Tell whether a text is safe as an id: it becomes an argument and a part of a glob."""
    return re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,79}", text) is not None


def of_row(home: Home, row_folder: str, agent: str) -> str | None:
    """Return the id of a row's conversation, empty while it has none, None where none was ever kept; raises OSError."""
    try:
        said = home.disk.read_up_to(f"{row_folder}/{FILE}.{agent}", 1024).decode("ascii", "replace").strip()
    except FileNotFoundError:
        return None
    return said if is_id(said) else ""


def keep(home: Home, row_folder: str, agent: str, conversation: str) -> None:
    """Make a conversation a row's own; raises OSError."""
    if of_row(home, row_folder, agent) != conversation:
        _write(home, row_folder, f"{FILE}.{agent}", f"{conversation}\n")
        with suppress(FileNotFoundError):
            current = home.disk.read_up_to(f"{row_folder}/{_ARGUMENTS}.{agent}", _HEAD_BYTES)
            if conversation:
                _write(home, row_folder, f"{_ARGUMENTS}.{agent}.{conversation}", os.fsdecode(current))


def keep_arguments(home: Home, row_folder: str, agent: str, conversation: str, words: Sequence[str]) -> None:
    """Store a run's extra arguments for its conversation and for those that follow in it; raises OSError."""
    name = f"{_ARGUMENTS}.{agent}"
    if words or os.path.lexists(f"{row_folder}/{name}"):
        for file in (name, f"{name}.{conversation}")[: 1 + bool(conversation)]:
            _write(home, row_folder, file, "".join(f"{word}\0" for word in words))


def arguments_of(home: Home, rows_folder: str, agent: str, conversation: str) -> tuple[str, ...]:
    """Return the extra arguments with which a conversation last ran in any row, even a removed one; raises OSError."""
    from glob import escape, glob  # noqa: PLC0415  (a hook only keeps an id)

    files = glob(f"{escape(rows_folder)}/*/{_ARGUMENTS}.{escape(agent)}.{conversation}")
    data = home.disk.read_up_to(max(files, key=os.path.getmtime), _HEAD_BYTES) if files else b""
    return tuple(os.fsdecode(data).split("\0")[:-1])


def folder_of_row(home: Home, row_folder: str, agent: str) -> str:
    """Return the folder in which a row's agent was seen to keep its conversations, if it was; raises OSError."""
    try:
        return os.fsdecode(home.disk.read_up_to(f"{row_folder}/{FILE}-folder.{agent}", 8192)).replace("\0", "")
    except FileNotFoundError:
        return ""


def _write(home: Home, row_folder: str, name: str, text: str) -> None:
    paths.make_folder(home.disk, row_folder)
    draft = f"{row_folder}/.{FILE}.{home.procs.pid()}.{home.procs.serial()}"
    home.disk.replace(draft, f"{row_folder}/{name}", os.fsencode(text))


def follow(home: Home, row_folder: str, agent: str, reported: str, folder: str = "") -> None:
    """Keep the id that a row's agent has reported; where that fails, its next report tries again."""
    if is_id(reported) and os.path.isdir(row_folder):
        with suppress(OSError):
            keep(home, row_folder, agent, reported)
            if folder and folder != folder_of_row(home, row_folder, agent):
                _write(home, row_folder, f"{FILE}-folder.{agent}", folder)


def files_of(table: Table, folder: str, conversation: str) -> list[str]:
    """Return the files in which an agent keeps a conversation."""
    from glob import escape, glob  # noqa: PLC0415  (a hook only keeps an id)

    below = table.conversation.replace("{id}", conversation).replace("{short}", conversation[:8])
    return glob(os.path.join(escape(folder), below))


def can_resume(table: Table, folder: str, conversation: str) -> bool:
    """Tell whether a conversation can be taken up: agents end at once on one in which nothing was said."""
    if not (table.resume and conversation):
        return False
    try:
        os.listdir(os.path.join(folder, os.path.dirname(re.split(r"[*{]", table.conversation)[0])))
    except FileNotFoundError:
        pass
    except OSError:
        return True  # unreadable is not absent
    return not table.conversation or bool(files_of(table, folder, conversation))


def point_at(table: Table, environ: dict[str, str], folder: str) -> None:
    """Make an agent use a folder. Its default one is never named: that would move Claude Code's login."""
    if table.folder_variable and os.path.realpath(table.folder_in(environ)) != os.path.realpath(folder):
        environ.pop(table.folder_variable, None)
        if os.path.realpath(table.folder_in(environ)) != os.path.realpath(folder):
            environ[table.folder_variable] = folder


def of_older_row(table: Table, folder: str, root: str, created: float) -> str:
    """Return the conversation of a row of stored format 1, which kept no id; empty when there is none.

    That is the newest one in the row's folder, written since the row was made, that began with that format's prompt.
    """
    places = [f'"cwd":{jsonline.encode(path).rstrip()}'.encode() for path in (root, os.path.realpath(root))]
    found = []
    for path in files_of(table, folder, "*") if table.conversation else ():
        named = re.search(r"([0-9a-f-]{36})\.jsonl$", path)
        with suppress(OSError):
            if named and os.path.isfile(path) and (written := os.stat(path).st_mtime) >= created:
                with open(path, "rb") as file:
                    head = file.read(_HEAD_BYTES)
                if table.format_1_prompt.encode() in head and any(place in head for place in places):
                    found.append((written, named[1]))
    return max(found)[1] if found else ""
