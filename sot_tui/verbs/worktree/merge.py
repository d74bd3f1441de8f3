"""`sot-tui merge`: what `M` does in the dashboard. It needs no daemon unless there is an agent to end."""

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
    """Show the plan and carry it out; the exit code is 0, 1 (not merged) or 2 (usage)."""
    given = options.read(argv, USAGE)
    methods = [one for one in plans.METHODS if given.has(f"--{one}")]
    if given.wrong or len(given.words) != 1 or not typed_values.handle(given.words[0]):
        return misused(USAGE, f"{_SAYS} {given.wrong or 'name one agent'}")
    if methods[1:]:
        return misused(USAGE, f"{_SAYS} choose one of --merge, --squash and --pr")
    if given.values.get("--into") == "":
        return misused(USAGE, f"{_SAYS} --into needs a value")
    home = home_here()
    here = who_am_i(home)
    try:
        return failed(f"{_SAYS} {here.refusal}") if here.refusal else _merge(home, here, given, "".join(methods))
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")


def _merge(home: Home, here: Context, given: options.Given, method: str) -> int:
    def everybody() -> list[Occupant]:
        return occupants.of(_fleet(home), home.clock.now(), {})

    def end(row: str) -> None:
        if isinstance(ended := spawning.despawn(home, os.environ, here, row), spawning.Failed):
            raise Refused(ended.sentence)

    fleet = _fleet(home)
    agent = agent_folder.named(home, fleet, given.words[0])
    plan = plans.make(home, agent_folder.folder(fleet, agent), everybody(), given.values.get("--into", ""))
    if any(one.row == here.row for one in plan.rows):
        plan = plan._replace(stays="this command runs in its terminal")
    method, message = method or plan.method, given.values.get("--message", "").strip()
    wish = plans.Wish(method, not given.has("--keep"), not given.has("--no-check"), message)
    facts = (f"  {label:<10} {text}" for label, text in wording.lines(plan, wish))
    say("".join(f"{visible(line, len(line) + 1)}\n" for line in (wording.title(plan, wish), *facts)))
    why = wording.obstacle(plan, wish)
    if given.has("--dry-run"):
        return failed(f"{_SAYS} {why}") if why else Exit.OK
    if not (why or given.has("--yes")) and (plan.subjects or wording.removes(plan, wish)) and not _agreed():
        raise Refused("Cancelled. Nothing was merged")
    with Relay() as relay:
        done = steps.carry_out(steps.Asker(home, everybody, end, relay.heard), plan, wish)
    if done.good:
        answer(visible(done.sentence))
        return Exit.OK
    hint = "; --ask-agent asks the agent to deal with that" if done.task and not given.has("--ask-agent") else ""
    code = failed(f"{_SAYS} {done.sentence}{hint}")
    if done.task and not hint and not (takes_prompts(fleet, agent) and _prompt(home, agent.handle, done.task)):
        _send(home, here, agent.handle, done.task)
    return code


def _agreed() -> bool:
    if not (os.isatty(0) and os.isatty(1)):
        return True
    say("Go ahead? [y/N] ")
    return bool(typed_values.truth(os.fsdecode(os.read(0, 1024))))


def _prompt(home: Home, handle: str, task: str) -> bool:
    """Give the task as the user's prompt. Return False if no engine runs or the caller is not the user."""
    engine = OwnEngine(home, os.environ)
    if not engine.endpoint or person.why_not(home, os.environ, home.procs.pid()):
        return False
    answer(visible(engine.do("send_prompt", to=handle, text=task)["sentence"]))
    return True


def _send(home: Home, here: Context, handle: str, task: str) -> None:
    """Send mail as this session, if it has joined and is another one; else as the person."""
    if here.name and here.name != handle:
        send.deliver(f"@{handle}", task)
        return
    try:
        answer(visible(OwnEngine(home, os.environ).do("send", to=handle, text=task)["sentence"]))
    except Refused as refused:
        if refused.sentence.startswith(NO_ENGINE) or "not joined" in refused.sentence:
            raise Refused("The task has no sender. Open the dashboard, or run sot-tui join here") from refused
        raise


def _fleet(home: Home) -> Fleet:
    book = registry.read(home)
    if isinstance(book, registry.Unread):
        raise Refused("The registry could not be read, so it is not known who is working")
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), book)
    if any(fault.duty == "rows" for fault in fleet.faults):
        raise Refused("The daemon does not answer, so it is not known who is working")
    return fleet
