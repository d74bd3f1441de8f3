"""The list's actions that reply to agents. The reply key (`r`) opens a prompt, an answer or a message."""

from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.prompts.recipients import find_recipient_entry, get_prompt_draft
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.list.answering import QuestionAnswerer
lazy from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.mail import compose
lazy from sot_tui.screens.mail.compose import ComposeScreen
lazy from sot_tui.screens.mail.drafts import Draft
lazy from sot_tui.screens.prompts.bar import PromptBoxWithQueueSummary
lazy from sot_tui.screens.window_state import MachineState


class ReplyActions(ActionGroup):
    """Runs the answer keys and the reply key for the marked agents or, if none are marked, the selected one."""

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        terminal: TerminalFocusController,
        answerer: QuestionAnswerer,
        prompt_bar: PromptBoxWithQueueSummary,
    ) -> None:
        super().__init__(screen)
        self._selection = selection
        self._terminal = terminal
        self._answerer = answerer
        self._prompt_bar = prompt_bar

    def action_answer(self, key: str) -> None:
        self._answerer.handle_answer_key(key)

    async def action_reply(self) -> None:
        """Open the prompt box if the agents can be prompted, else the field for a free-text answer, else a message."""
        takes_free_text = bool(self._answerer.free_text_key_hint_label)
        lines = list_agents_to_prompt(self._selection, accepts_free_text=takes_free_text)
        if lines:
            self._selection.stop_auto_selecting_top_entry()
            self._prompt_bar.forward_action_to_prompt_box("back")
            self._terminal.focus_list()
            await self._prompt_bar.open(get_prompt_draft(self.machine_state, lines))
        elif takes_free_text and not self._selection.marked_entries:
            self._answerer.open_free_text_answer()
        else:
            self._screen.app.push_screen(_make_message_dialog(self.machine_state, self._selection))

    @in_worker(OPENING)
    async def open_prompt_draft(self, draft: Draft) -> None:
        line = find_recipient_entry(self.machine_state, draft.recipients[0])
        self._terminal.close_screens_and_select_entry(line.identity if line else "")
        await self._prompt_bar.open(draft)


def list_agents_to_prompt(selection: AgentSelection, *, accepts_free_text: bool) -> list[AgentListEntry]:
    """Return the agents to which the reply key (`r`) would send a prompt.

    The result is empty if the key would instead write a message or answer a question.
    """
    marked = selection.marked_entries
    if marked:
        return marked if any(line.agent.accepts_prompts for line in marked) else []
    line = selection.selected_entry
    if (
        line is None
        or accepts_free_text
        or _find_question_answerable_by_mail(selection.selected_agent_machine_state, line)
    ):
        return []
    return [line] if line.agent.accepts_prompts else []


def _make_message_dialog(machine_state: MachineState, selection: AgentSelection) -> ComposeScreen:
    """Return the dialog for writing a message to the marked agents, or else to the selected one.

    Used for agents that cannot be sent a prompt, and for a question that a message can answer.
    """
    marked = selection.marked_entries
    if marked:
        handles = tuple(sorted(prefix_key_with_machine(line.machine, line.agent.address) for line in marked))
        return compose.compose_to_many_recipients(machine_state, handles, "They take no prompts, so this is a message")
    line = selection.get_selected_entry_or_raise()
    machine_state = selection.selected_agent_machine_state
    question = _find_question_answerable_by_mail(machine_state, line)
    if question:
        return compose.make_dialog_quoting_agent_question(machine_state, line.agent.address, question)
    return compose.make_compose_dialog_for_address(
        machine_state, line.agent.address, "It cannot be prompted, so this is a message"
    )


def _find_question_answerable_by_mail(machine_state: MachineState, line: AgentListEntry) -> str:
    """Return the question that an agent is waiting on, if only a message can answer it; otherwise "".

    A message cannot answer a dialog in the agent's terminal.
    """
    if line.why is not AttentionReason.BLOCKED or not line.agent.is_registered or line.agent.takes_answer_as_prompt:
        return ""
    verdict = line.agent.status(machine_state.now())
    # Only a prompt shows in an agent's log as the user's, and so closes a question that was read from there.
    is_recorded = verdict.fact == "question" and not verdict.is_from_answer
    return verdict.summary if is_recorded or not line.agent.accepts_prompts else ""
