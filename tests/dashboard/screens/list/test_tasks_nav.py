"""What a person does in the nav, each task by keys and by mouse: state on the disk first, then what is said."""

import os
import re
from pathlib import Path

import pytest
from textual.command import CommandPalette
from textual.widgets import Button, Input

from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from sot_tui.fleet import explanation, snoozes
from sot_tui.fleet.roster import get_roster
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.unsent import DraftsScreen
from tests.dashboard.input_ways import WAYS, by_keys_in_gate, by_mouse_in_gate
from tests.support.screens.mail_fixtures import STALE, body, mail_to, wait_for_screen
from tests.support.screens.real_engine import OpenDashboard, entry, find_visible_row, joined_dashboard, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]
DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
WORKING: dict[str, object] = {"state": "working", "floor": "user", "note": "n", "summary": "n"}
BLOCKED: dict[str, object] = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}
ROOMY = (200, 40)
"""Where the key line has room for all that is clicked there."""


async def choose(opened: OpenDashboard, handle: str) -> None:
    """Select a handle without a click, which would count as a view."""
    opened.nav.select(handle)
    await opened.pilot.pause()


async def refused(opened: OpenDashboard, key: str, label: str) -> None:
    """Press the key of what cannot be done now: it is not offered to a mouse, and the key says why."""
    await opened.until(lambda: f" {label}  " not in f"{opened.widget_text('#keys')}  ", "it is not offered")
    await opened.pilot.press(key)


def ageless(said: str) -> str:
    """Return words in one line, without the ages that pass between two looks."""
    return re.sub(r"\d+[smhd]", "", " ".join(said.split()))


def is_listed(home: CommHome, handle: str) -> bool:
    book = registry.read_registry(home)
    assert not isinstance(book, registry.RegistryReadFailed)
    return book.entry(handle) is not None


# -- looking ----------------------------------------------------------------------------------------------------------


async def test_detail_of_the_selected_address_gives_the_same_reasons_as_explain(comm_home: Path) -> None:
    """Every row offers `why`, with the same answer as `sot-tui explain @handle`."""
    put_entries(comm_home, asks=BLOCKED, ready=DONE, busy=WORKING, gone=STALE, plain={})
    async with joined_dashboard(comm_home, ROOMY) as opened:
        for handle in opened.lines.line_keys:
            await choose(opened, handle)
            await opened.pilot.press("I")
            why = dict(
                explanation.explain_agent_state(
                    opened.fleet, get_roster(opened.fleet).find(handle), opened.engine.now()
                )
            )["why"]
            assert f"Why {ageless(why)}" in ageless(opened.widget_text("#details")), handle
            await opened.pilot.press("escape")


@pytest.mark.parametrize(
    "moves",
    [
        (("j", 1), ("down", 2), ("k", 1), ("up", 0), ("up", 0)),
        (("pagedown", "a page"), ("pageup", 0)),
        (("end", -1), ("home", 0)),
        (("G", -1), ("down", -1), ("g", 0)),
    ],
    ids=["line", "page", "ends", "ends-by-letters"],
)
async def test_selection_moved_by_keys_stays_visible_and_marks_nothing_as_viewed(
    comm_home: Path, moves: tuple[tuple[str, int | str], ...]
) -> None:
    home = put_entries(comm_home, **{f"h{number:02}": DONE for number in range(40)})
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("g")
        lines = opened.lines
        for key, wanted in moves:
            await opened.pilot.press(key)
            at = range(len(lines.line_keys))[wanted if isinstance(wanted, int) else lines.size.height - 1]
            assert lines.selected_key == lines.line_keys[at], key
            assert 0 <= find_visible_row(lines, lines.selected_key) < lines.size.height
        assert all(entry(home, f"h{number:02}").get("done") for number in range(40))


# -- viewing ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "size", [(50, 20), pytest.param((80, 24), marks=pytest.mark.stress), (120, 40)], ids=["narrow", "medium", "wide"]
)
@over_socket_in_gate
async def test_click_clears_done_and_shows_the_detail_at_each_screen_width(
    comm_home: Path, size: tuple[int, int]
) -> None:
    home = put_entries(comm_home, aa=DONE, bb={**DONE, "summary": "the other one"})
    async with joined_dashboard(comm_home, size) as opened:
        await opened.click_line("bb")
        await opened.until(lambda: "done" not in entry(home, "bb"), "it is viewed")
        await opened.until(lambda: opened.widget_text("#message") == "Marked bb as seen")
        assert "the other one" in (opened.widget_text("#known") if size[0] >= 60 else opened.screen_text())
        assert entry(home, "aa")["done"] is True


@by_keys_in_gate
async def test_mark_seen_clears_only_the_selected_done_and_explains_if_there_is_none(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, aa=DONE, bb=DONE, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "bb")
        await opened.trigger_action(way, "d", "mark seen")
        await opened.until(lambda: "done" not in entry(home, "bb"))
        await opened.until(lambda: opened.widget_text("#message") == "Marked bb as seen")
        assert entry(home, "aa")["done"] is True
        await choose(opened, "busy")
        await refused(opened, "d", "mark seen")
        await opened.until(lambda: opened.widget_text("#message") == "busy has no finished work to mark as seen")


@pytest.mark.parametrize("how", ["enter", pytest.param("a double click", marks=pytest.mark.stress)])
async def test_opening_mail_marks_done_as_viewed_except_on_another_machine(comm_home: Path, how: str) -> None:
    home = put_entries(comm_home, aa=DONE, far={"host": "laptop", **DONE})
    async with joined_dashboard(comm_home, ROOMY) as opened:
        far = entry(home, "far")
        for handle in ("aa", "far"):
            await choose(opened, handle)
            if how == "a double click":
                await opened.click_line(handle, times=2)
            else:
                await opened.pilot.press(how)
            await wait_for_screen(opened, MessagesScreen)
            screen = opened.app.screen
            assert isinstance(screen, MessagesScreen)
            assert screen.listing.party == handle
            await opened.pilot.press("escape")
            await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.until(lambda: "done" not in entry(home, "aa"))
        assert entry(home, "far") == far
        assert not list((comm_home / "read").glob("*.cursor")), "a look moves no cursor"


@by_keys_in_gate
async def test_key_for_messages_opens_the_agents_exchange_and_leaves_its_turn_unseen(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, aa=DONE, far={"host": "laptop", **DONE})
    before = {handle: entry(home, handle) for handle in ("aa", "far")}
    for handle in before:
        mail_to(home, handle, f"hello {handle}")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        for handle in before:
            await choose(opened, handle)
            await opened.trigger_action(way, "m", "messages")
            await opened.until(lambda handle=handle: f"hello {handle}" in body(opened))
            await opened.pilot.press("escape")
            await opened.until(lambda: opened.app.screen is opened.nav)
    assert {handle: entry(home, handle) for handle in before} == before
    assert not list((comm_home / "read").glob("*.cursor")), "a look moves no cursor"


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_next_cycles_through_those_who_need_the_user_and_marks_none_as_viewed(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, asks=BLOCKED, ready=DONE, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "busy")
        needed = list(opened.lines.line_keys[:2])
        seen = []
        for _ in range(3):
            await opened.trigger_action(way, "space", "who needs you")
            await opened.pilot.pause()
            seen.append(opened.lines.selected_key)
        assert set(needed) == {"asks", "ready"}
        assert seen == [*needed, needed[0]]
        assert entry(home, "ready")["done"] is True
        put_entries(comm_home, asks=WORKING, ready=WORKING)
        await opened.until(lambda: "Nobody needs you" in opened.widget_text("#top"))
        await refused(opened, "space", "who needs you")
        await opened.until(lambda: opened.widget_text("#message") == "Nobody needs you")


@by_keys_in_gate
@over_socket_in_gate
async def test_snooze_is_saved_can_be_undone_and_explains_a_refusal(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, asks=BLOCKED, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "asks")
        await opened.trigger_action(way, "z", "snooze")
        await opened.until(lambda: list(snoozes.read_snoozes(home, os.environ).by_handle) == ["asks"])
        await opened.until(lambda: "Nobody needs you" in opened.widget_text("#top"))
        await opened.until(lambda: opened.widget_text("#message") == "Snoozed asks until something changes")
        await opened.trigger_action(way, "z", "snooze")
        await opened.until(lambda: not snoozes.read_snoozes(home, os.environ).by_handle)
        await opened.until(lambda: "1 asks" in opened.widget_text("#top"))
        await opened.until(lambda: opened.widget_text("#message") == "asks needs you again")
        await choose(opened, "busy")
        await refused(opened, "z", "snooze")
        why = "There is nothing to snooze"
        await opened.until(lambda: opened.widget_text("#message") == why)


# -- the filter -------------------------------------------------------------------------------------------------------


async def test_filter_opens_and_closes_by_mouse_as_it_does_by_keys(comm_home: Path) -> None:
    """Only the words are typed; a click on a line leaves the filter standing, one on its count shows all again."""
    put_entries(comm_home, asks=BLOCKED, ready=DONE, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        everyone = list(opened.lines.line_keys)
        await opened.click_key("filter")
        assert isinstance(opened.app.focused, Input)
        await opened.pilot.press(*"state:working")
        await opened.until(lambda: list(opened.lines.line_keys) == ["busy"])
        await opened.click_line("busy")
        await opened.until(lambda: opened.app.focused is opened.lines, "the list has the keys")
        assert list(opened.lines.line_keys) == ["busy"], "the filter stays"
        await opened.pilot.click("#filter-count")
        await opened.until(lambda: list(opened.lines.line_keys) == everyone, "everyone again")
        assert not opened.app.screen.query_one("#filter").display


# -- removing ---------------------------------------------------------------------------------------------------------


@by_mouse_in_gate
async def test_remove_keeps_everything_on_no_and_takes_only_the_entry_on_yes(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, gone=STALE, busy=WORKING)
    inbox = comm_home / "inbox" / "gone.jsonl"
    inbox.write_text("x\n")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "gone")
        before = (comm_home / "registry.json").read_bytes()
        for no in ("escape", "enter") if way == "keys" else ("#confirm-no",):
            await opened.trigger_action(way, "x", "remove")
            await wait_for_screen(opened, ConfirmDialog)
            assert all(words in opened.screen_text() for words in ("Remove gone?", "off the list", "Its messages"))
            assert opened.app.focused is opened.app.screen.query_one("#confirm-no", Button)
            await (opened.pilot.press(no) if way == "keys" else opened.pilot.click(no))
            await opened.until(lambda: opened.app.screen is opened.nav)
            assert (comm_home / "registry.json").read_bytes() == before
        await opened.trigger_action(way, "x", "remove")
        await wait_for_screen(opened, ConfirmDialog)
        await (opened.pilot.press("right", "enter") if way == "keys" else opened.pilot.click("#confirm-yes"))
        await opened.until(lambda: not is_listed(home, "gone"))
        await opened.until(lambda: "gone" not in opened.lines.line_keys)
        await opened.until(lambda: opened.widget_text("#message") == "Removed gone")
        assert is_listed(home, "busy")
        assert inbox.read_text() == "x\n"
        await choose(opened, "busy")
        await refused(opened, "x", "end")
        why = "End it in its own terminal. busy was started outside this dashboard"
        await opened.until(lambda: opened.widget_text("#message") == why)


# -- what leads elsewhere ---------------------------------------------------------------------------------------------


@by_keys_in_gate
async def test_copy_puts_the_address_on_the_clipboard_and_says_so(comm_home: Path, way: str) -> None:
    put_entries(comm_home, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "busy")
        await opened.trigger_action(way, "y")
        said = "Copied busy (if your terminal allows it)"
        await opened.until(lambda: opened.widget_text("#message") == said)
        assert opened.app.clipboard == "busy"


LEADING = [
    pytest.param("r", "write", ComposeScreen, "Write to @busy", id="write"),
    pytest.param("c", "", ComposeScreen, "the selected address", id="compose", marks=pytest.mark.stress),
    pytest.param("b", "", ComposeScreen, "To 1 agent, all online", id="to-all", marks=pytest.mark.stress),
    pytest.param("l", "", LocksScreen, "No inbox is locked", id="locks", marks=pytest.mark.stress),
    pytest.param("e", "", EventsScreen, "joined as @operator-box", id="events"),
    pytest.param("u", "", DraftsScreen, "No drafts", id="not-sent", marks=pytest.mark.stress),
]


@by_mouse_in_gate
@pytest.mark.parametrize(("key", "label", "kind", "words"), LEADING)
async def test_each_screen_shows_its_content_and_leads_back(
    comm_home: Path, way: str, key: str, label: str, kind: type, words: str
) -> None:
    put_entries(comm_home, busy=WORKING)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "busy")
        await opened.trigger_action(way, key, label)
        await wait_for_screen(opened, kind)
        await opened.until(lambda: words in opened.screen_text(), words)
        if way == "mouse" and kind is ComposeScreen:
            await opened.pilot.click("#compose-close")
        else:
            await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.lines.selected_key == "busy"
        assert opened.app.dashboard.drafts.list_unsent() == [], "nothing was written, so nothing is kept"


async def test_palette_runs_what_is_clicked_using_only_the_mouse(comm_home: Path) -> None:
    home = put_entries(comm_home, asks=BLOCKED, ready=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await choose(opened, "ready")
        await opened.trigger_action("mouse", "ctrl+p")
        await opened.until(lambda: isinstance(opened.app.screen, CommandPalette))
        await opened.until(lambda: "mark seen  (d)" in opened.screen_text())
        rows = opened.screen_text().split("\n")
        y = next(at for at, row in enumerate(rows) if "mark seen  (d)" in row)
        await opened.pilot.click(offset=(rows[y].index("mark seen") + 2, y))
        await opened.until(lambda: opened.app.screen is opened.nav, "it is closed")
        await opened.until(lambda: "done" not in entry(home, "ready"), "it was done")
