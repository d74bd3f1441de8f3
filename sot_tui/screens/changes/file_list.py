"""The changed files by folder, and below them the comments."""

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
    """A key is a kind of row, a colon, and the number of the file or the id of the comment that the row leads to."""

    def __init__(self) -> None:
        super().__init__(self._pieces, id="files")
        self._said: dict[str, list[Piece]] = {}

    def fill(self, files: tuple[File, ...], comments: Comments, but: str) -> None:
        """Show these, without the comment that is being written."""
        said, above = {}, ""
        for number, one in enumerate(files):
            folder, name = os.path.split(one.path)
            if folder != above:
                said[f"folder:{number}"], above = [Piece(folder, "dim")], folder
            said[f"file:{number}"] = [Piece("  " * bool(folder) + name), *file_pieces(one)]
        written = sorted((one for one in comments.all.values() if one.id != but), key=comments.state, reverse=True)
        for state, group in groupby(written, comments.state):
            alike = list(group)
            said[f"gap:{alike[0].id}"] = [Piece("")]
            heading = f"{state.removeprefix('Delivered, ').removeprefix('agent ').capitalize()} ({len(alike)})"
            said[f"heading:{alike[0].id}"] = [Piece(heading, "dim")]
            for remark in alike:
                said[f"comment:{remark.id}"] = [Piece(f"{os.path.basename(remark.path)}, {remark.lines}", "second")]
                said[f"text:{remark.id}"] = [Piece(" ".join(remark.text.split()))]
        self._said = said
        self.show(list(said), "file:0")

    def _pieces(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        (text, part), *tail = self._said[key]
        name = show.fit(show.plain(text), width - 2 - sum(len(piece.text) for piece in tail))
        return Piece("▌" if selected and self.has_focus else " ", "bar"), Piece(name, part), *tail

    def step(self, lines: int) -> None:
        """Stop at files and comments only."""
        stops = [at for at, key in enumerate(self.keys) if key.startswith(("file:", "comment:"))][
            :: 1 if lines > 0 else -1
        ]
        aim = self._rank.get(self.selected or "", 0) + lines
        if stops:
            self.select(self.keys[next((at for at in stops if (at - aim) * lines >= 0), stops[-1])])
