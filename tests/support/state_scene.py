"""A made-up machine for tests of agents' states: real files, but a table of processes, a fake clock and no threads."""

import asyncio
import json
import os
from contextlib import asynccontextmanager, closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.base import processes
from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_backends.interface import ProcessStatus
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.support.fake_system import EPOCH, FakeMachine
from tests.support.mailbox import mail_home
from tests.support.simulated_engine import simulate

NOW = EPOCH
LIMIT = "You've hit your 5-hour limit"


def stamp(offset=0.0):
    return format_timestamp(NOW + offset)


def make_row(state="idle", name="r", summary="", since=-100.0, **fields):
    """Return a terminal in /work/NAME whose Claude Code has reported `state`."""
    report = StatusReport(state, summary, REPORT if state else "", NOW + since)
    row = RowSnapshot(name, name, name, f"/work/{name}", "claude", "ready", report=report, is_agent=True)
    return row.replace(**{"is_woken": fields.get("agent", "claude") == "claude"} | fields)


def make_entry(handle="h", **fields):
    return RegistryEntry(handle, "box", root="/p", last_seen=stamp(), status_at=stamp(-100)).replace(**fields)


def make_fleet(*parts, **fields):
    """Return a fleet with these terminals and registry entries."""
    return Fleet(
        host="box",
        rows={part.id: part for part in parts if isinstance(part, RowSnapshot)},
        registry_entries={part.handle: part for part in parts if isinstance(part, RegistryEntry)},
        registry=RegistryReadResult(RegistryReadStatus.PRESENT, NOW),
    ).replace(**fields)


class ProcessTable:
    """Stands in for /proc."""

    def __init__(self, home):
        self.machine = FakeMachine()
        self._home = home
        self._entries = {}
        self.own = self.machine.start()
        self.lock_holders = {}
        """The pid by path, or None if the system does not tell."""
        self.add(self.own.pid(), "sot-tui")

    def add(self, pid, *argv, parent=0, cwd="/p", terminal="", age=1000.0, start="7", hidden=False, **environ):
        """Start a process. A `hidden` one withholds its environment."""
        self.machine.running.setdefault(pid, start)
        environ = None if hidden else {"HOME": self._home, **environ}
        self._entries[pid] = SimpleNamespace(
            argv=list(argv), parent=parent, cwd=cwd, terminal=terminal, age=age, environ=environ
        )

    def run_below(self, parent):
        """Make the tested code a child of this process."""
        self._entries[self.own.pid()].parent = parent

    def end(self, pid):
        self.machine.end(pid)
        del self._entries[pid]

    def _get(self, pid):
        if pid not in self._entries:
            raise ProcessLookupError
        return self._entries[pid]

    def list_pids(self):
        return list(self._entries)

    def read_process_status(self, pid):
        return ProcessStatus(self._get(pid).parent, "x")

    def read_owner_uid(self, _pid):
        return os.geteuid()

    def read_process_age_secs(self, pid):
        return self._get(pid).age

    def read_arguments(self, pid):
        return self._get(pid).argv

    def read_environment(self, pid):
        if self._get(pid).environ is None:
            raise PermissionError
        return self._get(pid).environ

    def read_executable(self, pid):
        return self._get(pid).argv[0]

    def read_cwd(self, pid):
        return self._get(pid).cwd

    def find_terminal_of_stdin(self, pid):
        return self._get(pid).terminal

    def list_children(self, _pid):
        return []

    def find_lock_holders(self, files, _candidates):
        if self.lock_holders is None:
            raise PermissionError
        return {path: pid for path, pid in self.lock_holders.items() if path in files}


class StateScene:
    """One user's home folder, comm home and processes."""

    def __init__(self, simulation, folder, monkeypatch):
        self.folder = folder
        self.user_home = folder / "home"
        self._simulation = simulation
        self._writes = 0
        self.user_home.mkdir()
        self.environ = {
            "HOME": str(self.user_home),
            "PATH": f"{folder}/bin",
            "XDG_RUNTIME_DIR": os.environ["XDG_RUNTIME_DIR"],
        }
        self.clock = simulation.clock
        self.processes = ProcessTable(str(self.user_home))
        self.home = mail_home(folder / "comm", clock=self.clock, procs=self.processes.own)
        monkeypatch.setattr(processes, "_select_backend", lambda: self.processes)

    def write(self, path, *lines, at=0.0):
        """Write lines of text or JSON to a file that was modified at `NOW + at`. A relative path is in `~`."""
        path = self.user_home / path
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(f"{line if isinstance(line, str) else json.dumps(line)}\n" for line in lines))
        self._writes += 1  # readers notice a change by its time
        os.utime(path, ns=(int((NOW + at) * 1e9) + 1000 * self._writes,) * 2)
        return path

    def write_program(self, name, script):
        path = self.write(self.folder / "bin" / name, "#!/bin/sh", script)
        path.chmod(0o755)
        return str(path)

    def write_registry(self, **entries):
        agents = {handle: {"host": "box", "last_seen": stamp(-30), **fields} for handle, fields in entries.items()}
        self.write(self.home.registry_path, {"protocol_version": 1, "agents": agents})

    def read_registry(self):
        return json.loads(Path(self.home.registry_path).read_text())["agents"]

    def write_inbox(self, handle, *texts, sender="peer"):
        frames = ({"from": sender, "to": handle, "repo": "r", "msg": text, "ts": stamp()} for text in texts)
        self.write(self.home.inbox_path(handle), *frames)

    def open_scanner(self):
        return closing(SessionScanner(self.home, self.environ))

    def scan(self):
        with self.open_scanner() as scanner:
            return scanner.scan_sessions()

    def make_core(self, fleet, stand_ins=(), **settings):
        """Return a simulated core on this machine. `stand_ins` replaces components, by what creates them."""
        core = self._simulation.make_core(fleet, home=self.home, environ=self.environ)
        for component, stand_in in dict(stand_ins).items():
            core.provide(component, stand_in)
        core.configure(**settings)
        return core


@asynccontextmanager
async def running(service, *args):
    """Run one of the engine's services during the block, and raise what it raises."""
    task = asyncio.create_task(service(*args, lambda: None))
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.wait([task])
    if not task.cancelled():
        task.result()


@pytest.fixture
async def scene(tmp_path, monkeypatch):
    async with simulate() as simulation:
        yield StateScene(simulation, tmp_path, monkeypatch)
