"""What a person does with the event log, each task by keys and by mouse: read, narrow, copy, go back."""

from pathlib import Path

import pytest
from textual.events import MouseScrollUp
from textual.widgets import Input

from sot_tui.engine.client import SendMessage
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.input_ways import WAYS, by_keys_in_gate
from tests.support.screens.mail_fixtures import IDLE, wait_for_screen
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries

FAILED = "FAILED -> @nobody"


async def open_events(opened: OpenDashboard) -> LineList:
    """Open the events, of which the last one is a refused message."""
    await opened.engine.run_command(SendMessage("nobody", "x"))
    await opened.pilot.press("e")
    await wait_for_screen(opened, EventsScreen)
    lines = opened.app.screen.query_one("#events", LineList)
    await opened.until(lambda: list(lines.line_keys) == ["1", "2", "3"])
    return lines


@by_keys_in_gate
async def test_selected_line_is_shown_in_full_below_and_can_be_copied(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        lines = await open_events(opened)
        for row, key, words in ((1, "k", "joined as @operator-box"), (0, "g", "started, watching"), (2, "G", FAILED)):
            await (opened.pilot.press(key) if way == "keys" else opened.click_list_line(lines, str(row + 1)))
            await opened.until(lambda words=words: words in opened.widget_text("#events-detail"))  # type: ignore[misc]
            assert lines.selected_key == str(row + 1)
        await opened.trigger_action(way, "y", "copy")
        await opened.until(lambda: opened.app.clipboard.startswith(FAILED))
        assert opened.widget_text("#message") == "Copied the line (if your terminal allows it)"


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_lines_follow_the_filter_as_it_is_set_and_cleared_and_back_leads_to_the_list(
    comm_home: Path, way: str
) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        lines = await open_events(opened)
        await opened.trigger_action(way, "slash", "filter")
        assert isinstance(opened.app.focused, Input)
        await opened.pilot.press(*"kind:mail")
        await opened.until(lambda: list(lines.line_keys) == ["3"])
        assert "1 of 3" in opened.widget_text("#filter-count")
        if way == "keys":
            await opened.pilot.press("enter", "escape")
        else:
            await opened.click_list_line(lines, "3")
            assert list(lines.line_keys) == ["3"], "a click on a line leaves the filter standing"
            await opened.pilot.click("#filter-count")
        await opened.until(lambda: list(lines.line_keys) == ["1", "2", "3"])
        await opened.trigger_action(way, "slash", "filter")
        await opened.pilot.press(*"nothing has this")
        await opened.until(lambda: not lines.line_keys)
        await opened.pilot.press("enter")
        if way == "keys":  # the key line offers no copy where no line is
            await opened.pilot.press("y")
            await opened.until(lambda: opened.widget_text("#message") == "No line is selected")
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: len(lines.line_keys) == 3, "one step at a time")
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)


@pytest.mark.stress
async def test_wheel_over_the_log_scrolls_only_the_log(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, (80, 12)) as opened:
        for _ in range(20):
            await opened.engine.run_command(SendMessage("nobody", "x"))
        await opened.pilot.press("e")
        await wait_for_screen(opened, EventsScreen)
        lines = opened.app.screen.query_one("#events", LineList)
        await opened.until(lambda: len(lines.line_keys) == 22 and lines.scroll_offset.y > 0)
        selected = lines.selected_key
        at = lines.scroll_offset.y
        await opened.pilot._post_mouse_events([MouseScrollUp], "#events", offset=(5, 2))
        await opened.until(lambda: lines.scroll_offset.y < at)
        assert lines.selected_key == selected
        assert opened.app.screen.scroll_offset.y == 0
