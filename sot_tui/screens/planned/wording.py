"""What the pane and the key line say about a planned task."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.agents import arguments, catalog
from sot_tui.fleet.planned.values import format_time_limit
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.planned.values import PlannedTask

ACTION_LABELS = {
    "open": "edit",
    "run_again": "start now",
    "end": "remove",
    "move_up": "up",
    "move_down": "down",
    "reply": "",
}
"""The list's actions that apply to a planned task. One without a label gets no hint."""
_SHOWN_CHARS = 4000


def explain_not_started(name: str) -> str:
    return f"{name} has not started. Press {key_label_for('run_again')} to start it now"


def describe_mode(agent: str, mode: str, argv: Sequence[str]) -> str:
    if mode:
        return f"{mode} mode"
    is_own = arguments.strip_permission_mode(catalog.get_agent_definition(agent), argv) == tuple(argv)
    return "your usual permissions" if is_own else "permissions as its arguments say"


def format_planned_task(task: PlannedTask, now: float) -> Content:
    wait = task.describe_wait(now)
    choices = ["In a new worktree" if task.has_worktree else "In its folder", shlex.join(task.arguments)]
    choices += [f"up to {task.tries} tries"] * bool(task.tries) + ["then a review"] * task.review
    choices += [f"time limit {format_time_limit(task.time_limit)}"] * bool(task.time_limit)
    return Content("\n").join(
        [
            show.make_sanitized_content(wait[:1].upper() + wait[1:], "$error" if task.held_since else "b"),
            show.make_sanitized_content(" · ".join(filter(None, choices)), "$second"),
            Content(""),
            *map(show.make_sanitized_content, task.text[:_SHOWN_CHARS].split("\n")),
        ]
    )
