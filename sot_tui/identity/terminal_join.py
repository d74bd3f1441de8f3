"""Automatically registers interactive Claude Code sessions that run outside the dashboard for messaging.

This happens only after `sot-tui setup` has run. Each session gets its own address, unless it already has one.
Non-interactive sessions (`claude -p`) get none.
"""

import os
from collections.abc import Mapping

from sot_tui.agents.sessions import handle_links
from sot_tui.base import program
from sot_tui.comm import names, registry
from sot_tui.identity import join_isolation, joining, session_identity, terminal_self_files
from sot_tui.identity.session_identity import SessionIdentity
lazy from sot_tui.comm.home import CommHome


def join_if_unregistered(home: CommHome, environ: Mapping[str, str], cwd: str) -> tuple[str, ...]:
    """Give the session an address if it has none. Returns lines for stderr; raises SotError and OSError."""
    if environ.get("CLAUDE_CODE_SESSION_ATTENDED") != "1":
        return ()
    context = session_identity.resolve_identity(home, environ, cwd)
    slot = terminal_self_files.agent_self_file_path(home, environ, context.host)
    if (
        context.refusal
        or not context.self_file.shared
        or not slot
        or _has_own_registered_address(home, environ, context)
    ):
        return ()
    # The lock keeps terminals that are restored at the same time from choosing the same name.
    with terminal_self_files.hold_join_lock(home, environ, context.host):
        name = join_isolation.find_free_handle(home, environ, context)
        if not name:
            return ()
        request = joining.JoinRequest(name, joining.parse_expertise_topics(environ.get("SOT_COMM_EXPERTISE", "")))
        return joining.register_session(home, {**environ, "SOT_COMM_SELF_FILE": slot}, cwd, request).notes


def release_auto_joined_address(home: CommHome, environ: Mapping[str, str], cwd: str) -> None:
    """Unregister a session that its start hook registered automatically.

    Its inbox is kept, because the next session in the same project gets the same address.
    """
    if terminal_self_files.find_private_self_file(home, environ, names.get_configured_host_name(environ, home.procs)):
        context = session_identity.resolve_identity(home, environ, cwd)
        is_own_slot = context.self_file.path == terminal_self_files.agent_self_file_path(home, environ, context.host)
        if (
            is_own_slot
            and not context.refusal
            and not handle_links.is_handle_used_by_other_agent(home, environ, context.name)
        ):
            joining.unregister_session(home, context)


def add_commands_to_path(home: CommHome, environ: Mapping[str, str]) -> None:
    """Append the folders of `sot-tui` and the comm scripts to the session's PATH if needed. Raises OSError."""
    wanted = {
        "comm-send.sh": f"{home.path}/bin",
        program.NAME: os.path.dirname(program.stable_executable_path(environ)),
    }
    folders = [folder for name, folder in wanted.items() if not program.find_on_path(name, environ)]
    if folders and environ.get("CLAUDE_ENV_FILE"):
        # Claude Code sources this file before each of the session's shell commands.
        line = f'export PATH="$PATH":{program.shell_quote(":".join(folders))}\n'
        home.disk.append(environ["CLAUDE_ENV_FILE"], os.fsencode(line))


def _has_own_registered_address(home: CommHome, environ: Mapping[str, str], context: SessionIdentity) -> bool:
    """Return whether this session already has a registered address that no other running agent uses."""
    is_joined = (
        isinstance(context.registry_snapshot, registry.Registry)
        and context.registry_snapshot.entry(context.name) is not None
    )
    return is_joined and not handle_links.is_handle_used_by_other_agent(home, environ, context.name)
