"""The hook that forwards a permission request or question to the engine, and waits while the dialog is open.

It never decides anything itself. Without an engine, a dialog or an answer it exits silently, and the agent continues as
if there were no hook. Agents do not stop the hook when the user answers in the terminal, so it watches the dialog.
"""

import json
import select
from collections.abc import Callable, Mapping
from contextlib import suppress
lazy from _socket import socket

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.session import CachedFileReader
from sot_tui.base import processes
from sot_tui.client import hook_to_engine, start_lock
lazy from sot_tui.agents.channels.signal_files import SignalFile
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.hook_input import HookInput

POLL_SECS = 0.2
DIALOG_TIMEOUT_SECS = 3.0
"""How long to wait for the dialog to appear. A session without a terminal shows none, and waits for the hook."""
SUBAGENT_DIALOG_TIMEOUT_SECS = 0.5
"""How long to wait for a subagent's dialog. A background subagent shows it only after the hook has exited."""
RECONNECT_TIMEOUT_SECS = 10.0
"""How long to wait for the engine to come back while the hook is keeping the dialog hidden."""


class PermissionDialogWatcher:
    """Lets the permission hook check whether the agent is still showing the dialog for its request.

    The watcher remembers the agent's process and the time at which the dialog opened. The dialog counts as closed once
    that process exits, the agent reports a newer status, or the tool call completes.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        definition: AgentDefinition,
        signal_file: SignalFile,
        event: HookInput,
    ) -> None:
        self._home = home
        self.definition = definition
        self.event = event
        self._signal_file = signal_file
        self._files = CachedFileReader(home.disk)
        self._folder = definition.config_folder(environ)
        self._adapter = get_adapter(definition.key)
        self.started_at = self._opened_at = home.clock.now()
        self._agent_pid = handle_links.find_ancestor_agent(home.procs.pid())[0]
        self.is_hidden = definition.hook_hides_dialog or event.get_str("hook_event_name") == "Elicitation"
        """Whether the agent shows the dialog only after this hook has exited, so that it cannot be watched."""
        self.has_agent_server = catalog.is_server(processes.read_arguments_or_process_name(self._agent_pid))
        """Whether the agent runs as a server, which is a better answer channel than this hook."""
        self._agent_start_time = home.procs.read_process_start_time(self._agent_pid) if self._agent_pid else None
        # If the session has several dialogs waiting, only this tool call's completion shows that this one was answered.
        mark = event.tool_call_hash(environ)
        if event.get_str("tool_name"):
            signal_file.create_flag_file(mark)
        self.mark = mark if signal_file.has_flag_file(mark) else ""
        """The name of the flag file that is deleted when this tool call completes; empty if there is none."""

    def wait_for_dialog(self) -> bool:
        """Wait for the agent to show the permission dialog. Return False if the agent continues without showing it.

        Return True without seeing the dialog in two cases: it is known to be hidden while the hook runs, or it belongs
        to a subagent and the wait times out.
        """
        is_main = not self.event.get_str("agent_id")
        deadline = self._home.clock.monotonic() + (DIALOG_TIMEOUT_SECS if is_main else SUBAGENT_DIALOG_TIMEOUT_SECS)
        while not self.is_hidden:
            report = self._adapter.read_status(self._files, self._folder, self._agent_pid)
            is_late = self._home.clock.monotonic() > deadline
            if report.is_blocked:
                self._opened_at = max(self.started_at, report.since)
                break
            # A status newer than the request means that the agent went on without a dialog.
            if is_main and (report.since > self.started_at or is_late):
                return False
            self.is_hidden = is_late  # only for a subagent, whose dialog may be waiting for this hook to exit
            self._home.clock.sleep(POLL_SECS / 10)
        return True

    def is_dialog_open(self) -> bool:
        """Return whether the dialog still needs an answer."""
        if (
            self._agent_start_time is None
            or self._home.procs.read_process_start_time(self._agent_pid) != self._agent_start_time
        ):
            return False
        if self.is_hidden:
            return True
        tool_input = self.event.get_object_field("tool_input")
        plan_path = tool_input.get_str("planFilePath")
        if plan_path and not self._file_matches_text(plan_path, tool_input.get_str("plan")):
            return False  # the plan file has changed, so a yes would approve a plan that was not shown
        report = self._adapter.read_status(self._files, self._folder, self._agent_pid)
        return (
            bool(report.state)
            and report.since <= self._opened_at
            and (not self.mark or self._signal_file.has_flag_file(self.mark))
        )

    def _file_matches_text(self, path: str, text: str) -> bool:
        try:
            data = self._home.disk.read_with_size_limit(path, hook_to_engine.LINE_BYTES)
        except OSError:
            return False
        return data.decode("utf-8", "replace").split() == text.split()


def forward_permission_request(
    home: CommHome,
    engine_environ: Mapping[str, str],
    dialog: PermissionDialogWatcher,
    write_answer: Callable[[bytes], None],
) -> None:
    """Send the request to the engine, wait for the user's answer, and pass it to `write_answer`."""
    if dialog.has_agent_server:
        return
    is_engine_starting = start_lock.is_held(engine_environ)
    connection = hook_to_engine.connect_to_engine(home, engine_environ)
    if not (connection or is_engine_starting) or not dialog.wait_for_dialog():
        return
    connection = connection or _reconnect_to_engine(home, engine_environ, dialog)
    fields = {
        "agent": dialog.definition.key,
        "since": dialog.started_at,
        "hidden": dialog.is_hidden,
        "event": dialog.event.fields,
    }
    request = json.dumps({**fields, "mark": dialog.mark}).encode()
    while connection is not None and len(request) < hook_to_engine.LINE_BYTES:
        with suppress(OSError):
            connection.sendall(request + b"\n")
            answer = _wait_for_user_answer(connection, dialog)
            if answer:
                write_answer(answer)
                with suppress(OSError):
                    connection.sendall(hook_to_engine.ANSWER_CONFIRMED)
            return
        # The engine has gone, perhaps to restart. The next one must be told of the request again.
        connection.close()
        connection = _reconnect_to_engine(home, engine_environ, dialog)


def _wait_for_user_answer(connection: socket, dialog: PermissionDialogWatcher) -> bytes:
    """Wait for the engine's answer; empty if the dialog closes first. Raises OSError if the connection is lost."""
    line = b""
    while dialog.is_dialog_open():
        # Tested here, so that an answer is used only if the dialog was still open after it arrived.
        if line.endswith(b"\n"):
            return line.lstrip()
        if select.select([connection], [], [], POLL_SECS)[0]:
            part = connection.recv(hook_to_engine.LINE_BYTES)
            if not part:
                raise ConnectionError
            line += part
    return b""


def _reconnect_to_engine(
    home: CommHome, engine_environ: Mapping[str, str], dialog: PermissionDialogWatcher
) -> socket | None:
    """Wait for an engine to listen again. Return None if the dialog closes first.

    The user cannot answer a hidden dialog in the terminal while this waits, so only then is there a timeout.
    """
    deadline = home.clock.monotonic() + (RECONNECT_TIMEOUT_SECS if dialog.is_hidden else float("inf"))
    while dialog.is_dialog_open() and home.clock.monotonic() < deadline:
        home.clock.sleep(2 * POLL_SECS)
        connection = hook_to_engine.connect_to_engine(home, engine_environ)
        if connection:
            return connection
    return None
