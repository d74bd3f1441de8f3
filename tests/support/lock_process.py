"""Child processes that take, hold and reclaim the registry lock on command, and can pause at a named point.

This file is both the `LockProcess` class and the program that the child runs. After `send(do="take", wait="HEARTBEAT",
stop="lock.settled")`, `receive()` returns `{"at": "lock.settled"}`, and the child stays paused until it gets another
line or is killed. Tests wait for the child's replies with a deadline, and never sleep.
"""

import json
import os
import select
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any, Self

from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm import registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.mounts import comm_home_guarantees_fresh_reads
from sot_tui.comm.registry import Registry, RegistryLockTimeout, RegistryWriteSucceeded, update_registry
from sot_tui.comm.registry_lock import HeldRegistryLock, acquire_registry_lock, clear_stale_lock, release_registry_lock

DEADLINE_S = 60.0
"""How long to wait for a reply. This only ends a hung test."""
NEW_PID_NAMESPACE = ("unshare", "-Urpf", "--mount-proc")
"""Command prefix that runs a process in a new pid namespace."""


class LockProcess:
    """A child process that operates on one comm home, controlled by JSON lines."""

    def __init__(self, home: CommHome, prefix: tuple[str, ...] = (), **environ: str) -> None:
        self.process = subprocess.Popen(
            [*prefix, sys.executable, "-P", __file__, home.path],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": str(Path(__file__).parents[2]), **environ},
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            assert stream is not None
            stream.close()

    @property
    def pid(self) -> int:
        return self.process.pid

    def send(self, **fields: object) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(json.dumps(fields).encode() + b"\n")
        self.process.stdin.flush()

    def receive(self) -> dict[str, Any]:
        assert self.process.stdout is not None
        if not select.select([self.process.stdout], [], [], DEADLINE_S)[0]:
            raise AssertionError(f"process {self.pid} did not reply within {DEADLINE_S} s")
        line = self.process.stdout.readline()
        if not line:
            assert self.process.stderr is not None
            raise AssertionError(f"process {self.pid} ended: {self.process.stderr.read().decode()}")
        message: dict[str, Any] = json.loads(line)
        return message

    def request(self, **fields: object) -> dict[str, Any]:
        self.send(**fields)
        return self.receive()

    def kill(self) -> None:
        """Kill and reap the process. It counts as dead only once its pid is free."""
        self.process.kill()
        self.process.wait()

    def freeze(self) -> None:
        """Send SIGSTOP and wait until the process has stopped."""
        os.kill(self.pid, signal.SIGSTOP)
        _, status = os.waitpid(self.pid, os.WUNTRACED)
        assert os.WIFSTOPPED(status)

    def thaw(self) -> None:
        os.kill(self.pid, signal.SIGCONT)


def make_reclaimable_home(folder: Path) -> CommHome:
    """Create a comm home on a mount where a lock holder can be proved dead, or skip the test."""
    for path in (folder, Path("/dev/shm") / f"sot-{os.getpid()}-{folder.name}"):
        home = CommHome(str(path / "comm"))
        if path.parent.exists():
            ensure_comm_home(home)
            if comm_home_guarantees_fresh_reads(home):
                return home
    import pytest  # imported late, because every child process loads this module

    return pytest.skip("no folder on this machine is on a mount that guarantees fresh reads")


def _reply(**fields: object) -> None:
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


def _read_command() -> dict[str, Any]:
    line = sys.stdin.readline()
    if not line:
        sys.exit(0)
    message: dict[str, Any] = json.loads(line)
    return message


def _add_entry(name: str) -> Any:
    def change(registry: Registry) -> bool:
        registry.entries_by_handle[name] = {"pid": os.getpid()}
        return True

    return change


def _main() -> None:
    home = CommHome(sys.argv[1])
    held: HeldRegistryLock | None = None
    while True:
        command = _read_command()
        stopped: list[str] = []

        def on_race_point(
            point: str,
            stop: str = command.get("stop", ""),
            die: str = command.get("die", ""),
            stopped: list[str] = stopped,
        ) -> None:
            if point == die:
                os.kill(os.getpid(), signal.SIGKILL)
            if point == stop and point not in stopped:
                stopped.append(point)
                _reply(at=point)
                _read_command()

        set_race_point_listener(on_race_point)
        match command["do"]:
            case "take":
                outcome = acquire_registry_lock(home, RegistryLockTimeout[command["wait"]])
                held = outcome if isinstance(outcome, HeldRegistryLock) else None
                _reply(taken=held is not None, said=getattr(outcome, "message", ""))
            case "release":
                assert held is not None
                release_registry_lock(home, held)
                _reply(released=True)
            case "forget":
                held = None
                registry_lock._reset_mutex_after_fork()
                _reply(forgotten=True)
            case "write":
                written = update_registry(home, _add_entry(command["name"]), RegistryLockTimeout[command["wait"]])
                _reply(written=isinstance(written, RegistryWriteSucceeded), said=getattr(written, "message", ""))
            case "clear":
                cleared = clear_stale_lock(home)
                _reply(cleared=type(cleared).__name__, said=cleared.message)
        set_race_point_listener(None)


if __name__ == "__main__":
    _main()
