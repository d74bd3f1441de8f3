"""What a person does to the handles of the nav, by keys and by mouse: filter, set aside, copy."""

import os
from pathlib import Path

from textual.events import MouseScrollDown, Paste
from textual.widgets import Input

from sot_tui.comm import registry
from sot_tui.fleet import snoozes
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from tests.support.screens.real_engine import OpenDashboard, dashboard, joined_dashboard, put_entries
from tests.support.screens.scenes import MANY_AGENTS, Scene, open_scene, press

DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
WORKING: dict[str, object] = {"state": "working", "floor": "user", "note": "n", "summary": "n"}
BLOCKED: dict[str, object] = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}


def handles(opened: OpenDashboard) -> list[str]:
    return list(opened.lines.line_keys)


# -- the line ---------------------------------------------------------------------------------------------------------


async def test_large_unread_count_is_shown_in_full():
    """Ten thousand were shown as `100…`."""
    scene = Scene({"a": "* " + "long " * 30, "b": "o"})
    mail = {"a-box": InboxSummary(MailCountStatus.COUNTED, 10_000), "b-box": InboxSummary(MailCountStatus.BUSY, 1999)}
    scene.show(scene.fleet.replace(mail=mail))
    async with open_scene(scene, (80, 24)) as one:
        assert " 10,000 unread" in one.line_of("a-box")
        assert " 1,999? unread" in one.line_of("b-box")


# -- the filter -------------------------------------------------------------------------------------------------------


async def test_filter_shows_the_matches_and_says_so_and_esc_shows_all(comm_home: Path) -> None:
    """`/` sets a filter (`state:blocked`, `host:box`, `!text`), which gets its own line; Esc clears it."""
    put_entries(comm_home, asks=BLOCKED, ready=DONE, busy=WORKING, far={"host": "laptop", **WORKING})
    async with joined_dashboard(comm_home) as opened:
        everyone = handles(opened)
        await opened.pilot.press("slash", *"state:work")
        await opened.until(lambda: handles(opened) == ["busy", "far"], "only who works")
        assert "2 of 4 · hides 2 that need you · esc shows all" in opened.screen_text()
        await opened.pilot.press("space", *"!host:lap")
        await opened.until(lambda: handles(opened) == ["busy"], "both words count")
        await opened.pilot.press("enter")
        assert opened.app.focused is opened.lines, "the list has the keys"
        assert "Filter state:work !host:lap" in opened.screen_text(), "the filter stays in sight"
        await opened.pilot.press("escape")
        await opened.until(lambda: handles(opened) == everyone, "everyone again")
        assert not opened.app.screen.query_one("#filter").display


async def test_slash_typed_into_the_filter_is_an_ordinary_character(comm_home: Path) -> None:
    put_entries(comm_home, aa={**WORKING, "summary": "a/b"}, bb=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", "a", "slash", "b")
        await opened.until(lambda: handles(opened) == ["aa"])


async def test_agents_appear_and_disappear_according_to_the_active_filter(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", *"!state:you built", "down")
        await opened.until(lambda: handles(opened) == [], "nobody fits")
        assert opened.app.focused is opened.lines
        assert "Nothing matches the filter" in opened.screen_text()
        put_entries(comm_home, bb=DONE)
        await opened.until(lambda: handles(opened) == ["bb"], "who fits appears")
        put_entries(comm_home, bb=WORKING)
        await opened.until(lambda: handles(opened) == [], "and goes")


async def test_space_says_that_the_filter_hides_all_who_need_the_user(comm_home: Path) -> None:
    put_entries(comm_home, asks=BLOCKED, busy=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", *"busy", "enter", "space")
        await opened.until(
            lambda: opened.widget_text("#message") == "The filter hides those who need you; esc shows all"
        )
        assert opened.lines.selected_key == "busy"


async def test_space_cycles_through_the_needs_that_the_filter_does_not_hide(comm_home: Path) -> None:
    put_entries(comm_home, aa=BLOCKED, bb=DONE, busy=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", *"!aa", "enter")
        for start in ("busy", "bb"):
            opened.nav.select(start)
            await opened.pilot.press("space")
            assert opened.lines.selected_key == "bb"


async def test_blank_filter_text_sets_no_filter(comm_home: Path) -> None:
    put_entries(comm_home, busy=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", "enter")
        assert not opened.app.screen.query_one("#filter").display
        assert opened.app.focused is opened.lines


async def test_control_characters_pasted_into_the_filter_are_dropped(comm_home: Path) -> None:
    put_entries(comm_home, busy=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash")
        box = opened.app.screen.query_one("#filter-text", Input)
        for text in ("\x1b]2;pwned\x07", "a\u202eb", "x\x9by"):
            box.post_message(Paste(text))
            await opened.pilot.pause()
        assert box.value == "␛]2;pwned␇a\ufffdbx\ufffdy"
        box.clear()
        box.post_message(Paste("busy"))
        await opened.until(lambda: handles(opened) == ["busy"])


# -- aside ------------------------------------------------------------------------------------------------------------


async def test_snoozed_need_stays_out_of_the_way_until_something_changes(comm_home: Path) -> None:
    put_entries(comm_home, asks=BLOCKED, busy=WORKING)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("asks")
        await opened.until(lambda: "1 asks" in opened.widget_text("#top"))
        await opened.pilot.press("z")
        await opened.until(lambda: "Nobody needs you" in opened.widget_text("#top"), "the header counts it no more")
        await opened.until(lambda: opened.widget_text("#message") == "Snoozed asks until something changes")
        assert "Snoozed" in opened.line_of("asks")
        assert list(snoozes.read_snoozes(opened.home, os.environ).by_handle) == ["asks"]
        await opened.pilot.press("space")
        await opened.until(lambda: opened.widget_text("#message") == "Nobody needs you")
        put_entries(comm_home, asks={**BLOCKED, "status_at": "2002-02-02T02:02:02Z"})
        await opened.until(lambda: "1 asks" in opened.widget_text("#top"), "another dialog")


# -- copy -------------------------------------------------------------------------------------------------------------


async def test_copy_says_why_a_name_that_is_not_an_address_cannot_be_copied(comm_home: Path) -> None:
    """What stands in a registry is foreign: pasted into a shell it could be a command."""
    home = put_entries(comm_home)

    def change(book: registry.Registry) -> bool:
        book.entries_by_handle["x; rm -rf ~"] = {"host": "box", "last_seen": "2030-01-01T00:00:00Z", "state": "idle"}
        return True

    registry.update_registry(home, change, registry.RegistryLockTimeout.RULED)
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: opened.app.machine_state.fleet.operator and handles(opened), "the join")
        opened.nav.select("x; rm -rf ~")
        await opened.pilot.press("y")
        await opened.until(lambda: opened.widget_text("#message") == "That is not a valid address")
        assert opened.app.clipboard == ""


# -- the wheel -----------------------------------------------------------------------------------------------------


async def test_wheel_scrolls_the_list_only_when_the_pointer_is_over_it():
    async with open_scene(MANY_AGENTS) as one:
        for over in ("#fleet", "#terminal"):
            await one.pilot._post_mouse_events([MouseScrollDown], over, offset=(5, 3))
            await press(one)
            assert one.lines.selected_key == "row:ask1"
        assert one.nav.scroll_offset.y == 0
