"""Stops a turn, continues agents that were stopped, or moves them to another account."""

from sot_tui.agents import catalog
from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import ChangeAccount, ContinueStoppedAgents, InterruptTurn, ListFolders, PlanHandOver
from sot_tui.fleet import usage
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import (
    list_agents_at_same_usage_limit,
    list_local_interrupted_agents,
    list_local_logged_out_agents,
    list_local_usage_limited_agents,
)
from sot_tui.fleet.values.states import State
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.hand_over import HandOverDialog, Target
from sot_tui.screens.list import wording
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


async def interrupt_agent(screen: BaseScreen[None], line: AgentListEntry) -> None:
    machine_state = screen.machine_state.dashboard.get_machine(line)
    await machine_state.run_and_report_about(line, InterruptTurn(line.agent.id))


async def continue_stopped_agents(screen: BaseScreen[None], line: AgentListEntry | None, identity: str) -> None:
    """Tell agents that were interrupted, or stopped by a usage limit or an expired login, to continue.

    If the selected agent was interrupted or met a passing error, only it is told. Otherwise all agents that can
    continue are told. That needs confirmation if any was interrupted. Before a limit resets, the user chooses who
    continues then.
    """
    machine_state = screen.machine_state.dashboard.get_machine(line)
    now = machine_state.now()
    limited = list_local_usage_limited_agents(machine_state.fleet, now)
    logged_out = list_local_logged_out_agents(machine_state.fleet, now)
    only = machine_state.resolve_key(identity)[1]
    has_failed = line and line.state is State.ERROR and line.agent.status(now).is_temporary_stop
    if line and (has_failed or wording.was_agent_turn_interrupted(machine_state.fleet, line, now)):
        await machine_state.run_and_report(ContinueStoppedAgents(only=only), f"Told {line.caption} to continue")
    elif interrupted := list_local_interrupted_agents(machine_state.fleet, now):
        ready = [agent for agent in limited if agent.status(now).until <= now]
        groups = (("Interrupted", interrupted), ("Limit reset", ready), ("Were logged out", logged_out))
        names = tuple(
            (label, machine_state.format_agent_names(agent.id for agent in group)) for label, group in groups if group
        )
        question = f"Continue {pluralize(len(interrupted) + len(ready) + len(logged_out), 'agent')}?"
        if await screen.push_screen_and_await_result(ConfirmDialog(machine_state, question, names, "Continue")):
            await machine_state.run_and_report(ContinueStoppedAgents())
    elif limited and not logged_out and all(agent.status(now).until > now for agent in limited):
        await _continue_before_reset(screen, machine_state, line, limited)
    else:
        await machine_state.run_and_report(ContinueStoppedAgents())


async def _continue_before_reset(
    screen: BaseScreen[None], machine_state: MachineState, line: AgentListEntry | None, limited: list[AgentView]
) -> None:
    """Offer to continue at the reset. Once that is arranged, offer to try now."""
    now = machine_state.now()
    reset_times = dict.fromkeys(usage.format_local_time(agent.status(now).until, now) for agent in limited)
    resets = ("Resets", ", ".join(reset_times))
    unplanned = [agent.id for agent in limited if not agent.queue.continuation]
    if unplanned:
        # If the selected agent is one of several, the second button arranges it for that agent alone. Otherwise the
        # second button tries at once.
        only = line.agent.id if line and len(unplanned) > 1 and line.agent.id in unplanned else ""
        facts = (resets, ("Stopped", machine_state.format_agent_names(unplanned)))
        verbs = (f"All {len(unplanned)}", "Only this") if only else ("Continue", "Try now")
        dialog = ConfirmDialog(machine_state, "Continue when the limit resets?", facts, *verbs, focus_confirm=True)
        choice = await screen.push_screen_and_await_result(dialog)
        if not choice:
            return
        if choice == 1:
            command = ContinueStoppedAgents(at_reset=True)
        elif only:
            command = ContinueStoppedAgents(only=only, at_reset=True)
        else:
            command = ContinueStoppedAgents(early=True)
        await machine_state.run_and_report(command)
        return
    facts = (resets, ("Stopped", pluralize(len(limited), "agent")))
    dialog = ConfirmDialog(machine_state, "The limit has not reset yet. Try anyway?", facts, "Continue")
    if await screen.push_screen_and_await_result(dialog):
        await machine_state.run_and_report(ContinueStoppedAgents(early=True))


async def change_agent_account(screen: BaseScreen[None], line: AgentListEntry, identity: str) -> None:
    """Offer other accounts, other agents and a fresh conversation for an agent's work."""
    machine = screen.machine_state.dashboard.get_machine(line)
    plan = await machine.client.run_command(PlanHandOver(line.agent.row.id if line.agent.row else ""))
    has_accounts = catalog.get_agent_definition(line.agent.kind).accounts
    listed = (await machine.client.run_command(ListFolders(""))).accounts if has_accounts else ()
    accounts = listed if len(listed) > 1 and line.agent.workspace_id not in machine.fleet.hand_overs else ()

    async def choose() -> None:
        target = await screen.push_screen_and_await_result(HandOverDialog(machine, line, plan, accounts))
        if target:
            await _move_agents_to_account(screen, line, identity, target)

    if accounts or plan.successors:  # use a second worker, because keys wait for this one and a move is slow
        screen.start_worker(choose)
    else:
        machine.show_error(plan.error or "No agent is installed that could take over")


async def _move_agents_to_account(
    screen: BaseScreen[None], line: AgentListEntry, identity: str, target: Target
) -> None:
    """Move an agent to another account, alone or with all agents stopped by the same usage limit."""
    machine_state = screen.machine_state.dashboard.get_machine(line)
    line = machine_state.find_agent_list_entry(identity) or line  # a session may have joined in its terminal meanwhile
    agents = (line.agent, *list_agents_at_same_usage_limit(machine_state.fleet, line.agent, machine_state.now()))
    rows = [agent.row.id for agent in agents if agent.row]
    # Each is checked when its turn comes: one that has continued meanwhile must not be stopped.
    due = (
        key for key in rows if key == rows[0] or (target.moves_all and _is_stopped_by_usage_limit(machine_state, key))
    )
    for count, key in enumerate(due, 1):
        outcome = await machine_state.client.run_command(ChangeAccount(key, target.account))
        moved = f"{count} agents" if count > 1 else line.caption
        machine_state.show_success_or_error(outcome, f"Moved {moved} to the account {target.account}")
        if not outcome.succeeded:
            break


def _is_stopped_by_usage_limit(machine_state: MachineState, row: str) -> bool:
    agent = get_roster(machine_state.fleet).find_in_terminal(row)
    return agent is not None and agent.status(machine_state.now()).state is State.LIMITED
