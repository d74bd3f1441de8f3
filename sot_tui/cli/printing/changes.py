"""Lays out a review's diff as rows, much as `git diff` prints one. No I/O."""

from sot_tui.base.text import sanitize_line
from sot_tui.git import diff, summary
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.git.reviews.values import FileDiff, ReviewDiff
lazy from sot_tui.screens.results.page import PageRow

_STYLE_OF_SIGN = {diff.ADDED: "added", diff.REMOVED: "removed"}


def lay_out_diff(review: ReviewDiff) -> list[PageRow]:
    """Raises UnreadableError if a patch is malformed."""
    rows = [_make_row(review.note, "dim")] if review.note else []
    for entry in review.files:
        rows += _lay_out_file(entry)
    return rows


def _lay_out_file(entry: FileDiff) -> list[PageRow]:
    description = ", ".join(filter(None, (summary.describe_file_change(entry.file), entry.generated)))
    rows = [_make_row(f"=== {entry.file.path}" + (f" ({description})" if description else ""), "strong")]
    for line in diff.parse_patches(entry.file, entry.patches):
        if line.sign in diff.CODE_SIGNS:
            rows.append(_make_row(f"{line.sign}{line.text}", _STYLE_OF_SIGN.get(line.sign, "")))
        elif line.sign != diff.FOLD:
            rows.append(_make_row(f"{line.sign} {line.text}", "dim"))
        elif line.hidden_count:
            rows.append(_make_row(f"@@ line {line.new + line.hidden_count} {line.text}".rstrip(), "literal"))
    return [*rows, ()]


def _make_row(text: str, style: str) -> PageRow:
    visible = diff.reveal_hidden_characters(text).expandtabs(4)
    return (StyledTextSpan(sanitize_line(visible, len(visible) + 1), style),)
