"""Finds the resets of a branch in its reflog. Git is started only if that is not a file and a ref has changed."""

import os
import re
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git.branches import refs
from sot_tui.git.branches.ref_storage import has_ref_files
from sot_tui.git.runner import GitReader

_ACTIONS = "reset:|undo merge|branch: Reset"
_RESET_LINE = rf"(?m)^(\w+) (?!\1)\w+ [^\t\n]*> (\d+) [-+]\d+\t(?:{_ACTIONS})".encode()
"""A line of a reflog's file: `OLD NEW Ann <a@b.c> 1767225600 +0100<tab>reset: moving to HEAD~`."""
_MAX_REFLOG_BYTES = 1 << 26


class Reset(Record):
    old: str
    """The commit that the branch was moved back from."""
    at: int


class BranchResets(NamedTuple):
    branch: str
    resets: tuple[Reset, ...] = ()


def read_resets(common: str, branch: str) -> BranchResets:
    """Return a branch's resets. If it was renamed or deleted, the main checkout's branch stands in for it.

    Raises OSError or UnreadableError.
    """
    if has_ref_files(common):
        return _read_from_files(common, branch)
    tables = Disk().read_if_exists(f"{common}/reftable/tables.list")
    if tables is None:
        return _ask_git(common, branch)
    return _ask_git_once(common, branch, tables)


def _read_from_files(common: str, branch: str) -> BranchResets:
    disk = Disk()
    head = os.fsdecode(disk.read_with_size_limit(f"{common}/HEAD", 4096))
    checked_out = head.strip().removeprefix(f"ref: {refs.HEADS}")
    for name in (branch, checked_out):
        if ".." in name:
            continue
        reflog = disk.read_if_exists(f"{common}/logs/{refs.HEADS}{name}", _MAX_REFLOG_BYTES)
        if reflog is not None:
            resets = (Reset(old.decode(), int(at)) for old, at in re.findall(_RESET_LINE, reflog))
            return BranchResets(name, tuple(resets))
    return BranchResets(branch)


@lru_cache(maxsize=64)
def _ask_git_once(common: str, branch: str, _tables: bytes) -> BranchResets:
    """Git's answer holds for as long as the list of tables does, since each change of a ref writes a new table."""
    return _ask_git(common, branch)


def _ask_git(common: str, branch: str) -> BranchResets:
    reader = GitReader(common)
    name = branch
    if not refs.read_branch_refs(reader, branch).commit:
        name = reader.read_output_text("symbolic-ref", "-q", "HEAD").removeprefix(refs.HEADS)
        if not (name and refs.read_branch_refs(reader, name).commit):
            return BranchResets(branch)
    resets = []
    # Git prints only each entry's new commit. Its old one is that of the entry before.
    for entry, previous in pairwise(refs.read_reflog(reader, refs.HEADS + name)):
        if re.match(_ACTIONS, entry.action) and entry.commit != previous.commit:
            resets.append(Reset(previous.commit, entry.at))
    return BranchResets(name, tuple(resets))
