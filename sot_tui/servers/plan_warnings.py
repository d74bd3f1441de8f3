"""At home: says what a plan's server lacks of the project, in a copy or in a clone that the user has made there."""

import os
from collections.abc import Iterator
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.command_types.copy_values import Secrets, Survey, SurveyQuestion
from sot_tui.fleet.planned.guards import compare_projects
from sot_tui.fleet.planned.warnings import guards as guard_warnings, servers as warnings
from sot_tui.git import runner
from sot_tui.git.branches import start_point
from sot_tui.git.working_copy import question
from sot_tui.git.worktrees import join_names_with_limit
from sot_tui.notify import settings as push_settings
from sot_tui.servers import first_copy, guards, lfs, secrets, sending
from sot_tui.servers.secrets import CopiedFiles
from sot_tui.servers.sending import ProjectBranch
from sot_tui.servers.surveying import fingerprint_list
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.servers.connection import Server
lazy from sot_tui.servers.links import Link


def warn_of_copy(server: Server, branch: ProjectBranch, files: CopiedFiles, survey: Survey) -> Iterator[PlanWarning]:
    """Yield what the project's copy would lack even after the branch is sent."""
    name = server.name
    if divergence := sending.find_divergence(name, branch, survey):
        yield warnings.warn_of_divergence(divergence.message, branch.name)
    usual = guards.read_own_guards(branch.project)
    yield from compare_projects(usual, survey.guards.foresee_night(usual), name)
    lacking = secrets.find_lacking_secrets(server.home, files, survey)
    if not lacking.is_empty:
        yield _warn_of_secrets(name, lacking, survey)
    if not lacking.has_phone:
        yield from _warn_of_phone(server, survey)
    if files.others:
        yield warnings.warn_of_unsendable_files(name, join_names_with_limit(files.others, 3))
    asked = question.read_question(branch.project, only_if_due=True)
    if asked.proposed.copy != asked.current.copy:
        yield warnings.warn_of_uncopied_files(name, asked.proposed.copy)
    yield from _warn_of_what_git_leaves_out(name, branch)
    start = start_point.choose_start_point(branch.project, branch.name, may_fetch=False)
    if start.commit != branch.commit:
        yield warnings.warn_of_branch_behind(name, branch.name, start.name)


def list_weaker_guards(server: Server, link: Link) -> list[str]:
    """Say what guards the copy less than the project now, for a landing. Raises SotError or OSError."""
    files = secrets.list_copied_files(link.project)
    survey = server.survey(SurveyQuestion(link.copy, files=files.sendable))
    in_copy = survey.guards
    if survey.offer and survey.offer.check is not None:  # the setting may have changed since
        in_copy = in_copy.replace(settings=tuple({**dict(in_copy.settings), "check": survey.offer.check}.items()))
    weaker = compare_projects(guards.read_own_guards(link.project), in_copy, server.name)
    problems = [warning.problem for warning in weaker]
    lacking = secrets.find_lacking_secrets(server.home, files, survey).replace(has_phone=False)
    if lacking.files:
        problems.append(guard_warnings.describe_lacking_files(server.name, _name_secrets(lacking, survey)))
    return problems


def _name_secrets(lacking: Secrets, survey: Survey) -> str:
    names = tuple(f"your latest {name}" if name in survey.files else name for name in lacking.files)
    return lacking.replace(files=names).describe()


def _warn_of_secrets(machine: str, lacking: Secrets, survey: Survey) -> PlanWarning:
    names = _name_secrets(lacking, survey)
    return warnings.warn_of_secrets(machine, names, has_files=bool(lacking.files), has_phone=lacking.has_phone)


def _warn_of_what_git_leaves_out(machine: str, branch: ProjectBranch) -> Iterator[PlanWarning]:
    project = branch.project
    submodules = runner.read_git_or_empty(
        project, "config", "--blob", f"{branch.commit}:.gitmodules", "--get-regexp", r"^submodule\..*\.path$"
    )
    if submodules:
        names = join_names_with_limit([line.rpartition(".path ")[2] for line in submodules.splitlines()], 3)
        yield warnings.warn_of_submodules(machine, names)
    if lfs.is_used(project, branch.commit):
        yield warnings.warn_of_lfs(machine)
    if runner.read_git_or_empty(project, "config", "--type=bool", "commit.gpgsign") == "true":
        yield warnings.warn_of_signing(machine)


def _warn_of_phone(server: Server, survey: Survey) -> Iterator[PlanWarning]:
    if push_settings.read_push_target(server.home, os.environ) and not survey.has_phone:
        yield warnings.warn_of_phone(server.name)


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
    if not (survey.commits and runner.read_git(branch.project, *known)):
        return []
    lacks = []
    if count := first_copy.count_unsent_commits(branch, survey):
        lacks.append(warnings.warn_of_clones_commits(server.name, base, count, branch.name))
    own_list = fingerprint_list(f"{branch.project}/{list_path}")
    if own_list and survey.list_fingerprint not in {None, own_list}:
        lacks.append(warnings.warn_of_clones_list(server.name, list_path))
    return [*lacks, *_warn_of_phone(server, survey)]
