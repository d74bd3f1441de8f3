"""Creates review comments, places them in a diff, and formats them as a message. No I/O."""

import time
from collections.abc import Sequence
lazy from difflib import SequenceMatcher

from sot_tui.base.plurals import pluralize
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.git import diff
from sot_tui.git.reviews.values import ReviewComment

_MAX_QUOTED_LINES = 40
_MAX_QUOTED_CHARS = 500


def _truncate_and_escape_diff_line(row: diff.DiffLine) -> str:
    return diff.reveal_hidden_characters(row.text[:_MAX_QUOTED_CHARS])


def create_empty_comment(path: str, rows: Sequence[diff.DiffLine]) -> ReviewComment:
    """Return an empty comment on the given diff lines."""
    new = [row.new for row in rows if row.new]
    numbers = new or [row.old for row in rows]
    quoted = [row.sign + _truncate_and_escape_diff_line(row) for row in rows]
    if len(quoted) > _MAX_QUOTED_LINES:
        quoted[_MAX_QUOTED_LINES - 2 : -1] = [f" ({len(quoted) - _MAX_QUOTED_LINES + 1} more lines)"]
    return ReviewComment(str(time.time_ns()), path, numbers[0], numbers[-1], not new, "\n".join(quoted))


def find_diff_line_for_comment(comment: ReviewComment, rows: Sequence[diff.DiffLine]) -> int | None:
    """Return the index of the diff line under which to show a review comment, or None.

    It is the line that matches the last code line quoted in the comment. If several match, the one nearest to the
    comment's original line number is used.
    """
    if not comment.quote:
        return None
    last = comment.quote.rpartition("\n")[2]
    signs = (diff.REMOVED,) if last.startswith(diff.REMOVED) else (diff.ADDED, diff.SAME)
    matches = [
        index for index, row in enumerate(rows) if _truncate_and_escape_diff_line(row) == last[1:] and row.sign in signs
    ]
    return min(matches, key=lambda index: abs((rows[index].new or rows[index].old) - comment.last), default=None)


def move_comment(comment: ReviewComment, earlier: Sequence[str], lines: Sequence[str]) -> tuple[int, int] | None:
    """Return the first and last number of a comment's lines in a changed file, or None if they cannot be found.

    `earlier` has the file's lines as they were when the comment was written, and `lines` as they are now. Without
    `earlier`, the nearest line with the quoted text is taken.
    """
    if not earlier:
        last = next((row[1:] for row in reversed(comment.quote.split("\n")) if row[:1] != diff.REMOVED), None)
        matches = (
            line_number
            for line_number, line in enumerate(lines, 1)
            if diff.reveal_hidden_characters(line[:_MAX_QUOTED_CHARS]) == last
        )
        number = min(matches, key=lambda line_number: abs(line_number - comment.last), default=0)
        return (max(1, number - comment.last + comment.first), number) if number else None
    blocks = SequenceMatcher(None, earlier, lines).get_opcodes()

    def move(number: int) -> int:
        _, start, _, new_start, new_end = next((block for block in blocks if block[1] < number <= block[2]), blocks[-1])
        return max(1, min(new_start + number - start, new_end))

    return move(comment.first), move(comment.last)


def format_location(comment: ReviewComment) -> str:
    if not comment.first:
        return sanitize_line(comment.path) or "In general"
    lines = str(comment.first) if comment.first == comment.last else f"{comment.first}-{comment.last}"
    side = " (in the old file)" if comment.removed else ""
    return f"{sanitize_line(comment.path)}:{lines}{side}"


def format_findings(comments: Sequence[ReviewComment]) -> str:
    """Format a reviewer's summary and findings as text."""
    parts = (
        f"{format_location(comment)} ({comment.severity})\n{comment.text}" if comment.severity else comment.text
        for comment in comments
    )
    return "\n\n".join(parts)


def format_comments(comments: Sequence[ReviewComment]) -> str:
    """Format review comments as one message. Every code line is quoted, so none can pass for the user's own words."""
    parts = [f"{pluralize(len(comments), 'comment')} on your changes."]
    for comment in sorted(comments, key=lambda comment: (comment.path, comment.first)):
        heading = format_location(comment)
        if comment.author:
            origin = ", ".join(filter(None, (f"from a review by {comment.author}", comment.severity)))
            heading += f" ({sanitize_line(origin)})"
        quoted = (f"> {line}" for line in sanitize_lines(comment.quote).split("\n") if comment.quote)
        parts.append("\n".join((heading, *quoted, comment.text.strip())))
    return "\n\n".join(parts)
