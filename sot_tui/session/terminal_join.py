"""Automatically joins interactive Claude Code sessions in plain terminals, once `sot-tui setup` has run.

Each gets its own handle. A session that already has an identity keeps it, and `claude -p` gets none.
"""

from __future__ import annotations

import os

from sot_tui.agents.sessions import handle_links
from sot_tui.base import program
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names, registry
from sot_tui.session import identity, joining, own_identity, terminal_slots

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context


def join(home: Home, environ: Mapping[str, str], cwd: str) -> tuple[str, ...]:
    """Join if the session has no address; return lines for stderr. Raises SotError and OSError."""
    if environ.get("CLAUDE_CODE_SESSION_ATTENDED") != "1":
        return ()
    context = identity.who_am_i(home, environ, cwd)
    slot = terminal_slots.path(home, environ, context.host)
    if context.refusal or not context.self_file.shared or not slot or _has_address(home, environ, context):
        return ()
    # The lock keeps terminals that are restored at the same time from choosing the same name.
    with terminal_slots.locked(home, environ, context.host):
        name = own_identity.free_name(home, environ, context)
        request = joining.Wish(name, joining.expertise_in(environ.get("SOT_COMM_EXPERTISE", "")))
        return joining.join(home, {**environ, "SOT_COMM_SELF_FILE": slot}, cwd, request).notes if name else ()


def leave(home: Home, environ: Mapping[str, str], cwd: str) -> None:
    """Release the handle that `auto_join` took. Unread mail is kept for the project's next session."""
    if terminal_slots.existing(home, environ, names.declared_host(environ, home.procs)):
        context = identity.who_am_i(home, environ, cwd)
        is_own_slot = context.self_file.path == terminal_slots.path(home, environ, context.host)
        if is_own_slot and not context.refusal and not handle_links.is_anothers(home, environ, context.name):
            joining.leave(home, context)


def extend_path(home: Home, environ: Mapping[str, str]) -> None:
    """Append the folders of `sot-tui` and the comm scripts to the session's PATH if needed. Raises OSError."""
    wanted = {"comm-send.sh": f"{home.path}/bin", program.NAME: os.path.dirname(program.lasting_path(environ))}
    folders = [folder for name, folder in wanted.items() if not program.on_path(name, environ)]
    if folders and environ.get("CLAUDE_ENV_FILE"):
        file = home.disk.open(environ["CLAUDE_ENV_FILE"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        try:
            home.disk.write(file, os.fsencode(f'export PATH="$PATH":{program.shell_word(":".join(folders))}\n'))
        finally:
            home.disk.close(file)


def _has_address(home: Home, environ: Mapping[str, str], context: Context) -> bool:
    """Return whether the user joined from this project's shell, and no other running agent uses that handle."""
    is_joined = isinstance(context.book, registry.Registry) and context.book.entry(context.name) is not None
    return is_joined and not handle_links.is_anothers(home, environ, context.name)
