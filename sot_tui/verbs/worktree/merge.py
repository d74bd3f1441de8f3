"""`sot-tui merge`: merge an agent's branch and clean up, like `M` in the dashboard.

It needs a daemon only to stop a running agent.
"""

from __future__ import annotations

import os

from sot_tui.base import config, options, user_input
from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize
from sot_tui.comm import registry
from sot_tui.comm.home import current_home
from sot_tui.fleet import occupants, scan
from sot_tui.fleet.prompts import accepts_prompts
from sot_tui.session import spawning, user_check
from sot_tui.verbs import send
from sot_tui.verbs.shared import agent_lookup
from sot_tui.verbs.shared.command_output import CommandOutputForwarder
from sot_tui.verbs.shared.console import identify_caller, print_result, report_failure, report_usage_error, write_stdout
from sot_tui.verbs.worktree import pull_request
from sot_tui.wire.local_engine import NO_ENGINE, LocalEngineClient
from sot_tui.work.merge import plan as plans, steps, wording

if TYPE_CHECKING:
    from sot_tui.agents.occupant import FolderOccupant
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.values import Fleet
    from sot_tui.session.identity import SessionIdentity

USAGE = """\
Examples:
  sot-tui merge @api-wt-login-box              merge its branch into its base, then clean up
  sot-tui merge @api-wt-login-box --dry-run    only show what would happen
  sot-tui merge @api-wt-login-box --squash     merge it as one commit

Usage: sot-tui merge @HANDLE [--merge | --squash | --pr] [--into BRANCH] [--message TEXT]
                     [--keep] [--no-check] [--ask-agent] [--dry-run] [--yes]

  --pr           push the branch and open a pull request with gh
  --into         merge into this branch instead of the base
  --keep         keep the agent, its worktree and its branch
  --no-check     skip the command in `git config sot-tui.check`
  --ask-agent    send a conflict, a failed check or uncommitted work back to the agent as your prompt
  --yes          do not ask first (it asks only in a terminal)

The exit code is 1 if it could not be merged. Nothing is forced, and uncommitted work is never removed.
Only worktrees that sot-tui created are cleaned up; remove others with git worktree remove.
--ask-agent needs an open dashboard or sotd. Without either, a shell that has joined sends a message.
Run by an agent, it always sends a message from that agent.
"""
_PREFIX = "sot-tui merge:"


def main(argv: list[str]) -> int:
    """Print the merge plan and run it. Exit codes: 0, 1 (not merged), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    methods = [method for method in plans.METHODS if args.has(f"--{method}")]
    if args.error or len(args.positionals) != 1 or not user_input.parse_handle(args.positionals[0]):
        return report_usage_error(USAGE, f"{_PREFIX} {args.error or 'name one agent'}")
    if methods[1:]:
        return report_usage_error(USAGE, f"{_PREFIX} choose one of --merge, --squash and --pr")
    if args.values.get("--into") == "":
        return report_usage_error(USAGE, f"{_PREFIX} --into needs a value")
    home = current_home()
    caller = identify_caller(home)
    try:
        return (
            report_failure(f"{_PREFIX} {caller.refusal}")
            if caller.refusal
            else _plan_and_merge(home, caller, args, "".join(methods))
        )
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")


def _plan_and_merge(home: CommHome, caller: SessionIdentity, args: options.ParsedArgs, method: str) -> int:
    def everybody() -> list[FolderOccupant]:
        return occupants.list_occupants(_read_agents_or_raise(home), home.clock.now(), {})

    def end(row: str) -> None:
        if isinstance(ended := spawning.despawn(home, os.environ, caller, row), spawning.RowCommandFailure):
            raise RefusedError(ended.message)

    fleet = _read_agents_or_raise(home)
    agent = agent_lookup.resolve_agent(home, fleet, args.positionals[0])
    folder = agent_lookup.local_folder(fleet, agent)

    def ask_agent(task: str) -> None:
        if not (accepts_prompts(fleet, agent) and _send_task_as_prompt(home, agent.handle, task)):
            _send_task_as_message(home, caller, agent.handle, task)

    with CommandOutputForwarder() as relay:
        context = steps.MergeContext(home, everybody, end, relay.feed)
        if (code := pull_request.run_if_pull_request(context, folder, args, ask_agent)) is not None:
            return code
    plan = plans.plan_merge(home, folder, everybody(), args.values.get("--into", ""))
    if any(occupant.row == caller.row for occupant in plan.rows):
        plan = plan._replace(keep_reason="this command runs in its terminal")
    method, message = method or plan.default_method, args.values.get("--message", "").strip()
    request = plans.MergeOptions(method, not args.has("--keep"), not args.has("--no-check"), message)
    facts = (f"  {label:<10} {text}" for label, text in wording.describe_plan(plan, request))
    write_stdout(
        "".join(f"{sanitize(line, len(line) + 1)}\n" for line in (wording.format_title(plan, request), *facts))
    )
    obstacle = wording.merge_blocked_reason(plan, request)
    if args.has("--dry-run"):
        return report_failure(f"{_PREFIX} {obstacle}") if obstacle else ExitCode.OK
    if (
        not (obstacle or args.has("--yes"))
        and (plan.subjects or wording.will_remove_worktree(plan, request))
        and not _confirm_merge()
    ):
        raise RefusedError("Cancelled. Nothing was merged")
    with CommandOutputForwarder() as relay:
        result = steps.execute_plan(steps.MergeContext(home, everybody, end, relay.feed), plan, request)
    if result.ok:
        print_result(sanitize(result.message))
        return ExitCode.OK
    hint = "; --ask-agent asks the agent to deal with that" if result.fix_prompt and not args.has("--ask-agent") else ""
    code = report_failure(f"{_PREFIX} {result.message}{hint}")
    if result.fix_prompt and not hint:
        ask_agent(result.fix_prompt)
    return code


def _confirm_merge() -> bool:
    if not (os.isatty(0) and os.isatty(1)):
        return True
    write_stdout("Go ahead? [y/N] ")
    return bool(user_input.parse_bool(os.fsdecode(os.read(0, 1024))))


def _send_task_as_prompt(home: CommHome, handle: str, task: str) -> bool:
    """Send the task as a prompt from the user. Return False if no engine runs or the caller is not the user."""
    engine = LocalEngineClient(home, os.environ)
    if not engine.endpoint or user_check.user_refusal_reason(home, os.environ, home.procs.pid()):
        return False
    print_result(sanitize(engine.run_command("send_prompt", to=handle, text=task)["sentence"]))
    return True


def _send_task_as_message(home: CommHome, caller: SessionIdentity, handle: str, task: str) -> None:
    """Send the agent its task as a message.

    The sender is this session, or the user if this session is not registered or is itself the recipient.
    """
    if caller.name and caller.name != handle:
        send.send_message(f"@{handle}", task)
        return
    try:
        print_result(
            sanitize(LocalEngineClient(home, os.environ).run_command("send", to=handle, text=task)["sentence"])
        )
    except RefusedError as refused:
        if refused.message.startswith(NO_ENGINE) or "not joined" in refused.message:
            raise RefusedError("The task has no sender. Open the dashboard, or run sot-tui join here") from refused
        raise


def _read_agents_or_raise(home: CommHome) -> Fleet:
    snapshot = registry.read(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError("The registry could not be read, so it is not known who is working")
    fleet = scan.read_agent_states(home, os.environ, config.load_config(os.environ, home.disk), snapshot)
    if any(error.duty == "rows" for error in fleet.faults):
        raise RefusedError("The daemon does not answer, so it is not known who is working")
    return fleet
