"""At home: notices that a link no longer holds, because the copy is lost or the project has moved.

Only the server's own answer shows that a copy is lost. One that cannot be reached or read is not.
The functions raise SotError or OSError.
"""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.program import shell_quote
from sot_tui.base.text import short_hash
from sot_tui.git import repos, runner
from sot_tui.servers import links, outcomes
from sot_tui.servers.links import Link
from sot_tui.spawn import start_defaults
lazy from sot_tui.command_types.copy_values import Survey
lazy from sot_tui.servers.connection import Server


class ProjectMovedError(RefusedError):
    """The project's folder has moved, and its link has not followed yet."""


def _identify_owner(survey: Survey) -> str:
    return short_hash(f"{survey.home} {survey.project}")


def remember_copy(link: Link, survey: Survey) -> None:
    """Store what tells this copy and its machine from others."""
    machine = links.find_present_machine(os.environ, link.machine)
    ssh_target = machine.target if machine else link.ssh_target
    owner = _identify_owner(survey)
    links.update_link(os.environ, link, lambda old: old.replace(ssh_target=ssh_target, owner=old.owner or owner))


def is_copy_of_another_project(link: Link, survey: Survey) -> bool:
    return survey.home is not None and link.owner not in {"", _identify_owner(survey)}


def notice_loss(server: Server, link: Link, survey: Survey) -> bool:
    """Return whether a survey of the link's folder shows that the copy is lost. Its open lines are then free."""
    is_gone = survey.home is None
    is_foreign = is_copy_of_another_project(link, survey)
    if not (is_gone or is_foreign):
        return False
    outcomes.record_server_tasks(link, ())
    if start_defaults.read_start_defaults(server.home, os.environ, link.project).machine == link.machine:
        start_defaults.save_machine_choice(server.home, os.environ, link.project, "")
    if is_foreign:  # one that is gone may come back, as with its disk
        links.update_link(os.environ, link, lambda _: None)
    return True


def _advise_of_move(old: str, new: str) -> str:
    return f"close the dashboard, and run: sotd stop; sotd moved {shell_quote(old)} {new}"


def require_project_folder(folder: str) -> None:
    if not os.path.lexists(folder):
        raise ProjectMovedError(f"{folder} is gone. If you have moved it, {_advise_of_move(folder, 'NEW_FOLDER')}")


def refuse_if_project_has_moved(project: str, machine: str) -> None:
    """Refuse if a project without a link has open tasks on the machine, and a link to there has lost its project."""
    if machine not in outcomes.list_servers_with_open_tasks(repos.find_common_git_folder(project)):
        return
    for link in links.read_links(os.environ):
        if link.machine == machine and not os.path.lexists(link.project) and _may_have_sent(project, link):
            advice = _advise_of_move(link.project, shell_quote(project))
            raise ProjectMovedError(f"This project was sent to {machine} from {link.project}. To go on, {advice}")


def _may_have_sent(project: str, link: Link) -> bool:
    has_commit = (
        runner.run_git(project, "cat-file", "-e", f"{commit}^{{commit}}").ok for commit in link.commits.values()
    )
    return not link.commits or any(has_commit)
