"""Closes a dashboard once a new build is installed, and puts the user back where they were in the next one.

Keys are ignored in between, and then until the next pause in typing. Passing them on is not safe: some are lost with
the old process, and the rest of a sentence can mean the opposite of the whole.
"""

import asyncio
import json
import os
from collections.abc import Awaitable, Callable
from time import monotonic

from sot_tui.base import about, json_values
from sot_tui.screens.answers import guards
from sot_tui.screens.internals.app import get_terminal_driver
from sot_tui.screens.upgrade.pause import is_good_moment
from sot_tui.screens.upgrade.position import UserPosition, record_position, restore_position
lazy from sot_tui.screens.app import SotApp

_VARIABLE = "SOT_TUI_PLACE"
_NOTICE_SECS = 3600.0
_POLL_SECS = 0.1


async def close_for_new_build(
    app: SotApp, wait_for_new_build: Callable[[Callable[[], bool]], Awaitable[None]]
) -> UserPosition | None:
    """Wait for a new build and a good moment, close the app, and return where the user was.

    In a browser, only ask for a reload and return None: the page's connection would end with the app.
    """
    driver = get_terminal_driver(app)
    if driver is None:
        await wait_for_new_build(lambda: True)
        app.show_toast("sot-tui was upgraded. Reload this page", succeeded=True, secs=_NOTICE_SECS)
        return None

    def can_close() -> bool:
        idle_secs = monotonic() - max(app.last_input_at, driver.started_at)
        return app.is_running and driver.has_terminal and is_good_moment(app, idle_secs)

    await wait_for_new_build(can_close)
    position = record_position(app)
    driver.keep_raw_mode_on_exit()
    app.ignores_input = True
    app.exit()
    return position


def encode_position_as_environment(position: UserPosition) -> dict[str, str]:
    return {_VARIABLE: json.dumps(json_values.encode_value(position))}


def take_position_from_environment() -> UserPosition | None:
    """Return the position that the previous build has passed on. It is removed, so that agents do not inherit it."""
    try:
        return json_values.decode_stored(UserPosition, json.loads(os.environ.pop(_VARIABLE)))
    except KeyError, ValueError:
        return None


async def return_to_position(app: SotApp, position: UserPosition) -> None:
    """Restore the user's position, say what has happened, and accept input again."""
    notice = f"Restarted with sot-tui {about.get_package_version()}"
    try:
        # A widget's timers work only if they are started in the app's context.
        await app.run_worker(restore_position(app, position), exit_on_error=False).wait()
        while (ignored_at := app.last_ignored_key_at) is not None and monotonic() - ignored_at < guards.PAUSE_SECS:
            app.machine_state.show_error(f"{notice}. Keys are ignored until you pause")
            await asyncio.sleep(_POLL_SECS)
    finally:
        app.ignores_input = False
    has_ignored_keys = app.last_ignored_key_at is not None
    app.machine_state.show_success(f"{notice}. What you typed meanwhile was ignored" if has_ignored_keys else notice)
