"""Recognises files that are dropped into a text box or a terminal, and uploads attachments to the agent's machine."""

import asyncio
import os
import shlex
from typing import NamedTuple
from urllib.parse import unquote

from sot_tui.agents.prompts import syntax
from sot_tui.agents.prompts.attachments import IMAGE_SUFFIXES, AttachmentStore
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import AttachmentReport, CheckAttachments, EngineClient, PromptTarget, UploadAttachment
from sot_tui.screens import clipboard

_MAX_DROP_CHARS = 8192
"""A longer paste is treated as text."""


def open_local_store() -> AttachmentStore:
    return AttachmentStore(Disk(), os.environ)


def store_clipboard_image() -> syntax.Attachment | None:
    """Store the image on the clipboard, if there is one. Blocks, and raises RefusedError."""
    image = clipboard.read_image()
    return open_local_store().add("clipboard.png", image) if image else None


def has_image_suffix(path: str) -> bool:
    return path.lower().endswith(IMAGE_SUFFIXES)


def parse_dropped_paths(pasted: str) -> list[str]:
    """Return the absolute paths that a paste consists of, or none if it holds anything else.

    Terminals paste a dropped file bare, quoted, with backslashes or as a URL. This blocks on the disk.
    """
    text = pasted.strip()
    if len(text) > _MAX_DROP_CHARS:
        return []
    if "\0" in unquote(text):  # no path contains NUL, which a URL can spell as %00
        return []
    # A bare path may contain spaces, so whole lines are tried before they are split into words.
    bare_paths = [_to_path(line) for line in text.splitlines()]
    if all(os.path.isabs(path) and os.path.lexists(path) for path in bare_paths):
        return bare_paths
    try:
        paths = [_to_path(word) for word in shlex.split(text)]
    except ValueError:  # an unbalanced quote, as in ordinary text
        return []
    return paths if all(map(os.path.isabs, paths)) else []


def _to_path(word: str) -> str:
    if word.startswith("file://"):
        host, slash, path = word.removeprefix("file://").partition("/")
        return unquote(slash + path) if host in {"", "localhost", os.uname().nodename} else word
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
            return syntax.has_quotation(text)  # which would otherwise be taken for somebody else's words
        report = await self.client.run_command(CheckAttachments(self.target, text))
        if not report.succeeded:
            raise RefusedError(report.message)
        await self._upload_missing(text, report)
        return True

    async def upload_for_pasting(self, attachments: list[syntax.Attachment]) -> dict[syntax.Attachment, str]:
        """Upload files, and return their paths on the agent's machine. Raises RefusedError."""
        distinct = list(dict.fromkeys(attachments))
        text = " ".join(attachment.tag for attachment in distinct)
        report = await self.client.run_command(CheckAttachments(self.target, text))
        if not report.succeeded:
            raise RefusedError(report.message)
        if len(report.paths) != len(distinct):
            raise RefusedError("the reply is not understood")
        await self._upload_missing(text, report)
        return dict(zip(distinct, report.paths, strict=True))

    async def _upload_missing(self, text: str, report: AttachmentReport) -> None:
        parts = await asyncio.to_thread(open_local_store().split_for_upload, text, report.missing)
        for part in parts:
            outcome = await self.client.run_command(UploadAttachment(part))
            if not outcome.succeeded:
                raise RefusedError(outcome.message)
