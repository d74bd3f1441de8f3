"""Runs the user's editor on a private file, in place of the dashboard.

The command (the `editor` setting, `$VISUAL` or `$EDITOR`) is split into words and run without a shell, in its own
process group. Nothing is painted until it ends. Ctrl+Z stops only the editor, which is resumed at once, because there
is no shell to type `fg` in.
"""

from __future__ import annotations

import asyncio
import os
import signal
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from textual.app import SuspendNotSupported

from sot_tui.base import typed_values
from sot_tui.engine.client import LayOut, TakeUp
from sot_tui.screens import show

if TYPE_CHECKING:
    from asyncio.subprocess import Process
    from collections.abc import Iterator

    from textual.app import App

    from sot_tui.screens.desk import Desk

WAKE_SECS = 0.2
"""Seconds between two looks whether the editor was stopped."""


def words_of(command: str) -> list[str] | str:
    """Return the words of an editor's command, or why it is none."""
    whole = typed_values.path(command, os.environ)
    if os.path.isabs(whole) and os.path.isfile(whole):  # its path may have blanks
        return [whole]
    try:
        words = typed_values.command(command, os.environ)
    except ValueError as error:
        return f"the editor's command cannot be split into words ({error}): {command}"
    return words or "No editor is set. Set VISUAL, EDITOR or the setting `editor`"


async def edit(app: App[None], command: str, path: str) -> str:
    """Open a file in the editor and wait for its end; return what went wrong, or nothing."""
    words = words_of(command)
    return words if isinstance(words, str) else await run(app, [*words, path])


async def edit_text(app: App[None], desk: Desk, text: str) -> tuple[str, str]:
    """Let the user edit a text. Return the result, which is unchanged if it cannot be read back, and any error."""
    sheet = await desk.client.do(LayOut(text))
    if sheet.fault:
        return text, sheet.fault
    fault = await edit(app, desk.editor, sheet.path)
    body = await desk.client.do(TakeUp(sheet))
    return text if body.fault else show.written(body.text), fault or body.fault


async def run(app: App[None], words: list[str], folder: str | None = None) -> str:
    """Give the terminal to a program until it ends; return what went wrong, or nothing."""
    try:
        with _unmoved(), app.batch_update(), app.suspend():
            terminal = _terminal()
            fault = await _run(words, terminal, folder)
            if terminal is not None and _is_gone(terminal):
                app.exit()  # the signal that says so went to the editor
            return fault
    except SuspendNotSupported:
        return "An editor cannot be opened from this window"


async def _run(words: list[str], terminal: int | None, folder: str | None) -> str:
    try:
        process = await asyncio.create_subprocess_exec(
            *words, cwd=folder, process_group=None if terminal is None else 0
        )
    except (OSError, ValueError) as error:
        return f"{words[0]} could not be started: {getattr(error, 'strerror', None) or error}"
    try:
        if terminal is not None:
            _give(terminal, process.pid)
        watch = asyncio.ensure_future(_keep_awake(process))
        try:
            code = await process.wait()
        finally:
            watch.cancel()
    except BaseException:
        with suppress(ProcessLookupError):
            process.terminate()
        raise
    finally:
        if terminal is not None:
            _give(terminal, os.getpgrp())
    return "" if code == 0 else f"{words[0]} ended with {code}" if code > 0 else f"{words[0]} was ended by a signal"


@contextmanager
def _unmoved() -> Iterator[None]:
    """Go on at SIGQUIT: just before and after the editor has the terminal, that key of it signals us.

    A handler and not SIG_IGN, which the editor would inherit. SIGINT ends the dashboard cleanly, whenever it comes.
    """
    was = signal.signal(signal.SIGQUIT, _go_on)
    try:
        yield
    finally:
        signal.signal(signal.SIGQUIT, was)


def _go_on(*_: object) -> None:
    """Do nothing."""


def _terminal() -> int | None:
    """Return the descriptor of our terminal, None where there is none to hand over."""
    for descriptor in (0, 2):
        with suppress(OSError):
            if os.isatty(descriptor) and os.tcgetpgrp(descriptor) == os.getpgrp():
                return descriptor
    return None


def _is_gone(terminal: int) -> bool:
    try:
        os.tcgetpgrp(terminal)
    except OSError:
        return True
    return False


def _give(terminal: int, group: int) -> None:
    """Make a process group the one that the terminal's keys go to."""
    # A background process may do this only with SIGTTOU blocked. Blocking affects this thread alone, whereas SIG_IGN
    # would be inherited by whatever the engine thread starts meanwhile.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTOU})
    try:
        with suppress(OSError):  # the editor has ended already
            os.tcsetpgrp(terminal, group)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


async def _keep_awake(process: Process) -> None:
    """Wake the editor whenever it is stopped: by Ctrl+Z, or because it read before the terminal was its own."""
    while True:
        await asyncio.sleep(WAKE_SECS)
        _wake(process.pid)


def _wake(pid: int) -> None:
    with suppress(OSError):  # it has ended
        if os.waitid(os.P_PID, pid, os.WSTOPPED | os.WNOHANG) is not None:
            os.killpg(pid, signal.SIGCONT)
