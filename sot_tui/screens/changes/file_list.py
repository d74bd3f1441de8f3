"""The sidebar of the changes screen: changed files grouped by folder, followed by the review comments."""

from __future__ import annotations

import os
from itertools import groupby
from typing import TYPE_CHECKING

from sot_tui.screens import show
from sot_tui.screens.changes.git_watch import file_pieces
from sot_tui.screens.widgets.lines import Lines, Piece

if TYPE_CHECKING:
    from sot_tui.screens.changes.comments import Comments
    from sot_tui.work.changes import File


class FileList(Lines):
    """The sidebar list. Keys have the form `kind:target`, where the target is a file index or a comment id."""

    def __init__(self) -> None:
        super().__init__(self._pieces, id="files")
        self._said: dict[str, list[Piece]] = {}

    def fill(self, files: tuple[File, ...], comments: Comments, editing_id: str) -> None:
        """List the files and comments, except the comment that is being edited."""
        spans, last_folder = {}, ""
        for number, item in enumerate(files):
            folder, name = os.path.split(item.path)
            if folder != last_folder:
                spans[f"folder:{number}"], last_folder = [Piece(folder, "dim")], folder
            spans[f"file:{number}"] = [Piece("  " * bool(folder) + name), *file_pieces(item)]
        listed = sorted(
            (item for item in comments.all.values() if item.id != editing_id), key=comments.state, reverse=True
        )
        for state, group in groupby(listed, comments.state):
            members = list(group)
            spans[f"gap:{members[0].id}"] = [Piece("")]
            heading = f"{state.removeprefix('Delivered, ').removeprefix('agent ').capitalize()} ({len(members)})"
            spans[f"heading:{members[0].id}"] = [Piece(heading, "dim")]
            for comment in members:
                spans[f"comment:{comment.id}"] = [Piece(f"{os.path.basename(comment.path)}, {comment.lines}", "second")]
                spans[f"text:{comment.id}"] = [Piece(" ".join(comment.text.split()))]
        self._said = spans
        self.show(list(spans), "file:0")

    def _pieces(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        (text, part), *tail = self._said[key]
        name = show.fit(show.plain(text), width - 2 - sum(len(piece.text) for piece in tail))
        return Piece("▌" if selected and self.has_focus else " ", "bar"), Piece(name, part), *tail

    def step(self, lines: int) -> None:
        """Move the selection, skipping rows that are not a file or a comment."""
        stops = [at for at, key in enumerate(self.keys) if key.startswith(("file:", "comment:"))][
            :: 1 if lines > 0 else -1
        ]
        target = self._rank.get(self.selected or "", 0) + lines
        if stops:
            self.select(self.keys[next((at for at in stops if (at - target) * lines >= 0), stops[-1])])
