"""The agents that a plan uses, and how it describes them. No I/O."""

from collections.abc import Sequence

from sot_tui.agents import arguments, catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import EDITS_AND_CHECK, SANDBOX, USUAL
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.fleet.planned.values import PlannedTask

_MEANINGS = {
    SANDBOX: "it never asks. Its commands and the check are offline, and write only to the task's own files",
    EDITS_AND_CHECK: "it edits files and runs exactly the project's check without asking",
}


class TaskAgent(Record):
    """An agent as a planned task would start it."""

    key: str
    account: str = ""
    arguments: tuple[str, ...] = ()
    login: str = ""
    """As in `Session.account`."""
    mode: str = ""
    """The permission mode that is part of its arguments, if one was chosen by name."""
    weaker_guards: tuple[str, ...] = ()
    """What guards it less than usual, as sentences for the landing of its tasks."""


def name_agent(key: str) -> str:
    return catalog.get_agent_definition(key).name if key in catalog.BUILT_IN else key


def has_new_mode_argument(table: AgentDefinition, typed: Sequence[str], remembered: Sequence[str]) -> bool:
    """Return whether the user has just typed a permission mode, which is a newer choice than the last plan's."""
    return tuple(typed) != tuple(remembered) and arguments.has_option_or_subcommand(table, typed, table.options.modes)


def name_mode(agent: str, mode: str, argv: Sequence[str]) -> str:
    """Return what both the start form and the plan call a permission mode."""
    if mode in _MEANINGS:
        return mode
    if mode not in {"", USUAL}:
        return f"{mode} mode"
    is_own = arguments.strip_permission_mode(catalog.get_agent_definition(agent), argv) == tuple(argv)
    return "your usual permissions" if is_own else "permissions as its arguments say"


def describe_mode(agent: str, mode: str, argv: Sequence[str]) -> str:
    name = name_mode(agent, mode, argv)
    return f"{name}: {_MEANINGS[mode]}" if mode in _MEANINGS else name


def describe_modes(agents: Sequence[TaskAgent]) -> str:
    """Describe the mode of a plan's first agent, and that of any other which differs from it."""
    modes = {agent.key: describe_mode(agent.key, agent.mode, agent.arguments) for agent in agents}
    usual = modes[agents[0].key]
    return ". ".join([usual, *(f"{name_agent(key)}: {mode}" for key, mode in modes.items() if mode != usual)])


def runs_like(task: PlannedTask, agent: TaskAgent) -> bool:
    """Return whether a task has this agent and its permission mode. Other arguments, such as a model, may differ."""
    if task.agent != agent.key:
        return False
    is_sandboxed = get_adapter(agent.key).find_sandbox(task.arguments) is not None
    if is_sandboxed or agent.mode == SANDBOX:
        return is_sandboxed and agent.mode == SANDBOX
    if agent.mode == EDITS_AND_CHECK and not task.allowed_check:
        return False
    return _list_mode_arguments(task.agent, task.arguments) == _list_mode_arguments(agent.key, agent.arguments)


def _list_mode_arguments(agent: str, argv: Sequence[str]) -> set[str]:
    return set(argv) - set(arguments.strip_permission_mode(catalog.get_agent_definition(agent), argv))


def name_agents_of_task(task: PlannedTask) -> str:
    return " or ".join(name_agent(key) for key in (task.agent, task.other_agent) if key)


def _name_with_model(agent: TaskAgent) -> str:
    """Include the option that sets its model, because that may be remembered from an earlier start."""
    definition = catalog.get_agent_definition(agent.key)
    given = arguments.parse_arguments(definition, agent.arguments)
    models = (option for option in given if option.matches_any_option(definition.options.model or "--model"))
    return " ".join([name_agent(agent.key), *(word for option in models for word in option.words)])


def describe_agents(agents: Sequence[TaskAgent], shared_with: str) -> str:
    """Name everyone who may get the project's code. The list's own agent is the first."""
    names = {agent.key: _name_with_model(agent) for agent in agents}
    own, *others = names
    text = names[own]
    if shared_with:
        text += f" or {names.get(shared_with) or name_agent(shared_with)}, whichever is not at its limit"
    single = [names[key] for key in others if key != shared_with]
    return f"{text}; {' and '.join(single)} where marked" if single else text
