"""Keeps an open plan up to date with the trials of its base and its agents. No key waits for it."""

import asyncio
from typing import Protocol

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.engine.client import CountTrials, PlanTasks, TaskPlan
from sot_tui.screens.planned.locations import find_location
lazy from sot_tui.screens.window_state import MachineState

POLL_SECS = 1.0


class OpenPlan(Protocol):
    request: PlanTasks
    plan: TaskPlan

    def show_plan(self, request: PlanTasks, plan: TaskPlan) -> None: ...


async def follow_trials(machine: MachineState, dialog: OpenPlan) -> None:
    """Begin the check of the base, and then preview again whenever a trial ends. It runs until it is cancelled."""
    begun_for = None
    is_outdated = True
    while True:
        shown = dialog.plan
        # The base is tried anew on another machine, and with other rights.
        conditions = (dialog.request.machine, any(agent.mode == SANDBOX for agent in shown.agents))
        is_outdated |= begun_for != conditions
        if shown.base and (
            is_outdated or await _has_trial_ended(find_location(machine, dialog.request, shown).machine, shown)
        ):
            request = dialog.request
            plan = await machine.client.run_command(request.replace(preview=True, try_base=begun_for != conditions))
            begun_for = conditions
            # A correction that the user has made meanwhile must not be undone.
            is_outdated = dialog.request is not request or dialog.plan is not shown
            if plan.succeeded and not is_outdated:
                dialog.show_plan(request, plan)
        await asyncio.sleep(POLL_SECS)


async def wait_for_trial(machine: MachineState, plan: TaskPlan) -> None:
    while not await _has_trial_ended(machine, plan):  # noqa: ASYNC110  (it runs in the engine)
        await asyncio.sleep(POLL_SECS)


async def _has_trial_ended(machine: MachineState, plan: TaskPlan) -> bool:
    if not plan.running_trials:
        return False
    count = await machine.client.run_command(CountTrials(plan.tasks[0].project))
    return count.running not in {None, plan.running_trials}
