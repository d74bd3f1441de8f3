"""What the review's keys do with comments: write, delete, copy and send them.

The editor's text field is drawn over blank rows that the diff view reserves for it.
"""

from collections.abc import Callable

from sot_tui.base.plurals import pluralize
from sot_tui.git.reviews.comments import create_empty_comment, format_comments, format_location
from sot_tui.git.reviews.values import ReviewComment
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import ActionGroup, BaseScreen, in_worker
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.reviews.findings import FindingTriage
lazy from sot_tui.screens.reviews.comments import ReviewComments
lazy from sot_tui.screens.reviews.diff_view import DiffView
lazy from sot_tui.screens.reviews.file_list import ChangedFileList
lazy from sot_tui.screens.text_box.box import TextBox
lazy from sot_tui.screens.window_state import MachineState

_MAX_EDITOR_ROWS = 8


class CommentEditor:
    """Edits one review comment at a time inside the diff, and saves it after every change."""

    def __init__(
        self, comments: ReviewComments, view: DiffView, redraw_comments: Callable[[], None], field: TextBox
    ) -> None:
        self._comments = comments
        self._view = view
        self._redraw_comments = redraw_comments
        self.field = field
        self.editing_id = ""
        """The id of the open comment; empty while the editor is closed."""

    def open(self, comment: ReviewComment) -> None:
        self._comments.by_id[comment.id] = comment
        self.editing_id = comment.id
        self._view.range_from = None
        self.field.set_text(show.sanitize_for_editing(comment.text))
        self.field.display = True
        self.field.screen.set_focus(self.field, scroll_visible=False)
        self.save_typed_text()

    def save_typed_text(self) -> None:
        """Save the text of the comment being edited, and resize the text field to fit it."""
        key = self.editing_id
        if key:
            self._comments.save_comment(self._with_typed_text(self._comments.by_id[key]))
            if len(self._view.find_screen_rows_of_comment(key)) != len(self.wrap_comment(key, self._view.code_width)):
                self._redraw_comments()
            self._view.move_cursor(self._view.find_screen_rows_of_comment(key)[-1])
            self.place_over_comment()

    def _with_typed_text(self, comment: ReviewComment) -> ReviewComment:
        edits_finding = bool(comment.author) and comment.text != self.field.text
        return comment.replace(text=self.field.text, edited=comment.edited or edits_finding)

    async def edit_in_editor(self, machine_state: MachineState) -> None:
        error = await self.field.edit_in_editor(machine_state)
        if error:
            machine_state.show_error(error)

    def close(self, *, is_finished: bool) -> None:
        """Stop editing the comment and save it, or delete it if it is empty.

        A new comment stays a draft unless `is_finished` is true.
        """
        comment = self._comments.by_id[self.editing_id]
        self.editing_id = ""
        comment = self._with_typed_text(comment).replace(draft=comment.draft and not is_finished)
        if comment.text.strip():
            self._comments.save_comment(comment)
        else:
            self._comments.delete_comment(comment)
        if self.field.screen.focused is self.field:
            self.field.screen.set_focus(self._view)
        self.field.display = False
        self._redraw_comments()

    def place_over_comment(self) -> None:
        """Move and resize the field so that it covers the open comment's rows."""
        # The first row is the comment's heading, which stays visible.
        rows = self._view.find_screen_rows_of_comment(self.editing_id)[1:]
        if rows:
            self.field.styles.offset = (self._view.gutter_width, rows[0] - self._view.scroll_offset.y)
            self.field.styles.width = self._view.code_width
            self.field.styles.height = len(rows)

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
        """Return the line above a comment. A finding names its file too if that file is not in the view."""
        if not comment.author:
            return f"Your comment on {comment.line_range}"
        if comment.path in self._view.rows:
            place = comment.line_range
        else:
            place = format_location(comment) if comment.path else ""
        author = f"{comment.author}, edited" if comment.edited else comment.author
        parts = (author, comment.severity or "summary", place)
        return show.sanitize(" · ".join(filter(None, parts)))


_TEST_REQUEST = "The tests still pass without this change. Please add one that would fail without it."


class CommentActions(ActionGroup):
    """Runs the review screen's actions on comments. It owns the comment editor and the triage of findings."""

    def __init__(
        self,
        screen: BaseScreen[None],
        comments: ReviewComments,
        view: DiffView,
        files: ChangedFileList,
        redraw: Callable[[], None],
        field: TextBox,
    ) -> None:
        super().__init__(screen)
        self.comments = comments
        self.diff = view
        self.files = files
        self.redraw = redraw
        self.editor = CommentEditor(comments, view, redraw, field)
        self.findings = FindingTriage(comments, view, redraw)

    def close_editor(self, action: str) -> None:
        """Close the comment editor, if it is open.

        A new comment counts as finished, unless `action` is `back`, which leaves it as a draft.
        """
        if self.editor.editing_id:
            self.editor.close(is_finished=action != "back")
            self._screen.refresh_from_agent_snapshot()

    def find_selected_comment(self) -> ReviewComment | None:
        """Return the comment that is selected in the file list if that has focus, else the one under the cursor."""
        if self._screen.focused is self.files:
            return self.comments.by_id.get((self.files.selected_key or "").partition(":")[2])
        spot = self.diff.screen_row_at_cursor
        return self.comments.by_id.get(spot.comment) if spot else None

    def action_comment(self) -> None:
        """Start a comment on the current line or range, or edit the unsent comment that is already there."""
        view = self.diff
        comment = None if self.diff.range_from else self.find_selected_comment()
        if comment is None or comment.sent:
            if view.screen_row_at_cursor is None:
                onward, reply = (key_label_for(name, KeyContext.CHANGES) for name in ("next_change", "reply"))
                self.machine_state.show_error(
                    f"A comment is about a line of code. Press {onward} to go to one, or {reply} to write to the agent"
                )
                return
            if not view.selected_code_rows():
                self.machine_state.show_error("Select lines of code in one file first")
                return
            path = view.get_path_and_line_at_cursor()[0]
            blob = next(file.blobs[1] for file in view.files if file.path == path)
            new = create_empty_comment(path, view.selected_code_rows()).replace(blob=blob)
            own = (old for old in self.comments.by_id.values() if not (old.sent or old.author))
            # A comment of the user's on the same lines is reopened, so that they do not get a second one.
            comment = next((old for old in own if (old.place, old.quote) == (new.place, new.quote)), new)
        if self.findings.scroll_to_unseen_part(comment):
            return
        if comment.path not in view.rows and not comment.author:
            self.machine_state.show_error(
                f"That file is not in this view. Press {key_label_for('next_view', KeyContext.CHANGES)} for another"
            )
            return
        self.editor.open(comment)

    def action_untested(self) -> None:
        """Put a comment that asks for a test on each untested change that has no unsent comment yet."""
        view = self.diff
        taken = {old.place for old in self.comments.by_id.values() if not old.sent}
        blobs = {file.path: file.blobs[1] for file in view.files}
        count = 0
        for hunk in view.untested:
            rows = [view.rows[hunk.path][at] for at in view.find_rows_of_hunk(hunk)]
            if not rows:
                continue
            new = create_empty_comment(hunk.path, rows)
            if new.place not in taken:
                count += 1
                new = new.replace(id=f"{new.id}{count}", text=_TEST_REQUEST, draft=False, blob=blobs[hunk.path])
                self.comments.save_comment(new)
        self.redraw()
        send = key_label_for("send", KeyContext.CHANGES)
        self.machine_state.show_success(f"Added {pluralize(count, 'comment')}. Press {send} to send")

    @in_worker("delete")
    async def action_delete(self) -> None:
        """Delete the selected comment. Asks first if that would lose text that the user has not sent."""
        comment = self.find_selected_comment()
        if comment is None:
            return
        if comment.is_undecided:
            self.findings.drop(comment)
            return
        facts = (("Comment", comment.text),)
        dialog = ConfirmDialog(self.machine_state, "Delete this comment?", facts, Dangerous("Delete"))
        choice: int = 1 if comment.sent else await self._screen.push_screen_and_await_result(dialog)
        if choice:
            self.comments.delete_comment(comment)
            self.redraw()

    def action_copy(self) -> None:
        """Copy the comments as the message that would be sent."""
        text = format_comments(self.comments.comments_ready_to_send)
        self._screen.copy_with_notice(show.sanitize_for_editing(text), "the comments")
