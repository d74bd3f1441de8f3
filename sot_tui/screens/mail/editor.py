"""Runs the user's editor on a private file, in place of the dashboard.

The command (the `editor` setting, `$VISUAL` or `$EDITOR`) is split into words and run without a shell, in its own
process group. Nothing is painted until it ends. Ctrl+Z stops only the editor, which is resumed at once, because there
is no shell to type `fg` in.
"""

import asyncio
import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress

from textual.app import App, SuspendNotSupported

from sot_tui.base import user_input
from sot_tui.engine.client import CreateTempFileForEditor, ReadAndDeleteEditorFile
from sot_tui.screens import show
lazy from sot_tui.screens.window_state import MachineState


def split_editor_command(command: str) -> list[str] | str:
    """Return the editor command split into arguments, or an error message if the command is empty or malformed."""
    expanded = user_input.resolve_typed_path(command, os.environ)
    if os.path.isabs(expanded) and os.path.isfile(expanded):  # the path may contain spaces
        return [expanded]
    try:
        argv = user_input.split_shell_command(command, os.environ)
    except ValueError as error:
        return f"the editor's command cannot be split into words ({error}): {command}"
    return argv or "No editor is set. Set VISUAL, EDITOR or the setting `editor`"


async def edit_file(app: App[None], command: str, path: str) -> str:
    """Open a file in the editor and wait for it to exit. Return an error message, or an empty string."""
    argv = split_editor_command(command)
    return argv if isinstance(argv, str) else await suspend_dashboard_and_run_program(app, [*argv, path])


async def edit_text(app: App[None], machine_state: MachineState, text: str) -> tuple[str, str]:
    """Edit text in the external editor. Return the new text (or the original, if unreadable) and any error."""
    editor_file = await machine_state.client.run_command(CreateTempFileForEditor(text))
    if editor_file.error:
        return text, editor_file.error
    error = await edit_file(app, machine_state.dashboard.editor, editor_file.path)
    body = await machine_state.client.run_command(ReadAndDeleteEditorFile(editor_file))
    if body.error:
        return text, error or body.error
    return show.sanitize_for_editing(body.text), error


async def suspend_dashboard_and_run_program(app: App[None], argv: list[str], folder: str | None = None) -> str:
    """Suspend the dashboard and run a program in its terminal. Return an error message, or an empty string."""
    try:
        with _ignore_sigquit(), app.batch_update(), app.suspend():
            terminal = _find_terminal_fd()
            error = await _run_in_foreground(argv, terminal, folder)
            if terminal is not None and _is_terminal_closed(terminal):
                app.exit()  # the hangup signal went to the editor instead of this process
            return error
    except SuspendNotSupported:
        return "An editor cannot be opened from this window"


async def _run_in_foreground(argv: list[str], terminal: int | None, folder: str | None) -> str:
    try:
        process = subprocess.Popen(argv, cwd=folder, process_group=None if terminal is None else 0)  # noqa: ASYNC220  (the app is suspended)
    except (OSError, ValueError) as error:
        return f"{argv[0]} could not be started: {getattr(error, 'strerror', None) or error}"
    try:
        if terminal is not None:
            _set_foreground_group(terminal, process.pid)
        code = await _wait_for_editor(process)
    except BaseException:
        with suppress(ProcessLookupError):
            if process.returncode is None:
                os.kill(process.pid, signal.SIGTERM)
        raise
    finally:
        if terminal is not None:
            _set_foreground_group(terminal, os.getpgrp())
    if code == 0:
        return ""
    return f"{argv[0]} ended with {code}" if code > 0 else f"{argv[0]} was ended by a signal"


@contextmanager
def _ignore_sigquit() -> Iterator[None]:
    """Ignore SIGQUIT, which Ctrl+Backslash sends to this process just before and after the editor owns the terminal.

    Uses a handler rather than SIG_IGN, which the editor would inherit. SIGINT still exits the dashboard cleanly.
    """
    previous = signal.signal(signal.SIGQUIT, _noop_signal_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGQUIT, previous)


def _noop_signal_handler(*_: object) -> None:
    """Do nothing. Unlike SIG_IGN, this handler is not inherited by child programs."""


def _find_terminal_fd() -> int | None:
    """Return the terminal's file descriptor, or None if this process is not in the foreground of a terminal."""
    for descriptor in (0, 2):
        with suppress(OSError):
            if os.isatty(descriptor) and os.tcgetpgrp(descriptor) == os.getpgrp():
                return descriptor
    return None


def _is_terminal_closed(terminal: int) -> bool:
    try:
        os.tcgetpgrp(terminal)
    except OSError:
        return True
    return False


def _set_foreground_group(terminal: int, group: int) -> None:
    """Make a process group the terminal's foreground group."""
    # A background process may do this only with SIGTTOU blocked. Blocking affects this thread alone, whereas SIG_IGN
    # would be inherited by whatever the engine thread starts meanwhile.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTOU})
    try:
        with suppress(OSError):  # the editor has already exited
            os.tcsetpgrp(terminal, group)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


async def _wait_for_editor(process: subprocess.Popen[bytes]) -> int:
    """Return the editor's exit code, resuming it whenever it stops: by Ctrl+Z, or by reading the terminal too early.

    asyncio does not report stops, so a thread calls `waitpid`.
    """
    exit_code: Future[int] = Future()
    exit_code.set_running_or_notify_cancel()

    def block_until_editor_exits() -> None:
        try:
            while os.WIFSTOPPED(status := os.waitpid(process.pid, os.WUNTRACED)[1]):
                with suppress(OSError):  # it was killed meanwhile, or has no process group of its own
                    os.killpg(process.pid, signal.SIGCONT)
        except ChildProcessError:  # SIGCHLD is ignored, so the exit code is lost
            status = 0
        process.returncode = os.waitstatus_to_exitcode(status)
        exit_code.set_result(process.returncode)

    threading.Thread(target=block_until_editor_exits, name="sot-editor", daemon=True).start()
    return await asyncio.wrap_future(exit_code)
