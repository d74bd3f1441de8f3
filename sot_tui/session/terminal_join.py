"""After `sot-tui setup`, each interactive Claude Code session in a plain terminal joins under an address of its own.

A session that has an identity already keeps it, and `claude -p` gets none.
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
    here = identity.who_am_i(home, environ, cwd)
    slot = terminal_slots.path(home, environ, here.host)
    if here.refusal or not here.self_file.shared or not slot or _has_address(home, environ, here):
        return ()
    # Terminals that are restored together must not choose the same name.
    with terminal_slots.locked(home, environ, here.host):
        name = own_identity.free_name(home, environ, here)
        wish = joining.Wish(name, joining.expertise_in(environ.get("SOT_COMM_EXPERTISE", "")))
        return joining.join(home, {**environ, "SOT_COMM_SELF_FILE": slot}, cwd, wish).notes if name else ()


def leave(home: Home, environ: Mapping[str, str], cwd: str) -> None:
    """Give back the address that `join` took. Unread mail stays for the next session in that project."""
    if terminal_slots.existing(home, environ, names.declared_host(environ, home.procs)):
        here = identity.who_am_i(home, environ, cwd)
        is_own_slot = here.self_file.path == terminal_slots.path(home, environ, here.host)
        if is_own_slot and not here.refusal and not handle_links.is_anothers(home, environ, here.name):
            joining.leave(home, here)


def extend_path(home: Home, environ: Mapping[str, str]) -> None:
    """Put `sot-tui` and the script names at the end of the PATH of the session's commands. Raises OSError."""
    wanted = {"comm-send.sh": f"{home.path}/bin", program.NAME: os.path.dirname(program.lasting_path(environ))}
    folders = [folder for name, folder in wanted.items() if not program.on_path(name, environ)]
    if folders and environ.get("CLAUDE_ENV_FILE"):
        file = home.disk.open(environ["CLAUDE_ENV_FILE"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        try:
            home.disk.write(file, os.fsencode(f'export PATH="$PATH":{program.shell_word(":".join(folders))}\n'))
        finally:
            home.disk.close(file)


def _has_address(home: Home, environ: Mapping[str, str], here: Context) -> bool:
    """Tell whether the user joined in this project's shell, and no other running agent uses that address."""
    is_joined = isinstance(here.book, registry.Registry) and here.book.entry(here.name) is not None
    return is_joined and not handle_links.is_anothers(home, environ, here.name)
