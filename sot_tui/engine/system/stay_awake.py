"""Keeps a Mac from sleeping in away mode, since a sleeping Mac runs no agent and takes no answer from a phone."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.engine.features import add_service
from sot_tui.engine.service_supervisor import wait_for_event

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore

CHECK_SECS = 5.0
"""How often to check that `caffeinate` is still running."""


async def prevent_sleep_while_away(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Run `caffeinate` whenever away mode is on. Raises RefusedError if it cannot be started, or exits."""
    changed = asyncio.Event()
    unsubscribe = core.subscribe_to_changes(changed.set)
    try:
        while True:
            if not core.fleet.away:
                mark_healthy()
            while not core.fleet.away:
                changed.clear()
                await changed.wait()
            await _run_caffeinate_while_away(core, changed, mark_healthy)
    finally:
        unsubscribe()


async def _run_caffeinate_while_away(
    core: EngineCore, changed: asyncio.Event, mark_healthy: Callable[[], None]
) -> None:
    # -i lets the display sleep and lock. -w ends it with this process, even after a kill.
    command = ("caffeinate", "-i", "-w", str(os.getpid()))
    null = subprocess.DEVNULL
    try:
        process = await asyncio.create_subprocess_exec(
            *command, env=core.environ, cwd="/", stdin=null, stdout=null, stderr=null, start_new_session=True
        )
    except OSError as error:
        raise RefusedError(f"this Mac may fall asleep: caffeinate could not be started: {error.strerror}") from error
    try:
        while core.fleet.away:
            changed.clear()
            is_quiet = not await wait_for_event(changed, CHECK_SECS)
            if process.returncode is not None:
                raise RefusedError(f"this Mac may fall asleep: caffeinate exited with {process.returncode}")
            if is_quiet:
                mark_healthy()
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


add_service("stay awake", prevent_sleep_while_away, only_if=lambda _: sys.platform == "darwin")
