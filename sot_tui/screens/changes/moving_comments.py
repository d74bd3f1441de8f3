"""Keeps the line numbers of unsent comments true while the agent goes on changing their files."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.errors import UnreadableError
from sot_tui.screens.changes.threads import run_in_daemon_thread
from sot_tui.work.review.comments import move_comment

if TYPE_CHECKING:
    from sot_tui.screens.changes.comments import ReviewComments
    from sot_tui.screens.changes.loading import DiffLoader, LoadedDiff


async def move_comments_with_their_lines(comments: ReviewComments, loaded: LoadedDiff, loader: DiffLoader) -> None:
    files = {path: entry.file for entry in loaded.diff.files for path in (entry.file.old_path, entry.file.path)}
    for comment in list(comments.by_id.values()):
        file = files.get(comment.path) if comment.first and not (comment.sent or comment.removed) else None
        if file is None or not file.blobs[1].strip("0") or (file.path, file.blobs[1]) == (comment.path, comment.blob):
            continue
        with suppress(UnreadableError):
            lines = await loader.load_file_lines(file.blobs[1], 0, 0)
            earlier: tuple[str, ...] = ()
            with suppress(UnreadableError):  # git may have dropped that version
                earlier = await loader.load_file_lines(comment.blob, 0, 0) if comment.blob else ()
            moved = await run_in_daemon_thread(move_comment, comment, earlier, lines)
            if moved and (current := comments.by_id.get(comment.id)):  # its text may have been edited meanwhile
                comments.save_comment(
                    current._replace(path=file.path, blob=file.blobs[1], first=moved[0], last=moved[1])
                )
