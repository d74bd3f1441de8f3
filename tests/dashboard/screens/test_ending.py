"""The dashboard is told to end at any moment, by `q`, by a signal or because its terminal is gone."""

import asyncio
from pathlib import Path

from tests.support.screens.real_engine import DEADLINE_SECS, joined_dashboard, put_entries
from tests.support.sweeps import sweep

WORKING = {"state": "working", "floor": "user", "note": "n", "summary": "n"}


@sweep(
    action=["compose", "new_agent", "messages", "wall", "app.help", "app.command_palette"],
    steps=[0, 2, 6],
    in_gate=[
        ("compose", 0),
        ("new_agent", 2),
        ("messages", 6),
        ("wall", 0),
        ("app.help", 2),
        ("app.command_palette", 6),
    ],
)
async def test_dashboard_exits_cleanly_while_a_screen_is_opening(comm_home: Path, action: str, steps: int) -> None:
    put_entries(comm_home, anna=WORKING)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.nav.run_action(action)
        for _ in range(steps):
            await asyncio.sleep(0)
        opened.app.exit()
        async with asyncio.timeout(DEADLINE_SECS):
            while opened.app.is_running:  # noqa: ASYNC110  (a pilot waits for screens that are gone)
                await asyncio.sleep(0.01)
    assert opened.app.return_code == 0
