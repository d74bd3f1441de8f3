"""The start: the first frame stands before the engine is loaded, and nothing that is asked for meanwhile is lost."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bench.shared.pane import Pane
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.screens.app import SotApp
from tests.support.polling import eventually
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.real_engine import put_entries

BEHIND = (
    "sot_tui.agents.transcripts.reading.logs",
    "sot_tui.comm.inbox",
    "sot_tui.engine.service",
    "sot_tui.screens.mail.compose",
    "sot_tui.screens.mail.names",
    "sot_tui.screens.mail.screen",
    "sot_tui.screens.terminals.last_exchange",
    "watchfiles",
)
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


def test_first_frame_loads_neither_the_engine_nor_another_screen(comm_home) -> None:
    code = f"""
import os, sys
from sot_tui import cli
from sot_tui.base import preload
def report():
    os.write(1, f"loaded early: {{sys.modules.keys() & {BEHIND!r} or 'nothing'}}.".encode())
    os._exit(0)
preload.stop_deferring_imports = report
cli.main()
"""
    with Pane([sys.executable, "-c", code], os.environ, str(comm_home.parent)) as pane:
        pane.wait_for(r"loaded early: .*\.")
        assert "loaded early: nothing" in pane.get_recent_text()


def test_no_screen_is_read_from_disk_after_all_are_imported() -> None:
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


def test_names_are_listed_before_a_slow_engine_has_loaded(comm_home) -> None:
    put_entries(comm_home, early={"state": "idle"})
    with Pane([sys.executable, "-c", WITHOUT_ENGINE], os.environ, str(comm_home)) as pane:
        pane.wait_for("early")
        assert "undo" not in pane.get_recent_text()  # no frame offers keys that apply to nothing


@pytest.mark.parametrize("has_registry", [False, True])
def test_session_of_another_terminal_is_listed_before_a_slow_engine_has_loaded(comm_home, has_registry) -> None:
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
async def test_frame_says_loading_until_the_engine_has_started(comm_home) -> None:
    connection = EngineConnection(put_entries(comm_home, early={"state": "idle"}), os.environ, readonly=True)
    app = SotApp(connection)
    async with app.run_test(size=(100, 30)) as pilot:
        await app.shown.wait()
        assert "Loading …" in "".join(line.text for line in render_screen_lines(app))
        connection.start()
        await eventually(lambda: "early" in "".join(line.text for line in render_screen_lines(app)), "the list")
        await pilot.pause()
    await connection.close()
