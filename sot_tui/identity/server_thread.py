"""Adjusts the environment of commands and hooks that an agent's server runs.

Several Codex sessions can share one server process. Their commands and hooks inherit the environment of whichever
process started that server, so their environment variables may describe another session's terminal. A session on a
shared server is therefore identified only by its Codex thread id. It gets its own identity file when it registers a
messaging address.
"""

import os
from collections.abc import Mapping, MutableMapping

from sot_tui.agents import catalog
from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths, processes
from sot_tui.comm import names
from sot_tui.identity import session_identity, terminal_self_files
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome

_INHERITED_VARIABLES = (
    "SOT_WORKSPACE_ID",
    "SOT_COMM_SELF_FILE",
    "SOT_COMM_NAME",
    "SOT_COMM_EXPERTISE",
    "CLAUDE_PROJECT_DIR",
)


def nearest_agent_argv(pid: int) -> list[str]:
    """Return the command line of the nearest ancestor that is an agent."""
    command_lines = map(processes.read_arguments_or_process_name, processes.iter_ancestors(pid))
    for argv in command_lines:
        if catalog.find_agent_by_program(catalog.program_name_from_argv(argv)):
            return argv
    return []


def set_thread_identity_in_env(
    home: CommHome, environ: MutableMapping[str, str], thread_id: str, *, joins: bool = False
) -> None:
    """If this process runs under a shared server, change `environ` to use the identity of the thread.

    The variables inherited from the server are removed, since they may belong to another session. `joins` means
    that the command is about to register an address. A "self file" is the identity file that holds that address.
    """
    if not catalog.is_shared_server(nearest_agent_argv(home.procs.pid())):
        return
    for name in (*_INHERITED_VARIABLES, catalog.DEFAULT.session_variable):
        environ.pop(name, None)
    if not is_valid_conversation_id(thread_id):
        return
    self_file = f"{terminal_self_files.codex_thread_self_files_folder(environ)}/{thread_id}.txt"
    # A thread that has never joined uses the shared file, so that an address which the user registered applies to it.
    has_own_identity = joins or os.path.exists(self_file)
    if has_own_identity or _is_shared_self_file_taken(home, environ):
        paths.make_folder(home.disk, os.path.dirname(self_file))
        environ["SOT_COMM_SELF_FILE"] = self_file


def _is_shared_self_file_taken(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether the identity file that plain terminals share holds the address of another running agent.

    False if it holds an address that the user registered by hand.
    """
    project = session_identity.find_project(home, environ, session_identity.get_working_folder())
    host = names.get_configured_host_name(environ, home.procs)
    self_file = session_identity.shared_self_file_path(home, environ, host, project)
    handle = session_identity.read_self_file_handle(home, self_file)
    return names.is_file_safe_handle(handle) and handle_links.is_handle_used_by_other_agent(home, environ, handle)


def prepare_subcommand_environment(home: CommHome, environ: MutableMapping[str, str], verb: str) -> None:
    """Select the thread's identity for the subcommand `verb`, if an agent with a server runs it."""
    definition = find_calling_agent(environ)
    if definition is None:
        return
    set_thread_identity_in_env(
        home, environ, environ[definition.session_variable], joins=verb in {"join", "session-start"}
    )


def find_calling_agent(environ: Mapping[str, str]) -> AgentDefinition | None:
    """Return the agent that has started this command, if it is one with a server."""
    with_server = (definition for definition in catalog.BUILT_IN.values() if definition.server_arguments)
    return next((definition for definition in with_server if environ.get(definition.session_variable)), None)
