"""`sot-tui setup`: set up the agents in the user's other terminals, after one preview and one confirmation."""

from __future__ import annotations

import os

from sot_tui.base import options, program, typed_values
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import home_here
from sot_tui.hooks import install_targets
from sot_tui.notify import settings as push_settings
from sot_tui.setup import other_terminals
from sot_tui.verbs.shared.console import answer, failed, misused, say, tell

if TYPE_CHECKING:
    from sot_tui.setup.other_terminals import Plan, Result

USAGE = """\
Examples:
  sot-tui setup              preview, confirm, and set up the agents in your other terminals
  sot-tui setup --dry-run    only preview
  sot-tui setup --remove     take it all out again

Usage: sot-tui setup [--remove] [--yes | --dry-run]

  --remove    remove what setup and hooks install added
  --yes       do not ask; required without a terminal
  --dry-run   show what would change, and change nothing

Agents that you start from sot-tui need none of this. For the others it adds hooks and skills to every agent and account
on this machine, a plugin and a status line to Claude Code, sandbox rules to Codex, and the comm-*.sh scripts.
A settings file is backed up as *.bak before it is changed. Run it again after an upgrade. To install only some of it,
see sot-tui hooks.

Exits with 1 if you decline, or if an agent's files could not be read or changed.
"""


def main(argv: list[str]) -> int:
    """Preview, confirm and apply the setup. Exit with 1 if declined or anything failed, and 2 on a usage error."""
    args = options.read(argv, USAGE)
    if args.stray or (args.has("--yes") and args.has("--dry-run")):
        return misused(USAGE, f"sot-tui setup: {args.stray or 'give --yes or --dry-run, not both'}")
    home, removes = home_here(), args.has("--remove")
    if not removes:
        program.refuse_cache(os.environ)
        if not install_targets.present(os.environ):
            return failed("sot-tui setup: no agent has settings on this machine yet; run one once, then try again")
    notify = not removes and push_settings.target(home, os.environ) is not None
    plan = other_terminals.plan(home, os.environ, remove=removes, notify=notify)
    say(_preview(plan))
    tell(*plan.problems)
    if plan.is_empty or args.has("--dry-run"):
        return Exit.FAILED if plan.problems else Exit.OK
    if not args.has("--yes"):
        if not (os.isatty(0) and os.isatty(1)):
            return failed("sot-tui setup: nothing was changed; add --yes to go ahead without a terminal")
        say("Go ahead? [y/N] ")
        if not typed_values.truth(os.fsdecode(os.read(0, 1024))):
            return failed("Nothing was changed.")
    result = other_terminals.apply(home, os.environ, plan)
    _report(plan, result)
    return Exit.FAILED if plan.problems or result.problems else Exit.OK


def _preview(plan: Plan) -> str:
    lines = [] if plan.is_empty else ["This removes:" if plan.removes else "This adds or updates:"]
    for change in plan.changes:
        lines.append(f"{change.title}, in {change.target.folder}")
        lines += [f"  {part.label}" if plan.removes else f"  {part.label:<15}{part.value}" for part in change.parts]
    if plan.scripts:
        lines.append(f"comm-poll.sh and the other scripts, in {plan.scripts}")
    if plan.is_empty and not plan.problems:
        lines.append("There is nothing to remove." if plan.removes else "Your other terminals are already set up.")
    return "".join(f"{line}\n" for line in (*lines, *(f"Note: {note}" for note in plan.notes)))


def _report(plan: Plan, result: Result) -> None:
    tell(*result.problems)
    if result.done:
        names = ", ".join(change.title for change in result.done)
        answer(f"Removed from {names}." if plan.removes else f"Set up {names}. Restart the agents that are running.")
    elif not result.problems:
        answer("Done.")
    for line in (*(f"Backup: {path}" for path in result.backups), *result.next_steps):
        answer(line)
    if result.done and not plan.removes:
        answer(f"To undo it: {program.as_typed('sot-tui setup --remove', os.environ)}")
