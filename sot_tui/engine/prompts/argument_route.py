"""Gives its first task to an agent that takes one only on its command line.

A task is queued once its terminal exists, and may wait for a set-up. So the agent, which has only just been started,
is started once more.
"""

from sot_tui.base.records import Record
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.terminals.row import TerminalPhase, TerminalRequestRefused
from sot_tui.wake import input_box, pastes
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.queue_file import StoredPrompt


class ArgumentRoute(Record):
    rows: RowManager
    row: str
    route_id: str = "argument"

    async def check_readiness(self) -> PromptReadiness:
        row = self.rows.find_terminal(self.row)
        is_ready = row is not None and row.phase is TerminalPhase.READY
        return PromptReadiness(obstacle="" if is_ready else input_box.STARTING)

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        snapshot = await self.rows.screens.read_screen(self.row)
        if isinstance(snapshot, TerminalRequestRefused):
            return DeliveryResult(DeliveryStatus.NOT_NOW)
        if snapshot.inputs:
            return DeliveryResult(DeliveryStatus.FAILED, "you have typed in its terminal, so give it the task there")
        refused = await self.rows.restarts.start_with_task(self.row, pastes.sanitize_prompt(prompt.text))
        if refused and refused.code == "capsule_not_ready":  # nothing was done, so the task can wait
            return DeliveryResult(DeliveryStatus.NOT_NOW)
        if refused:
            return DeliveryResult(DeliveryStatus.FAILED, refused.message)
        return DeliveryResult(DeliveryStatus.DELIVERED)
