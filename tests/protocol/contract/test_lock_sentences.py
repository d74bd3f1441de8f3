"""The exact messages printed when the registry lock cannot be taken (FLD-01 to FLD-16).

The `ERROR: ` prefix that commands add was observed in the reference client.
"""

import errno
import os
import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from sot_tui.base.process_proof import ProcessRecord
from sot_tui.comm import registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import RegistryWriteFailed, RegistryWriteSucceeded, update_registry
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    LockAlreadyFree,
    LockNotAcquired,
    RegistryLockNotCleared,
    RegistryLockTimeout,
    StaleLockCleared,
    acquire_registry_lock,
    clear_stale_lock,
    release_registry_lock,
)
from tests.support.fake_system import STALE_MOUNT, FakeMachine, FakeProcess, JumpingClock, MountedDisk

HOLDER = ProcessRecord("box", "m1", "b1", "4026531836", "500", "77")
NO_FIELDS = ProcessRecord("otherbox", "-", "-", "-", "4242", "-")
BEYOND = ProcessRecord("otherbox", "m2", "b2", "1", "4242", "77")


class Here(CommHome):
    """A process of the machine `box`, with a lock that was taken 3 seconds ago."""

    @property
    def me(self) -> ProcessRecord:
        assert isinstance(self.procs, FakeProcess)
        return self.procs.record()

    def held_by(self, content: ProcessRecord | bytes | None, path: str = "") -> None:
        at = path or self.registry_lock_path
        if content is None:
            os.mkdir(at)
        else:
            with open(at, "wb") as file:
                file.write(
                    content.serialized_lock_file_line.encode() if isinstance(content, ProcessRecord) else content
                )
        os.utime(at, (self.clock.now() - 3, self.clock.now() - 3))

    def marker(self, record: ProcessRecord) -> str:
        return f"{self.registry_lock_path}.reclaim.{record.id_for_file_names}"

    def said(self, wait: RegistryLockTimeout = RegistryLockTimeout.HEARTBEAT) -> str:
        outcome = acquire_registry_lock(self, wait)
        assert isinstance(outcome, LockNotAcquired), outcome
        return outcome.message

    def refused(self) -> str:
        outcome = clear_stale_lock(self)
        assert isinstance(outcome, RegistryLockNotCleared), outcome
        return outcome.message


@pytest.fixture
def here(tmp_path: Path) -> Iterator[Here]:
    home = Here(str(tmp_path / "comm"), MountedDisk(), JumpingClock(), FakeMachine().start())
    ensure_comm_home(home)
    home.procs.machine.running[500] = "77"  # type: ignore[attr-defined]  # the holder runs
    yield home
    registry_lock._reset_mutex_after_fork()


def end_holder(here: Here) -> None:
    assert isinstance(here.procs, FakeProcess)
    here.procs.machine.end(500)


def on_sleep(here: Here, act: Callable[[], None]) -> None:
    assert isinstance(here.clock, JumpingClock)
    here.clock.on_sleep = lambda _: act()


# -- the first sentence, and who can prove what -----------------------------------------------------------------------


def test_running_holder_gives_the_first_sentence(here: Here) -> None:
    """FLD-01, FLD-02: the message gives the holder, the lock's age, the reason, and the host that can reclaim it."""
    here.held_by(HOLDER)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by box pid 500 start 77 (3s old): it is running. "
        "If it is dead, run any comm command on box."
    )


def test_command_prints_the_held_lock_with_its_age_after_the_ruled_wait(here: Here) -> None:
    here.held_by(HOLDER)
    assert update_registry(here, lambda _: True, RegistryLockTimeout.RULED) == RegistryWriteFailed(
        f"ERROR: registry lock {here.registry_lock_path} is held by box pid 500 start 77 (13s old): it is running. "
        "If it is dead, run any comm command on box.",
        is_lock_failure=True,
    )


def test_holder_on_another_machine_gives_who_can_reclaim_and_a_last_resort(here: Here) -> None:
    """FLD-03: if the holder cannot be checked from here, the advice adds manual removal as a last resort."""
    here.held_by(BEYOND)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by otherbox pid 4242 start 77 (3s old): "
        "it is on another machine. "
        "If it is dead: run any comm command on otherbox, or, if otherbox will not run again or a comm command there "
        f"says it cannot prove a death, remove {here.registry_lock_path} by hand."
    )


def test_holder_in_another_pid_namespace_is_reported_with_the_namespace(here: Here) -> None:
    """FLD-04: for a holder in another pid namespace, the advice points to that namespace."""
    here.held_by(HOLDER.replace(namespace="4026532999"))
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by box pid 500 start 77 (3s old): "
        "it is in another pid namespace. "
        "If it is dead: run any comm command on box in its pid namespace, or, if nothing will run there again or a "
        f"comm command there says it cannot prove a death, remove {here.registry_lock_path} by hand."
    )


def test_record_without_proof_fields_says_that_no_machine_can_reclaim_it(here: Here) -> None:
    """FLD-06: a record without proof fields can never be reclaimed, so the advice is to remove the lock."""
    here.held_by(NO_FIELDS)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by otherbox pid 4242 start - (3s old): "
        "it is on another machine. "
        "No box can prove otherbox pid 4242 dead (its record has no proof fields): "
        f"if it is, remove {here.registry_lock_path} by "
        "hand."
    )


def test_machine_that_cannot_prove_a_death_says_so_in_the_words_the_recovery_quotes(here: Here) -> None:
    """FLD-03: the advice tells people to look for `cannot prove a death`, so such a box must print it."""
    end_holder(here)
    here.held_by(HOLDER)
    there = Here(here.path, MountedDisk(STALE_MOUNT), here.clock, here.procs)
    assert there.said() == (
        f"registry lock {here.registry_lock_path} is held by box pid 500 start 77 (3s old): "
        "this box cannot prove a death in this "
        "comm home. If it is dead: run any comm command on box, or, if box will not run again or a comm command there "
        f"says it cannot prove a death, remove {here.registry_lock_path} by hand."
    )


def test_holder_that_was_not_judged_gets_the_first_sentence(here: Here) -> None:
    """FLD-05: someone who took the lock in mid-reclaim was never checked, so the basic message is used."""
    end_holder(here)
    here.held_by(HOLDER)

    def taken_over() -> None:
        os.unlink(here.registry_lock_path)
        here.held_by(BEYOND)

    on_sleep(here, taken_over)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by otherbox pid 4242 start 77 (3s old): "
        "it took the lock during the "
        "reclaim. If it is dead, run any comm command on otherbox."
    )


def test_recovery_is_for_the_reclaimer_if_the_reclaimer_blocks(here: Here) -> None:
    """The advice is about whoever is in the way, which may be the owner of a dead holder's marker."""
    end_holder(here)
    here.held_by(HOLDER)
    start = (
        f"registry lock {here.registry_lock_path} is held by box pid 500 start 77 (3s old): "
        "it is dead, but its reclaim by "
    )
    here.held_by(BEYOND, here.marker(HOLDER))
    assert here.said() == (
        f"{start}otherbox pid 4242 did not finish: it is on another machine. If it is dead: run any comm command on "
        "otherbox, or, if otherbox will not run again or a comm command there says it cannot prove a death, remove "
        f"{here.registry_lock_path} by hand."
    )
    here.held_by(NO_FIELDS, here.marker(HOLDER))
    assert here.said() == (
        f"{start}otherbox pid 4242 did not finish: it is on another machine. No box can prove otherbox pid 4242 dead "
        f"(its record has no proof fields): if it is, remove {here.registry_lock_path} by hand."
    )
    here.held_by(here.me.replace(namespace="9"), here.marker(HOLDER))
    assert here.said() == (
        f"{start}box pid {here.me.pid} did not finish: it is in another pid namespace. If it is dead: run any comm "
        "command on box in its pid namespace, or, if nothing will run there again or a comm command there says it "
        f"cannot prove a death, remove {here.registry_lock_path} by hand."
    )


def test_chain_that_is_not_walked_to_its_end_is_reported(here: Here) -> None:
    """BND-06: the walk along the markers stops when time runs out."""
    end_holder(here)
    here.held_by(HOLDER)
    here.held_by(HOLDER.replace(pid="501"), here.marker(HOLDER))
    assert here.said() == (
        f"registry lock {here.registry_lock_path} is held by box pid 500 start 77 (3s old): "
        "it is dead, but its reclaim chain was "
        "still being walked at the deadline. If it is dead, run any comm command on box."
    )


# -- the other sentences ----------------------------------------------------------------------------------------------


def test_lock_that_has_vanished_meanwhile_is_reported_as_possibly_free(here: Here) -> None:
    """FLD-07: if the lock has vanished meanwhile, the message names its last holder and suggests a retry."""
    here.held_by(HOLDER)

    def gone() -> None:
        if here.clock.monotonic() > 1000.99 and os.path.exists(here.registry_lock_path):
            os.unlink(here.registry_lock_path)

    on_sleep(here, gone)
    assert here.said(RegistryLockTimeout.TOUCH) == (
        f"registry lock {here.registry_lock_path} was held by box pid 500 start 77 when last read (it is running); "
        "it may have been "
        "released since. Retry."
    )


def test_writer_whose_turn_never_comes_says_that_nothing_was_tried(here: Here) -> None:
    """FLD-09: a thread that timed out behind another thread reports that the lock `was not tried`."""
    held = acquire_registry_lock(here, RegistryLockTimeout.RULED)
    assert isinstance(held, HeldRegistryLock)
    assert here.said(RegistryLockTimeout.TOUCH) == (
        f"registry lock {here.registry_lock_path} was not tried: "
        "another thread of this daemon held its turn past the bound"
    )
    release_registry_lock(here, held)


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"what is this\n", "its record names no holder (what is this)"),
        (b"", "its record names no holder (it is empty)"),
        (None, "held by an older version that records no holder"),
    ],
)
def test_lock_that_no_reclaim_can_clear_must_be_removed_by_hand(here: Here, content: bytes | None, why: str) -> None:
    """FLD-10, OLD-01: a garbled record, an old-style directory or a cycle of markers calls for manual removal."""
    here.held_by(content)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} still held (3s old): {why}. "
        f"If its holder is dead, remove {here.registry_lock_path} by hand and retry."
    )


@pytest.mark.parametrize("kind", ["pipe", "socket", "link"])
def test_lock_that_is_not_a_file_must_be_removed_by_hand(here: Here, kind: str) -> None:
    """What is no file was seen whole and names nobody: to read it again, as after an I/O error, would never help."""
    here.held_by(HOLDER, f"{here.path}/elsewhere")
    if kind == "pipe":
        os.mkfifo(here.registry_lock_path)
    elif kind == "socket":
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(here.registry_lock_path)
    else:
        os.symlink(f"{here.path}/elsewhere", here.registry_lock_path)
    os.utime(here.registry_lock_path, (here.clock.now() - 3, here.clock.now() - 3), follow_symlinks=False)
    assert here.said() == (
        f"registry lock {here.registry_lock_path} still held (3s old): "
        "its record names no holder (it is no regular file). "
        f"If its holder is dead, remove {here.registry_lock_path} by hand and retry."
    )


def test_loop_in_the_reclaim_chain_names_the_marker_and_its_holder(here: Here) -> None:
    end_holder(here)
    here.held_by(HOLDER)
    here.held_by(HOLDER, here.marker(HOLDER))
    assert here.said() == (
        f"registry lock {here.registry_lock_path} still held (3s old): its reclaim marker "
        f"{here.registry_lock_path}.reclaim.box.m1.b1.4026531836.500.77 "
        "names box:m1:b1:4026531836:500:77, which its reclaim chain already holds, so no reclaim can pass it. "
        f"If its holder is dead, remove {here.registry_lock_path} by hand and retry."
    )


def test_lock_not_taken_with_no_holder_read_says_why_and_to_retry(here: Here) -> None:
    """FLD-11, RSD-05: if no holder could be read in time, the message gives the reason and suggests a retry."""
    here.held_by(HOLDER)

    class Blind(MountedDisk):
        def open(self, path: str, flags: int) -> int:
            if path == here.registry_lock_path:
                raise PermissionError(errno.EACCES, "no", path)
            return super().open(path, flags)

    assert Here(here.path, Blind(), here.clock, here.procs).said() == (
        f"registry lock {here.registry_lock_path} was not taken by the deadline: its record could not be read "
        "(EACCES (Permission denied)). Retry."
    )
    end_holder(here)
    on_sleep(here, lambda: os.unlink(here.registry_lock_path))
    assert (
        here.said()
        == f"registry lock {here.registry_lock_path} was not taken by the deadline: it was released just then. Retry."
    )


def test_home_without_hard_links_is_reported_with_the_folder_and_the_error(here: Here) -> None:
    """TAK-05: without hard links, a required write fails with `cannot hard-link in <dir>: <errno>`."""

    class Fat(MountedDisk):
        def link(self, source: str, target: str) -> None:
            raise PermissionError(errno.EPERM, "no", source, None, target)

    there = Here(here.path, Fat(), here.clock, here.procs)
    assert update_registry(there, lambda _: True, RegistryLockTimeout.RULED) == RegistryWriteFailed(
        f"ERROR: registry lock {here.registry_lock_path} was not taken: cannot hard-link in {here.path}: "
        "EPERM (Operation not "
        "permitted)",
        is_lock_failure=True,
    )


# -- the verb that clears ---------------------------------------------------------------------------------------------


def test_clear_without_a_lock_says_that_it_is_free(here: Here) -> None:
    """FLD-15: clearing a lock that does not exist succeeds and reports it as free."""
    assert clear_stale_lock(here) == LockAlreadyFree(f"registry lock {here.registry_lock_path} is free")


def test_clear_names_the_dead_holder_that_it_removed(here: Here) -> None:
    end_holder(here)
    here.held_by(HOLDER)
    assert clear_stale_lock(here) == StaleLockCleared(
        f"cleared registry lock {here.registry_lock_path}, held by box pid 500"
    )


@pytest.mark.parametrize("holder", [HOLDER, BEYOND, HOLDER.replace(namespace="4026532999"), NO_FIELDS])
def test_clear_refuses_a_holder_not_proved_dead_and_names_the_failed_lines_recovery(
    here: Here, holder: ProcessRecord
) -> None:
    """FLD-13: a refused clear gives the same advice as a failed write."""
    here.held_by(holder)
    failed = here.said()
    why_and_recovery = failed.partition("(3s old): ")[2]
    assert why_and_recovery
    assert here.refused() == f"NOT cleared: registry lock {here.registry_lock_path}: {why_and_recovery}"


def test_clear_also_names_the_recovery_while_a_live_reclaimer_is_at_work(here: Here) -> None:
    end_holder(here)
    here.held_by(HOLDER)
    here.held_by(here.me.replace(pid="502", start="1"), here.marker(HOLDER))
    here.procs.machine.running[502] = "1"  # type: ignore[attr-defined]
    assert here.refused() == (
        f"NOT cleared: registry lock {here.registry_lock_path}: it is dead, but its reclaim by box pid 502 did not "
        "finish: it is "
        "running. If it is dead, run any comm command on box."
    )


@pytest.mark.parametrize("content", [b"what is this\n", None])
def test_clear_says_to_remove_the_lock_by_hand_if_no_reclaim_can_clear_it(here: Here, content: bytes | None) -> None:
    """FLD-16: for a lock that can never be reclaimed, the advice is manual removal."""
    here.held_by(content)
    why = "its record names no holder (what is this)" if content else "held by an older version that records no holder"
    assert here.refused() == (
        f"NOT cleared: registry lock {here.registry_lock_path}: {why}. No reclaim can clear it: "
        "if its holder is dead, remove the "
        "lock by hand."
    )


# -- the registry's own sentences -------------------------------------------------------------------------------------


class Failing(MountedDisk):
    """A disk on which one step of the write fails."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self.name = name

    def flush(self, descriptor: int) -> None:
        if self.name == "flush":
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        super().flush(descriptor)

    def write(self, descriptor: int, data: bytes) -> None:
        if self.name == "write" and b"agents" in data:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        super().write(descriptor, data)

    def rename(self, source: str, target: str) -> None:
        if self.name == "rename":
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        super().rename(source, target)


@pytest.mark.parametrize(
    ("step", "sentence"),
    [
        ("write", "FAILED: the registry could not be read or updated, so nothing was written"),
        (
            "flush",
            "FAILED: the registry update could not be flushed (Input/output error), so nothing was written",
        ),
        (
            "rename",
            "FAILED: the registry update could not be renamed into place (Input/output error), so nothing was written",
        ),
    ],
)
def test_replace_names_the_failed_step_and_says_that_nothing_was_written(here: Here, step: str, sentence: str) -> None:
    """WRI-04, WRI-05: a failed write names the step that failed and leaves the registry as it was."""
    before = here.disk.read(here.registry_path)
    assert update_registry(
        here.replace(disk=Failing(step)), lambda _: True, RegistryLockTimeout.RULED
    ) == RegistryWriteFailed(sentence)
    assert here.disk.read(here.registry_path) == before
    assert sorted(os.listdir(here.path)) == ["inbox", "read", "registry.json", "self"]
    assert isinstance(update_registry(here, lambda _: True, RegistryLockTimeout.RULED), RegistryWriteSucceeded)
