"""Copies dropped files on the dashboard's machine, and uploads them to the agent's."""

from __future__ import annotations

import asyncio
import os
import shlex
from typing import NamedTuple
from urllib.parse import unquote

from sot_tui.agents.prompting import syntax
from sot_tui.agents.prompting.attachments import AttachmentStore
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import CheckAttachments, EngineClient, PromptTarget, UploadAttachment

_DROP_CHARS = 8192


def open_local_store() -> AttachmentStore:
    return AttachmentStore(Disk(), os.environ)


def parse_dropped_paths(pasted: str) -> list[str]:
    """Return the absolute paths that a paste consists of, or none if it holds anything else. Blocks.

    Terminals paste a dropped file bare, quoted, with backslashes or as a URL.
    """
    text = pasted.strip()
    if len(text) > _DROP_CHARS or "\0" in unquote(text):
        return []
    if os.path.isabs(whole := _to_path(text)) and os.path.lexists(whole):
        return [whole]
    try:
        paths = [_to_path(word) for word in shlex.split(text)]
    except ValueError:
        return []
    return paths if all(map(os.path.isabs, paths)) else []


def _to_path(word: str) -> str:
    if word.startswith("file://"):
        return unquote(word.removeprefix("file://").removeprefix("localhost"))
    return os.path.expanduser(word) if word.startswith("~/") else word


class Destination(NamedTuple):
    """An agent that a text is for, and the engine of its machine."""

    client: EngineClient
    target: PromptTarget

    async def fetch_warning(self, text: str) -> str:
        """Return what this agent would not get as an attachment, or ""."""
        report = await self.client.run_command(CheckAttachments(self.target, text))
        return report.sentence if report.good else f"Files cannot be attached: {report.sentence}"

    async def upload(self, text: str) -> bool:
        """Give the engine the copies that it lacks, and return whether to ask it to attach. Raises RefusedError."""
        if not syntax.find_references(text):
            return False
        report = await self.client.run_command(CheckAttachments(self.target, text))
        if not report.good and syntax.list_attachments(text):
            raise RefusedError(report.sentence)
        for part in await asyncio.to_thread(open_local_store().split_for_upload, text, report.missing):
            outcome = await self.client.run_command(UploadAttachment(part))
            if not outcome.good:
                raise RefusedError(outcome.sentence)
        return report.good  # an older engine still takes a mention as a word
