"""At home: says what a plan's server lacks of the project, in a copy or in a clone that the user has made there."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.plurals import pluralize
from sot_tui.fleet.planned.values import BASE_LACKS, DIVERGED, SECRETS, SERVER_LACKS, PlanWarning
from sot_tui.notify import settings as push_settings
from sot_tui.servers import proposing, secrets, sending
from sot_tui.servers.surveying import fingerprint_list
from sot_tui.servers.values import SurveyQuestion
from sot_tui.work import git
from sot_tui.work.branches import start_point
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.servers.connection import Server
    from sot_tui.servers.secrets import CopiedFiles
    from sot_tui.servers.sending import ProjectBranch
    from sot_tui.servers.values import Secrets, Survey


def warn_of_copy(server: Server, branch: ProjectBranch, files: CopiedFiles, survey: Survey) -> Iterator[PlanWarning]:
    """Yield what the project's copy would lack even after the branch is sent."""
    name = server.name
    if divergence := sending.find_divergence(name, branch, survey):
        yield PlanWarning(DIVERGED, divergence.message, branch=branch.name)
    lacking = secrets.find_lacking_secrets(server.home, files, survey)
    if any(lacking):
        yield PlanWarning(SECRETS, _describe_lacking_secrets(name, lacking, survey))
    if not lacking.has_phone:
        yield from _warn_of_phone(server, survey)
    if files.others:
        problem = f"{name} lacks copied files that are too large or too many: {join_names_with_limit(files.others, 3)}"
        yield PlanWarning(SERVER_LACKS, problem, "Have the set-up make them, or copy them there yourself")
    yield from _warn_of_what_git_leaves_out(name, branch)
    start = start_point.choose_start_point(branch.project, branch.name, may_fetch=False)
    if start.commit != branch.commit:
        problem = f"Your {branch.name} is behind {start.name}, and {name} gets yours"
        yield PlanWarning(BASE_LACKS, problem, "Pull first if the tasks need those commits")


def _describe_lacking_secrets(machine: str, lacking: Secrets, survey: Survey) -> str:
    names = tuple(f"your latest {name}" if name in survey.files else name for name in lacking.files)
    effects = []
    if names:
        effects.append("checks may fail")
    if lacking.has_phone:
        effects.append("this night will not reach your phone")
    return f"{machine} lacks {lacking._replace(files=names).describe()}, so {' and '.join(effects)}"


def _warn_of_what_git_leaves_out(machine: str, branch: ProjectBranch) -> Iterator[PlanWarning]:
    project = branch.project
    submodules = git.read_output_or_empty(
        project, "config", "--blob", f"{branch.commit}:.gitmodules", "--get-regexp", r"^submodule\..*\.path$"
    )
    if submodules:
        names = join_names_with_limit([line.rpartition(".path ")[2] for line in submodules.splitlines()], 3)
        remedy = "Have the set-up fetch them, if the tasks need them"
        yield PlanWarning(SERVER_LACKS, f"Submodules are not sent, so {machine} lacks {names}", remedy)
    if git.run(project, "grep", "-q", "-F", "filter=lfs", branch.commit, "--", ":(glob)**/.gitattributes").ok:
        problem = f"Files in Git LFS are not sent, so {machine} has only their pointers"
        yield PlanWarning(SERVER_LACKS, problem, "Plan here the tasks that read or change them")
    if git.read_output_or_empty(project, "config", "--type=bool", "commit.gpgsign") == "true":
        problem = f"Your signing key is not sent, so the commits from {machine} will not have your signature"
        yield PlanWarning(SERVER_LACKS, problem, "If they need it, land them on a new branch and sign that")


def _warn_of_phone(server: Server, survey: Survey) -> Iterator[PlanWarning]:
    if push_settings.read_push_target(server.home, os.environ) and not survey.has_phone:
        problem = f"{server.name} lacks your phone's address, so this night will not reach your phone"
        yield PlanWarning(SERVER_LACKS, problem, "Give it the same address: select one of its agents and press P")


def warn_of_clone(server: Server, own_folder: str, clone: str, base: str, list_path: str) -> list[PlanWarning]:
    """Compare a server's folder with the project that `own_folder` is in. There is no warning if they are unrelated.

    `list_path` is the list's file, relative to the project, or "". Raises SotError if the server cannot be asked.
    """
    branch = None
    for name in ("", base):  # the same branch if we have it
        with suppress(SotError):
            branch = sending.find_branch(own_folder, name)
    if branch is None:
        return []
    list_path = "" if list_path.startswith(("/", "..")) else list_path
    survey = server.survey(SurveyQuestion(clone, base, list_path=list_path))
    known = ("rev-list", "--no-walk", "--ignore-missing", *survey.commits, "--")
    if not (survey.commits and git.read_output(branch.project, *known)):
        return []
    remedy = f"To send your project with the list, choose {server.name} in a plan of your own folder"
    warnings = []
    if count := proposing.count_unsent_commits(branch, survey):
        problem = f"{base} on {server.name} lacks {pluralize(count, 'commit')} of your {branch.name}"
        warnings.append(PlanWarning(SERVER_LACKS, problem, remedy))
    own_list = fingerprint_list(f"{branch.project}/{list_path}")
    if own_list and survey.list_fingerprint not in {None, own_list}:
        warnings.append(PlanWarning(SERVER_LACKS, f"{list_path} on {server.name} differs from yours", remedy))
    return [*warnings, *_warn_of_phone(server, survey)]
