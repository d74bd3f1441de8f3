"""What the pane and the key line say about a planned task."""

import shlex

from textual.content import Content

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.fleet.planned.agents import name_agents_of_task
from sot_tui.fleet.planned.conditions import IN_TURN
from sot_tui.fleet.planned.values import PlannedTask, format_time_limit
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for

ACTION_LABELS = {
    "open": "edit",
    "run_again": "start now",
    "end": "remove",
    "move_up": "up",
    "move_down": "down",
    "reply": "",
}
"""The list's actions that apply to a planned task. An action without a label gets no key hint."""
_SHOWN_CHARS = 4000


def explain_not_started(name: str) -> str:
    return f"{name} has not started. Press {key_label_for('run_again')} to start it now"


def format_planned_task(task: PlannedTask, now: float) -> Content:
    """Return the pane's text: what the task waits for, how it will be started, and its prompt."""
    wait = task.describe_wait(now)
    if task.when.kind == IN_TURN and task.note in {"", "next"}:
        wait += ": only a few agents work at a time"
    choices = ["In a new worktree" if task.has_worktree else "In its folder", name_agents_of_task(task)]
    # The sandbox's own arguments are shown as one word.
    if sandbox := get_adapter(task.agent).find_sandbox(task.arguments):
        choices += ("sandbox", shlex.join(sandbox.remove_all(task.arguments)))
    else:
        choices.append(shlex.join(task.arguments))
        if task.allowed_check and get_adapter(task.agent).editing_mode:
            choices.append("may run the check")
    if task.max_tries:
        choices.append(f"up to {task.max_tries} tries")
    if task.wants_review:
        choices.append("then a review")
    if task.time_limit_secs:
        choices.append(f"time limit {format_time_limit(task.time_limit_secs)}")
    return Content("\n").join(
        [
            show.make_sanitized_content(wait[:1].upper() + wait[1:], "$error" if task.held_since else "b"),
            show.make_sanitized_content(" · ".join(filter(None, choices)), "$second"),
            Content(""),
            *map(show.make_sanitized_content, task.text[:_SHOWN_CHARS].split("\n")),
        ]
    )
