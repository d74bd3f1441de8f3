"""Data types for the git status of an agent's folder, shared by the code that runs git and the display code."""

from sot_tui.base.records import Record

NO_BASE = "no base"
"""The note for a checkout that has neither a base branch nor an upstream."""
UNDER_WAY = " under way"
"""Ends the note about an unfinished git operation, such as `rebase under way`."""


class ChangedFile(Record):
    """One changed file in a checkout."""

    path: str
    status: str
    note: str = ""
    """A label for anything but a plain text change, such as `binary` or `submodule`."""
    added: int | None = None
    removed: int | None = None
    old_path: str = ""
    blobs: tuple[str, str] = ("", "")
    """Git's ids of the content before and after. All zeros if the file does not exist on that side."""


class ChangedFileAndLineCounts(Record):
    """How many files have changed, and how many lines were added and removed in them."""

    files: int = 0
    added: int = 0
    removed: int = 0


class PredictedConflict(Record):
    """A conflict that would occur if the changes in a checkout were merged with another branch."""

    branch: str
    is_base: bool
    """Whether `branch` is the checkout's base branch. Otherwise it is another agent's."""
    paths: tuple[str, ...]
    """The first few conflicting files."""
    file_count: int


class GitStatus(Record):
    """A summary of one folder's git state, small enough to send to every dashboard. None means unknown."""

    at: float = 0.0
    """When git was read, by the clock of the folder's machine."""
    top: str = ""
    """The checkout's top folder; empty outside a repository."""
    common: str = ""
    """The git folder that all worktrees of the repository share."""
    branch: str = ""
    head: str = ""
    base: str = ""
    """The branch that the work is compared with: its base, or else its upstream."""
    can_merge: bool = False
    """Whether there is work that the base branch lacks or, in a main checkout without one, work to commit."""
    ahead: int | None = None
    behind: int | None = None
    clean: bool | None = None
    notes: tuple[str, ...] = ()
    """Short labels for anything unusual, such as `detached`."""
    totals: ChangedFileAndLineCounts | None = None
    largest_files: tuple[ChangedFile, ...] = ()
    version: str = ""
    """A hash that changes whenever the folder's diff does."""
    conflicts: tuple[PredictedConflict, ...] = ()
    conflicts_error: str = ""
    """Why conflicts could not be predicted."""
    is_merged: bool = False
    """Whether the branch has work of its own, and its base holds all of it."""
    earlier_files: int = 0
    """How many changed files are not counted, because they are as they were before the agent started."""
    work: str = ""
    """Like `contents`, but of the commit if nothing is uncommitted. A script may pass it to `accept_task`."""
    contents: str = ""
    """A hash of the working files alone. Unlike `version`, it stays when they are committed or their base lands."""
    has_files_to_commit: bool = False
    """Whether this is a main checkout with uncommitted files that the user has not left out."""

    @property
    def work_version(self) -> str:
        """What an acceptance is about."""
        return self.contents

    @property
    def unfinished_operation(self) -> str | None:
        """The note about a merge or a rebase that is under way in a linked worktree."""
        if self.common == f"{self.top}/.git":  # there it is the user's own
            return None
        return next((note for note in self.notes if note.endswith(UNDER_WAY)), None)

    @property
    def base_conflicts(self) -> tuple[str, ...]:
        """The first few files in which the work is known to conflict with its base."""
        return next((conflict.paths for conflict in self.conflicts if conflict.is_base), ())

    def has_work_version(self, version: str) -> bool:
        """Return whether these are the files that `version` names, by either of their hashes."""
        return bool(version) and version in {self.work_version, self.work}


def sum_changed_files_and_lines(files: tuple[ChangedFile, ...]) -> ChangedFileAndLineCounts:
    """Count changed files and their added and removed lines. Files with unknown line counts add no lines."""
    return ChangedFileAndLineCounts(
        len(files), sum(file.added or 0 for file in files), sum(file.removed or 0 for file in files)
    )
