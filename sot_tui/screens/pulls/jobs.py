"""Runs pull request commands on the engine, and waits for them to finish."""

from collections.abc import Callable

from sot_tui.base.errors import SotError
from sot_tui.engine.client import Command, PullRequestJobProgress, WaitForPullRequestJob
lazy from sot_tui.screens.window_state import MachineState

AGENT_GONE = "That agent is no longer in the list"


async def run_pull_request_job(
    machine_state: MachineState,
    command: Command[PullRequestJobProgress],
    on_progress: Callable[[PullRequestJobProgress], None] = lambda _: None,
) -> PullRequestJobProgress:
    """Have the engine run a pull request command, wait until it finishes, and return its final status.

    If the connection to the engine is lost, the returned status is a failure.
    """
    try:
        job = await machine_state.client.run_command(command)
        while not job.done:
            on_progress(job)
            job = await machine_state.client.run_command(WaitForPullRequestJob(job.id))
    except SotError as error:
        return PullRequestJobProgress.failure(error.message)
    return job


async def mark_finished_turn_seen(machine_state: MachineState, key: str) -> None:
    """Mark an agent's finished turn as seen, since the user has acted on it."""
    line = machine_state.find_agent_list_entry(key)
    if line:
        await machine_state.mark_turn_seen(line.agent)
