"""`sot-tui accept`: accept a task's work, as the user last saw it."""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.program import shell_quote
from sot_tui.cli.commands.tasks.decisions import DecisionCommand, send_decision
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.status.attention import find_proposal
from sot_tui.git import changes
from sot_tui.git.reviews.store import ReviewStore
lazy from sot_tui.client.local_engine import LocalEngineClient
lazy from sot_tui.command_types.lifecycle import AcceptTask
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet

USAGE = """\
Examples:
  sot-tui accept shop/tax           accept the work that `sot-tui show shop/tax` has shown you
  sot-tui accept tax docs           accept several tasks
  sot-tui accept shop/tax --undo    take that back

Usage: sot-tui accept @AGENT... [--undo]

It merges nothing. `sot-tui merge --accepted` then lands exactly the files that you accepted.
It refuses if the files have changed since you last saw them, with `sot-tui show` or in the dashboard's review.
Only you can accept: agents, and shells started from the dashboard, cannot.
"""
_NEXT_STEP = "To land all accepted work in the project: sot-tui merge --accepted"


def main(argv: list[str]) -> int:
    return DecisionCommand("accept", USAGE, Phase.ACCEPTED, _accept, _NEXT_STEP).run(argv)


def _accept(engine: LocalEngineClient, fleet: Fleet, line: AgentListEntry) -> str:
    name = shell_quote(line.name)
    task = line.task_status
    if find_proposal(fleet, line.agent) and not line.has_result:
        raise RefusedError(f"{line.name} proposes a list. To read it and decide: sot-tui plan @{name}")
    if task is None:
        raise RefusedError(f"{line.name} has no work to accept")
    if not line.has_result or task.phase is Phase.LANDED:
        raise RefusedError(f"{line.name} cannot be accepted: {task.reason}")
    snapshot = changes.read_git_snapshot(line.folder)
    if not snapshot.tree:
        raise RefusedError(f"git cannot read the files of {line.name} in {line.folder}")
    seen = ReviewStore(os.environ, line.folder).load_last_reviewed_version()
    if seen.tree != snapshot.tree:
        problem = "its files have changed since you saw them" if seen.tree else "you have not seen its work"
        raise RefusedError(f"{line.name} is not accepted: {problem}. To read it: sot-tui show {name}")
    send_decision(engine, AcceptTask(line.agent.id, snapshot.require_version()), line)
    if task.is_blocked:
        return f"Accepted {line.name}, but it cannot land: {task.reason}"
    if not snapshot.to_git_status_summary().can_merge:
        return f"Accepted {line.name}, which has nothing to merge"
    doubt = f", although it {task.cause.value}" if task.phase is Phase.NEEDS_YOU else ""
    return f"Accepted {line.name}{doubt}. To land it: sot-tui merge {name}"
