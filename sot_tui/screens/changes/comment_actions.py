"""What the review's keys do with comments: write, delete, copy and send them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.screens import show
from sot_tui.screens.action_group import ActionGroup, in_worker
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.changes.comment_editor import CommentEditor
from sot_tui.screens.changes.findings import FindingTriage
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.work.review.comments import create_empty_comment, format_comments

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.base_screen import BaseScreen
    from sot_tui.screens.changes.comments import ReviewComments
    from sot_tui.screens.changes.diff_view import DiffView
    from sot_tui.screens.changes.file_list import ChangedFileList
    from sot_tui.screens.text_box.attaching import Destination
    from sot_tui.work.review.values import ReviewComment


class CommentActions(ActionGroup):
    """`key` is the agent's key in the list."""

    def __init__(
        self,
        screen: BaseScreen[None],
        key: str,
        comments: ReviewComments,
        view: DiffView,
        files: ChangedFileList,
        redraw: Callable[[], None],
        destination: Destination,
    ) -> None:
        super().__init__(screen)
        self._key, self.comments, self.diff, self.files, self._show_comments = key, comments, view, files, redraw
        self.editor = CommentEditor(comments, view, redraw, destination)
        self.findings = FindingTriage(comments, view, redraw)

    def find_selected_comment(self) -> ReviewComment | None:
        if self._screen.focused is self.files:
            return self.comments.by_id.get((self.files.selected_key or "").partition(":")[2])
        return (
            self.comments.by_id.get(self.diff.screen_row_at_cursor.comment) if self.diff.screen_row_at_cursor else None
        )

    def action_comment(self) -> None:
        """Start a comment on the current line or range, or edit the unsent comment that is already there."""
        view, comment = self.diff, None if self.diff.range_from else self.find_selected_comment()
        if comment is None or comment.sent:
            if not view.selected_code_rows():
                self.window_state.show_error("Select lines of code in one file first")
                return
            path = view.get_path_and_line_at_cursor()[0]
            blob = next(file.blobs[1] for file in view.files if file.path == path)
            new = create_empty_comment(path, view.selected_code_rows())._replace(blob=blob)
            own = (old for old in self.comments.by_id.values() if not (old.sent or old.author))
            comment = next((old for old in own if old[1:6] == new[1:6]), new)
        if self.findings.scroll_to_unseen_part(comment):
            return
        if comment.path not in view.rows and not comment.author:
            self.window_state.show_error(
                f"That file is not in this view. Press {key_label_for('next_view', KeyContext.CHANGES)} for another"
            )
            return
        self.editor.open(comment)

    @in_worker("delete")
    async def action_delete(self) -> None:
        """Delete the selected comment. Asks first, if that would lose words of the user's."""
        comment = self.find_selected_comment()
        if comment is None:
            return
        if comment.is_undecided:
            self.findings.drop(comment)
            return
        facts = (("Comment", comment.text),)
        dialog = ConfirmDialog(self.window_state, "Delete this comment?", facts, Dangerous("Delete"))
        choice: int = 1 if comment.sent else await self._screen.push_screen_and_await_result(dialog)
        if choice:
            self.comments.delete_comment(comment)
            self._show_comments()

    def action_copy(self) -> None:
        """Copy the comments as the message that would be sent."""
        self._screen.app.copy_to_clipboard(
            show.sanitize_for_editing(format_comments(self.comments.comments_ready_to_send))
        )
        self.window_state.show_success(show.format_clipboard_notice("the comments"))
