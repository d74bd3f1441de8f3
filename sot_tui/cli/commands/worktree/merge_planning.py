"""Plans the landing that a command line of `sot-tui merge` asks for. It needs no daemon."""

import os

from sot_tui.base import options
from sot_tui.base.errors import SotError
from sot_tui.cli.commands.worktree.merge_plan_text import PlannedMerge
from sot_tui.cli.commands.worktree.merge_usage import SELECTING_OPTIONS
from sot_tui.cli.shared import agent_lookup, lost_folder
from sot_tui.comm.home import CommHome
from sot_tui.fleet import labels, occupants
from sot_tui.fleet.checks.merge_warnings import list_merge_warnings
from sot_tui.fleet.checks.turn_end import get_headline
from sot_tui.fleet.planned.commit_subject import make_task_subject
from sot_tui.fleet.planned.task_folders import read_task_folders
from sot_tui.fleet.roster import get_roster
from sot_tui.git import runner
from sot_tui.git.merges import messages, order, plan as plans, planning
from sot_tui.git.merges.upstream import UpstreamFetcher
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.git.worktrees import join_names_with_limit
from sot_tui.history.work_in_log import find_editors, read_reported_result
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_MAX_EDITED_FILES = 30


class MergePlanner:
    """Plans agents' merges, with the methods and messages that the options choose."""

    def __init__(self, home: CommHome, fleet: Fleet, args: options.ParsedArgs) -> None:
        self._home = home
        self._fleet = fleet
        self._args = args
        self._fetcher = UpstreamFetcher()
        self.committing: set[str] = set()
        """The agents whose uncommitted files are committed first."""
        self.carried: set[str] = set()
        """The agents that were not named, but whose pull request is being updated."""

    def plan_merges(self, agents: list[AgentView], *, for_request: bool) -> tuple[list[PlannedMerge], list[SotError]]:
        """Return the merges in landing order, and the errors of the agents that cannot be merged."""
        by_id: dict[str, PlannedMerge] = {}

        def plan_agent(agent: AgentView) -> plans.MergePlan:
            by_id[agent.id] = self._plan_merge(agent, for_request=for_request)
            return by_id[agent.id].plan

        planned, refused = order.plan_landing(agents, plan_agent)
        merges = [by_id[agent.id].replace(plan=plan) for agent, plan in planned]
        return merges, [error for _, error in refused]

    def propose_report_as_message(self, merge: PlannedMerge) -> PlannedMerge:
        """Return the merge with the agent's report as the subject for its uncommitted files, if that is possible."""
        if not merge.options.commit_message or self._args.has_option("--commit-message"):
            return merge
        report = read_reported_result(self._home, os.environ, merge.agent)
        subject = messages.suggest_subject_from_report(merge.plan, report)
        return merge.replace(options=merge.options.replace(commit_message=subject)) if subject else merge

    def find_followers_left_behind(self, merges: list[PlannedMerge]) -> list[tuple[PlannedMerge, str]]:
        """Return the tasks that would only be merged into a task that is not among `merges`, each with that reason."""
        # Merging into another task's branch is fine if the user has asked for it, by naming the agent or the target.
        is_target_implied = self._args.has_option(*SELECTING_OPTIONS) and not self._args.has_option("--into")
        task_folders = read_task_folders(self._home, os.environ, self._fleet) if is_target_implied else {}
        all_plans = [merge.plan for merge in merges]
        followers = (merge for merge in merges if order.is_left_behind(merge.plan, all_plans, task_folders))
        return [(merge, order.describe_missing_base(merge.plan, task_folders)) for merge in followers]

    def _plan_merge(self, agent: AgentView, *, for_request: bool) -> PlannedMerge:
        """Plan one agent's merge, and choose its method and messages from the options. Raises RefusedError."""
        args = self._args
        folder = agent_lookup.require_local_agent_folder(agent)
        lost_folder.refuse_agent(agent)
        clean = not args.has_option("--keep")
        present = occupants.list_agent_folders_and_activity(
            self._fleet, self._home.clock.now(), labels.get_display_names_by_key(self._fleet)
        )
        teardown = runner.read_git_or_empty(folder, "config", "sot-tui.teardown").strip()
        consent = RemovalConsent(teardown=teardown)
        into = args.values_by_option_name.get("--into", "")
        plan = planning.plan_merge(
            self._home,
            folder,
            present,
            into,
            clean=clean,
            consent=consent,
            fetcher=self._fetcher,
            for_request=for_request,
        )
        choices = self._choose_merge_options(agent, plan)
        if for_request:
            # In a combined pull request each task is one commit, and `--message` is the text of the request instead.
            choices = choices.replace(method=plans.SQUASH, message="", agent_folder=folder)
        plan = planning.foresee_refusals(plan, present, may_commit=bool(choices.commit_message))
        warnings = list_merge_warnings(self._fleet, agent, self._home.clock.now())
        headline = get_headline(agent, self._home.clock.now())
        return PlannedMerge(agent, plan, choices, ". ".join(warnings), headline, self._list_edits_by_agent(plan))

    def _list_edits_by_agent(self, plan: plans.MergePlan) -> tuple[str, ...]:
        """Say which of a main checkout's uncommitted files each of its agents is known to have edited."""
        if not plan.is_main_checkout:
            return ()
        uncommitted = (*plan.uncommitted_files, *plan.unchosen_files)
        editors = find_editors(self._home, os.environ, self._fleet, plan.source.path, uncommitted)
        lines = []
        for agent in get_roster(self._fleet).listed:
            names = sorted(name for name, ids in editors.items() if agent.id in ids)
            if names:
                files = join_names_with_limit(names, _MAX_EDITED_FILES)
                lines.append(f"{labels.display_name(self._fleet, agent)}: {files}")
        return tuple(lines)

    def _choose_merge_options(self, agent: AgentView, plan: plans.MergePlan) -> plans.MergeOptions:
        """Return what the command line asks for, with the plan's defaults for the method and the commit message."""
        args = self._args
        subject = make_task_subject(agent)
        commit_message = ""
        is_committed = agent.id in self.committing or plan.clearance.is_accepted
        if plan.uncommitted_files and is_committed and agent.id not in self.carried:
            suggested = messages.suggest_commit_subject(plan, subject)
            commit_message = args.values_by_option_name.get("--commit-message", suggested).strip()
        method = next((name for name in plans.METHODS if args.has_option(f"--{name}")), plan.default_method)
        return plans.MergeOptions(
            method=method,
            clean=not args.has_option("--keep"),
            check=not args.has_option("--no-check"),
            message=args.values_by_option_name.get("--message", "").strip(),
            commit_message=commit_message,
            hooks=not args.has_option("--no-verify"),
            subject=subject,
        )
