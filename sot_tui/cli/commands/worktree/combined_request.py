"""The part of `sot-tui merge` that decides which tasks go out in a combined pull request, and follows such requests."""

import os
from collections.abc import Collection, Sequence
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.git import project, runner
from sot_tui.git.merges import order, plan as plans, planning
from sot_tui.git.merges.pending.expectation import list_conflicts_between_requests
from sot_tui.git.merges.upstream import UpstreamFetcher
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import following
from sot_tui.git.pulls.combined.plan import CombinedRequestPlan, group_by_target, plan_combined_request, uses_gh
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.cli.commands.worktree.merge_plan_text import PlannedMerge
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.merges.context import MergeContext

_SENT = frozenset({Phase.LANDING, Phase.LANDED})
_OTHER_METHODS = ("--merge", "--squash", "--rebase", "--on-github")
_GITHUB_OPTIONS = ("--draft", "--force-with-lease")


def goes_together(agent: AgentView, args: ParsedArgs) -> bool:
    """Return whether a task is sent with the others: on request, or because it is in such a pull request already."""
    is_update = agent.pull_request.part is not None and not args.has_option(*_OTHER_METHODS)
    return is_update or args.has_option("--together")


def is_sent_already(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether a combined request holds a task's present work."""
    return agent.pull_request.part is not None and decide_agent_phase(fleet, agent, now).phase in _SENT


def wants_pull_request(folder: str, args: ParsedArgs) -> bool:
    if args.has_option(*_OTHER_METHODS):
        return False
    if args.has_option("--pr", *_GITHUB_OPTIONS):
        return True
    try:
        return project.read_project_settings(folder).method == plans.PULL_REQUEST
    except SotError:
        return False  # the plan reads the settings again, and reports the error


def is_pushed_without_gh(home: CommHome, folder: str, args: ParsedArgs) -> bool:
    """Return whether a task gets a pull request of its own that gh cannot open. It is then sent as a combined one."""
    if args.has_option(*_GITHUB_OPTIONS) or not wants_pull_request(folder, args):
        return False
    if not runner.read_git_or_empty(folder, "remote") or uses_gh(folder):
        return False
    if args.has_option("--pr"):
        return True
    try:  # a task with nothing to send is only cleaned up
        plan = planning.plan_merge(home, folder, (), args.values_by_option_name.get("--into", ""), clean=False)
    except SotError:
        return False
    return plan.default_method == plans.PULL_REQUEST


def plan_requests(merges: Sequence[PlannedMerge]) -> list[CombinedRequestPlan]:
    groups = [[merges[position] for position in group] for group in group_by_target([merge.plan for merge in merges])]
    return [
        plan_combined_request([merge.plan for merge in group], [merge.options.subject for merge in group])
        for group in groups
    ]


def follow_requests_of(context: MergeContext, folders: Collection[str]) -> dict[str, bool]:
    """Settle those of these tasks' requests that are over. Return whether each of their tasks has landed, by folder.

    Raises RefusedError if one was closed, since the user may have meant to update it and not to land its tasks anew.
    """
    ended: dict[str, bool] = {}
    for common, request in PullRequestCache(context.home, os.environ).read().list_combined_requests():
        if not any(task.agent_folder in folders for task in request.tasks):
            continue
        end = following.follow_request(context, common, request)
        if end is None:
            continue
        if not (end.has_landed or end.returned):
            raise RefusedError(end.summary)
        print_result(sanitize_line(end.summary))
        ended |= {task.agent_folder: task.folder not in end.returned for task in request.tasks}
        for task in request.tasks:
            print_result(sanitize_line(f"{task.branch}: {end.messages[task.folder]}"))
    return ended


def warn_of_conflicts_between(home: CommHome, folders: Sequence[str], into: str) -> None:
    """Say which of these tasks conflict with each other if each gets a pull request of its own."""
    fetcher = UpstreamFetcher()
    planned = {}
    for folder in folders:
        with suppress(SotError):  # its own pull request's plan says why
            planned[folder] = planning.plan_merge(
                home, folder, (), into, clean=False, fetcher=fetcher, for_request=True
            )
    names = {folder: plan.source.branch for folder, plan in planned.items()}
    forecasts = order.LandingForecaster(planned).forecast(dict.fromkeys(planned, plans.MergeOptions(plans.SQUASH)))
    warnings = list_conflicts_between_requests(forecasts, names)
    for warning in warnings:
        print_stderr(sanitize_line(f"sot-tui merge: {warning}"))
    if warnings:
        print_stderr("sot-tui merge: --together sends them as one pull request")
