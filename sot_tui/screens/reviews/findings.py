"""Takes the user through a reviewer's findings. One can be kept or edited only after all of it was on the screen."""

from collections.abc import Callable

from sot_tui.base.plurals import pluralize
from sot_tui.screens.actions import KeyContext, format_shortest_key
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.status.reviews import AgentReview
lazy from sot_tui.git.reviews.values import ReviewComment
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.reviews.comments import ReviewComments
lazy from sot_tui.screens.reviews.diff_view import DiffView


class FindingTriage:
    """Moves the diff's cursor from finding to finding, and keeps or drops each one.

    A finding is a comment by the reviewing agent. It stays a draft, or "undecided", until the user keeps it. This class
    has no state of its own: the comments are in `ReviewComments`, and the view knows which rows it has painted.
    """

    def __init__(self, comments: ReviewComments, view: DiffView, redraw_comments: Callable[[], None]) -> None:
        self._comments = comments
        self._view = view
        self._redraw_comments = redraw_comments

    @property
    def at_cursor(self) -> ReviewComment | None:
        """The reviewer's comment under the cursor, unless it has been sent."""
        spot = self._view.screen_row_at_cursor
        comment = self._comments.by_id.get(spot.comment) if spot else None
        return comment if comment and comment.author and not comment.sent else None

    @property
    def undecided_ids(self) -> set[str]:
        return {comment.id for comment in self._comments.by_id.values() if comment.is_undecided and comment.severity}

    def toggle_kept(self, comment: ReviewComment) -> None:
        """Keep a finding and go to the next, or make a kept one undecided again. An unread part is shown instead."""
        if not self.scroll_to_unseen_part(comment):
            self._comments.save_comment(comment.replace(draft=not comment.draft))
            self._redraw_comments()
            if comment.draft:
                self.go_to_next(self._view.cursor_screen_row_index)

    def drop(self, comment: ReviewComment) -> None:
        self._comments.delete_comment(comment)
        self._redraw_comments()
        self.go_to_next(self._view.cursor_screen_row_index)

    def scroll_to_unseen_part(self, comment: ReviewComment) -> bool:
        """Show the next part of a finding that was never on the screen, and return whether there is one."""
        if not comment.is_undecided:
            return False
        view = self._view
        rows = view.find_screen_rows_of_comment(comment.id)
        unseen = [at for part, at in enumerate(rows) if (comment.id, part) not in view.painted_comment_rows]
        if unseen:
            view.move_cursor(unseen[0], 0)
        # A finding that has no rows in the view cannot have been read either.
        return bool(unseen) or not rows

    def go_to_next(self, start: int, direction: int = 1) -> None:
        """Move to the first undecided finding from the screen row `start` on, and wrap around at the end."""
        view = self._view
        tops = sorted(at for key in self.undecided_ids for at in view.find_screen_rows_of_comment(key)[:1])[::direction]
        if tops:
            view.move_cursor(next((at for at in tops if (at - start) * direction >= 0), tops[0]), view.size.height // 3)

    def describe(self, review: AgentReview, git: GitStatus, session: Session | None) -> str:
        """Return the sentence above the diff, or "" if there is nothing to say."""
        count = len(self.undecided_ids)
        # A review that is running, has failed or has found nothing describes itself. Otherwise the sentence counts the
        # findings that are left to decide, and names the keys.
        is_outdated = review.is_outdated(git)
        if (
            review.is_pending
            or review.has_current_error(git, session)
            or not (count or review.findings or review.error or is_outdated)
        ):
            return review.describe()
        if not count:
            return ""
        names = ("next_change", "fold", "comment", "delete")
        onward, keep, edit, drop = (format_shortest_key(name, KeyContext.CHANGES) for name in names)
        findings = pluralize(count, "finding")
        if is_outdated:
            findings += " on an earlier version"
        return f"{findings}: {onward} next, {keep} keep, {edit} edit, {drop} drop"
