"""Handlers of the usage limit commands: tell stopped agents to continue, or move an agent to another account."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.client import (
    ChangeAccount,
    CommandOutcome,
    ContinueStoppedAgents,
    EventTopic,
    HandOverPlan,
    HandOverWork,
    PlanHandOver,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.limits.continuing import UsageLimitHandler
from sot_tui.engine.limits.successors import HandOverService
from sot_tui.engine.terminals.services import TerminalServices

if TYPE_CHECKING:
    from sot_tui.engine.rows.row_manager import RowManager


@command_handler(ContinueStoppedAgents, log=EventTopic.ROW)
async def _continue_agents_after_usage_limit(context: CommandContext, command: ContinueStoppedAgents) -> CommandOutcome:
    return await context.get(UsageLimitHandler).continue_stopped_agents(_require_row_manager(context), command)


@command_handler(ChangeAccount, log=EventTopic.ROW)
async def _change_account(context: CommandContext, command: ChangeAccount) -> CommandOutcome:
    return await context.get(UsageLimitHandler).change_account(_require_row_manager(context), command)


@command_handler(PlanHandOver, rescan=False)
async def _plan_hand_over(context: CommandContext, command: PlanHandOver) -> HandOverPlan:
    try:
        return await context.get(HandOverService).plan(command.row, command.asker)
    except UnreadableError as error:
        return command.build_failure(error.message)


@command_handler(HandOverWork, log=EventTopic.ROW)
async def _hand_over_work(context: CommandContext, command: HandOverWork) -> CommandOutcome:
    try:
        return CommandOutcome(good=True, sentence=await context.get(HandOverService).request(command))
    except UnreadableError as error:
        return command.build_refusal(error.message)


def _require_row_manager(context: CommandContext) -> RowManager:
    if (rows := context.get(TerminalServices).rows) is None:
        raise RefusedError("The agents are not known yet; try again in a moment")
    return rows
