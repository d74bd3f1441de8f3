"""Compares the permissions that agents wait for, so that one question neither uses up a list nor is asked six times."""

from __future__ import annotations

import os

from sot_tui.agents.doors.request_form import PERMISSION
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.planned.values import PlannedTask
    from sot_tui.fleet.values import Fleet, PendingAgentRequest

SAME_COMMAND, IN_A_ROW = 2, 4
"""A task is held once this many wait for a command that it names, or this many wait and none has finished since."""
_SHOWN_CHARS = 100


def find_command_request(agent: AgentView) -> PendingAgentRequest | None:
    """Return an agent's request to run a command, if that is all that it waits for."""
    requests = agent.all_requests
    return requests[0] if len(requests) == 1 and requests[0].kind == PERMISSION and requests[0].command else None


def list_identical_requests(fleet: Fleet, agent: AgentView) -> list[tuple[AgentView, PendingAgentRequest]]:
    """List who asks for the same command as `agent`, with the same rights and at the same place in the same project."""

    def identify(one: AgentView) -> tuple[object, ...] | None:
        request = find_command_request(one)
        if request is None or request.id in fleet.allowed or not (one.check and one.check.repository):
            return None
        if len(request.command) > _SHOWN_CHARS or not (request.command.isprintable() and request.command.isascii()):
            return None  # the confirmation could not show all of it
        place = os.path.relpath(request.folder or one.work_folder, one.work_folder)
        return one.kind, one.check.repository, request.command, request.escalates, place

    wanted = identify(agent)
    return [(one, one.all_requests[0]) for one in (get_roster(fleet) if wanted else ()) if identify(one) == wanted]


def explain_permission_hold(fleet: Fleet, task: PlannedTask, peers: Iterable[AgentView], now: float) -> str:
    """Return why a task would only stop at a permission, or "". `peers` run the same agent in its project and mode."""
    waiting = [
        agent
        for agent in peers
        if agent.status(now).state is State.BLOCKED
        and PERMISSION in {agent.evidence.best_status_report.kind, *(one.kind for one in agent.all_requests)}
    ]
    if sum(bool(one and one.command in task.text) for one in map(find_command_request, waiting)) < SAME_COMMAND:
        repositories = {agent.check.repository for agent in waiting if agent.check}
        checks = (agent.check for agent in get_roster(fleet) if agent.kind == task.agent)
        finished = max((one.finished_at for one in checks if one and one.repository in repositories), default=0.0)
        if sum((agent.status(now).since or now) > finished for agent in waiting) < IN_A_ROW:
            return ""
    return f"{len(waiting)} tasks like it wait for a permission"
