"""At home: sends a branch to a project's copy on a server. Raises SotError or OSError."""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.command_types.copy_values import BranchUpdate, Survey, SurveyQuestion, name_branch_for_own_work
from sot_tui.git import repos, runner
from sot_tui.git.merges import plan as plans, undo
from sot_tui.servers import gone_branches, links, lost_copies, outcomes, settings
from sot_tui.servers.links import Link
lazy from sot_tui.command_types.servers import ReceiveBranch
lazy from sot_tui.servers.connection import Server

_MAX_UNDONE = 50


class DivergedError(RefusedError):
    """A copy's branch has commits that home lacks. `way_on` says what setting them aside would do."""

    def __init__(self, message: str, way_on: str) -> None:
        super().__init__(message)
        self.way_on = way_on


class ProjectBranch(Record):
    """A local branch that can be sent, and its project's main folder."""

    project: str
    name: str
    commit: str


def find_branch(folder: str, name: str = "") -> ProjectBranch:
    """Return the branch `name` of the project that `folder` is in; by default that of its main checkout."""
    if not runner.run_git(folder, "rev-parse", "--git-dir").ok:
        raise RefusedError(f"only a git repository can be sent to another machine, and {folder} is in none")
    repo = plans.find_repository(folder)
    name = name or repo.main.branch
    commit = plans.read_branch_tip(folder, name)
    if not commit:
        what = f"{name} is no local branch with a commit" if name else "the project is on no branch"
        way_on = "" if name else ". Switch to one, or create one with `git switch -c NAME`"
        raise RefusedError(f"{what}, so the work of another machine could not land on it{way_on}")
    return ProjectBranch(os.path.realpath(repo.main.path), name, commit)


def require_link(folder: str, machine: str) -> Link:
    """Return the link of the project that `folder` is in."""
    lost_copies.require_project_folder(folder)
    project = os.path.realpath(plans.find_repository(folder).main.path)
    link = links.find_link_of_project(os.environ, project, machine)
    if link is None:
        lost_copies.refuse_if_project_has_moved(project, machine)
        raise RefusedError(f"{os.path.basename(project)} has not been sent to {machine}")
    return link


def find_divergence(machine: str, branch: ProjectBranch, survey: Survey) -> DivergedError | None:
    """Return the error to raise if the copy's branch has commits of its own, which the user has not brought here."""
    tip = survey.tip
    if not (survey.own_commit_count and tip) or repos.is_known_ancestor(branch.project, tip, branch.commit):
        return None
    own = pluralize(survey.own_commit_count, "commit")
    return DivergedError(
        f"{branch.name} on {machine} has {own} that yours lacks, so yours cannot be sent",
        f"Keep what it has on the branch {name_branch_for_own_work(branch.name, tip)} there, and send yours",
    )


def survey_copy(server: Server, link: Link, question: SurveyQuestion) -> Survey:
    """Ask about the project's copy, and record what has become of its tasks."""
    survey = server.survey(question)
    if lost_copies.notice_loss(server, link, survey):
        raise RefusedError(
            f"{link.copy} on {server.name} is no longer this project's copy. "
            "Its open lines can be planned again, here or on a new copy"
        )
    outcomes.record_server_tasks(link, survey.tasks)
    lost_copies.remember_copy(link, survey)
    return survey


def send_branch(server: Server, link: Link, branch: ProjectBranch, *, sets_own_work_aside: bool = False) -> Survey:
    """Make the copy's branch the same as ours, and return the copy's state after that.

    The server then also cleans up after an offer that the branch holds, and takes back what was undone here.
    """

    def add_branch(stored: Link) -> Link:
        branches = tuple(dict.fromkeys((*stored.branches, branch.name)))
        return stored.replace(branches=branches, commits={**stored.commits, branch.name: branch.commit})

    before = _survey_branch(server, link, branch, sets_own_work_aside=sets_own_work_aside)
    links.update_link(os.environ, link, add_branch)
    update = BranchUpdate(
        link.copy,
        branch.name,
        branch.commit,
        settings.list_settings(link.project),
        _list_undone(branch),
        sets_own_work_aside,
    )
    _update_branch(server, link, update, before)
    return survey_copy(server, link, SurveyQuestion(link.copy, branch.name))


def _survey_branch(server: Server, link: Link, branch: ProjectBranch, *, sets_own_work_aside: bool) -> Survey:
    survey = survey_copy(server, link, SurveyQuestion(link.copy, branch.name))
    divergence = find_divergence(server.name, branch, survey)
    if divergence and not sets_own_work_aside:
        raise divergence
    return survey


def _update_branch(server: Server, link: Link, update: BranchUpdate, before: Survey) -> None:
    if before.tip != update.commit:
        server.push(link.project, link.copy, update.commit)
    server.run(ReceiveBranch(update))


def send_targets(server: Server, link: Link, name: str = "", *, sets_own_work_aside: bool = False) -> None:
    """Send the branch `name`, or else those of the sent branches on which the copy's open tasks will land."""
    survey = survey_copy(server, link, SurveyQuestion(link.copy, name))
    if name and plans.read_branch_tip(link.project, name):
        target = find_branch(link.project, name)
        send_branch(server, link, target, sets_own_work_aside=sets_own_work_aside)
        for base in survey.open_targets:
            if base != name and not gone_branches.is_sent_and_present(link, base):
                _replace_base(server, link, target.replace(name=base), sets_own_work_aside=sets_own_work_aside)
        return
    if name and not survey.commits:
        raise RefusedError(f"There is no branch {name}. You can put the work on a new one once it has arrived here")
    for wanted in [name] if name else survey.open_targets:
        commit = gone_branches.find_sent_branch(link, wanted).commit if wanted in link.branches else None
        if commit:
            branch = ProjectBranch(link.project, wanted, commit)
            send_branch(server, link, branch, sets_own_work_aside=sets_own_work_aside)


def _replace_base(server: Server, link: Link, base: ProjectBranch, *, sets_own_work_aside: bool) -> None:
    """Set the copy's branch for a base that is gone here to the commit of the new target, unless that contains it.

    To the server the base was rewritten, so it leaves out of a landing the commits that the target lacks.
    The link keeps the commit that the base really had, so a later landing on a new branch can still start from there.
    """
    before = _survey_branch(server, link, base, sets_own_work_aside=sets_own_work_aside)
    if before.tip and not repos.is_known_ancestor(link.project, before.tip, base.commit):
        sent_settings = settings.list_settings(link.project)
        update = BranchUpdate(link.copy, base.name, base.commit, sent_settings, sets_own_work_aside=sets_own_work_aside)
        _update_branch(server, link, update, before)


def _list_undone(branch: ProjectBranch) -> tuple[str, ...]:
    options = ("--format=%(objectname)", "--sort=-committerdate", f"--count={_MAX_UNDONE}")
    return tuple(runner.read_git(branch.project, "for-each-ref", *options, f"{undo.UNDONE_REFS}/{branch.name}").split())
