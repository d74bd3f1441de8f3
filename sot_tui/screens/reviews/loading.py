"""Fetches diffs and file contents from the engine of an agent's machine, and parses them for display."""

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.engine.client import DiffResult, EngineClient, ReadDiff, ReadFileLinesForDiff
from sot_tui.git.diff import DiffLine, parse_patches
from sot_tui.git.reviews.values import DiffRange, ReviewDiff, ReviewedVersion
from sot_tui.git.status import GitStatus
from sot_tui.screens.reviews.threads import run_in_daemon_thread
lazy from sot_tui.git.decisions.values import Decision


class LoadedDiff(Record):
    """A diff that is ready to be displayed, with the git status that it belongs to."""

    status: GitStatus
    version: ReviewedVersion
    """Empty unless the diff could be read."""
    diff: ReviewDiff
    rows: dict[str, list[DiffLine]]
    """The parsed lines of each file, by path."""


def make_empty_diff_with_note(note: str, status: GitStatus | None = None) -> LoadedDiff:
    """Return an empty diff with a note that says why there is nothing to show."""
    return LoadedDiff(status or GitStatus(), ReviewedVersion(), ReviewDiff(note=note), {})


def _find_accepted_version(decision: Decision | None) -> ReviewedVersion | None:
    work = decision.work if decision and decision.accepted_version else None
    return ReviewedVersion(work.tree, work.fork, work.branch) if work and work.tree and work.fork else None


class DiffLoader:
    """Loads the diffs of one folder through an engine, which may be on another machine."""

    def __init__(self, client: EngineClient, folder: str, decision: Decision | None = None) -> None:
        self._client = client
        self.folder = folder
        self.range = DiffRange.SINCE_SEEN
        self.seen = ReviewedVersion()
        """What the user had seen before this screen was opened."""
        self.accepted = _find_accepted_version(decision)
        self.first_paths: set[str] = set()
        """The files that come before the others."""

    @property
    def baseline(self) -> ReviewedVersion:
        """What the first tab compares with. A change to accepted work stays there until it is accepted too."""
        return self.accepted or self.seen

    async def load_diff(self, *, quick: bool = False, current: LoadedDiff | None = None) -> LoadedDiff:
        """Load the diff for the selected tab. If `current` is still up to date, its parsed lines are reused.

        Raises UnreadableError if the engine does not answer. If git fails, return an empty diff with the error as its
        note.
        """
        known_version = current.status.version if current and current.version.tree else ""
        result = await self._client.run_command(ReadDiff(self.folder, self.range, self.baseline, quick, known_version))
        # A status without a time was never read.
        if not result.status.at:
            raise UnreadableError(result.error)
        # The review opens on this tab, so it should not be empty while there is older work to read.
        if result.diff and not result.diff.files and self.range is DiffRange.SINCE_SEEN:
            result = await self._read_older_changes(result)
        if result.diff is not None:
            files = sorted(result.diff.files, key=lambda entry: entry.file.path not in self.first_paths)
            ordered = result.diff.replace(files=tuple(files))
            return LoadedDiff(result.status, result.shown, ordered, await run_in_daemon_thread(_parse_diff, ordered))
        # The engine sends no diff if the version that we named is still the current one.
        if current and not result.error:
            return current.replace(status=result.status, version=result.shown)
        return make_empty_diff_with_note(f"{self.folder}: {result.error}", result.status)

    async def _read_older_changes(self, empty: DiffResult) -> DiffResult:
        """Return the changes that are not new, with a note that says so, or `empty` if there are none."""
        if empty.status.totals and empty.status.totals.files:
            diff_range = DiffRange.SINCE_BASE
            news = "Its own change is as you accepted it" if self.accepted else "No new changes since you last looked"
            note = f"{news}. Showing all changes"
        elif empty.status.earlier_files:
            diff_range = DiffRange.UNCOMMITTED
            note = "These changes were there before the agent started"
        else:
            return empty
        older = await self._client.run_command(ReadDiff(self.folder, diff_range, self.baseline, quick=True))
        if not older.diff:
            return empty
        if older.status.version != empty.status.version:
            note = ""  # the files changed between the two reads, so the note may no longer be true
        return older.replace(diff=older.diff.replace(note=note))

    async def load_file_lines(self, blob: str, start: int, count: int) -> tuple[str, ...]:
        """Return `count` lines of a file from index `start`, or all the rest for 0. Raises UnreadableError."""
        result = await self._client.run_command(ReadFileLinesForDiff(self.folder, blob, start, count))
        if result.error:
            raise UnreadableError(result.error)
        return result.lines


def _parse_diff(review_diff: ReviewDiff) -> dict[str, list[DiffLine]]:
    return {entry.file.path: parse_patches(entry.file, entry.patches) for entry in review_diff.files}
