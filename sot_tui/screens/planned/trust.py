"""Has the user answer an agent's own first questions, such as whether to trust the project. We never answer them."""

import asyncio
from typing import Any

from sot_tui.engine.client import CommandOutcome, CreateRow, ListFolders, OpenShell, PlanTasks, StopAgentTerminal
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.planned.warnings.agents import TRUST
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers import sending
from sot_tui.screens.dialogs.full_screen_question import FullScreenQuestionScreen
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState

_POLLS = 30
_POLL_SECS = 1.0


async def ask_for_trust(screen: BaseScreen[Any], request: PlanTasks, project: str, agent: str = "") -> str:
    """Start an agent in the project so that the user can answer its first questions, and then remove it.

    If a question cannot be answered here, or the agent does not start, a terminal is left open for the user and its id
    is returned. Otherwise the result is "".
    """
    machine = _find_machine(screen, request)
    start = CreateRow("", project, agent or request.agent, size=request.size)
    if start.agent == request.agent:
        start = start.replace(account=request.account, arguments=request.arguments or ())
    else:  # an agent that takes only some tasks must not become the default
        remembered = await machine.client.run_command(ListFolders(project))
        start = start.replace(arguments=dict(remembered.arguments).get(start.agent, ()), is_remembered=False)
    result = await machine.client.run_command(start)
    advice = "Answer its question"
    if not result.succeeded:
        result = await machine.client.run_command(OpenShell(project, request.size))
        advice = f"Run {start.agent} here"
    elif await _relay_questions(screen, request, start.agent, make_terminal_agent_id(result.row)):
        await machine.client.run_command(StopAgentTerminal(result.row, remove=True))
        return ""
    if not result.succeeded:
        machine.show_error(result.message)
        return ""
    machine.show_success(f"{advice}, then press {key_label_for('new_agent')}: your tasks are kept in the form")
    terminal = make_terminal_agent_id(result.row)
    return prefix_key_with_machine(request.machine, terminal)


def _find_machine(screen: BaseScreen[Any], request: PlanTasks) -> MachineState:
    return screen.dashboard.machines[request.machine] if request.machine else screen.machine_state


async def _relay_questions(screen: BaseScreen[Any], request: PlanTasks, agent: str, agent_id: str) -> bool:
    """Show each of the agent's questions to the user, and send the answer.

    Returns True if the terminal is no longer needed: the project is trusted, the agent has ended, or the user has gone
    back. Returns False if the user must go on in that terminal, because an answer failed or the polls ran out.
    """
    machine = _find_machine(screen, request)
    for _ in range(_POLLS):
        await asyncio.sleep(_POLL_SECS)
        line = machine.find_agent_list_entry(agent_id)
        if line is None or line.state is not State.BLOCKED:
            plan = await screen.machine_state.client.run_command(request.replace(preview=True))
            is_trusted = not any(TRUST.covers(warning) and warning.agent in {"", agent} for warning in plan.warnings)
            if (line and line.agent.end_reason) or not screen.is_open or is_trusted:
                return True
            continue
        question = await sending.fetch_question(machine, line, None, whole=True)
        if isinstance(question, CommandOutcome):
            continue
        key = await screen.push_screen_and_await_result(FullScreenQuestionScreen(machine, line, question))
        if not key:
            return True
        if not question.answer_for_key(key):
            return False
        outcome = await sending.send_answer(machine, line, question, (key,))
        if not outcome.succeeded:
            return False
    return False
