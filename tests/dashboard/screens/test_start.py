"""The start: the first frame stands before the engine is loaded, and nothing that is asked for meanwhile is lost."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bench.shared.pane import Pane
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.screens.app import SotApp
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.real_engine import put_entries
from tests.system.unit.engine.test_clients import until

BEHIND = ("sot_tui.engine.service", "sot_tui.screens.messages.mail", "sot_tui.screens.messages.compose", "watchfiles")
"""What no first frame needs."""
WITHOUT_ENGINE = """
import sys, time
from sot_tui import cli
class Slow:
    def __getattr__(self, name):
        if name == "EngineProvider":
            time.sleep(600)
        raise AttributeError(name)
sys.modules["sot_tui.engine.window.host_or_client"] = Slow()
from sot_tui.screens import launch
launch._PREVIEW_SECS = 600
cli.main([])
"""
"""A dashboard whose engine never finishes loading."""


def test_app_when_loaded_then_neither_the_engine_nor_another_screen_is() -> None:
    code = f"import sys, sot_tui.screens.launch; print(*[name for name in {BEHIND!r} if name in sys.modules])"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, env=dict(os.environ)
    )
    assert done.stdout.split() == []


def test_screens_when_all_are_imported_then_none_is_read_from_disk_later() -> None:
    """An upgrade may replace the files under a running dashboard."""
    code = """
import asyncio, pathlib, sys
from sot_tui.screens import app, launch, opener
def missing():
    files = {str(path) for path in pathlib.Path(app.__file__).parent.rglob("*.py")}
    return files - {vars(module).get("__file__") for module in list(sys.modules.values())}
early = [path for path in missing() if "/dialogs/" in path]
assert len(early) == len(list(pathlib.Path(app.__file__).parent.glob("dialogs/*.py"))), "a dialog delays the start"
asyncio.run(opener.import_screens_and_engine())
assert not missing(), missing()
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_textual_when_loaded_lean_then_what_was_left_out_still_works() -> None:
    code = """
import sys
from sot_tui.base import lean_imports
lean_imports.import_dashboard_libraries()
import sot_tui.screens.launch
assert not {"ssl", "uuid", "textual.command", "rich.table"} & sys.modules.keys()
import ssl, textual.app, textual.command, textual.notifications
assert textual.notifications.Notification("one").identity != textual.notifications.Notification("two").identity
assert textual.app.mimetypes.guess_type("a.svg")[0] == "image/svg+xml"
assert textual.command.CommandPalette.is_open
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_names_when_the_engine_is_slow_to_load_then_they_are_listed_before_it(comm_home) -> None:
    put_entries(comm_home, early={"state": "idle"})
    with Pane([sys.executable, "-c", WITHOUT_ENGINE], os.environ, str(comm_home)) as pane:
        pane.wait_for("early")
        assert "undo" not in pane.get_recent_text()  # no frame offers keys that apply to nothing


@pytest.mark.parametrize("has_registry", [False, True])
def test_session_of_another_terminal_when_the_engine_is_slow_to_load_then_it_is_listed(comm_home, has_registry) -> None:
    if has_registry:
        put_entries(comm_home, early={"state": "idle"})
    folder = Path.home() / ".claude/sessions"
    folder.mkdir(parents=True)
    session = {"sessionId": "1", "cwd": "/src/there-before", "status": "busy"}
    (folder / f"{os.getpid()}.json").write_text(json.dumps(session))
    with Pane([sys.executable, "-c", WITHOUT_ENGINE], os.environ, str(Path.home())) as pane:
        pane.wait_for("there-before")
        assert "No agents yet" not in pane.get_recent_text()


@pytest.mark.guard
async def test_frame_when_the_engine_has_not_started_then_says_that_it_is_loading(comm_home) -> None:
    connection = EngineConnection(put_entries(comm_home, early={"state": "idle"}), os.environ, readonly=True)
    app = SotApp(connection)
    async with app.run_test(size=(100, 30)) as pilot:
        await app.shown.wait()
        assert "Loading …" in "".join(line.text for line in render_screen_lines(app))
        connection.start()
        await until(lambda: "early" in "".join(line.text for line in render_screen_lines(app)), "the list")
        await pilot.pause()
    await connection.close()
