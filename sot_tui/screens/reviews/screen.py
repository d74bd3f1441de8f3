"""The screen for reviewing one agent's work: its files on the left, and its page and diff on the right."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from time import monotonic

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import TextArea
from textual.worker import get_current_worker
lazy from textual.app import ComposeResult
lazy from textual.events import ScreenResume

from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import PromptTarget
from sot_tui.fleet.queries.branch_titles import name_tasks_in
from sot_tui.fleet.status.reviews import DONE
from sot_tui.git import diff
from sot_tui.git.reviews.values import DiffRange
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM, OPENING, WIDE_FROM, BaseScreen
from sot_tui.screens.list import accepted
from sot_tui.screens.merges.opening import open_merge_dialog
from sot_tui.screens.results.page import lay_out_page, lay_out_page_for_screen
from sot_tui.screens.reviews import editor_command, header
from sot_tui.screens.reviews.availability import ReviewAvailability
from sot_tui.screens.reviews.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.reviews.file_list import ChangedFileList
from sot_tui.screens.reviews.navigation import DiffSearchBar
from sot_tui.screens.reviews.open_task import OpenTask, ReviewSurface
from sot_tui.screens.reviews.read_ahead import TaskReading
from sot_tui.screens.reviews.review_request import request_or_cancel_review
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.reviews.review_pass import ReviewPass
lazy from sot_tui.screens.window_state import MachineState

_PAGE_MARGIN_CELLS = 3
_WIDE_SIDEBAR_CELLS = 32
_MEDIUM_SIDEBAR_CELLS = 25
_SIDEBAR_BORDER_CELLS = 1
_PADDING_CELLS = 2
"""A header's left and right padding together. This and the sidebar's sizes repeat `screen.tcss`."""
_TAB_GAP_CELLS = 3
_SLOW_PAGE_SECS = 2.0
"""If a page takes longer to load, a key that was pressed meanwhile may be impatience, and accepts nothing."""
_FIRST_PAINT_WAIT_SECS = 0.15
"""How long painting waits for a task's page and diff, so that an empty screen is not shown first."""
_REQUEST_WAIT_SECS = 0.02


class ChangesScreen(BaseScreen[None]):
    """Shows one agent's page and diff. It goes on to the next task; after the last, it sums up the round.

    The "page" is the summary above the diff, shown for a task that has a result or waits for a decision. The "round"
    (`ReviewPass`) is the series of tasks that wait for a decision. Most actions belong to the parts of `open_task`,
    which `get_action_owner` lists. All tasks are shown in the same widgets, because building those is slow.
    """

    KEY_CONTEXT = KeyContext.CHANGES
    HIDES_UNAVAILABLE_KEYS = True
    BLANK = True
    AUTO_FOCUS = "#diff"

    def __init__(self, machine_state: MachineState, entry: AgentListEntry, review_pass: ReviewPass) -> None:
        super().__init__(machine_state.dashboard.get_machine(entry))
        self._round = review_pass
        self.files = ChangedFileList()
        self.diff = DiffView(self._load_file_lines, self._wrap_comment)
        self.search = DiffSearchBar(self.diff, self._go_to_row)
        self._comment_field = TextBox(KeyContext.COMMENT, self._list_comment_destinations, id="comment")
        self._surface = ReviewSurface(
            screen=self,
            diff=self.diff,
            files=self.files,
            search=self.search,
            comment_field=self._comment_field,
            show_comments=self._show_comments,
            rewrap_diff=self._rewrap_diff,
            go_to=self._go_to,
        )
        self._saves: set[asyncio.Task[None]] = set()
        """The comments of earlier tasks that are still being sent or saved."""
        self._shows_files = False
        self._was_shown = False
        self._is_filled = asyncio.Event()
        self._layout_width = 0
        self._page_due_at = 0.0
        """The monotonic time until which updates of the fleet wait for the next task's page to be painted."""
        self._retry_update: Callable[[], None] | None = None
        self.open_task = self._start_task(entry)
        self._availability = ReviewAvailability(self._surface, review_pass, lambda: self.open_task)

    def _start_task(self, entry: AgentListEntry) -> OpenTask:
        """Start loading a task, or take over the loads that were started ahead for it."""
        reading = self._round.read_ahead
        self._round.read_ahead = None
        if reading is None or reading.key != entry.identity:
            reading = TaskReading(self.machine_state, entry, self._page_width)
        return OpenTask(self._surface, entry, self._round, reading)

    # The widgets are reused for every task. They are given these methods, which forward to the task that is open now.

    async def _load_file_lines(self, blob: str, start: int, count: int) -> tuple[str, ...]:
        return await self.open_task.loader.load_file_lines(blob, start, count)

    def _wrap_comment(self, key: str, width: int) -> list[str]:
        return self.open_task.editor.wrap_comment(key, width)

    def _place_editor(self) -> None:
        self.open_task.editor.place_over_comment()

    def _go_to_row(self, file: int, row: int) -> None:
        self.open_task.folding.go_to_row(file, row)

    def _list_comment_destinations(self) -> list[Destination]:
        return [Destination(self.machine_state.client, PromptTarget(folder=self.open_task.folder))]

    async def on_compose(self) -> None:
        """Before building the widgets, wait briefly for the diff request to be sent, so that git runs in parallel."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self.open_task.diffs.requested.wait(), _REQUEST_WAIT_SECS)

    def compose(self) -> ComposeResult:
        yield StuckLockBanner(self.machine_state)
        yield show.SanitizedTextWidget(id="changes-title")
        above = (
            show.ClickableButtonLine(id="changes-views"),
            show.SanitizedTextWidget(id="changes-facts"),
            show.SanitizedTextWidget(id="changes-note"),
        )
        code = show.NonPaintingContainer(self.diff, self._comment_field, id="changes-code")
        yield show.NonPaintingContainer(
            Vertical(show.SanitizedTextWidget(id="changes-name"), self.files, id="changes-side"),
            show.NonPaintingContainer(*above, code, self.search),
            id="changes",
        )
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.CHANGES)

    # -- loading -------------------------------------------------------------------------------------------------------

    async def on_mount(self) -> None:
        """Start loading, and wait briefly for the result to avoid painting an empty screen first."""
        self.watch(self.diff, "scroll_y", self._place_editor, init=False)
        self.refresh_on_clock_tick()
        self.run_worker(self._show_initial_diff, group=OPENING, exit_on_error=False)  # type: ignore[arg-type]
        with suppress(TimeoutError):
            await asyncio.wait_for(self._is_filled.wait(), _FIRST_PAINT_WAIT_SECS)

    async def _show_initial_diff(self) -> None:
        task = self.open_task
        began = monotonic()
        loaded = await asyncio.shield(task.diffs.initial_load)
        if not task.reading.page_read.done():
            await asyncio.wait([task.reading.page_read])
        task.diffs.show_diff(loaded)
        if monotonic() - began > _SLOW_PAGE_SECS:
            self._round.waited_until = monotonic()
        self._is_filled.set()
        self.call_after_refresh(self._finish_opening, task)
        task.reading.page_read.result()  # an error is reported, but does not keep the diff from being shown

    def _finish_opening(self, task: OpenTask) -> None:
        """Do what can wait until the page is painted."""
        if task is not self.open_task:  # the user has gone on already
            return
        self._resume_fleet_updates()
        self._record_visit()
        task.navigation.go_to_first_concern()
        # The first load covers only the files already known to have changed. This one finds the rest.
        task.diffs.action_reload()
        following = self._round.find_next(task.key)
        if following and self.is_open:
            reading = TaskReading(self.dashboard.get_machine(following), following, self._page_width)
            self._round.read_ahead = reading
            self.start_worker(reading.read_diff)

    def _record_visit(self) -> None:
        """Tell the round that the user has seen the open task. Only the first call for a task has an effect."""
        task = self.open_task
        entry = task.line
        if entry and not task.was_visited:
            task.was_visited = True
            self._round.on_visit(entry)

    @work(group="page", exclusive=True, exit_on_error=False)
    async def _read_page(self, entry: AgentListEntry) -> None:
        await self.open_task.reading.page.read(self.machine_state, entry, self._page_width)
        self.refresh_on_clock_tick()

    @work(group="failure", exclusive=True, exit_on_error=False)
    async def _read_failure(self, entry: AgentListEntry) -> None:
        await self.open_task.reading.failure.read(self.machine_state, entry)
        self.refresh_on_clock_tick()

    def postpone_fleet_update(self, retry: Callable[[], None]) -> bool:
        """Postpone an update of the fleet while the next task's page is being opened, and return whether it was.

        A decision on a task causes three updates, which take as long as painting that page. `retry` is called once the
        page is painted.
        """
        if monotonic() >= self._page_due_at:
            return False
        self._retry_update = retry
        return True

    def _resume_fleet_updates(self) -> None:
        retry = self._retry_update
        self._retry_update = None
        self._page_due_at = 0.0
        if retry:
            retry()

    def refresh_from_agent_snapshot(self) -> None:
        """Update the delivery status of sent comments, and reload if the agent has made new changes."""
        task = self.open_task
        fleet = self.machine_state.fleet
        entry = task.line
        if not self.is_open:
            return
        is_diff_loaded = bool(task.diffs.shown.status.at)
        if task.is_closed or not is_diff_loaded:
            self.refresh_on_clock_tick()
            return
        if entry:
            delivery_state = (entry.agent.mail, fleet.event_count, entry.state, fleet.queues)
            if delivery_state != task.last_delivery_state:
                task.last_delivery_state = delivery_state
                self._update_delivery_status(entry.agent.address)
        task.diffs.mark_untested_changes()
        previous_review = task.last_review
        review = task.agent_review
        task.last_review = review
        was_done_already = previous_review.id == review.id and previous_review.state == DONE
        if review.state == DONE and not was_done_already:
            task.diffs.load_findings()
        task.diffs.follow_git_status()
        self.refresh_on_clock_tick()

    @work(group="follow", exclusive=True, exit_on_error=False)
    async def _update_delivery_status(self, handle: str) -> None:
        await self.open_task.comments.update_delivery_status(handle)
        self._show_comments()

    async def on_unmount(self) -> None:
        """Save the comments, however the screen was closed."""
        self._resume_fleet_updates()
        self.open_task.diffs.initial_load.cancel()
        await asyncio.gather(self.open_task.comments.save_pending_comments(), *self._saves)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _sidebar_width(self) -> int:
        """The sidebar's width in cells, or 0 if it is hidden or, in a narrow window, stacked above the diff."""
        width = self.app.size.width
        if not self._shows_files or width < MEDIUM_FROM:
            return 0
        return _WIDE_SIDEBAR_CELLS if width >= WIDE_FROM else _MEDIUM_SIDEBAR_CELLS

    @property
    def _page_width(self) -> int:
        """The page's width in cells. It ignores whether there are files, so that all pages are wrapped alike."""
        width = self.app.size.width
        sidebar = _WIDE_SIDEBAR_CELLS if width >= WIDE_FROM else self._sidebar_width
        return width - sidebar - _PAGE_MARGIN_CELLS

    def refresh_on_clock_tick(self) -> None:
        """Update the page, and the headers above it and the file list."""
        if not self.diff.is_attached:
            return
        entry = self.open_task.line
        self._show_or_hide_files()
        self._show_page(entry)
        self._show_headers(entry)
        prompt_bar = self.open_task.decisions.prompt_bar
        if prompt_bar:
            prompt_bar.show_agent_prompt_queue(None)
            is_focus_left_behind = self.focused is None or prompt_bar in self.focused.ancestors
            if is_focus_left_behind and not prompt_bar.draft_being_edited:
                self.set_focus(self.diff)

    def _show_or_hide_files(self, *, is_asked_for: bool = False) -> None:
        """Show the file list, or give its room to the task's page.

        Beside a page, the list is shown only while the user is in it, or if it has files and the window is wide.
        """
        task = self.open_task
        is_in_use = is_asked_for or self.focused is self.files
        fits_beside_page = self.app.size.width >= WIDE_FROM and bool(self.files.line_keys)
        if task.is_closed:
            shows_files = False
        elif task.has_page:
            shows_files = is_in_use or fits_beside_page
        else:
            shows_files = True
        self.get_cached_child("changes-side", Vertical).display = shows_files
        if shows_files != self._shows_files:
            self._shows_files = shows_files
            self._rewrap_diff()

    def _show_page(self, entry: AgentListEntry | None) -> None:
        """Show the task's page, or the round's summary. A task that has left the list keeps its page."""
        task = self.open_task
        if task.is_closed:
            rows = lay_out_page(self._round.summarize(), self.app.size.width - _PAGE_MARGIN_CELLS)
        elif entry and task.has_page:
            page = task.reading.page
            failure = task.reading.failure
            if page.start_reading(self.machine_state, entry):
                self._read_page(entry)
            if failure.start_reading(entry):
                self._read_failure(entry)
            parts = (*page.list_parts(self.machine_state, entry), failure.describe(entry))
            rows = lay_out_page_for_screen(parts, self._page_width, self.app.size.height)
        else:
            return
        if rows != self.diff.page:
            self.diff.show_page(rows)

    def _show_headers(self, entry: AgentListEntry | None) -> None:
        task = self.open_task
        shown = task.diffs.shown
        now = self.machine_state.now()
        width = self.app.size.width
        sidebar = self._sidebar_width
        self._show_title(entry, width - _PADDING_CELLS)

        # In a narrow window, the file list is above the diff and takes the whole width.
        file_list_width = sidebar - _SIDEBAR_BORDER_CELLS if sidebar else width
        self.set_widget_text("changes-name", header.format_line_counts(shown, file_list_width - _PADDING_CELLS))

        # Above a page, the range tabs and the branch line are shown only if there is something unusual about them.
        is_partial = shown.diff.is_since_seen or task.loader.range is not DiffRange.SINCE_SEEN
        range_tabs = self.get_cached_child("changes-views", show.ClickableButtonLine)
        range_tabs.display = not task.is_closed and (is_partial or not task.has_page)
        tabs = header.format_diff_range_tabs(shown.status, task.loader, width - sidebar - _PADDING_CELLS)
        range_tabs.set_buttons(tabs, gap=_TAB_GAP_CELLS)
        branch_line = self.get_cached_child("changes-facts", show.SanitizedTextWidget)
        branch_line.display = not task.is_closed and (bool(shown.status.notes) or not task.has_page)
        branch_line.set_content(header.format_branch_status_line(shown, task.comments.viewed, now))

        notes = [] if task.is_closed else self._list_notes(entry, is_partial=is_partial)
        self.get_cached_child("changes-note", show.SanitizedTextWidget).display = bool(notes)
        self.set_widget_text("changes-note", Content("\n").join(map(show.make_sanitized_content, notes)))

    def _show_title(self, entry: AgentListEntry | None, width: int) -> None:
        if self.open_task.is_closed:
            is_over = self._find_first_waiting_task() is None
            self.set_widget_line("changes-title", "That was the last task" if is_over else "More is ready", "b")
        elif entry:
            progress = self._round.describe_progress(entry)
            self.set_widget_text("changes-title", header.format_title(self.machine_state, entry, progress, width))

    def _list_notes(self, entry: AgentListEntry | None, *, is_partial: bool) -> list[str]:
        task = self.open_task
        shown = task.diffs.shown
        notes = header.list_notices_above_diff(shown, task.loader, self.machine_state.now())
        has_check = bool(entry and entry.check)
        has_no_changes = bool(shown.version.tree) and not shown.diff.files and not is_partial
        if has_check and has_no_changes:
            notes = []  # the page already says that nothing was changed
        if entry:
            notes = [name_tasks_in(self.machine_state.fleet, entry.agent, note) for note in notes]
        session = entry.agent.session if entry else None
        findings = task.findings.describe(task.agent_review, shown.status, session)
        return [*notes, findings] if findings else notes

    def action_to_files(self) -> None:
        self._show_or_hide_files(is_asked_for=True)
        self.set_focus(self.files)

    def on_screen_resume(self, event: ScreenResume) -> None:
        """Skip Textual's redundant style refresh when the screen first opens."""
        if not self._was_shown:
            event.refresh_styles = False
        self._was_shown = True

    def on_resize(self) -> None:
        if self._layout_width != self.app.size.width:
            self._rewrap_diff()
        self.refresh_on_clock_tick()

    def _rewrap_diff(self) -> None:
        self._layout_width = self.app.size.width
        self.open_task.folding.apply()
        self.diff.wrap_code(self._layout_width - self._sidebar_width)
        self._show_comments()

    def _show_comments(self) -> None:
        task = self.open_task
        if self.diff.is_attached:
            self.diff.insert_comments_under_lines(list(task.comments.by_id.values()))
            self.files.show_files_and_comments(task.diffs.shown.diff.files, task.comments, task.editor.editing_id)
            task.editor.place_over_comment()
            self.update_key_hint_line()
            self.refresh_on_clock_tick()

    # -- navigation ----------------------------------------------------------------------------------------------------

    @on(LineList.Moved, "#diff")
    def _sync_sidebar_to_cursor(self) -> None:
        if self.diff.screen_row_at_cursor and self.focused is not self.files:
            self.files.select_key(f"file:{self.diff.screen_row_at_cursor.file}")

    @on(LineList.Moved, "#files")
    def _scroll_to_sidebar_selection(self, event: LineList.Moved) -> None:
        if self.focused is not self.files:
            return  # the sidebar is only following the cursor in the diff
        # The key of a file or a folder ends with a file's number. Every other key ends with a comment's id.
        kind, _, target = event.key.partition(":")
        if kind in {"file", "folder"}:
            file_header = self.diff.find_screen_row_of_diff_line(int(target), HEADER_ROW)
            self.diff.move_cursor(file_header, above=0)
            return
        rows = self.diff.find_screen_rows_of_comment(target)
        if rows:
            self.diff.move_cursor(rows[0], above=self.diff.size.height // 2)

    @on(LineList.Clicked, "#diff")
    def _handle_click(self) -> None:
        row = self.diff.get_diff_line_for_screen_row(self.diff.screen_row_at_cursor)
        if row and row.sign == diff.FOLD:
            self.open_task.navigation.action_fold()

    @on(LineList.Opened, "#diff")
    async def _handle_double_click(self) -> None:
        if self.diff.selected_code_rows() or self.open_task.commenting.find_selected_comment():
            await self.action_act("comment")
        else:
            await self.action_act("fold")

    def action_back(self) -> None:
        """End the search or the range selection. If neither is active, close the screen."""
        if self.search.display:
            self.search.close()
            return
        if self.diff.range_from:
            self.open_task.navigation.action_range()
            return
        self._record_visit()
        unsent = self._describe_unsent_comments()
        if unsent:
            self.machine_state.show_success(f"{unsent}. Press {key_label_for('changes')} to go on")
        self.dismiss()

    def _describe_unsent_comments(self) -> str:
        task = self.open_task
        unsent = [comment for comment in task.comments.by_id.values() if not comment.sent and not comment.is_undecided]
        if not unsent or task.comments.is_sending:
            return ""
        return f"{pluralize(len(unsent), 'comment')} for {task.name} not sent yet"

    # -- the round -----------------------------------------------------------------------------------------------------

    def leads_to_every_need(self) -> bool:
        return self.open_task.has_page and self._round.holds_every_need()

    def _find_first_waiting_task(self) -> AgentListEntry | None:
        return self._round.find_next(current="")

    def _go_to(self, entry: AgentListEntry | None) -> None:
        """Open another task or, for None, sum up the round."""
        self._record_visit()
        unsent = "" if self.open_task.is_closed else self._describe_unsent_comments()
        self.machine_state.show_success(unsent)
        if entry is None:
            self._show_summary()
        elif self.dashboard.get_machine(entry) is self.machine_state:
            self._page_due_at = monotonic() + _FIRST_PAINT_WAIT_SECS
            self._switch_to_task(entry)
        else:
            # The bars at the top and the bottom are bound to one machine, so another machine needs a new screen.
            self.app.switch_screen(ChangesScreen(self.machine_state, entry, self._round))

    def _show_summary(self) -> None:
        self.open_task.is_closed = True
        self.search.close()
        self.open_task.diffs.stop()
        self.diff.move_cursor(0, above=0)
        self.update_key_hint_line()

    @work(group=OPENING, exit_on_error=False)
    async def _switch_to_task(self, entry: AgentListEntry) -> None:
        with self.app.batch_update():  # the last task stays on the terminal until this one can be painted whole
            self._leave_task()
            self.open_task = self._start_task(entry)
            loads = (self.open_task.diffs.initial_load, self.open_task.reading.page_read)
            _, pending = await asyncio.wait(loads, timeout=_FIRST_PAINT_WAIT_SECS)
        self.check_idle()  # the end of a batch does not wake the screen to paint
        if pending:  # the loads are slow, so stop holding back updates and show the empty view
            self._resume_fleet_updates()
            self._rewrap_diff()
        self.update_status_lines()
        await self._show_initial_diff()

    def _leave_task(self) -> None:
        """Stop all work on the open task, except for sending and saving its comments, and empty the widgets."""
        task = self.open_task
        task.commenting.close_editor("back")
        task.decisions.close_prompt_box()
        task.diffs.initial_load.cancel()
        for worker in self.workers:
            # `self.workers` holds the workers of the whole app, including the one that runs this method.
            if worker.node in {self, self.diff} and worker is not get_current_worker():
                worker.cancel()
        saving = asyncio.create_task(task.comments.save_pending_comments())
        self._saves.add(saving)
        saving.add_done_callback(self._saves.discard)
        self.files.set_line_keys(())
        self.diff.clear()
        self.search.close()

    def action_next_waiting(self) -> None:
        """Skip the open task. From the summary, open a waiting task, or else start again with the skipped ones."""
        if not self.open_task.is_closed:
            self.open_task.decisions.skip()
            return
        if self._find_first_waiting_task() is None:
            self._round.forget_skips()
        self._go_to(self._find_first_waiting_task())

    def action_merge(self) -> None:
        """Merge the accepted tasks. Without any, take a rejected task out of its request, or merge the open task.

        For the accepted tasks this screen is closed first, because their progress is shown in the agent list.
        """
        entries = accepted.list_tasks_for_merge_key(self.dashboard, self.open_task.line)
        if entries:
            self._record_visit()
            self.dismiss()
            open_merge_dialog(self.app, self.dashboard.local, entries)
            return
        line = self._round.find_task_to_take_out() or self.open_task.line
        if line:
            open_merge_dialog(self.app, self.machine_state, [line])

    def get_action_owner(self, name: str) -> object:
        task = self.open_task
        owners = (self, task.decisions, task.commenting, task.navigation, task.diffs)
        return next(owner for owner in owners if hasattr(owner, f"action_{name}"))

    # -- available actions ---------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        return super().explain_why_action_unavailable(name) or self._availability.explain_why_action_unavailable(name)

    def should_show_key_hint(self, name: str) -> bool:
        return self._availability.should_show_key_hint(name) and super().should_show_key_hint(name)

    def list_most_useful_actions(self) -> tuple[str, ...]:
        return self._availability.list_most_useful_actions()

    def get_key_hint_label(self, action: UserAction) -> str:
        return self._availability.get_key_hint_label(action)

    def get_text_field_key_context(self) -> KeyContext | None:
        """Return the key bindings of the search line, the prompt box or the comment editor, while one is typed in."""
        task = self.open_task
        if self.focused is self.search.field:
            return KeyContext.SEARCH
        if task.decisions.prompt_bar and task.decisions.prompt_bar.draft_being_edited:
            return KeyContext.PROMPT
        return KeyContext.COMMENT if task.editor.editing_id else None

    @work(group="outside", exit_on_error=False)
    async def action_open_editor(self) -> None:
        task = self.open_task
        await editor_command.open_line_at_cursor(self.machine_state, self.diff, task.diffs.shown, task.loader.range)
        task.diffs.action_reload(by_user=False)

    def action_shell(self) -> None:
        entry = self.open_task.line
        if entry:
            self._round.open_shell(entry)

    def action_review(self) -> None:
        entry = self.open_task.line
        if entry:
            self.start_worker(lambda: request_or_cancel_review(self, self.machine_state, entry))

    # -- comments ------------------------------------------------------------------------------------------------------

    @on(TextArea.Changed)
    def _handle_comment_edit(self) -> None:
        self.open_task.editor.save_typed_text()

    @on(TextBox.Acted)
    async def _handle_comment_editor_action(self, event: TextBox.Acted) -> None:
        self.action_typed(event.action)
        if event.action == "send":
            await self.action_act("send")

    def on_descendant_focus(self) -> None:
        """Stop editing the comment or the prompt when the user clicks elsewhere."""
        task = self.open_task
        if self.focused in {self.diff, self.files, self.search.field}:
            task.commenting.close_editor("back")
            if task.decisions.prompt_bar:
                task.decisions.prompt_bar.forward_action_to_prompt_box("back")
            self._show_or_hide_files()

    def action_typed(self, name: str) -> None:
        """Run the named action in the text field that has focus."""
        task = self.open_task
        if task.decisions.prompt_bar and task.decisions.prompt_bar.draft_being_edited:
            task.decisions.prompt_bar.forward_action_to_prompt_box(name)
        elif self.focused is self.search.field:
            if name == "back":
                self.search.close()
            else:
                self.search.go_to_next_match(1 if name == "next_match" else -1)
        elif name == "open_editor":
            self.start_worker(partial(task.editor.edit_in_editor, self.machine_state))
        elif not task.editor.field.start_own_action(name):
            task.commenting.close_editor(name)

    @work(group="send", exit_on_error=False)
    async def action_send(self) -> None:
        """Send the comments. Sending continues if the screen is closed."""
        task = self.open_task
        entry = task.line
        if entry:
            task.diffs.mark_shown_diff_seen()
            accepted.withdraw(self.machine_state, entry)
            task.comments.send_task = asyncio.create_task(task.comments.send(entry))
            if task.has_page:
                task.decisions.go_on_after(entry, task.comments.send_task)
            await asyncio.shield(task.comments.send_task)
            self._show_comments()
