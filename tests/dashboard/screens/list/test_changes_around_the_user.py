"""The main screen keeps the cursor, the keys and an open question where the user expects them."""

import pytest

from tests.dashboard.unit.list_window import clock, make_read_only
from tests.support.screens.night import Night
from tests.support.screens.scenes import open_scene, press

__all__ = ["clock"]

pytestmark = pytest.mark.guard


async def test_main_screen_hides_and_misdirects_nothing_as_things_change_around_the_user():
    scene = Night([("later", "Remove the old API", "", "api")])
    scene.put("api", "* Working")
    async with open_scene(scene) as opened:
        nav = opened.nav
        app = opened.app
        await press(opened, "f7")
        scene.put("new", "? make")
        await opened.until(lambda: "row:new" in opened.lines.line_keys)
        assert nav.selected_entry.identity == "row:api", "a key has ended the following of the top entry"

        nav.terminal.enter_terminal()
        await press(opened)
        assert nav.is_typing_into_agent_terminal
        nav.selection.filter.open()
        await press(opened)
        assert not nav.is_typing_into_agent_terminal
        await press(opened, "escape")

        app.notify("A toast", timeout=600)
        await opened.until(lambda: len(app._notifications))
        nav.select("row:new")
        await opened.until(lambda: nav.pane.shown_question.fully_visible)
        await press(opened)
        assert not len(app._notifications)
        assert nav.show_push_notification_inline("api has finished", succeeded=True)

        nav.selection.filter.toggle_filter_text("later")
        make_read_only(scene)
        await press(opened)
        assert "hides 1 that needs you" in opened.screen_text()
        assert "it is read-only" in opened.screen_text()

        assert nav.selected_entry.agent.planned_task
        scene.commands.clear()
        await nav.action_act("run_again")
        await press(opened)
        assert not [command for command in scene.commands if command.needs_write_access()]
        assert (app.screen, app.dashboard.last_outcome.message) == (nav, "it is read-only")
