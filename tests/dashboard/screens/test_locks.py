"""The locks: holders of real locks by real processes, never tried; what is not known is said; Recover from here."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.comm.lock_inspection import RegistryLockReclaimMarkers
from sot_tui.engine import client as commands
from sot_tui.engine.client import RegistryAndInboxLockStates
from sot_tui.fleet.proc_locks import InboxLockScan
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.registry_lock import RegistryLockRemoval, RegistryLockState
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import LOCK_CLEARED_NOTICE_SECS
from tests.agents.unit.fleet.test_proc_locks import _READER, _WRITER, Locker
from tests.answers.screens.opening import hold_replies, showing
from tests.dashboard.old_lock import hold_old_lock
from tests.support.screens.fleets import (
    DEAD_HOLDER_LOCK,
    FREE_LOCK,
    INBOXES,
    MARKERS,
    NOW,
    OTHER_MACHINE_LOCK,
    FakeClient,
    fleet,
)
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.real_engine import OpenDashboard, hold_lock, joined_dashboard, kill, put_entries
from tests.support.screens.scenes import open_scene

IDLE: dict[str, object] = {"state": "idle"}
SIZE = (80, 24)


@pytest.fixture
def lockers() -> Iterator[list[Locker]]:
    started: list[Locker] = []
    yield started
    for locker in started:
        locker.close()


async def open_locks(opened: OpenDashboard) -> LineList:
    await opened.pilot.press("l")
    await opened.until(lambda: isinstance(opened.app.screen, LocksScreen), "the locks")
    lines = opened.app.screen.query_one("#locks", LineList)
    await opened.until(lambda: lines.line_keys, "the first look")
    return lines


def flat(opened: OpenDashboard) -> str:
    return " ".join(opened.screen_text().split())


async def test_locks_screen_says_that_nothing_is_held(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        lines = await open_locks(opened)
        await opened.until(lambda: "● address book nobody" in flat(opened))
        assert list(lines.line_keys) == ["registry"]
        assert "No inbox is locked" in flat(opened)
        await opened.pilot.press("enter")
        await opened.until(lambda: "The address book is not locked" in flat(opened))
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_holder_and_waiter_of_an_inbox_lock_are_named_while_it_is_held(
    comm_home: Path, lockers: list[Locker]
) -> None:
    """Each held inbox lock is listed with its holder, age, known waiters and a verdict."""
    put_entries(comm_home, anna=IDLE)
    path = comm_home / "inbox" / "anna.lock"
    async with joined_dashboard(comm_home) as opened:
        lockers.append(holder := await asyncio.to_thread(Locker, path, _WRITER))
        assert holder.says() == "held"
        lockers.append(waiter := await asyncio.to_thread(Locker, path, _READER))
        lines = await open_locks(opened)
        await opened.until(lambda: "inbox anna" in lines.line_keys, "the next look finds it")
        assert f"inbox of anna pid {holder.pid} python" in flat(opened)
        await opened.until(lambda: f"pid {waiter.pid}" in flat(opened), "the waiter")
        await opened.pilot.press("j")
        assert lines.selected_key == "inbox anna"
        start = opened.home.procs.read_process_start_time(holder.pid)
        for words in (
            f"start {start}, as a writer",
            "at least",
            "alive: the kernel lets the lock go by itself when its holder ends",
            f"if it hangs, end it (kill {holder.pid})",
        ):
            assert words in flat(opened), words
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: "An inbox lock needs no clearing" in flat(opened), "nothing here clears it")
        holder.close()
        waiter.close()
        await opened.until(lambda: list(lines.line_keys) == ["registry"], "it is free, and says so without a key")
        assert lines.selected_key == "registry"


async def test_locks_screen_leads_to_recovery_of_a_registry_lock_with_a_dead_holder(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        holder = await asyncio.to_thread(hold_old_lock, home)
        kill(holder)
        await open_locks(opened)
        await opened.until(lambda: f"pid {holder.pid} is gone" in flat(opened))
        for words in ("! address book", "keeps no record of that", "Press ^r to clear it"):
            await opened.until(lambda words=words: words in flat(opened), words)  # type: ignore[misc]  # mypy/issues/15459
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: isinstance(opened.app.screen, LockRecoveryDialog), "the dialog")
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: isinstance(opened.app.screen, LocksScreen), "it was cleared")
        await opened.until(lambda: "● address book nobody" in flat(opened))
        assert f"cleared registry lock {home.registry_lock_path}, held by" in opened.widget_text("#message")
        await opened.until(lambda: "1 old clearing marker" in flat(opened), "its marker stays")


async def test_reclaim_marker_of_the_registry_lock_is_shown(comm_home: Path) -> None:
    """A marker whose maker cannot be proved dead stands in the way, so it is what a person has to look at."""
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        holder = await asyncio.to_thread(hold_lock, home)
        record = (comm_home / ".registry.lock").read_text().strip()
        kill(holder)
        marker = comm_home / f".registry.lock.reclaim.{record.replace(':', '.')}"
        marker.write_text("far:m2:b2:1:4242:77\n")
        lines = await open_locks(opened)
        await opened.until(lambda: "marker 0" in lines.line_keys)
        assert "└ clearing marker" in flat(opened)
        assert "made by far pid 4242" in flat(opened)
        await opened.click_list_line(lines, "marker 0")
        await opened.until(lambda: "cannot be proved from here: another machine" in flat(opened))
        marker.write_text("garbage")
        await opened.until(lambda: "made by an unknown process" in flat(opened))
        (comm_home / ".registry.lock").unlink()
        await opened.until(lambda: "● address book nobody" in flat(opened), "by hand, as the sentence says")


async def test_double_click_opens_the_dialog_of_the_registry_lock(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        kill(await asyncio.to_thread(hold_lock, home))
        lines = await open_locks(opened)
        await opened.until(lambda: opened.fleet.lock.dead)
        await opened.click_list_line(lines, lines.line_keys[0], times=2)
        await opened.until(lambda: isinstance(opened.app.screen, LockRecoveryDialog))


NOT_KNOWN = [
    pytest.param(
        InboxLockScan(unknown="this system does not tell who holds a file lock"),
        0,
        "Cannot tell who holds inbox locks: this system does not tell who holds a file lock",
        id="another-system",
    ),
    pytest.param(
        InboxLockScan(unseen="this folder is on nfs4: a lock that another machine holds is not shown"),
        0,
        "No inbox is locked, as far as this machine can see this folder is on nfs4: a lock that another machine",
        id="another-machine",
    ),
    pytest.param(
        InboxLockScan(), None, "Old clearing markers could not be counted", id="markers-that-cannot-be-listed"
    ),
]


@pytest.mark.parametrize(("inboxes", "others", "words"), NOT_KNOWN)
async def test_locks_screen_says_what_is_unknown(inboxes: InboxLockScan, others: int | None, words: str) -> None:
    client = FakeClient(fleet())
    client.locks = RegistryAndInboxLockStates(FREE_LOCK, RegistryLockReclaimMarkers((), others), inboxes)
    app = SotApp(client)
    async with app.run_test(size=(140, 30)) as pilot:
        await pilot.press("l")
        await pilot.pause()
        await pilot.pause()
        text = " ".join("\n".join(line.text for line in render_screen_lines(app)).split())
        assert words in text


@pytest.mark.guard
async def test_locks_that_cannot_be_inspected_are_not_shown_as_free():
    async with open_scene({}, SIZE) as one:
        scene = one.engine
        scene.show(scene.fleet.replace(lock=RegistryLockState()))
        inboxes = INBOXES.replace(unknown="no /proc")
        markers = MARKERS.replace(others=None)
        scene.locks = commands.RegistryAndInboxLockStates(scene.fleet.lock, markers, inboxes)
        async with showing(one, screen := LocksScreen(one.app.machine_state)):
            assert "Cannot tell who holds" in one.widget_text("#locks-note")
            assert "could not be counted" in one.widget_text("#locks-note")
            assert "not looked at yet" in one.widget_text("#locks-detail-body")
            screen.query_one("#locks").select_key("inbox Docs-box")
            assert "needs no clearing" in screen.explain_why_action_unavailable("clear_lock")
            screen._rows["hostile"] = screen._rows["registry"].replace(holder="a\x1bb", waiters="c\x1bd")
            assert all(span[0].isprintable() for span in screen._paint_lock("hostile", 80, False))


@pytest.mark.parametrize("width", [50, 80])
async def test_stuck_lock_banner_shows_the_key_in_one_line_and_later_who_cleared_it(width):
    async with open_scene({"anna": "o"}, (width, 24)) as opened:
        plain = opened.fleet
        for changes, words in (
            ({"lock": DEAD_HOLDER_LOCK}, "lost. ^r clears it"),
            ({"lock": DEAD_HOLDER_LOCK, "role": EngineRole.READ_ONLY}, "lost. ^r details"),
            ({"lock": OTHER_MACHINE_LOCK}, "on laptop. Nothing"),
            ({"lock": OTHER_MACHINE_LOCK.replace(holder="x" * 63 + " pid 9")}, "lost. ^r details"),
            ({"last_lock_removal": RegistryLockRemoval("", "another process (box pid 4390)", NOW)}, "(box pid 4390)"),
        ):
            opened.engine.show(plain.replace(**changes))
            await opened.until(lambda words=words: words in opened.screen_text().split("\n")[1], words)
            assert opened.nav.query_one("#lock-banner").size.height == 1
        opened.engine.moment += LOCK_CLEARED_NOTICE_SECS
        await opened.until(lambda: not opened.widget_text("#lock-banner"))


@pytest.mark.guard
async def test_lock_is_not_offered_again_after_a_failed_second_check_and_writes_resume():
    async with open_scene({}, SIZE) as one:
        scene = one.engine
        refusal = commands.LockRecoveryResult(commands.LockRecoveryStatus.REFUSED, "it is alive")
        scene.show(scene.fleet.replace(lock=DEAD_HOLDER_LOCK))
        released = hold_replies(one, commands.ClearStaleRegistryLock, refusal)
        async with showing(one, dialog := LockRecoveryDialog(one.app.machine_state, DEAD_HOLDER_LOCK)):
            dialog.action_confirm()
            dialog.action_confirm()
            released.set()
            await one.pilot.pause()
            dialog.action_confirm()
        await one.until(lambda: not dialog.is_attached)
        assert len(scene.commands_of_type(commands.ClearStaleRegistryLock)) == 1
        assert [command.paused for command in scene.commands_of_type(commands.PauseRegistryWrites)] == [True, False]


@pytest.mark.guard
async def test_clearing_a_lock_is_not_offered_if_the_window_is_read_only_or_the_holder_changes():
    async with open_scene({}, SIZE) as one:
        scene = one.engine
        scene.show(locked := scene.fleet.replace(lock=DEAD_HOLDER_LOCK))
        async with showing(one, dialog := LockRecoveryDialog(one.app.machine_state, DEAD_HOLDER_LOCK)):
            assert dialog.focused.id == "recover-cancel"
            for change, is_offered in (
                ({"role": EngineRole.READ_ONLY}, False),
                ({"lock": RegistryLockState()}, True),
                ({"lock": OTHER_MACHINE_LOCK.replace(dead=True)}, False),
            ):
                scene.fleet = locked.replace(**change)
                dialog.refresh_from_agent_snapshot()
                dialog.refresh_on_clock_tick()
                assert dialog.query_one("#recover-go").display == is_offered, change
            scene.fleet = locked.replace(lock=FREE_LOCK)
            dialog.refresh_from_agent_snapshot()
            assert "no longer locked" in one.widget_text("#recover-what")
