"""Notifies an agent session of mail by touching an empty file that the agent watches (its signal file).

The file carries no data: touching it makes the agent run sot-tui's hook, which checks for mail. The hook creates the
file when it asks the agent to watch it. So if the file exists, the session can be notified this way. Hooks also keep
per-session flags in the same folder, as empty files.
"""

import os
from collections.abc import Collection, Mapping
from contextlib import suppress

from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.base import paths
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

TURN = "turn"
"""Flags an unfinished turn. No hook runs on Esc, so the flag then stays until the next turn ends."""
RETENTION_SECS = 30 * 86400.0


def get_signal_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/bells"


class SignalFile(Record):
    """The file that is touched to notify one session of new mail. It may not exist yet."""

    home: CommHome
    path: str

    @property
    def exists(self) -> bool:
        """Whether the signal file exists. If it does, the agent session is watching it for notice of new mail."""
        return os.path.exists(self.path)

    def create(self, agent_pid: int) -> str:
        """Create this session's signal file, and record that process `agent_pid` now runs the session.

        Returns the id of that process's previous session, or "" if none was recorded. Raises OSError.
        """
        directory, session = os.path.split(self.path)
        disk = self.home.disk
        previous = b""
        paths.make_folder(disk, directory)
        self._create_empty_file(self.path)
        with suppress(FileNotFoundError):
            previous = disk.read_with_size_limit(f"{directory}/.of-{agent_pid}", 1024)
        disk.write_atomically(f"{directory}/.of-{agent_pid}", session.encode())
        return previous.decode("ascii", "replace")

    def notify_session(self) -> None:
        """Notify the session by updating the file's modification time. Raises OSError."""
        os.utime(self.path)

    def has_flag_file(self, mark: str) -> bool:
        return os.path.exists(f"{self.path}.{mark}")

    def create_flag_file(self, mark: str) -> None:
        """Set the flag `mark` on this session, by creating an empty file named `<signal file>.<mark>`.

        Does nothing if the session's signal file does not exist.
        """
        if self.exists:
            with suppress(OSError):
                self._create_empty_file(f"{self.path}.{mark}")

    def delete_flag_file(self, mark: str) -> None:
        if self.path:
            self.home.disk.discard(f"{self.path}.{mark}")

    def _create_empty_file(self, path: str) -> None:
        self.home.disk.close(self.home.disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC))


def get_signal_file(home: CommHome, environ: Mapping[str, str], session: str) -> SignalFile:
    """Return the file that is touched to notify a session of mail. Its path is "" if the session id is invalid."""
    return SignalFile(home, f"{get_signal_folder(environ)}/{session}" if is_valid_conversation_id(session) else "")


def remove_ended_session_files(
    home: CommHome, environ: Mapping[str, str], open_sessions: Collection[str], directory: str = ""
) -> None:
    """Delete the per-session files in `directory` whose session has ended and that are older than `RETENTION_SECS`.

    `directory` defaults to the folder of the files that notify sessions of new mail.
    """
    directory = directory or get_signal_folder(environ)
    with suppress(OSError):
        for name in home.disk.listdir(directory):
            path = f"{directory}/{name}"
            is_old = home.clock.now() - home.disk.stat(path).st_mtime > RETENTION_SECS
            # A flag file is named `<session>.<flag>`.
            if is_old and name.partition(".")[0] not in open_sessions:
                home.disk.unlink(path)
