"""Copies text with `pbcopy` on a Mac, because Terminal.app ignores the escape sequence for copying (OSC 52)."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

from sot_tui.base import runner

if TYPE_CHECKING:
    from textual.app import App

PBCOPY_SECS = 5.0
_REMOTE_VARIABLES = ("SSH_CONNECTION", "SSH_TTY", "TEXTUAL_DRIVER")
"""Set over ssh and by `sot-tui web`, where the user's clipboard is on another machine."""


def copy_to_mac_clipboard(app: App[None], text: str) -> None:
    """Run `pbcopy` in a thread if the user sits at this Mac, and show a warning if it fails."""
    if sys.platform == "darwin" and not any(map(os.environ.get, _REMOTE_VARIABLES)):
        app.run_worker(lambda: _run_pbcopy(app, text), group="pbcopy", thread=True)


def _run_pbcopy(app: App[None], text: str) -> None:
    environ = {**os.environ, "LC_ALL": "en_US.UTF-8"}  # pbcopy decodes its input according to the locale
    try:
        code = runner.run_program(("pbcopy",), PBCOPY_SECS, env=environ, stdin=text.encode("utf-8", "replace")).code
        reason = f"it exited with {code}" if code else None
    except OSError as error:
        reason = error.strerror
    if reason:
        app.notify(f"pbcopy failed, so the text may not have been copied: {reason}", severity="warning", markup=False)
