"""Checks that a process acts for the user. Only the user may answer an agent, since an answer can allow a command.

The check stops an agent from answering in the course of its normal work. docs/guide/security.md describes what cannot
be prevented within one OS account.
"""

from collections.abc import Mapping, Sequence

from sot_tui.agents import catalog, custom_agents
from sot_tui.agents.definition import AgentDefinition
from sot_tui.base import processes
from sot_tui.identity import ancestry
lazy from sot_tui.comm.home import CommHome

AGENT_VARIABLES = frozenset(
    {
        "SOT_WORKSPACE_ID",
        *(name for agent in catalog.BUILT_IN.values() for name in (*agent.telltales, agent.session_variable)),
    }
) - {""}
_INIT_PROGRAMS = frozenset({"systemd", "init", "launchd", "tini", "dumb-init", "docker-init", "catatonit"})


def explain_why_caller_is_not_user(home: CommHome, environ: Mapping[str, str], pid: int) -> str:
    """Return why the process `pid` does not count as the user and may not answer an agent; empty if it does."""
    chain = [process.args for process in ancestry.read_process_and_ancestors(home, pid).chain]
    custom = custom_agents.load_agent_definitions(home.disk, environ)
    # An agent whose definition has a mistake may still be running, so it is recognized by its key.
    broken = [AgentDefinition(key, key, key) for key in custom.errors]
    for definition in (*catalog.BUILT_IN.values(), *custom.tables.values(), *broken):
        if any(_is_agent_command(argv, definition) for argv in chain):
            return f"it runs below {definition.name}, an agent"
    # An unreadable environment passes here, and is refused by `explain_why_process_is_not_user` below.
    variables = processes.read_selected_env_vars(pid, AGENT_VARIABLES)
    if variables:
        return f"it has {min(variables)} in its environment, as the commands of agents and their terminals do"
    # Checked last, so that a parent that exits in between is caught by one of the two checks.
    reason = ancestry.explain_why_process_is_not_user(home, pid)
    if reason:
        return reason
    return "its parent has left it behind" if _is_orphaned_process(pid) else ""


def _is_agent_command(argv: Sequence[str], definition: AgentDefinition) -> bool:
    name = catalog.program_name_from_argv([definition.program, *definition.start])
    # The user's own shell must not be mistaken for the agent.
    if name.lower().rstrip("0123456789.") in catalog.INTERPRETERS:
        return bool(definition.start) and tuple(argv[1 : 1 + len(definition.start)]) == definition.start
    by_package = any(
        f"/{package}/" in arg
        for package in (definition.package, *definition.older_packages)
        if package
        for arg in argv[:3]
    )
    if not name or not argv:
        return False
    return name == catalog.program_name_from_argv(argv).lstrip(".") or by_package


def _is_orphaned_process(pid: int) -> bool:
    """Return whether a process has been adopted by another because its original parent exited.

    This is inferred from Unix sessions: a process with its original parent is in that parent's session or leads its
    own.
    """
    parent = next(processes.iter_ancestors(pid), 0)
    session = processes.read_session_leader_pid(pid)
    if session is processes.UNKNOWN:
        return True
    if not parent or session == processes.read_session_leader_pid(parent):
        return False
    return (
        session != pid
        or parent == 1
        or catalog.program_name_from_argv(processes.read_arguments_or_process_name(parent)) in _INIT_PROGRAMS
    )
