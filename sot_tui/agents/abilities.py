"""Derives from an agent's definition what it can do in one of our terminals. Every promise about that rests on this."""

import re
from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.input_boxes import get_input_box_style
from sot_tui.agents.installed import find_installed_program
from sot_tui.agents.report import BLOCKED, IDLE, WORKING
lazy from sot_tui.agents.definition import AgentDefinition

_WRAPPER_BYTES = 1 << 14
"""A longer script is a program in its own right."""


def takes_prompts(definition: AgentDefinition) -> bool:
    return get_input_box_style(definition) is not None


def takes_task(definition: AgentDefinition) -> bool:
    return takes_prompts(definition) or bool(definition.task)


def is_woken_by_typing(definition: AgentDefinition) -> bool:
    """Typing is safe only where both a draft and a running turn are recognised. An agent's server needs none."""
    return not definition.server and not _name_what_wake_lacks(definition)


def _name_what_wake_lacks(definition: AgentDefinition) -> str | None:
    if not takes_prompts(definition):
        return "[input]"
    return "pattern for working" if WORKING in list_unrecognised_states(definition) else None


def list_unrecognised_states(definition: AgentDefinition) -> list[str]:
    """Return the states that an agent has no pattern for, and is not known to report."""
    patterns = dict((*definition.titles, *definition.progress, *definition.screen))
    return [] if definition.app else [state for state in (WORKING, IDLE, BLOCKED) if state not in patterns]


def explain_limit(definition: AgentDefinition) -> str | None:
    """Return what an agent cannot do, as a predicate, with the field that it lacks. None if it can do everything."""
    lacking = _name_what_wake_lacks(definition)
    if lacking is None:
        return None
    if not takes_task(definition):
        return f"cannot be given a task, since {definition.key}.toml has neither [input] nor task"
    limit = "is not woken by messages" if takes_prompts(definition) else "gets no prompt or message after its task"
    return f"{limit}, since {definition.key}.toml has no {lacking}"


def describe_abilities(definition: AgentDefinition) -> str:
    return explain_limit(definition) or "takes tasks and prompts, and is woken by messages"


def explain_why_task_is_refused(definition: AgentDefinition, environ: Mapping[str, str]) -> str | None:
    """Return None if a task can be delivered. It may read the agent's program."""
    if takes_task(definition) or wraps_built_in_agent(definition, environ):
        return None
    return f"{definition.name} {explain_limit(definition)}"


def wraps_built_in_agent(definition: AgentDefinition, environ: Mapping[str, str]) -> bool:
    """Return whether its command line or its script names a built-in agent, which is recognised once it runs."""
    text = " ".join((definition.program, *definition.start, _read_script(definition, environ)))
    return any(map(catalog.find_agent_by_program, re.findall(r"[\w.-]+(?![\w./-])", text)))


def _read_script(definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    try:
        with open(find_installed_program(definition, environ), "rb") as file:
            data = file.read(_WRAPPER_BYTES)
    except OSError:
        return ""
    return data.decode(errors="replace") if data.startswith(b"#!") and len(data) < _WRAPPER_BYTES else ""
