"""Determines which project owns a handle (decision 0040).

A registry entry is authoritative. Without one, a handle is still reserved by a row that was created with it, a self
file that names it, or the project whose mail is in its inbox. Join and spawn both use this to choose among the three
derived handles (NAM-06). Nothing here takes a handle.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import config, paths, saved_text
from sot_tui.base.disk import read_head
from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.session import identity_slots

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.comm.registry import Registry
    from sot_tui.session.identity import Project

UNKNOWN = "an unknown project"


class Holders:
    """Looks up handle ownership on behalf of one project. Create it before taking the registry lock."""

    def __init__(self, home: Home, environ: Mapping[str, str], project: Project, own_slot: str = "") -> None:
        self._home, self._environ, self.project = home, environ, project
        claims = (identity_slots.claim_in(data) for path, data in _files(home, home.selves, ".txt") if path != own_slot)
        self._named = [(claim.handle, claim.root) for claim in claims if claim.root.startswith("/")]
        self._promised = list(_of_rows(home, environ))

    def other(self, snapshot: Registry, handle: str) -> str:
        """Return the root of another project that owns `handle`; empty if there is none."""
        return next((root for root in self._roots(snapshot, handle) if root != self.project.root), "")

    def tiers(self, snapshot: Registry, raw_host: str) -> list[str]:
        """Return the derived handles in the order to try. The project's previous one is first, to keep its mail."""
        derived = [names.derived(self.project.folder, raw_host, tier) for tier in names.TIERS]

        def is_new(handle: str) -> bool:
            return identity_slots.owner_of(self._home, self._environ, snapshot, handle) != self.project.root

        return sorted(derived, key=is_new)

    def free(self, snapshot: Registry, raw_host: str, but: Container[str] = ()) -> str:
        """Return the first derived handle that no other project owns; empty if there is none."""
        return next(
            (tier for tier in self.tiers(snapshot, raw_host) if tier not in but and not self.other(snapshot, tier)), ""
        )

    def _roots(self, snapshot: Registry, handle: str) -> list[str]:
        if (entry := snapshot.entry(handle)) is not None:
            return [text_at(entry, "root") or UNKNOWN]
        roots = [root for name, root in self._promised if name == handle]
        last_owner = identity_slots.owner_of(self._home, self._environ, snapshot, handle)
        if last_owner != self.project.root:  # otherwise, other projects' self files predate this project's join
            roots += [root for name, root in self._named if name == handle]
        return [*roots, last_owner] if last_owner and has_mail(self._home, handle) else roots


def has_mail(home: Home, handle: str) -> bool:
    """Return whether a handle's inbox is non-empty, or cannot be checked."""
    try:
        return home.disk.stat(home.inbox(handle)).st_size > 0
    except OSError as error:
        return not isinstance(error, FileNotFoundError)


def _of_rows(home: Home, environ: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield (handle, project root) from the row config files, which cover ended rows and need no daemon."""
    folder = f"{paths.config_folder(environ)}/workspaces-{names.declared_host(environ, home.procs)}"
    for _, data in _files(home, folder, ".toml"):
        with suppress(ValueError):
            row_config = config.parse_toml(saved_text.text(data))
            root = os.path.realpath(text_at(row_config, "project_root") or "/")
            yield from ((text_at(row_config, key), root) for key in ("agent_name", "agent_handle"))


def _files(home: Home, folder: str, suffix: str) -> Iterator[tuple[str, bytes]]:
    """Yield the path and contents of matching files. Unreadable ones are skipped: they grant no identity either."""
    with suppress(OSError):
        for path in [f"{folder}/{name}" for name in home.disk.listdir(folder) if name.endswith(suffix)]:
            with suppress(OSError, ValueError):
                yield path, read_head(home.disk, path, identity_slots.SELF_FILE_LIMIT)
