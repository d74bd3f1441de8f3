"""Handlers of the commands that show a check's output, run it again and stop its tries."""

from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.jobs import CheckJobs
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import (
    CheckOutput,
    CommandOutcome,
    EventTopic,
    ReadCheckOutput,
    RemovePrompt,
    RunCheck,
    StopTries,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.outcomes.missing_folders import refuse_if_folder_is_lost
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.agent_view import AgentView


def _find_agent(context: CommandContext, key: str) -> AgentView:
    agent = get_roster(context.core.fleet).find(key)
    if agent is None:
        raise RefusedError("That agent is no longer listed")
    if not has_local_work(agent):
        raise RefusedError("That agent has no folder on this machine")
    return agent


@command_handler(ReadCheckOutput, rescan=False)
async def _read_check_output(context: CommandContext, command: ReadCheckOutput) -> CheckOutput:
    record = context.get(CheckStore).records.get(_find_agent(context, command.agent).id)
    if record is None or record.check.state is CheckState.AFTER_TURN:
        return CheckOutput()
    if record.check.state is CheckState.CHECKING:
        return CheckOutput("", *context.get(CheckJobs).progress.get(record.agent, ("Waiting for its turn", ())))
    details = record.details
    return CheckOutput(details.command, details.message, details.output, details.fix_prompt)


@command_handler(RunCheck, log=EventTopic.MERGE, rescan=False)
async def _run_check(context: CommandContext, command: RunCheck) -> CommandOutcome:
    agent = _find_agent(context, command.agent)
    await refuse_if_folder_is_lost(context.core, agent.work_folder)
    await context.get(CheckService).check_now(agent, find_untested=command.find_untested)
    name = labels.display_name(context.core.fleet, agent)
    return CommandOutcome.about_agent("", name, " is checked from now on", succeeded=True)


@command_handler(StopTries, log=EventTopic.MERGE, rescan=False)
async def _stop_tries(context: CommandContext, command: StopTries) -> CommandOutcome:
    agent = _find_agent(context, command.agent)
    prompt_id = await context.get(CheckService).stop_tries(agent)
    if any(prompt.id == prompt_id for prompt in get_roster(context.core.fleet).refresh(agent).queue.prompts):
        await context.run_command(RemovePrompt(prompt_id))
    name = labels.display_name(context.core.fleet, agent)
    return CommandOutcome.about_agent("No more tries for ", name, "", succeeded=True)
