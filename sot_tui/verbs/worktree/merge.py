"""`sot-tui merge`: merge agents' branches and clean up, like `M` in the dashboard, or undo the last merge.

It needs a daemon only to stop a running agent, or to resume one after an undo.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial

from sot_tui.base import config, options, user_input
from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.base.git.landing import RESUMES_LABEL, describe_check, summarize_landing
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.task_text import make_commit_subject
from sot_tui.base.text import sanitize_line
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet import labels, occupants, scan
from sot_tui.fleet.checks.current import get_current_check, list_passed_agents
from sot_tui.fleet.queries.agent_names import UnknownAgentError
from sot_tui.fleet.roster import get_roster
from sot_tui.history.agent_task import read_task
from sot_tui.history.merge_status import locate_removed_worktree
from sot_tui.session import identity, spawning, user_check
from sot_tui.session.terminal_control import despawning
from sot_tui.verbs.shared import agent_lookup
from sot_tui.verbs.shared.caller import identify_caller
from sot_tui.verbs.shared.command_output import CommandOutputForwarder, print_missing_settings
from sot_tui.verbs.shared.console import print_result, print_stderr, report_failure, report_usage_error, write_stdout
from sot_tui.verbs.worktree import pull_request
from sot_tui.verbs.worktree.asking import find_engine_for_user, send_back_in_order, send_task_to_agent
from sot_tui.wire.machines.ssh import TERMINAL_VARIABLE
from sot_tui.work import git
from sot_tui.work.merge import landing, messages, order, passed_trees, plan as plans, undo, wording
from sot_tui.work.merge.context import MergeContext, MergeFailureReason, MergeResult, MergeStage
from sot_tui.work.remove_worktree import RemovalConsent
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.values import Fleet

USAGE = """\
Examples:
  sot-tui merge @api-wt-login-mac              merge its branch into its base, then clean up
  sot-tui merge @api-wt-login-mac --dry-run    only try it
  sot-tui merge @cart @tax @docs --squash      land several after one check, each as one commit
  sot-tui merge --passed                       land all work in this project that passed its check
  sot-tui merge api/login@atlas                merge an agent on the machine atlas
  sot-tui merge --undo                         take back the last landing in this project

Usage: sot-tui merge @AGENT... [--passed] [--merge | --squash | --rebase | --pr] [--into BRANCH] [--message TEXT]
                     [--commit] [--commit-message TEXT] [--keep] [--check | --no-check] [--no-verify]
                     [--ask-agent] [--dry-run] [--yes]
       sot-tui merge @AGENT... --pr [--draft] [--force-with-lease] [--into BRANCH] [--message TEXT]
       sot-tui merge @AGENT... --on-github [--merge | --squash | --rebase] [--keep]
       sot-tui merge --undo [@AGENT] [--dry-run] [--yes]

  --passed       take the worktrees that passed, with the uncommitted files that they passed with
  --pr           push the branch, and open or update its pull request with gh; --message gives the title and body
  --draft        open it as a draft
  --force-with-lease    agree to replace the agent's own commits on the remote, after a rebase
  --on-github    merge the pull request there, or enable auto-merge; a draft is only marked as ready
  --into         merge into this branch instead of the base
  --commit       first commit what the agent left uncommitted; --commit-message also gives the message
  --keep         keep the agent, its worktree and its branch
  --no-check     skip the command in `git config sot-tui.check`
  --no-verify    skip the hooks that git's --no-verify skips
  --ask-agent    send a conflict, a failed check or uncommitted work back as your prompt; several go in order
  --dry-run      build the result and throw it away; the set-up and the check run only with --check or --yes
  --undo         move the target back, unless something is built on the merge or it has been pushed
  --yes          do not ask first (it asks only if its input is a terminal)

The result is built with git's hooks and settings in a scratch worktree, and is checked there before the target moves.
If several fail the check together, halving finds those at fault, and the others land.
In the main checkout, --commit checks and commits the files that changed since the agent started.
A branch whose pull request has been merged is only cleaned up.
The exit code is 1 if any branch could not be merged. Uncommitted work is never removed.
Only worktrees that sot-tui created are cleaned up; remove others with git worktree remove.
--ask-agent needs an open dashboard or sotd. Without either, a shell that has joined sends a message.
Run by an agent, it always sends a message from that agent.
"""
_PREFIX = "sot-tui merge:"
_UNDO_SECS = 600.0
_WITHOUT_AGENT = "If the worktree has no agent, start one there (n in the dashboard; it needs no task)"


def main(argv: list[str]) -> int:
    """Print the merge plans and run them. Exit codes: 0, 1 (not merged), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    if mistake := args.error or _find_usage_error(args):
        return report_usage_error(USAGE, f"{_PREFIX} {mistake}")
    home = get_current_comm_home()
    if (code := agent_lookup.run_on_agents_machine(home, ["merge", *argv], args.positionals)) is not None:
        return code
    caller = identify_caller(home, needs_address=False)
    if caller.refusal:
        return report_failure(f"{_PREFIX} {caller.refusal}")
    try:
        command = _MergeCommand(home, caller, args)
        return command.undo_last_merge() if args.has_option("--undo") else command.merge_agents()
    except UnknownAgentError as error:
        return report_failure(f"{_PREFIX} {error.message}. {_WITHOUT_AGENT}")
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")


def _find_usage_error(args: options.ParsedArgs) -> str | None:
    extra = next((name for name in args.values_by_option_name if name not in {"--undo", "--dry-run", "--yes"}), "")
    errors = {
        f"name an agent from `sot-tui list`. {_WITHOUT_AGENT}": not (
            args.positionals or args.has_option("--undo", "--passed")
        )
        or not all(map(user_input.parse_handle, args.positionals)),
        "choose one of --merge, --squash, --rebase and --pr": sum(
            args.has_option(f"--{name}") for name in plans.METHODS
        )
        > 1,
        "--draft and --force-with-lease are for pushing, with --pr": args.has_option("--draft", "--force-with-lease")
        and args.has_option("--merge", "--squash", "--rebase", "--on-github"),
        "choose one of --check and --no-check": args.has_option("--check") and args.has_option("--no-check"),
        "--into needs a value": args.values_by_option_name.get("--into") == "",
        "--commit-message needs a value": not args.values_by_option_name.get("--commit-message", "-").strip(),
        "a rebase keeps the commits' own messages, so it takes no --message": args.has_option("--rebase")
        and args.has_option("--message"),
        "--message is for one agent": args.has_option("--message")
        and (args.positionals[1:] or args.has_option("--passed")),
        f"--undo does not go with {extra}": args.has_option("--undo") and extra,
        "--undo takes back one merge at a time": args.has_option("--undo") and args.positionals[1:],
    }
    return next((message for message, applies in errors.items() if applies), None)


class _PlannedMerge(NamedTuple):
    agent: AgentView
    plan: plans.MergePlan
    options: plans.MergeOptions

    @property
    def can_start(self) -> bool:
        """Whether it would change anything, as far as its own plan shows."""
        has_effect = wording.has_work_to_merge(*self[1:]) or wording.will_remove_worktree(*self[1:])
        return has_effect and not wording.find_merge_blocker(self.plan, self.options)


class _MergeCommand:
    """One run of `sot-tui merge`."""

    def __init__(self, home: CommHome, caller: identity.SessionIdentity, args: options.ParsedArgs) -> None:
        self._home, self._caller, self._args = home, caller, args
        # Removed from the environment, so that the project's check and git's hooks do not inherit it.
        self._can_ask = bool(os.environ.pop(TERMINAL_VARIABLE, "")) or os.isatty(0)
        self._fleet = _read_agent_states_or_raise(home)
        self._relay = CommandOutputForwarder()
        self._context = MergeContext(
            home, self._list_running_agents_and_shells, self._stop_agent, self._relay.print_complete_lines,
            requester=_describe_requester(home, caller), on_stage=_report_waiting_for_other_merge,
        )  # fmt: skip

    def merge_agents(self) -> int:
        """Show the plan, ask once, and land the branches together. One that fails does not stop the others."""
        merges, code = self._plan_merges()
        ordered = order.order_plans([merge.plan for merge in merges])
        merges = [merges[position]._replace(plan=plan) for position, plan in ordered.items()]
        if self._args.has_option("--passed"):
            for merge in [merge for merge in merges if order.is_left_behind(merge.plan, list(ordered.values()))]:
                code = report_failure(
                    f"{_PREFIX} {merge.plan.source.branch}: {order.describe_missing_base(merge.plan)}"
                )
                merges.remove(merge)
        self._print_plans(merges)
        titles = [wording.format_merge_title(merge.plan, merge.options) for merge in merges if merge.can_start]
        if titles and not self._ask_user_to_confirm(join_names_with_limit(titles, 3, "; ")):
            raise RefusedError("Cancelled. Nothing was merged")
        tasks = [landing.MergeTask(plan, choices, len(plan.commit_subjects)) for _, plan, choices in merges]
        blockers = [wording.find_merge_blocker(merge.plan, merge.options) for merge in merges]
        with self._relay:
            if all(blockers):
                results = list(filter(None, blockers))
            elif self._args.has_option("--dry-run"):
                results = self._rehearse(tasks)
            else:
                results = landing.land_tasks(self._context, tasks)
        outcomes = list(zip(merges, results, strict=True))
        codes = [self._report_result(*outcome, name_branch=len(merges) > 1 or bool(code)) for outcome in outcomes]
        if self._args.has_option("--ask-agent") and not self._args.has_option("--dry-run"):
            self._send_back([(merge, result) for merge, result in outcomes if result.fix_prompt or result.follows])
        return max((code, *codes))

    def _plan_merges(self) -> tuple[list[_PlannedMerge], int]:
        """Plan each agent's merge, and deal with those that take a pull request. Return the exit code so far too."""
        found = [agent_lookup.resolve_agent(self._home, self._fleet, name) for name in self._args.positionals]
        passed = self._list_passed_agents() if self._args.has_option("--passed") else []
        agents = {agent_lookup.require_local_agent_folder(agent): agent for agent in (*found, *passed)}
        codes, planning = [0], []
        from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415  (slow to import)

        with ThreadPoolExecutor(plans.PLANNING_THREADS) as pool:
            for folder, agent in agents.items():
                if (code := self._run_pull_request_flow(agent, folder)) is None:
                    planning.append(pool.submit(self._plan_merge, agent, folder, commits=agent in passed))
                codes.append(code or 0)
        merges = []
        for planned in planning:
            try:
                merges.append(planned.result())
            except RefusedError as error:
                codes.append(report_failure(f"{_PREFIX} {error.message}"))
        return merges, max(codes)

    def _run_pull_request_flow(self, agent: AgentView, folder: str) -> int | None:
        """Return the exit code, or None if the branch is to be merged locally."""
        send_task = partial(send_task_to_agent, self._home, self._caller, agent)
        owner = pull_request.AgentBeingMerged(
            folder, agent.session, send_task, self._ask_user_to_confirm, self._caller.row
        )
        try:
            with self._relay:
                return pull_request.run_pull_request_flow_if_needed(self._context, owner, self._args)
        except RefusedError as error:
            return report_failure(f"{_PREFIX} {error.message}")

    def _list_passed_agents(self) -> list[AgentView]:
        common, now = git.find_common_git_folder(identity.get_working_folder()), self._home.clock.now()
        checks = filter(None, (get_current_check(agent, now) for agent in get_roster(self._fleet).listed))
        if count := sum(check.repository == common and not check.is_final for check in checks):
            print_stderr(f"{_PREFIX} left out {count} task{'s' * (count > 1)} whose check has not ended")
        if not (agents := list_passed_agents(self._fleet, common, now)):
            raise RefusedError("No work in this project is known to have passed. `sot-tui list --json` has the checks")
        return agents

    def undo_last_merge(self) -> int:
        folder, agent_folder = identity.get_working_folder(), ""
        for name in self._args.positionals:
            agent = agent_lookup.resolve_agent(self._home, self._fleet, name)
            agent_folder = os.path.realpath(agent_lookup.require_local_agent_folder(agent))
            folder = agent_folder if os.path.isdir(agent_folder) else locate_removed_worktree(agent_folder)[1] or folder
        plan = undo.plan_undo(self._home, folder, self._list_running_agents_and_shells())
        folders = tuple(f"{os.path.realpath(record.folder)}/" for record in plan.landing)
        if agent_folder and not f"{agent_folder}/".startswith(folders):
            raise RefusedError(f"The last merge was that of {plan.subject}, and only the last can be undone")
        engine, facts = find_engine_for_user(self._home, _UNDO_SECS), list[tuple[str, str]]()
        with suppress(RefusedError):  # the undo itself needs no engine
            request = {"command": "plan_merge_undo", "fields": {"folder": plan.repo.main.path}}
            facts = engine.send_request("tui.do", **request)["outcome"].get("facts", []) if engine else []
        resumes = RESUMES_LABEL in dict(facts)
        _print_plan(undo.format_undo_title(plan), facts if resumes else undo.describe_undo(plan))
        if plan.blocker:
            raise RefusedError(plan.blocker)
        if self._args.has_option("--dry-run"):
            return ExitCode.OK
        if not self._ask_user_to_confirm(undo.format_undo_title(plan)):
            raise RefusedError("Cancelled. Nothing was undone")
        if engine and resumes:
            text = engine.run_command("undo_merge", repository=plan.repo.main.path, commit=plan.record.new)["sentence"]
        elif (result := undo.execute_undo(self._context, plan)).ok:
            text = result.message
        else:
            raise RefusedError(result.message)
        print_result(sanitize_line(text))
        return ExitCode.OK

    def _plan_merge(self, agent: AgentView, folder: str, *, commits: bool) -> _PlannedMerge:
        args, clean = self._args, not self._args.has_option("--keep")
        present = occupants.list_agent_folders_and_activity(
            self._fleet, self._home.clock.now(), labels.get_display_names_by_key(self._fleet)
        )
        consent = RemovalConsent(teardown=git.read_output_or_empty(folder, "config", "sot-tui.teardown").strip())
        plan = plans.plan_merge(
            self._home, folder, present, args.values_by_option_name.get("--into", ""), clean=clean, consent=consent
        )
        if any(occupant.row == self._caller.row for occupant in plan.rows):
            reason = "this command runs in its terminal"
            plan = plan._replace(keep_reason=reason, keep_reason_if_committed=reason)
        subject, task = make_commit_subject(*labels.list_topics(agent)), read_task(self._home, os.environ, agent)
        suggested = ""
        if plan.uncommitted_files and (commits or args.has_option("--commit")):
            suggested = messages.add_task(messages.suggest_commit_subject(plan, subject), task)
        choices = plans.MergeOptions(
            method=next((name for name in plans.METHODS if args.has_option(f"--{name}")), plan.default_method),
            clean=clean,
            check=not args.has_option("--no-check"),
            message=args.values_by_option_name.get("--message", "").strip(),
            commit_message=args.values_by_option_name.get("--commit-message", suggested).strip(),
            hooks=not args.has_option("--no-verify"),
            subject=subject,
            task=task,
        )
        return _PlannedMerge(agent, plan, choices)

    def _print_plans(self, merges: list[_PlannedMerge]) -> None:
        for _, plan, choices in merges:
            _print_plan(wording.format_merge_title(plan, choices), wording.list_merge_plan_details(plan, choices))
        if merges[1:]:
            commits = any(merge.options.commit_message for merge in merges)
            by_folder = {merge.plan.source.path: merge.plan for merge in merges}
            _, first, choices = merges[0]
            is_checked = choices.check and any(plan.settings.check for plan in by_folder.values())
            check = describe_check(is_checked=is_checked, secs=passed_trees.read_duration(first))
            forecasts = order.forecast_landing(by_folder, commits_first=commits)
            summary = summarize_landing(forecasts, {key: plan.source.branch for key, plan in by_folder.items()}, check)
            _print_plan(f"Of these {len(merges)}:", [(f"{count:>10}", text) for count, text in summary])
        for folder in {merge.plan.common: merge.plan.source.path for merge in merges}.values():
            print_missing_settings(_PREFIX, folder)

    def _rehearse(self, tasks: list[landing.MergeTask]) -> list[MergeResult]:
        # Without one of these options, the user has not agreed to the project's commands, and may not have seen them.
        run_commands = self._args.has_option("--check", "--yes")
        results = landing.rehearse_tasks(self._context, tasks, run_commands=run_commands)

        def describe_success(plan: plans.MergePlan, choices: plans.MergeOptions) -> str:
            if not wording.has_work_to_merge(plan, choices):
                return "Dry run: nothing was changed"
            hooks_need_setup = bool(plan.settings.setup and plan.hooks_to_run(choices))
            untried = ["the check"] * bool(choices.check and plan.settings.check) + ["the hooks"] * hooks_need_setup
            rest = f", but {' and '.join(untried)} did not run (add --check)" if untried and not run_commands else ""
            return f"Dry run: {plan.source.branch} can be merged{rest}. Nothing was changed"

        return [
            result._replace(message=describe_success(task.plan, task.options)) if result.ok else result
            for task, result in zip(tasks, results, strict=True)
        ]

    def _report_result(self, merge: _PlannedMerge, result: MergeResult, *, name_branch: bool) -> int:
        if result.ok:
            print_result(sanitize_line(result.message))
            return ExitCode.OK
        branch = merge.plan.source.branch
        subject = f"{branch}: " if name_branch and not result.message.startswith(branch) else ""
        hints = ["--commit commits it"] * bool(
            merge.plan.uncommitted_files and not wording.has_work_to_merge(merge.plan, merge.options)
        )
        hints += ["--commit includes uncommitted files"] * (
            result.ran_without_files and not merge.options.commit_message
        )
        hints += ["--ask-agent asks the agent to deal with that"] * bool(
            result.fix_prompt and not self._args.has_option("--ask-agent")
        )
        hints += ["see git config sot-tui.copy, .setup and .check"] * (result.failure is MergeFailureReason.PROJECT)
        hint = f"; {', and '.join(hints)}" if hints else ""
        return report_failure(f"{_PREFIX} {subject}{result.message}{hint}")

    def _send_back(self, staying: list[tuple[_PlannedMerge, MergeResult]]) -> None:
        method = staying[0][0].options.method if staying else ""
        if staying[1:] and send_back_in_order(self._home, [(merge.agent, result) for merge, result in staying], method):
            return
        for merge, result in staying:
            try:
                if result.fix_prompt:
                    send_task_to_agent(self._home, self._caller, merge.agent, result.fix_prompt)
            except RefusedError as error:
                report_failure(f"{_PREFIX} {error.message}")

    def _ask_user_to_confirm(self, subject: str) -> bool:
        """Ask the user on the terminal whether to go ahead, even if stdout is a pipe, and return the answer.

        Returns True without asking if no terminal is behind stdin, or with `--yes` or `--dry-run`.
        """
        if self._args.has_option("--yes", "--dry-run") or not self._can_ask:
            return True
        if os.isatty(1):
            write_stdout("Go ahead? [y/N] ")
        else:
            try:
                with open(os.ttyname(0), "wb", buffering=0, opener=_open_tty_for_writing) as terminal:
                    terminal.write(f"{sanitize_line(subject)}. Go ahead? [y/N] ".encode("utf-8", "replace"))
            except OSError:  # after `su` the terminal belongs to another user, and over ssh there is none
                print_stderr(f"{subject}. Go ahead? [y/N]")
        return bool(user_input.parse_bool(os.fsdecode(os.read(0, 1024))))

    def _list_running_agents_and_shells(self) -> list[AgentOrShellInFolder]:
        fleet = _read_agent_states_or_raise(self._home)
        return occupants.list_agent_folders_and_activity(
            fleet, self._home.clock.now(), labels.get_display_names_by_key(fleet)
        )

    def _stop_agent(self, row: str) -> None:
        if isinstance(
            ended := despawning.despawn_agent(self._home, os.environ, self._caller, row),
            spawning.TerminalCommandFailure,
        ):
            raise RefusedError(ended.message)


def _open_tty_for_writing(path: str, _flags: int) -> int:
    return os.open(path, os.O_WRONLY | os.O_NOCTTY)


def _print_plan(title: str, facts: list[tuple[str, str]]) -> None:
    lines = (title, *(f"  {label:<10} {text}" for label, text in facts))
    write_stdout("".join(f"{sanitize_line(line, len(line) + 1)}\n" for line in lines))


def _report_waiting_for_other_merge(stage: MergeStage) -> None:
    if stage is MergeStage.WAITING:
        print_stderr(f"{_PREFIX} waiting for another merge in this repository")


def _describe_requester(home: CommHome, caller: identity.SessionIdentity) -> str:
    """Describe for the event log who ran this command: the user, or an agent and how it was identified."""
    pid = home.procs.pid()
    if reason := user_check.explain_why_caller_is_not_user(home, os.environ, pid):
        return f"{f'@{caller.name}' if caller.name else 'an agent or script'} (pid {pid}: {reason})"
    return f"the user (pid {pid})"


def _read_agent_states_or_raise(home: CommHome) -> Fleet:
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError(
            "The address book could not be read, so it is not known who is working. `sot-tui doctor` says why"
        )
    fleet = scan.read_agent_states(home, os.environ, config.load_config(os.environ, home.disk), snapshot)
    if any(error.duty == "rows" for error in fleet.faults):
        raise RefusedError(
            "The background service does not answer, so it is not known who is working. `sot-tui doctor` says why"
        )
    return fleet
