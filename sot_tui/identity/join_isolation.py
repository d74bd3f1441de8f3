"""Lets a session register an address without taking over another session's (docs/internals/departures.md).

This matters in terminals that sot-tui did not start. The protocol stores the address for all of them in one identity
file, and each registration overwrites it. If the file names another project, its contents are first moved to a file for
that project. If another session of this project uses it, the new session gets its own file and address.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress

from sot_tui.agents.sessions import handle_links
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.identity import session_identity, terminal_self_files
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.identity.session_identity import SessionIdentity
lazy from sot_tui.comm.home import CommHome

_MAX_SESSIONS = 100
"""The most terminal sessions in projects with the same name."""


@contextmanager
def use_isolated_registration_environment(
    home: CommHome, environ: Mapping[str, str], cwd: str, name: str = ""
) -> Iterator[Mapping[str, str]]:
    """Context manager that yields the environment in which a session should register its address.

    The environment may select a separate identity file and address, so that another session's are not overwritten.
    `name` is the requested address. If the state folder is unusable, the session uses the shared identity file as the
    protocol prescribes, with a warning if that displaces another session.
    """
    context = None
    with ExitStack() as stack:
        prepared = environ
        with suppress(OSError, SotError):
            if _may_choose_self_file_path(environ) and _needs_private_self_file(home, environ, cwd):
                host = names.get_configured_host_name(environ, home.procs)
                # Held until the caller has joined, so that two sessions do not choose the same free address.
                stack.enter_context(terminal_self_files.hold_join_lock(home, environ, host))
                context = session_identity.resolve_identity(home, environ, cwd)
                requested = name or environ.get("SOT_COMM_NAME", "")
                prepared = _switch_to_private_self_file(home, environ, context, requested)
        yield prepared
        # A plain terminal has no agent to show that its address is in use, so it leaves a marker.
        if context and _is_attached_to_terminal() and not terminal_self_files.has_agent_ancestor(home, environ):
            with suppress(OSError, SotError):
                handle = session_identity.resolve_identity(home, prepared, cwd).name
                if handle:
                    terminal_self_files.record_address_joined_by_terminal(home, environ, context.host, handle)


def is_using_other_agents_handle(home: CommHome, environ: Mapping[str, str], context: SessionIdentity) -> bool:
    """Return whether an agent runs this process, and the address that it would use belongs to another running agent.

    That can happen because sessions that sot-tui did not start read their address from one shared file.
    """
    is_other_agents = (
        bool(context.name)
        and context.self_file.shared
        and handle_links.is_handle_used_by_other_agent(home, environ, context.name)
    )
    return is_other_agents and terminal_self_files.has_agent_ancestor(home, environ)


def find_free_handle(home: CommHome, environ: Mapping[str, str], context: SessionIdentity) -> str:
    """Return an unused address of the form `<project>-term-<machine>`, numbered if needed; empty if none is free.

    The `-term` part keeps it distinct from the default addresses of agents that sot-tui starts.
    """
    snapshot = registry.read_registry(home)
    if not isinstance(snapshot, registry.Registry):
        return ""
    owners = AddressOwnerLookup(home, environ, context.project, context.self_file.path)
    host = names.build_handle_host_suffix(context.handle_host)
    room = names.HANDLE_LIMIT - len(f"-term{_MAX_SESSIONS}-{host}")
    project = names.derive_handle_base(context.project.repo)[:room]
    numbered = (f"{project}-term{number if number > 1 else ''}-{host}" for number in range(1, _MAX_SESSIONS + 1))
    for name in filter(names.is_file_safe_handle, (environ.get("SOT_COMM_NAME", ""), *numbered)):
        is_row_handle = bool((snapshot.entry(name) or {}).get("workspace_id"))
        if (
            not is_row_handle
            and not owners.find_other_owning_project(snapshot, name)
            and not _is_handle_in_use(home, environ, context, name)
        ):
            return name
    return ""


def _may_choose_self_file_path(environ: Mapping[str, str]) -> bool:
    """Return whether sot-tui may choose this session's identity file, which stores its address.

    False if the user has set the file's path, or if the session runs in an agent terminal, which has its own file.
    """
    pinned = environ.get("SOT_COMM_SELF_FILE", "")
    # The path of a Codex thread's file was set by sot-tui (see `server_thread`), not by the user.
    if pinned:
        return os.path.dirname(pinned) == terminal_self_files.codex_thread_self_files_folder(environ)
    return not environ.get("SOT_WORKSPACE_ID")


def _is_attached_to_terminal() -> bool:
    return any(map(os.isatty, range(3)))


def _needs_private_self_file(home: CommHome, environ: Mapping[str, str], cwd: str) -> bool:
    """Return whether a registering session must be kept from overwriting another session's identity file.

    True if the caller is an agent or an interactive terminal, or if the address in the file is in use by one. If only
    scripts are involved, the last to register wins (LAY-15).
    """
    context = session_identity.resolve_identity(home, environ, cwd)
    if context.refusal:
        return False
    if _is_attached_to_terminal() or terminal_self_files.has_agent_ancestor(home, environ):
        return True
    return _is_handle_in_use(home, environ, context, context.self_file.handle)


def _switch_to_private_self_file(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, name: str
) -> Mapping[str, str]:
    """Return the environment with which to join.

    If another session uses the address that this one would get, the result names a separate identity file and address.
    Otherwise, or if no separate file can be found for this session, it is `environ` unchanged.
    """
    self_file = context.self_file
    snapshot = registry.read_registry(home)
    if not isinstance(snapshot, registry.Registry):
        return environ
    if self_file.shared and self_file.root and self_file.belongs_to_other_project(context.project):
        # The join would overwrite the other project's address, so move it to where that project also looks.
        project_file = terminal_self_files.project_self_file_path(home, environ, context.host, self_file.root)
        session_identity.write_self_file(
            home,
            project_file,
            self_file.handle,
            session_identity.Project(self_file.root, self_file.root, self_file.repo),
        )
        session_identity.remove_self_file(home, self_file.path)
    default_handle = context.name
    if not default_handle:
        owners = AddressOwnerLookup(home, environ, context.project, self_file.path)
        default_handle = owners.first_free_handle(snapshot, context.handle_host)
    if snapshot.entry(default_handle) is None or not _is_handle_in_use(home, environ, context, default_handle):
        return environ
    private_file = (
        self_file.path
        if not self_file.shared
        else terminal_self_files.agent_self_file_path(home, environ, context.host)
    )
    if not private_file and _is_attached_to_terminal():
        private_file = terminal_self_files.terminal_self_file_path(home, environ, context.host, context.project.root)
    name = name or find_free_handle(home, environ, context)
    return {**environ, "SOT_COMM_SELF_FILE": private_file, "SOT_COMM_NAME": name} if private_file and name else environ


def _is_handle_in_use(home: CommHome, environ: Mapping[str, str], context: SessionIdentity, handle: str) -> bool:
    """Return whether an address belongs to another running agent, or to another open terminal."""
    if not names.is_file_safe_handle(handle) or handle_links.is_handle_used_by_this_session(home, environ, handle):
        return False
    return (
        handle_links.is_handle_used_by_other_agent(home, environ, handle)
        or handle_links.is_handle_used_by_other_codex_thread(home, environ, handle)
        or terminal_self_files.is_joined_in_other_terminal(home, environ, context.host, handle)
    )
