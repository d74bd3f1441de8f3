"""Tells the agent of a planned task what it needs to work alone: its check, how to report, and how to write to others.

Claude Code gets the briefing from its start hook, and Codex as developer instructions. Both keep it through a resume
or a compaction. `agents/talk/row_briefing.py` has the other vendors' ways. An agent with no open way gets it in its
first prompt.
"""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.errors import SotError
from sot_tui.base.task_text import BRIEFING_START
from sot_tui.fleet.planned.siblings import find_own_task
from sot_tui.fleet.planned.task_list import begins_with_command
from sot_tui.fleet.planned.values import PROMPT_CHARS, PlannedTask
from sot_tui.hooks import briefing, disabled_hooks
lazy from sot_tui.agents.custom_agents import load_agent_definitions
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.git.checks.inputs import read_approved_check

_OPENING = "You work on the task {name}. Your user is away, and will read your answer and your changes later."
_CHOICES = "Make the choices that are easy to change yourself, and mention them."
_PLACE = "Stay in this folder and on its branch. You need not commit, so leave it if a hook or signing fails."
_REPORT = (
    "End every turn with one line of report. If the whole task is done: `SITREP: what you did, in a few words`. "
    "If it is not, or only your user can decide: `SITREP-QUESTION: what is missing, and what you need`. "
    "If you wait for another task's reply: `SITREP-WAITING: for what`."
)
_SIBLINGS = (
    "Your task is one of a list, and other agents do the rest of the list. "
    "`{program}list` shows their tasks and changed files. "
    "Write to one as soon as you see that your changes affect its work, as when you change a name or a format that it "
    "uses, or the same lines: `{program}send @NAME 'text'`. Send no thanks. @operator is your user."
)
_SEPARATE_FOLDERS = (
    "Their changes do not reach your folder. If you are told of one, write your code for it, but do not repeat it or "
    "wait for it. If tests fail only for lack of it, you are done; say so. Your user can merge both tasks together."
)
_ALONE = "To leave your user a message: `{program}send @operator 'text'`."
_OLD_PACKAGES = (
    "If you change the project's dependencies, the installed packages stay the old ones. "
    "Your own test runs then say nothing about the new ones, so mention that."
)


def build_briefing(task: PlannedTask, *, has_siblings: bool) -> str:
    """Return the briefing for a task's agent. It runs git."""
    definition = catalog.get_agent_definition(task.agent)
    has_tools = definition in catalog.PROTOCOL_AGENTS
    program = "" if has_tools else "sot-tui "
    points = [_CHOICES, _PLACE, _describe_check(task), _REPORT]
    if task.has_worktree:
        points.append(briefing.OLD_CODE)
    if has_siblings:
        points += [_SIBLINGS.format(program=program), _SEPARATE_FOLDERS]
    else:
        points.append(_ALONE.format(program=program))
    if has_tools:
        points.append(briefing.USE_TOOLS)
    points.append(briefing.RIGHTS)
    if sandbox := get_adapter(task.agent).find_sandbox(task.arguments):
        points += [sandbox.advice, _OLD_PACKAGES]
    return briefing.format_briefing(_OPENING.format(name=task.listed_as), points)


def build_own_briefing(home: CommHome, environ: Mapping[str, str], agent: str, address: str) -> str:
    """Return the briefing of the agent that has this environment: a planned task's, or else the greeting.

    An agent without a task or an `address` gets "". After a hand-over, `agent` is not the one in the task's plan.
    """
    task = find_own_task(home, environ)
    if task:
        return build_briefing(task.own.task.replace(agent=agent), has_siblings=bool(task.siblings))
    return briefing.build_greeting(_load_definition(home, environ, agent), environ, address) if address else ""


def _load_definition(home: CommHome, environ: Mapping[str, str], agent: str) -> AgentDefinition:
    if agent in catalog.BUILT_IN:
        return catalog.BUILT_IN[agent]
    return load_agent_definitions(home.disk, environ).tables.get(agent, catalog.SHELL)


def build_first_prompt(home: CommHome, task: PlannedTask, environ: Mapping[str, str], *, has_siblings: bool) -> str:
    """Return the task's text, with the briefing if its agent gets that in no other way."""
    # A slash command would take the briefing for its arguments.
    if begins_with_command(task.text) or _is_briefed_at_start(home, task, environ):
        return task.text
    prompt = task.text + BRIEFING_START + build_briefing(task, has_siblings=has_siblings).rstrip()
    return prompt if len(prompt) <= PROMPT_CHARS else task.text


def _is_briefed_at_start(home: CommHome, task: PlannedTask, environ: Mapping[str, str]) -> bool:
    definition = catalog.get_agent_definition(task.agent)
    if definition is catalog.DEFAULT:
        return not disabled_hooks.find_settings_that_disable_hooks(home, environ, definition, task.folder)
    adapter = get_adapter(task.agent)
    return bool(adapter.build_briefing_arguments(environ, task.arguments, task.folder, lambda: _OPENING))


def _describe_check(task: PlannedTask) -> str:
    try:
        check = read_approved_check(task.project) if task.has_worktree else None
    except SotError, OSError:
        return "The project's check could not be read, so test your work yourself."
    if check is None:
        return "No check runs after you, so test your work yourself."
    command = task.format_check(check)
    return f"Afterwards your work is checked with `{command}`. To run that yourself, write it exactly so and alone."
