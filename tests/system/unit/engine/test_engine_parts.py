"""The parts of the engine alone: operator, executors, duties, the watch's filter, the recover."""

import asyncio
import os
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import ANOTHER_WRITER, LockRecoveryStatus
from sot_tui.engine.comm import home_watch
from sot_tui.engine.comm.registry_observer import RegistryAndLockReader
from sot_tui.engine.executors import GrowingThreadPool, SingleThreadExecutor
from sot_tui.engine.fleet_events import FleetEvent, ServiceFailed, ServiceRecovered
from sot_tui.engine.mail import operator
from sot_tui.engine.service_supervisor import (
    FIRST_BACKOFF_SECS,
    SHARED_TICK_SECS,
    ServiceSupervisor,
    align_delay_with_other_pollers,
)
from sot_tui.identity import session_identity


@pytest.mark.parametrize(
    ("wanted", "host", "handle", "file"),
    [
        ("", "box", "operator-box", "operator-box.txt"),
        ("anna", "box", "anna", "operator-box.txt"),
        ("@anna", "box", "anna", "operator-box.txt"),
        ("", "a-very-long-host-name", "operator-a-very-long--31cb14", "operator-a-very-long--31cb14.txt"),
    ],
)
def test_operator_has_a_handle_and_a_self_file_that_names_no_row(
    wanted: str, host: str, handle: str, file: str, comm_home: Path
) -> None:
    found = operator.get_user_identity(CommHome(str(comm_home)), {"SOT_SELF_HOST": host}, wanted)
    if host == "box":
        assert (found.handle, found.pin.self_file) == (handle, f"{comm_home}/self/{file}")
    assert "__" not in os.path.basename(found.pin.self_file)
    assert found.handle.startswith(("operator-", "anna"))
    assert found.pin.project.root == str(comm_home)


def test_operator_setting_that_is_not_a_handle_is_refused(comm_home: Path) -> None:
    with pytest.raises(RefusedError, match="no handle"):
        operator.get_user_identity(CommHome(str(comm_home)), {"SOT_SELF_HOST": "box"}, "no handle")


# -- executors and duties -------------------------------------------------------------------------------------------


async def test_work_runs_in_the_named_thread_and_its_error_comes_back() -> None:
    executor = SingleThreadExecutor("test")
    assert await executor.run(lambda: threading.current_thread().name) == "sot-test"
    with pytest.raises(ZeroDivisionError):
        await executor.run(lambda: 1 // 0)
    assert await executor.close(60)


@pytest.mark.parametrize("busy", [0, 1, 3])
async def test_pool_used_after_closing_does_the_work_and_nobody_waits_forever(busy: int) -> None:
    """An engine whose socket's duty ended while it stopped listening waited for its pool, and never ended."""
    pool = GrowingThreadPool("test", 3)
    free = threading.Event()
    at_work = [asyncio.ensure_future(pool.run(free.wait)) for _ in range(busy)]
    if not busy:
        assert await pool.run(lambda: 1) == 1
    await asyncio.sleep(0)
    pool.close()
    late = [asyncio.ensure_future(pool.run(lambda: 2))]
    free.set()
    done, waiting = await asyncio.wait([*at_work, *late], timeout=60)
    assert not waiting
    assert len(done) == busy + 1
    pool.close()


async def test_nothing_waits_for_a_thread_that_the_system_could_not_create() -> None:
    """A box full of processes: what could not be begun says so, and everything goes on as soon as there is room."""
    pool = GrowingThreadPool("test", 2)
    was = threading.stack_size(1 << 46)  # more than any address space holds, so no thread can be made
    try:
        for _ in range(3):
            with pytest.raises(RuntimeError, match="can't start new thread"):
                await pool.run(lambda: 1)
    finally:
        threading.stack_size(was)
    async with asyncio.timeout(60):
        done = await asyncio.gather(pool.run(lambda: 1), pool.run(lambda: 2), pool.run(lambda: 3))
    assert list(done) == [1, 2, 3]
    pool.close()


async def test_work_is_finished_even_if_nobody_waits_for_it_any_more() -> None:
    executor = SingleThreadExecutor("test")
    may_go = threading.Event()
    done = threading.Event()

    def work() -> None:
        may_go.wait(60)
        done.set()

    waiting = asyncio.ensure_future(executor.run(work))
    await asyncio.sleep(0)
    waiting.cancel()
    assert not await executor.close(0.01), "it is not waited for past the bound"
    may_go.set()
    assert await asyncio.to_thread(done.wait, 60)


async def test_service_that_raises_or_ends_is_reported_and_restarted() -> None:
    told: list[FleetEvent] = []
    rounds = asyncio.Event()
    tries = 0

    async def duty(well: Callable[[], None]) -> None:
        nonlocal tries
        tries += 1
        if tries == 1:
            raise RefusedError("no way")
        if tries == 2:
            well()
            raise OSError("disk gone")
        if tries == 3:
            return
        rounds.set()
        await asyncio.Event().wait()

    async with asyncio.TaskGroup() as group:
        duties = ServiceSupervisor(group, SystemClock(), told.append)
        duties.start("watch", duty)
        async with asyncio.timeout(60):
            await rounds.wait()
        await duties.stop_all()
    sentences = [event.message for event in told if isinstance(event, ServiceFailed)]
    assert sentences == [
        f"no way; next try in {FIRST_BACKOFF_SECS:g} s",
        f"OSError: disk gone; next try in {FIRST_BACKOFF_SECS:g} s",
        f"it ended; next try in {FIRST_BACKOFF_SECS * 2:g} s",
    ]
    assert ServiceRecovered("watch") in told


# -- the watch ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path", "says"),
    [
        ("registry.json", True),
        (".registry.lock", True),
        ("registry.json.tmp", False),
        (".registry.lock.tmp.x.1", False),
        (".registry.lock.reclaim.x", False),
        ("inbox/a.jsonl", True),
        ("inbox/a.lock", False),
        ("read/a.cursor", True),
        ("read/.a.cursor.1.2", False),
        ("state/a.tick", False),
        ("inbox", False),
    ],
)
def test_file_change_that_can_affect_the_fleet_is_a_hint(path: str, says: bool, comm_home: Path) -> None:
    assert home_watch.can_path_affect_dashboard(CommHome(str(comm_home)), f"{comm_home}/{path}") is says


@pytest.mark.parametrize(("first", "waits"), [(".registry.lock", False), ("inbox/a.jsonl", True)])
@pytest.mark.slow
async def test_watch_pauses_after_a_hint_but_not_after_a_lock_was_taken(
    first: str, waits: bool, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What the holder of a lock writes comes at once, however long its disk took to flush it."""
    monkeypatch.setattr(home_watch, "PAUSE_SECS", 3600.0)
    home = CommHome(str(comm_home))
    hints = asyncio.Queue[str]()
    disk = SingleThreadExecutor("disk")
    ensure_comm_home(home)
    begun = asyncio.Event()
    watching = asyncio.create_task(
        home_watch.watch_mail_folder(home, disk, lambda: hints.put_nowait("hint"), begun.set)
    )
    await asyncio.wait_for(begun.wait(), 60)
    (comm_home / first).write_text("")
    await asyncio.wait_for(hints.get(), 60)
    (comm_home / "registry.json").write_text("{}")
    if waits:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(hints.get(), 0.3)
    else:
        await asyncio.wait_for(hints.get(), 60)
    watching.cancel()
    assert await disk.close(60)


# -- the recover ----------------------------------------------------------------------------------------------------


def test_recover_leaves_a_free_lock_or_another_holders_lock_alone(comm_home: Path) -> None:
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    observer = RegistryAndLockReader(home)
    assert observer.clear_lock_of_dead_holder("box:m:b:n:1:2").outcome is LockRecoveryStatus.ANOTHER
    lock = comm_home / ".registry.lock"
    lock.write_text("far:m:b:1:1:2\n")
    found = observer.clear_lock_of_dead_holder("box:m:b:n:1:2")
    assert (found.outcome, found.message) == (
        LockRecoveryStatus.ANOTHER,
        f"{ANOTHER_WRITER}: it is held by far pid 1 start 2 now",
    )
    assert lock.exists()


def test_recover_gives_the_failed_line_if_the_proof_does_not_hold(comm_home: Path) -> None:
    """The proof is run again at the key press: what the dialog once showed proves nothing."""
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    held = registry_lock.acquire_registry_lock(home, registry_lock.RegistryLockTimeout.RULED)
    assert isinstance(held, registry_lock.HeldRegistryLock)
    try:
        found = RegistryAndLockReader(home).clear_lock_of_dead_holder(
            held.record.serialized_lock_file_line.rstrip("\n")
        )
        assert found.outcome is LockRecoveryStatus.REFUSED
        assert found.message.startswith(f"registry lock {home.registry_lock_path} is held by ")
        assert (comm_home / ".registry.lock").exists()
    finally:
        registry_lock.release_registry_lock(home, held)


def test_unchanged_registry_is_not_parsed_again(comm_home: Path) -> None:
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    observer = RegistryAndLockReader(home)
    first = observer.read_registry()
    second = observer.read_registry()
    assert first.agents is second.agents  # type: ignore[union-attr]  # both were read well


def test_operator_stays_the_same_if_the_home_is_moved_or_reached_by_another_path(
    comm_home: Path,
) -> None:
    """A link to the comm home, or a new place for it, once left the person unable to send for good."""
    environ = {"SOT_SELF_HOST": "box", "HOME": str(comm_home.parent)}
    linked = comm_home.parent / "linked"
    moved = comm_home.parent / "moved"

    def sender(path: Path) -> str | None:
        home = CommHome(str(path))
        person = operator.get_user_identity(home, environ, "")
        assert operator.register_user_address(home, environ, person) == "operator-box"
        return session_identity.explain_why_cannot_send(operator.verify_user_address(home, environ, person))

    comm_home.parent.mkdir(exist_ok=True)
    assert sender(comm_home) is None
    linked.symlink_to(comm_home)
    assert sender(linked) is None
    linked.unlink()
    comm_home.rename(moved)
    assert sender(moved) is None


@pytest.mark.parametrize("seconds", [2.0, 5.0, 30.0, 3600.0])
def test_services_that_start_apart_wake_on_a_shared_tick_and_never_late(seconds: float) -> None:
    for now in (100.0, 100.25, 101.75):
        delay = align_delay_with_other_pollers(seconds, now)
        assert (now + delay) % SHARED_TICK_SECS == 0
        assert seconds - SHARED_TICK_SECS < delay <= seconds
    assert align_delay_with_other_pollers(0.5, 101.75) == 0.5
