"""The watch for changed formats rests while nothing that it reads changes."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import catalog
from sot_tui.engine.terminals.recognition import screen_check, service
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.reading import format_warnings
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.support.simulated_engine import simulation

__all__ = ["simulation"]


def add_terminal(core):
    core.update_fleet(rows={"ws-1": RowSnapshot("ws-1", "api", "api", "/src/api", "none", "ready")})


def edit_definition(_core):
    folder = Path(catalog.custom_agents_folder(os.environ))
    folder.mkdir(parents=True)
    (folder / "robin.toml").write_text("input.mark = '>'")


@pytest.mark.parametrize("change", [add_terminal, edit_definition])
async def test_rounds_become_rare_at_rest_and_follow_a_change_at_once(simulation, change):
    core = simulation.make_core()
    rounds = []

    async def note_round():
        rounds.append(simulation.clock.monotonic())

    checked = asyncio.Event()
    checked.set()
    rows = SimpleNamespace(definitions={})
    core.provide(TerminalServices, SimpleNamespace(checked=checked, rows=rows, apply_edited_definitions=note_round))
    core.start_service(service.FormatWatcher(core))
    await asyncio.sleep(service.SETTLE_SECS + service.POLL_SECS)
    rounds.clear()
    await asyncio.sleep(3.5 * service.QUIET_POLL_SECS)
    assert len(rounds) == 3

    change(core)
    await asyncio.sleep(service.POLL_SECS + 0.1)
    assert len(rounds) >= 4


def test_rounds_go_on_until_a_doubt_has_lasted_long_enough_to_be_reported():
    longest_wait = max(screen_check.PATIENCE_SECS, format_warnings.LOG_DELAY_SECS)
    assert longest_wait + 2 * service.POLL_SECS <= service.SETTLE_SECS
