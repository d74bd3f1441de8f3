"""At home: the handlers of the commands that send a project to a server, and fetch its work."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.client import (
    CompareWithClone,
    EventTopic,
    FetchOffer,
    FindSentProject,
    LandOffer,
    LocateCopy,
    SendBranches,
    SendProject,
    SendSecrets,
    SentProject,
    TakeBackSecrets,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.servers.launcher import run_in_worker
lazy from sot_tui.servers import gone_branches, links


@command_handler(FindSentProject, rescan=False)
async def _find_sent_project(context: CommandContext, command: FindSentProject) -> SentProject:
    try:
        return await context.in_thread(_describe_sent_project, context.environ, command)
    except SotError as error:
        raise RefusedError(error.message) from error


def _describe_sent_project(environ: Mapping[str, str], command: FindSentProject) -> SentProject:
    folder = links.find_own_folder(environ, command.machine, command.folder)
    if link := links.find_link_of_copy(environ, command.machine, command.folder):
        with suppress(SotError, OSError):  # the next step says what is wrong with the project
            branches = gone_branches.list_possible_targets(link.project)
            deleted = tuple(branch.name for branch in gone_branches.list_deleted_branches(link))
            return SentProject(folder, branches=branches, deleted_branches=deleted)
    return SentProject(folder)


async def _talk_to_server(context: CommandContext, command: Any) -> Any:
    return await run_in_worker(context, command.spec.result, command.caller_pid, command)


command_handler(LocateCopy, rescan=False)(_talk_to_server)
command_handler(SendProject, log=EventTopic.MERGE, rescan=False)(_talk_to_server)
command_handler(SendSecrets, log=EventTopic.OPERATOR, rescan=False)(_talk_to_server)
command_handler(TakeBackSecrets, rescan=False)(_talk_to_server)
command_handler(SendBranches, rescan=False)(_talk_to_server)
command_handler(FetchOffer, rescan=False)(_talk_to_server)
command_handler(LandOffer, rescan=False)(_talk_to_server)
command_handler(CompareWithClone, rescan=False)(_talk_to_server)
