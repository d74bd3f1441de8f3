"""Tells an agent that its work was committed, without starting a turn or changing the user's next prompt.

Claude Code gets the note from its prompt hook, and Codex from the server of its terminal. The others are not told.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from sot_tui.agents.channels import signal_files
from sot_tui.base import paths
lazy from sot_tui.agents.sessions.codex_server import CodexClient
lazy from sot_tui.agents.sessions.session import BY_SERVER, Session
lazy from sot_tui.comm.home import CommHome

FLAG = "committed"
"""The session's flag that makes the hook of its next prompt add the note."""
TEXT = (
    "From sot-tui: work from this folder has been committed or merged, so any earlier `git status` is out of date. "
    "This needs no reply."
)
"""It names no branch or commit, because it ranks as a system message and their names are untrusted."""


def send_commit_notes(home: CommHome, environ: Mapping[str, str], sessions: Iterable[Session]) -> None:
    """A note that cannot be delivered is dropped. It blocks."""
    for session in sessions:
        if session.channel != BY_SERVER:
            signal_files.get_signal_file(home, environ, session.id).create_flag_file(FLAG)
        elif session.row:
            with suppress(OSError):
                server = CodexClient(home.clock)
                with server.socket:
                    server.connect(paths.answer_socket_path(paths.row_folder(environ, session.row)))
                    server.add_notice_to_turn(session.id, TEXT)
