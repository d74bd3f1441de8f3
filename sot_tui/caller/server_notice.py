"""Words the notice of mail for an agent whose polls `agents/doors/server_companion.py` approves."""

from __future__ import annotations

from sot_tui.agents import poll_command
from sot_tui.base import processes, program
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.caller.announced_mail import NOTICE

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session


def build_server_notice(session: Session) -> str:
    """Return the usual notice, with the poll's full path if only that would be approved. Blocks."""
    if not (session.row and session.pid):
        return NOTICE
    environ = processes.read_selected_env_vars(session.pid, ("HOME", "PATH", "TMPDIR"))
    if environ is processes.UNKNOWN:
        return NOTICE  # the refusal of the short name gives the path too
    if not poll_command.needs_full_path(f"{program.NAME} poll", environ, session.folder):
        return NOTICE
    return f"{NOTICE} Here it needs its full path, so run: {poll_command.build_absolute_poll_command(environ)}"
