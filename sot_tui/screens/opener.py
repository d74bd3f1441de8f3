"""Loads screens lazily after the first frame, and opens screens for code that cannot import them.

A screen normally opens another by importing it and calling `push_screen` or `push_screen_and_await_result`. A base
class cannot import its own subclasses, so it names one to `machine_state.open`, and the app creates it here.
"""

import asyncio
from collections.abc import Sequence
from pathlib import Path

lazy from textual.app import App
lazy from textual.widget import AwaitMount

from sot_tui.base import preload
lazy from sot_tui.screens.dialogs.recover import LockRecoveryDialog
lazy from sot_tui.screens.mail.compose import compose_broadcast, compose_new_message
lazy from sot_tui.screens.mail.unsent import DraftsScreen
lazy from sot_tui.screens.window_state import MachineState, SharedScreen

_FOLDER = Path(__file__).parent
FIRST_STYLESHEETS = (_FOLDER / "app.tcss", _FOLDER / "list/nav.tcss")
everything_imported = asyncio.Event()


def list_deferred_stylesheets() -> list[Path]:
    """Return the style sheets that the first frame does not need.

    Widget sheets come before screen sheets, so that a screen's rules override a widget's.
    """
    paths = (path for path in _FOLDER.rglob("*.tcss") if path not in FIRST_STYLESHEETS)
    return sorted(paths, key=lambda path: (path.parent.name != "widgets", path))


async def import_screens_and_engine(deferred: Sequence[str] = ()) -> None:
    """Import every screen and the whole engine now, and all that the modules `deferred` have left for later.

    A module imported later could come from a newer version, if sot-tui is upgraded while the dashboard runs.
    """
    steps = preload.import_modules_one_by_one("sot_tui.screens.launch", deferred)
    while await asyncio.to_thread(next, steps, None):  # in a thread, so that keys do not wait for imports
        pass
    everything_imported.set()


def open_shared_screen(app: App[None], machine: MachineState, name: SharedScreen) -> AwaitMount:
    """Open a screen that a base class has named."""
    if name == "lock_recovery":
        return app.push_screen(LockRecoveryDialog(machine, machine.fleet.lock))
    if name == "drafts":
        return app.push_screen(DraftsScreen(machine))
    compose = compose_broadcast if name == "broadcast" else compose_new_message
    return app.push_screen(compose(machine))
