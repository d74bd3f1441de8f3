"""Commands for reading an agent's changes, and for storing the user's review of them."""

from sot_tui.client.command import READS, USER_ONLY, WRITES, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.terminals import UsesCallerEnvironment
from sot_tui.git.reviews.values import DiffRange, ReviewComment, ReviewDiff, ReviewedVersion
from sot_tui.git.status import GitStatus


class RefreshGitStatus(Command[CommandOutcome], name="refresh_git_status", access=READS):
    """Refresh the git status of `folder` ahead of all other folders. Sent for the agent that the user has selected."""

    folder: str


class SavedCodeReview(ResultWithErrorField):
    """The user's comments and "viewed" marks in the code review of one folder."""

    comments: tuple[ReviewComment, ...] = ()
    seen: ReviewedVersion = ReviewedVersion()
    """The version of the files that the user last marked as reviewed."""
    viewed: tuple[str, ...] = ()
    """The fingerprints of the file changes that are marked as viewed."""
    error: str = ""
    """Why some or all comments could not be read."""


class LoadReview(Command[SavedCodeReview], name="load_review", access=READS):
    """Return the user's comments and "viewed" marks in a folder's code review."""

    folder: str


class DiffResult(ResultWithErrorField):
    """The result of `ReadDiff`: a folder's git status and the requested diff."""

    status: GitStatus = GitStatus()
    shown: ReviewedVersion = ReviewedVersion()
    """The version on the new side of the diff. Pass it to `MarkChangesReviewed` once the user has read the diff."""
    diff: ReviewDiff | None = None
    """None after a failure, or if the caller has this version already."""
    error: str = ""


class ReadDiff(Command[DiffResult], name="read_diff", access=READS):
    """Return the diff between a folder's working files and the earlier version that `range` selects."""

    folder: str
    range: DiffRange = DiffRange.SINCE_BASE
    seen: ReviewedVersion = ReviewedVersion()
    """The earlier version for the range `SINCE_SEEN`."""
    quick: bool = False
    """In a large repository, read only the files that are already known to have changed."""
    known_version: str = ""
    """The `status.version` of the diff that the caller has. If that is still current, it is not sent again."""


class FileLinesResult(ResultWithErrorField):
    """Consecutive lines of a file. Invalid bytes are escaped as lone surrogates."""

    lines: tuple[str, ...] = ()
    error: str = ""


class ReadFileLinesForDiff(Command[FileLinesResult], name="read_file_lines", access=READS):
    """Return a range of lines from one version of a file, identified by its git blob id, for the diff view."""

    folder: str
    blob: str
    """Git's id of the file's content."""
    start: int = 0
    """The index of the first line, counted from 0."""
    count: int = 0
    """0 means all up to the end of the file."""


class SaveReviewComment(Command[CommandOutcome], name="save_review_comment", access=WRITES):
    """Add or replace a review comment, or delete it if its text is empty."""

    folder: str
    comment: ReviewComment


class MarkChangesReviewed(Command[CommandOutcome], name="mark_changes_seen", access=WRITES):
    """Record which version of a folder's files the user has reviewed. `LoadReview` returns it as `seen`."""

    folder: str
    version: ReviewedVersion


class MarkFileViewed(Command[CommandOutcome], name="mark_file_viewed", access=WRITES):
    """Mark a changed file as viewed in a code review, or clear the mark. `fingerprint` identifies the file's change."""

    folder: str
    fingerprint: str
    viewed: bool = True


class RequestReview(
    UsesCallerEnvironment, Command[CommandOutcome], name="request_review", access=USER_ONLY, if_refused=""
):
    """Have Claude Code or Codex review a folder's changes. Its findings become draft comments.

    `if_refused` is empty so that a refusal gives only its reason, without the usual "nothing was written".
    """

    folder: str
    reviewer: str = ""
    """The agent's key; empty for one that did not write the work."""
    after_check: bool = False
    """Wait until the work has passed its check."""


class CancelReview(Command[CommandOutcome], name="cancel_review", access=USER_ONLY, if_refused=""):
    """Stop an agent's review of a folder, or withdraw the request for one."""

    folder: str
