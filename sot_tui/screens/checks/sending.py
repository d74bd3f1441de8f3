"""Sends a failed check back to its agent, from the check's dialog or from the round."""

from sot_tui.screens.merges import follow_up
from sot_tui.screens.prompts.sending import start_sending, wait_until_queued
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.git.checks.results import WorkCheck
lazy from sot_tui.screens.window_state import MachineState


async def send_failure(machine: MachineState, line: AgentListEntry, check: WorkCheck, prompt: str) -> bool:
    """Send the prompt about a failed check, and return whether it is on its way. The status line gets the outcome."""
    source = f"check-{check.commit[:12]}-{check.result_stamp:.0f}"

    async def send() -> bool:
        outcome = await follow_up.send_fix_prompt(
            machine, line.identity, prompt, source, "the failure", from_merge=False
        )
        machine.show_command_result(outcome)
        return outcome.succeeded

    return await wait_until_queued(machine, line, start_sending(machine, send()))
