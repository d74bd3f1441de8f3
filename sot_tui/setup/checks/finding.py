"""What a check is given of the disk, what it finds, and how a path stands in its next step."""

from __future__ import annotations

import os
from enum import Enum

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible

if TYPE_CHECKING:
    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home

JOIN, DASHBOARD, CLEAR = "sot-tui join", "sot-tui", "sot-tui lock-clear"
SETUP = "sot-tui setup"


class Level(Enum):
    """How much a finding asks for."""

    OK = "ok"
    WARN = "warn"
    """It works, or can, but something is less than it could be."""
    FAULT = "FAULT"
    """Something does not work until a person does something."""


class Finding(NamedTuple):
    """What one look says."""

    level: Level
    what: str
    """What was looked at."""
    fact: str
    """What was found. It may hold foreign text."""
    step: str = ""
    """The next step, a command; empty when there is nothing to be done."""
    quiet: bool = False
    """Listed only in `--json`: the feature is not in use, or the finding adds nothing for the user."""


class Subject(NamedTuple):
    """What every check starts from."""

    home: Home
    settings: Config
    host: str
    host_error: str
    """Why the machine has no name, if so."""


class Entry(NamedTuple):
    """A file or folder, as a look found it."""

    fault: str = ""
    """Why it could not be looked at; empty when it could, or when there is nothing."""
    mode: int | None = None
    """Kind and permissions; None when there is nothing at the path, or when it could not be looked at."""
    owner: int = -1
    """The user it belongs to."""
    dangling: str = ""
    """The link that leads nowhere, at the path or above it; empty when there is none."""


class Room(NamedTuple):
    """What is left on a file system for this user."""

    free_bytes: int
    free_files: int | None
    """Inodes; None on one that does not count them."""


class Fault(NamedTuple):
    """Why something at a path could not be read."""

    why: str
    errno: int = 0


def word(text: str) -> str:
    """Return a text as one word of a shell command that names it exactly and acts on no terminal."""
    import shlex  # noqa: PLC0415  (a command that finds nothing to do needs no quoting)

    if text.isprintable() and visible(text, len(text)) == text:
        return shlex.quote(text)
    signs = (f"\\x{byte:02x}" if byte < 0x20 or byte > 0x7E or byte in b"'\\" else chr(byte) for byte in _bytes(text))
    return "$'" + "".join(signs) + "'"


def _bytes(text: str) -> bytes:
    return os.fsencode(text.encode("utf-8", "surrogateescape"))


def leads_nowhere(what: str, path: str, link: str) -> Finding:
    """Judge a path behind a link; one that stands above it may lead to a disk that is not there just now."""
    step = f"rm {word(link)}" if link == path else f"ls -l {word(link)}"
    return Finding(Level.FAULT, what, f"{link} is a broken link", step)
