"""Serves code reviews to dashboards, and ends the review of a worktree that has been removed.

When a review ends this way, its unsent comments are saved as a message draft, so that the user can still send them.
"""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import RefusedError, UnreadableError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import (
    UNSENT_PROMPT,
    DiffResult,
    EventTopic,
    FileLinesResult,
    ReadDiff,
    ReadFileLinesForDiff,
    SavedCodeReview,
    SavedDraft,
)
from sot_tui.engine.core import SHUTDOWN_SECS, EngineCore
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.features import add_service
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.git import checkout
from sot_tui.git.reviews.comments import format_comments
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore, list_reviews_of_removed_worktrees
from sot_tui.git.reviews.values import ReviewedVersion
lazy from sot_tui.git.changes import GitSnapshot

SWEEP_SECS = 60.0
"""How often to look for reviews of removed worktrees, while a dashboard is open."""
_EXPIRY_INTERVAL_SECS = 86400
_SLOW_STATUS_SECS = 0.08
"""A repository in which `git status` takes longer counts as large."""


class ReviewService:
    """Reads diffs, and stores review comments and "viewed" marks, on behalf of all connected dashboards."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._git = core.get(GitStatusService)
        self._drafts = core.get(open_user_store)
        self._readers = {writes: ReviewDiffReader(core.environ, writes=writes) for writes in (False, True)}
        self._store_thread = GrowingThreadPool("reviews", 1)
        self._ending_lock = asyncio.Lock()
        """Keeps a comment from being saved while its review is turned into a draft and deleted."""

    async def close(self) -> None:
        """Let a write in progress finish, and remove the temporary git objects of read-only reviews."""
        with suppress(TimeoutError):
            async with asyncio.timeout(SHUTDOWN_SECS):
                for reader in self._readers.values():
                    await self._store_thread.run(reader.close)
        self._store_thread.close()

    @property
    def _can_save_reviews(self) -> bool:
        return self._core.fleet.is_host

    # -- diffs ---------------------------------------------------------------------------------------------------------

    async def read_diff(self, command: ReadDiff) -> DiffResult:
        """Return the requested diff of a folder's changes. Also updates the git status that dashboards show for it."""
        reader = self._readers[self._can_save_reviews]
        folder = command.folder
        last = self._git.snapshots.get(folder)
        snapshot: GitSnapshot | None = None
        # In a large repository, a quick diff reads only the files that the last snapshot listed.
        if command.quick and last and last.files and last.status_secs > _SLOW_STATUS_SECS:
            snapshot = await self._run_git(partial(reader.take_snapshot, folder, last))
        if snapshot is None or not snapshot.files:
            snapshot = await self._run_git(partial(reader.take_snapshot, folder))
            self._git.store_and_publish_git_status(folder, snapshot)
        status = snapshot.to_git_status_summary()
        shown = ReviewedVersion(snapshot.tree, snapshot.fork, status.branch)
        if snapshot.files is not None and status.version == command.known_version:
            return DiffResult(status, shown)
        try:
            diff = await self._run_git(partial(reader.build_diff, snapshot, command.range, command.seen))
        except RefusedError as error:
            return DiffResult(status, error=error.message)
        return DiffResult(status, shown, diff)

    async def read_file_lines(self, command: ReadFileLinesForDiff) -> FileLinesResult:
        reader = self._readers[self._can_save_reviews]
        last = self._git.snapshots.get(command.folder)

        def read_blob_line_range() -> FileLinesResult:
            work_tree = last.work_tree if last and last.work_tree.top else checkout.find_checkout(command.folder)
            lines = reader.read_blob_lines(work_tree, command.blob)
            start = max(0, command.start)
            end = start + command.count if command.count > 0 else None
            return FileLinesResult(tuple(lines[start:end]))

        return await self._run_git(read_blob_line_range)

    async def _run_git[T](self, function: Callable[[], T]) -> T:
        return await self._git.pool.run(_call_with_errors_as_refusals, function)

    # -- comments and marks --------------------------------------------------------------------------------------------

    async def load_review(self, folder: str) -> SavedCodeReview:
        """Return a folder's review comments and "viewed" marks.

        The result is empty if they belong to a removed worktree that had the same path.
        """
        store = ReviewStore(self._core.environ, folder)
        if await self._run_in_store_thread(store.is_worktree_removed):
            if self._can_save_reviews:
                await self._end_review(store)
            return SavedCodeReview()

        def load_stored_review() -> SavedCodeReview:
            comments, damaged_paths = store.load_comments()
            first_damaged = damaged_paths[0] if damaged_paths else ""
            return SavedCodeReview(
                comments, store.load_last_reviewed_version(), store.load_viewed_marks(), error=first_damaged
            )

        return await self._run_in_store_thread(load_stored_review)

    async def update_review(self, folder: str, update: Callable[[ReviewStore], None]) -> None:
        """Apply a change to a folder's stored review. Raises RefusedError if it cannot be written."""
        if not os.path.isabs(folder):
            raise RefusedError("a review's folder must be an absolute path")
        async with self._ending_lock:
            await self._run_in_store_thread(partial(update, ReviewStore(self._core.environ, folder)))

    async def _run_in_store_thread[T](self, function: Callable[[], T]) -> T:
        return await self._store_thread.run(partial(_call_with_errors_as_refusals, function))

    # -- removed worktrees ---------------------------------------------------------------------------------------------

    async def end_reviews_of_removed_worktrees(self, mark_healthy: Callable[[], None]) -> None:
        """While a dashboard is open, end reviews whose worktree is gone, until cancelled. Runs no git."""
        folder_vanished = asyncio.Event()
        expired_at = 0.0

        def notice_vanished_folder(_folder: str, snapshot: GitSnapshot) -> None:
            if not snapshot.work_tree.top:
                folder_vanished.set()

        stop_listening = self._git.subscribe_to_snapshots(notice_vanished_folder)
        try:
            while await self._git.watched.wait():
                folder_vanished.clear()
                for store in await self._run_git(partial(list_reviews_of_removed_worktrees, self._core.environ)):
                    await self._end_review(store)
                if self._core.home.clock.now() - expired_at > _EXPIRY_INTERVAL_SECS:
                    expired_at = self._core.home.clock.now()
                    await self._run_git(self._readers[True].remove_expired_objects)
                mark_healthy()
                await asyncio.sleep(1)  # many folders may vanish at once
                await wait_for_event(folder_vanished, SWEEP_SECS)
        finally:
            stop_listening()

    async def _end_review(self, store: ReviewStore) -> None:
        """Delete the review of a removed worktree, but only once its unsent comments are safe in a draft."""
        async with self._ending_lock:
            # This is checked again under the lock, since another caller may have ended the review meanwhile.
            if not await self._run_in_store_thread(store.is_worktree_removed):
                return
            stored = await self._run_in_store_thread(store.load_comments)
            unsent = [comment for comment in stored.comments if not (comment.sent or comment.is_undecided)]
            name = os.path.basename(store.folder)
            if unsent:
                slot = f"{UNSENT_PROMPT}review-{unsent[0].id}"
                draft = SavedDraft(slot, "", format_comments(unsent), f"Comments on {name}", "its worktree was removed")
                error = await self._core.run_in_thread("storage", self._drafts.save_draft, draft)
                if error:
                    raise RefusedError(f"the unsent comments on the earlier {name} could not be saved: {error}")
            await self._run_in_store_thread(store.delete_review)
        if unsent:
            comments = pluralize(len(unsent), "unsent comment is", "unsent comments are")
            notice = f"The worktree {name} was removed. {comments} now a draft; u in the list shows it"
            self._core.log_event(EventTopic.NOTICE, notice)


def _call_with_errors_as_refusals[T](function: Callable[[], T]) -> T:
    """Call a function, and raise a git or disk error as RefusedError, which becomes the command's failed result."""
    try:
        return function()
    except (UnreadableError, OSError) as error:
        raise RefusedError(describe_error(error)) from error


add_service(
    "reviews",
    lambda core, healthy: core.get(ReviewService).end_reviews_of_removed_worktrees(healthy),
    only_if=lambda core: core.options.reads_git,
)
