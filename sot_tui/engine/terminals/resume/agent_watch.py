"""Resumes an agent that Ctrl+Z has suspended, and records the permission mode and model that the agent shows.

This code runs in the process that hosts the agent's terminal.
"""

import os
import re
import signal
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents import catalog, chosen_model, permission_modes
from sot_tui.wake.cells import join_cell_text
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
lazy from sot_tui.wake.terminal import ScreenSnapshot

CONTINUE_AFTER_SECS = (0.2, 0.5, 1.0, 2.0, 4.0, 8.0)
"""Delays after Ctrl+Z at which SIGCONT is sent. It is repeated, because we cannot tell when the agent has stopped."""

_CTRL_Z = re.compile(rb"\x1a|\x1b\[122(?::\d*)*;(?:5|69|133|197)(?::\d)?u|\x1b\[27;5;122~")
"""The plain key, and its forms in the kitty keyboard protocol and with modifyOtherKeys."""


class SuspendedAgentResumer:
    """Resumes an agent that suspends itself on Ctrl+Z, since there is no shell in which to type `fg`.

    A job started from a shell in the terminal is left alone, because `fg` works there.
    """

    def __init__(self, child: AgentProcess) -> None:
        self._child = child
        self._signal_times: list[float] = []

    @property
    def next_sigcont_time(self) -> float | None:
        """The monotonic time at which to send the suspended agent its next SIGCONT; None if none is scheduled."""
        return self._signal_times[0] if self._signal_times else None

    def schedule_sigcont_on_ctrl_z(self, data: bytes, now: float) -> None:
        """If the typed input contains Ctrl+Z, schedule SIGCONT signals to undo the agent's suspension.

        Does nothing if another job is in the terminal's foreground.
        """
        if _CTRL_Z.search(data):
            with suppress(OSError):
                if os.tcgetpgrp(self._child.fd) == self._child.pid:
                    self._signal_times = [now + secs for secs in CONTINUE_AFTER_SECS]

    def send_sigcont_if_due(self, now: float) -> None:
        """Send SIGCONT to the agent's process group if the time scheduled after a Ctrl+Z has come."""
        if self._signal_times and now >= self._signal_times[0]:
            del self._signal_times[0]
            if self._child.exit_status is None:
                with suppress(OSError):
                    os.killpg(self._child.pid, signal.SIGCONT)


class AgentSettingsRecorder:
    """Saves the permission mode and the model shown on the agent's screen whenever they change."""

    def __init__(self, disk: Disk, row_folder: str) -> None:
        self._disk = disk
        self._row_folder = row_folder
        self._stored_mode = ("", "")
        self._stored_model: chosen_model.ModelChoice | None = None
        self._revision = -1

    def record_from_screen(self, program: str, screen: Callable[[], ScreenSnapshot]) -> None:
        """Read the screen, if `program` is an agent that shows either."""
        definition = catalog.find_agent_by_program(program)
        if definition is None or not (definition.modes or definition.model_notice):
            return
        shown = screen()
        if shown.revision == self._revision:
            return
        lines: list[str] = []
        for row in reversed(shown.rows):
            line = join_cell_text(row).rstrip()
            if line:
                lines.insert(0, line)
            if len(lines) == permission_modes.FOOTER_LINES:
                break
        with suppress(OSError):  # retried at the next poll
            self._record_mode(definition, lines)
            self._record_model(definition, lines)
            self._revision = shown.revision

    def _record_mode(self, definition: AgentDefinition, lines: list[str]) -> None:
        mode = permission_modes.read_permission_mode_from_screen(definition, lines)
        if mode and (definition.key, mode) != self._stored_mode:
            permission_modes.store_permission_mode(self._disk, self._row_folder, definition, mode)
            self._stored_mode = (definition.key, mode)

    def _record_model(self, definition: AgentDefinition, lines: list[str]) -> None:
        choice = chosen_model.read_choice_from_screen(definition, lines) if definition.model_notice else None
        if choice and choice != self._stored_model:
            chosen_model.store_choice(self._disk, self._row_folder, definition.key, choice)
            self._stored_model = choice
