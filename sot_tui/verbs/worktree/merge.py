"""`sot-tui merge`: merge an agent's branch and clean up, like `M` in the dashboard.

It needs a daemon only to stop a running agent.
"""

from __future__ import annotations

import os

from sot_tui.base import config, options, typed_values
from sot_tui.base.errors import Exit, Refused, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm import registry
from sot_tui.comm.home import home_here
from sot_tui.fleet import look, occupants
from sot_tui.fleet.prompts import takes_prompts
from sot_tui.session import person, spawning
from sot_tui.verbs import send
from sot_tui.verbs.shared import agent_folder
from sot_tui.verbs.shared.command_output import Relay
from sot_tui.verbs.shared.console import answer, failed, misused, say, who_am_i
from sot_tui.wire.own_engine import NO_ENGINE, OwnEngine
from sot_tui.work.merge import plan as plans, steps, wording

if TYPE_CHECKING:
    from sot_tui.agents.occupant import Occupant
    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet
    from sot_tui.session.identity import Context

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
_SAYS = "sot-tui merge:"


def main(argv: list[str]) -> int:
    """Print the merge plan and run it. Exit codes: 0, 1 (not merged), 2 (usage)."""
    args = options.read(argv, USAGE)
    methods = [method for method in plans.METHODS if args.has(f"--{method}")]
    if args.wrong or len(args.words) != 1 or not typed_values.handle(args.words[0]):
        return misused(USAGE, f"{_SAYS} {args.wrong or 'name one agent'}")
    if methods[1:]:
        return misused(USAGE, f"{_SAYS} choose one of --merge, --squash and --pr")
    if args.values.get("--into") == "":
        return misused(USAGE, f"{_SAYS} --into needs a value")
    home = home_here()
    caller = who_am_i(home)
    try:
        return failed(f"{_SAYS} {caller.refusal}") if caller.refusal else _merge(home, caller, args, "".join(methods))
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")


def _merge(home: Home, caller: Context, args: options.Given, method: str) -> int:
    def everybody() -> list[Occupant]:
        return occupants.of(_fleet(home), home.clock.now(), {})

    def end(row: str) -> None:
        if isinstance(ended := spawning.despawn(home, os.environ, caller, row), spawning.Failed):
            raise Refused(ended.sentence)

    fleet = _fleet(home)
    agent = agent_folder.named(home, fleet, args.words[0])
    plan = plans.make(home, agent_folder.folder(fleet, agent), everybody(), args.values.get("--into", ""))
    if any(occupant.row == caller.row for occupant in plan.rows):
        plan = plan._replace(stays="this command runs in its terminal")
    method, message = method or plan.method, args.values.get("--message", "").strip()
    request = plans.Wish(method, not args.has("--keep"), not args.has("--no-check"), message)
    facts = (f"  {label:<10} {text}" for label, text in wording.lines(plan, request))
    say("".join(f"{visible(line, len(line) + 1)}\n" for line in (wording.title(plan, request), *facts)))
    obstacle = wording.obstacle(plan, request)
    if args.has("--dry-run"):
        return failed(f"{_SAYS} {obstacle}") if obstacle else Exit.OK
    if not (obstacle or args.has("--yes")) and (plan.subjects or wording.removes(plan, request)) and not _agreed():
        raise Refused("Cancelled. Nothing was merged")
    with Relay() as relay:
        result = steps.carry_out(steps.Asker(home, everybody, end, relay.heard), plan, request)
    if result.good:
        answer(visible(result.sentence))
        return Exit.OK
    hint = "; --ask-agent asks the agent to deal with that" if result.task and not args.has("--ask-agent") else ""
    code = failed(f"{_SAYS} {result.sentence}{hint}")
    if result.task and not hint and not (takes_prompts(fleet, agent) and _prompt(home, agent.handle, result.task)):
        _send(home, caller, agent.handle, result.task)
    return code


def _agreed() -> bool:
    if not (os.isatty(0) and os.isatty(1)):
        return True
    say("Go ahead? [y/N] ")
    return bool(typed_values.truth(os.fsdecode(os.read(0, 1024))))


def _prompt(home: Home, handle: str, task: str) -> bool:
    """Send the task as a prompt from the user. Return False if no engine runs or the caller is not the user."""
    engine = OwnEngine(home, os.environ)
    if not engine.endpoint or person.why_not(home, os.environ, home.procs.pid()):
        return False
    answer(visible(engine.do("send_prompt", to=handle, text=task)["sentence"]))
    return True


def _send(home: Home, caller: Context, handle: str, task: str) -> None:
    """Send the task as a message from this session, or from the user if it is unjoined or is the recipient."""
    if caller.name and caller.name != handle:
        send.deliver(f"@{handle}", task)
        return
    try:
        answer(visible(OwnEngine(home, os.environ).do("send", to=handle, text=task)["sentence"]))
    except Refused as refused:
        if refused.sentence.startswith(NO_ENGINE) or "not joined" in refused.sentence:
            raise Refused("The task has no sender. Open the dashboard, or run sot-tui join here") from refused
        raise


def _fleet(home: Home) -> Fleet:
    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        raise Refused("The registry could not be read, so it is not known who is working")
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), snapshot)
    if any(error.duty == "rows" for error in fleet.faults):
        raise Refused("The daemon does not answer, so it is not known who is working")
    return fleet
