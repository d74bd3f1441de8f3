"""Records which conversation each agent in a container is in, so that the conversation can be resumed.

sot-tui's hooks do not run inside containers, so they cannot record it.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import conversations
from sot_tui.base import paths

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore


async def record_conversation_switches(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Until cancelled, save the new conversation id whenever an agent in a container switches conversations.

    `/clear` causes such a switch. The first id seen for an agent may be a guess, so it is not saved.
    """
    changed = asyncio.Event()
    stop_listening = core.subscribe_to_changes(changed.set)
    last_ids: dict[str, str] = {}
    try:
        while True:
            changed.clear()
            rows = core.fleet.rows
            last_ids = {row: conversation for row, conversation in last_ids.items() if row in rows}
            for session in core.fleet.sessions.values():
                row = rows.get(session.row)
                if session.elsewhere and row and row.is_agent and last_ids.setdefault(row.id, session.id) != session.id:
                    last_ids[row.id], folder = session.id, paths.row_folder(core.environ, row.id)
                    await core.run_in_thread(
                        "sessions",
                        partial(conversations.store_reported_conversation_id, core.home, folder, row.agent, session.id),
                    )
            mark_healthy()
            await changed.wait()
    finally:
        stop_listening()
