"""The recover dialog on a real lock: a real process holds it, and is killed or is not."""

import asyncio
import sys
from pathlib import Path

import pytest
from textual.widgets import Button

from sot_tui.comm import lock_inspection, registry, registry_lock
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from tests.dashboard.old_lock import backdate_lock, hold_old_lock
from tests.support.screens.real_engine import OpenDashboard, hold_lock, joined_dashboard, kill, put_entries

IDLE: dict[str, object] = {"state": "idle"}


async def open_dialog(opened: OpenDashboard) -> LockRecoveryDialog:
    await opened.until(lambda: opened.widget_text("#lock-banner"), "the banner")
    await opened.pilot.press("ctrl+r")
    await opened.until(lambda: isinstance(opened.app.screen, LockRecoveryDialog), "the dialog")
    screen = opened.app.screen
    assert isinstance(screen, LockRecoveryDialog)
    return screen


def flat(opened: OpenDashboard) -> str:
    return " ".join(opened.screen_text().replace("│", " ").split())


async def test_no_key_in_the_dialog_clears_the_lock_of_a_live_holder(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        holder = hold_old_lock(home)
        try:
            record = (comm_home / ".registry.lock").read_bytes()
            dialog = await open_dialog(opened)
            await opened.until(lambda: "It cannot be cleared from here" in flat(opened))
            name = record.split(b":")[0].decode()
            assert f"If it is dead, run any comm command on {name}." in flat(opened)
            assert not dialog.query_one("#recover-go", Button).display
            await opened.pilot.press("ctrl+r", "r", "y", "space", "tab", "tab")
            await opened.pilot.pause()
            dialog.action_clear_lock()
            await opened.pilot.pause()
            assert (comm_home / ".registry.lock").read_bytes() == record
            assert not list(comm_home.glob(".registry.lock.reclaim.*"))
        finally:
            kill(holder)


UNPROVABLE = [
    pytest.param(
        "far:0123:4567:89:4242:77\n",
        "run any comm command on far, or, if far will not run again or a comm command there says it cannot prove a "
        "death, remove {lock} by hand.",
        id="another-machine",
    ),
    pytest.param(
        "box:-:-:-:4242:-\n",
        "No box can prove box pid 4242 dead (its record has no proof fields): if it is, remove {lock} by hand.",
        id="no-proof-fields",
    ),
    pytest.param("what is this\n", "If its holder is dead, remove {lock} by hand and retry.", id="unparsable"),
    pytest.param(None, "If its holder is dead, remove {lock} by hand and retry.", id="older-version"),
]  # fmt: skip


@pytest.mark.parametrize(("record", "words"), UNPROVABLE)
@pytest.mark.guard
def test_unprovable_lock_comes_with_the_next_step(comm_home: Path, record: str | None, words: str) -> None:
    home = put_entries(comm_home, anna=IDLE)
    lock = comm_home / ".registry.lock"
    if record is None:
        lock.mkdir()
    else:
        lock.write_text(record)
    inspection = lock_inspection.inspect_lock(home)
    assert words.format(lock=home.registry_lock_path) in inspection.recovery
    assert not inspection.provable


@pytest.mark.parametrize(("record", "words"), UNPROVABLE[:1])
async def test_dialog_for_an_unprovable_lock_gives_the_next_step_from_the_failed_line(
    comm_home: Path, record: str, words: str
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    lock = comm_home / ".registry.lock"
    async with joined_dashboard(comm_home) as opened:
        lock.write_text(record)
        backdate_lock(home)
        dialog = await open_dialog(opened)
        # Long paths are broken anywhere when they are shown, so blanks do not count.
        wanted = words.format(lock=home.registry_lock_path).replace(" ", "")
        await opened.until(lambda: wanted in flat(opened).replace(" ", ""))
        await opened.pilot.press("ctrl+r")
        dialog.action_clear_lock()
        await opened.pilot.pause()
        assert lock.exists()


async def test_dialog_says_that_another_writer_was_first(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        kill(hold_old_lock(home))
        dialog = await open_dialog(opened)
        await opened.until(lambda: dialog.query_one("#recover-go", Button).display)
        await asyncio.to_thread(registry.update_last_seen, home, "anna", registry.RegistryLockTimeout.RULED)
        await opened.until(lambda: "another writer cleared it: " in flat(opened))
        assert not dialog.query_one("#recover-go", Button).display
        await opened.pilot.press("enter")
        assert opened.app.screen is opened.nav


async def test_dialog_shows_that_another_process_took_the_lock_until_it_is_free(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        kill(hold_old_lock(home))
        dialog = await open_dialog(opened)
        await opened.until(lambda: dialog.query_one("#recover-go", Button).display)
        holder = await asyncio.to_thread(hold_lock, home)
        try:
            await opened.until(lambda: "took the lock after that" in flat(opened))
            assert f"pid {holder.pid}" in flat(opened)
            await opened.pilot.press("ctrl+r")
            assert (comm_home / ".registry.lock").exists()
        finally:
            kill(holder)
        await asyncio.to_thread(registry.update_last_seen, home, "anna", registry.RegistryLockTimeout.RULED)
        await opened.until(lambda: "another writer cleared it: " in flat(opened))


@pytest.mark.stress
async def test_recover_says_that_another_writer_was_first_at_the_key_press(comm_home: Path) -> None:
    """Both begin at once; whoever is second finds the marker, and waits for the first."""
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        kill(hold_old_lock(home))
        dialog = await open_dialog(opened)
        await opened.until(lambda: dialog.query_one("#recover-go", Button).display)
        other = await asyncio.create_subprocess_exec(
            sys.executable, "-c",
            "import sys; from sot_tui.comm import registry; from sot_tui.comm.home import CommHome;"
            "registry.update_last_seen(CommHome(sys.argv[1]), 'anna', registry.RegistryLockTimeout.HEARTBEAT)",
            home.path,
        )  # fmt: skip
        await opened.until(lambda: list(comm_home.glob(".registry.lock.reclaim.*")), "its marker")
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: "another writer cleared it" in flat(opened))
        assert await other.wait() == 0


async def test_our_own_writes_pause_while_the_dialog_is_open(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        kill(hold_old_lock(home))
        await open_dialog(opened)
        await opened.until(lambda: not opened.engine.core.may_write.is_set(), "the writes rest")
        await opened.pilot.press("escape")
        await opened.until(opened.engine.core.may_write.is_set, "the writes go on")


async def test_free_lock_offers_nothing_to_recover(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.fleet.lock.phase.value == "free")
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: "The address book is not locked" in opened.widget_text("#message"))


def test_lock_held_briefly_for_a_write_is_not_stuck_on_a_second_look(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    held = registry_lock.acquire_registry_lock(home, registry_lock.RegistryLockTimeout.RULED)
    assert isinstance(held, registry_lock.HeldRegistryLock)
    try:
        assert lock_inspection.inspect_lock(home).age_s < 2
    finally:
        registry_lock.release_registry_lock(home, held)
