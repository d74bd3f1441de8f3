"""Reads images from the system's clipboard, and copies text on a Mac, whose Terminal.app ignores OSC 52."""

from __future__ import annotations

import os
import shutil
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents.prompts.attachments import detect_image_suffix
from sot_tui.base import runner

if TYPE_CHECKING:
    from textual.app import App

PBCOPY_SECS = 5.0
_REMOTE_VARIABLES = ("SSH_CONNECTION", "SSH_TTY", "TEXTUAL_DRIVER")
"""Set over ssh and by `sot-tui web`, where the user's clipboard is on another machine."""
READ_SECS = 5.0
_MAC_READER = ("osascript", "-e", "the clipboard as «class PNGf»")
_READERS = {
    "WAYLAND_DISPLAY": ("wl-paste", "--type", "image/png"),
    "DISPLAY": ("xclip", "-selection", "clipboard", "-target", "image/png", "-out"),
}


def read_image() -> bytes:
    """Return the clipboard's image as PNG; empty if it has none or cannot be read. Blocks."""
    for reader in _list_readers():
        with suppress(OSError, ValueError):
            data = runner.run_program(reader, READ_SECS).stdout
            if reader is _MAC_READER:
                # osascript prints the image in hexadecimal, as «data PNGf…».
                data = bytes.fromhex(data.decode("ascii", "ignore").partition("PNGf")[2])
            if detect_image_suffix(data):
                return data
    return b""


def explain_missing_image() -> str:
    programs = [reader[0] for reader in _list_readers()]
    if not programs:
        return "your clipboard cannot be read from here. Paste the image's path"
    if any(map(shutil.which, programs)):
        return "the clipboard gave no image"
    return f"reading the clipboard needs {programs[0]}"


def _list_readers() -> list[tuple[str, ...]]:
    if os.environ.get("TEXTUAL_DRIVER"):
        return []
    if _is_at_this_mac():
        return [_MAC_READER]
    return [reader for variable, reader in _READERS.items() if os.environ.get(variable)]  # ssh can forward a display


def _is_at_this_mac() -> bool:
    return not any(map(os.environ.get, _REMOTE_VARIABLES)) and sys.platform == "darwin"


def copy_to_mac_clipboard(app: App[None], text: str) -> None:
    """Run `pbcopy` in a thread if the user sits at this Mac, and show a warning if it fails."""
    if _is_at_this_mac():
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
