"""Recognises files that are dropped into a text box, and uploads attachments to the agent's machine."""

from __future__ import annotations

import asyncio
import os
import shlex
from typing import NamedTuple
from urllib.parse import unquote

from sot_tui.agents.prompts import syntax
from sot_tui.agents.prompts.attachments import AttachmentStore
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import CheckAttachments, EngineClient, PromptTarget, UploadAttachment

_MAX_DROP_CHARS = 8192
"""A longer paste is treated as text."""


def open_local_store() -> AttachmentStore:
    return AttachmentStore(Disk(), os.environ)


def parse_dropped_paths(pasted: str) -> list[str]:
    """Return the absolute paths that a paste consists of, or none if it holds anything else.

    Terminals paste a dropped file bare, quoted, with backslashes or as a URL. This blocks on the disk.
    """
    text = pasted.strip()
    if len(text) > _MAX_DROP_CHARS:
        return []
    if "\0" in unquote(text):  # no path contains NUL, which a URL can spell as %00
        return []
    # A bare path may contain spaces, so the whole text is tried before it is split.
    single_path = _to_path(text)
    if os.path.isabs(single_path) and os.path.lexists(single_path):
        return [single_path]
    try:
        paths = [_to_path(word) for word in shlex.split(text)]
    except ValueError:  # an unbalanced quote, as in ordinary text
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
        """Return a warning about the files in `text` that cannot be attached for this agent, or ""."""
        report = await self.client.run_command(CheckAttachments(self.target, text))
        return report.message if report.succeeded else f"Files cannot be attached: {report.message}"

    async def upload(self, text: str) -> bool:
        """Upload the attachments that the agent's machine lacks. Raises RefusedError if one cannot be sent.

        Return whether the prompt is to be sent with attaching turned on.
        """
        if not syntax.find_references(text):
            return False
        report = await self.client.run_command(CheckAttachments(self.target, text))
        # An older engine fails this check. An attachment is then an error, but an @mention can still go as plain text.
        if not report.succeeded and syntax.list_attachments(text):
            raise RefusedError(report.message)
        parts = await asyncio.to_thread(open_local_store().split_for_upload, text, report.missing)
        for part in parts:
            outcome = await self.client.run_command(UploadAttachment(part))
            if not outcome.succeeded:
                raise RefusedError(outcome.message)
        return report.succeeded
