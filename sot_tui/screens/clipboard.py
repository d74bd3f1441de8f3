"""Reads and writes the system's clipboard through its programs, if the user sits at this machine."""

import os
import shutil
import sys
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents.prompts.attachments import detect_image_suffix
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record

READ_SECS = 5.0
WRITE_SECS = 5.0
_MAC_READER = ("osascript", "-e", "the clipboard as «class PNGf»")
_READERS = {
    "WAYLAND_DISPLAY": ("wl-paste", "--type", "image/png"),
    "DISPLAY": ("xclip", "-selection", "clipboard", "-target", "image/png", "-out"),
}


class ClipboardWriter(Record):
    """A program that puts its input on the clipboard."""

    command: tuple[str, ...]
    encoding: str = "utf-8"

    @property
    def name(self) -> str:
        return self.command[0]

    def write(self, text: str, environ: Mapping[str, str]) -> None:
        """Run the program. Blocks, and raises RefusedError."""
        if self is _MAC_WRITER:
            environ = {**environ, "LC_ALL": "en_US.UTF-8"}  # pbcopy decodes its input according to the locale
        data = text.encode(self.encoding)
        try:
            # On X11 and Wayland, a child stays behind to serve the text. It would keep an output pipe open.
            result = runner.run_program(self.command, WRITE_SECS, env=environ, stdin=data, captures_output=False)
        except OSError as error:
            raise RefusedError(f"{self.name} failed: {error.strerror}") from error
        if result.code:
            raise RefusedError(f"{self.name} exited with {result.code}")


_MAC_WRITER = ClipboardWriter(("pbcopy",))
_WRITERS = (
    # Without a type, wl-copy guesses one from the text, and some programs then refuse to paste it.
    ("WAYLAND_DISPLAY", ClipboardWriter(("wl-copy", "--type", "text/plain;charset=utf-8"))),
    ("DISPLAY", ClipboardWriter(("xclip", "-selection", "clipboard", "-in"))),
    ("DISPLAY", ClipboardWriter(("xsel", "--clipboard", "--input"))),
    ("WSL_DISTRO_NAME", ClipboardWriter(("clip.exe",), encoding="utf-16-le")),  # it would misread UTF-8
)
"""In order of preference, each with the variable that shows that it applies."""


def is_in_browser(environ: Mapping[str, str]) -> bool:
    """Return whether `sot-tui web` serves this dashboard."""
    return bool(environ.get("TEXTUAL_DRIVER"))


def _is_user_elsewhere(environ: Mapping[str, str]) -> bool:
    return is_in_browser(environ) or bool(environ.get("SSH_CONNECTION") or environ.get("SSH_TTY"))


def list_writers(environ: Mapping[str, str]) -> list[ClipboardWriter]:
    """Return the programs that could reach the user's clipboard, whether or not they are installed."""
    # A forwarded display is the user's too, but xclip would hold the ssh session open after they log out.
    if _is_user_elsewhere(environ):
        return []
    if sys.platform == "darwin":
        return [_MAC_WRITER]
    return [writer for variable, writer in _WRITERS if environ.get(variable)]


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
    if is_in_browser(os.environ):
        return []
    if sys.platform == "darwin" and not _is_user_elsewhere(os.environ):
        return [_MAC_READER]
    return [reader for variable, reader in _READERS.items() if os.environ.get(variable)]  # ssh can forward a display
