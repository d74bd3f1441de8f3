"""Writes each merge and undo to the event log, with who asked for it. It needs no daemon."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import log_file, paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line

if TYPE_CHECKING:
    from sot_tui.work.merge.context import MergeContext


def log_merge_event(context: MergeContext, project: str, text: str, *, good: bool) -> None:
    """Write a line about a merge in `project` to the event log. A failure to write it is ignored."""
    line = f"asked by {context.requester}, in {project}: {text}"
    if context.log:
        context.log(line, good)
        return
    data = f"{format_timestamp(context.home.clock.now())} merge {sanitize_line(line)}\n".encode("utf-8", "replace")
    with suppress(OSError):
        log_file.append_with_rotation(context.home.disk, paths.events_log_path(os.environ), data)
