"""The prompts and tasks that the user sent from this machine's dashboards: `tui/recent-prompts.json`."""

import asyncio
import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import JsonFile, stored_as

RECALL_LIMIT = 100
_TOTAL_CHARS = 500_000
_PARSE = stored_as(tuple[str, ...], "prompts")
_being_saved: list[str] = []
"""Prompts that were sent but are not in the file yet, so that they can be recalled at once."""


async def load_recent_prompts() -> tuple[str, ...]:
    """Return the prompts that were sent recently, newest first."""
    newest = _being_saved[::-1]
    return tuple(dict.fromkeys((*newest, *await asyncio.to_thread(_read, _open_file()))))


async def remember_prompt(text: str) -> None:
    """Add a prompt that was sent. A failure is ignored, as the agent's conversation has it too."""
    if text.strip():
        _being_saved.append(text)
        try:
            await asyncio.to_thread(_add, _open_file(), text)
        finally:
            _being_saved.remove(text)


def _open_file() -> JsonFile:
    return JsonFile(Disk(), f"{paths.tui_state_folder(os.environ)}/recent-prompts.json")


def _read(file: JsonFile) -> tuple[str, ...]:
    return file.read_or_default(_PARSE, ())


def _add(file: JsonFile, text: str) -> None:
    with suppress(OSError), file.hold_lock():
        prompts = list(dict.fromkeys((text, *_read(file))))[:RECALL_LIMIT]
        while sum(map(len, prompts)) > _TOTAL_CHARS:
            prompts.pop()
        file.write({"prompts": prompts}, _PARSE)
