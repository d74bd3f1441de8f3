"""`sot-tui reject`: reject a task's work, or decline the list that an agent proposes."""

from sot_tui.base.errors import RefusedError
from sot_tui.base.program import shell_quote
from sot_tui.cli.commands.tasks.decisions import DecisionCommand, send_decision
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.status.attention import find_proposal
lazy from sot_tui.client.local_engine import LocalEngineClient
lazy from sot_tui.command_types.lifecycle import RejectTask
lazy from sot_tui.command_types.planned import DeclineProposal
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet

USAGE = """\
Examples:
  sot-tui reject shop/tax           its work will not land
  sot-tui reject shop/tax --undo    take that back
  sot-tui reject @shop              decline the list that this agent proposes

Usage: sot-tui reject @AGENT... [--undo]

It deletes nothing. An agent that is still at work is stopped. To have the work changed instead, use `sot-tui prompt`.
Only you can reject: agents, and shells started from the dashboard, cannot.
"""


def main(argv: list[str]) -> int:
    return DecisionCommand("reject", USAGE, Phase.REJECTED, _reject).run(argv)


def _reject(engine: LocalEngineClient, fleet: Fleet, line: AgentListEntry) -> str:
    name = shell_quote(line.name)
    proposal = find_proposal(fleet, line.agent)
    if proposal:
        engine.run(DeclineProposal(proposal.id))
        return f"Declined the list that {line.name} proposed"
    if line.agent.planned_task:
        raise RefusedError(f"{line.name} has not started. To cancel it: sot-tui despawn {name}")
    if line.task_status is None:
        raise RefusedError(f"{line.name} has no work to reject. To end it: sot-tui despawn {name}")
    send_decision(engine, RejectTask(line.agent.id), line)
    return f"Rejected {line.name}. Nothing is deleted. To take that back: sot-tui reject {name} --undo"
