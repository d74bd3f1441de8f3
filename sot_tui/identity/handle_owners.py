"""Determines which project owns a messaging address.

The address's registry entry decides, if there is one. Otherwise the address is still reserved for a project if that
project has a terminal created with it, an identity file that names it, or mail in its inbox.

Each project has three default addresses (NAM-06). Registering a session and starting an agent both use this module to
pick one that no other project owns. The module only looks up owners, and never registers an address.
"""

import os
from collections.abc import Container, Iterator, Mapping
from contextlib import suppress

from sot_tui.base import paths, text_encoding, toml_file
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.jsonline import get_str
from sot_tui.comm import names
from sot_tui.identity import handle_spelling, self_files
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry
lazy from sot_tui.identity.session_identity import Project

UNKNOWN_PROJECT = "an unknown project"


class AddressOwnerLookup:
    """Tells a project which addresses it may use, by looking up which project owns each one.

    The constructor reads files, so create it before locking the registry.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str], project: Project, own_slot: str = "") -> None:
        self._home = home
        self._environ = environ
        self.project = project
        claims = (
            self_files.parse_self_file(data)
            for path, data in _read_files_with_suffix(home, home.session_identity_files_folder, ".txt")
            if path != own_slot
        )
        self._self_file_claims = [(claim.handle, claim.root) for claim in claims if claim.root.startswith("/")]
        self._row_claims = list(_iter_terminal_addresses_and_roots(home, environ))
        self._inbox_names: list[str] = []
        with suppress(OSError):
            self._inbox_names = [name.removesuffix(".jsonl") for name in home.disk.listdir(home.inbox_folder)]

    def find_other_owning_project(self, snapshot: Registry, handle: str) -> str:
        """Return the root of another project that owns `handle`; empty if there is none."""
        if other := self.find_handle_sharing_inbox(snapshot, handle):
            return next(iter(self._list_owning_project_roots(snapshot, other)), UNKNOWN_PROJECT)
        return next(
            (root for root in self._list_owning_project_roots(snapshot, handle) if root != self.project.root), ""
        )

    def find_handle_sharing_inbox(self, snapshot: Registry, handle: str) -> str | None:
        """Return an existing address that would share its inbox file with the new address `handle`, or None.

        That happens on a case-insensitive disk, if the two differ only in letter case. An address exists if it is
        registered, or reserved by another project.
        """
        if snapshot.entry(handle) is not None:
            return None
        reserved = [name for name, _ in (*self._row_claims, *self._self_file_claims)]
        known = (*snapshot.entries_by_handle, *reserved, *self._inbox_names)
        for other in handle_spelling.find_handles_sharing_inbox(self._home, handle, known):
            if other in snapshot.entries_by_handle:
                return other
            if any(root != self.project.root for root in self._list_owning_project_roots(snapshot, other)):
                return other
        return None

    def candidate_handles(self, snapshot: Registry, raw_host: str) -> list[str]:
        """Return the project's default addresses in the order to try.

        An address that the project used before comes first, so that the project keeps its mail.
        """
        derived = [names.derive_handle(self.project.folder, raw_host, tier) for tier in names.TIERS]

        def is_new_to_this_project(handle: str) -> bool:
            return self_files.find_last_owning_project(self._home, self._environ, snapshot, handle) != self.project.root

        # The protocol cuts a worktree's name as a whole, so another client may have given the project this address.
        base = names.sanitize_name_for_handle(os.path.basename(self.project.folder), names.BASE_LIMIT)
        earlier = f"{base}-{names.build_handle_host_suffix(raw_host)}"
        if earlier not in derived and not is_new_to_this_project(earlier):
            derived.append(earlier)
        return sorted(derived, key=is_new_to_this_project)

    def first_free_handle(self, snapshot: Registry, raw_host: str, exclude: Container[str] = ()) -> str:
        """Return the first of the project's default addresses that no other project owns; empty if there is none."""
        for handle in self.candidate_handles(snapshot, raw_host):
            if handle not in exclude and not self.find_other_owning_project(snapshot, handle):
                return handle
        return ""

    def _list_owning_project_roots(self, snapshot: Registry, handle: str) -> list[str]:
        entry = snapshot.entry(handle)
        if entry is not None:
            return [get_str(entry, "root") or UNKNOWN_PROJECT]
        roots = [root for name, root in self._row_claims if name == handle]
        last_owner = self_files.find_last_owning_project(self._home, self._environ, snapshot, handle)
        if last_owner != self.project.root:  # otherwise, other projects' self files predate this project's join
            roots += [root for name, root in self._self_file_claims if name == handle]
        # Mail that was left behind reserves the address, so that another project does not read it.
        return [*roots, last_owner] if last_owner and is_inbox_non_empty(self._home, handle) else roots


def is_inbox_non_empty(home: CommHome, handle: str) -> bool:
    """Return whether an address's inbox is non-empty, or cannot be checked."""
    try:
        return home.disk.stat(home.inbox_path(handle)).st_size > 0
    except OSError as error:
        return not isinstance(error, FileNotFoundError)


def _iter_terminal_addresses_and_roots(home: CommHome, environ: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield (address, project root) from the config file of each agent terminal, running or ended. Needs no daemon."""
    folder = f"{paths.config_folder(environ)}/workspaces-{names.get_configured_host_name(environ, home.procs)}"
    for _, data in _read_files_with_suffix(home, folder, ".toml"):
        with suppress(ValueError):
            row_config = toml_file.parse_toml(text_encoding.decode_text(data))
            root = os.path.realpath(get_str(row_config, "project_root") or "/")
            yield from ((get_str(row_config, key), root) for key in ("agent_name", "agent_handle"))


def _read_files_with_suffix(home: CommHome, folder: str, suffix: str) -> Iterator[tuple[str, bytes]]:
    """Yield the path and contents of each file in `folder` whose name ends in `suffix`. Skip unreadable files."""
    with suppress(OSError):
        for path in [f"{folder}/{name}" for name in home.disk.listdir(folder) if name.endswith(suffix)]:
            with suppress(OSError, ValueError):
                yield path, read_first_bytes(home.disk, path, self_files.MAX_SELF_FILE_BYTES)
