"""Identity slots: what stands in a self file, and the audit of whether each row's slot names its own project.

The audit checks that a slot keyed by a workspace has a matching `repo=`, allowing for a suffix or a path added to tell
names apart (VRB-06). A slot that names a different project sends its row's mail to the wrong reader. An inbox outlives
its entry and its slot, so the project that last joined as a handle is noted below the state root.
"""

from __future__ import annotations

import os
from contextlib import suppress
from enum import Enum

from sot_tui.base import paths
from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import names

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.comm.registry import Registry

SELF_FILE_LIMIT = 1 << 16
"""Bytes of a self file that are read; a real one has three lines."""


class Finding(Enum):
    """What a slot's comparison says."""

    AGREES = "agree"
    SUFFIXED = "suffixed"
    """The key is the project's slug with more behind it, as of a second row on it."""
    BY_PATH = "path-disambiguated"
    """The key is made of more of the project's path than its last folder."""
    DIFFERS = "DIFFERS"
    NO_REPO = "no repo="
    NOT_KEYED = "not workspace-keyed"


class Slot(NamedTuple):
    """One identity slot and what was found."""

    key: str
    """The row id its name carries; empty when it carries none."""
    key_slug: str
    """The row's slug, as the id has it."""
    handle: str
    repo: str
    finding: Finding


class Claim(NamedTuple):
    """What stands in a self file: line one, and the two lines that older forms lack."""

    handle: str
    repo: str
    root: str


def claim_in(data: bytes) -> Claim:
    """Return what a self file's bytes claim; the first line of a kind counts."""
    handle, *lines = data.decode("utf-8", "replace").split("\n")
    said = {key: value for key, sign, value in (line.partition("=") for line in reversed(lines)) if sign}
    return Claim(handle, said.get("repo", ""), said.get("root", ""))


def is_damaged(data: bytes) -> bool:
    """Tell whether a self file has no root and yet is of neither older form: a handle alone, or with its `repo=`."""
    claim = claim_in(data)
    lines = data.removesuffix(b"\n").count(b"\n") + 1
    return not claim.root.startswith("/") and lines > (2 if claim.repo else 1)


def owner_of(home: Home, environ: Mapping[str, str], book: Registry, handle: str) -> str:
    """Return the root that last joined as a handle, by its entry or else by the note; "" when that is not known."""
    if (entry := book.entry(handle)) is not None:
        return text_at(entry, "root")
    return noted_owner(home, environ, handle)


def noted_owner(home: Home, environ: Mapping[str, str], handle: str) -> str:
    """Return the root that was noted for a handle in this comm home, or ""."""
    try:
        where, _, root = home.disk.read_up_to(_owner_file(environ, handle), SELF_FILE_LIMIT).partition(b"\0")
    except OSError:
        return ""
    # A comm home that is gone may have moved here.
    is_of_another = os.path.isdir(where) and os.path.realpath(os.fsdecode(where)) != os.path.realpath(home.path)
    return "" if is_of_another else root.decode("utf-8", "replace")


def note_owner(home: Home, environ: Mapping[str, str], handle: str, root: str) -> None:
    """Note which project has a handle; a state root that cannot be written fails nothing."""
    path = _owner_file(environ, handle)
    with suppress(OSError):
        paths.make_folder(home.disk, os.path.dirname(path))
        home.disk.replace(
            f"{path}.{home.procs.pid()}", path, os.fsencode(home.path) + b"\0" + root.encode("utf-8", "replace")
        )


def _owner_file(environ: Mapping[str, str], handle: str) -> str:
    return f"{paths.own_state(environ)}/owners/{handle}.root"


def audit(home: Home) -> list[Slot]:
    """Return every slot of the comm home with its finding, by file name. Raises OSError when one cannot be read."""
    try:
        files = sorted(home.disk.listdir(home.selves))
    except FileNotFoundError:
        return []
    slots = [file for file in files if file.endswith(".txt")]
    return [_judged(file, home.disk.read_up_to(f"{home.selves}/{file}", SELF_FILE_LIMIT)) for file in slots]


def _judged(file: str, data: bytes) -> Slot:
    handle, repo, root = claim_in(data)
    key = file.removesuffix(".txt").partition("__")[2]
    slug, dash, _ = key.removeprefix("ws-").rpartition("-")
    if not key.startswith("ws-") or not dash or not slug:
        return Slot("", "", handle, repo, Finding.NOT_KEYED)
    return Slot(key, slug, handle, repo, _compared(slug, repo, root))


def _compared(slug: str, repo: str, root: str) -> Finding:
    if not repo:
        return Finding.NO_REPO
    project = names.slug(repo)
    if slug == project:
        return Finding.AGREES
    if slug.startswith(f"{project}-"):
        return Finding.SUFFIXED
    folders = root.split("/")
    longer = (names.slug("/".join(folders[start:])) for start in range(len(folders)))
    return Finding.BY_PATH if slug in longer else Finding.DIFFERS
