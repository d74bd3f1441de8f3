"""The part of `sot-tui merge` that opens, updates or merges a GitHub pull request, and cleans up afterwards.

Without a terminal the user cannot confirm, so a force push and a merge on GitHub each need an explicit option.
"""

from collections.abc import Callable
lazy from contextlib import AbstractContextManager

from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.worktree.confirming import Confirmation, list_landing_commands
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure, write_stdout
from sot_tui.git import checkout, project, runner
from sot_tui.git.pulls import description, plan as plans, steps, wording
from sot_tui.git.pulls.plan import PUSHING_STEPS, PullRequestStep
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.pulls.values import MERGED
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.git.merges.context import MergeContext

_PREFIX = "sot-tui merge:"
_METHODS = ("merge", "squash", "rebase")
_PULL_REQUEST_OPTIONS = ("--pr", "--draft", "--force-with-lease", "--on-github")


class AgentBeingMerged(Record):
    """The agent whose branch is being merged, with the means to send it a task and to ask the user to confirm."""

    folder: str
    session: Session | None
    send_task: Callable[[str], None]
    confirmation: Confirmation
    return_to_review: Callable[[], None]
    showing_as_landing: Callable[[], AbstractContextManager[None]]


def run_pull_request_flow_if_needed(context: MergeContext, agent: AgentBeingMerged, args: ParsedArgs) -> int | None:
    """Open, update, merge or clean up the branch's pull request, and return the exit code.

    Returns None if the caller should merge locally instead.
    """
    method = next((name for name in _METHODS if args.has_option(f"--{name}")), "")
    if not (args.has_option(*_PULL_REQUEST_OPTIONS) or _should_use_pull_request(context, agent.folder, args, method)):
        return None
    # A conversation may be private, so it is quoted only if the user reads the text before it is published.
    is_read_first = agent.confirmation.is_plan_read_first
    conversation = description.read_session_title_and_last_answer(agent.session if is_read_first else None)
    plan = plans.plan_pull_request(
        context.home, agent.folder, context.list_occupants(), args.values_by_option_name.get("--into", ""), conversation
    )
    if plan.step is PullRequestStep.CLEAN_UP and plan.blocker and method and not args.has_option("--on-github"):
        return None  # its work has been reverted, and may be merged again
    if args.has_option("--commit", "--commit-message") and plan.step is not PullRequestStep.CLEAN_UP:
        raise RefusedError("--commit is for local merges. Commit the files first, or use --ask-agent")
    if plan.pull and plan.step not in {*PUSHING_STEPS, PullRequestStep.CLEAN_UP} and not args.has_option("--on-github"):
        return _report_nothing_to_push(plan, agent, args)
    if plan.step in PUSHING_STEPS and args.has_option("--on-github"):
        raise RefusedError(f"{plan.checkout.branch} has commits that no pull request has. Push them with --pr first")
    return _confirm_and_take_step(context, plan, _build_pull_request_options(plan, args, method), agent, args)


def _confirm_and_take_step(
    context: MergeContext,
    plan: plans.PullRequestPlan,
    options: steps.PullRequestOptions,
    agent: AgentBeingMerged,
    args: ParsedArgs,
) -> int:
    _print_plan(plan, options)
    obstacle = plan.blocker
    if args.has_option("--dry-run"):
        return report_failure(f"{_PREFIX} {obstacle}") if obstacle else ExitCode.OK
    if plan.clearance.late_change:
        agent.return_to_review()
    # A confirmation agrees to a forced push too, since the plan has shown it.
    asks = agent.confirmation.will_ask and not obstacle
    commands = list_landing_commands(plan.checking, is_checked=options.check) if plan.checking else []
    if not obstacle and not agent.confirmation.confirm(wording.format_plan_title(plan), commands):
        raise RefusedError("Cancelled. Nothing was changed")
    with agent.showing_as_landing():
        result = steps.execute_pull_request_plan(
            context, plan, options.replace(allow_force=options.allow_force or asks), is_fresh=not asks
        )
    if result.ok:
        print_result(sanitize_line(result.message))
        return ExitCode.OK
    if not result.failure:  # a check's output has been shown already
        for line in result.output:
            print_stderr(sanitize_line(line))
    return _report_failure(result.message, result.fix_prompt, agent, args)


def _should_use_pull_request(context: MergeContext, folder: str, args: ParsedArgs, method: str) -> bool:
    """Return whether `sot-tui merge` should use a pull request even without `--pr`.

    It should if the branch's pull request is already merged. It also should if the project's merge method is `pr` and
    the branch has a pull request or commits to push.
    """
    try:
        source = checkout.find_checkout(folder)
    except SotError:
        return False  # the local merge explains why
    pull = PullRequestTracker(context.home).refresh_now(folder, source).pull
    if (
        pull
        and pull.state == MERGED
        and args.values_by_option_name.get("--into", pull.base) in {pull.base, source.base}
    ):
        return True
    if method or project.read_project_settings(folder).method != "pr":
        return False
    if args.has_option("--commit", "--commit-message"):
        return True
    target = args.values_by_option_name.get("--into") or source.base_ref
    if pull:
        return True
    commit_count = runner.read_git_or_empty(folder, "rev-list", "--count", f"{target}..HEAD", "--")
    return commit_count not in {"", "0"}


def _build_pull_request_options(plan: plans.PullRequestPlan, args: ParsedArgs, method: str) -> steps.PullRequestOptions:
    title, body = plan.text.title, plan.text.body
    message = args.values_by_option_name.get("--message", "").strip()
    if message:
        title, _, body = message.partition("\n")
        body = body.strip() or plan.template
    return steps.PullRequestOptions(
        title, body, draft=args.has_option("--draft"), method=method, clean=not args.has_option("--keep"),
        check=not args.has_option("--no-check"), hooks=not args.has_option("--no-verify"),
        allow_force=args.has_option("--force-with-lease"),
    )  # fmt: skip


def _print_plan(plan: plans.PullRequestPlan, options: steps.PullRequestOptions) -> None:
    details = wording.list_pull_request_plan_details(
        plan, check=options.check, clean=options.clean, hooks=options.hooks
    )
    if plan.step is PullRequestStep.OPEN and not plan.blocker:
        details.append(("Draft" if options.draft else "Title", options.title))
        details += [("Body" if index == 0 else "", line) for index, line in enumerate(options.body.splitlines())]
    if plan.step in {PullRequestStep.MERGE, PullRequestStep.AUTO_MERGE} and plan.merge_methods:
        details.append(("Method", options.method or plan.merge_methods[0]))
    lines = (wording.format_plan_title(plan), *(f"  {label:<10} {text}".rstrip() for label, text in details))
    write_stdout("".join(f"{sanitize_line(line, len(line) + 1)}\n" for line in lines))


def _report_nothing_to_push(plan: plans.PullRequestPlan, agent: AgentBeingMerged, args: ParsedArgs) -> int:
    for label, text in wording.list_pull_request_plan_details(plan.replace(removal=None)):
        print_result(sanitize_line(f"  {label:<10} {text}"))
    if plan.fix_prompt and args.has_option("--ask-agent"):
        return _report_failure(plan.blocker, plan.fix_prompt, agent, args)
    effect = "marks it as ready for review" if plan.step is PullRequestStep.MARK_READY else "merges it"
    print_result(sanitize_line(f"The pull request is up to date. {plan.blocker or f'--on-github {effect}'}"))
    return ExitCode.OK


def _report_failure(message: str, fix_prompt: str, agent: AgentBeingMerged, args: ParsedArgs) -> int:
    hint = "; --ask-agent asks the agent to deal with that" if fix_prompt and not args.has_option("--ask-agent") else ""
    code = report_failure(f"{_PREFIX} {message}{hint}")
    if fix_prompt and not hint:
        agent.send_task(fix_prompt)
    return code
