"""`sotd moved`: updates the stored paths after a folder has moved (decision 0046).

Rows, registry entries, self files and handle ownership files all store a project's absolute path. Only this machine's
are changed. Each file is replaced atomically, so an interrupted run can simply be repeated.
"""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.base.errors import Refused
from sot_tui.base.jsonline import text_at
from sot_tui.comm import names, registry
from sot_tui.comm.registry_lock import Wait
from sot_tui.engine.rows.store import Store
from sot_tui.fleet import former_names
from sot_tui.session import identity, identity_slots
from sot_tui.wire import daemon_lock

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.comm.registry_text import Registry


def moved(home: Home, environ: Mapping[str, str], old: str, new: str = "") -> str:
    """Rewrite stored paths from `old` to `new` (default: the home folder), and return a message for the user.

    Raises Refused and OSError.
    """
    old, new = os.path.abspath(old), os.path.realpath(new or paths.home_folder(environ))
    if not os.path.isdir(new):
        raise Refused(f"{new} is not a folder; nothing was changed")
    if old == new or (os.path.exists(old) and os.path.realpath(old) != new):
        raise Refused(f"{old} still exists, so it has not moved; nothing was changed")
    held = daemon_lock.take(home, environ)
    if isinstance(held, daemon_lock.NotHere):
        raise Refused(held.why)
    if isinstance(held, daemon_lock.HeldBy):
        first = "run `sotd stop`" if held.what == "daemon" else "close the dashboard (q)"
        raise Refused(f"{first} first, then run this again; agents keep running")
    try:
        move = _Move(home, environ, old, new)
        move.entries()
        move.identities()
        move.rows()
        move.drafts()
    finally:
        daemon_lock.release(home, held)
    if not move.found:
        return f"no project is recorded in {old}"
    return f"the projects from {old} are now in {new}; restart any agent that was running during the move"


class _Move:
    """Rewrites the paths under a moved folder, with one method per kind of file."""

    def __init__(self, home: Home, environ: Mapping[str, str], old: str, new: str) -> None:
        self._home, self._environ, self._old, self._new = home, environ, old, new
        self._host = names.declared_host(environ, home.procs)
        self.found = False

    def _now(self, path: str) -> str:
        """Return a path's new location, or "" if it is not under the moved folder."""
        if not f"{path}/".startswith(f"{self._old}/"):
            return ""
        self.found = True
        return self._new + path.removeprefix(self._old)

    def _names(self, folder: str, suffix: str) -> list[str]:
        with suppress(FileNotFoundError):
            return [name for name in self._home.disk.listdir(folder) if name.endswith(suffix)]
        return []

    def entries(self) -> None:
        def change(current: Registry) -> bool:
            for handle in current.agents:
                entry = current.entry(handle) or {}
                if registry.is_of_host(entry, self._host) and (root := self._now(text_at(entry, "root"))):
                    current.agents[handle] = {**entry, "root": root}
            return self.found

        if self._home.disk.exists(self._home.registry):
            written = registry.replace(self._home, change, Wait.RULED)
            if isinstance(written, registry.NotWritten):
                raise Refused(written.sentence)

    def identities(self) -> None:
        home, state = self._home, paths.own_state(self._environ)
        for folder, start in ((home.selves, f"{self._host}__"), (f"{state}/threads", "")):
            for path in (f"{folder}/{name}" for name in self._names(folder, ".txt") if name.startswith(start)):
                claim = identity_slots.claim_in(home.disk.read_up_to(path, identity_slots.SELF_FILE_LIMIT))
                if root := self._now(claim.root):
                    identity.write_self_file(home, path, claim.handle, identity.make_project(root))
        for handle in (name.removesuffix(".root") for name in self._names(f"{state}/owners", ".root")):
            if root := self._now(identity_slots.noted_owner(home, self._environ, handle)):
                identity_slots.note_owner(home, self._environ, handle, root)

    def rows(self) -> None:
        store = Store(self._home, self._environ, self._host)
        for row in store.load()[0]:
            if root := self._now(row.root):
                store.save(replace(row, root=root))

    def drafts(self) -> None:
        """If the comm home moved too, create the symlink through which the next engine finds its drafts and marks."""
        comm = self._home.disk.real_path(self._home.path)
        if f"{comm}/".startswith(f"{self._new}/"):
            link = former_names.link_for(paths.own_state(self._environ), self._old + comm.removeprefix(self._new))
            paths.make_own_state(self._home.disk, self._environ)
            with suppress(FileNotFoundError):
                self._home.disk.unlink(link)
            os.symlink(comm, link)
