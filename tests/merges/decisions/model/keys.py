"""Presses the mark and merge keys on a real dashboard, which is connected to the test's daemon."""

import asyncio
import os
from unittest.mock import patch

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.screens.app import SotApp
from sot_tui.screens.list import opening
from sot_tui.screens.reviews.status_text import find_git_status
from tests.support.screens.real_engine import OpenDashboard


def press_merge_key(handles, selected, marked=()):
    """Press `+` on the `marked` agents, and `M` on the `selected` one. Return the handles that its dialog is for.

    No key is pressed until git has read the folders of all `handles`.
    """
    return asyncio.run(_press_merge_key(handles, selected, marked))


async def _press_merge_key(handles, selected, marked):
    home = get_current_comm_home()
    async with EngineConnection(home, os.environ) as connection:
        app = SotApp(connection)
        async with app.run_test(size=(100, 40)) as pilot:
            opened = OpenDashboard(home, connection, app, pilot)

            def is_read(handle):
                line = app.machine_state.find_agent_list_entry(handle)
                return line and find_git_status(opened.fleet, line)

            await opened.until(lambda: all(map(is_read, handles)), "git has read all tasks")
            for handle in marked:
                opened.nav.select(opened.id_of(handle))
                await pilot.press("plus")
            assert len(app.machine_state.dashboard.marked) == len(marked), opened.screen_text()
            opened.nav.select(opened.id_of(selected))
            with patch.object(opening, "open_merge_dialog") as open_dialog:
                await pilot.press("M")
            return {line.agent.address for call in open_dialog.call_args_list for line in call.args[2]}
