"""The prompts and tasks that the user sent from this machine's dashboards: `tui/recent-prompts.json`."""

import asyncio
import os
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.json_file import StateFile

RECALL_LIMIT = 100
_TOTAL_CHARS = 500_000
_FILE = StateFile("recent-prompts.json", tuple[str, ...], "prompts")
_being_saved: list[str] = []
"""Prompts that were sent but are not in the file yet, so that they can be recalled at once."""


async def load_recent_prompts() -> tuple[str, ...]:
    """Return the prompts that were sent recently, newest first."""
    newest = _being_saved[::-1]
    return tuple(dict.fromkeys((*newest, *await asyncio.to_thread(_FILE.load_or_empty, Disk(), os.environ))))


async def remember_prompt(text: str) -> None:
    """Add a prompt that was sent. A failure is ignored, as the agent's conversation has it too."""
    if text.strip():
        _being_saved.append(text)
        try:
            await asyncio.to_thread(_add, Disk(), text)
        finally:
            _being_saved.remove(text)


def _add(disk: Disk, text: str) -> None:
    with suppress(OSError), _FILE.open(disk, os.environ).hold_lock():
        prompts = list(dict.fromkeys((text, *_FILE.load_or_empty(disk, os.environ))))[:RECALL_LIMIT]
        while sum(map(len, prompts)) > _TOTAL_CHARS:
            prompts.pop()
        _FILE.write(disk, os.environ, tuple(prompts))
