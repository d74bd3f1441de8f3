"""Reads how a plan's agents would run on this machine by the user's own choices."""

from collections.abc import Mapping, Sequence
from functools import partial

from sot_tui.agents import arguments, catalog, custom_agents
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import SANDBOX, USUAL
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.fleet.planned.agents import has_new_mode_argument
from sot_tui.fleet.planned.guards import UsualWay
from sot_tui.spawn import start_defaults
from sot_tui.spawn.start_defaults import LastUsedAgentAndArguments
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.engine.commands import CommandContext
lazy from sot_tui.engine.terminals.environment.agent_shell import AgentShell
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.git.shell.agent_call import AgentCall


def is_guarded(table: AgentDefinition, call: AgentCall, argv: Sequence[str], project: str) -> bool | None:
    """Return whether an agent that is started like this asks or judges before commands; None if that is unknown."""
    has_own_mode = arguments.has_option_or_subcommand(table, argv, table.options.modes)
    # A start replaces the mode of an alias, but a function passes on its arguments itself.
    replaces_mode = has_own_mode and not call.script
    added = arguments.strip_permission_mode(table, call.arguments) if replaces_mode else call.arguments
    return get_adapter(table.key).is_guarded(call.environ, project, (*table.start, *added, *argv))


def wants_sandbox(request: PlanTasks, defaults: LastUsedAgentAndArguments, table: AgentDefinition) -> bool:
    """Return whether the user has chosen the sandbox, for this plan or else for the project's last one."""
    if request.mode or not defaults.sandbox:
        return request.mode == SANDBOX
    return not has_new_mode_argument(table, request.arguments or (), defaults.arguments.get(request.agent, ()))


async def read_shells(context: CommandContext, command: PlanTasks, agents: Sequence[str]) -> dict[str, AgentShell]:
    read = partial(context.get(CallerEnvironmentResolver).read_shell, command.caller_pid, command.root)
    return {key: await read(key, preview=command.preview) for key in agents}


async def find_usual_way(
    context: CommandContext,
    command: PlanTasks,
    project: str,
    shells: Mapping[str, AgentShell],
    proposal: Proposal | None,
) -> UsualWay:
    """An agent that the user has named is compared with itself. One that an agent has chosen is no choice of theirs."""
    usual_agents = {key: key for key in shells}
    if proposal and command.agent == (proposal.agent or catalog.DEFAULT.key):
        usual = await context.in_thread(_find_usual_agent, context.home, context.environ, project)
        usual_agents[command.agent] = usual
        if usual not in shells:
            shells = {**shells, **await read_shells(context, command, [usual])}
    calls = {key: shell.call for key, shell in shells.items()}
    read = partial(_read_usual_way, context.home, command, calls, usual_agents, project)
    try:
        return await context.in_thread(read)
    except SotError as error:
        raise RefusedError(error.message) from error


def _find_usual_agent(home: CommHome, environ: Mapping[str, str], folder: str) -> str:
    return start_defaults.read_start_defaults(home, environ, folder).agent or catalog.DEFAULT.key


def _read_usual_way(
    home: CommHome, request: PlanTasks, calls: Mapping[str, AgentCall], usual_agents: Mapping[str, str], project: str
) -> UsualWay:
    """`usual_agents` has the agent to compare each of the plan's with, and `calls` what their names mean here."""
    environ = calls[request.agent].environ
    defaults = start_defaults.read_start_defaults(home, environ, project)
    tables = custom_agents.load_agent_definitions(home.disk, environ).tables
    guarded = []
    for key, usual in usual_agents.items():
        is_own = key == request.agent
        has_chosen_mode = is_own and request.mode not in {"", USUAL, SANDBOX}
        if has_chosen_mode or usual not in tables:
            continue
        argv = defaults.arguments.get(usual, ())
        if is_own and usual == key and request.arguments is not None:
            argv = request.arguments
        if is_guarded(tables[usual], calls[usual], argv, project):
            guarded.append((key, usual))
    table = tables.get(request.agent) or catalog.get_agent_definition(request.agent)
    return UsualWay(wants_sandbox(request, defaults, table), tuple(guarded))
