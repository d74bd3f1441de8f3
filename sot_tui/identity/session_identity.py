"""Works out who this process is: its project, its terminal and its address.

To use an address, a process needs an identity file that names this project, and at most one agent among its ancestors
(SUB-03). To use an agent terminal's address, it must run in that terminal (ROW-01). It then has the terminal's project,
whatever its working folder (docs/internals/departures.md).

The checks fail closed: a process is refused if its identity file or ancestors cannot be read, and an address that the
registry assigns to another terminal is not used. This module never sends a message or registers an address.
"""

import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum

from sot_tui.agents.sessions.linked_worktrees import is_claude_worktree_of
from sot_tui.base import real_paths
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.errors import RefusedError, UnreadableError, UsageError, describe_error
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.comm import names, registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.identity import ancestry, terminal_self_files
from sot_tui.identity.self_files import (
    MAX_SELF_FILE_BYTES,
    find_last_owning_project,
    is_self_file_damaged,
    parse_self_file,
)
lazy from sot_tui.agents import custom_agents

NO_ROW = "nopane"
"""Replaces the row id in the self file name of a process outside any row (LAY-15)."""


class Project(Record):
    """The project folder that a session works in."""

    folder: str
    """The real path, as the OS returns it."""
    root: str
    """The same path with invalid UTF-8 bytes replaced, because JSON cannot represent them."""
    repo: str
    """The project's display name."""


class UserIdentityFileAndProject(Record):
    """An explicit identity file and project, with which the dashboard acts as the user when it handles mail."""

    self_file: str
    project: Project


class SelfFile(Record):
    """The location and contents of a self file: the file that stores a session's address and project."""

    path: str
    row: str
    """The row id in the file's name; empty if there is none."""
    shared: bool
    """Whether this is the file shared by all processes outside rows on this machine."""
    pinned: bool
    """Whether `$SOT_COMM_SELF_FILE` or this program chose the path."""
    present: bool = False
    """Whether the file exists. This field and the following ones are set only once the file has been read."""
    handle: str = ""
    repo: str = ""
    root: str = ""
    """The root of the project that claimed the file; empty in the legacy formats."""
    legacy_path: str = ""
    """The legacy path, named after the raw host name, if the contents were read from there."""
    damaged: bool = False

    def describe_owning_project(self) -> str:
        """Describe the project that claimed this file, for an error message."""
        return f"root='{self.root}'" if self.root else f"repo='{self.repo}' (legacy slot, no root=)"

    def belongs_to_other_project(self, project: Project) -> bool:
        """Return whether a different project has claimed this file. False if it names no project."""
        if not self.handle:
            return False
        if self.root:
            return self.root != project.root
        return self.repo not in {"", project.repo}


class HandleOwnerKind(Enum):
    """Who holds an address, according to the registry: this process's agent terminal, another one, or none."""

    OWNER = "owner"
    """The handle is bound to the row that this process runs in."""
    OTHER = "other"
    """The handle is bound to a row that this process does not run in."""
    UNBOUND = "unbound"
    """The handle has no entry, or its entry names no row."""
    UNREADABLE = "unreadable"


class SessionIdentity(Record):
    """Who a process is for messaging: its project, its agent terminal and its address.

    If `refusal` is set, the process may not read mail, send mail or update its status.
    """

    host: str
    """The host name that this machine declares in the registry."""
    handle_host: str
    """The raw host name, as used in derived handles."""
    workspace_id: str
    """The value of `$SOT_WORKSPACE_ID`."""
    row: str
    """The row that the process is verified to run in; empty outside any row."""
    project: Project
    self_file: SelfFile
    refusal: str | None = None
    name: str = ""
    """The handle that the process may use; empty if none was resolved."""
    held_by_row: str = ""
    """The id of another row that holds the handle in the self file, if any."""
    notes: tuple[str, ...] = ()
    """Lines for stderr: why a handle was discarded, or that a legacy self file was upgraded."""
    registry_snapshot: Registry | RegistryReadFailed = RegistryReadFailed(missing=False, why="not read")
    """The registry as read during resolution. Writers must read it again under the lock."""
    taken_by_project: str = ""
    """The root of another project that has since taken the handle in the self file."""
    is_outside_project: bool = False
    """Whether the working folder is in another repository than `project`, or in none."""


def resolve_identity(
    home: CommHome,
    environ: Mapping[str, str],
    cwd: str,
    pin: UserIdentityFileAndProject | None = None,
    *,
    rebind: bool = False,
    joins: bool = False,
) -> SessionIdentity:
    """Return this process's project, agent terminal and address. Creates the message folder if it is missing.

    If the process may not act as a session, nothing is created or read. Pass `rebind` just before registering again: a
    process in an agent terminal then gets its stored address even if another terminal holds it. A process that `joins`
    asks to register the project of its working folder, so it does not get its terminal's in place of that.

    Raises UnreadableError if the message folder cannot be created or the identity file cannot be read, UsageError for
    an invalid environment variable, and RefusedError if the machine has no name.
    """
    host = names.get_configured_host_name(environ, home.procs)
    raw_host = names.get_case_preserved_host_name(environ, home.procs)
    project = pin.project if pin else find_project(home, environ, cwd)
    if pin:
        self_file = SelfFile(pin.self_file, row="", shared=False, pinned=True)
    else:
        self_file = _locate_self_file(home, environ, cwd, host, project)
    context = SessionIdentity(host, raw_host, environ.get("SOT_WORKSPACE_ID", ""), self_file.row, project, self_file)
    analysis = ancestry.analyze_ancestry(ancestry.read_ancestors(home, home.procs.pid()), self_file.row)
    refusal = analysis.identity_refusal_reason(self_file.row)
    if refusal:
        return context.replace(refusal=refusal)
    try:
        ensure_comm_home(home)
    except OSError as error:
        raise UnreadableError(f"the comm home {home.path} cannot be used: {describe_error(error)}") from error
    self_file = _load_self_file(home, self_file, raw_host, project)
    started_in = self_file.root or environ.get("SOT_WORKSPACE_ROOT", "")
    if self_file.row and not pin and is_claude_worktree_of(project.root, started_in):
        # An agent keeps its address when Claude Code moves it into a worktree of the project.
        context = context.replace(project=build_project_for_folder(started_in))
    elif not joins and _has_left_terminals_project(home, environ, self_file, project):
        own_project = Project(self_file.root, self_file.root, self_file.repo or os.path.basename(self_file.root))
        context = context.replace(project=own_project, is_outside_project=True)
    return _add_stored_handle_if_valid(home, environ, context.replace(self_file=self_file), rebind=rebind)


def _has_left_terminals_project(
    home: CommHome, environ: Mapping[str, str], self_file: SelfFile, current: Project
) -> bool:
    """Return whether a process that is proved to run in its terminal has only changed into another folder.

    False below an agent that was started in another project, whether by the first agent or from the terminal's shell.
    That is another session, which must not read this terminal's mail.
    """
    if not (self_file.row and self_file.root) or self_file.root == current.root:
        return False
    definitions = custom_agents.load_agent_definitions(home.disk, environ).tables
    folders = ancestry.read_agent_start_folders(home.procs.pid(), definitions)
    if folders is None:
        return False
    roots = {find_project(home, {}, folder).root for folder in folders}
    return all(root == self_file.root or is_claude_worktree_of(root, self_file.root) for root in roots)


def classify_handle_ownership(
    snapshot: Registry | RegistryReadFailed, handle: str, row: str
) -> tuple[HandleOwnerKind, str]:
    """Return who holds the address `handle` according to the registry, and the id of the terminal that holds it.

    The holder is the agent terminal `row`, another terminal, or none. Pass an empty `row` for a process that runs
    outside any agent terminal.
    """
    if isinstance(snapshot, RegistryReadFailed):
        return HandleOwnerKind.UNREADABLE, ""
    bound_row = get_str(snapshot.entry(handle) or {}, "workspace_id")
    if not bound_row:
        return HandleOwnerKind.UNBOUND, ""
    return (HandleOwnerKind.OWNER if bound_row == row else HandleOwnerKind.OTHER), bound_row


def get_registered_project_root(snapshot: Registry, handle: str) -> str:
    """Return the project root in the registry entry of an address; empty if there is none."""
    return get_str(snapshot.entry(handle) or {}, "root")


def explain_why_cannot_send(context: SessionIdentity) -> str | None:
    """Return why this process may not send messages, or None if it may. Sending requires a verified address."""
    if context.refusal:
        return context.refusal
    if context.taken_by_project:
        return (
            f"@{context.self_file.handle} is held by {context.taken_by_project}, not by this project "
            f"('{context.project.root}'); nothing was sent; join again under a handle of this project's own: "
            "comm-join.sh"
        )
    if not context.name:
        return "you have no address yet, so run `sot-tui join` and send it again"
    if isinstance(context.registry_snapshot, RegistryReadFailed):
        return f"the registry could not be read, so identity @{context.name} is unverified; nothing was sent"
    if context.registry_snapshot.entry(context.name) is None:
        return (
            f"@{context.name} has no registry row, so no reply would find it; nothing was sent; "
            f"reclaim it with comm-join.sh --name {context.name}"
        )
    return None


def write_self_file(home: CommHome, path: str, handle: str, project: Project) -> None:
    """Atomically write a session's identity file with its three lines: handle, repo and root."""
    temp_path = f"{path}.tmp.{home.procs.pid()}.{home.procs.next_temp_file_number()}"
    home.disk.replace(temp_path, path, f"{handle}\nrepo={project.repo}\nroot={project.root}\n".encode())


def remove_self_file(home: CommHome, path: str) -> None:
    """Remove a session's identity file if it exists."""
    with suppress(FileNotFoundError):
        home.disk.unlink(path)


# -- The project -------------------------------------------------------------------------------------------------------


def find_project(home: CommHome, environ: Mapping[str, str], cwd: str) -> Project:
    """Return the project for a working folder: the top of its git work tree, or else the folder itself.

    The work tree is found by searching upwards for `.git` within one file system, without running git.

    Outside a work tree, the project is named after `$PWD`, so a folder entered through a symlink gets the symlink's
    name. The project's root and its messaging address always come from the real path.
    """
    real = real_paths.realpath_with_on_disk_case(cwd)
    top = _find_work_tree(home, real)
    if top is not None:
        return build_project_for_folder(top)
    pwd = environ.get("PWD", "")
    # `$PWD` is out of date if a program changed folder without a shell.
    is_pwd_current = pwd.startswith("/") and _is_same_folder(home, pwd, real)
    return build_project_for_folder(real, alias_path=pwd if is_pwd_current else "")


def build_project_for_folder(folder: str, alias_path: str = "") -> Project:
    """Build a Project for `folder`, a path with its symlinks resolved.

    The project is named after the last part of `alias_path` (such as a symlink to the folder), or else of `folder`.
    """
    name = os.path.basename(alias_path.rstrip("/")) or os.path.basename(folder) or "/"
    return Project(folder, root=_path_to_valid_utf8(folder), repo=_path_to_valid_utf8(name))


def _find_work_tree(home: CommHome, folder: str) -> str | None:
    """Return the nearest folder at or above `folder` that has a `.git` folder or file."""
    with suppress(OSError):  # an inaccessible parent folder cannot be our project
        device = home.disk.stat_following_links(folder).st_dev
        while home.disk.stat_following_links(folder).st_dev == device:
            if _is_valid_dot_git(home, f"{folder.rstrip('/')}/.git"):
                return folder
            if folder == "/":
                return None
            folder = os.path.dirname(folder)
    return None


def _is_valid_dot_git(home: CommHome, path: str) -> bool:
    """Return whether `path` is a valid `.git`: a folder with a HEAD, or a `gitdir:` file."""
    try:
        mode = home.disk.stat_following_links(path).st_mode
        if stat.S_ISDIR(mode):
            home.disk.stat(f"{path}/HEAD")
            return True
        return stat.S_ISREG(mode) and home.disk.read(path).startswith(b"gitdir:")
    except OSError:
        return False


def _is_same_folder(home: CommHome, path: str, other_path: str) -> bool:
    with suppress(OSError):
        return os.path.samestat(home.disk.stat_following_links(path), home.disk.stat_following_links(other_path))
    return False


def _path_to_valid_utf8(path: str) -> str:
    return os.fsencode(path).decode("utf-8", "replace")


# -- The self file -----------------------------------------------------------------------------------------------------


def _locate_self_file(home: CommHome, environ: Mapping[str, str], cwd: str, host: str, project: Project) -> SelfFile:
    """Work out the path of the file that stores this process's address. The file is not read.

    The result also names the agent terminal that the file belongs to, if any.
    """
    pinned_path = environ.get("SOT_COMM_SELF_FILE", "")
    if pinned_path:
        return SelfFile(
            os.path.join(cwd, pinned_path),
            _parse_terminal_id_from_file_name(os.path.basename(pinned_path), host),
            shared=False,
            pinned=True,
        )
    row = environ.get("SOT_WORKSPACE_ID", "")
    # The id becomes part of a file name.
    if row and not names.is_file_safe_handle(row):
        raise UsageError(f"SOT_WORKSPACE_ID={row!r} is no row id")
    if row:
        return SelfFile(f"{home.session_identity_files_folder}/{host}__{row}.txt", row, shared=False, pinned=False)
    terminal_file = terminal_self_files.find_private_self_file(home, environ, host, project.root)
    return SelfFile(
        terminal_file or shared_self_file_path(home, environ, host, project),
        row="",
        shared=not terminal_file,
        pinned=bool(terminal_file),
    )


def shared_self_file_path(home: CommHome, environ: Mapping[str, str], host: str, project: Project) -> str:
    """Return the path of the identity file, which stores an address, for sessions that sot-tui did not start.

    Normally they all share one file. If another project has taken that file over, return this project's own file.
    """
    shared = f"{home.session_identity_files_folder}/{host}__{NO_ROW}.txt"
    project_file = terminal_self_files.project_self_file_path(home, environ, host, project.root)
    is_displaced = (
        os.path.exists(project_file)
        and parse_self_file(_read_self_file_bytes(home, shared) or b"").root != project.root
    )
    return project_file if is_displaced else shared


def _parse_terminal_id_from_file_name(file: str, host: str) -> str:
    """Return the agent terminal's id from an identity file's name, which has the form `<host>__<id>.txt`.

    The id `nopane` means no terminal (ROW-02). The id is returned even if `<host>` is another machine, because any
    process that claims a terminal must be verified to run in it.
    """
    if not file.endswith(".txt"):
        return ""
    stem = file.removesuffix(".txt")
    row = stem.removeprefix(f"{host}__") if stem.startswith(f"{host}__") else stem.partition("__")[2]
    return "" if row == NO_ROW else row


def _load_self_file(home: CommHome, self_file: SelfFile, raw_host: str, project: Project) -> SelfFile:
    """Read a session's identity file, and return a copy of `self_file` (the file's location) with the contents added.

    If the file is missing, a legacy file named after the host name `raw_host` is read instead, provided that it names
    this project.
    """
    data = _read_self_file_bytes(home, self_file.path)
    if data is not None:
        return _populate_self_file_from_bytes(self_file, data)
    legacy_path = f"{home.session_identity_files_folder}/{raw_host}__{self_file.row or NO_ROW}.txt"
    if self_file.pinned or legacy_path == self_file.path or "/" in raw_host:
        return self_file
    data = _read_self_file_bytes(home, legacy_path)
    if data is None:
        return self_file
    parsed = _populate_self_file_from_bytes(self_file, data)
    if parsed.root != project.root:
        return self_file
    return parsed.replace(legacy_path=legacy_path)


def _read_self_file_bytes(home: CommHome, path: str) -> bytes | None:
    """Return the bytes of an identity file; None if it does not exist."""
    try:
        return read_first_bytes(home.disk, path, MAX_SELF_FILE_BYTES)
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        raise UnreadableError(
            f"the self file {path} could not be read, so this session's identity is unknown; "
            f"nothing was read, sent or stamped: {describe_error(error)}"
        ) from error


def read_self_file_handle(home: CommHome, path: str) -> str:
    """Return the address stored in an identity file; empty if there is none. Raises UnreadableError."""
    data = _read_self_file_bytes(home, path) or b""
    return "" if is_self_file_damaged(data) else parse_self_file(data).handle


def _populate_self_file_from_bytes(self_file: SelfFile, data: bytes) -> SelfFile:
    if is_self_file_damaged(data):
        return self_file.replace(present=True, damaged=True)
    claim = parse_self_file(data)
    return self_file.replace(present=True, handle=claim.handle, repo=claim.repo, root=claim.root)


# -- The handle --------------------------------------------------------------------------------------------------------


def _add_stored_handle_if_valid(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, *, rebind: bool
) -> SessionIdentity:
    """Return `context` with the address from its identity file filled in, if this process may use that address.

    The address must be valid, belong to this project, and not have passed to another terminal or project since it was
    stored. Otherwise it is left out, with a note that says why.
    """
    self_file = context.self_file
    if self_file.damaged:
        return _add_warning_to_identity(context, f"self-file {self_file.path} is damaged — discarding; join again")
    if not self_file.handle:
        return context
    if not names.is_file_safe_handle(self_file.handle):
        return _add_warning_to_identity(context, f"self-file {self_file.path} names no valid handle — discarding")
    context = context.replace(registry_snapshot=registry.read_registry(home))
    reason = _explain_why_not_this_projects_address(self_file, context.project, context.registry_snapshot)
    if reason:
        return _add_warning_to_identity(context, reason)
    owner = ""
    if not isinstance(context.registry_snapshot, RegistryReadFailed):
        owner = find_last_owning_project(home, environ, context.registry_snapshot, self_file.handle)
    is_taken = owner not in {"", context.project.root}
    # A legacy file names no project root. It may claim this project only while no other owns the address.
    if not self_file.root and not is_taken:
        context = _upgrade_legacy_self_file(home, context)
    binding, row = classify_handle_ownership(context.registry_snapshot, self_file.handle, context.row)
    if binding is HandleOwnerKind.OTHER and not (rebind and context.row):
        own_row = context.row or "no row id"
        return _add_warning_to_identity(
            context.replace(held_by_row=row),
            f"@{self_file.handle} belongs to row {row}; this process carries {own_row}, so it is not this row's inbox",
        )
    if is_taken and binding is not HandleOwnerKind.OTHER:
        return _add_warning_to_identity(
            context.replace(taken_by_project=owner),
            f"@{self_file.handle} was taken by {owner} — discarding; join again",
        )
    return context.replace(name=self_file.handle)


def _explain_why_not_this_projects_address(
    self_file: SelfFile, project: Project, snapshot: Registry | RegistryReadFailed
) -> str | None:
    """Return why the address in an identity file does not belong to this project, or None if it does.

    The project's root must match the file's `root=` line. A legacy file has no such line, so the root in the registry
    is used instead. If the registry has none either, a matching `repo=` line is enough, except in the file that plain
    terminals share. A file that holds only an address is rejected.
    """
    subject = f"self-file identity '{self_file.handle}'"
    if self_file.root:
        if self_file.root == project.root:
            return None
        return (
            f"{subject} has root='{self_file.root}' which doesn't match this project ('{project.root}') — stale; "
            "discarding (forces fresh derivation)"
        )
    if self_file.repo not in {"", project.repo}:
        return (
            f"{subject} was claimed for repo '{self_file.repo}' but this is '{project.repo}' — stale (workspace slot "
            "reused, a genuine cd elsewhere, or a shared no-pane self-file read from a different repo/cwd); discarding"
        )
    if isinstance(snapshot, RegistryReadFailed):
        return (
            f"could not read/parse the sot-comm registry while validating {subject} — refusing to trust or heal a "
            "basename match with no verifiable registry evidence; discarding"
        )
    registry_root = get_registered_project_root(snapshot, self_file.handle)
    if registry_root == project.root:
        return None
    if registry_root:
        return (
            f"{subject} has no root= (legacy) and the registry's own root for it ('{registry_root}') doesn't match "
            f"this project ('{project.root}') — stale; refusing to self-heal a basename match against contrary "
            "registry evidence; discarding"
        )
    if not self_file.repo:
        return (
            f"{subject} is the ancient one-line format (no repo=, no root=) and the registry offers no corroborating "
            "root for it — stale; refusing to self-heal; discarding"
        )
    if self_file.shared:
        return (
            f"{subject} is in the SHARED nopane slot and this project's repo='{project.repo}' match alone is not "
            "enough evidence for it (this exact file is shared by every no-pane shell on this host) — stale; "
            "refusing to self-heal without a corroborating registry root; discarding"
        )
    return None


def _upgrade_legacy_self_file(home: CommHome, context: SessionIdentity) -> SessionIdentity:
    """Rewrite an old-format identity file so that it includes the project root."""
    self_file = context.self_file
    project = context.project
    # The file has one field on each line, so it cannot hold such a path.
    if "\n" in project.root:
        return context
    try:
        write_self_file(home, self_file.path, self_file.handle, project)
    except OSError as error:
        return _add_warning_to_identity(
            context, f"the legacy self-file for '{self_file.handle}' could not be completed: {describe_error(error)}"
        )
    context = context.replace(self_file=self_file.replace(repo=project.repo, root=project.root))
    return _add_warning_to_identity(
        context,
        f"self-healed legacy self-file for '{self_file.handle}' (pre-#148 format had no root=) — added "
        f"root='{project.root}'; every read after this one is fully validated",
    )


def _add_warning_to_identity(context: SessionIdentity, line: str) -> SessionIdentity:
    return context.replace(notes=(*context.notes, f"comm-context: {line}"))


def get_working_folder() -> str:
    """Return the current working folder. Raises RefusedError if it has been deleted."""
    try:
        return os.getcwd()
    except OSError as error:
        raise RefusedError(
            "the working folder is gone, so there is no project to act for; change into one first"
        ) from error
