"""`sotd moved`: updates the stored paths after a folder has moved (docs/internals/engine.md).

A project's absolute path is stored in the records of terminals, in registry entries, in identity files and in the files
that say who owns an address; `moved_tasks.py` has the rest. Only this machine's records are changed. Each file is
replaced atomically, so an interrupted run can simply be repeated.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.base import machine_name, paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.jsonline import get_str
from sot_tui.base.program import shell_quote
from sot_tui.client import daemon_lock
from sot_tui.comm import mounts, names, registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.daemon.moved_tasks import FolderMove, MovedTasks
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet import former_names
from sot_tui.identity import self_files, session_identity, user_check
from sot_tui.migrations.home.start import migrate_for_engine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry_json import Registry


def rewrite_paths_after_folder_move(home: CommHome, environ: Mapping[str, str], old: str, new: str = "") -> str:
    """Update the stored paths after the folder `old` has moved to `new`, which defaults to the home folder.

    `old` may also be the name of the machine from which the home was copied. Return a message for the user.
    Raises RefusedError and OSError.
    """
    host = names.get_configured_host_name(environ, home.procs)
    if not new and old in former_names.find_previous_host_names(home, environ, host):
        with _keep_engines_out(home, environ):
            return _continue_as_machine(home, environ, old)
    old = os.path.abspath(old)
    new = os.path.realpath(new or paths.home_folder(environ))
    if not os.path.isdir(new):
        raise RefusedError(f"{new} is not a folder; nothing was changed")
    if old == new or (os.path.exists(old) and os.path.realpath(old) != new):
        raise RefusedError(f"{old} still exists, so it has not moved; nothing was changed")
    with _keep_engines_out(home, environ):
        places = FolderMove(old, new)
        move = _MovedFolderPathRewriter(home, environ, places)
        folders = move.list_agent_folders()
        tasks = MovedTasks(home, environ, places, folders)
        is_user = not user_check.explain_why_caller_is_not_user(home, environ, os.getpid())
        tasks.update(with_approvals=is_user)  # first, since it finds its work by the old paths below
        move.update_registry()
        move.update_identity_files()
        move.update_terminal_records()
        move.symlink_old_mail_folder_to_new()
    if not (move.found or tasks.repositories):
        return f"no project is recorded in {old}"
    return f"the projects from {old} are now in {new}; restart any agent that was running during the move"


@contextmanager
def _keep_engines_out(home: CommHome, environ: Mapping[str, str]) -> Iterator[None]:
    held = daemon_lock.try_acquire_daemon_lock(home, environ)
    if isinstance(held, daemon_lock.DaemonLockUnavailable):
        raise RefusedError(held.reason)
    if isinstance(held, daemon_lock.DaemonLockHolder):
        first = "run `sotd stop`" if held.process_kind == "daemon" else "close the dashboard (q)"
        raise RefusedError(f"{first} first, then run this again; agents keep running")
    try:
        migrate_for_engine(home, environ)
        yield
    finally:
        daemon_lock.release_daemon_lock(home, held)


def _continue_as_machine(home: CommHome, environ: Mapping[str, str], name: str) -> str:
    """Give this machine the name of the one from which the home was copied, and with it that one's agents."""
    if environ.get("SOT_SELF_HOST"):
        raise RefusedError("SOT_SELF_HOST names this machine; unset it first")
    machine_name.store_machine_name(home.disk, environ, home.procs, name)
    if machine_name.get_stable_machine_name(environ, home.procs) != name:
        raise RefusedError(
            f"this machine has no id to keep a name by; export SOT_SELF_HOST={shell_quote(name)} instead"
        )
    # On a local disk no other machine writes mail, so the record of who may can only have come with the copy.
    record = mounts.read_lock_manager_record(home)
    if record and record.writer != home.procs.machine_id() and mounts.is_on_local_disk(home):
        home.disk.discard(home.lock_manager_file_path)
    return f"this machine goes on as {name}, with its agents, tasks and messages"


class _MovedFolderPathRewriter:
    """Rewrites the paths under a moved folder, with one method per kind of file."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], places: FolderMove) -> None:
        self._home = home
        self._environ = environ
        self._places = places
        self._old = places.old
        self._new = places.new
        self._host = names.get_configured_host_name(environ, home.procs)
        self.found = False

    def _translate_old_path_to_new(self, path: str) -> str:
        """Return a path's new location, or "" if it is not under the moved folder."""
        moved = self._places.translate(path)
        if moved is None:
            return ""
        self.found = True
        return moved

    def list_agent_folders(self) -> set[str]:
        """Return the folders of this machine's agents, as they are stored."""
        rows, _ = TerminalRecordStore(self._home, self._environ, self._host).load()
        current = registry.read_registry(self._home)
        if isinstance(current, registry.RegistryReadFailed):  # `update_registry` reports it
            return {row.root for row in rows}
        entries = (current.entry(handle) or {} for handle in current.entries_by_handle)
        joined = (get_str(entry, "root") for entry in entries if registry.entry_belongs_to_host(entry, self._host))
        return {*filter(None, joined), *(row.root for row in rows)}

    def _list_files(self, folder: str, suffix: str) -> list[str]:
        with suppress(FileNotFoundError):
            return [name for name in self._home.disk.listdir(folder) if name.endswith(suffix)]
        return []

    def update_registry(self) -> None:
        def update_moved_project_roots(current: Registry) -> bool:
            for handle in current.entries_by_handle:
                entry = current.entry(handle) or {}
                if not registry.entry_belongs_to_host(entry, self._host):
                    continue  # the same path on another machine has not moved
                if root := self._translate_old_path_to_new(get_str(entry, "root")):
                    current.entries_by_handle[handle] = {**entry, "root": root}
            return self.found

        if self._home.disk.exists(self._home.registry_path):
            written = registry.update_registry(self._home, update_moved_project_roots, RegistryLockTimeout.RULED)
            if isinstance(written, registry.RegistryWriteFailed):
                raise RefusedError(written.message)

    def update_identity_files(self) -> None:
        home = self._home
        state = paths.tui_state_folder(self._environ)
        for folder, start in ((home.session_identity_files_folder, f"{self._host}__"), (f"{state}/threads", "")):
            for path in (f"{folder}/{name}" for name in self._list_files(folder, ".txt") if name.startswith(start)):
                claim = self_files.parse_self_file(home.disk.read_with_size_limit(path, self_files.MAX_SELF_FILE_BYTES))
                if root := self._translate_old_path_to_new(claim.root):
                    session_identity.write_self_file(
                        home, path, claim.handle, session_identity.build_project_for_folder(root)
                    )
        for handle in (name.removesuffix(".root") for name in self._list_files(f"{state}/owners", ".root")):
            if root := self._translate_old_path_to_new(self_files.read_owning_project(home, self._environ, handle)):
                self_files.record_owning_project(home, self._environ, handle, root)

    def update_terminal_records(self) -> None:
        store = TerminalRecordStore(self._home, self._environ, self._host)
        for row in store.load()[0]:
            if root := self._translate_old_path_to_new(row.root):
                store.save(row.replace(root=root, folder=self._places.apply(row.folder)))

    def symlink_old_mail_folder_to_new(self) -> None:
        """If the mail folder was inside the moved folder, create a symlink that maps its old path to its new one.

        The user's drafts and message flags are stored under the old path, and the engine follows the symlink to find
        them.
        """
        comm = self._home.disk.real_path(self._home.path)
        if f"{comm}/".startswith(f"{self._new}/"):
            link = former_names.get_mail_folder_redirect_path(
                paths.tui_state_folder(self._environ), self._old + comm.removeprefix(self._new)
            )
            paths.make_tui_state_folder(self._home.disk, self._environ)
            with suppress(FileNotFoundError):
                self._home.disk.unlink(link)
            os.symlink(comm, link)
