"""Reads git patches in a form that can be compared between commits: without line numbers, and exact in all else.

`git patch-id` cannot do this. It ignores white space, and cannot tell that one patch includes or reverses another.
"""

from __future__ import annotations

import os
import re
from collections import Counter

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from sot_tui.work.timed_process import GitReader

_MAX_PATHSPECS = 1000
"""With more paths than this, whole commits are read, because a command line has a limited length."""
_EDITED_LINES = re.compile(rb"(?m)(?:^ (.*)\n|^)((?:-.*\n(?:\\.*\n)?)*)((?:\+.*\n(?:\\.*\n)?)*)(?<=\n)(?= (.*)|)")


class Edit(NamedTuple):
    """A run of replaced lines, or a change of a file's mode, name or binary content."""

    removed: bytes
    added: bytes
    context: tuple[bytes, bytes] = (b"", b"")
    """The lines above and below. Had another branch changed these, git would have reported a conflict."""


class Patch:
    """The edits of one diff, by file. A file's key holds its name, or both names if it was renamed."""

    def __init__(self, text: bytes = b"") -> None:
        sections = re.split(rb"(?m)^diff --git ", text)[1:]
        self.files: dict[frozenset[bytes], Counter[Edit]] = {}
        for names, edits in map(_parse_file_section, sections):
            self.files.setdefault(names, Counter()).update(edits)  # a change of type has two sections

    def includes(self, other: Patch) -> bool:
        """Return whether this patch makes every edit of a patch that is not empty."""
        return bool(other.files) and all(
            edits <= self.files.get(names, Counter()) for names, edits in other.files.items()
        )

    def files_undone_by(self, later: Patch) -> list[frozenset[bytes]]:
        """Return the files in which `later` reverses every edit of this patch."""
        return [
            names
            for names, edits in self.files.items()
            if Counter((_sort_lines(edit.added), _sort_lines(edit.removed)) for edit in edits.elements())
            <= Counter(
                (_sort_lines(edit.removed), _sort_lines(edit.added))
                for edit in later.files.get(names, Counter()).elements()
            )
        ]


def _sort_lines(text: bytes) -> bytes:
    """Normalize an edit, because git can place its borders differently where lines repeat."""
    return b"\n".join(sorted(text.split(b"\n")))


def _parse_file_section(section: bytes) -> tuple[frozenset[bytes], list[Edit]]:
    header, _, hunks = section.partition(b"\n@@")

    def field(pattern: bytes) -> bytes:
        match = re.search(rb"(?m)^" + pattern, header)
        return match[1].strip(b'"') if match else b""

    both_names = header.partition(b"\n")[0]
    old_name, new_name = field(rb"rename from (.*)"), field(rb"rename to (.*)")
    names = {old_name, new_name} if old_name else {both_names[len(both_names) // 2 + 1 :].strip(b'"')[2:]}
    edits = [
        Edit(old_name, new_name),
        Edit(field(rb"(?:old|deleted file) mode (.*)"), field(rb"(?:new|new file) mode (.*)")),
    ]
    if not hunks:
        edits.append(Edit(field(rb"index (\w+)"), field(rb"index \w+\.\.(\w+)")))
    edits += [
        Edit(re.sub(rb"(?m)^-", b" ", removed), re.sub(rb"(?m)^\+", b" ", added), (above, below))
        for above, removed, added, below in _EDITED_LINES.findall(hunks)
        if removed or added
    ]
    return frozenset(names), [edit for edit in edits if edit.removed or edit.added]


def read_patches(reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str] = ()) -> list[Patch]:
    """Return the patch for each pair of an old and a new commit id. An empty old id means the new one's parent."""
    return [Patch(text) for text in _diff_ranges(reader, ranges, paths, "-p", "-U1", "-M", "--full-index")]


def read_patch(reader: GitReader, old: str, new: str, paths: Collection[str] = ()) -> Patch:
    return read_patches(reader, [(old, new)], paths)[0]


def read_changed_paths(
    reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str] = ()
) -> list[set[str]]:
    """Like `read_patches`, but return only the changed paths, which needs no file contents."""
    listings = _diff_ranges(reader, ranges, paths, "--name-only", "--no-renames", "-z")
    return [set(os.fsdecode(listing).lstrip("\0\n").split("\0")[:-1]) for listing in listings]


def read_renamed_files(reader: GitReader, old: str, new: str) -> list[frozenset[bytes]]:
    """Return both names of each file that was renamed between two commits."""
    return list(Patch(_diff_ranges(reader, [(old, new)], (), "-p", "-U0", "-M", "--diff-filter=R")[0]).files)


def pathspecs(paths: Collection[str]) -> list[str]:
    """Return the arguments that limit a git command to `paths`, or none if there are too many."""
    return [f":(top,literal){path}" for path in sorted(paths)] if len(paths) <= _MAX_PATHSPECS else []


def _diff_ranges(
    reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str], *options: str
) -> list[bytes]:
    if not ranges:
        return []
    separator = f"~{os.urandom(12).hex()}\n"  # git copies an input line that names no commit to its output
    lines = "".join(f"{f'{new} {old}'.strip()}\n{separator}" for old, new in ranges)
    # Git keeps a commit's substituted parent for the rest of its run, so a commit must not appear twice in `ranges`.
    output = reader.output_bytes(
        *("diff-tree", "--stdin", "-r", "--root", "--no-commit-id", "--ignore-submodules=none", *options),
        *("--", *pathspecs(paths)),
        stdin=lines.encode(),
    )
    return output.split(separator.encode())[:-1]
