"""A dashboard that only looks, by wish or beside another one: what it shows, what it refuses, and that it says why."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from textual.widgets import Button

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox
from sot_tui.comm.home import CommHome
from sot_tui.engine.service import Engine
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.mail.screen import MessagesScreen
from tests.support.screens.real_engine import HOST, OpenDashboard, entry, hold_lock, kill, put_entries

WHY = "this dashboard was opened read-only (--readonly)"
DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
BLOCKED: dict[str, object] = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}


def engine(path: Path, only_look: str = "") -> Engine:
    return Engine(CommHome(str(path)), {**os.environ, "SOT_SELF_HOST": HOST}, read_only_reason=only_look)


@asynccontextmanager
async def looking(path: Path, only_look: str = "", size: tuple[int, int] = (120, 30)) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard that only looks: because it is told to, or because another one hosts."""
    async with engine(path, only_look) as one:
        app = SotApp(one)
        async with app.run_test(size=size) as pilot:
            opened = OpenDashboard(CommHome(str(path)), one, app, pilot)
            await opened.until(lambda: one.fleet.registry.status.value != "not_yet", "a first look")
            yield opened


async def test_read_only_dashboard_says_so_and_shows_the_fleet_live(comm_home: Path) -> None:
    put_entries(comm_home, asks=BLOCKED)
    async with looking(comm_home, WHY) as opened:
        assert opened.widget_text("#role-banner") == WHY
        assert "Read-only" in opened.widget_text("#top")
        assert "1 asks" in opened.widget_text("#top")
        put_entries(comm_home, ready=DONE)
        await opened.until(lambda: "ready" in opened.lines.line_keys)
        assert "operator-box" not in opened.lines.line_keys


async def test_read_only_click_on_done_clears_nothing_and_says_why(comm_home: Path) -> None:
    home = put_entries(comm_home, ready=DONE)
    async with looking(comm_home, WHY) as opened:
        await opened.click_line("ready")
        await opened.until(lambda: opened.widget_text("#message") == f"{WHY}; nothing was written")
        assert entry(home, "ready")["done"] is True
        assert opened.lines.selected_key == "ready"


async def test_viewing_action_works_in_a_read_only_dashboard(comm_home: Path) -> None:
    put_entries(comm_home, asks=BLOCKED, busy={"state": "working"})
    async with looking(comm_home, WHY) as opened:
        for key in ("l", "e", "m", "question_mark"):
            await opened.pilot.press(key)
            await opened.until(lambda: opened.app.screen is not opened.nav, key)
            await opened.pilot.press("escape")
            await opened.until(lambda: opened.app.screen is opened.nav, key)
        await opened.pilot.press("slash", *"busy", "enter", "y")
        assert opened.app.clipboard == "busy"


async def test_read_only_dashboard_shows_the_lock_of_a_dead_holder_but_does_not_clear_it(comm_home: Path) -> None:
    home = put_entries(comm_home, asks=BLOCKED)
    kill(hold_lock(home))
    async with looking(comm_home, WHY) as opened:
        await opened.until(lambda: opened.widget_text("#lock-banner"))
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: isinstance(opened.app.screen, LockRecoveryDialog))
        await opened.until(lambda: WHY in opened.widget_text("#recover-what"))
        assert not opened.app.screen.query_one("#recover-go", Button).display
        await opened.pilot.press("ctrl+r")
        await opened.pilot.pause()
        assert (comm_home / ".registry.lock").exists()
        assert not list(comm_home.glob(".registry.lock.reclaim.*"))


async def test_missing_comm_home_is_reported_if_nothing_may_be_created(comm_home: Path) -> None:
    async with looking(comm_home, WHY) as opened:
        await opened.until(lambda: opened.widget_text("#registry-banner"))
        banner = opened.widget_text("#registry-banner")
        assert f"there is no message folder at {comm_home}" in banner
        assert "run sot-tui join in a project to create it" in banner
        assert "Nobody needs you" not in opened.widget_text("#top")
        assert not comm_home.exists()
        put_entries(comm_home, asks=BLOCKED)
        await opened.until(lambda: "asks" in opened.lines.line_keys, "it is there now")
        assert not opened.widget_text("#registry-banner")


async def test_second_dashboard_visibly_takes_over_when_the_first_ends(comm_home: Path) -> None:
    home = put_entries(comm_home, ready=DONE)
    first = engine(comm_home)
    await first.__aenter__()
    ended = False
    try:
        async with looking(comm_home) as opened:
            pid = os.getpid()
            why = f"the dashboard of pid {pid} hosts; this one is read-only until it ends"
            assert opened.widget_text("#role-banner") == why
            await opened.until(
                lambda: "operator-box" in opened.app.machine_state.fleet.registry_entries,
                "what the first one writes is seen",
            )
            opened.nav.select("ready")
            await opened.pilot.press("d")
            await opened.until(lambda: opened.widget_text("#message") == why)
            await first.__aexit__(None, None, None)
            ended = True
            await opened.until(lambda: opened.fleet.role is EngineRole.HOST, "it takes over")
            await opened.until(lambda: not opened.widget_text("#role-banner"), "and says no more that it only looks")
            await opened.pilot.press("d")
            await opened.until(lambda: "done" not in entry(home, "ready"), "it writes")
    finally:
        if not ended:
            await first.__aexit__(None, None, None)


async def test_mail_of_the_user_is_shown_without_moving_the_cursor_if_another_dashboard_hosts(comm_home: Path) -> None:
    """The operator's mail is polled by one dashboard only: by the other one no cursor moves."""
    home = put_entries(comm_home, ready=DONE)
    async with engine(comm_home), looking(comm_home) as opened:
        await opened.until(lambda: "operator-box" in opened.app.machine_state.fleet.registry_entries)
        line = frames.encode_frame("ready", "operator-box", "r", "hello there", format_timestamp(home.clock.now()))
        assert isinstance(inbox.append_lines(home, "operator-box", line), inbox.MessagesAppended)
        await opened.until(lambda: opened.fleet.get_mail("operator-box").unread == 1)
        await opened.click_top_bar("message")
        await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen))
        await opened.until(lambda: "hello there" in opened.screen_text())
        await opened.pilot.pause()
        assert not (comm_home / "read" / "operator-box.cursor").exists()
