"""Asks whether to go ahead with a plan, and prints what its trials find while the user reads."""

import os
import select
import time

from sot_tui.base import user_input
from sot_tui.cli.shared.console import print_stderr
from sot_tui.cli.shared.planned.plan_text import print_news
from sot_tui.fleet.planned.warnings.trials import TRIAL
lazy from sot_tui.cli.shared.planned.connection import PlanConnection
lazy from sot_tui.command_types.planned import PlanTasks, TaskPlan

_POLL_SECS = 1.0


def ask(question: str) -> bool:
    _print_question(question)
    return bool(user_input.parse_bool(_read_answer()))


def confirm_plan(connection: PlanConnection, command: PlanTasks, shown: TaskPlan, machine: str) -> bool:
    plan = connection.plan(command.replace(preview=True, try_base=True)) if shown.base else shown
    while True:
        print_news(shown, plan, machine)
        shown = plan
        _print_question("Go ahead?")
        answer = _wait_for_answer(connection, plan)
        untried = [warning.agent for warning in plan.warnings if TRIAL.covers(warning)]
        if answer is None:
            os.write(2, b"\n")
            plan = connection.plan(command.replace(preview=True))
        elif answer.lower() == "s":
            connection.renew()
            for agent in untried:
                plan = connection.plan(command.replace(preview=True, try_agent=agent))
        else:
            return bool(user_input.parse_bool(answer))


def store_plan(connection: PlanConnection, command: PlanTasks, machine: str, *, may_ask: bool) -> TaskPlan:
    """Store the plan. One for the sandbox first waits for the trial of its base, unless the user presses Enter."""
    command = command.replace(id=os.urandom(12).hex())
    plan = connection.plan(command.replace(awaits_base=True))
    if plan.is_waiting:
        way_out = " Press Enter to start without its result." if may_ask else ""
        print_stderr(f"Trying the base in the sandbox first.{way_out}")
    while plan.is_waiting:
        waiting = plan
        skips_wait = False
        if may_ask:
            skips_wait = _wait_for_answer(connection, waiting) is not None
        else:
            _wait_for_trial(connection, waiting)
        connection.renew()
        print_news(waiting, connection.plan(command.replace(preview=True)), machine)
        plan = connection.plan(command.replace(awaits_base=not skips_wait))
    return plan


def _wait_for_trial(connection: PlanConnection, plan: TaskPlan) -> None:
    while not connection.has_trial_ended(plan):
        time.sleep(_POLL_SECS)


def _wait_for_answer(connection: PlanConnection, plan: TaskPlan) -> str | None:
    """Return None if a trial ends first."""
    while plan.running_trials and not select.select([0], [], [], _POLL_SECS)[0]:
        if connection.has_trial_ended(plan):
            return None
    return _read_answer()


def _print_question(question: str) -> None:
    os.write(2, f"{question} [y/N] ".encode())


def _read_answer() -> str:
    return os.fsdecode(os.read(0, 1024)).strip()
