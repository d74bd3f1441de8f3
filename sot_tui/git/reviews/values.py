"""The data types of a code review, which are sent between a dashboard and the engine that runs git."""

from enum import Enum

from sot_tui.base.records import Record
from sot_tui.git.status import ChangedFile


class DiffRange(Enum):
    """Which earlier version of a checkout its working files are compared with."""

    SINCE_SEEN = "since_seen"
    SINCE_BASE = "since_base"
    UNCOMMITTED = "uncommitted"


class ReviewComment(Record):
    """A review comment on a range of lines in a diff."""

    id: str = ""
    path: str = ""
    first: int = 0
    last: int = 0
    removed: bool = False
    """Whether all its lines were removed, in which case the numbers refer to the old file."""
    quote: str = ""
    """The commented lines, each prefixed with its diff sign."""
    text: str = ""
    draft: bool = True
    sent: str = ""
    """Identifies the prompt or message in which the comment was sent."""
    author: str = ""
    """The name of the reviewing agent that wrote it; empty for the user. Its draft is never sent."""
    severity: str = ""
    """Set for a finding, but not for a reviewer's summary."""
    edited: bool = False
    """Whether the user has changed a reviewer's text."""
    blob: str = ""
    """The version of the file that its line numbers refer to; empty if unknown."""

    @property
    def is_undecided(self) -> bool:
        """Whether a reviewer wrote it, and the user has neither kept nor edited it."""
        return bool(self.author) and self.draft and not self.edited

    @property
    def line_range(self) -> str:
        """The comment's line range for display, such as `lines 3-5`."""
        if not self.first:
            return "no line"
        span = f"line {self.first}" if self.first == self.last else f"lines {self.first}-{self.last}"
        return f"removed {span}" if self.removed else span

    @property
    def place(self) -> tuple[str, int, int, bool]:
        """The file, the lines and the side of the diff that it is about."""
        return (self.path, self.first, self.last, self.removed)


class ReviewedVersion(Record):
    """A version of a checkout that the user has looked at, or is looking at."""

    tree: str = ""
    fork: str = ""
    """The commit of the base branch on which that version was built."""
    branch: str = ""
    at: float = 0.0


class FileDiff(Record):
    """One changed file in a code review, with its patch."""

    file: ChangedFile
    patches: tuple[str, ...] = ()
    fingerprint: str = ""
    """Identifies this change of this file, for marking it as viewed. Empty if the file could not be read."""
    generated: str = ""
    """`lock file` or `generated` if the file is folded at first."""
    had_conflict: bool = False


class ReviewDiff(Record):
    """The changed files that one view of a code review shows."""

    files: tuple[FileDiff, ...] = ()
    note: str = ""
    is_since_seen: bool = False
    """Whether it leaves out what the user has seen before."""
