"""Opens an agent's terminal for viewing: live, or as the screen that was saved when the agent ended.

A dashboard connects straight to the terminal host process, whether or not it runs the engine itself. Both run as the
same user on the same machine, so screens never pass through the engine. A failed connection is never taken to mean that
the agent has ended; only the files in the terminal's folder decide that.
"""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.comm import names
from sot_tui.engine.client import TerminalUnavailable
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import capsule_start, run_folder
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.engine.executors import ThreadRunner


async def open_terminal_viewer(
    disk: Disk, environ: Mapping[str, str], row_id: str, blocking: ThreadRunner
) -> CapsuleClient | TerminalUnavailable:
    """Connect to an agent's terminal. If it does not respond, return the status and saved screen of its last run."""
    if not names.is_file_safe_handle(row_id):
        return TerminalUnavailable(f"unknown workspace: {row_id}")
    folder = paths.row_folder(environ, row_id)
    try:
        return await _connect_and_read_screen(paths.capsule_socket_path(folder))
    except CapsuleVersionMismatch as error:
        return TerminalUnavailable(f"{error.message}; this dashboard speaks another one")
    except CapsuleUnreachable as unreachable:
        reason = unreachable.message
    return await blocking(lambda: _read_last_screen_and_exit_status(disk, folder, reason))


async def _connect_and_read_screen(path: str) -> CapsuleClient:
    """Reading the screen here turns a terminal that cannot be shown into a reason, and not into endless reconnects."""
    client = await CapsuleClient.open(path)
    try:
        await client.fetch_screen_snapshot()
    except BaseException:
        await client.close()
        raise
    return client


def _read_last_screen_and_exit_status(disk: Disk, folder: str, reason: str) -> TerminalUnavailable:
    """Explain from a terminal's folder why it cannot be viewed live, with its last screen if the agent has ended.

    `reason` is why the connection failed. It is the answer while the terminal's process still holds its lock.
    """
    try:
        if capsule_start.is_terminal_lock_held(disk, folder):
            return TerminalUnavailable(reason)
        run = run_folder.read_current_run_id(disk, folder)
        if not run:
            return TerminalUnavailable("it has never run")
        record = run_folder.read_run_record(disk, folder, run)
        if record is None or record.ended is None:
            return TerminalUnavailable("its terminal process is gone and left no exit status or last screen")
        screen = last_screen.read_last_screen(disk, run_folder.run_folder_path(folder, run))
    except SotError as unreadable:
        return TerminalUnavailable(unreadable.message)
    except OSError as error:  # the row's lock could not be checked
        return TerminalUnavailable(f"{folder} could not be looked at: {error.strerror}")
    description = record.exit_description if screen else f"{record.exit_description}; no screen was kept"
    return TerminalUnavailable(description, screen, record.ended)
