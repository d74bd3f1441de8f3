"""At home: says what sending a project would create and transfer, and creates its copy. Raises SotError or OSError."""

import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.comm import names
from sot_tui.command_types.copy_values import CopyLocation, Survey, SurveyQuestion
from sot_tui.git import runner
from sot_tui.servers import links, lost_copies, partial_clones, secrets, sending, shallow_clones
from sot_tui.servers.links import Link
from sot_tui.servers.sending import ProjectBranch
from sot_tui.servers.surveying import read_object_format
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.servers import CreateCopy, DiscardEmptyCopy
lazy from sot_tui.servers.connection import Server

_MAX_CANDIDATES = 20


def count_unsent_commits(branch: ProjectBranch, survey: Survey) -> int:
    """Count the commits of the branch that the surveyed folder lacks."""
    known = (f"^{commit}" for commit in survey.held_commits)
    count = ("--no-replace-objects", "rev-list", "--count", "--ignore-missing")  # a transfer ignores replacements too
    with shallow_clones.cut_history(branch.project, survey.shallow_commits) as cut:
        return int(runner.read_git(branch.project, *count, branch.commit, *known, "--", extra_env=cut))


def _name_home(home: CommHome) -> str:
    return names.get_configured_host_name(os.environ, home.procs)


def locate_copy(server: Server, branch: ProjectBranch) -> CopyLocation:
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
        is_usable = is_linked or survey.is_free or (survey.home, survey.project) == own
        if not is_usable or _has_commits_in_other_format(branch, survey):
            continue
        server.require_git()
        is_ready = is_linked and survey.has_commits
        lacking = secrets.find_lacking_secrets(server.home, files, survey)
        return CopyLocation(
            folder=folder,
            is_ready=is_ready,
            project=branch.project,
            branch=branch.name,
            commit_count=count_unsent_commits(branch, survey),
            secrets=lacking,
            has_offered_secrets=link is not None and is_linked and secrets.were_declined(link, lacking),
            has_diverged=sending.find_divergence(server.name, branch, survey) is not None,
            download_remote=None if is_ready else _find_download_remote(branch, survey),
        )
    raise RefusedError(f"{server.name} has no free folder for {os.path.basename(branch.project)}")


def _has_commits_in_other_format(branch: ProjectBranch, survey: Survey) -> bool:
    """Return whether the project has been converted or replaced since it was sent. Its old copy is left alone."""
    return survey.has_commits and survey.object_format != read_object_format(branch.project)


def _find_download_remote(branch: ProjectBranch, survey: Survey) -> str | None:
    remotes = partial_clones.list_promisor_remotes(branch.project)
    if remotes and partial_clones.list_missing_objects(branch.project, branch.commit, survey):
        return remotes[0]
    return None


def _list_possible_folders(project: str, home: str) -> list[str]:
    """List the folder that the project has here, and then others. All keep its name, which the list shows."""
    name = os.path.basename(project)
    same = paths.abbreviate_home(project, os.path.realpath(paths.home_folder(os.environ)))
    numbers = ("", *(f"-{number}" for number in range(2, _MAX_CANDIDATES)))
    return [same if same.startswith("~/") else f"~/{name}", *(f"~/from-{home}{number}/{name}" for number in numbers)]


def create_copy(server: Server, branch: ProjectBranch, folder: str) -> Link:
    """Create the project's copy in a folder that the user has agreed to, and send it the branch.

    What is known to fail is refused first. If the commits do not arrive after all, the empty copy is removed.
    """
    survey = server.survey(SurveyQuestion(folder, branch.name))
    server.require_git()
    partial_clones.download_missing_objects(branch.project, branch.commit, survey)
    home_name = _name_home(server.home)
    server.run(CreateCopy(folder, home_name, branch.project, read_object_format(branch.project)))
    try:
        server.push(branch.project, survey.folder, branch.commit)
    except RefusedError:
        with suppress(RefusedError):  # the link is down. The next attempt uses that copy
            server.run(DiscardEmptyCopy(folder, home_name, branch.project))
        raise
    link = Link(branch.project, server.name, survey.folder, (branch.name,))
    links.save_link(os.environ, link)
    sending.send_branch(server, link, branch)
    return link
