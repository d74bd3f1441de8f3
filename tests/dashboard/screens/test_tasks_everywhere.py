"""What a person can do on any screen, by keys and by mouse: help, palette, colours, the end; and looking only."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from textual.command import CommandPalette
from textual.widgets import OptionList

from sot_tui.comm.home import CommHome
from sot_tui.engine.service import Engine
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.mail.screen import MessagesScreen
from tests.dashboard.input_ways import by_keys_in_gate, by_mouse_in_gate
from tests.support.screens.mail_fixtures import STALE, body, index, mail_to, wait_for_screen
from tests.support.screens.real_engine import (
    HOST,
    OpenDashboard,
    dashboard,
    entry,
    joined_dashboard,
    put_entries,
    put_row,
)

DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
BLOCKED: dict[str, object] = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}
ROOMY = (240, 60)
"""Where every key has its place in the key line."""
SCREENS = [
    pytest.param(None, None, "Keys in the list of agents", id="nav"),
    pytest.param("m", MessagesScreen, "Keys in messages", id="mail"),
    pytest.param("l", LocksScreen, "Keys in the list of locks", id="locks", marks=pytest.mark.stress),
    pytest.param("e", EventsScreen, "Keys in the event log", id="events", marks=pytest.mark.stress),
]
ONLY_LOOKS = "this dashboard was opened read-only (--readonly)"


async def refused(opened: OpenDashboard, key: str, label: str) -> None:
    """Press the key of what cannot be done now: it is not offered to a mouse, and the key says why."""
    await opened.until(lambda: f" {label}  " not in f"{opened.widget_text('#keys')}  ", "it is not offered")
    await opened.pilot.press(key)


async def choose(opened: OpenDashboard, way: str, words: str) -> None:
    """Type words into the palette, and choose its first line."""
    await opened.until(lambda: isinstance(opened.app.screen, CommandPalette), "the palette")
    await opened.pilot.press(*words)
    found = opened.app.screen.query_one(OptionList)
    await opened.until(lambda: found.option_count and words in str(found.get_option_at_index(0).prompt), words)
    if way == "keys":
        await opened.pilot.press("enter")
    else:
        await opened.pilot.click(found, offset=(2, 0))


@by_mouse_in_gate
@pytest.mark.parametrize(("key", "kind", "title"), SCREENS)
async def test_help_is_for_the_current_screen_and_closes_again(
    comm_home: Path, way: str, key: str | None, kind: type | None, title: str
) -> None:
    home = put_entries(comm_home, ready=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        if key is not None and kind is not None:
            await opened.pilot.press("g", key)
            await wait_for_screen(opened, kind)
        below = opened.app.screen
        # What is clicked: the words in the frame that say how it is closed, and then beside the frame.
        for close in ("escape", "enter"):
            before = entry(home, "ready")
            await opened.trigger_action(way, "question_mark", "help")
            await wait_for_screen(opened, HelpScreen)
            assert title in opened.screen_text()
            frame = opened.app.screen.query_one("#help").region
            if way == "keys":
                await opened.pilot.press("j", "k", close)
            else:
                await opened.pilot.click(offset=(frame.x + 30, frame.y + 3))
                assert isinstance(opened.app.screen, HelpScreen), "a click on its text leaves it open"
                await opened.pilot.click(offset=(frame.right + (-6 if close == "escape" else 2), frame.bottom - 1))
            await opened.until(lambda: opened.app.screen is below)
            assert entry(home, "ready") == before, "the click was no view of what lies below"


@by_keys_in_gate
async def test_address_chosen_in_the_palette_is_selected_in_the_list(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, aa=DONE, bb=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        opened.nav.select("aa")
        await opened.pilot.press("l")
        await wait_for_screen(opened, LocksScreen)
        await opened.trigger_action(way, "ctrl+p")
        await choose(opened, way, "@bb")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.until(lambda: opened.lines.selected_key == "bb")
        assert entry(home, "bb")["done"] is True, "to go there is no view"


@by_mouse_in_gate
async def test_leaving_the_palette_does_nothing(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, aa=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        before = entry(home, "aa")
        await opened.trigger_action(way, "ctrl+p")
        await opened.until(lambda: isinstance(opened.app.screen, CommandPalette))
        await (opened.pilot.press("escape") if way == "keys" else opened.pilot.click(offset=(2, 55)))
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert entry(home, "aa") == before


@by_keys_in_gate
async def test_app_exits_cleanly_on_request(comm_home: Path, way: str) -> None:
    put_entries(comm_home, aa=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.trigger_action(way, "q", "quit")
        await opened.until(lambda: opened.app._exit)
        assert opened.app.return_code == 0


# -- a dashboard that only looks --------------------------------------------------------------------------------------


@asynccontextmanager
async def looking(path: Path) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard that was opened read-only."""
    async with Engine(
        CommHome(str(path)), {**os.environ, "SOT_SELF_HOST": HOST}, read_only_reason=ONLY_LOOKS
    ) as engine:
        app = SotApp(engine)
        async with app.run_test(size=ROOMY) as pilot:
            opened = OpenDashboard(CommHome(str(path)), engine, app, pilot)
            await opened.until(lambda: "ready" in opened.lines.line_keys, "a first look")
            yield opened


WRITING = [
    ("r", "write"),
    ("c", "new message"),
    ("b", "to all"),
    ("d", "mark seen"),
    ("z", "snooze"),
    ("x", "end"),
    ("n", "new agent"),
    ("exclamation_mark", "shell"),
    ("N", "rename"),
    ("p", "pin"),
]


async def test_read_only_dashboard_refuses_every_writing_key_with_a_reason_and_changes_no_byte(
    comm_home: Path,
) -> None:
    put_entries(comm_home, asks=BLOCKED, gone=STALE, ready=DONE)
    before = (comm_home / "registry.json").read_bytes()
    async with looking(comm_home) as opened:
        for key, label in WRITING:
            opened.nav.select({"d": "ready", "x": "gone"}.get(key, "asks"))
            opened.app.dashboard.last_outcome = None
            await opened.pilot.pause()
            await refused(opened, key, label)
            await opened.until(lambda: opened.widget_text("#message") == ONLY_LOOKS)
            assert opened.app.screen is opened.nav
        assert (comm_home / "registry.json").read_bytes() == before
        assert not (comm_home.parent / "state" / "sot" / "tui").exists()


@by_keys_in_gate
async def test_read_only_dashboard_shows_mail_and_refuses_its_writing_keys(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, asks=BLOCKED, ready=DONE)
    mail_to(home, "ready", "hello", sender="asks")
    async with looking(comm_home) as opened:
        if way == "keys":
            opened.nav.select("ready")
            await opened.pilot.press("enter")
        else:
            await opened.click_line("ready", times=2)
        await wait_for_screen(opened, MessagesScreen)
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.until(lambda: "hello" in body(opened))
        assert "ready has not read" in body(opened)
        for key, label in (("r", "reply"), ("c", "new message"), ("b", "to all"), ("o", "editor")):
            opened.app.dashboard.last_outcome = None
            await refused(opened, key, label)
            await opened.until(lambda: opened.widget_text("#message") == ONLY_LOOKS)
            assert isinstance(opened.app.screen, MessagesScreen)
        assert not list((comm_home / "read").iterdir())
        assert entry(home, "ready")["done"] is True


async def test_own_mail_view_says_that_the_user_has_no_address_here(comm_home: Path) -> None:
    put_entries(comm_home, operator_box={"workspace_id": "ws-1"})
    put_row(comm_home, "ws-1", "operator-box")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "is held by a row" in opened.widget_text("#message"))
        mail_to(opened.home, "operator-box", "for the agent of that name")
        await opened.until(lambda: opened.fleet.get_mail("operator-box").unread)
        assert "message" not in opened.widget_text("#top")
