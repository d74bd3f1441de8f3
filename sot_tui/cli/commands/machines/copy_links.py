"""Finds the link that a command is about, also if `tui/servers.json` has lost it."""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base import paths, user_input
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.jsonline import get_str
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.planned.question import ask
from sot_tui.comm import names
from sot_tui.command_types.copy_values import Survey, SurveyQuestion
from sot_tui.git import repos
from sot_tui.git.merges import plan as plans
from sot_tui.identity import session_identity
from sot_tui.servers import links, lost_copies, outcomes
from sot_tui.servers.links import Link
lazy from sot_tui.servers.connection import Server

_MAX_TRIED_TASKS = 5


def may_have_copy(machine: str) -> bool:
    """Return whether to ask a machine for a copy at all. Raises UnreadableError."""
    if any(link.machine == machine for link in links.read_links(os.environ)):
        return True
    return bool(_list_open_task_names()) and links.find_present_machine(os.environ, machine) is not None


def find_link(server: Server, agents: Sequence[str], *, may_ask: bool) -> Link | None:
    """Return the link of the first agent's project, or else of the current one. Raises SotError or OSError."""
    project = _find_current_project()
    if agents:
        link = links.find_link_of_copy(os.environ, server.name, _find_folder_of_agent(server, agents[0]))
    else:
        link = links.find_link_of_project(os.environ, project, server.name) if project else None
    if link and os.path.lexists(link.project):
        return link
    if project and not links.find_link_of_project(os.environ, project, server.name):
        lost_copies.refuse_if_project_has_moved(project, server.name)
        if link is None:
            return _offer_to_link_again(server, project, agents[:1] or _list_open_task_names(), may_ask=may_ask)
    if link:
        lost_copies.require_project_folder(link.project)
    return None


def _find_current_project() -> str | None:
    with suppress(SotError):
        return os.path.realpath(plans.find_repository(session_identity.get_working_folder()).main.path)
    return None


def _list_open_task_names() -> list[str]:
    """List the current project's open tasks on any server, since the machine may have had another name."""
    project = _find_current_project()
    with suppress(SotError):
        records = outcomes.list_open_tasks(repos.find_common_git_folder(project)) if project else []
        return [record.name for record in records[-_MAX_TRIED_TASKS:]]
    return []


def _find_folder_of_agent(server: Server, name: str) -> str:
    with suppress(SotError):  # the command itself then says what is wrong
        return get_str(server.engine.send_request("tui.agent", name=user_input.parse_handle(name)), "folder")
    return ""


def _find_own_copy(server: Server, project: str, agents: Sequence[str]) -> Survey | None:
    own = (names.get_configured_host_name(os.environ, server.home.procs), project)
    for folder in filter(None, (_find_folder_of_agent(server, agent) for agent in agents)):
        _, main_folder = paths.split_worktree_path(folder)
        survey = server.survey(SurveyQuestion(main_folder or folder))
        if (survey.home, survey.project) == own:
            return survey
    return None


def _offer_to_link_again(server: Server, project: str, agents: Sequence[str], *, may_ask: bool) -> Link | None:
    """That a folder is our copy, and which branches it was sent, is only the server's word. So the user decides."""
    survey = _find_own_copy(server, project, agents)
    if survey is None:
        return None
    claim = f"{server.name} says that {survey.folder} is a copy of this project, but this machine has no record of it"
    if not may_ask:
        raise RefusedError(f"{claim}. In a terminal and without --yes, this offers to use it again")
    branches = tuple(name for name in survey.open_targets if plans.read_branch_tip(project, name))
    sends = f", and send it your {', '.join(branches)}" if branches else ""
    question = f"{claim}. Use it again{sends}?"
    if not ask(sanitize_line(question, len(question) + 1)):
        raise RefusedError("nothing was sent")
    link = Link(project, server.name, survey.folder, branches)
    links.save_link(os.environ, link)
    return link
