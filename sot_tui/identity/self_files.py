"""Parses and audits identity files, which store a session's messaging address and its project.

If an identity file names the wrong project, its terminal's mail goes to the wrong reader. The audit detects this by
comparing the terminal name in the file's name with the `repo=` line inside it. A suffix or path that was added to make
the terminal name unique does not count as a mismatch (VRB-06).

This module also records, in this machine's state folder, which project last registered each address. That tells whose
an inbox is after the registry entry and the identity file are gone.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from typing import NamedTuple

from sot_tui.base import paths
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry

MAX_SELF_FILE_BYTES = 1 << 16
"""The most bytes read from a self file. A valid one has only three lines."""


class SlugProjectMatchKind(Enum):
    """The result of comparing an identity file's name with the project recorded in that file.

    The name contains the terminal's slug, which normally matches the project.
    """

    AGREES = "agree"
    SUFFIXED = "suffixed"
    """The slug is the project's slug plus a suffix, as for a second row on the project."""
    BY_PATH = "path-disambiguated"
    """The slug includes parent folders of the project's path."""
    DIFFERS = "DIFFERS"
    NO_REPO = "no repo="
    NOT_KEYED = "not workspace-keyed"


class SelfFileProjectCheckResult(Record):
    """The result of checking that an identity file's name matches the project recorded in the file."""

    key: str
    """The row id in the file name; empty if there is none."""
    key_slug: str
    """The slug part of the row id."""
    handle: str
    repo: str
    finding: SlugProjectMatchKind


class SelfFileContents(NamedTuple):
    """The contents of a session's identity file. Legacy formats lack `root`, or both `repo` and `root`."""

    handle: str
    repo: str
    root: str


def parse_self_file(data: bytes) -> SelfFileContents:
    """Parse a session's identity file. If a key appears twice, the first line wins."""
    handle, *lines = data.decode("utf-8", "replace").split("\n")
    fields: dict[str, str] = {}
    for line in lines:
        key, separator, value = line.partition("=")
        if separator:
            fields.setdefault(key, value)
    return SelfFileContents(handle, fields.get("repo", ""), fields.get("root", ""))


def is_self_file_damaged(data: bytes) -> bool:
    """Return whether an identity file lacks its project root, yet is not in a legacy format.

    The legacy formats are an address alone, or a handle with `repo=`.
    """
    claim = parse_self_file(data)
    lines = data.removesuffix(b"\n").count(b"\n") + 1
    legacy_lines = 2 if claim.repo else 1
    return not claim.root.startswith("/") and lines > legacy_lines


def find_last_owning_project(home: CommHome, environ: Mapping[str, str], snapshot: Registry, handle: str) -> str:
    """Return the root of the project that last joined as `handle`; empty if unknown.

    It comes from the registry, or else from the file that `record_owning_project` wrote.
    """
    entry = snapshot.entry(handle)
    if entry is not None:
        return get_str(entry, "root")
    return read_owning_project(home, environ, handle)


def read_owning_project(home: CommHome, environ: Mapping[str, str], handle: str) -> str:
    """Return the project root that `record_owning_project` stored for an address in this message folder, or ""."""
    try:
        record = home.disk.read_with_size_limit(_owner_record_path(environ, handle), MAX_SELF_FILE_BYTES)
    except OSError:
        return ""
    recorded_home, _, root = record.partition(b"\0")
    # If the recorded comm home no longer exists, it may have been moved here.
    if os.path.isdir(recorded_home) and os.path.realpath(os.fsdecode(recorded_home)) != os.path.realpath(home.path):
        return ""
    return root.decode("utf-8", "replace")


def record_owning_project(home: CommHome, environ: Mapping[str, str], handle: str, root: str) -> None:
    """Record which project owns an address. Write errors are ignored."""
    record = os.fsencode(home.path) + b"\0" + root.encode("utf-8", "replace")
    with suppress(OSError):
        home.replace_file(_owner_record_path(environ, handle), record)


def _owner_record_path(environ: Mapping[str, str], handle: str) -> str:
    return f"{paths.tui_state_folder(environ)}/owners/{handle}.root"


def check_identity_file_projects(home: CommHome) -> list[SelfFileProjectCheckResult]:
    """Check that each identity file names the right project, in name order. Raises OSError on a read error."""
    try:
        files = sorted(home.disk.listdir(home.session_identity_files_folder))
    except FileNotFoundError:
        return []
    slots = [file for file in files if file.endswith(".txt")]
    return [
        _compare_self_file_name_with_repo(
            file, home.disk.read_with_size_limit(f"{home.session_identity_files_folder}/{file}", MAX_SELF_FILE_BYTES)
        )
        for file in slots
    ]


def _compare_self_file_name_with_repo(file: str, data: bytes) -> SelfFileProjectCheckResult:
    handle, repo, root = parse_self_file(data)
    # A terminal's file is named `<host>__ws-<slug>-<suffix>.txt`.
    key = file.removesuffix(".txt").partition("__")[2]
    slug, dash, _ = key.removeprefix("ws-").rpartition("-")
    if not key.startswith("ws-") or not dash or not slug:
        return SelfFileProjectCheckResult(
            key="", key_slug="", handle=handle, repo=repo, finding=SlugProjectMatchKind.NOT_KEYED
        )
    return SelfFileProjectCheckResult(key, slug, handle, repo, _compare_slug_with_repo(slug, repo, root))


def _compare_slug_with_repo(slug: str, repo: str, root: str) -> SlugProjectMatchKind:
    if not repo:
        return SlugProjectMatchKind.NO_REPO
    project = names.slugify(repo)
    if slug == project:
        return SlugProjectMatchKind.AGREES
    if slug.startswith(f"{project}-"):
        return SlugProjectMatchKind.SUFFIXED
    folders = root.split("/")
    path_slugs = (names.slugify("/".join(folders[start:])) for start in range(len(folders)))
    return SlugProjectMatchKind.BY_PATH if slug in path_slugs else SlugProjectMatchKind.DIFFERS
