"""Stress test program: repeatedly kills the registry lock's holder, in different ways, and lets writers recover.

    python dying_lock_holders.py HOME SEED DEATHS KIND...

Each holder dies at a random disk operation. Several processes then write at once, with the real settle delay. One JSON
line for each death reports the outcome. Processes are forked, to avoid the cost of starting Python.

Mutual exclusion is checked twice: by a kernel flock, which is released on death but not on SIGSTOP, and by comparing
the logged entry and exit times afterwards. The product gets a fake wall clock that jumps by hours on each read, because
the real clock is shared with the rest of the machine.
"""

import fcntl
import json
import os
import random
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from typing import Any

from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry import Registry, RegistryLockTimeout, RegistryWriteSucceeded, update_registry_while_locked
from sot_tui.comm.registry_lock import LockNotAcquired, acquire_registry_lock, release_registry_lock
from tests.protocol.faults.disks import CountingDisk, Step

WRITER_COUNT = 3
"""How many processes write concurrently after each death."""
HOLDING_STEPS = range(2, 14)
"""The disk operations before which a process holds the lock, counted from when it wrote its lock record."""
RECLAIMING_STEPS = range(1, 28)
"""The disk operations before which a process is reclaiming or holding the lock, counted from its proof of death."""
LAST_PID = "/proc/sys/kernel/ns_last_pid"


class ErraticWallClock(SystemClock):
    """The system clock, with a new random error of up to a day on each read of the wall time."""

    def now(self) -> float:
        return super().now() + random.SystemRandom().uniform(-86_400, 86_400)  # forks would share a seeded sequence


class CountdownDisk(CountingDisk):
    """The real disk. Once `steps_left` is set, it counts operations down and calls `end` before the last one."""

    steps_left = 0

    def __init__(self, end: Callable[[], None]) -> None:
        super().__init__()
        self.end = end

    def step(self, step: Step, act: Callable[[], Any]) -> Any:
        if self.steps_left:
            self.steps_left -= 1
            if not self.steps_left:
                self.end()
        return super().step(step, act)


def fork(work: Callable[[], None]) -> int:
    """Run `work` in a child process that then exits, and return its pid."""
    child = os.fork()
    if child == 0:
        try:
            work()
            os._exit(0)
        except BaseException:  # noqa: BLE001  (the child must never return into its parent's code)
            traceback.print_exc()
        finally:
            os._exit(1)
    return child


def log_transition(path: str, word: str, name: str) -> None:
    """Log the time at which a process entered the critical section (`in`), or was last alive in it (`out`)."""
    log = os.open(f"{path}.stamps", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    os.write(log, f"{time.monotonic_ns()} {word} {name}\n".encode())
    os.close(log)


def write_entry(
    path: str, name: str, wait: RegistryLockTimeout, disk: Disk, last: Callable[[], None] | None = None
) -> str:
    """Add a registry entry while checking mutual exclusion. Return the error message, or "" on success.

    `last` is called just before the lock is released.
    """
    home = CommHome(path, disk, ErraticWallClock())

    def add_entry(registry: Registry) -> bool:
        registry.entries_by_handle[name] = {}
        return True

    held = acquire_registry_lock(home, wait)
    if isinstance(held, LockNotAcquired):
        return held.message
    with open(f"{path}.inside", "w", encoding="ascii") as inside:
        fcntl.flock(inside, fcntl.LOCK_EX | fcntl.LOCK_NB)  # fails if two processes hold the registry lock
        log_transition(path, "in", name)
        written = update_registry_while_locked(home, held, add_entry)
        if last is not None:
            last()
        log_transition(path, "out", name)
    release_registry_lock(home, held)
    return "" if isinstance(written, RegistryWriteSucceeded) else written.message


def die_holding_lock(path: str, name: str, step: int, *, since: str = "lock.recorded", frozen: bool = False) -> None:
    """Start a registry write, and die or freeze at disk operation `step` after the race point `since`."""

    def end() -> None:
        if frozen:
            os.kill(os.getpid(), signal.SIGSTOP)
        log_transition(path, "out", name)
        os.kill(os.getpid(), signal.SIGKILL)

    def on_race_point(point: str) -> None:
        if point == since:
            set_race_point_listener(None)
            disk.steps_left = step

    disk = CountdownDisk(end)
    set_race_point_listener(on_race_point)
    write_entry(path, name, RegistryLockTimeout.RULED, disk, end)


def run_writers(path: str, name: str, wait: RegistryLockTimeout, reclaimers: list[int]) -> list[dict[str, Any]]:
    """Run concurrent writers, plus reclaimers that die at the given steps. Return the writers' results."""
    reader, writer = os.pipe()
    began = time.monotonic()

    def write_and_report(writer_name: str) -> None:
        error = write_entry(path, writer_name, wait, Disk())
        answer = {"name": writer_name, "said": error, "took": time.monotonic() - began}
        os.write(writer, json.dumps(answer).encode() + b"\n")

    children = [
        fork(partial(die_holding_lock, path, f"{name}.dead{number}", step, since="lock.judged"))
        for number, step in enumerate(reclaimers)
    ]
    children += [fork(partial(write_and_report, f"{name}.{number}")) for number in range(WRITER_COUNT)]
    os.close(writer)
    ended = dict(os.wait() for _ in children)  # reap in any order, because a zombie still holds its pid
    with open(reader, encoding="utf-8") as pipe:
        answers = [json.loads(line) for line in pipe]
    assert [ended[child] for child in children] == [signal.SIGKILL] * len(reclaimers) + [0] * WRITER_COUNT
    return answers


def read_start_time(pid: int) -> str:
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        return file.read().rpartition(")")[2].split()[19]


def reuse_pid(pid: int, start: str) -> int:
    """Start a process with a dead one's pid. Its start time must differ, as real pids never recur within a tick."""
    while True:
        with open(LAST_PID, "w", encoding="ascii") as file:
            file.write(str(pid - 1))
        child = fork(signal.pause)
        assert child == pid
        if read_start_time(child) != start:
            return child
        kill_and_reap(child)


def kill_and_reap(child: int) -> None:
    os.kill(child, signal.SIGKILL)
    os.waitpid(child, 0)


def read_lock(path: str) -> tuple[str, int, int]:
    """Return the lock file's contents, inode and modification time."""
    with open(f"{path}/.registry.lock", encoding="ascii") as file:
        status = os.fstat(file.fileno())
        return file.read(), status.st_ino, status.st_mtime_ns


def run_scenario(path: str, kind: str, name: str, rng: random.Random) -> dict[str, Any]:
    """Kill one lock holder in the way that `kind` names, run concurrent writers, and return the outcome."""
    step = rng.choice(HOLDING_STEPS)
    holder = other = 0
    if kind == "foreign":
        from tests.support.lock_process import NEW_PID_NAMESPACE

        subprocess.run(
            [*NEW_PID_NAMESPACE, sys.executable, "-P", __file__, path, f"{name}.dead", str(step)], check=True
        )
    else:
        holder = fork(partial(die_holding_lock, path, f"{name}.dead", step, frozen=kind == "frozen"))
        _, status = os.waitpid(holder, os.WUNTRACED)
        assert os.WIFSTOPPED(status) if kind == "frozen" else os.WIFSIGNALED(status)
    lock_before = read_lock(path)
    record = lock_before[0].strip().split(":")
    refused = []
    untouched = True
    if kind == "reused":
        other = reuse_pid(holder, record[5])
    elif kind == "rebooted":
        record[2] = "00000000-0000-4000-8000-000000000000"
        with open(f"{path}/.registry.lock", "w", encoding="ascii") as file:
            file.write(":".join(record) + "\n")
    elif kind in {"frozen", "foreign"}:
        refused = run_writers(
            path, f"{name}.refused", rng.choice([RegistryLockTimeout.HEARTBEAT, RegistryLockTimeout.TOUCH]), []
        )
        untouched = read_lock(path) == lock_before
        if kind == "foreign":
            os.unlink(f"{path}/.registry.lock")  # manually, as the error message instructs
        else:
            log_transition(path, "out", f"{name}.dead")
            kill_and_reap(holder)
    reclaimers = [rng.choice(RECLAIMING_STEPS) for _ in range(rng.randrange(1, 3))]
    reclaimers = reclaimers if kind == "reclaimer" else []
    answers = run_writers(path, name, RegistryLockTimeout.RULED, reclaimers)
    if reclaimers:  # the last reclaimer may have died holding the lock
        answers += run_writers(path, f"{name}.after", RegistryLockTimeout.RULED, [])
    if other:
        kill_and_reap(other)
    return {
        "kind": kind,
        "step": step,
        "refused": refused,
        "untouched": untouched,
        "answers": answers,
        "reclaimers": reclaimers,
        "marked": os.path.exists(f"{path}/.registry.lock.reclaim.{'.'.join(record)}"),
    }


def main() -> None:
    path, name, number, *kinds = sys.argv[1:]
    if not kinds:  # a single holder in a new pid namespace; it is forked because pid 1 cannot kill itself
        os.waitpid(fork(partial(die_holding_lock, path, name, int(number))), 0)
        return
    rng = random.Random(int(name))
    for death in range(int(number)):
        result = run_scenario(path, kinds[(int(name) + death) % len(kinds)], str(death), rng)
        sys.stdout.write(json.dumps(result) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
