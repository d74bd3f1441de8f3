"""What the review's keys do with comments: write, delete, copy and send them.

The editor's text field is drawn over blank rows that the diff view reserves for it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import ActionGroup, BaseScreen, in_worker
from sot_tui.screens.changes.findings import FindingTriage
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.text_box.box import TextBox
from sot_tui.work.review.comments import create_empty_comment, format_comments, format_location
from sot_tui.work.review.values import ReviewComment

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.changes.comments import ReviewComments
    from sot_tui.screens.changes.diff_view import DiffView
    from sot_tui.screens.changes.file_list import ChangedFileList
    from sot_tui.screens.text_box.attaching import Destination
    from sot_tui.screens.window_state import WindowState

_MAX_EDITOR_ROWS = 8


class CommentEditor:
    """Edits one review comment at a time inside the diff, and saves it after every change."""

    def __init__(
        self, comments: ReviewComments, view: DiffView, redraw_comments: Callable[[], None], destination: Destination
    ) -> None:
        self._comments, self._view, self._redraw_comments = comments, view, redraw_comments
        self.field = TextBox(KeyContext.COMMENT, lambda: [destination], id="comment")
        self.editing_id = ""
        """The id of the open comment; empty while the editor is closed."""

    def open(self, comment: ReviewComment) -> None:
        self._comments.by_id[comment.id], self.editing_id, self._view.range_from = comment, comment.id, None
        self.field.set_text(show.sanitize_for_editing(comment.text))
        self.field.display = True
        self.field.screen.set_focus(self.field, scroll_visible=False)
        self.save_typed_text()

    def save_typed_text(self) -> None:
        """Save the text of the comment being edited, and resize the text field to fit it."""
        if key := self.editing_id:
            self._comments.save_comment(self._with_typed_text(self._comments.by_id[key]))
            if len(self._view.find_screen_rows_of_comment(key)) != len(self.wrap_comment(key, self._view.code_width)):
                self._redraw_comments()
            self._view.move_cursor(self._view.find_screen_rows_of_comment(key)[-1])
            self.place_over_comment()

    def _with_typed_text(self, comment: ReviewComment) -> ReviewComment:
        edits_finding = bool(comment.author) and comment.text != self.field.text
        return comment._replace(text=self.field.text, edited=comment.edited or edits_finding)

    async def edit_in_editor(self, window_state: WindowState) -> None:
        if error := await self.field.edit_in_editor(window_state):
            window_state.show_error(error)

    def close(self, *, is_finished: bool) -> None:
        """Stop editing the comment and save it, or delete it if it is empty.

        A new comment stays a draft unless `is_finished` is true.
        """
        comment, self.editing_id = self._comments.by_id[self.editing_id], ""
        comment = self._with_typed_text(comment)._replace(draft=comment.draft and not is_finished)
        (self._comments.save_comment if comment.text.strip() else self._comments.delete_comment)(comment)
        if self.field.screen.focused is self.field:
            self.field.screen.set_focus(self._view)
        self.field.display = False
        self._redraw_comments()

    def place_over_comment(self) -> None:
        """Move and resize the field so that it covers the open comment's rows."""
        if rows := self._view.find_screen_rows_of_comment(self.editing_id)[1:]:
            self.field.styles.offset = (self._view.gutter_width, rows[0] - self._view.scroll_offset.y)
            self.field.styles.width, self.field.styles.height = self._view.code_width, len(rows)

    def wrap_comment(self, key: str, width: int) -> list[str]:
        """Return a comment's heading and text, wrapped to `width`.

        While the comment is being edited, its text is replaced by blank rows, over which the text field is drawn.
        """
        comment = self._comments.by_id.get(key, ReviewComment())
        lines = map(show.sanitize_long_line, comment.text.split("\n"))
        rows = [row for line in lines for row in show.wrap_text(line, width - 2)]
        if key == self.editing_id:
            return [self._format_heading(comment), *[""] * min(len(rows), _MAX_EDITOR_ROWS)]
        heading = f"{self._format_heading(comment)} · {self._comments.get_delivery_status_label(comment)}"
        return [*show.wrap_text(heading, width), *rows]

    def _format_heading(self, comment: ReviewComment) -> str:
        if not comment.author:
            return f"Your comment on {comment.line_range}"
        place = comment.line_range if comment.path in self._view.rows else comment.path and format_location(comment)
        parts = (comment.author + ", edited" * comment.edited, comment.severity or "summary", place)
        return show.sanitize(" · ".join(filter(None, parts)))


_TEST_REQUEST = "The tests still pass without this change. Please add one that would fail without it."


class CommentActions(ActionGroup):
    def __init__(
        self,
        screen: BaseScreen[None],
        comments: ReviewComments,
        view: DiffView,
        files: ChangedFileList,
        redraw: Callable[[], None],
        destination: Destination,
    ) -> None:
        super().__init__(screen)
        self.comments, self.diff, self.files, self.redraw = comments, view, files, redraw
        self.editor = CommentEditor(comments, view, redraw, destination)
        self.findings = FindingTriage(comments, view, redraw)

    def close_editor(self, action: str) -> None:
        """Close the comment editor, if it is open.

        A new comment counts as finished, unless `action` is `back`, which leaves it as a draft.
        """
        if self.editor.editing_id:
            self.editor.close(is_finished=action != "back")
            self._screen.refresh_from_agent_snapshot()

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

    def action_untested(self) -> None:
        """Put a comment that asks for a test on each untested change that has no unsent comment yet."""
        view, taken = self.diff, {old[1:5] for old in self.comments.by_id.values() if not old.sent}
        blobs, count = {file.path: file.blobs[1] for file in view.files}, 0
        for hunk in view.untested:
            rows = [view.rows[hunk.path][at] for at in view.find_rows_of_hunk(hunk)]
            if rows and (new := create_empty_comment(hunk.path, rows))[1:5] not in taken:
                count += 1
                new = new._replace(id=f"{new.id}{count}", text=_TEST_REQUEST, draft=False, blob=blobs[hunk.path])
                self.comments.save_comment(new)
        self.redraw()
        send = key_label_for("send", KeyContext.CHANGES)
        self.window_state.show_success(f"Added {show.pluralize(count, 'comment')}. Press {send} to send")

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
            self.redraw()

    def action_copy(self) -> None:
        """Copy the comments as the message that would be sent."""
        text = format_comments(self.comments.comments_ready_to_send)
        self._screen.copy_with_notice(show.sanitize_for_editing(text), "the comments")
