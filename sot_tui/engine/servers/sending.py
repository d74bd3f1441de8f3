"""At home: the handlers of the commands that send a project to a server, and fetch its work."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.client import (
    CompareWithClone,
    EventTopic,
    FetchOffer,
    FindSentProject,
    LandOffer,
    ProposeCopy,
    SendBranches,
    SendProject,
    SendSecrets,
    SentProject,
)
from sot_tui.engine.commands import command_handler
from sot_tui.engine.servers.launcher import run_in_worker

if TYPE_CHECKING:
    from sot_tui.engine.commands import CommandContext


@command_handler(FindSentProject, rescan=False)
async def _find_sent_project(context: CommandContext, command: FindSentProject) -> SentProject:
    from sot_tui.servers import links  # noqa: PLC0415  (most users have no other machine)

    try:
        return SentProject(
            await context.in_thread(links.find_own_folder, context.environ, command.machine, command.folder)
        )
    except SotError as error:
        raise RefusedError(error.message) from error


async def _talk_to_server(context: CommandContext, command: Any) -> Any:
    return await run_in_worker(context, command.spec.result, command)


command_handler(ProposeCopy, rescan=False)(_talk_to_server)
command_handler(SendProject, log=EventTopic.MERGE, rescan=False)(_talk_to_server)
command_handler(SendSecrets, log=EventTopic.OPERATOR, rescan=False)(_talk_to_server)
command_handler(SendBranches, rescan=False)(_talk_to_server)
command_handler(FetchOffer, rescan=False)(_talk_to_server)
command_handler(LandOffer, rescan=False)(_talk_to_server)
command_handler(CompareWithClone, rescan=False)(_talk_to_server)
