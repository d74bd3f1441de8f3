"""At home: sends a branch to a project's copy on a server. Raises SotError or OSError."""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.plurals import pluralize
from sot_tui.servers import links, outcomes, settings
from sot_tui.servers.values import BranchUpdate, SurveyQuestion, name_branch_for_own_work
from sot_tui.work import git
from sot_tui.work.merges import plan as plans, undo

if TYPE_CHECKING:
    from sot_tui.servers.connection import Server
    from sot_tui.servers.links import Link
    from sot_tui.servers.values import Survey

_MAX_UNDONE = 50


class DivergedError(RefusedError):
    """A copy's branch has commits that home lacks. `way_on` says what setting them aside would do."""

    def __init__(self, message: str, way_on: str) -> None:
        super().__init__(message)
        self.way_on = way_on


class ProjectBranch(NamedTuple):
    """A local branch that can be sent, and its project's main folder."""

    project: str
    name: str
    commit: str


def find_branch(folder: str, name: str = "") -> ProjectBranch:
    """Return the branch `name` of the project that `folder` is in; by default that of its main checkout."""
    if not git.run(folder, "rev-parse", "--git-dir").ok:
        raise RefusedError(f"only a git repository can be sent to another machine, and {folder} is in none")
    repo = plans.find_repository(folder)
    name = name or repo.main.branch
    commit = plans.read_branch_tip(folder, name)
    if not commit:
        what = f"{name} is no local branch with a commit" if name else "the project is on no branch"
        raise RefusedError(f"{what}, so the work of another machine could not land on it")
    return ProjectBranch(os.path.realpath(repo.main.path), name, commit)


def require_link(folder: str, machine: str) -> Link:
    """Return the link of the project that `folder` is in."""
    project = os.path.realpath(plans.find_repository(folder).main.path)
    link = links.find_link_of_project(os.environ, project, machine)
    if link is None:
        raise RefusedError(f"{os.path.basename(project)} has not been sent to {machine}")
    return link


def find_sent_branch(link: Link, name: str) -> ProjectBranch:
    """Like `find_branch`, for a name that the server has given."""
    if name not in link.branches:
        raise RefusedError(f"{link.machine} names the branch {name}, which you have not sent there")
    return find_branch(link.project, name)


def find_divergence(machine: str, branch: ProjectBranch, survey: Survey) -> DivergedError | None:
    """Return the error to raise if the copy's branch has commits of its own, which the user has not brought here."""
    tip = survey.tip
    if not (survey.own_commit_count and tip) or git.is_known_ancestor(branch.project, tip, branch.commit):
        return None
    own = pluralize(survey.own_commit_count, "commit")
    return DivergedError(
        f"{branch.name} on {machine} has {own} that yours lacks, so yours cannot be sent",
        f"Keep what it has on the branch {name_branch_for_own_work(branch.name, tip)} there, and send yours",
    )


def survey_copy(server: Server, link: Link, question: SurveyQuestion) -> Survey:
    """Ask about the project's copy, and record what has become of its tasks."""
    survey = server.survey(question)
    if survey.home is None:
        raise RefusedError(f"{link.copy} on {server.name} is no longer this project's copy; a new plan creates one")
    outcomes.record_server_tasks(link, survey.tasks)
    return survey


def send_branch(server: Server, link: Link, branch: ProjectBranch, *, sets_own_work_aside: bool = False) -> Survey:
    """Make the copy's branch the same as ours, and return the copy's state after that.

    The server then also cleans up after an offer that the branch holds, and takes back what was undone here.
    """
    question = SurveyQuestion(link.copy, branch.name)
    before = survey_copy(server, link, question)
    divergence = find_divergence(server.name, branch, before)
    if divergence and not sets_own_work_aside:
        raise divergence
    stored = require_link(link.project, link.machine)
    if branch.name not in stored.branches:
        links.save_link(os.environ, stored._replace(branches=(*stored.branches, branch.name)))
    if before.tip != branch.commit:
        server.push(link.project, link.copy, branch.commit)
    update = BranchUpdate(
        link.copy,
        branch.name,
        branch.commit,
        settings.list_settings(link.project),
        _list_undone(branch),
        sets_own_work_aside,
    )
    server.run("receive_branch", update=update)
    return survey_copy(server, link, question)


def send_targets(server: Server, link: Link, name: str = "", *, sets_own_work_aside: bool = False) -> None:
    """Send the branch `name`, or else those of the sent branches on which the copy's open tasks will land."""
    is_new = name and not plans.read_branch_tip(link.project, name)
    if is_new and not server.survey(SurveyQuestion(link.copy, name)).commits:
        raise RefusedError(f"There is no branch {name}. You can put the work on a new one once it has arrived here")
    names = [name] if name else survey_copy(server, link, SurveyQuestion(link.copy)).open_targets
    for target in names:
        if (name or target in link.branches) and plans.read_branch_tip(link.project, target):
            send_branch(server, link, find_branch(link.project, target), sets_own_work_aside=sets_own_work_aside)


def _list_undone(branch: ProjectBranch) -> tuple[str, ...]:
    options = ("--format=%(objectname)", "--sort=-committerdate", f"--count={_MAX_UNDONE}")
    return tuple(git.read_output(branch.project, "for-each-ref", *options, f"{undo.UNDONE_REFS}/{branch.name}").split())
