"""`sot-tui merge`: merge agents' branches and clean up, like `M` in the dashboard, or undo the last merge.

It needs a daemon only to stop a running agent, or to resume one after an undo.
"""

import os
from collections.abc import Iterable
from functools import partial

from sot_tui.agents.channels.commit_note import send_commit_notes
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.worktree import combined_request, pull_request
from sot_tui.cli.commands.worktree.asking import return_to_review, send_back_in_order, send_task_to_agent
from sot_tui.cli.commands.worktree.confirming import Confirmation
from sot_tui.cli.commands.worktree.landing_notice import showing_as_landing
from sot_tui.cli.commands.worktree.merge_fleet import list_running_agents_and_shells, read_fleet_or_raise
from sot_tui.cli.commands.worktree.merge_plan_text import PlannedMerge, collect_titles_by_branch, print_merge_plans
from sot_tui.cli.commands.worktree.merge_planning import MergePlanner
from sot_tui.cli.commands.worktree.merge_selection import ProjectTasks
from sot_tui.cli.commands.worktree.merge_undo import UndoCommand
from sot_tui.cli.commands.worktree.merge_usage import NO_AGENT_HINT, SELECTING_OPTIONS, find_usage_error
from sot_tui.cli.shared import agent_lookup, lost_folder, work_status
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.command_output import CommandOutputForwarder, print_missing_settings
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet.queries.agent_names import UnknownAgentError
from sot_tui.fleet.queries.branch_titles import add_titles_to_branches
from sot_tui.fleet.queries.checkout_agents import list_authors
from sot_tui.fleet.queries.combined_requests import list_tasks_of_update
from sot_tui.git.merges import landing, plan as plans, wording
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStage
from sot_tui.git.pulls.combined import sending
from sot_tui.git.pulls.combined.plan import explain_unseen_work
from sot_tui.git.worktrees import join_names_with_limit
from sot_tui.identity import session_identity, user_check
from sot_tui.spawn import despawning, spawning
lazy from sot_tui.cli.commands.machines.server_merge import merge_on_machine
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.fleet.agent_view import AgentView

USAGE = """\
Examples:
  sot-tui merge @api-wt-login-mac              merge its branch into its base, then clean up
  sot-tui merge @api-wt-login-mac --dry-run    only try it
  sot-tui merge @cart @tax @docs --squash      land several after one check, each as one commit
  sot-tui merge --accepted                     land all work in this project that you have accepted
  sot-tui merge --passed                       land all work in this project that passed its check
  sot-tui merge --passed --together            send it as one pull request instead
  sot-tui merge api/login@atlas                merge an agent on the machine atlas
  sot-tui --on atlas merge --passed            land here what has passed in this project's copy on atlas
  sot-tui merge --undo                         take back the last landing in this project

Usage: sot-tui merge @AGENT... [--accepted] [--passed] [--merge | --squash | --rebase | --pr] [--into BRANCH]
                     [--message TEXT] [--commit] [--commit-message TEXT] [--keep] [--check | --no-check]
                     [--no-verify] [--ask-agent] [--dry-run] [--yes]
       sot-tui merge @AGENT... --pr [--draft] [--force-with-lease] [--into BRANCH] [--message TEXT]
       sot-tui merge @AGENT... [--accepted] [--passed] --together [--draft] [--into BRANCH] [--message TEXT]
                     [--commit] [--keep]
       sot-tui merge @AGENT... --on-github [--merge | --squash | --rebase] [--keep]
       sot-tui merge --undo [@AGENT] [--dry-run] [--yes]

  --accepted     take the tasks that you have accepted, as M does in the dashboard
  --passed       take the worktrees that passed, with the uncommitted files that they passed with
  --pr           push each branch, and open or update its pull request; --message gives the title and body
  --together     push the checked result of all as one pull request, with one commit for each
  --draft        open it as a draft
  --force-with-lease    agree to replace the agent's own commits on the remote, after a rebase
  --on-github    merge the pull request there, or enable auto-merge; a draft is only marked as ready
  --into         merge into this branch instead of the base; for a project that was sent to a server, it may be new
  --commit       first commit what the agent left uncommitted; --commit-message also gives the message
  --keep         keep the agent, its worktree and its branch
  --no-check     skip the command in `git config sot-tui.check`
  --no-verify    skip the hooks that git's --no-verify skips
  --ask-agent    send a conflict, a failed check or uncommitted work back as your prompt; several go in order
  --dry-run      build the result and throw it away; the set-up and the check run only with --check or --yes
  --undo         move the target back, unless something is built on the merge or it has been pushed;
                 for an agent that was sent --together, withdraw that pull request
  --yes          do not ask first (it asks only if its input is a terminal)

The target is fetched first, and if it is only behind its upstream, the landing starts from that. Nothing is pushed.
The result is built with git's hooks and settings in a scratch worktree, and is checked there before the target moves.
If several fail the check together, halving finds those at fault, and the others land.
An accepted task lands with exactly the files that you accepted, or returns to review. Rejected work never lands.
In the main checkout, --commit checks and commits the files that changed since the agent started.
A branch whose pull request has been merged is only cleaned up. One that was sent --together updates that request.
Without GitHub or gh, the branch is pushed and the forge's address for opening the request is shown.
The exit code is 1 if any branch could not be merged. Uncommitted work is never removed.
Only worktrees that sot-tui created are cleaned up; remove others with git worktree remove.
--ask-agent needs an open dashboard or sotd. Without either, a shell that has joined sends a message.
Only the user may run this: it is refused below an agent, and in the terminals that sot-tui starts.
With --yes or without a terminal, it stops at a set-up, check or teardown command that is not approved.
"""
_PREFIX = "sot-tui merge:"
_ONLY_THE_USER = "only the user may merge, push or undo, in the dashboard or in a terminal that sot-tui did not start"
_MAX_TITLES_IN_QUESTION = 3


def main(argv: list[str], on: RemoteMachine | None = None, *, undoes_only: str = "") -> int:
    """Print the merge plans and run them. Exit codes: 0, 1 (not merged), 2 (usage).

    With `undoes_only`, `--undo` takes back nothing but a landing from that machine.
    """
    args = options.parse_args(argv, USAGE)
    if mistake := find_usage_error(args):
        raise options.CommandLineError(mistake)
    home = get_current_comm_home()
    reason = user_check.explain_why_caller_is_not_user(home, os.environ, home.procs.pid())
    if reason:
        return report_failure(f"{_PREFIX} {_ONLY_THE_USER}. This process is refused because {reason}")
    if on:
        return _merge_on_machine(on, ["merge", *argv])
    code = agent_lookup.run_on_agents_machine(home, ["merge", *argv], args.positionals, _merge_on_machine)
    if code is not None:
        return code
    caller = identify_caller(home, needs_address=False)
    if caller.refusal:
        return report_failure(f"{_PREFIX} {caller.refusal}")
    try:
        command = _MergeCommand(home, caller, args)
        return command.undo_last_merge(undoes_only) if args.has_option("--undo") else command.merge_agents()
    except UnknownAgentError as error:
        return report_failure(f"{_PREFIX} {error.message}. {NO_AGENT_HINT}")
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")


def _merge_on_machine(machine: RemoteMachine, command: list[str]) -> int:
    _, *argv = command
    return merge_on_machine(
        machine, argv, options.parse_args(argv, USAGE), merge_here=partial(main, undoes_only=machine.name)
    )


class _MergeCommand:
    """One run of `sot-tui merge`.

    Each agent's work takes one of three routes: a pull request that combines several tasks, a pull request of its own,
    or a local merge. The agents' states are read once for planning, and again whenever the merge asks who is working.
    """

    def __init__(self, home: CommHome, caller: session_identity.SessionIdentity, args: options.ParsedArgs) -> None:
        self._home = home
        self._caller = caller
        self._args = args
        self._confirmation = Confirmation(args)
        self._fleet = read_fleet_or_raise(home, is_brief=False)
        if args.has_option("--accepted"):  # a task's phase also depends on what git says of its folder
            self._fleet = work_status.with_git_statuses(self._fleet)
        self._planner = MergePlanner(home, self._fleet, args)
        self._titles: dict[str, str] = {}
        """The titles of the tasks that were planned last, by branch."""
        self._output_forwarder = CommandOutputForwarder()
        self._context = MergeContext(
            home,
            partial(list_running_agents_and_shells, home),
            self._stop_agent,
            self._output_forwarder.print_complete_lines,
            requester=f"the user (pid {home.procs.pid()})",
            on_stage=_report_waiting_for_other_merge,
        )

    # -- merging -------------------------------------------------------------------------------------------------------

    def merge_agents(self) -> int:
        """Land each branch in the way that the options or its project say. One that fails does not stop the others."""
        args = self._args
        agents, code_so_far = self._select_agents()
        together = [agent for agent in agents.values() if combined_request.goes_together(agent, args)]
        others = {folder: agent for folder, agent in agents.items() if agent not in together}
        codes = [code_so_far]
        if together:
            # An update of a combined request can include tasks that were not named. Their files are not committed.
            tasks = list_tasks_of_update(self._fleet, together, self._home.clock.now())
            self._planner.carried = {agent.id for agent in tasks} - {agent.id for agent in together}
            codes.append(self._land(tasks, for_request=True))
        self._warn_of_conflicts_between_requests(list(others))
        to_merge_locally = []
        for folder, agent in others.items():
            if combined_request.is_pushed_without_gh(self._home, folder, args):
                codes.append(self._land([agent], for_request=True))
                continue
            code = self._run_pull_request_flow(agent, folder)
            if code is None:
                to_merge_locally.append(agent)
            else:
                codes.append(code)
        if to_merge_locally:
            codes.append(self._land(to_merge_locally, name_branches=len(agents) > 1))
        return max(codes)

    def _warn_of_conflicts_between_requests(self, folders: list[str]) -> None:
        """Warn if worktrees that each get a pull request of their own conflict with one another."""
        if len(folders) < 2:
            return
        with_own_request = [folder for folder in folders if combined_request.wants_pull_request(folder, self._args)]
        if len(with_own_request) > 1:
            into = self._args.values_by_option_name.get("--into", "")
            combined_request.warn_of_conflicts_between(self._home, with_own_request, into)

    def _select_agents(self) -> tuple[dict[str, AgentView], int]:
        """Return the agents to merge, by their folders, with the exit code so far, and note whose files to commit.

        Agents whose combined pull request is over are left out. So are those that were not named and whose
        work is in a pull request already.
        """
        named = [agent_lookup.resolve_agent(self._home, self._fleet, name) for name in self._args.positionals]
        passed: list[AgentView] = []
        accepted: list[AgentView] = []
        if self._args.has_option(*SELECTING_OPTIONS):
            passed, accepted = ProjectTasks(self._home, self._fleet, self._args).select(named)
        agents = {agent_lookup.require_local_agent_folder(agent): agent for agent in (*named, *accepted, *passed)}
        if self._args.has_option("--commit", "--commit-message"):
            self._planner.committing = {agent.id for agent in agents.values()}
        else:
            # Work that passed its check with uncommitted files is merged as it passed.
            self._planner.committing = {agent.id for agent in passed}
        ended = {}
        if not self._args.has_option("--dry-run"):
            ended = combined_request.follow_requests_of(self._context, agents)
            agents = {folder: agent for folder, agent in agents.items() if folder not in ended}
        now = self._home.clock.now()
        unnamed = [agent for agent in agents.values() if agent not in named]
        sent = [agent for agent in unnamed if combined_request.is_sent_already(self._fleet, agent, now)]
        if sent:
            print_stderr(f"{_PREFIX} left out the work that is in a pull request already")
        code = 0 if all(ended.values()) else 1
        return {folder: agent for folder, agent in agents.items() if agent not in sent}, code

    def _land(self, agents: list[AgentView], *, for_request: bool = False, name_branches: bool = False) -> int:
        """Show the plan, ask once, and land the branches together, or send them in a combined pull request."""
        merges, planning_code = self._plan_merges(agents, for_request=for_request)
        requests = combined_request.plan_requests(merges) if for_request else []
        if self._confirmation.is_plan_read_first and any(merge.can_start for merge in merges):
            merges = [self._planner.propose_report_as_message(merge) for merge in merges]
        self._print_plans(merges, [fact for request in requests for fact in request.facts])
        self._return_changed_tasks(merges)
        unseen = (explain_unseen_work(merge.plan) for merge in merges if merge.agent.id in self._planner.carried)
        blocker = next(filter(None, (*(request.blocker for request in requests), *unseen)), None)
        if blocker:
            return report_failure(f"{_PREFIX} {blocker}")
        if not (self._confirmation.will_ask or self._args.has_option("--dry-run")):
            merges = [merge.commit_despite_conflict() for merge in merges]
        self._confirm_merges(merges)
        with self._output_forwarder:
            results = self._carry_out(merges, {request.fingerprint for request in requests})
        outcomes = list(zip(merges, results, strict=True))
        # The tasks of one pull request, or of one offer, all have the same message, which is printed once.
        shared = [result for result in results if result.request_branch or result.is_offered]
        for message in dict.fromkeys(result.message for result in shared):
            print_result(sanitize_line(message))
        name_branch = name_branches or len(agents) > 1
        codes = [planning_code]
        for merge, result in outcomes:
            if result not in shared:
                codes.append(self._report_result(merge, result, name_branch=name_branch))
        if self._args.has_option("--ask-agent") and not self._args.has_option("--dry-run"):
            self._send_back([(merge, result) for merge, result in outcomes if result.fix_prompt or result.follows])
        return max(codes)

    def _return_changed_tasks(self, merges: list[PlannedMerge]) -> None:
        if self._args.has_option("--dry-run"):
            return
        for merge in merges:
            if merge.plan.clearance.late_change:
                return_to_review(self._home, merge.agent)

    @property
    def _runs_commands(self) -> bool:
        return not self._args.has_option("--dry-run") or self._args.has_option("--check", "--yes")

    def _confirm_merges(self, merges: list[PlannedMerge]) -> None:
        """Ask whether to go ahead, unless no merge can start. Raises RefusedError if the user declines."""
        titles = [wording.format_merge_title(merge.plan, merge.options) for merge in merges if merge.can_start]
        if not titles:
            return
        subject = self._name_tasks_in(join_names_with_limit(titles, _MAX_TITLES_IN_QUESTION, "; "))
        commands = [command for merge in merges for command in merge.list_commands()] if self._runs_commands else []
        if not self._confirmation.confirm(subject, commands):
            raise RefusedError("Cancelled. Nothing was merged")

    def _carry_out(self, merges: list[PlannedMerge], confirmed_requests: set[str]) -> list[MergeResult]:
        """Rehearse, land or send the merges, and return one result for each.

        `confirmed_requests` has the fingerprints of the pull requests that the user was shown; it is empty for a local
        merge.
        """
        args = self._args
        tasks = [landing.MergeTask(merge.plan, merge.options, len(merge.plan.commit_subjects)) for merge in merges]
        blockers = [wording.find_merge_blocker(merge.plan, merge.options) for merge in merges]
        if all(blockers):  # nothing can be merged, and each blocker is that merge's result
            return list(filter(None, blockers))
        if args.has_option("--dry-run"):
            return self._rehearse(tasks)
        with showing_as_landing(self._home, [merge.agent for merge in merges if merge.can_start]):
            if not confirmed_requests:
                results = landing.land_tasks(self._context, tasks)
                self._send_commit_notes(merge for merge, result in zip(merges, results, strict=True) if result.commit)
                return results
            message = args.values_by_option_name.get("--message", "").strip()
            choices = sending.SendingOptions(message, args.has_option("--draft"))
            return sending.send_tasks(self._context, tasks, confirmed_requests, choices)

    def _send_commit_notes(self, merges: Iterable[PlannedMerge]) -> None:
        for merge in merges:
            authors = list_authors(self._fleet, merge.agent, merge.plan.source.path, is_commit=merge.plan.is_in_place)
            send_commit_notes(self._home, os.environ, (agent.session for agent in authors if agent.session))

    def _plan_merges(self, agents: list[AgentView], *, for_request: bool) -> tuple[list[PlannedMerge], int]:
        """Return the plans in merge order and the exit code so far, and set `_titles`.

        An agent that cannot be merged is reported and left out.
        """
        merges, errors = self._planner.plan_merges(agents, for_request=for_request)
        code = 0
        for error in errors:
            if not isinstance(error, RefusedError):
                raise error
            code = report_failure(f"{_PREFIX} {error.message}")
        self._titles = collect_titles_by_branch(self._fleet, merges)
        if for_request or self._args.has_option(*SELECTING_OPTIONS):
            for merge, reason in self._planner.find_followers_left_behind(merges):
                message = self._name_tasks_in(f"{merge.plan.source.branch}: {reason}")
                code = report_failure(f"{_PREFIX} {message}")
                merges.remove(merge)
        return merges, code

    def _name_tasks_in(self, text: str) -> str:
        return add_titles_to_branches(text, self._titles)

    def _run_pull_request_flow(self, agent: AgentView, folder: str) -> int | None:
        """Handle the agent's own pull request and return the exit code, or None if it is to be merged locally."""
        send_task = partial(send_task_to_agent, self._home, self._caller, agent)
        owner = pull_request.AgentBeingMerged(
            folder,
            agent.session,
            send_task,
            self._confirmation,
            partial(return_to_review, self._home, agent),
            partial(showing_as_landing, self._home, [agent]),
        )
        try:
            lost_folder.refuse_agent(agent)
            with self._output_forwarder:
                return pull_request.run_pull_request_flow_if_needed(self._context, owner, self._args)
        except RefusedError as error:
            return report_failure(f"{_PREFIX} {error.message}")

    def _print_plans(self, merges: list[PlannedMerge], request_facts: list[tuple[str, str]]) -> None:
        print_merge_plans(merges, request_facts, self._titles, in_full=self._args.has_option("--dry-run"))
        folder_by_repository = {merge.plan.common: merge.plan.source.path for merge in merges}
        for folder in folder_by_repository.values():
            print_missing_settings(_PREFIX, folder)

    def _rehearse(self, tasks: list[landing.MergeTask]) -> list[MergeResult]:
        """Carry out a dry run, and return one result for each task."""
        results = landing.rehearse_tasks(self._context, tasks, run_commands=self._runs_commands)
        described = []
        for task, result in zip(tasks, results, strict=True):
            if result.ok:
                message = _describe_successful_dry_run(task.plan, task.options, ran_commands=self._runs_commands)
                described.append(result.replace(message=message))
            else:
                described.append(result)
        return described

    def _report_result(self, merge: PlannedMerge, result: MergeResult, *, name_branch: bool) -> int:
        """Print one merge's result and return its exit code. A failure names the options that could get past it."""
        if result.ok:
            print_result(sanitize_line(self._name_tasks_in(result.message)))
            return ExitCode.OK
        branch = merge.plan.source.branch
        subject = f"{branch}: " if name_branch and not result.message.startswith(branch) else ""
        hints = []
        is_only_uncommitted = merge.plan.uncommitted_files and not wording.has_work_to_merge(merge.plan, merge.options)
        if is_only_uncommitted and not merge.plan.explain_refusal(merge.options):
            hints.append("--commit commits it")
        if result.ran_without_files and not merge.options.commit_message:
            hints.append("--commit includes uncommitted files")
        if result.fix_prompt and not self._args.has_option("--ask-agent"):
            hints.append("--ask-agent asks the agent to deal with that")
        if result.failure is MergeFailureReason.PROJECT:
            hints.append("see git config sot-tui.copy, .setup and .check")
        hint = f"; {', and '.join(hints)}" if hints else ""
        return report_failure(f"{_PREFIX} {self._name_tasks_in(subject + result.message)}{hint}")

    def _send_back(self, staying: list[tuple[PlannedMerge, MergeResult]]) -> None:
        """Ask the agents whose work did not land to fix it. Several are asked in order, if that is possible."""
        if len(staying) > 1:
            first_merge, _ = staying[0]
            method = first_merge.options.method
            if send_back_in_order(self._home, [(merge.agent, result) for merge, result in staying], method):
                return
        for merge, result in staying:
            try:
                if result.fix_prompt:
                    send_task_to_agent(self._home, self._caller, merge.agent, result.fix_prompt)
            except RefusedError as error:
                report_failure(f"{_PREFIX} {error.message}")

    def undo_last_merge(self, machine: str) -> int:
        return UndoCommand(self._context, self._fleet, self._args, self._confirmation.confirm).run(machine)

    def _stop_agent(self, row: str) -> None:
        ended = despawning.despawn_agent(self._home, os.environ, self._caller, row)
        if isinstance(ended, spawning.TerminalCommandFailure):
            raise RefusedError(ended.message)


def _describe_successful_dry_run(plan: plans.MergePlan, choices: plans.MergeOptions, *, ran_commands: bool) -> str:
    if not wording.has_work_to_merge(plan, choices):
        return "Dry run: nothing was changed"
    untried = []
    if choices.check and plan.settings.check:
        untried.append("the check")
    has_hooks = bool(plan.get_version_to_land(choices).hooks_to_run(choices))
    if plan.settings.setup and has_hooks and not plan.is_sandboxed:  # hooks may need what the set-up installs
        untried.append("the hooks")
    caveat = ""
    if untried and not ran_commands:
        caveat = f", but {' and '.join(untried)} did not run (add --check)"
    if has_hooks and plan.is_sandboxed:
        caveat += ". On a sandboxed task's work, your hooks run only in the real merge"
    return f"Dry run: {plan.source.branch} can be merged{caveat}. Nothing was changed"


def _report_waiting_for_other_merge(stage: MergeStage) -> None:
    if stage is MergeStage.WAITING:
        print_stderr(f"{_PREFIX} waiting for another merge in this repository")
