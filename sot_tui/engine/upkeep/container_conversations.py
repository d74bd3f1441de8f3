"""Records the conversation of each row in a container, where no hook of ours runs, so that it resumes the right one."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import conversations
from sot_tui.base import paths

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import Core


async def follow(core: Core, mark_healthy: Callable[[], None]) -> None:
    """Record changes, as by `/clear`, until cancelled. A first match may be a guess, and is not recorded."""
    changed = asyncio.Event()
    stop_listening = core.listen(changed.set)
    seen: dict[str, str] = {}
    try:
        while True:
            changed.clear()
            rows = core.fleet.rows
            seen = {row: conversation for row, conversation in seen.items() if row in rows}
            for session in core.fleet.sessions.values():
                row = rows.get(session.row)
                if session.elsewhere and row and row.is_agent and seen.setdefault(row.id, session.id) != session.id:
                    seen[row.id], folder = session.id, paths.row_folder(core.environ, row.id)
                    await core.run("sessions", partial(conversations.follow, core.home, folder, row.agent, session.id))
            mark_healthy()
            await changed.wait()
    finally:
        stop_listening()
