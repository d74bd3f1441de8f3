"""Records when the user left and came back (`tui/absence.json`). They are gone in away mode, and with no dashboard."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.features import add_service
from sot_tui.fleet.checks.morning import LONG_ABSENCE_SECS, has_tasks
from sot_tui.fleet.values.attention import Absence
lazy from sot_tui.engine.core import EngineCore


def _parse(fields: dict[str, Any]) -> tuple[float, Absence]:
    """Return when the current absence began (0 if the user is here), and the last finished absence."""
    return decode_stored(float, fields["left_at"]), decode_stored(Absence, fields)


class AbsenceTracker:
    """Publishes the current or last absence as `Fleet.absence`, which sets the period that a summary covers.

    Nothing is published until there are tasks to sum up.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._changed = asyncio.Event()
        self._file = JsonFile(core.home.disk, f"{paths.tui_state_folder(core.environ)}/absence.json")
        self._has_dashboard = core.options.has_window
        self._left_at = 0.0
        self._last = Absence()
        """The last finished absence that was long, or in which some work finished."""

    def set_dashboard_open(self, *, is_open: bool) -> None:
        self._has_dashboard = is_open
        self._changed.set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        await core.get(CheckStore).load()
        saved = await core.run_in_thread("storage", partial(self._file.read_or_default, _parse, (0.0, Absence())))
        (self._left_at, self._last) = saved
        was_away = core.fleet.is_away
        unsubscribe = core.subscribe_to_changes(self._changed.set)
        try:
            while True:
                self._changed.clear()
                fleet = core.fleet
                self._update(
                    is_gone=fleet.is_away or not self._has_dashboard, has_said_so=fleet.is_away and not was_away
                )
                was_away = fleet.is_away
                current = Absence(self._left_at) if self._left_at else self._last
                if current != fleet.absence and has_tasks(fleet):
                    core.update_fleet(absence=current)
                if (self._left_at, self._last) != saved and (has_tasks(fleet) or saved[0]):
                    saved = self._left_at, self._last
                    with suppress(OSError):  # after a restart, the summary then starts later
                        fields = {"left_at": self._left_at, **encode_value(self._last)}
                        await core.run_in_thread("storage", partial(self._file.write, fields))
                mark_healthy()
                await self._changed.wait()
        finally:
            unsubscribe()

    def _update(self, *, is_gone: bool, has_said_so: bool) -> None:
        """Begin or end an absence. `has_said_so` means that away mode was just turned on, which begins a new one."""
        now = self._core.home.clock.now()
        left_at = self._left_at
        if is_gone:
            self._left_at = left_at if left_at and not has_said_so else now
        elif left_at:
            # Reopening the dashboard must not replace the night with a minute in which nothing happened.
            finished = (record.check.turn_ended_at for record in self._core.get(CheckStore).records.values())
            absence = Absence(left_at, now)
            if now - left_at >= LONG_ABSENCE_SECS or any(map(absence.began_by, finished)):
                self._last = absence
            self._left_at = 0.0


add_service("absence", lambda core, healthy: core.get(AbsenceTracker).run(healthy))
