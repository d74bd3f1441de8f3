"""Prepares a join outside our terminals so that it disconnects no other session (decision 0058).

The protocol has one self file for all of them, and a join overwrites it. If it names another project, that identity
first moves to a file of that project. If another session of this project uses it, the join gets its own file and name.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, contextmanager, suppress

from sot_tui.agents.sessions import handle_links
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names, registry
from sot_tui.session import identity, terminal_slots
from sot_tui.session.handle_owners import Holders

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context

_MOST_SESSIONS = 100
"""In projects of one name."""


@contextmanager
def for_join(home: Home, environ: Mapping[str, str], cwd: str, name: str = "") -> Iterator[Mapping[str, str]]:
    """Yield the environment to join with; it may name a self file and a handle. `name` is the handle asked for.

    If the state folder cannot be used, the join goes by the protocol alone and warns of what it takes over.
    """
    here = None
    with ExitStack() as stack:
        prepared = environ
        with suppress(OSError, SotError):
            if _is_plain(environ) and _is_about_sessions(home, environ, cwd):
                stack.enter_context(terminal_slots.locked(home, environ, names.declared_host(environ, home.procs)))
                here = identity.who_am_i(home, environ, cwd)
                prepared = _prepare(home, environ, here, name or environ.get("SOT_COMM_NAME", ""))
        yield prepared
        if here and _is_typed() and not terminal_slots.is_under_agent(home, environ):
            with suppress(OSError, SotError):
                if handle := identity.who_am_i(home, prepared, cwd).name:
                    terminal_slots.mark_terminal(home, environ, here.host, handle)


def is_borrowed(home: Home, environ: Mapping[str, str], here: Context) -> bool:
    """Tell whether this is an agent that has not joined, and sees the handle of another running agent as its own."""
    is_anothers = bool(here.name) and here.self_file.shared and handle_links.is_anothers(home, environ, here.name)
    return is_anothers and terminal_slots.is_under_agent(home, environ)


def free_name(home: Home, environ: Mapping[str, str], here: Context) -> str:
    """Return `<project>-term-<machine>`, or that with a number; never the name that a row would derive."""
    book = registry.read(home)
    if not isinstance(book, registry.Registry):
        return ""
    holders = Holders(home, environ, here.project, here.self_file.path)
    project, host = names.reduced(here.project.repo, names.BASE_LIMIT), names.host_piece(here.handle_host)
    numbered = (f"{project}-term{number if number > 1 else ''}-{host}" for number in range(1, _MOST_SESSIONS + 1))
    for name in filter(names.is_file_safe, (environ.get("SOT_COMM_NAME", ""), *numbered)):
        is_rows = bool((book.entry(name) or {}).get("workspace_id"))
        if not is_rows and not holders.other(book, name) and not _is_in_use(home, environ, here, name):
            return name
    return ""


def _is_plain(environ: Mapping[str, str]) -> bool:
    """Tell whether neither a row nor the user has chosen the self file."""
    pinned = environ.get("SOT_COMM_SELF_FILE", "")
    if pinned:
        return os.path.dirname(pinned) == terminal_slots.threads_folder(environ)
    return not environ.get("SOT_WORKSPACE_ID")


def _is_typed() -> bool:
    return any(map(os.isatty, range(3)))


def _is_about_sessions(home: Home, environ: Mapping[str, str], cwd: str) -> bool:
    """Tell whether an agent or a terminal joins, or would be displaced. Among scripts the last join wins (LAY-15)."""
    here = identity.who_am_i(home, environ, cwd)
    if here.refusal:
        return False
    if _is_typed() or terminal_slots.is_under_agent(home, environ):
        return True
    return _is_in_use(home, environ, here, here.self_file.handle)


def _prepare(home: Home, environ: Mapping[str, str], here: Context, name: str) -> Mapping[str, str]:
    slot, book = here.self_file, registry.read(home)
    if not isinstance(book, registry.Registry):
        return environ
    if slot.shared and slot.root and slot.is_of_another(here.project):
        kept = terminal_slots.of_project(home, environ, here.host, slot.root)
        identity.write_self_file(home, kept, slot.handle, identity.Project(slot.root, slot.root, slot.repo))
        identity.remove_self_file(home, slot.path)
    default = here.name or Holders(home, environ, here.project, slot.path).free(book, here.handle_host)
    if book.entry(default) is None or not _is_in_use(home, environ, here, default):
        return environ
    own = slot.path if not slot.shared else terminal_slots.path(home, environ, here.host)
    if not own and _is_typed():
        own = terminal_slots.of_terminal(home, environ, here.host, here.project.root)
    name = name or free_name(home, environ, here)
    return {**environ, "SOT_COMM_SELF_FILE": own, "SOT_COMM_NAME": name} if own and name else environ


def _is_in_use(home: Home, environ: Mapping[str, str], here: Context, handle: str) -> bool:
    """Tell whether a handle is that of another running agent, or of another terminal that is still open."""
    if not names.is_file_safe(handle) or handle_links.is_own(home, environ, handle):
        return False
    if handle_links.is_anothers(home, environ, handle) or handle_links.is_other_threads(home, environ, handle):
        return True
    return terminal_slots.is_other_terminals(home, environ, here.host, handle)
