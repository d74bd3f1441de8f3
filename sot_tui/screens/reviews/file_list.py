"""The sidebar of the changes screen: changed files grouped by folder, followed by the review comments."""

import os
from collections.abc import Container
from itertools import groupby

from sot_tui.git import diff
from sot_tui.screens import show
from sot_tui.screens.reviews.status_text import format_line_counts_or_git_status
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
lazy from sot_tui.git.reviews.values import FileDiff
lazy from sot_tui.screens.reviews.comments import ReviewComments


def _build_file_rows(files: tuple[FileDiff, ...], viewed: Container[str]) -> dict[str, list[StyledTextSpan]]:
    spans = {}
    last_folder = ""
    for number, entry in enumerate(files):
        folder, name = os.path.split(diff.reveal_hidden_characters(entry.file.path))
        if folder != last_folder:
            spans[f"folder:{number}"] = [StyledTextSpan(folder, "dim")]
            last_folder = folder
        is_viewed = entry.fingerprint in viewed
        indent = "  " if folder else ""
        tick = "✓ " if is_viewed else ""
        label = StyledTextSpan(indent + tick + name, "dim" if is_viewed or entry.generated else "")
        spans[f"file:{number}"] = [label, *format_line_counts_or_git_status(entry.file)]
    return spans


class ChangedFileList(LineList):
    """The sidebar list. Keys have the form `kind:target`, where the target is a file index or a comment id."""

    def __init__(self) -> None:
        super().__init__(self._paint_row, id="files")
        self._spans_by_key: dict[str, list[StyledTextSpan]] = {}

    def show_files(self, files: tuple[FileDiff, ...]) -> None:
        """List the files of a diff that cannot have comments."""
        self._spans_by_key = _build_file_rows(files, viewed=())
        self.set_line_keys(list(self._spans_by_key), "file:0")

    def show_files_and_comments(self, files: tuple[FileDiff, ...], comments: ReviewComments, editing_id: str) -> None:
        """List the files and comments, except the comment that is being edited."""
        spans = _build_file_rows(files, comments.viewed)
        # The comments are grouped by their delivery status, and each takes two rows: its place and its text.
        listed = sorted(
            (item for item in comments.by_id.values() if item.id != editing_id),
            key=comments.get_delivery_status_label,
            reverse=True,
        )
        for state, group in groupby(listed, comments.get_delivery_status_label):
            members = list(group)
            spans[f"gap:{members[0].id}"] = [StyledTextSpan("")]
            heading = f"{state.removeprefix('Delivered, ').removeprefix('agent ').capitalize()} ({len(members)})"
            spans[f"heading:{members[0].id}"] = [StyledTextSpan(heading, "dim")]
            for comment in members:
                place = f"{os.path.basename(comment.path)}, {comment.line_range}" if comment.path else "In general"
                spans[f"comment:{comment.id}"] = [StyledTextSpan(place, "second")]
                spans[f"text:{comment.id}"] = [StyledTextSpan(" ".join(comment.text.split()))]
        self._spans_by_key = spans
        self.set_line_keys(list(spans), "file:0")

    def _paint_row(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        (text, part), *tail = self._spans_by_key[key]
        name = show.fit_to_width(show.sanitize(text), width - 2 - sum(len(piece.text) for piece in tail))
        return StyledTextSpan("▌" if selected and self.has_focus else " ", "bar"), StyledTextSpan(name, part), *tail

    def move_by_lines(self, lines: int) -> None:
        """Move the selection, skipping rows that are not a file or a comment."""
        stops = [index for index, key in enumerate(self.line_keys) if key.startswith(("file:", "comment:"))]
        if not stops:
            return
        if lines <= 0:
            stops.reverse()
        target = self._index_by_key.get(self.selected_key or "", 0) + lines
        at_or_past_target = (index for index in stops if (index - target) * lines >= 0)
        self.select_key(self.line_keys[next(at_or_past_target, stops[-1])])
