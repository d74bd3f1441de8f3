"""Which project a handle belongs to, asked of everything that holds one or was promised one (decision 0040).

The registry decides where it has an entry. Without one a handle is still that of a row that was made with it, of a self
file that names it, and of the project whose mail lies in its inbox. A join and a spawn both choose by this, among the
three derived handles (NAM-06). Nothing here takes a handle.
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
    """Who has which handle, as one project sees it; made before the registry lock is taken."""

    def __init__(self, home: Home, environ: Mapping[str, str], project: Project, own_slot: str = "") -> None:
        self._home, self._environ, self.project = home, environ, project
        claims = (identity_slots.claim_in(data) for path, data in _files(home, home.selves, ".txt") if path != own_slot)
        self._named = [(claim.handle, claim.root) for claim in claims if claim.root.startswith("/")]
        self._promised = list(_of_rows(home, environ))

    def other(self, book: Registry, handle: str) -> str:
        """Return the root of another project that has a handle, "" when none has."""
        return next((root for root in self._roots(book, handle) if root != self.project.root), "")

    def tiers(self, book: Registry, raw: str) -> list[str]:
        """Return the derived handles in the order to try; one it had comes first, as its mail lies there."""
        derived = [names.derived(self.project.folder, raw, tier) for tier in names.TIERS]

        def is_new(handle: str) -> bool:
            return identity_slots.owner_of(self._home, self._environ, book, handle) != self.project.root

        return sorted(derived, key=is_new)

    def free(self, book: Registry, raw: str, but: Container[str] = ()) -> str:
        """Return the first derived handle that no other project has, "" when there is none."""
        return next((tier for tier in self.tiers(book, raw) if tier not in but and not self.other(book, tier)), "")

    def _roots(self, book: Registry, handle: str) -> list[str]:
        if (entry := book.entry(handle)) is not None:
            return [text_at(entry, "root") or UNKNOWN]
        roots = [root for name, root in self._promised if name == handle]
        last = identity_slots.owner_of(self._home, self._environ, book, handle)
        if last != self.project.root:  # else another's self file is from before this project took it
            roots += [root for name, root in self._named if name == handle]
        return [*roots, last] if last and has_mail(self._home, handle) else roots


def has_mail(home: Home, handle: str) -> bool:
    """Tell whether a handle's inbox may hold anything."""
    try:
        return home.disk.stat(home.inbox(handle)).st_size > 0
    except OSError as error:
        return not isinstance(error, FileNotFoundError)


def _of_rows(home: Home, environ: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield handle and root from the rows' files: these speak for ended rows too, and while no daemon runs."""
    folder = f"{paths.config_folder(environ)}/workspaces-{names.declared_host(environ, home.procs)}"
    for _, data in _files(home, folder, ".toml"):
        with suppress(ValueError):
            said = config.parse_toml(saved_text.text(data))
            root = os.path.realpath(text_at(said, "project_root") or "/")
            yield from ((text_at(said, key), root) for key in ("agent_name", "agent_handle"))


def _files(home: Home, folder: str, ending: str) -> Iterator[tuple[str, bytes]]:
    """Yield path and bytes of a folder's files; one that cannot be read gives nobody an identity either."""
    with suppress(OSError):
        for path in [f"{folder}/{name}" for name in home.disk.listdir(folder) if name.endswith(ending)]:
            with suppress(OSError, ValueError):
                yield path, read_head(home.disk, path, identity_slots.SELF_FILE_LIMIT)
