"""Applies the user's settings to the running dashboard, and opens them in the editor."""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress

lazy from textual.app import App

from sot_tui.keys.settings import load_keymap
from sot_tui.screens import actions
from sot_tui.screens.terminals import reserved_keys
lazy from sot_tui.base.config import Config, SettingsFile
lazy from sot_tui.screens.mail.editor import edit_file
lazy from sot_tui.screens.window_state import MachineState

POLL_SECS = 2.0
_NEED_RESTART = ("operator", "agent_folders", "ascii", "mouse")
_TEMPLATE = """\
# Settings for sot-tui. Remove a line's first # and save to apply it.
# `sot-tui info` lists every setting.

# theme = "sot-light"
# bell = true                  # ring when an agent needs you
# quiet_hours = "22:00-07:00"  # no phone notifications
# leave_key = "f8"             # back from an agent's terminal

# Keys come last. `sot-tui info --keys` lists every action.
# [keys]
# new_agent = ["n", "ctrl+n"]
# snooze = "s"
"""


class LiveSettings:
    """Applies changes in the settings file to the running dashboard: its key bindings, editor and viewer."""

    def __init__(
        self, file: SettingsFile, machine_state: MachineState, on_change: Callable[[Config], None], *, readonly: bool
    ) -> None:
        """Apply the current settings. `on_change` is called with the new settings whenever the file changes later."""
        self._file = file
        self._machine_state = machine_state
        self._on_change = on_change
        self._readonly = readonly
        self._at_start = file.config
        self._apply_settings_to_window(file.config)

    def _apply_settings_to_window(self, config: Config) -> None:
        state = self._machine_state
        state.dashboard.editor = config.get_str("editor")
        state.dashboard.viewer = config.get_str("viewer")
        state.dashboard.keys, error = reserved_keys.read_reserved_keys(config)
        keymap, warnings = load_keymap(config)
        actions.set_active_keymap(keymap)
        state.dashboard.key_warnings = (error, *warnings) if error else tuple(warnings)

    async def poll_settings_file_for_changes(self) -> None:
        """Poll the settings file and apply any changes to the dashboard, until cancelled."""
        while True:
            await asyncio.sleep(POLL_SECS)
            await self.apply_changed_settings()

    async def apply_changed_settings(self) -> None:
        """Apply the settings file if it has changed, and show a confirmation or, if there is one, a warning."""
        if not await asyncio.to_thread(self._file.reload_if_changed):
            return
        config = self._file.config
        state = self._machine_state
        if not config.unreadable:  # a typing error must not give the user's keys their default meanings
            self._apply_settings_to_window(config)
        state.dashboard.last_outcome = None
        if not config.warnings and not state.dashboard.key_warnings:
            waiting = [name for name in _NEED_RESTART if config.values[name] != self._at_start.values[name]]
            exception = f", except {', '.join(waiting)}: restart for that" if waiting else ""
            state.show_success(f"Settings applied{exception}")
        self._on_change(config)

    async def open_settings_file_in_editor(self, app: App[None]) -> None:
        """Open the settings file in the editor. If it is missing, first create it with commented examples."""
        path = self._file.config.path
        if self._readonly:
            self._machine_state.show_error(f"This window is read-only. The settings are in {path}")
            return
        try:
            await asyncio.to_thread(_create_settings_file_if_missing, path)
        except OSError as failure:
            self._machine_state.show_error(f"{path} could not be created: {failure.strerror}")
            return
        error = await edit_file(app, self._machine_state.dashboard.editor, path)
        await self.apply_changed_settings()
        if error:
            self._machine_state.show_error(f"{error}. The settings are in {path}")


def _create_settings_file_if_missing(path: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with suppress(FileExistsError), open(path, "x", encoding="utf-8") as file:
        file.write(_TEMPLATE)
