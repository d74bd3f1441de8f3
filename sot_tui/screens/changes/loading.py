"""Fetches diffs and file contents from the engine of an agent's machine, and parses them for display."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import Future
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from sot_tui.base.errors import UnreadableError
from sot_tui.base.git.status import GitStatus
from sot_tui.engine.client import DiffResult, EngineClient, ReadDiff, ReadFileLinesForDiff
from sot_tui.work import diff
from sot_tui.work.review.values import DiffRange, ReviewDiff, ReviewedVersion

if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")


class LoadedDiff(NamedTuple):
    """A diff that is ready to be displayed, with the git status that it belongs to."""

    status: GitStatus
    version: ReviewedVersion
    """Empty unless the diff could be read."""
    diff: ReviewDiff
    rows: dict[str, list[diff.DiffLine]]
    """The parsed lines of each file, by path."""


def make_empty_diff_with_note(note: str, status: GitStatus | None = None) -> LoadedDiff:
    """Return an empty diff with a note that says why there is nothing to show."""
    return LoadedDiff(status or GitStatus(), ReviewedVersion(), ReviewDiff(note=note), {})


class DiffLoader:
    """Loads the diffs of one folder through an engine, which may be on another machine."""

    def __init__(self, client: EngineClient, folder: str) -> None:
        self._client, self._folder = client, folder
        self.range = DiffRange.SINCE_SEEN
        self.seen = ReviewedVersion()
        """What the user had seen before this screen was opened."""
        self.first_paths: set[str] = set()
        """The files that come before the others."""

    async def load_diff(self, *, quick: bool = False, current: LoadedDiff | None = None) -> LoadedDiff:
        """Load the diff for the selected tab. If `current` is still up to date, its parsed lines are reused.

        Raises UnreadableError if the engine does not answer. If git fails, return an empty diff with the error as its
        note.
        """
        known_version = current.status.version if current and current.version.tree else ""
        result = await self._client.run_command(ReadDiff(self._folder, self.range, self.seen, quick, known_version))
        if not result.status.at:
            raise UnreadableError(result.fault)
        if result.diff and not result.diff.files and self.range is DiffRange.SINCE_SEEN:  # the review opens on this
            result = await self._read_older_changes(result)
        if result.diff is not None:
            files = sorted(result.diff.files, key=lambda entry: entry.file.path not in self.first_paths)
            ordered = result.diff._replace(files=tuple(files))
            return LoadedDiff(result.status, result.shown, ordered, await run_in_daemon_thread(_parse_diff, ordered))
        if current and not result.fault:
            return current._replace(status=result.status, version=result.shown)
        return make_empty_diff_with_note(f"{self._folder}: {result.fault}", result.status)

    async def _read_older_changes(self, empty: DiffResult) -> DiffResult:
        """Return the changes that are not new, with a note that says so, or `empty` if there are none."""
        if empty.status.totals and empty.status.totals.files:
            diff_range, note = DiffRange.SINCE_BASE, "Nothing has changed since you last looked, so this is everything"
        elif empty.status.earlier_files:
            diff_range, note = DiffRange.UNCOMMITTED, "These changes were there before the agent started"
        else:
            return empty
        older = await self._client.run_command(ReadDiff(self._folder, diff_range, self.seen, quick=True))
        is_same_version = older.status.version == empty.status.version
        return replace(older, diff=older.diff._replace(note=note * is_same_version)) if older.diff else empty

    async def load_file_lines(self, blob: str, start: int, count: int) -> tuple[str, ...]:
        """Return `count` lines of a file from index `start`, or all the rest for 0. Raises UnreadableError."""
        result = await self._client.run_command(ReadFileLinesForDiff(self._folder, blob, start, count))
        if result.fault:
            raise UnreadableError(result.fault)
        return result.lines


def _parse_diff(review_diff: ReviewDiff) -> dict[str, list[diff.DiffLine]]:
    return {entry.file.path: diff.parse_patches(entry.file, entry.patches) for entry in review_diff.files}


async def run_in_daemon_thread(function: Callable[..., T], *args: object) -> T:
    """Run a function in a daemon thread. Unlike `asyncio.to_thread`, this does not delay the dashboard's exit."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def call_and_resolve_future() -> None:
        try:
            future.set_result(function(*args))
        except Exception as error:  # noqa: BLE001  (re-raised in the awaiting caller)
            future.set_exception(error)

    threading.Thread(target=call_and_resolve_future, name="sot-diff", daemon=True).start()
    return await asyncio.wrap_future(future)
