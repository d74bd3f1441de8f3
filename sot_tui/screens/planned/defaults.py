"""What the dashboard's plan proposes where the user has chosen nothing. The command line has no such defaults."""

from sot_tui.agents.permission_modes import SANDBOX
lazy from sot_tui.engine.client import PlanTasks, TaskPlan

DEFAULT_TRIES = 2
TIME_LIMITS = (3600, 2 * 3600, 4 * 3600, 8 * 3600, 0, 900, 1800)
"""The time limits to cycle through, in seconds; 0 is none. The first is proposed unless the settings have one."""


def fill_in_defaults(request: PlanTasks, plan: TaskPlan) -> PlanTasks:
    """Return the request with the values that the preview showed, so that confirming stores exactly that plan."""
    # The list's file may be edited before the user confirms, so keep the text that was read.
    read_text = plan.reading.source.text if plan.reading else ""
    if request.source and read_text:
        request = request.replace(source=request.source.replace(text=read_text))
    if request.time_limit is None and plan.time_limit is not None:
        request = request.replace(time_limit=plan.time_limit if plan.is_time_limit_set else TIME_LIMITS[0])
    if not request.tries and any(task.has_worktree for task in plan.tasks):
        request = request.replace(tries=DEFAULT_TRIES)
    # The engine may have taken the sandbox from the project's last plan.
    if any(agent.mode == SANDBOX for agent in plan.agents):
        request = request.replace(mode=SANDBOX)
    return request
