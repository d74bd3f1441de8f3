"""The user's commands that run when an agent changes state."""

import asyncio
import signal
import subprocess
import threading
from types import SimpleNamespace

import pytest

from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns import on_change
from tests.support.state_scene import make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


class SlowPool(GrowingThreadPool):
    async def run(self, function):
        await asyncio.sleep(10)
        return function()


async def fail_turns(scene, monkeypatch, command, *, agents=1, secs=15, **settings):
    """Let agents fail, with `command` as `on_error`, stop the service after `secs`, and return the log."""
    monkeypatch.setattr(on_change, "GrowingThreadPool", SlowPool)
    loaded = asyncio.Event()
    loaded.set()
    core = scene.make_core(
        make_fleet(), {TerminalServices: SimpleNamespace(loaded=loaded)}, on_error=command, **settings
    )
    async with running(core.turns.run), running(on_change.run_state_change_commands, core):
        await asyncio.sleep(1)
        core.update_fleet(rows={f"r{n}": make_row("error", f"r{n}", "boom\x1b[2J\nreboot", 1) for n in range(agents)})
        await asyncio.sleep(secs)
    return core.log


@pytest.mark.shorten(on_change, MAX_WAITING=1)
async def test_user_command_gets_sanitized_text_and_its_failure_is_logged(scene, monkeypatch):
    log = await fail_turns(scene, monkeypatch, 'printf %s "$SOT_SUMMARY" >> summary; exit 3', agents=2)
    assert (scene.user_home / "summary").read_text().isprintable()
    assert (log.count("failed (exit 3)"), log.count("commands are waiting")) == (1, 1)


@pytest.mark.parametrize(("command", "secs", "line"), [(": > ran", 1, "was skipped"), ("a\0b", 15, "could not start")])
async def test_command_does_not_start_if_it_is_invalid_or_the_engine_is_stopping(
    scene, monkeypatch, command, secs, line
):
    assert line in await fail_turns(scene, monkeypatch, command, secs=secs)
    assert not (scene.user_home / "ran").exists()


@pytest.mark.parametrize("is_ending", [True, False])
def test_command_is_killed_on_timeout_or_when_the_engine_stops(scene, monkeypatch, is_ending):
    stopping = threading.Event()
    started = []
    popen = subprocess.Popen

    def start(argv, **options):
        started.append(popen(argv, **options | {"stdin": subprocess.PIPE}))
        if is_ending:
            stopping.set()
        return started[0]

    monkeypatch.setattr(subprocess, "Popen", start)
    try:
        result = on_change._run_command(scene.make_core(make_fleet()), "read line", {}, 60 * is_ending, stopping)
    finally:
        started[0].communicate()
    assert result.startswith("was stopped")
    assert started[0].returncode == -signal.SIGKILL
