"""The hook that forwards a permission request or question to the engine, and waits while the dialog is open.

It never decides anything itself. Without an engine, a dialog or an answer it exits silently, and the agent continues as
if there were no hook. Agents do not stop the hook when the user answers in the terminal, so it watches the dialog.
"""

from __future__ import annotations

import json
import select
from contextlib import suppress

from sot_tui.agents import codex
from sot_tui.agents.sessions import claude_files, handle_links
from sot_tui.agents.sessions.session import Files
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.wire import hook_to_engine

if TYPE_CHECKING:
    from _socket import socket
    from collections.abc import Callable, Mapping

    from sot_tui.agents.doors.bell_files import Bell
    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home
    from sot_tui.hooks.hook_input import Input

LOOK_SECS = 0.2
SHOW_SECS = 3.0
"""How long to wait for the dialog to appear. A session without a terminal shows none, and waits for the hook."""
SUBAGENT_SECS = 0.5
"""How long to wait for a subagent's dialog. A background subagent shows it only after the hook has exited."""
RETURN_SECS = 10.0
"""How long to wait for the engine to come back while the hook is keeping the dialog hidden."""


class Dialog:
    """Tracks, from inside the hook, whether the agent's dialog for one request is open."""

    def __init__(self, home: Home, environ: Mapping[str, str], table: Table, signal_file: Bell, event: Input) -> None:
        self._home, self.table, self.event, self._bell = home, table, event, signal_file
        self._files, self._folder = Files(home.disk), table.folder_in(environ)
        self.began = self._opened = home.clock.now()
        self._agent = handle_links.agent_above(home.procs.pid())[0]
        self.is_hidden = table.hook_hides_dialog or event.text("hook_event_name") == "Elicitation"
        self.is_served = codex.SERVER in processes.words_of(self._agent)
        """Whether the agent runs as a server, which is a better answer channel than this hook."""
        self._start = home.procs.start_of(self._agent) if self._agent else None
        # If the session has several dialogs waiting, only this tool call's completion shows that this one was answered.
        mark = event.tool_mark(environ)
        if event.text("tool_name"):
            signal_file.mark(mark)
        self.mark = mark if signal_file.has(mark) else ""

    def comes_up(self) -> bool:
        """Wait until the dialog is shown or known to be hidden. Returns False if there is no dialog."""
        is_main = not self.event.text("agent_id")
        deadline = self._home.clock.monotonic() + (SHOW_SECS if is_main else SUBAGENT_SECS)
        while not self.is_hidden:
            report = claude_files.report_of(self._files, self._folder, self._agent)
            is_late = self._home.clock.monotonic() > deadline
            if report.asks:
                self._opened = max(self.began, report.since)
                break
            if is_main and (report.since > self.began or is_late):
                return False
            self.is_hidden = is_late
            self._home.clock.sleep(LOOK_SECS / 10)
        return True

    def is_open(self) -> bool:
        """Return whether the dialog still needs an answer."""
        if self._start is None or self._home.procs.start_of(self._agent) != self._start:
            return False
        if self.is_hidden:
            return True
        tool_input = self.event.below("tool_input")
        if tool_input.text("planFilePath") and not self._says(tool_input.text("planFilePath"), tool_input.text("plan")):
            return False  # the plan file has changed, so a yes would approve a plan that was not shown
        report = claude_files.report_of(self._files, self._folder, self._agent)
        return bool(report.state) and report.since <= self._opened and (not self.mark or self._bell.has(self.mark))

    def _says(self, path: str, text: str) -> bool:
        try:
            return (
                self._home.disk.read_up_to(path, hook_to_engine.LINE_BYTES).decode("utf-8", "replace").split()
                == text.split()
            )
        except OSError:
            return False


def ask(home: Home, state: Mapping[str, str], dialog: Dialog, write_answer: Callable[[bytes], None]) -> None:
    """Send the request to the engine, wait for the user's answer, and pass it to `write_answer`."""
    connection = None if dialog.is_served else hook_to_engine.connect(home, state)
    if connection is None or not dialog.comes_up():
        return
    fields = {
        "agent": dialog.table.key,
        "since": dialog.began,
        "hidden": dialog.is_hidden,
        "event": dialog.event.fields,
    }
    request = json.dumps({**fields, "mark": dialog.mark}).encode()
    while connection is not None and len(request) < hook_to_engine.LINE_BYTES:
        with suppress(OSError):
            connection.sendall(request + b"\n")
            if answer := _answer(connection, dialog):
                write_answer(answer)
                with suppress(OSError):
                    connection.sendall(hook_to_engine.TAKEN)
            return
        connection.close()
        connection = _next_engine(home, state, dialog)


def _answer(connection: socket, dialog: Dialog) -> bytes:
    """Wait for the engine's answer; empty if the dialog closes first. Raises OSError if the connection is lost."""
    line = b""
    while dialog.is_open():
        if line.endswith(b"\n"):
            return line.lstrip()
        if select.select([connection], [], [], LOOK_SECS)[0]:
            part = connection.recv(hook_to_engine.LINE_BYTES)
            if not part:
                raise ConnectionError
            line += part
    return b""


def _next_engine(home: Home, state: Mapping[str, str], dialog: Dialog) -> socket | None:
    deadline = home.clock.monotonic() + (RETURN_SECS if dialog.is_hidden else float("inf"))
    while dialog.is_open() and home.clock.monotonic() < deadline:
        home.clock.sleep(2 * LOOK_SECS)
        if connection := hook_to_engine.connect(home, state):
            return connection
    return None
