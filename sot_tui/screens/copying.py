"""Copies text for the user, and tells them how far it got. Every copy in the dashboard goes through `TextCopier`.

The text always goes to the terminal as OSC 52, which no terminal confirms and many ignore. So it also goes to tmux's
buffer and to the system's clipboard program, where there are any. Only that program can confirm a copy.
"""

import asyncio
import os
import shutil
from collections.abc import Callable, Mapping

from textual.app import App

from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.engine.client import CommandOutcome
from sot_tui.screens import clipboard
from sot_tui.setup import tmux_clipboard
from sot_tui.setup.tmux_clipboard import EnclosingTmux

_CLIENT_VARIABLES = ("SSH_CONNECTION", "DISPLAY", "WAYLAND_DISPLAY", "XAUTHORITY")
"""These say where the user sits. Inside tmux, ours date from when the pane was opened."""


class CopyResult(Record):
    """How far a text got. By default, it was only sent to the terminal."""

    is_on_clipboard: bool = False
    tmux: EnclosingTmux | None = None
    """The tmux that has the text in a buffer."""
    error: str = ""
    missing_program: str = ""

    def describe(self, what: str) -> CommandOutcome:
        if self.is_on_clipboard:
            message = f"Copied {what}"
        elif self.tmux and self.tmux.reaches_terminal:
            message = f"Copied {what} to tmux's buffer (and the clipboard, if your terminal allows it)"
        elif self.tmux:
            message = f"Copied {what} to tmux's buffer only. The clipboard needs tmux's set-clipboard on"
        elif self.error:
            return CommandOutcome(succeeded=False, message=f"May not have copied {what}: {self.error}")
        elif self.missing_program:
            message = f"Copied {what} (if your terminal allows it; if not, install {self.missing_program})"
        else:
            message = f"Copied {what} (if your terminal allows it)"
        return CommandOutcome(succeeded=True, message=message)


class _CopyRequest(Record):
    text: str
    what: str
    report: Callable[[CommandOutcome], None]


class TextCopier:
    """Runs one copy at a time, so that the clipboard ends up with the latest."""

    def __init__(self) -> None:
        self.copied_by_program = ""
        """The last text that a program in a terminal has copied."""
        self._waiting: _CopyRequest | None = None
        self._is_busy = False

    def copy(self, app: App[None], text: str, report: Callable[[CommandOutcome], None], what: str = "") -> None:
        """Copy text, and call `report` with the outcome. `what` names the text; by default, its length does."""
        if not text:  # it would clear the clipboard
            report(CommandOutcome(succeeded=False, message="There is nothing to copy"))
            return
        text = text.encode("utf-8", "replace").decode()  # a file's name can hold a lone surrogate
        what = what or pluralize(len(text), "character")
        App.copy_to_clipboard(app, text)  # Textual's own method sends the OSC 52, and ours leads here
        if not (_is_in_tmux(os.environ) or clipboard.list_writers(os.environ)):
            report(_deliver(text, os.environ).describe(what))  # this runs no program
            return
        self._waiting = _CopyRequest(text, what, report)
        if not self._is_busy:
            self._is_busy = True
            app.run_worker(self._deliver_waiting_copies(), group="copy", exit_on_error=False)

    async def _deliver_waiting_copies(self) -> None:
        try:
            while request := self._waiting:
                self._waiting = None
                result = await asyncio.to_thread(_deliver, request.text, dict(os.environ))
                request.report(result.describe(request.what))
        finally:
            self._is_busy = False


def _is_in_tmux(environ: Mapping[str, str]) -> bool:
    return bool(environ.get("TMUX")) and not clipboard.is_in_browser(environ)


def _deliver(text: str, environ: Mapping[str, str]) -> CopyResult:
    """Hand text to tmux and to the clipboard program. Blocks."""
    if not _is_in_tmux(environ):
        result = _write_to_clipboard(text, environ)
        if environ.get("STY") and not result.error:
            return result.replace(error="GNU screen does not pass it on to your terminal")
        return result
    try:
        tmux = tmux_clipboard.query_tmux(environ)
        if not tmux.accepts_osc_52:
            tmux_clipboard.load_buffer(tmux, text, environ)
    except RefusedError as refused:
        return _write_to_clipboard(text, environ).replace(error=refused.message)
    return _write_to_clipboard(text, _follow_attached_client(tmux, environ)).replace(tmux=tmux)


def _follow_attached_client(tmux: EnclosingTmux, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment of a user who may have attached from elsewhere since the dashboard started."""
    current = dict(environ)
    current.update((name, tmux.variables[name]) for name in _CLIENT_VARIABLES if name in tmux.variables)
    if environ.get("SSH_CONNECTION") and not current["SSH_CONNECTION"]:
        current.pop("SSH_TTY", None)  # tmux does not update this one
    return {name: value for name, value in current.items() if value}


def _write_to_clipboard(text: str, environ: Mapping[str, str]) -> CopyResult:
    writers = clipboard.list_writers(environ)
    installed = [writer for writer in writers if shutil.which(writer.name, path=environ.get("PATH"))]
    if writers and not installed:
        return CopyResult(missing_program=writers[0].name)
    error = ""
    for writer in installed:
        try:
            writer.write(text, environ)
        except RefusedError as refused:
            error = error or refused.message
        else:
            return CopyResult(is_on_clipboard=True)
    return CopyResult(error=error)
