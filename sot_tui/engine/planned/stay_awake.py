"""Prevents sleep while planned work remains, and on a Mac also in away mode. A closed lid still wins."""

import asyncio
import os
import re
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from itertools import chain

from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.engine.features import add_service
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.fleet.planned.readiness import has_unattended_work
lazy from sot_tui.engine.core import EngineCore

CHECK_SECS = 5.0
"""How often to check that the program which prevents sleep is still running."""
LINGER_SECS = 15.0
"""How long the machine stays awake after the last work, to bridge the gaps between turns and checks."""
_SYSTEMD = ("systemd-inhibit", "--what=sleep", "--who=sot-tui", "--why=Planned tasks remain")
_GNOME = ("gnome-session-inhibit", "--app-id", "sot-tui", "--reason", "Planned tasks remain", "--inhibit", "suspend")
_SYSTEMD_HEEDS_OWN_LOCK = 257
"""Before this systemd version, a lock did not stop the user who held it, nor therefore their desktop."""


def can_prevent_sleep(environ: Mapping[str, str]) -> bool:
    """Return whether our locks are known to keep this machine awake. It asks the system, which blocks."""
    locks = _list_working_locks(environ) if sys.platform != "darwin" else None
    if locks is None or _GNOME in locks:
        return True
    if _SYSTEMD not in locks or "GNOME" in environ.get("XDG_CURRENT_DESKTOP", ""):
        return False
    output = runner.run_and_capture_stdout((_SYSTEMD[0], "--version"), CHECK_SECS, env=environ)
    version = re.match(r"systemd (\d+)", output)
    return bool(version and int(version[1]) >= _SYSTEMD_HEEDS_OWN_LOCK)


def _list_working_locks(environ: Mapping[str, str]) -> list[tuple[str, ...]]:
    """Return the commands that can take a sleep lock here, by trying each one.

    Both are needed: systemd often refuses over ssh, and GNOME's idle suspend heeds only its own lock.
    """
    locks: list[tuple[str, ...]] = []
    for lock in (_SYSTEMD, _GNOME):
        with suppress(OSError):
            if not runner.run_program([*lock, "true"], CHECK_SECS, env=environ).code:
                locks.append(lock)
    return locks


class SleepGuard:
    """Runs a program that prevents sleep, for as long as there is unattended work."""

    def __init__(self, core: EngineCore, *, is_mac: bool = sys.platform == "darwin") -> None:
        self._core = core
        self._is_mac = is_mac
        self._changed = asyncio.Event()
        self._worked_at: float | None = None
        """When unattended work was last seen (monotonic time), or None once that is over `LINGER_SECS` ago."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Raises RefusedError if the program that prevents sleep cannot be started, or exits."""
        core = self._core
        unsubscribe = core.subscribe_to_changes(self._changed.set)
        try:
            while True:
                while not self._is_needed():
                    mark_healthy()
                    self._changed.clear()
                    await self._changed.wait()
                if self._is_mac:  # -i lets the display sleep and lock. -w ends it with this process, even after a kill
                    await self._run_while_needed(("caffeinate", "-i", "-w", str(os.getpid())), mark_healthy)
                elif locks := await core.pool.run(partial(_list_working_locks, core.environ)):
                    await self._run_while_needed((*chain(*locks), "cat"), mark_healthy)  # it ends with its input
                else:  # the plan has said so
                    mark_healthy()
                    await asyncio.sleep(60 * CHECK_SECS)
        finally:
            unsubscribe()

    def _is_needed(self) -> bool:
        fleet = self._core.fleet
        clock = self._core.home.clock
        if has_unattended_work(fleet, clock.now(), counts_running=bool(self._core.get(TaskStore).tasks)):
            self._worked_at = clock.monotonic()
        elif self._worked_at is not None and clock.monotonic() > self._worked_at + LINGER_SECS:
            self._worked_at = None
        return self._worked_at is not None or (fleet.is_away and self._is_mac)

    async def _run_while_needed(self, command: tuple[str, ...], mark_healthy: Callable[[], None]) -> None:
        null = subprocess.DEVNULL
        risk = f"this machine may fall asleep: {command[0]}"
        try:
            process = await asyncio.create_subprocess_exec(
                *command, env=self._core.environ, cwd="/", start_new_session=True,
                stdin=subprocess.PIPE, stdout=null, stderr=null,
            )  # fmt: skip
        except OSError as error:
            raise RefusedError(f"{risk} could not be started: {error.strerror}") from error
        try:
            while self._is_needed():
                self._changed.clear()
                is_quiet = not await wait_for_event(self._changed, CHECK_SECS)
                if process.returncode is not None:
                    raise RefusedError(f"{risk} exited with {process.returncode}")
                if is_quiet:
                    mark_healthy()
        finally:
            if process.stdin:
                process.stdin.close()
            if process.returncode is None:
                process.kill()
            await process.wait()


add_service("stay awake", lambda core, healthy: SleepGuard(core).run(healthy))
