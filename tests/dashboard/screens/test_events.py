"""The event log on the screen: what happened, live, with a filter and with the file it also stands in."""

from pathlib import Path

from textual.pilot import Pilot

from sot_tui.engine.client import SendMessage
from sot_tui.screens.app import SotApp
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.widgets.lines import LineList
from tests.support.screens.fleets import EVENTS
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries
from tests.support.screens.scenes import Scene

DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}


async def open_events(opened: OpenDashboard) -> LineList:
    await opened.pilot.press("e")
    await opened.until(lambda: isinstance(opened.app.screen, EventsScreen), "the events")
    lines = opened.app.screen.query_one("#events", LineList)
    await opened.until(lambda: lines.line_keys, "its lines")
    return lines


def painted(lines: LineList) -> list[str]:
    return [lines.render_line(y).text.rstrip() for y in range(len(lines.line_keys))]


async def test_events_screen_shows_what_was_done_and_where_the_log_is_kept(comm_home: Path) -> None:
    put_entries(comm_home, anna=DONE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("d")
        await opened.until(lambda: not opened.fleet.registry_entries["anna"].is_done)
        lines = await open_events(opened)
        told = painted(lines)
        assert [line[13:].strip() for line in told] == [
            f"engine    started, watching {comm_home}",
            "operator  joined as @operator-box",
            "done      marked @anna as seen",
        ]
        file = comm_home.parent / "state" / "sot" / "tui" / "events.log"
        assert f"3 lines · also in {file}" in opened.widget_text("#events-title")
        await opened.until(lambda: "marked @anna as seen" in file.read_text())
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_new_event_appears_without_moving_a_reader_who_has_scrolled_up(
    comm_home: Path,
) -> None:
    put_entries(comm_home, anna=DONE)
    async with joined_dashboard(comm_home) as opened:
        lines = await open_events(opened)
        await opened.engine.run_command(SendMessage("nobody", "x"))
        await opened.until(lambda: len(lines.line_keys) == 3, "it came by itself")
        assert "! " in painted(lines)[2]
        assert "FAILED -> @nobody" in painted(lines)[2]
        assert lines.selected_key == "3", "the newest line is followed"
        await opened.pilot.press("k")
        await opened.engine.run_command(SendMessage("nobody", "x"))
        await opened.until(lambda: len(lines.line_keys) == 4)
        assert lines.selected_key == "2"


async def test_events_show_each_retry_and_the_recovery_of_a_failed_service(comm_home: Path) -> None:
    """A failing duty never dies silently: it appears in the events and restarts with back-off."""
    put_entries(comm_home, anna=DONE)
    async with joined_dashboard(comm_home, (140, 30)) as opened:
        lines = await open_events(opened)
        (comm_home / "read").rmdir()
        await opened.until(lambda: any("next try in 1 s" in line for line in painted(lines)), "two tries")
        (comm_home / "read").mkdir(mode=0o700)
        await opened.until(lambda: any("watch: it works again" in line for line in painted(lines)), "it is mended")
        told = [line for line in painted(lines) if "watch:" in line]
        assert f"watch: No such file or directory ({comm_home}/read); next try in 0.5 s" in told[0]
        assert "next try in 1 s" in told[1]
        assert "it works again" in told[-1]


async def test_filtered_events_show_the_matches_and_esc_goes_back_one_step_at_a_time(comm_home: Path) -> None:
    put_entries(comm_home, anna=DONE)
    async with joined_dashboard(comm_home) as opened:
        await opened.engine.run_command(SendMessage("nobody", "x"))
        lines = await open_events(opened)
        await opened.pilot.press("slash", *"kind:mail")
        await opened.until(lambda: list(lines.line_keys) == ["3"])
        assert "1 of 3 · esc shows all" in opened.screen_text()
        await opened.pilot.press("enter", "y")
        assert opened.app.clipboard.startswith("FAILED -> @nobody")
        await opened.pilot.press("escape")
        await opened.until(lambda: len(lines.line_keys) == 3, "every line again")
        await opened.pilot.press("slash", *"!joined", "space", *"!kind:mail", "enter")
        await opened.until(lambda: list(lines.line_keys) == ["1"])
        await opened.pilot.press("escape", "escape")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_reply_that_comes_at_once_is_shown_by_a_screen_that_is_just_opening() -> None:
    """The app is run as in production, because `run_test` starts tasks in another way."""
    app = SotApp(Scene({}))

    async def count_events(pilot: Pilot[int]) -> None:
        await pilot.press("e")
        await pilot.pause()
        app.exit(len(app.screen.query_one("#events", LineList).line_keys))

    assert await app.run_async(headless=True, size=(100, 30), auto_pilot=count_events) == len(EVENTS)
