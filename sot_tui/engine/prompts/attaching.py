"""Receives attachments, and tells a sender what an agent can attach. `routes.py` then delivers accordingly."""

import asyncio
import os
import re
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents import catalog, input_boxes
from sot_tui.agents.adapters.server import parse_slash_command
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.agents.prompts import syntax
from sot_tui.agents.prompts.attachments import AttachmentStore
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine.client import AttachmentReport, CheckAttachments, CommandOutcome, PromptTarget, UploadAttachment
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.features import add_service
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.fleet.agent_keys import PLUGIN
from sot_tui.fleet.evidence import NO_SESSION
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import agent_kind_in_terminal
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

CLEAN_SECS = 3600.0
_SETTLE_SECS = 2.0
"""How long the stored queue and task of a removed agent may still name its attachments."""
_FILE_NAME = re.compile(r"[~.]*/.*|[^(@]*\.[A-Za-z]{1,4}")
"""A mention that is meant as a file, unlike `@property`, `@types/node` or an address."""


class Addressee(Record):
    """The facts about an agent that decide what a prompt for it can hold."""

    definition: AgentDefinition
    folder: str
    can_type: bool = True
    session: Session = NO_SESSION
    row: str = ""

    @classmethod
    def from_agent(cls, agent: AgentView) -> Addressee:
        session = agent.session or NO_SESSION
        definition = catalog.get_agent_definition(session.agent or agent_kind_in_terminal(agent.row))
        folder = ("" if session.elsewhere else session.folder) or agent.work_folder
        return cls(definition, folder, agent.row is not None, session, agent.row.id if agent.row else "")

    @property
    def expands_mentions(self) -> bool:
        """Whether a typed mention attaches a file, although one that is sent on its usual route does not."""
        return self.definition.prompts_by == PLUGIN

    def takes_images(self, text: str) -> bool:
        if self.can_type:
            style = input_boxes.get_input_box_style(self.definition)
            return bool(style and style.pasted_image)
        return self.session.channel == BY_SERVER and not parse_slash_command(text)


def open_attachment_store(core: EngineCore) -> AttachmentStore:
    return AttachmentStore(core.home.disk, core.environ)


async def find_addressee(core: EngineCore, target: PromptTarget) -> Addressee:
    """Return the running agent, or the one about to be started, that `target` names. Raises RefusedError."""
    if not target.to:
        return Addressee(catalog.get_agent_definition(target.agent), expand_home(target.folder, core.environ))
    if get_roster(core.fleet).find(target.to) is None:
        await core.get(create_session_watcher).rescan_and_wait()  # the agent may have started since the last scan
    if agent := get_roster(core.fleet).find(target.to):
        return Addressee.from_agent(agent)
    raise RefusedError("that agent is no longer listed")


async def has_files_to_attach(core: EngineCore, addressee: Addressee, text: str) -> bool:
    """Return whether a prompt has attachments or mentions files. Raises RefusedError if an attachment is missing."""
    if syntax.list_attachments(text):
        await core.pool.run(lambda: open_attachment_store(core).require_copies(text))
        return True
    return "@" in text and bool(await core.pool.run(lambda: _find_mentioned_files(core, addressee, text)))


def _find_mentioned_files(core: EngineCore, addressee: Addressee, text: str) -> dict[str, bool]:
    """Return the mentions that the agent may expand, each with whether it is known to name nothing."""
    files = {}
    for name in syntax.list_mentions(text):
        is_resource = name.startswith("agent-") or "://" in name  # a sub-agent, or a resource of an MCP server
        exists = is_resource or os.path.lexists(os.path.join(addressee.folder, expand_home(name, core.environ)))
        if exists or _FILE_NAME.fullmatch(name):
            files[name] = not exists
    return files


def _build_report(core: EngineCore, addressee: Addressee, text: str) -> AttachmentReport:
    """Tell the sender which files the agent would get only as a path, and which do not exist. Blocks."""
    kinds = {attachment.kind for attachment in syntax.list_attachments(text)}
    if kinds and addressee.session.elsewhere:
        raise RefusedError("an agent in a container cannot get attachments; put the file in its project")
    mentions = _find_mentioned_files(core, addressee, text)
    loses_files = addressee.expands_mentions and not addressee.can_type
    loses_images = syntax.IMAGE in kinds and not addressee.takes_images(text)
    as_paths = loses_images or (syntax.FILE in kinds and loses_files)
    warnings = []
    if as_paths or (loses_files and not all(mentions.values())):
        where = "" if addressee.can_type else " in another terminal"
        name = addressee.definition.name or "This agent"
        warnings.append(f"{name}{where} gets only the file's path, and has to read it itself")
    if absent := [name for name, is_absent in mentions.items() if is_absent]:
        warnings.append(f"There is no file {', '.join(absent[:3])}")
    store = open_attachment_store(core)
    missing = tuple(attachment.tag for attachment in store.list_missing(text))
    paths = tuple(map(store.get_path, syntax.list_attachments(text)))
    message = ". ".join(warnings)
    return AttachmentReport(succeeded=True, message=message, missing=missing, as_paths=as_paths, paths=paths)


@command_handler(CheckAttachments, rescan=False)
async def _check_attachments(context: CommandContext, command: CheckAttachments) -> AttachmentReport:
    addressee = await find_addressee(context.core, command.target)
    return await context.in_thread(lambda: _build_report(context.core, addressee, command.text))


@command_handler(UploadAttachment, rescan=False)
async def _receive_attachment(context: CommandContext, command: UploadAttachment) -> CommandOutcome:
    await context.core.run_in_thread("prompts", lambda: open_attachment_store(context.core).receive(command.part))
    return CommandOutcome(succeeded=True)


async def _remove_unused_copies(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    store = open_attachment_store(core)
    agent_removed = asyncio.Event()
    rows = set(core.fleet.rows)

    def notice_removal() -> None:
        nonlocal rows
        if not rows.issubset(core.fleet.rows):
            agent_removed.set()
        rows = set(core.fleet.rows)

    mark_healthy()
    with core.listening(notice_removal):
        while True:
            agent_removed.clear()
            await core.run_in_thread("prompts", store.remove_unused, core.home.clock.now())
            with suppress(TimeoutError):
                await asyncio.wait_for(agent_removed.wait(), CLEAN_SECS)
            await asyncio.sleep(_SETTLE_SECS)


add_service("attachments", _remove_unused_copies)
