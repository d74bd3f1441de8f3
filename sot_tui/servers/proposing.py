"""At home: says what sending a project would create and transfer, and creates its copy. Raises SotError or OSError."""

from __future__ import annotations

import os

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.servers import links, lost_copies, secrets, sending
from sot_tui.servers.links import Link
from sot_tui.servers.values import CopyProposal, SurveyQuestion
from sot_tui.work import git

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.servers.connection import Server
    from sot_tui.servers.sending import ProjectBranch
    from sot_tui.servers.values import Survey

_MAX_PROPOSALS = 20


def count_unsent_commits(branch: ProjectBranch, survey: Survey) -> int:
    known = (f"^{commit}" for commit in survey.commits)
    return int(git.read_output(branch.project, "rev-list", "--count", "--ignore-missing", branch.commit, *known, "--"))


def _name_home(home: CommHome) -> str:
    return names.get_configured_host_name(os.environ, home.procs)


def propose_copy(server: Server, branch: ProjectBranch) -> CopyProposal:
    """Return where the project's copy is or, the first time, a folder that it could have."""
    files = secrets.list_copied_files(branch.project)
    link = links.find_link_of_project(os.environ, branch.project, server.name)
    if link is None:
        lost_copies.refuse_if_project_has_moved(branch.project, server.name)
    own = (_name_home(server.home), branch.project)
    for folder in [*([link.copy] if link else []), *_list_possible_folders(branch.project, own[0])]:
        survey = server.survey(SurveyQuestion(folder, branch.name, files.sendable))
        is_linked = (
            link is not None and survey.folder == link.copy and not lost_copies.notice_loss(server, link, survey)
        )
        if is_linked or survey.is_free or (survey.home, survey.project) == own:
            server.require_git()
            lacking = secrets.find_lacking_secrets(server.home, files, survey)
            return CopyProposal(
                folder=folder,
                is_ready=is_linked and survey.has_commits,
                project=branch.project,
                branch=branch.name,
                commit_count=count_unsent_commits(branch, survey),
                secrets=lacking,
                has_offered_secrets=link is not None and is_linked and secrets.were_declined(link, lacking),
                has_diverged=sending.find_divergence(server.name, branch, survey) is not None,
            )
    raise RefusedError(f"{server.name} has no free folder for {os.path.basename(branch.project)}")


def _list_possible_folders(project: str, home: str) -> list[str]:
    """List the folder that the project has here, and then others. All keep its name, which the list shows."""
    name = os.path.basename(project)
    same = paths.abbreviate_home(project, os.path.realpath(paths.home_folder(os.environ)))
    numbers = ("", *(f"-{number}" for number in range(2, _MAX_PROPOSALS)))
    return [same if same.startswith("~/") else f"~/{name}", *(f"~/from-{home}{number}/{name}" for number in numbers)]


def create_copy(server: Server, branch: ProjectBranch, folder: str) -> Link:
    """Create the project's copy in a folder that the user has agreed to, and send it the branch."""
    object_format = git.read_output(branch.project, "rev-parse", "--show-object-format")
    server.run(
        "create_copy", folder=folder, home=_name_home(server.home), project=branch.project, object_format=object_format
    )
    link = Link(branch.project, server.name, server.survey(SurveyQuestion(folder)).folder, (branch.name,))
    links.save_link(os.environ, link)
    sending.send_branch(server, link, branch)
    return link
