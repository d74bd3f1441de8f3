"""The start: the first frame stands before the engine is loaded, and nothing that is asked for meanwhile is lost."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys

import pytest

from bench.shared.pane import Pane
from sot_tui.base.clock import SystemClock
from sot_tui.engine.client import ClearDone, Outcome
from sot_tui.fleet.values import Fleet, Reading
from sot_tui.screens.app import SotApp
from sot_tui.screens.early_client import EarlyClient
from tests.screens.fleets import FakeClient, fleet
from tests.screens.pilot import strips
from tests.screens.real import put

BEHIND = ("sot_tui.engine.service", "sot_tui.screens.messages.mail", "sot_tui.screens.messages.compose", "watchfiles")
"""What no first frame needs."""


def test_app_when_loaded_then_neither_the_engine_nor_another_screen_is() -> None:
    code = f"import sys, sot_tui.screens.app; print(*[name for name in {BEHIND!r} if name in sys.modules])"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, env=dict(os.environ)
    )
    assert done.stdout.split() == []


def test_textual_when_loaded_lean_then_what_was_left_out_still_works() -> None:
    code = """
import sys
from sot_tui.base import lean_imports
lean_imports.for_dashboard()
import sot_tui.screens.app
assert not {"ssl", "uuid", "textual.command", "rich.table"} & sys.modules.keys()
import ssl, textual.app, textual.command, textual.notifications
assert textual.notifications.Notification("one").identity != textual.notifications.Notification("two").identity
assert textual.app.mimetypes.guess_type("a.svg")[0] == "image/svg+xml"
assert textual.command.CommandPalette.is_open
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_names_when_the_engine_is_slow_to_load_then_they_are_listed_before_it(comm_home) -> None:
    put(comm_home, early={"state": "idle"})
    code = """
import sys, time
from sot_tui import cli
class Slow:
    def find_spec(self, name, *_):
        if name == "sot_tui.engine.host_or_client":
            time.sleep(600)
sys.meta_path.insert(0, Slow())
from sot_tui.screens import app
app._EARLY_SECS = 600
cli.main([])
"""
    with Pane([sys.executable, "-c", code], os.environ, str(comm_home)) as pane:
        pane.until("early")
        assert "undo" not in pane.shown()  # no frame offers keys that apply to nothing


@pytest.fixture
def coming() -> EarlyClient:
    return EarlyClient(Fleet(home="/home/me/.sot-comm"), SystemClock())


async def test_frame_when_no_engine_has_come_then_says_that_it_is_reading(coming: EarlyClient) -> None:
    app = SotApp(coming)
    async with app.run_test(size=(100, 30)) as pilot:
        await pilot.pause()
        await app.shown.wait()
        assert "Loading …" in "".join(line.text for line in strips(app))
        coming.come(FakeClient(fleet()))
        await pilot.pause()
        assert "MyRepo" in "".join(line.text for line in strips(app))


async def test_command_when_no_engine_has_come_then_waits_for_it(coming: EarlyClient) -> None:
    asked = asyncio.create_task(coming.do(ClearDone("anna")))
    await asyncio.sleep(0)
    assert not asked.done()
    engine = FakeClient(fleet())
    coming.come(engine)
    assert await asked == Outcome(good=True)
    assert engine.asked == [ClearDone("anna")]
    assert coming.fleet.registry.reading is Reading.PRESENT
    assert coming.now() == engine.now()


async def test_command_when_the_engine_cannot_begin_then_fails_with_its_reason(coming: EarlyClient) -> None:
    asked = asyncio.create_task(coming.do(ClearDone("anna")))
    await asyncio.sleep(0)
    coming.fail(ValueError("no host"))
    with pytest.raises(ValueError, match="no host"):
        await asked


async def test_listener_when_the_engine_comes_and_changes_then_is_called_until_it_ends() -> None:
    coming = EarlyClient(Fleet(), SystemClock())
    calls: list[Fleet] = []
    unlisten = coming.listen(lambda: calls.append(coming.fleet))
    engine = FakeClient(fleet())
    coming.come(engine)
    engine.show(fleet(host="other"))
    assert [seen.host for seen in calls] == ["box", "other"]
    unlisten()
    engine.show(fleet())
    assert len(calls) == 2
