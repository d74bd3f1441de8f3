"""Takes a conversation out of the search index soon after its file has gone, whether or not anybody searches."""

import asyncio
from collections.abc import Callable
from time import thread_time

from sot_tui.engine.features import add_service
from sot_tui.history import index
from sot_tui.history.files import TranscriptArchive
lazy from sot_tui.engine.core import EngineCore

CHECK_SECS = 10.0
_PAUSE_PER_CPU_SECOND = 500
"""With many thousands of conversations, the pause grows so that listing them takes 0.2 % of a core."""


def _check_index(core: EngineCore) -> float:
    """Return the processor time that this took."""
    began = thread_time()
    index.drop_gone_conversations(TranscriptArchive(core.home, core.environ))
    return thread_time() - began


async def _keep_index_clean(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    while True:
        cpu_secs = await core.pool.run(_check_index, core)
        mark_healthy()
        await asyncio.sleep(min(max(CHECK_SECS, cpu_secs * _PAUSE_PER_CPU_SECOND), 120))


add_service("search index", _keep_index_clean)
