"""Fetches an agent's question and sends the answer. No other screen code knows which command each source needs."""

from sot_tui.base.errors import SotError
from sot_tui.engine.client import (
    AnswerAgentRequest,
    AnswerDialog,
    CommandOutcome,
    ReadDialogInEnlargedTerminal,
    ReadTerminalDialog,
)
from sot_tui.fleet.values.states import State
from sot_tui.screens.answers.edits import make_relative
from sot_tui.screens.answers.questions import AgentQuestion, question_from_dialog
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState


async def fetch_question(
    machine_state: MachineState, line: AgentListEntry, shown: AgentQuestion | None, *, whole: bool
) -> AgentQuestion | CommandOutcome:
    """Return the question to answer, or the error to show. It is `shown`, unless that is missing or cut off.

    Reading the `whole` question may enlarge the agent's terminal. A refusal does not need that.
    """
    if shown and not (shown.is_cut and whole):
        return shown
    row = line.agent.row
    if row is None:
        return make_too_late_to_answer_outcome(line)
    dialog = await machine_state.client.run_command(
        ReadDialogInEnlargedTerminal(row.id) if whole else ReadTerminalDialog(row.id)
    )
    return (
        CommandOutcome(succeeded=False, message=f"{line.caption}: {dialog.error}")
        if dialog.error
        else question_from_dialog(dialog)
    )


def is_question_still_open(machine_state: MachineState, line: AgentListEntry, question: AgentQuestion) -> bool:
    """Return whether an agent's question is still unanswered and unchanged.

    If the question was read from the agent's terminal, this only checks that the agent is still blocked. The engine
    checks separately that the terminal still shows the same question.
    """
    fleet = machine_state.fleet
    current = machine_state.find_agent_list_entry(line.agent.id)
    if not question.is_from_screen:
        mailed = fleet.get_mail(fleet.operator).questions
        asked = current.agent.async_questions if current else ()
        return question.request in (*fleet.requests.values(), *mailed, *asked)
    return current is not None and current.state is State.BLOCKED


def make_too_late_to_answer_outcome(line: AgentListEntry) -> CommandOutcome:
    """Return the "Too late" error for an answer to a question that has been settled or has changed."""
    return CommandOutcome(
        succeeded=False, message=f"Too late: {line.caption}'s question was settled or changed. Nothing was sent"
    )


async def send_answer(
    machine_state: MachineState,
    line: AgentListEntry,
    question: AgentQuestion,
    keys: tuple[str, ...] = (),
    text: str = "",
) -> CommandOutcome:
    """Send the chosen keys or free text as the answer, unless the question has changed or closed.

    A reported request is answered by its id. A dialog is answered with keys, and its lines let the engine check that
    the terminal still shows the same one.
    """
    row = line.agent.row
    if not is_question_still_open(machine_state, line, question):
        return make_too_late_to_answer_outcome(line)
    try:
        if not question.is_from_screen:
            outcome = await machine_state.client.run_command(
                AnswerAgentRequest(question.request.id, tuple(map(int, keys)), text)
            )
        elif row:
            outcome = await machine_state.client.run_command(AnswerDialog(row.id, keys[0], question.request.lines))
        else:
            return make_too_late_to_answer_outcome(line)
    except SotError as error:
        return CommandOutcome(succeeded=False, message=error.message)
    message = outcome.format_with_name(line.caption, line.agent.mention)
    for path in question.request.paths:
        message = message.replace(path, make_relative(path, question.project))
    return CommandOutcome(outcome.succeeded, message)
