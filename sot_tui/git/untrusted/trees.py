"""Reads trees and blobs as they are stored, so that no filter or attribute has a say. Raises RefusedError."""

import os
import re
from collections.abc import Iterable

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.untrusted.runnable_files import normalize_name

LINK_MODE = "120000"
EXECUTABLE_MODE = "100755"
FILE_MODES = frozenset({"100644", EXECUTABLE_MODE})


class TreeEntry(Record):
    mode: str
    id: str
    path: str


def list_entries(folder: str, commit: str) -> list[TreeEntry]:
    entries = []
    for line in runner.read_git_entries(folder, "ls-tree", "-r", "-z", "--full-tree", commit):
        header, _, path = line.partition("\t")
        mode, _, blob = header.split()
        entries.append(TreeEntry(mode, blob, path))
    return entries


def read_blob_sizes(folder: str, ids: Iterable[str]) -> dict[str, int]:
    """Return the size of each of the objects that is a blob."""
    listing = runner.read_git(folder, "cat-file", "--batch-check", stdin_data=_join_lines(ids))
    return {blob: int(size) for blob, size in re.findall(r"(?m)^(\w+) blob (\d+)$", listing)}


def read_blobs(folder: str, ids: Iterable[str]) -> dict[str, bytes]:
    result = runner.run_git(folder, "cat-file", "--batch", stdin_data=_join_lines(ids))
    if not result.ok:
        raise RefusedError(result.error)
    blobs = {}
    at = 0
    while at < len(result.out):
        start = result.out.index(b"\n", at) + 1
        blob, *_, size = result.out[at:start].decode().split()
        if not size.isdigit():
            raise RefusedError(f"git does not have the file {blob}")
        end = start + int(size)
        blobs[blob] = result.out[start:end]
        at = end + 1
    return blobs


def read_link_targets(folder: str, entries: Iterable[TreeEntry]) -> dict[str, str]:
    """Return the text of each symlink, by its path."""
    links = [entry for entry in entries if entry.mode == LINK_MODE]
    blobs = read_blobs(folder, (link.id for link in links))
    return {link.path: os.fsdecode(blobs[link.id]) for link in links}


def is_attributes_file(path: str) -> bool:
    return normalize_name(os.path.basename(path)) == ".gitattributes"


def list_chosen_drivers(folder: str, entries: Iterable[TreeEntry]) -> set[str]:
    """Return the filters and merge drivers that a tree's attributes name, in the form `filter=lfs`."""
    files = (entry.id for entry in entries if entry.mode in FILE_MODES and is_attributes_file(entry.path))
    return parse_chosen_drivers(b"\n".join(read_blobs(folder, files).values()))


def parse_chosen_drivers(attributes: bytes) -> set[str]:
    lines = os.fsdecode(attributes).split("\n")
    rules = "\n".join(line for line in lines if not line.lstrip(" \t\r").startswith("#"))
    return set(re.findall(r"(?:filter|merge)=[^ \t\r\n\0]+", rules))


def _join_lines(ids: Iterable[str]) -> bytes:
    return "".join(f"{blob}\n" for blob in dict.fromkeys(ids)).encode()
