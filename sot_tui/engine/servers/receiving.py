"""On a server: the handlers of the commands that a project's home sends."""

import base64
import binascii
import os
from collections.abc import Callable
from functools import partial

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.client import (
    CommandOutcome,
    CreateCopy,
    DiscardEmptyCopy,
    EventTopic,
    FolderSurvey,
    ReceiveBranch,
    RemovedSecrets,
    RemoveSecrets,
    SaveSecrets,
    SurveyFolder,
    UndoMerge,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.engine.servers.launcher import run_in_worker
from sot_tui.fleet import labels, occupants
from sot_tui.git.copies import ProjectCopy
lazy from sot_tui.servers import creating, receiving, secret_removal, surveying


async def _run_in_thread[T](context: CommandContext, work: Callable[[], T]) -> T:
    try:
        return await context.in_thread(work)
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error


@command_handler(SurveyFolder, rescan=False)
async def _survey_folder(context: CommandContext, command: SurveyFolder) -> FolderSurvey:
    await context.get(OutcomeTracker).catch_up()
    fleet = context.core.fleet
    names = labels.get_display_names_by_key(fleet)
    present = occupants.list_agent_folders_and_activity(fleet, context.home.clock.now(), names)
    survey = partial(surveying.survey_folder, context.home, context.environ, command.question, present)
    return FolderSurvey(await _run_in_thread(context, survey))


@command_handler(CreateCopy, log=EventTopic.MERGE, rescan=False)
async def _create_copy(context: CommandContext, command: CreateCopy) -> CommandOutcome:
    folder = surveying.resolve_folder(command.folder, context.environ)
    copy = ProjectCopy(command.home, command.project)
    await _run_in_thread(context, partial(creating.create_copy, folder, copy, command.object_format))
    return CommandOutcome(succeeded=True, message=f"Created {folder} for a project of {command.home}")


@command_handler(DiscardEmptyCopy, log=EventTopic.MERGE, rescan=False)
async def _discard_empty_copy(context: CommandContext, command: DiscardEmptyCopy) -> CommandOutcome:
    folder = surveying.resolve_folder(command.folder, context.environ)
    copy = ProjectCopy(command.home, command.project)
    is_removed = await _run_in_thread(context, partial(creating.discard_empty_copy, folder, copy))
    message = (
        f"Removed {folder}, in which nothing has arrived" if is_removed else f"{folder} is no empty copy, and stays"
    )
    return CommandOutcome(succeeded=is_removed, message=message)


@command_handler(SaveSecrets, log=EventTopic.OPERATOR, rescan=False)
async def _save_secrets(context: CommandContext, command: SaveSecrets) -> CommandOutcome:
    def save() -> None:
        try:
            files = {name: base64.b64decode(text, validate=True) for name, text in command.files}
        except (binascii.Error, ValueError) as error:
            raise RefusedError("a file's contents are not in base64") from error
        for name, data in files.items():
            creating.save_copied_file(command.folder, name, data)
        if command.phone:
            creating.save_phone_address(context.home, context.environ, command.folder, command.phone)

    await _run_in_thread(context, save)
    return CommandOutcome(succeeded=True, message=f"Saved the secrets that were sent for {command.folder}")


@command_handler(RemoveSecrets, log=EventTopic.OPERATOR, rescan=False)
async def _remove_secrets(context: CommandContext, command: RemoveSecrets) -> RemovedSecrets:
    remove = partial(secret_removal.remove_secrets, context.environ, command.folder)
    removed, kept = await _run_in_thread(context, remove)
    message = f"Removed the secrets that were sent for {command.folder}"
    keeps_phone = await context.in_thread(os.path.lexists, paths.ntfy_url_file_path(context.environ))
    return RemovedSecrets(succeeded=True, message=message, removed=removed, kept=kept, keeps_phone=keeps_phone)


@command_handler(ReceiveBranch)
async def _receive_branch(context: CommandContext, command: ReceiveBranch) -> CommandOutcome:
    update = command.update
    while undone := await _run_in_thread(context, partial(receiving.find_undone_landing, update)):
        undo = UndoMerge(update.folder, undone, is_for_home=True, caller_pid=command.caller_pid)
        if not (await context.run_command(undo)).succeeded:
            break  # the event log says why. The branch follows home all the same, and the work stays under its refs
    landed = await run_in_worker(context, dict[str, str], command.caller_pid, command)
    await context.get(MergeQueue).follow_offers(landed)
    for folder, message in landed.items():
        context.core.log_event(EventTopic.MERGE, f"{folder}: {message}")
    for folder, status in context.core.fleet.git.items():
        if status.common == f"{update.folder}/.git":
            context.get(GitStatusService).request_refresh(folder)
    return CommandOutcome(succeeded=True)
