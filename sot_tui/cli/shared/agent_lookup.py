"""Resolves an agent name from the command line to the agent and its working folder."""

import os
from collections.abc import Callable, Sequence

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.cli.shared import fleet_snapshot, lost_folder
from sot_tui.cli.shared.console import print_stderr
from sot_tui.fleet.queries import agent_names
lazy from sot_tui.cli.commands.machines import on_machine, remote_agents
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


def resolve_agent(home: CommHome, fleet: Fleet, query: str, *, first: bool = False) -> AgentView:
    """Return the agent with this name. Raises RefusedError if there is none.

    An ambiguous name also raises RefusedError, unless `first` is set to accept the first match.
    """
    try:
        return agent_names.resolve_agent(fleet, fleet_snapshot.read_user_given_agent_names(home), query, first=first)
    except agent_names.UnknownAgentError:
        refuse_name_of_lost_worktree(query)
        raise


def refuse_name_of_lost_worktree(query: str) -> None:
    """Raise UnknownAgentError, with the way back, if a name that no agent has is that of a deleted worktree."""
    name = query.removeprefix("@")
    advice = lost_folder.describe_name(name)
    if advice:
        raise agent_names.UnknownAgentError(f"no agent is called @{name}; {advice}")


def find_matching_agents(home: CommHome, fleet: Fleet, name: str) -> list[AgentView]:
    """Return the agents that best match a name. Names that the user has given to agents match too."""
    return agent_names.find_matching_agents(fleet, fleet_snapshot.read_user_given_agent_names(home), name)


def run_on_agents_machine(
    home: CommHome,
    command: list[str],
    names: Sequence[str],
    run: Callable[[RemoteMachine, list[str]], int] | None = None,
) -> int | None:
    """Run `command` on a remote machine if the agent `names` have the form `NAME@machine`, and return its exit code.

    Returns None if the agents should be looked up on this machine. Raises UsageError if the agents are on different
    machines. `run` takes the place of simply running the command there.
    """
    qualified = [name for name in names if "@" in name[1:]]
    if qualified and os.path.lexists(home.registry_path):
        # A local agent may have an `@` in its name, and takes precedence.
        fleet = fleet_snapshot.read_all_agent_states(home)
        if fleet:
            qualified = [name for name in qualified if not find_matching_agents(home, fleet, name.removeprefix("@"))]
    if not qualified:
        return None
    split = {name: remote_agents.split_name_and_machine(home, name, None) for name in names}
    machine, *others = {machine for _, machine in split.values()}
    if others:
        raise UsageError("these agents run on different machines; name those of one machine at a time")
    plain_names = {word: name for word, (name, _) in split.items()}
    plain_command = [plain_names.get(word, word) for word in command]
    return (run or on_machine.run_on_remote_machine)(machine, plain_command) if machine else None


def require_local_agent_folder(agent: AgentView) -> str:
    """Return the agent's folder, even if it is not running. Raises RefusedError if this machine does not have it."""
    if not agent.root:
        raise RefusedError(f"{agent.mention} has no folder")
    if not agent.is_local:
        if not os.path.isdir(agent.root):
            raise RefusedError(f"the folder of {agent.mention} is on {agent.host}; run the command there")
        print_stderr(f"note: {agent.mention} runs on {agent.host}; this is {agent.root} as this machine has it")
    return agent.work_folder
