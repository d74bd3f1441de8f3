"""Running the dashboard's process: signals, a closed terminal, crashes and warnings."""

import asyncio
import logging
import os
import signal
import sys
import threading
import warnings
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import crash_log
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.screens import launch
from sot_tui.screens.app import SotApp
from tests.dashboard.unit.list_window import ignore
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard


HOSTILE = "a\x1b[2Jb"


async def test_launch_exits_on_signals_closes_the_engine_and_reports_what_went_wrong(monkeypatch, capsys):
    async def run(app, **_):
        for handle in handlers.values():
            handle()
        assert (app._exit, cancelled) == (True, [{"for_good": True}] * 3)
        app.crash = KeyError(app.dashboard.last_outcome.message)

    async def close():
        connection.parting_message = HOSTILE

    def add_signal_handler(number, *call):
        handlers[number] = partial(*call)

    connection = Scene({})
    handlers = {}
    cancelled = []
    connection.cancel_waiting = lambda **how: cancelled.append(how)
    connection.close = close
    connection.parting_message = ""
    monkeypatch.setattr(launch, "EngineConnection", lambda *_, **__: connection)
    monkeypatch.setattr(launch.UserPreferencesFile, "read", lambda _: UserMarks(error="damaged marks"))
    monkeypatch.setattr(SotApp, "run_async", run)
    monkeypatch.setattr(asyncio.get_running_loop(), "add_signal_handler", add_signal_handler)
    with pytest.raises(KeyError, match="damaged marks"):
        await launch._run_dashboard(None, readonly=True, on="")
    assert (set(handlers), capsys.readouterr().err) == (
        {signal.SIGTERM, signal.SIGHUP, signal.SIGINT},
        "sot-tui: a␛[2Jb\n",
    )


async def test_dashboard_exits_when_its_terminal_closes(monkeypatch):
    answers = [True, False]
    exits = []
    monkeypatch.setattr(launch, "os", SimpleNamespace(isatty=lambda _: answers.pop(0)))
    app = SimpleNamespace(exit=lambda: exits.append("exit"))
    connection = SimpleNamespace(cancel_waiting=lambda **_: exits.append("stop waiting"))
    await launch._exit_when_terminal_closes(app, connection)
    assert exits == ["stop waiting", "exit"]


def test_warnings_and_thread_errors_go_to_the_log_instead_of_the_screen(monkeypatch):
    for owner, name in ((warnings, "showwarning"), (threading, "excepthook"), (sys, "unraisablehook")):
        monkeypatch.setattr(owner, name, ignore)
    monkeypatch.setattr(logging.getLogger(), "handlers", [])
    launch.redirect_python_warnings_to_log()
    logging.getLogger("library").error("text")
    warnings.showwarning("text", UserWarning, "file", 1)
    threading.excepthook(SimpleNamespace(exc_value=None))
    log = Path(crash_log.warnings_log_path(os.environ)).read_text()
    assert [words in log for words in ("ERROR from library", "UserWarning", "a thread failed")] == [True] * 3
