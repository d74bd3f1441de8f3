"""Settles changelogs and lock files in the result of a tree merge. Source code is never touched.

A file for which `.gitattributes` names a merge driver, or forbids merging, stays as git left it.
"""

import os
from collections.abc import Sequence

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import runner, tree_edits
from sot_tui.git.conflicts import changelog
from sot_tui.git.working_copy import toolchains
lazy from sot_tui.git.runner import GitReader

PLAIN_FILE = "100644 blob "


class LockConflict(Record):
    """A lock file that conflicts, and that its package manager can generate again."""

    path: str
    command: str
    """The command that regenerates the file, when run in the file's folder."""
    versions: tuple[str, str, str]
    """The blobs of the common ancestor, the target and the branch."""


class MergedTree(Record):
    """The result of merging a branch into its target, in memory."""

    tree: str
    """The merged tree. Conflicting files in it contain markers, and `lock_files` are still the target's."""
    conflicts: tuple[str, ...] = ()
    """The files that need a person or an agent."""
    changelogs: tuple[str, ...] = ()
    """The changelogs that were merged by their entries."""
    lock_files: tuple[LockConflict, ...] = ()


def resolve(reader: GitReader, sides: tuple[str, str, str], by_git: MergedTree, changed: Sequence[str]) -> MergedTree:
    """Improve on git's merge of `sides`: the common ancestor, the target and the branch. Raises UnreadableError.

    `changed` lists files that merged cleanly. Lock files are taken on only if nothing else conflicts.
    """
    paths = [path for path in dict.fromkeys((*by_git.conflicts, *changed)) if changelog.is_changelog(path)]
    paths += [path for path in by_git.conflicts if toolchains.is_lock_file(path)]
    ancestor, target, branch = sides
    if not paths or ancestor == target:
        return by_git
    listings = [_list_files(reader, tree, paths) for tree in (*sides, by_git.tree)]
    conflicts = dict.fromkeys(by_git.conflicts)
    files = dict[str, str]()
    locks = []
    for path in _leave_out_attributed_files(reader, paths):
        base, ours, theirs, merged = (listing.get(path, "") for listing in listings)
        if not (ours and theirs and merged) or base in {ours, theirs} or ours == theirs:
            continue  # it was deleted, or the two sides do not disagree
        if not changelog.is_changelog(path):
            siblings = reader.read_output_text("ls-tree", "-z", "--name-only", f"{branch}:{os.path.dirname(path)}")
            command = toolchains.find_lock_command(path, siblings.split("\0"))
            if command:
                locks.append(LockConflict(path, command, (base, ours, theirs)))
            continue
        blob = _merge_changelog(reader, base, ours, theirs, "" if path in conflicts else merged)
        if not blob:
            conflicts[path] = None
        elif blob != merged:
            files[path] = PLAIN_FILE + blob
            conflicts.pop(path, None)
    changelogs = tuple(files)
    # The lock file's tool is covered by the approval of the set-up, which runs the same tool on the same files.
    if locks and (len(locks) < len(conflicts) or not reader.read_output_text("config", "sot-tui.setup").strip()):
        locks = []
    files |= {lock.path: PLAIN_FILE + lock.versions[1] for lock in locks}
    tree = tree_edits.replace_files_in_tree(reader, by_git.tree, files) if files else by_git.tree
    return MergedTree(tree, () if locks else tuple(conflicts), changelogs, tuple(locks))


def read_blobs(reader: GitReader, blobs: Sequence[str]) -> list[str]:
    """Return the text of each blob, and "" for an empty name. Raises UnreadableError."""
    names = list(filter(None, blobs))
    texts = {"": ""}
    rest = reader.read_output_bytes("cat-file", "--batch", stdin="\n".join(names).encode())
    for name in names:
        header, _, rest = rest.partition(b"\n")
        size = header.rpartition(b" ")[2]
        if not size.isdigit():
            raise UnreadableError(f"git does not have the file {name}")
        texts[name] = os.fsdecode(rest[: int(size)])
        rest = rest[int(size) + 1 :]
    return [texts[blob] for blob in blobs]


def _list_files(reader: GitReader, tree: str, paths: Sequence[str]) -> dict[str, str]:
    """Return the blob of each path that is a plain file. A script named `history` is none."""
    listing = reader.read_output_text("--literal-pathspecs", "ls-tree", "-z", "--full-tree", tree, "--", *paths)
    entries = (entry.partition("\t") for entry in listing.split("\0"))
    return {path: facts.removeprefix(PLAIN_FILE) for facts, _, path in entries if facts.startswith(PLAIN_FILE)}


def _leave_out_attributed_files(reader: GitReader, paths: Sequence[str]) -> list[str]:
    fields = reader.read_output_bytes("check-attr", "-z", "--stdin", "merge", stdin=runner.join_with_nul(paths))
    drivers = os.fsdecode(fields).split("\0")[2::3]
    return [path for path, driver in zip(paths, drivers, strict=True) if driver in {"unspecified", "set", "text"}]


def _merge_changelog(reader: GitReader, base: str, ours: str, theirs: str, by_git: str) -> str:
    """Return the blob of the merged changelog, or "" if it conflicts."""
    base_text, our_text, their_text, text_by_git = read_blobs(reader, (base, ours, theirs, by_git))
    if any("\0" in text for text in (base_text, our_text, their_text)):  # a binary file
        return by_git
    merged = changelog.merge_changelog(base_text, our_text, their_text, text_by_git if by_git else None)
    if merged is None:
        return ""
    return reader.read_output_bytes("hash-object", "-w", "--stdin", stdin=os.fsencode(merged)).decode().strip()
