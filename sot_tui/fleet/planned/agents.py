"""The agents that a plan uses, and how it describes them. No I/O."""

from __future__ import annotations

from sot_tui.agents import arguments, catalog
from sot_tui.agents.permission_modes import EDITS_AND_CHECK, SANDBOX, USUAL
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.planned.values import PlannedTask

_SANDBOX_MEANING = (
    "sandbox: it never asks. Its commands are offline, and write only to its folder, git and temporary files. "
    "The set-up and the check still run with your rights"
)


class TaskAgent(NamedTuple):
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


def describe_mode(agent: str, mode: str, argv: Sequence[str]) -> str:
    if mode == SANDBOX:
        return _SANDBOX_MEANING
    if mode == EDITS_AND_CHECK:
        return f"{mode}: it edits files and runs exactly the project's check without asking"
    if mode not in {"", USUAL}:
        return f"{mode} mode"
    is_own = arguments.strip_permission_mode(catalog.get_agent_definition(agent), argv) == tuple(argv)
    return "your usual permissions" if is_own else "permissions as its arguments say"


def describe_modes(agents: Sequence[TaskAgent]) -> str:
    """Describe the mode of a plan's first agent, and that of any other which differs from it."""
    modes = {agent.key: describe_mode(agent.key, agent.mode, agent.arguments) for agent in agents}
    usual = modes[agents[0].key]
    return ". ".join([usual, *(f"{name_agent(key)}: {mode}" for key, mode in modes.items() if mode != usual)])


def name_agents_of_task(task: PlannedTask) -> str:
    return " or ".join(name_agent(key) for key in (task.agent, task.other_agent) if key)


def describe_agents(agents: Sequence[TaskAgent], shared_with: str) -> str:
    """Name everyone who may get the project's code. The list's own agent is the first."""
    own, *others = (agent.key for agent in agents)
    text = name_agent(own)
    if shared_with:
        text += f" or {name_agent(shared_with)}, whichever is not at its limit"
    single = [name_agent(key) for key in others if key != shared_with]
    return f"{text}; {' and '.join(single)} where marked" if single else text
