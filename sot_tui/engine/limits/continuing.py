"""Sends the prompt "continue" to agents that a usage limit, a reboot or a killed process has interrupted.

An agent gets this prompt at most once per interruption.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.engine.client import ChangeAccount, CommandOutcome, ContinueStoppedAgents, SendPrompt
from sot_tui.engine.limits import accounts
from sot_tui.engine.prompts import keyboard
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.rows.launch import DEFAULT_ACCOUNT
from sot_tui.engine.rows.row import TerminalRequestRefused
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import list_local_interrupted_agents, list_local_usage_limited_agents
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.fleet.agent_view import AgentView

CONTINUE_PROMPT = "continue"


class UsageLimitHandler:
    """Handles the user's commands for agents that hit a usage limit: tell them to continue, or switch their account."""

    def __init__(self, core: EngineCore) -> None:
        self._core, self._prompts, self._blocking = core, core.get(PromptDispatcher), core.pool.run
        self._continued: dict[str, float | None] = {}
        """For each agent that was told to continue, the time at which it had stopped."""

    async def continue_stopped_agents(self, rows: RowManager, command: ContinueStoppedAgents) -> CommandOutcome:
        """Send "continue" to the stopped agents that the command selects."""
        fleet, now = self._core.fleet, self._core.home.clock.now()
        due = {
            agent: agent.status(now).since
            for agent in (*list_local_usage_limited_agents(fleet, now), *list_local_interrupted_agents(fleet, now))
            if (command.early or agent.status(now).until <= now)
            and command.only in {"", agent.address, agent.id}
            and self._continued.get(agent.id, 0.0) != agent.status(now).since
            and not any(prompt.text == CONTINUE_PROMPT for prompt in agent.queue.prompts[:1])
        }
        if not due:
            return CommandOutcome(good=False, sentence="No agent is ready to continue")
        self._continued |= {agent.id: since for agent, since in due.items()}
        outcomes = await asyncio.gather(
            *(self._resume_and_send_continue_prompt(rows, agent, command.asker) for agent in due)
        )
        failures = []
        for agent, outcome in zip(due, outcomes, strict=True):
            if not outcome.good:
                self._continued.pop(agent.id, None)
                failures.append(f"{labels.display_name(fleet, agent)} ({outcome.sentence})")
        count = f"{len(due) - len(failures)} of " * bool(failures) + f"{len(due)} agent{'s' * (len(due) > 1)}"
        return CommandOutcome(
            not failures, f"Told {count} to continue" + f". Not told: {', '.join(failures)}" * bool(failures)
        )

    async def _resume_and_send_continue_prompt(
        self, rows: RowManager, agent: AgentView, caller_pid: int
    ) -> CommandOutcome:
        row = agent.row
        if row and agent.ended:
            resumed = await rows.restart_agent(row.id, caller_pid)
            if isinstance(resumed, TerminalRequestRefused):
                return CommandOutcome(good=False, sentence=resumed.sentence)
        elif row:
            await keyboard.close_usage_limit_dialog(rows, row.id)
        outcome = await self._prompts.send_prompt(SendPrompt(agent.id, CONTINUE_PROMPT), first=True)
        return CommandOutcome(outcome.good, outcome.reason)

    async def change_account(self, rows: RowManager, command: ChangeAccount) -> CommandOutcome:
        """Restart an agent under another account, and tell it to continue if a usage limit had stopped it."""
        core, row = self._core, rows.find_terminal(command.row)
        if row is None:
            return CommandOutcome(good=False, sentence="That agent is gone")
        if error := await self._blocking(
            partial(accounts.explain_account_change_refusal, row, command.account, core.environ)
        ):
            return CommandOutcome(good=False, sentence=error)
        agent = get_roster(core.fleet).find_in_terminal(row.id)
        was_limited = agent and agent.status(core.home.clock.now()).state is State.LIMITED
        account = "" if command.account == DEFAULT_ACCOUNT else command.account
        copy_conversation = partial(accounts.copy_conversation_to_account, core.home, row, command.account)
        if refused := await rows.change_account(row.id, account, command.asker, copy_conversation):
            return CommandOutcome(good=False, sentence=refused.sentence)
        if was_limited:
            outcome = await self._prompts.send_prompt(
                SendPrompt(make_terminal_agent_id(row.id), CONTINUE_PROMPT), first=True
            )
            if not outcome.good:
                return CommandOutcome(
                    good=False, sentence=f"Moved {row.label}, but did not continue it. {outcome.sentence}"
                )
        return CommandOutcome(good=True, sentence=f"Moved {row.label} to the account {command.account}")
