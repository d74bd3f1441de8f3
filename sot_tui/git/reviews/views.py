"""Builds the three diffs of a code review: since the user last looked, since the base, and not committed.

If the agent has merged or rebased since the user last looked, the first diff would include the base branch's new
changes. To avoid that, the version that the user saw is merged with the newer base before comparing. The diff then
shows only the agent's own changes, including anything that it dropped while resolving a conflict.
"""

import os
from collections.abc import Sequence

from sot_tui.base.errors import UnreadableError
from sot_tui.base.text import short_hash
from sot_tui.git import changes, diff, tree_edits
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.checks.changed_tests import is_test_path
from sot_tui.git.conflicts.changelog import is_changelog
from sot_tui.git.reviews.values import DiffRange, FileDiff, ReviewDiff, ReviewedVersion
from sot_tui.git.runner import GitReader, GitUsageError, join_with_nul
lazy from sot_tui.git.status import ChangedFile

LOCK_FILE = "lock file"
GENERATED = "generated"
_LOCK_NAMES = frozenset(
    {"package-lock.json", "npm-shrinkwrap.json", "pnpm-lock.yaml", "packages.lock.json", "go.sum", "go.work.sum",
     "Package.resolved", "Manifest.toml", ".terraform.lock.hcl", "conda-lock.yml", "pylock.toml"}
)  # fmt: skip
_LOCK_SUFFIXES = (".lock", ".lockb", ".lockfile")
_GENERATED_SUFFIXES = (
    ".min.js", ".min.css", ".js.map", ".css.map", ".pb.go", ".pb.cc", ".pb.h", "_pb2.py", "_pb2.pyi", "_pb2_grpc.py",
    ".g.dart", ".freezed.dart", ".designer.cs", ".Designer.cs",
)  # fmt: skip
_DOCUMENTATION_FOLDERS = ("docs/", "doc/")
_DOCUMENTATION_SUFFIXES = (".md", ".mdx", ".markdown", ".rst", ".adoc")
_ATTRIBUTES = ("linguist-generated", "gitlab-generated")
"""The attributes by which GitHub and GitLab fold a file's diff."""


def build_review_diff(
    reader: GitReader, snapshot: GitSnapshot, diff_range: DiffRange, seen: ReviewedVersion
) -> ReviewDiff:
    """Build the diff for a code review: the files in `snapshot` against the version that `diff_range` selects.

    Raises UnreadableError if git fails.
    """
    if snapshot.files is None:
        raise UnreadableError(snapshot.notes[-1])
    result = _build_diff_for_range(reader, snapshot, diff_range, seen)
    generated = classify_generated_files(reader, [entry.file.path for entry in result.files])
    since_base = {file.path: file for file in snapshot.files}
    files = (
        entry.replace(
            fingerprint=_fingerprint_file_change(since_base.get(entry.file.path, entry.file)),
            generated="" if entry.had_conflict else generated.get(entry.file.path, ""),
        )
        for entry in result.files
    )
    return result.replace(files=tuple(sorted(files, key=_rank_for_reading)))


def _rank_for_reading(entry: FileDiff) -> tuple[bool, ...]:
    """Return a sort key that puts source first, then tests, documentation and changelogs, and generated files last."""
    path = entry.file.path
    is_documentation = path.startswith(_DOCUMENTATION_FOLDERS) or path.lower().endswith(_DOCUMENTATION_SUFFIXES)
    return bool(entry.generated), is_changelog(path), is_documentation, is_test_path(path)


def _fingerprint_file_change(file: ChangedFile) -> str:
    """Return a hash of a file's old and new versions, or "" if its contents were not read.

    The old version is included because the diff can change while the agent's file does not, for example when the base
    branch gains a fix that the agent's file lacks.
    """
    is_read = any(file.blobs) and file.note != "submodule"
    return short_hash(repr((file.path, file.old_path, file.note, file.blobs))) if is_read else ""


def _build_diff_for_range(
    reader: GitReader, snapshot: GitSnapshot, diff_range: DiffRange, seen: ReviewedVersion
) -> ReviewDiff:
    """Return the diff that was asked for, or the whole diff since the base if that one cannot be built."""
    note = ""
    head = snapshot.work_tree.head
    if diff_range is DiffRange.UNCOMMITTED and head:
        return ReviewDiff(_diff_snapshot_against_tree(reader, head, snapshot))
    was_seen = seen.branch == snapshot.work_tree.branch and seen.tree.isalnum() and seen.fork.isalnum()
    if diff_range is DiffRange.SINCE_SEEN and was_seen:
        try:
            if seen.fork != snapshot.fork and snapshot.work_tree.base:
                return _build_diff_excluding_base_changes(reader, snapshot, seen)
            return ReviewDiff(_diff_snapshot_against_tree(reader, seen.tree, snapshot), is_since_seen=True)
        except UnreadableError as error:
            note = "What you saw last is no longer stored. Showing all changes"
            if isinstance(error, GitUsageError):
                note = f"Showing all changes: to leave out what you saw before {snapshot.base} moved, {error.message}"
    return ReviewDiff(_attach_patches_to_files(reader, snapshot.fork, snapshot.tree, snapshot.files or ()), note)


def _build_diff_excluding_base_changes(reader: GitReader, snapshot: GitSnapshot, seen: ReviewedVersion) -> ReviewDiff:
    """Compare the files with what the user last saw, replayed on the newer base (see the module's docstring)."""
    expected = tree_edits.merge_trees(reader, seen.fork, snapshot.fork, seen.tree)
    by_path = {entry.file.path: entry for entry in _diff_snapshot_against_tree(reader, expected.tree, snapshot)}
    # Some conflicts leave one side's file as it is, such as a binary or a deleted one. If the agent kept that side,
    # the difference from the other side is what was dropped.
    for other_side in (snapshot.fork, seen.tree):
        missing = set(expected.conflicts) - by_path.keys()
        if missing:
            entries = _diff_snapshot_against_tree(reader, other_side, snapshot)
            by_path |= {entry.file.path: entry for entry in entries if entry.file.path in missing}
    base_label, seen_label = expected.marker_labels
    for path in by_path.keys() & expected.conflicts:
        file, patches = by_path[path].file, by_path[path].patches
        by_path[path] = FileDiff(
            file.replace(note=", ".join(filter(None, (file.note, "had a conflict")))),
            tuple(patch.replace(base_label, snapshot.base).replace(seen_label, "what you saw") for patch in patches),
            had_conflict=True,
        )
    note = f"Changes that came from {snapshot.base} are left out"
    if expected.conflicts:
        note = f"The work had a conflict with {snapshot.base}. Lines marked - were dropped or moved to resolve it"
    return ReviewDiff(tuple(by_path[path] for path in sorted(by_path, key=os.path.split)), note, is_since_seen=True)


def _diff_snapshot_against_tree(reader: GitReader, old: str, snapshot: GitSnapshot) -> tuple[FileDiff, ...]:
    return _attach_patches_to_files(
        reader, old, snapshot.tree, changes.diff_trees(reader, old, snapshot.tree, snapshot.omitted)
    )


def _attach_patches_to_files(
    reader: GitReader, old: str, new: str, files: tuple[ChangedFile, ...]
) -> tuple[FileDiff, ...]:
    patches = diff.read_patches(reader, old, new, files)
    return tuple(FileDiff(file, patches[file.path]) for file in files)


def classify_generated_files(reader: GitReader, paths: Sequence[str]) -> dict[str, str]:
    """Map each lock file or generated file among the paths to `LOCK_FILE` or `GENERATED`.

    `.gitattributes` takes priority over a file's name. Raises UnreadableError if git fails.
    """
    if not paths:
        return {}
    output = reader.read_output_bytes("check-attr", "-z", "--stdin", *_ATTRIBUTES, stdin=join_with_nul(paths))
    fields = os.fsdecode(output).split("\0")
    declared = {
        path: value not in {"unset", "false"}
        for path, value in zip(fields[::3], fields[2::3], strict=False)
        if value != "unspecified"
    }
    kinds = {}
    for path in paths:
        name = os.path.basename(path)
        kind = _classify_generated_file_by_name(name)
        if declared.get(path, bool(kind)) and name != ".gitattributes":  # it must not be able to hide its own change
            kinds[path] = kind or GENERATED
    return kinds


def _classify_generated_file_by_name(name: str) -> str:
    if name in _LOCK_NAMES or name.endswith(_LOCK_SUFFIXES):
        return LOCK_FILE
    return GENERATED if name.endswith(_GENERATED_SUFFIXES) else ""
