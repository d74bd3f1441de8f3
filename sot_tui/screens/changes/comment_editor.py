"""The text field for writing a review comment. It is drawn over blank rows that the diff view reserves for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.text_box.box import TextBox
from sot_tui.work.review.comments import format_location
from sot_tui.work.review.values import ReviewComment

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.changes.comments import ReviewComments
    from sot_tui.screens.changes.diff_view import DiffView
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
