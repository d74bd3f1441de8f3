"""Sends the user's answer to an agent, and reports the result using the agent's name in the list."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.engine.client import AnswerAgentRequest, AnswerDialog, CommandOutcome
from sot_tui.fleet.values import State
from sot_tui.screens.requests.edits import make_relative

if TYPE_CHECKING:
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.requests.questions import AgentQuestion
    from sot_tui.screens.window_state import WindowState


def is_question_still_open(window_state: WindowState, line: AgentListEntry, question: AgentQuestion) -> bool:
    """Return whether an agent's question is still unanswered and unchanged.

    If the question was read from the agent's terminal, this only checks that the agent is still blocked. The engine
    checks separately that the terminal still shows the same question.
    """
    fleet = window_state.fleet
    if question.request:
        return question.request in (*fleet.requests.values(), *fleet.get_mail(fleet.operator).questions)
    current = window_state.find_agent_list_entry(line.agent.id)
    return current is not None and current.state is State.BLOCKED


def make_too_late_to_answer_outcome(line: AgentListEntry) -> CommandOutcome:
    """Return the "Too late" error for an answer to a question that has been settled or has changed."""
    return CommandOutcome(
        good=False, sentence=f"Too late: {line.name}'s question was settled or changed. Nothing was sent"
    )


async def send_answer(
    window_state: WindowState, line: AgentListEntry, question: AgentQuestion, keys: tuple[str, ...] = (), text: str = ""
) -> CommandOutcome:
    """Send the chosen keys or free text as the answer, unless the question has changed or closed."""
    row = line.agent.row
    if not is_question_still_open(window_state, line, question):
        return make_too_late_to_answer_outcome(line)
    try:
        if question.request:
            outcome = await window_state.client.run_command(
                AnswerAgentRequest(question.request.id, tuple(map(int, keys)), text)
            )
        elif row and question.dialog:
            outcome = await window_state.client.run_command(AnswerDialog(row.id, keys[0], question.dialog.lines))
        else:
            return make_too_late_to_answer_outcome(line)
    except SotError as error:
        return CommandOutcome(good=False, sentence=error.message)
    message = outcome.format_with_name(line.name, line.agent.mention, row.label if row else "")
    for path in question.request.paths if question.request else ():
        message = message.replace(path, make_relative(path, question.project))
    return CommandOutcome(outcome.good, message)
