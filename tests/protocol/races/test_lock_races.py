"""Two real processes at the registry lock, each stopped at a named point: a race that comes out the same each time."""

import os
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import registry_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import inspect_lock
from tests.support.lock_process import LockProcess, make_reclaimable_home

pytestmark = pytest.mark.lock


@pytest.fixture
def home(tmp_path: Path) -> Iterator[CommHome]:
    yield make_reclaimable_home(tmp_path)
    registry_lock._reset_mutex_after_fork()


def die_inside(home: CommHome) -> int:
    """Let a process take the lock and die with it; return its pid, which is free again."""
    with LockProcess(home) as dead:
        assert dead.request(do="take", wait="HEARTBEAT")["taken"]
        dead.kill()
        return dead.pid


def holder_of(home: CommHome) -> str:
    record = inspect_lock(home).record
    return record.pid if record else ""


def markers(home: CommHome) -> list[str]:
    return sorted(name for name in os.listdir(home.path) if ".reclaim." in name)


def test_one_reclaimer_acts_and_the_other_waits_if_both_prove_the_death_at_once(home: CommHome) -> None:
    dead = die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        for actor in (one, other):
            assert actor.request(do="take", wait="RULED", stop="lock.judged") == {"at": "lock.judged"}
        one.send()
        other.send()
        first = one.receive() if holder_waits_for(one, other, home) else other.receive()
        winner, loser = (one, other) if holder_of(home) == str(one.pid) else (other, one)
        assert first["taken"]
        assert len(markers(home)) == 1
        assert f".{dead}." in markers(home)[0]
        assert winner.request(do="release") == {"released": True}
        assert loser.receive()["taken"]
        assert holder_of(home) == str(loser.pid)


def holder_waits_for(one: LockProcess, other: LockProcess, home: CommHome) -> bool:
    """Wait until the lock names one of the two; tell whether it is the first."""
    while True:
        time.sleep(0.01)  # between two looks
        holder = holder_of(home)
        if holder in {str(one.pid), str(other.pid)}:
            return holder == str(one.pid)


def test_second_reclaimer_does_not_touch_the_lock_during_the_settle(home: CommHome) -> None:
    dead = die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="RULED", stop="lock.settled") == {"at": "lock.settled"}
        refusal = other.request(do="take", wait="HEARTBEAT")
        assert (
            f"it is dead, but its reclaim by {look_name(home)} pid {one.pid} did not finish: it is running"
            in refusal["said"]
        )
        assert holder_of(home) == str(dead)
        assert one.request()["taken"]
        assert holder_of(home) == str(one.pid)


def look_name(home: CommHome) -> str:
    record = inspect_lock(home).record
    assert record is not None
    return record.name


@pytest.mark.parametrize("point", ["lock.marked", "lock.settled", "lock.reread"])
def test_next_reclaimer_passes_the_marker_of_one_that_was_frozen_and_killed(home: CommHome, point: str) -> None:
    die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="RULED", stop=point) == {"at": point}
        one.freeze()
        refused = other.request(do="take", wait="TOUCH")
        assert not refused["taken"]
        assert "did not finish: it is running" in refused["said"]
        one.kill()
        assert other.request(do="take", wait="RULED")["taken"]
        assert len(markers(home)) == 2


def test_lock_is_free_if_the_reclaimer_dies_between_removal_and_retake(
    home: CommHome,
) -> None:
    die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="HEARTBEAT", stop="lock.removed") == {"at": "lock.removed"}
        one.kill()
        assert inspect_lock(home).state is LockFileState.FREE
        assert other.request(do="take", wait="HEARTBEAT")["taken"]


def test_process_that_takes_the_lock_before_the_retake_keeps_it(home: CommHome) -> None:
    die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="HEARTBEAT", stop="lock.removed") == {"at": "lock.removed"}
        assert other.request(do="take", wait="HEARTBEAT")["taken"]
        refusal = one.request()
        assert not refusal["taken"]
        assert "it took the lock during the reclaim" in refusal["said"]
        assert holder_of(home) == str(other.pid)


def test_next_holder_is_spared_if_the_user_removes_the_lock_during_the_settle(
    home: CommHome,
) -> None:
    die_inside(home)
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="HEARTBEAT", stop="lock.settled") == {"at": "lock.settled"}
        os.unlink(home.registry_lock_path)
        assert other.request(do="take", wait="HEARTBEAT")["taken"]
        refusal = one.request()
        assert not refusal["taken"]
        assert holder_of(home) == str(other.pid)


def test_clear_during_a_writers_reclaim_says_that_another_cleared_the_lock(home: CommHome) -> None:
    die_inside(home)
    with LockProcess(home) as writer, LockProcess(home) as person:
        assert writer.request(do="write", wait="RULED", name="w", stop="lock.marked") == {"at": "lock.marked"}
        person.send(do="clear")
        writer.send()
        assert writer.receive()["written"]
        heard = person.receive()
        said = f"registry lock {home.registry_lock_path} was cleared by another writer"
        # Whether the writer is done by then is the machine's to say.
        assert re.fullmatch(rf"{re.escape(said)}(; \S+ pid {writer.pid} holds it now)?", heard["said"])
        assert heard["cleared"] == "StaleLockCleared"
        assert inspect_lock(home).state is LockFileState.FREE


def test_lock_left_by_a_thread_is_cleared_only_by_its_own_process(home: CommHome) -> None:
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="HEARTBEAT")["taken"]
        assert one.request(do="forget") == {"forgotten": True}
        assert "it is running" in other.request(do="take", wait="HEARTBEAT")["said"]
        assert one.request(do="take", wait="HEARTBEAT", stop="lock.settled") == {"at": "lock.settled"}
        assert markers(home) == [f".registry.lock.reclaim.{look_id(home)}"]
        assert one.request()["taken"]
        assert markers(home) == []
        assert one.request(do="release") == {"released": True}
        assert other.request(do="take", wait="HEARTBEAT")["taken"]


def look_id(home: CommHome) -> str:
    record = inspect_lock(home).record
    assert record is not None
    return record.id_for_file_names


def test_only_the_user_can_clear_a_left_lock_whose_process_dies_in_its_own_reclaim(home: CommHome) -> None:
    """RSD-03: a marker that points to itself blocks every reclaim until someone deletes the lock."""
    with LockProcess(home) as one, LockProcess(home) as other:
        assert one.request(do="take", wait="HEARTBEAT")["taken"]
        one.request(do="forget")
        assert one.request(do="take", wait="HEARTBEAT", stop="lock.settled") == {"at": "lock.settled"}
        one.kill()
        refused = other.request(do="take", wait="HEARTBEAT")["said"]
        assert (
            "which its reclaim chain already holds, so no reclaim can pass it. If its holder is dead, remove" in refused
        )
        assert other.request(do="clear")["cleared"] == "RegistryLockNotCleared"
        os.unlink(home.registry_lock_path)
        assert other.request(do="take", wait="HEARTBEAT")["taken"]


def test_record_of_this_process_has_the_same_machine_fields_as_the_holders(home: CommHome) -> None:
    with LockProcess(home) as one:
        assert one.request(do="take", wait="HEARTBEAT")["taken"]
        record = inspect_lock(home).record
        assert record is not None
        mine = build_record_for_this_process(SystemProcessInfo(), fresh_reads=True)
        assert record.replace(pid=mine.pid, start=mine.start) == mine
