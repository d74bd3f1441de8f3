"""Decides which diff the review shows, and when it is read again.

A diff is marked as seen only if the user opened or reloaded it, not after an automatic refresh. Refreshing is suspended
while the user writes a comment or selects a range.
"""

import asyncio

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import LoadReview
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.git.reviews.values import DiffRange
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.reviews.comments import move_comments_with_their_lines
from sot_tui.screens.reviews.loading import DiffLoader, LoadedDiff, make_empty_diff_with_note
lazy from sot_tui.screens.reviews.comment_actions import CommentActions
lazy from sot_tui.screens.reviews.folding import DiffFolding
lazy from sot_tui.screens.reviews.read_ahead import TaskReading


class DiffReloader(ActionGroup):
    """Loads the review's diff and keeps it up to date.

    Loading begins in the constructor, so that git runs while the screen is built. `shown` is the diff on the screen.
    """

    def __init__(
        self,
        screen: BaseScreen[None],
        reading: TaskReading,
        loader: DiffLoader,
        commenting: CommentActions,
        folding: DiffFolding,
    ) -> None:
        super().__init__(screen)
        self._key = reading.key
        self._reading = reading
        self._folder = loader.folder
        self._loader = loader
        self._folding = folding
        self._commenting = commenting
        self._comments = commenting.comments
        self._view = commenting.diff
        self.shown = make_empty_diff_with_note("Reading the changes …")
        self._lock = asyncio.Lock()
        self._reload_count = 0
        self._failed_at_version = ""
        """The version whose automatic reload failed. It is not tried again unasked."""
        self.requested = asyncio.Event()
        self.initial_load = asyncio.create_task(self._load_initial_diff())

    @property
    def _is_user_busy(self) -> bool:
        return bool(self._commenting.editor.editing_id or self._view.range_from)

    def stop(self) -> None:
        """Take the diff off the screen for good."""
        self._folder = ""
        self.show_diff(make_empty_diff_with_note(""))

    def follow_git_status(self) -> None:
        """Reload if the agent has made new changes."""
        status = self.machine_state.fleet.git.get(self._folder)
        shown = self.shown.status
        # A newer status of the same version only refreshes the header. Another version is reloaded, unless loading it
        # has failed before.
        if status and status.at >= shown.at and not (self._is_user_busy or self._lock.locked()):
            if status.version == shown.version:
                self.shown = self.shown.replace(status=status)
            elif status.at > shown.at and status.version != self._failed_at_version:
                self.action_reload(by_user=False)

    async def _load_initial_diff(self) -> LoadedDiff:
        """Load the review comments and the first diff.

        In a large repository this diff covers only the files already known to have changed. A later load finds the
        rest.
        """
        if not self._folder:  # a task that has not started
            self.requested.set()
            return make_empty_diff_with_note("")
        await self._load_review()
        self.mark_untested_changes()
        # Findings and untested changes refer to all of the work, not only to what is new. But they must not bury what
        # has changed since the user accepted it.
        has_concerns = bool(self._commenting.findings.undecided_ids or self._view.untested)
        if has_concerns and not self._loader.accepted:
            self._loader.range = DiffRange.SINCE_BASE
        self.requested.set()
        # Comments may have to follow their lines, and untested changes decide the order of the files.
        if not (self._comments.by_id or self._view.untested):
            read_ahead = self._reading.find_diff(self._loader.range, self._loader.baseline)
            if read_ahead:
                return read_ahead
        try:
            return await self._load_diff(quick=True)
        except UnreadableError as error:
            return make_empty_diff_with_note(
                f"The changes could not be read: {error.message}. Press "
                f"{key_label_for('reload', KeyContext.CHANGES)} to try again"
            )

    def mark_untested_changes(self) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        check = get_current_check(line.agent, self.machine_state.now()) if line else None
        untested = check.evidence.untested if check else ()
        if untested != self._view.untested:
            self._view.untested = untested
            self._loader.first_paths = {hunk.path for hunk in untested}
            self._view.repaint()

    async def _load_diff(self, *, quick: bool = False, current: LoadedDiff | None = None) -> LoadedDiff:
        loaded = await self._loader.load_diff(quick=quick, current=current)
        # Moving a comment saves it, which a read-only window cannot do.
        if self.machine_state.fleet.is_host:
            await move_comments_with_their_lines(self._comments, loaded, self._loader)
        return loaded

    async def _load_review(self) -> None:
        """Load the saved review comments and viewed-file marks, keeping any that the user added while they loaded."""
        review = await self.machine_state.client.run_command(LoadReview(self._folder))
        self._comments.merge_stored(review.comments)
        self._comments.viewed |= set(review.viewed)
        self._loader.seen = review.seen
        self.machine_state.show_error(f"Comments could not be read: {review.error}" if review.error else "")

    @in_worker("findings")
    async def load_findings(self) -> None:
        # This screen has since marked its diff as seen, but "since I last looked" must keep its starting point.
        seen = self._loader.seen
        await self._load_review()
        self._loader.seen = seen
        self._commenting.redraw()

    @in_worker("changes")
    async def action_reload(self, *, by_user: bool = True) -> None:
        """Reload the changes from git. If several reloads are waiting, only the last one runs."""
        if not self._folder:
            return
        self._reload_count += 1
        request = self._reload_count
        async with self._lock:
            if request != self._reload_count:
                return
            if not self.shown.status.at:
                await self._load_review()
            try:
                loaded = await self._load_diff(current=self.shown)
            except UnreadableError as error:  # keep what is shown
                status = self.machine_state.fleet.git.get(self._folder)
                self._failed_at_version = status.version if status else ""
                self.machine_state.show_error(f"The changes could not be read: {error.message}")
                return
            if not self._folder:  # stopped meanwhile
                return
            # The loader reuses the parsed rows if the diff has not changed.
            if loaded.rows is self.shown.rows:
                self.shown = loaded
                self.mark_shown_diff_seen(by_user=by_user)
            elif not self._is_user_busy:
                self.show_diff(loaded, by_user=by_user)
        self._screen.refresh_from_agent_snapshot()

    @in_worker(OPENING)
    async def action_next_view(self, number: str = "") -> None:
        """Switch to the next diff tab (such as uncommitted changes), or to the tab with the given number."""
        async with self._lock:
            previous = self._loader.range
            ranges = list(DiffRange)
            index = int(number) - 1 if number else ranges.index(previous) + 1
            self._loader.range = ranges[index % len(ranges)]
            try:
                self.show_diff(await self._load_diff(quick=True))
            except UnreadableError as error:
                self._loader.range = previous
                self.machine_state.show_error(f"The changes could not be read: {error.message}")

    def show_diff(self, loaded: LoadedDiff, *, by_user: bool = True) -> None:
        self._commenting.close_editor("back")
        self.shown = loaded
        self._folding.show_diff(loaded)
        self.mark_shown_diff_seen(by_user=by_user)
        self._screen.refresh_on_clock_tick()

    def mark_shown_diff_seen(self, *, by_user: bool = True) -> None:
        may_write = self.machine_state.fleet.is_host
        # The tab of uncommitted changes shows only a part of the work, so it does not count as seeing it.
        if by_user and may_write and self.shown.version.tree and self._loader.range is not DiffRange.UNCOMMITTED:
            self._comments.mark_diff_version_seen(self.shown.version)
