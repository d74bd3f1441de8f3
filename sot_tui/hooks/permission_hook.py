"""The hook that puts a permission or a question before the engine, and waits while the dialog is open.

It never says a word of its own: without an engine, a dialog or an answer it ends in silence, and the agent goes on as
if there were no hook. An agent does not end it after a yes at the terminal, so it watches the dialog itself.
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
"""Seconds in which the dialog has to come up; a session without a terminal shows none, and waits for the hook."""
SUBAGENT_SECS = 0.5
"""The same for a sub-agent: the dialog of one in the background comes only when the hook has ended."""
RETURN_SECS = 10.0
"""Seconds for which a hook that hides the dialog waits for a lost engine."""


class Dialog:
    """The dialog of one request, as its hook can know it."""

    def __init__(self, home: Home, environ: Mapping[str, str], table: Table, bell: Bell, event: Input) -> None:
        self._home, self.table, self.event, self._bell = home, table, event, bell
        self._files, self._folder = Files(home.disk), table.folder_in(environ)
        self.began = self._opened = home.clock.now()
        self._agent = handle_links.agent_above(home.procs.pid())[0]
        self.is_hidden = table.hook_hides_dialog or event.text("hook_event_name") == "Elicitation"
        self.is_served = codex.SERVER in processes.words_of(self._agent)
        """Its agent's server is the better door."""
        self._start = home.procs.start_of(self._agent) if self._agent else None
        # While another dialog of the session waits, only the end of this one's tool tells that it was answered.
        mark = event.tool_mark(environ)
        if event.text("tool_name"):
            bell.mark(mark)
        self.mark = mark if bell.has(mark) else ""

    def comes_up(self) -> bool:
        """Wait until it is shown or known to be hidden, and tell whether there is one at all."""
        is_main = not self.event.text("agent_id")
        deadline = self._home.clock.monotonic() + (SHOW_SECS if is_main else SUBAGENT_SECS)
        while not self.is_hidden:
            said = claude_files.report_of(self._files, self._folder, self._agent)
            is_late = self._home.clock.monotonic() > deadline
            if said.asks:
                self._opened = max(self.began, said.since)
                break
            if is_main and (said.since > self.began or is_late):
                return False
            self.is_hidden = is_late
            self._home.clock.sleep(LOOK_SECS / 10)
        return True

    def is_open(self) -> bool:
        """Tell whether an answer is still wanted."""
        if self._start is None or self._home.procs.start_of(self._agent) != self._start:
            return False
        if self.is_hidden:
            return True
        given = self.event.below("tool_input")
        if given.text("planFilePath") and not self._says(given.text("planFilePath"), given.text("plan")):
            return False  # a yes would approve the file, and not the plan that was shown
        said = claude_files.report_of(self._files, self._folder, self._agent)
        return bool(said.state) and said.since <= self._opened and (not self.mark or self._bell.has(self.mark))

    def _says(self, path: str, text: str) -> bool:
        try:
            return (
                self._home.disk.read_up_to(path, hook_to_engine.LINE_BYTES).decode("utf-8", "replace").split()
                == text.split()
            )
        except OSError:
            return False


def ask(home: Home, state: Mapping[str, str], dialog: Dialog, say: Callable[[bytes], None]) -> None:
    """Wait for the person's answer, and `say` it to the agent."""
    connection = None if dialog.is_served else hook_to_engine.connect(home, state)
    if connection is None or not dialog.comes_up():
        return
    said = {"agent": dialog.table.key, "since": dialog.began, "hidden": dialog.is_hidden, "event": dialog.event.fields}
    request = json.dumps({**said, "mark": dialog.mark}).encode()
    while connection is not None and len(request) < hook_to_engine.LINE_BYTES:
        with suppress(OSError):
            connection.sendall(request + b"\n")
            if answer := _answer(connection, dialog):
                say(answer)
                with suppress(OSError):
                    connection.sendall(hook_to_engine.TAKEN)
            return
        connection.close()
        connection = _next_engine(home, state, dialog)


def _answer(connection: socket, dialog: Dialog) -> bytes:
    """Return what is to be printed, if anything; raises OSError when the engine is lost."""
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
