"""The screen for reviewing one agent's changes: files on the left, diffs on the right, review comments in both."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Container, Vertical
from textual.content import Content
from textual.widgets import TextArea

from sot_tui.engine.client import PromptTarget
from sot_tui.fleet.status.reviews import DONE, NO_REVIEW, AgentReview
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM, OPENING, WIDE_FROM, BaseScreen
from sot_tui.screens.changes import editor_command, header
from sot_tui.screens.changes.comment_actions import CommentActions
from sot_tui.screens.changes.comments import ReviewComments
from sot_tui.screens.changes.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.changes.file_list import ChangedFileList
from sot_tui.screens.changes.folding import DiffFolding
from sot_tui.screens.changes.loading import DiffLoader
from sot_tui.screens.changes.navigation import DiffNavigation
from sot_tui.screens.changes.reloading import DiffReloader
from sot_tui.screens.changes.review_request import request_or_cancel_review
from sot_tui.screens.changes.status_text import would_merge_only_commit
from sot_tui.screens.list import accepted
from sot_tui.screens.merging.opening import open_merge_dialog
from sot_tui.screens.prompts.recipients import can_write_to
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
from sot_tui.work import diff

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.events import ScreenResume

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.actions import UserAction
    from sot_tui.screens.changes.review_pass import ReviewPass
    from sot_tui.screens.window_state import WindowState

_NEEDS_DIFF = frozenset({"comment", "range", "fold", "mark", "open_editor", "search", "next_change", "previous_change"})
_FIRST_PAINT_WAIT_SECS = 0.15
_REQUEST_WAIT_SECS = 0.02


class ChangesScreen(BaseScreen[None]):
    """Shows one agent's result and diff. Going on to the next task replaces it with that task's screen."""

    WHERE = KeyContext.CHANGES
    OFFERS = True
    AUTO_FOCUS = "#diff"

    def __init__(self, window_state: WindowState, line: AgentListEntry, review_pass: ReviewPass) -> None:
        machine, folder = window_state.machine_state_for_entry(line), line.agent.work_folder
        super().__init__(machine)
        self._key, self._agent_name, self._folder, self._pass = line.identity, line.caption, folder, review_pass
        self._loader = DiffLoader(machine.client, folder)
        self.comments, self.files = ReviewComments(machine, folder), ChangedFileList()
        self.diff = DiffView(self._loader.load_file_lines, self._wrap_comment)
        destination = Destination(machine.client, PromptTarget(folder=folder))
        self._commenting = CommentActions(self, self.comments, self.diff, self.files, self._show_comments, destination)
        self._editor, self._findings = self._commenting.editor, self._commenting.findings
        self._folding = DiffFolding(self.diff, self.comments, self._rewrap_diff)
        self._navigation = DiffNavigation(self, self.diff, self.files, self._folding, self._findings, self._loader)
        self.search, self._last_review = self._navigation.search, self._agent_review
        self._task_panel = header.TaskPanel(machine)
        self._was_shown = False
        self._last_delivery_state: object = None
        self._layout_width = 0
        self._diffs = DiffReloader(self, self._key, folder, self._loader, self._commenting, self._folding)
        review_pass.visit(line)

    async def on_compose(self) -> None:
        """Before building the widgets, wait briefly for the diff request to be sent, so that git runs in parallel."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._diffs.requested.wait(), _REQUEST_WAIT_SECS)

    def compose(self) -> ComposeResult:
        yield StuckLockBanner(self.window_state)
        yield self._task_panel.heading
        yield self._task_panel
        above = (
            show.ClickableButtonLine(id="changes-views"),
            show.SanitizedTextWidget(id="changes-facts"),
            show.SanitizedTextWidget(id="changes-note"),
        )
        yield Container(
            Vertical(show.SanitizedTextWidget(id="changes-name"), self.files, id="changes-side"),
            Vertical(*above, Container(self.diff, self._editor.field, id="changes-code"), self.search),
            id="changes",
        )
        yield StatusMessageLine(self.window_state)
        yield KeyHintLine(KeyContext.CHANGES)

    # -- loading -------------------------------------------------------------------------------------------------------

    @property
    def _agent_review(self) -> AgentReview:
        return self.window_state.fleet.reviews.get(self._folder, NO_REVIEW)

    async def on_mount(self) -> None:
        """Start loading, and wait briefly for the result to avoid painting an empty screen first."""
        self.watch(self.diff, "scroll_y", self._editor.place_over_comment, init=False)
        self.refresh_on_clock_tick()
        self._show_initial_diff()
        await asyncio.wait([self._diffs.initial_load], timeout=_FIRST_PAINT_WAIT_SECS)

    @work(group=OPENING, exit_on_error=False)
    async def _show_initial_diff(self) -> None:
        self._diffs.show_diff(await asyncio.shield(self._diffs.initial_load))
        self.call_after_refresh(self._navigation.go_to_first_concern)
        self.call_after_refresh(self._diffs.action_reload)

    def refresh_from_agent_snapshot(self) -> None:
        """Update the delivery status of sent comments, and reload if the agent has made new changes."""
        fleet, line = self.window_state.fleet, self.window_state.find_agent_list_entry(self._key)
        if not self.is_open or not self._diffs.shown.status.at:
            return
        if line and self._last_delivery_state != (now := (line.agent.mail, fleet.events, line.state, fleet.queues)):
            self._last_delivery_state = now
            self._update_delivery_status(line.agent.address)
        self._diffs.mark_untested_changes()
        earlier, self._last_review = self._last_review, self._agent_review
        if self._last_review.state == DONE and (earlier.id, earlier.state) != (self._last_review.id, DONE):
            self._diffs.load_findings()
        self._diffs.follow_git_status()
        self.refresh_on_clock_tick()

    @work(group="follow", exclusive=True, exit_on_error=False)
    async def _update_delivery_status(self, handle: str) -> None:
        await self.comments.update_delivery_status(handle)
        self._show_comments()

    async def on_unmount(self) -> None:
        """Save the comments, however the screen was closed."""
        self._diffs.initial_load.cancel()
        await self.comments.save_pending_comments()

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _sidebar_width(self) -> int:
        """The sidebar's width in cells, or 0 in a narrow window, where it is stacked above the diff."""
        return 39 if self.app.size.width >= WIDE_FROM else 25 if self.app.size.width >= MEDIUM_FROM else 0

    def refresh_on_clock_tick(self) -> None:
        """Update the headers above the file list and the diff."""
        if not self.diff.is_attached:
            return
        shown, now = self._diffs.shown, self.window_state.now()
        width, sidebar = self.app.size.width, self._sidebar_width
        line = self.window_state.find_agent_list_entry(self._key)
        self._task_panel.show_task(line, self._pass.describe_progress(self._key))
        self.set_widget_text("changes-name", header.format_line_counts(shown, (sidebar or width + 1) - 3))
        tabs = header.format_diff_range_tabs(shown.status, self._loader.range, width - sidebar - 2)
        self.get_cached_child("changes-views", show.ClickableButtonLine).set_buttons(tabs, 3)
        self.set_widget_text("changes-facts", header.format_branch_status_line(shown, self.comments.viewed, now))
        notes = header.list_notices_above_diff(shown, self._loader.range, self._loader.seen.at, now)
        notes += filter(None, [self._findings.describe(self._agent_review, shown.status, line and line.agent.session)])
        self.get_cached_child("changes-note", show.SanitizedTextWidget).display = bool(notes)
        self.set_widget_text("changes-note", Content("\n").join(map(show.make_sanitized_content, notes)))

    def action_switch_view(self) -> None:
        """Show the whole task and answer in place of the diff, or the diff again."""
        self._task_panel.toggle_whole()
        self.get_cached_child("changes", Container).display = not self._task_panel.is_whole
        self.refresh_on_clock_tick()
        self.set_focus(self._task_panel if self._task_panel.is_whole else self.diff)

    def on_screen_resume(self, event: ScreenResume) -> None:
        """Skip Textual's redundant style refresh when the screen first opens."""
        event.refresh_styles &= self._was_shown
        self._was_shown = True

    def on_resize(self) -> None:
        if self._layout_width != self.app.size.width:
            self._rewrap_diff()
            self.refresh_on_clock_tick()

    def _rewrap_diff(self) -> None:
        self._layout_width = self.app.size.width
        self._folding.apply()
        self.diff.wrap_code(self._layout_width - self._sidebar_width)
        self._show_comments()

    def _show_comments(self) -> None:
        if self.diff.is_attached:
            self.diff.insert_comments_under_lines(list(self.comments.by_id.values()))
            self.files.show_files_and_comments(self._diffs.shown.diff.files, self.comments, self._editor.editing_id)
            self._editor.place_over_comment()
            self.update_key_hint_line()
            self.refresh_on_clock_tick()

    def _wrap_comment(self, key: str, width: int) -> list[str]:
        return self._editor.wrap_comment(key, width)

    # -- navigation ----------------------------------------------------------------------------------------------------

    @on(LineList.Moved, "#diff")
    def _sync_sidebar_to_cursor(self) -> None:
        if self.diff.screen_row_at_cursor and self.focused is not self.files:
            self.files.select_key(f"file:{self.diff.screen_row_at_cursor.file}")

    @on(LineList.Moved, "#files")
    def _scroll_to_sidebar_selection(self, event: LineList.Moved) -> None:
        kind, _, target = event.key.partition(":")
        if self.focused is self.files and kind in {"file", "folder"}:
            self.diff.move_cursor(self.diff.find_screen_row_of_diff_line(int(target), HEADER_ROW), 0)
        elif self.focused is self.files and (rows := self.diff.find_screen_rows_of_comment(target)):
            self.diff.move_cursor(rows[0], self.diff.size.height // 2)

    @on(LineList.Clicked, "#diff")
    def _handle_click(self) -> None:
        if (row := self.diff.get_diff_line_for_screen_row(self.diff.screen_row_at_cursor)) and row.sign == diff.FOLD:
            self._navigation.action_fold()

    @on(LineList.Opened, "#diff")
    async def _handle_double_click(self) -> None:
        await self.action_act(
            "comment" if self.diff.selected_code_rows() or self._commenting.find_selected_comment() else "fold"
        )

    def action_back(self) -> None:
        """End the search or the range selection. If neither is active, close the screen."""
        if self.search.display:
            self.search.close()
            return
        if self.diff.range_from:
            self._navigation.action_range()
            return
        if self._task_panel.is_whole:
            self.action_switch_view()
            return
        if unsent := self._describe_unsent_comments():
            self.window_state.show_success(f"{unsent}. Press {key_label_for('changes')} to go on")
        self.dismiss()

    def _describe_unsent_comments(self) -> str:
        count = sum(not (comment.sent or comment.is_undecided) for comment in self.comments.by_id.values())
        is_unsent = count and not self.comments.is_sending
        return f"{show.pluralize(count, 'comment')} for {self._agent_name} not sent yet" if is_unsent else ""

    # -- the pass ------------------------------------------------------------------------------------------------------

    def action_accept_task(self) -> None:
        if line := self.window_state.find_agent_list_entry(self._key):
            self.window_state.marked.discard(line.identity)  # a mark of an earlier version would take this with it
            accepted.accept(self.window_state, line, self._diffs.shown.status)
            self.action_next_waiting()

    def action_next_waiting(self) -> None:
        following, unsent = self._pass.find_next(self._key), self._describe_unsent_comments()
        self.window_state.show_success(
            ". ".join(filter(None, (unsent, "" if following else self._pass.describe_end())))
        )
        if following:
            self.app.switch_screen(ChangesScreen(self.window_state, following, self._pass))
        else:
            self.refresh_on_clock_tick()

    def action_merge(self) -> None:
        """Merge the accepted tasks, from the list, where their progress shows. If there are none, merge this one."""
        if accepted.list_accepted(self.window_state):
            self.dismiss()
            open_merge_dialog(
                self.app, self.window_state.local_machine_state, accepted.list_marked_or_accepted(self.window_state)
            )
        elif line := self.window_state.find_agent_list_entry(self._key):
            open_merge_dialog(self.app, self.window_state, [line])

    def get_action_owner(self, name: str) -> object:
        owners = (self, self._commenting, self._navigation, self._diffs)
        return next(owner for owner in owners if hasattr(owner, f"action_{name}"))

    # -- available actions ---------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        line = self.window_state.find_agent_list_entry(self._key)
        reasons = {
            "There are no changes here": name in _NEEDS_DIFF and not self.diff.files,
            f"Press {key_label_for('switch_view', KeyContext.CHANGES)} to see the diff": name
            in _NEEDS_DIFF | {"to_files", "to_diff"}
            and self._task_panel.is_whole,
            "Only a finished task with unmerged work can be accepted": name == "accept_task"
            and not (line and accepted.find_work_to_accept(self.window_state, line)),
            "Its changes have not been read, so they cannot be accepted": name == "accept_task"
            and not self._diffs.shown.version.tree,
            f"{self._agent_name} has no result to show": name == "switch_view" and not self._task_panel.display,
            (
                f"That file is on {self.window_state.machine}. To edit it there, press "
                f"{key_label_for('back', KeyContext.CHANGES)} and then {key_label_for('shell')} for a shell"
            ): (name == "open_editor" and self.window_state.machine),
            "No change is known to be untested": name == "untested" and not self.diff.untested,
            "Select a comment first": name == "delete" and not self._commenting.find_selected_comment(),
            f"No comment is ready. Press {key_label_for('comment', KeyContext.CHANGES)} to write or finish one": name
            in {"send", "copy"}
            and not self.comments.comments_ready_to_send,
            f"{self._agent_name} is no longer in the list": name in {"send", "merge", "review"} and line is None,
            (
                f"{self._agent_name} cannot get messages until it runs sot-tui join. Press "
                f"{key_label_for('copy', KeyContext.CHANGES)} to copy the comments"
            ): (name == "send" and line and not can_write_to(line)),
            "Your comments are being sent": name == "send" and self.comments.is_sending,
        }
        return super().explain_why_action_unavailable(name) or next(
            (reason for reason, applies in reasons.items() if applies), ""
        )

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint. The hint for folding is hidden while the cursor is on code."""
        if name == "next_waiting" and not self._pass.find_next(self._key):
            return False
        return super().should_show_key_hint(name) and not (name == "fold" and self.diff.selected_code_rows())

    def get_key_hint_label(self, action: UserAction) -> str:
        if action.name == "fold" and self._findings.at_cursor:
            return "keep"
        if action.name == "switch_view" and self._task_panel.is_whole:
            return "diff"
        if action.name == "merge" and (count := len(accepted.list_accepted(self.window_state))):
            return f"merge {count} accepted"
        if action.name == "merge" and would_merge_only_commit(self._diffs.shown.status):
            return "commit"
        if action.name == "accept_task" and self._pass.find_next(self._key):
            return "accept and next"
        return "next match" if action.name == "next_change" and self.search.display else action.label

    def get_text_field_key_context(self) -> KeyContext | None:
        """Return the key bindings of the search line or the comment editor, while the user types in it."""
        if self.focused is self.search.field:
            return KeyContext.SEARCH
        return KeyContext.COMMENT if self._editor.editing_id else None

    @work(group="outside", exit_on_error=False)
    async def action_open_editor(self) -> None:
        await editor_command.open_line_at_cursor(self.window_state, self.diff, self._diffs.shown, self._loader.range)
        self._diffs.action_reload(by_user=False)

    def action_review(self) -> None:
        if line := self.window_state.find_agent_list_entry(self._key):
            self.start_worker(lambda: request_or_cancel_review(self, self.window_state, line))

    # -- comments ------------------------------------------------------------------------------------------------------

    @on(TextArea.Changed)
    def _handle_comment_edit(self) -> None:
        self._editor.save_typed_text()

    @on(TextBox.Acted)
    async def _handle_comment_editor_action(self, event: TextBox.Acted) -> None:
        self.action_typed(event.action)
        if event.action == "send":
            await self.action_act("send")

    def on_descendant_focus(self) -> None:
        """Stop editing the comment when the user clicks elsewhere."""
        if self.focused in {self.diff, self.files, self.search.field}:
            self._commenting.close_editor("back")

    def action_typed(self, name: str) -> None:
        """Run the named action in the search field or the comment editor, whichever has focus."""
        if self.focused is self.search.field:
            if name == "back":
                self.search.close()
            else:
                self.search.go_to_next_match(1 if name == "next_match" else -1)
        elif name == "open_editor":
            self.start_worker(partial(self._editor.edit_in_editor, self.window_state))
        elif not self._editor.field.start_own_action(name):
            self._commenting.close_editor(name)

    @work(group="send", exit_on_error=False)
    async def action_send(self) -> None:
        """Send the comments. Sending continues if the screen is closed."""
        if line := self.window_state.find_agent_list_entry(self._key):
            self._diffs.mark_shown_diff_seen()
            accepted.unmark(self.window_state, line)
            self.comments.send_task = asyncio.create_task(self.comments.send(line))
            await asyncio.shield(self.comments.send_task)
            self._show_comments()
