"""Has the user answer an agent's own first questions, such as whether to trust the project. We never answer them."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.engine.client import CommandOutcome, CreateRow, OpenShell, StopAgentTerminal
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.values import TRUST
from sot_tui.fleet.values import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.dialogs.full_screen_question import FullScreenQuestionScreen
from sot_tui.screens.requests import sending

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.engine.client import PlanTasks
    from sot_tui.screens.base_screen import BaseScreen

_POLLS, _POLL_SECS = 30, 1.0


async def ask_for_trust(screen: BaseScreen[Any], request: PlanTasks, project: str) -> str:
    """Run the agent in the project until it has asked. Return the id of a terminal if it must be answered there."""
    machine = screen.window_state
    start = CreateRow(
        "", project, request.agent, account=request.account, arguments=request.arguments or (), size=request.size
    )
    result, advice = await machine.client.run_command(start), "Answer its question"
    if not result.good:
        result, advice = await machine.client.run_command(OpenShell(project, request.size)), f"Run {request.agent} here"
    elif await _relay_questions(screen, request, make_terminal_agent_id(result.row)):
        await machine.client.run_command(StopAgentTerminal(result.row, remove=True))
        return ""
    if not result.good:
        machine.show_error(result.sentence)
        return ""
    await machine.wait_until_terminal_listed(result.row)
    machine.show_success(f"{advice}, then press {key_label_for('new_agent')}: your tasks are kept in the form")
    return make_terminal_agent_id(result.row)


async def _relay_questions(screen: BaseScreen[Any], request: PlanTasks, agent_id: str) -> bool:
    """Return whether the agent has no more to ask, or the user has declined or gone back."""
    machine = screen.window_state
    for _ in range(_POLLS):
        await asyncio.sleep(_POLL_SECS)
        line = machine.find_agent_list_entry(agent_id)
        if line is None or line.state is not State.BLOCKED:
            plan = await machine.client.run_command(replace(request, preview=True))
            if (line and line.agent.ended) or not screen.is_open or all(one.topic != TRUST for one in plan.warnings):
                return True
        elif not isinstance(question := await sending.fetch_question(machine, line, None, whole=True), CommandOutcome):
            if not (
                key := await screen.push_screen_and_await_result(FullScreenQuestionScreen(machine, line, question))
            ):
                return True
            if not (question.answer_for_key(key) and (await sending.send_answer(machine, line, question, (key,))).good):
                return False
    return False
