"""Compares the permissions that agents wait for, so that one question is not asked six times."""

import os

from sot_tui.agents.channels.request_form import PERMISSION
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.requests import PendingAgentRequest

_SHOWN_CHARS = 100


def find_command_request(agent: AgentView) -> PendingAgentRequest | None:
    """Return an agent's request to run a command, if that is all that it waits for."""
    requests = agent.all_requests
    if len(requests) != 1:
        return None
    request = requests[0]
    return request if request.kind == PERMISSION and request.command else None


def list_identical_requests(fleet: Fleet, agent: AgentView) -> list[tuple[AgentView, PendingAgentRequest]]:
    """List who asks for the same command as `agent`, with the same rights and at the same place in the same project."""

    def identify_request(asker: AgentView) -> tuple[object, ...] | None:
        request = find_command_request(asker)
        if request is None or request.id in fleet.allowed_request_ids or not (asker.check and asker.check.repository):
            return None
        if len(request.command) > _SHOWN_CHARS or not (request.command.isprintable() and request.command.isascii()):
            return None  # the confirmation could not show all of it
        subfolder = os.path.relpath(request.folder or asker.work_folder, asker.work_folder)
        return asker.kind, asker.check.repository, request.command, request.escalates, subfolder

    wanted = identify_request(agent)
    if wanted is None:
        return []
    return [(other, other.all_requests[0]) for other in get_roster(fleet) if identify_request(other) == wanted]
