"""Keeps the session of an agent that was stopped because its task is finished: `session.json` in the run's folder."""

from sot_tui.agents.sessions.session import Session
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.engine.terminals.capsule.run_folder import SESSION_FILE, run_folder_path
lazy from sot_tui.base.disk import Disk

REASON = "its task is finished"
"""This text is stored as the run's reason and compared later, so it must not change."""


def _open_file(disk: Disk, row_folder: str, run: str) -> JsonFile:
    return JsonFile(disk, f"{run_folder_path(row_folder, run)}/{SESSION_FILE}")


def write(disk: Disk, row_folder: str, run: str, session: Session) -> None:
    """Raises OSError."""
    _open_file(disk, row_folder, run).write(encode_value(session))


def read(disk: Disk, row_folder: str, run: str) -> Session | None:
    """Return the saved session. None if the file is missing or unreadable; the agent is then listed as ended."""
    return _open_file(disk, row_folder, run).read_or_default(stored_as(Session), None)
