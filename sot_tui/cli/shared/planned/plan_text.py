"""Prints a plan and its warnings."""

from sot_tui.base.errors import UsageError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned.agents import describe_agents, describe_modes, name_agent
from sot_tui.fleet.planned.conditions import format_condition_in_plan
from sot_tui.fleet.planned.task_list import MEANINGS, RUN_COSTS, ListLine, summarize_earlier_lines
from sot_tui.fleet.planned.values import format_time_limit
from sot_tui.fleet.planned.warnings.kinds import get_kind
from sot_tui.fleet.planned.warnings.lists import is_doubt
from sot_tui.fleet.planned.warnings.trials import ON_TRIAL, TRIAL
lazy from sot_tui.command_types.planned import TaskPlan
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning

_OUTPUT_LINES = 12


def print_plan(plan: TaskPlan, now: float, machine: str, *, will_ask: bool) -> None:
    """Print a plan with its warnings.

    Raises UsageError if there is no task, or if the user must first say how the list is to be read.
    """
    reading = plan.reading
    if machine:
        print_result(f"On {machine}:")
    _print_list_lines(plan, now, folds=will_ask and bool(plan.tasks))
    if reading and reading.note:
        print_result(sanitize_line(reading.note))
    if not plan.tasks:
        hint = "; --keep LINE plans one that is left out" if reading and reading.lines else ""
        raise UsageError(sanitize_line(plan.message) + hint)
    if reading:
        text = f"To be run: {MEANINGS.get(reading.source.run)} (--run)."
        if len(plan.tasks) > 1 and reading.source.run in RUN_COSTS:
            text += f" That is {RUN_COSTS[reading.source.run]}."
        if reading.first_nested:
            meaning = MEANINGS.get(reading.source.nested)
            text += f" Nested items, as on line {reading.first_nested}, are {meaning} (--nested)."
        print_result(text)
    if plan.base:
        _print_base(plan.base)
    if plan.agents:
        shared_with = plan.agents[1].key if plan.agents[1:] else ""
        print_result(sanitize_line(f"Agent: {describe_agents(plan.agents, shared_with)}.", 600))
        print_result(sanitize_line(f"Mode: {describe_modes(plan.agents)} (--mode).", 600))
    print_result(sanitize_line(name_machine(plan.message, machine), 600))
    if plan.tasks[0].max_tries > 1:
        print_result(f"Each task has up to {plan.tasks[0].max_tries} tries.")
    limit = plan.tasks[0].time_limit_secs
    print_result(
        f"A task is stopped after {format_time_limit(limit)} of work (--time-limit)."
        if limit
        else "There is no time limit, so a task that loops keeps its place (--time-limit 1h)."
    )
    # Doubts come last, because the first one ends the command.
    for warning in sorted(plan.warnings, key=is_doubt):
        _print_warning(plan, warning, machine, will_ask=will_ask)


def print_news(shown: TaskPlan, plan: TaskPlan, machine: str) -> None:
    """Print what the trials have found since a plan was shown."""
    if plan.base and plan.base != shown.base:
        _print_base(plan.base)
    unproved = {warning.agent for warning in plan.warnings if TRIAL.covers(warning) or ON_TRIAL.covers(warning)}
    for warning in shown.warnings:
        if ON_TRIAL.covers(warning) and warning.agent not in unproved:
            print_result(sanitize_line(f"{name_agent(warning.agent)} has passed its trial."))
    for warning in plan.warnings:
        if warning in shown.warnings:
            continue
        if ON_TRIAL.covers(warning):
            print_result(sanitize_line(f"{warning.problem}. {warning.remedy}."))
        else:
            _print_warning(plan, warning, machine, will_ask=True)


def _print_base(base: str) -> None:
    print_result(sanitize_line(f"Base: {base}."))


def _print_warning(plan: TaskPlan, warning: PlanWarning, machine: str, *, will_ask: bool) -> None:
    remedy = get_kind(warning).advise_in_shell(warning, plan.tasks[0].agent, will_ask=will_ask)
    text = f"{sanitize_line(warning.problem, 600)}. {sanitize_line(remedy, 600)}"
    if is_doubt(warning):
        raise UsageError(text)
    where = f" on {machine}" if machine else ""
    quoted = (sanitize_line(f"  > {line}", 200) for line in warning.output[-_OUTPUT_LINES:])
    print_stderr(f"warning{where}: {name_machine(text, machine)}", *quoted)


def _print_list_lines(plan: TaskPlan, now: float, *, folds: bool) -> None:
    """Print each line of the list. With `folds`, those of earlier plans are only counted."""
    tasks = iter(plan.tasks)
    lines = plan.reading.lines if plan.reading else [ListLine(0, "")] * len(plan.tasks)
    summary = summarize_earlier_lines(lines) if folds else ""
    for line in lines:
        if summary and line.earlier_state:
            continue
        task = next(tasks, None) if line.is_task else None
        if task:
            wait = format_condition_in_plan(task.when, now)
            text = f"{task.listed_as}, {wait}: {task.title}" if wait else f"{task.listed_as}: {task.title}"
        elif line.left_out:
            text = f"left out, {line.left_out}: {line.title}"
        else:
            text = line.title
        number = f"line {line.line:<4}" if line.line else " "
        indent = "  " if line.is_step else ""
        print_result(sanitize_line(f"{number} {indent}{text}", 240))
    if summary:
        print_result(f"{summary} (--dry-run lists them).")
