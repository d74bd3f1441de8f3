"""Every way into a task's terminal tells the engine, which then leaves its agent running."""

import pytest

from sot_tui.engine.client import EnterTask
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.screens.terminals.view import TerminalView
from tests.support.screens.scenes import open_scene, press


@pytest.mark.parametrize("way", ["key", "click"])
async def test_engine_is_told_once_when_the_user_enters_a_task(way):
    async with open_scene({"tax": "* rounding"}) as opened:
        engine = opened.engine
        engine.show(engine.fleet._replace(started_tasks={"row:tax": StartedTask("task:tax")}))
        await opened.until(lambda: opened.nav.selected_entry and opened.nav.selected_entry.task_status)
        await (press(opened, "enter") if way == "key" else opened.pilot.click(TerminalView))
        await opened.until(lambda: engine.commands_of_type(EnterTask))
        assert engine.commands_of_type(EnterTask) == [EnterTask("tax")]
