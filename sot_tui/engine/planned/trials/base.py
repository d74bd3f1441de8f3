"""Tells a plan about its base: what that lacks, and whether it passes the project's check."""

from collections.abc import Iterator

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base.clock import is_within
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.engine.checks.base_trial import BaseTrial, BaseTrials
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.planned.warnings import agents as agent_warnings, project as project_warnings
from sot_tui.fleet.roster import get_roster
from sot_tui.git import project, repos, runner
from sot_tui.git.branches import start_point
from sot_tui.git.checks.inputs import find_unapproved_command
from sot_tui.git.checks.results import describe_skipped_tests
from sot_tui.git.checks.values import FRESH_SECS
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.engine.commands import CommandContext
lazy from sot_tui.engine.planned.agent_choice import AgentChoice
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.fleet.values.fleet import Fleet


class BaseReport(Record):
    description: str | None = None
    warnings: tuple[PlanWarning, ...] = ()
    subject: object = None
    """As in `BaseTrial`."""
    is_on_trial: bool = False
    holds_plan: bool = False
    """The tasks must not be stored yet, because of `PlanTasks.awaits_base`."""


class _Base(Record):
    start: start_point.BranchStartPoint
    repository: str
    subject: object
    """As in `BaseTrial`. None if the project has no command that may be tried."""
    has_check: bool
    is_confined: bool


async def examine_base(
    context: CommandContext, request: PlanTasks, task: PlannedTask, choice: AgentChoice
) -> BaseReport:
    """Report what is known now. The check is begun if the request asks for it or stores its tasks, and not awaited."""
    if not task.has_worktree:
        return BaseReport()
    base = await context.in_thread(_read_base, task, is_confined=choice.mode == SANDBOX)
    trial = _find_or_start_trial(context, request, task, base) if base.subject else None
    name = base.start.name
    warnings = tuple(_list_lacking_work(context.core.fleet, base, context.home.clock.now()))
    if trial is None:
        return BaseReport(name, warnings, base.subject)
    if trial.result is None:
        holds_plan = base.is_confined and request.awaits_base
        trial.is_announced |= not (request.preview or holds_plan)
        description = f"{name}, whose {'check' if base.has_check else 'set-up'} is running"
        return BaseReport(description, warnings, base.subject, is_on_trial=True, holds_plan=holds_plan)
    if trial.result.needs_users_rights:
        refusal = agent_warnings.warn_of_unconfinable_commands(
            trial.result.message, choice.mode_without_sandbox, trial.result.output
        )
        return BaseReport(f"{name}, which does not pass in the sandbox", (refusal, *warnings), base.subject)
    if trial.result.has_passed and not base.has_check:
        return BaseReport(name, warnings, base.subject)
    if trial.result.has_no_tests:
        return BaseReport(f"{name}, whose check runs no tests", warnings, base.subject)
    if trial.result.has_passed:
        skipped = f" with {describe_skipped_tests(trial.result.skipped)}" if trial.result.skipped else ""
        return BaseReport(f"{name}, which passes its check{skipped}", warnings, base.subject)
    failure = project_warnings.warn_of_failing_base(trial.result.message, trial.result.output)
    return BaseReport(f"{name}, which has not passed its check", (failure, *warnings), base.subject)


def _read_base(task: PlannedTask, *, is_confined: bool) -> _Base:
    start = start_point.choose_start_point(task.project, task.base, may_fetch=False)
    repository = repos.find_common_git_folder(task.project)
    settings = project.read_project_settings(task.project)
    base = _Base(start, repository, subject=None, has_check=bool(settings.check), is_confined=is_confined)
    # A set-up alone is tried only where the confinement may break it.
    has_command = settings.check or (is_confined and settings.setup)
    if not has_command or find_unapproved_command(repository, settings):
        return base
    # The local commit, since the trial's own fetch may move the one from which tasks start.
    commit = runner.read_git_or_empty(task.project, "rev-parse", "-q", "--verify", repos.to_full_ref_name(task.base))
    return base.replace(subject=(task.base, commit, settings.check_recipe))


def _find_or_start_trial(
    context: CommandContext, request: PlanTasks, task: PlannedTask, base: _Base
) -> BaseTrial | None:
    trials = context.get(BaseTrials)
    trial = trials.latest.get(task.project)
    if trial and (trial.subject, trial.is_confined) != (base.subject, base.is_confined):
        trial = None
    if trial and trial.result and not is_within(context.home.clock.now(), trial.began, FRESH_SECS):
        trial = None
    is_running = trial is not None and trial.result is None
    is_stored_untried = trial is None and not request.preview
    if is_stored_untried or (request.try_base and not is_running):
        trial = trials.start(task.project, context.origin.pid, task.base, base.subject, is_confined=base.is_confined)
    return trial


def _list_lacking_work(fleet: Fleet, base: _Base, now: float) -> Iterator[PlanWarning]:
    start = base.start
    yield from map(project_warnings.warn_of_unpulled_commits, start.warnings)
    requests = set[str]()
    unmerged = 0
    for agent in get_roster(fleet):
        if _get_base_of(fleet, agent) != (base.repository, start.base):
            continue
        task = get_task_status(fleet, agent, now)
        if task and task.cause is Cause.PULL_REQUEST:
            requests.add(task.detail)
        elif task and task.phase in {Phase.TO_REVIEW, Phase.ACCEPTED} and task.cause is not Cause.NO_CHANGES:
            unmerged += 1
    lacking = []
    if requests:
        lacking.append(
            f"{pluralize(len(requests), 'open pull request')} ({join_names_with_limit(sorted(requests), 3)})"
        )
    if unmerged:
        lacking.append(pluralize(unmerged, "finished task"))
    if lacking:
        yield project_warnings.warn_of_unmerged_work(start.name, lacking)


def _get_base_of(fleet: Fleet, agent: AgentView) -> tuple[str, str] | None:
    """Return the repository and the branch that an agent's work is for. Git is read only while someone looks."""
    if status := fleet.git.get(agent.work_folder):
        return status.common, status.base
    return (agent.check.repository, agent.check.base) if agent.check else None
