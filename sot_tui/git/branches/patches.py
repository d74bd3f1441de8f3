"""Reads git patches in a form that can be compared between commits: line numbers are dropped, and all else is kept.

`git patch-id` cannot do this. It ignores white space, and cannot tell that one patch includes or reverses another.

For example, these hunks of one file have the same `PatchChange`:

    @@ -1,3 +1,3 @@      @@ -41,3 +41,3 @@
     [shop]               [shop]
    -tax = 7             -tax = 7
    +tax = 9             +tax = 9
     open = true          open = true

The same replacement between other lines is a different edit.
"""

import os
import re
from collections import Counter
from collections.abc import Collection, Sequence
from functools import partial

from sot_tui.base.records import Record
lazy from sot_tui.git.runner import GitReader

_MAX_PATHSPECS = 1000
"""With more paths than this, whole commits are read, because a command line has a limited length."""
# Its groups are the line above, the removed lines, the added lines and the line below.
_EDITED_LINES = re.compile(rb"(?m)(?:^ (.*)\n|^)((?:-.*\n(?:\\.*\n)?)*)((?:\+.*\n(?:\\.*\n)?)*)(?<=\n)(?= (.*)|)")


class PatchChange(Record):
    """One change in a patch: adjacent lines that were replaced, or a new file mode, name or binary content."""

    removed: bytes
    added: bytes
    context: tuple[bytes, bytes] = (b"", b"")
    """The lines above and below. Had another branch changed these, git would have reported a conflict."""


class Patch:
    """The edits of one diff, by file. A file's key holds its name, or both names if it was renamed.

    A file's edits are parsed only when they are compared, because most comparisons fail at the first file.
    """

    def __init__(self, text: bytes) -> None:
        self.files: dict[frozenset[bytes], list[bytes]] = {}
        """Each file's part of the diff. A change of its type has two."""
        for section in (b"\n" + text).split(b"\ndiff --git ")[1:]:
            self.files.setdefault(_parse_file_names(section), []).append(section.removesuffix(b"\n") + b"\n")

    def includes_all_edits_of(self, other: Patch) -> bool:
        """Return whether this patch makes every edit that `other` makes. False if `other` is empty."""
        return bool(other.files) and all(
            sections == self.files.get(names) or Counter(other.list_edits(names)) <= Counter(self.list_edits(names))
            for names, sections in other.files.items()
        )

    def shares_edit_with(self, other: Patch, *, unless_in: Patch) -> bool:
        """Return whether this patch and `other` make the same edit, and `unless_in` does not."""
        return any(
            set(self.list_edits(names)).intersection(other.list_edits(names)).difference(unless_in.list_edits(names))
            for names in self.files.keys() & other.files.keys()
        )

    def list_files_reverted_by(self, later: Patch) -> list[frozenset[bytes]]:
        """Return the files in which `later` reverses every edit of this patch."""
        return [
            names
            for names in self.files.keys() & later.files.keys()
            if Counter((_sort_lines(edit.added), _sort_lines(edit.removed)) for edit in self.list_edits(names))
            <= Counter((_sort_lines(edit.removed), _sort_lines(edit.added)) for edit in later.list_edits(names))
        ]

    def list_edits(self, names: frozenset[bytes]) -> list[PatchChange]:
        return [edit for section in self.files.get(names, ()) for edit in _parse_edits(section)]


def _sort_lines(text: bytes) -> bytes:
    """Sort an edit's lines, so that two edits with the same lines compare equal in any order.

    Where lines repeat, git can show the same change with its lines in a different order.
    """
    return b"\n".join(sorted(text.split(b"\n")))


def _find_header_field(header: bytes, pattern: bytes) -> bytes:
    match = re.search(rb"\n" + pattern, header)
    return match[1].strip(b'"') if match else b""


def _parse_file_names(section: bytes) -> frozenset[bytes]:
    header = section.partition(b"\n@@")[0]
    old_name = _find_header_field(header, rb"rename from (.*)")
    if old_name:
        return frozenset((old_name, _find_header_field(header, rb"rename to (.*)")))
    both_names = header.partition(b"\n")[0]  # `a/NAME b/NAME`, each perhaps in quotes
    return frozenset((both_names[len(both_names) // 2 + 1 :].strip(b'"')[2:],))


def _parse_edits(section: bytes) -> list[PatchChange]:
    header, _, hunks = section.partition(b"\n@@")
    field = partial(_find_header_field, header)
    edits = [
        PatchChange(field(rb"rename from (.*)"), field(rb"rename to (.*)")),
        PatchChange(field(rb"(?:old|deleted file) mode (.*)"), field(rb"(?:new|new file) mode (.*)")),
    ]
    if not hunks:
        # A binary file has no hunks, so its blob ids stand for its content.
        edits.append(PatchChange(field(rb"index (\w+)"), field(rb"index \w+\.\.(\w+)")))
    edits += [
        # The signs are replaced with spaces, so that removed lines can be compared with added ones.
        PatchChange(
            (b"\n" + removed).replace(b"\n-", b"\n ")[1:], (b"\n" + added).replace(b"\n+", b"\n ")[1:], (above, below)
        )
        for above, removed, added, below in _EDITED_LINES.findall(hunks)
        if removed or added
    ]
    return [edit for edit in edits if edit.removed or edit.added]


def read_patches(reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str] = ()) -> list[Patch]:
    """Return the patch for each (old, new) pair of commit ids. An empty old id means the new commit's parent."""
    return [Patch(text) for text in _diff_commit_ranges(reader, ranges, paths, "-p", "-U1", "-M", "--full-index")]


def read_patch(reader: GitReader, old: str, new: str, paths: Collection[str] = ()) -> Patch:
    return read_patches(reader, [(old, new)], paths)[0]


def read_changed_paths(
    reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str] = ()
) -> list[set[str]]:
    """Like `read_patches`, but return only the changed paths, which needs no file contents."""
    listings = _diff_commit_ranges(reader, ranges, paths, "--name-only", "--no-renames", "-z")
    return [set(os.fsdecode(listing).lstrip("\0\n").split("\0")[:-1]) for listing in listings]


def read_renamed_files(reader: GitReader, old: str, new: str) -> list[frozenset[bytes]]:
    """Return both names of each file that was renamed between two commits."""
    return list(Patch(_diff_commit_ranges(reader, [(old, new)], (), "-p", "-U0", "-M", "--diff-filter=R")[0]).files)


def build_pathspec_args(paths: Collection[str]) -> list[str]:
    """Return the arguments that limit a git command to `paths`. With too many paths, return no arguments."""
    return [f":(top,literal){path}" for path in sorted(paths)] if len(paths) <= _MAX_PATHSPECS else []


def _diff_commit_ranges(
    reader: GitReader, ranges: Sequence[tuple[str, str]], paths: Collection[str], *options: str
) -> list[bytes]:
    """Return the output of `git diff-tree` for each (old, new) pair, using a single git process for all."""
    if not ranges:
        return []
    separator = f"~{os.urandom(12).hex()}\n"  # git copies an input line that names no commit to its output
    lines = "".join(f"{f'{new} {old}'.strip()}\n{separator}" for old, new in ranges)
    # Git keeps a commit's substituted parent for the rest of its run, so a commit must not appear twice in `ranges`.
    command = ("diff-tree", "--stdin", "-r", "--root", "--no-commit-id", "--ignore-submodules=none")
    output = reader.read_output_bytes(*command, *options, "--", *build_pathspec_args(paths), stdin=lines.encode())
    return output.split(separator.encode())[:-1]
