"""Walks a process's ancestors to find the coding agents above it and the agent terminal that it runs in.

The walk ends at the process that hosts a terminal (`sot-capsule`), or at the root of the process tree.

A process may not use an address if it has two agents (claude or codex) above it (SUB-03), if it claims a terminal whose
host process is not its ancestor (ROW-01), or if the walk cannot be completed (SUB-07). Nothing here writes, and
`analyze_ancestry` is pure.
"""

import os
from collections.abc import Mapping, Sequence
from enum import Enum

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.base.process_backends.interface import ProcessStatus
lazy from sot_tui.comm.home import CommHome

MAX_ANCESTORS = 64
"""The most ancestors that are read. A process with more is refused (SUB-07)."""
AGENTS = {definition.program: definition.package for definition in catalog.PROTOCOL_AGENTS}
"""The programs that count as agents, with their npm packages. Launchers do not count (SUB-06)."""

HIDDEN_ENVIRONMENT = "its environment cannot be read, so it may be an agent's command"
MAY_HAVE_DETACHED = "it is detached from any terminal, so it may be an agent's background job"

_END_MARKER_ARGV = ("!end",)
"""A process with exactly this command line counts as the root of the tree (LIM-06)."""
_SCRIPT_SUFFIXES = (".js", ".cjs", ".mjs")


class AncestorProcess(Record):
    args: tuple[str, ...]
    """The argument list, starting with argv[0]. Invalid UTF-8 bytes are kept as surrogates."""
    args_complete: bool = True
    """False if only the program name could be read. Such arguments never match anything."""


class AncestorChain(Record):
    """A process's ancestors, nearest first, as far as they could be read."""

    chain: tuple[AncestorProcess, ...]
    complete: bool
    """Whether the walk reached the root within `MAX_ANCESTORS` steps."""


class TerminalAncestryCheckResult(Enum):
    """The result of checking that a process runs in the agent terminal that it claims to run in.

    The tests' table of expected results refers to the members by their string values.
    """

    OK = "ok"
    UNREAD = "cannot be read in full"
    OTHER_CAPSULE = "another capsule"
    TOP = "top reached, no capsule"


class AncestorAgentsReport(Record):
    """The result of inspecting a process's ancestors.

    It lists the agents among them, and says whether the process runs in the agent terminal that it claims to.
    """

    agents: tuple[str, ...]
    """The agents below the first capsule, nearest first. A node wrapper and its native child count as one."""
    verdict: TerminalAncestryCheckResult

    def identity_refusal_reason(self, row: str) -> str | None:
        """Return why this process may not use an address for messages, or None if it may.

        `row` is the id of the agent terminal that the process claims to run in, or empty.
        """
        if self.verdict is TerminalAncestryCheckResult.UNREAD:
            return (
                "this process's ancestors cannot be read in full, so it has no comm identity; "
                "nothing was read, sent or stamped"
            )
        if self.verdict is not TerminalAncestryCheckResult.OK:
            return (
                f"this process names row {row} but is not shown to run inside that row's capsule, so it has no comm "
                "identity; nothing was read, sent or stamped; start it inside the row, or as its own row"
            )
        if len(self.agents) > 1:
            return (
                f"this process runs under {self.agents[0]}, started inside {self.agents[1]}'s session, so it has no "
                "comm identity — nothing was read, sent or stamped; do not retry or join: an agent that needs its own "
                "handle is started as its own row"
            )
        return None


def analyze_ancestry(walk: AncestorChain, row: str) -> AncestorAgentsReport:
    """Return the agents among a process's ancestors, and whether the process runs in the agent terminal `row`.

    If `row` is empty, no particular terminal is required.

    The walk goes from the nearest ancestor up to the first capsule, which is the process that hosts one of our
    terminals. One session can be several processes, and must count once: a node wrapper with its native binary, or a
    server with its client.
    """
    agents: list[str] = []
    child: AncestorProcess | None = None
    last_agent = AncestorProcess(())
    for process in walk.chain:
        name = _program_name(process.args[0]) if process.args else ""
        if _is_capsule_process(process):
            is_expected_row = not row or (process.args_complete and _is_capsule_of_row(process.args, row))
            return AncestorAgentsReport(
                tuple(agents),
                TerminalAncestryCheckResult.OK if is_expected_row else TerminalAncestryCheckResult.OTHER_CAPSULE,
            )
        if name == "node":
            # Only its arguments would tell whether this node process is an agent.
            if not process.args_complete:
                return AncestorAgentsReport(tuple(agents), TerminalAncestryCheckResult.UNREAD)
            agent, agent_args = _parse_agent_from_node_args(process.args)
            # An npm package starts the native binary from a script. That binary has been counted already.
            is_wrapper = child is not None and _is_agent_binary_of_node_wrapper(child, agent, agent_args)
            name = "" if is_wrapper else agent
        if name in AGENTS:
            repeats_last = bool(agents) and name == agents[-1]
            if not (repeats_last and _is_one_session(name, last_agent, process, is_parent=last_agent is child)):
                agents.append(name)
            last_agent = process
        child = process
    if not walk.complete:
        return AncestorAgentsReport(tuple(agents), TerminalAncestryCheckResult.UNREAD)
    return AncestorAgentsReport(
        tuple(agents), TerminalAncestryCheckResult.TOP if row else TerminalAncestryCheckResult.OK
    )


def _is_capsule_process(process: AncestorProcess) -> bool:
    return bool(process.args) and (
        _program_name(process.args[0]) == processes.CAPSULE_PROGRAM or processes.is_capsule_command(process.args)
    )


def _is_one_session(program: str, server: AncestorProcess, terminal: AncestorProcess, *, is_parent: bool) -> bool:
    """Return whether two processes of one agent are its UI and the server that the UI uses."""
    definition = catalog.find_agent_by_program(program)
    if definition is None or definition.server_arguments is None:
        return False
    is_node = _program_name(server.args[0]) == "node"
    arguments = _parse_agent_from_node_args(server.args)[1] if is_node else server.args[1:]
    return definition.server_arguments.is_one_session(arguments, terminal.args, is_parent=is_parent)


def _program_name(path: str) -> str:
    """Return a program's base name in lower case, without a login shell's leading dash or an `.exe` suffix."""
    return path.replace("\\", "/").rpartition("/")[2].lower().removeprefix("-").removesuffix(".exe")


def _parse_agent_from_node_args(args: tuple[str, ...]) -> tuple[str, tuple[str, ...]]:
    """Return the agent that a node command line runs (empty if none) and the arguments passed to that agent."""
    for index, argument in enumerate(args[1:], 2):
        path = "/" + argument.replace("\\", "/")
        name = path.rpartition("/")[2].lower().removesuffix(".exe")
        for ending in _SCRIPT_SUFFIXES:
            name = name.removesuffix(ending)
        for agent, package in AGENTS.items():
            if name == agent or f"/{package}/" in path.lower():
                return agent, args[index:]
    return "", ()


def _is_agent_binary_of_node_wrapper(child: AncestorProcess, agent: str, agent_args: tuple[str, ...]) -> bool:
    """Return whether `child` is an agent's native binary, started by that agent's Node.js wrapper script.

    It is if it has the agent's name and the same arguments as the wrapper.
    """
    return bool(
        child.args_complete and child.args and _program_name(child.args[0]) == agent and child.args[1:] == agent_args
    )


def _is_capsule_of_row(args: Sequence[str], row: str) -> bool:
    """Return whether `args` is the command line of the `sot-capsule` process that runs the terminal with id `row`.

    It is if an argument before `--` is that terminal's folder, `workspaces/<row>`, or a path under
    `workspaces/<row>/voyages/`.
    """
    for argument in args[1:]:
        if argument == "--":
            return False
        path = argument.replace("\\", "/")
        if path.endswith(f"/workspaces/{row}") or f"/workspaces/{row}/voyages/" in path:
            return True
    return False


# -- Reading the process tree ------------------------------------------------------------------------------------------


def read_process_and_ancestors(home: CommHome, pid: int) -> AncestorChain:
    """Return the process `pid` and all its ancestors up to the root. `read_ancestors` may stop before the root."""
    ancestors = read_ancestors(home, pid, to_the_root=True)
    status = home.procs.read_process_status(pid)
    process = _read_command_line(home, pid, status) if status else None
    if process is None:
        return AncestorChain(ancestors.chain, complete=False)
    return AncestorChain((process, *ancestors.chain), ancestors.complete)


def explain_why_process_is_not_user(home: CommHome, pid: int) -> str:
    """Return why the process `pid` may not act as the user; empty if it may.

    A process that descends from an agent, or runs in an agent terminal, acts for that session and not for the user.
    Agents are recognized by name (SUB-06). A process whose ancestors cannot all be read is refused (SUB-07).
    """
    walk = read_process_and_ancestors(home, pid)
    analysis = analyze_ancestry(walk, "")
    if analysis.agents:
        return f"it runs below {analysis.agents[0]}, an agent"
    # An empty command line means that the process is in the middle of an exec.
    if analysis.verdict is TerminalAncestryCheckResult.UNREAD or not all(process.args for process in walk.chain):
        return "its ancestors cannot be read in full"
    if any(map(_is_capsule_process, walk.chain)):
        return "it runs in a terminal that sot-tui started"
    if not all(process.args_complete for process in walk.chain) and processes.has_uninspectable_ancestor(pid):
        return "its ancestors cannot be read in full"
    # Catches a process that outlived its row, or detached from a capsule that does not adopt orphans.
    variables = processes.read_selected_env_vars(pid, [processes.ROW_VARIABLE])
    if variables is processes.UNKNOWN:
        return HIDDEN_ENVIRONMENT
    if any(variables.values()):
        return f"it has {processes.ROW_VARIABLE} in its environment"
    return MAY_HAVE_DETACHED if processes.may_be_orphan_of_agent_terminal(pid) else ""


def read_agent_start_folders(pid: int, definitions: Mapping[str, AgentDefinition]) -> set[str] | None:
    """Return the folders in which the agents between a process and its terminal were started; None if one is unknown.

    Every kind of agent in `definitions` counts, not only those of SUB-03.
    """
    folders = set()
    for ancestor in processes.iter_ancestors(pid):
        argv = tuple(processes.read_arguments_or_process_name(ancestor))
        if _is_capsule_process(AncestorProcess(argv)):
            break
        if not _is_agent_command(argv, definitions):
            continue
        # An agent may change its own working folder, but the kernel keeps the variables with which it started.
        variables = processes.read_selected_env_vars(ancestor, ("PWD",)) or {}
        folder = variables.get("PWD") or processes.read_cwd(ancestor)
        if not folder or not os.path.isabs(folder):
            return None
        folders.add(folder)
    return folders


def _is_agent_command(argv: tuple[str, ...], definitions: Mapping[str, AgentDefinition]) -> bool:
    if catalog.find_agent_by_program(catalog.program_name_from_argv(argv), definitions):
        return True
    return bool(argv) and _program_name(argv[0]) == "node" and bool(_parse_agent_from_node_args(argv)[0])


def read_parent_program_name(home: CommHome, pid: int) -> str:
    """Return the program name of a process's parent; empty if it cannot be read."""
    chain = read_ancestors(home, pid).chain
    return _program_name(chain[0].args[0]) if chain and chain[0].args else ""


def read_ancestors(home: CommHome, pid: int, *, to_the_root: bool = False) -> AncestorChain:
    """Return the ancestors of `pid`, by default only as far up as is needed to decide which address it may use.

    The walk stops at a process whose command line is `!end`, which the protocol treats as the root of the tree. It also
    stops at the process that hosts an agent terminal (`sot-capsule`), if that process adopted an orphan (ROW-06).
    """
    chain: list[AncestorProcess] = []
    child = home.procs.read_process_status(pid)
    while child:
        # Only the root of the tree has no parent.
        if child.parent == 0:
            return AncestorChain(tuple(chain), complete=True)
        if len(chain) == MAX_ANCESTORS:
            break
        ancestor = None
        parent = home.procs.read_process_status(child.parent)
        # A parent that started after its child is a different process that reused the pid.
        if parent and parent.start_tick <= child.start_tick:
            ancestor = _read_command_line(home, child.parent, parent)
        if ancestor is None or not parent:
            # The parent may have just exited. Retry only if the child has been reparented.
            reread = home.procs.read_process_status(pid)
            if reread and reread.parent == child.parent:
                break
            child = reread
            continue
        if not to_the_root and (
            ancestor.args == _END_MARKER_ARGV or processes.is_orphan_adopted_by_capsule(parent.name, pid)
        ):
            return AncestorChain(tuple(chain), complete=True)
        chain.append(ancestor)
        pid = child.parent
        child = parent
    return AncestorChain(tuple(chain), complete=False)


def _read_command_line(home: CommHome, pid: int, status: ProcessStatus) -> AncestorProcess | None:
    """Return a process's arguments, or only its name if they are hidden (SUB-10); None if it has exited."""
    arguments = home.procs.read_process_arguments(pid)
    if arguments is processes.UNKNOWN:
        return AncestorProcess((status.name,), args_complete=False)
    # A process has no arguments during an exec, and none after it has exited. Its status tells the two apart.
    if not arguments and not home.procs.read_process_status(pid):
        return None
    return AncestorProcess(tuple(arguments))
