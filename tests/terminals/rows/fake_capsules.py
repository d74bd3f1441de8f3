"""Runs the real `RowManager` with stand-ins for terminal processes, which keep real locks and records."""

import asyncio
import fcntl
import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.terminals.capsule import capsule_manager, capsule_start, run_folder
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleStatus, CapsuleUnreachable
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.row import NewTerminalSpec, Row
from sot_tui.engine.terminals.row_manager import RowManager
from sot_tui.engine.terminals.row_monitor import RowMonitor
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from tests.support.fake_system import JumpingClock
from tests.support.isolation import SYSTEM_PATH
from tests.support.simulated_engine import run_inline


class BreakableDisk(Disk):
    """The real disk, on which each operation in `broken` fails for paths that end with its value."""

    def __init__(self):
        self.broken = {}

    def _check(self, operation, path):
        if operation in self.broken and path.endswith(self.broken[operation]):
            raise OSError(5, "Input/output error", path)

    def open(self, path, *args, **kwargs):
        self._check("open", path)
        return super().open(path, *args, **kwargs)

    def replace(self, temp_path, path, *args, **kwargs):
        self._check("replace", path)
        return super().replace(temp_path, path, *args, **kwargs)

    def unlink(self, path):
        self._check("unlink", path)
        return super().unlink(path)


class FakeCapsule:
    """A terminal process, which is also its own connection."""

    def __init__(self, request):
        self.request = request
        self.error = None
        self.obeys = True
        self.pid = 0
        self.closed = asyncio.Event()
        self._on_closed = lambda: None
        self.run_folder = Path(run_folder.run_folder_path(request.folder, request.run))
        self._writer = run_folder.RunFolderWriter(Disk(), request.folder, request.run, recorded=False)
        self._writer.open()
        self._writer.close()
        self.write_record()
        self._writer.mark_as_current_run()
        self._lock = os.open(f"{request.folder}/supervisor.lock", os.O_RDWR | os.O_CREAT)
        fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    @property
    def is_alive(self):
        return self._lock >= 0

    def write_record(self, **fields):
        self._writer.write_record(run_folder.AgentRunRecord(self.request.run, (), "/", 1.0, **fields))

    def kill(self):
        if self.is_alive:
            fcntl.flock(self._lock, fcntl.LOCK_UN)
            os.close(self._lock)
            self._lock = -1
        self.hang(CapsuleUnreachable("gone"))

    def hang(self, error=None):
        self.error = error or CapsuleUnreachable("silent")
        self.closed.set()
        self._on_closed()

    def exit(self, **fields):
        self.write_record(**{"ended": 2.0, "exit": 0, **fields})
        self.kill()

    def on_closed(self, callback):
        self._on_closed = callback

    async def fetch_terminal_status(self):
        if self.error:
            raise self.error
        return CapsuleStatus(self.pid, self.request.folder, self.request.run, "ready", 1, 80, 24, "", "")

    async def fetch_screen_snapshot(self):
        if self.error:
            raise self.error
        return TerminalSnapshot(screen=None, phase="ready", lag=0, synchronizing=False)

    async def request_agent_stop(self, reason):
        if self.obeys:
            self.exit(reason=reason)

    async def close(self):
        pass


class RowBench:
    """A row manager, the terminals that it has started, and its log."""

    def __init__(self, folder):
        self.folder = folder
        self.disk = BreakableDisk()
        self.clock = JumpingClock()
        self.home = CommHome(str(folder / "comm"), self.disk, self.clock)
        ensure_comm_home(self.home)
        self.environ = {"HOME": str(folder / "home"), "PATH": f"{folder}/bin:{SYSTEM_PATH}", "SHELL": "/bin/sh"}
        self.environ |= {"XDG_RUNTIME_DIR": os.environ["XDG_RUNTIME_DIR"], "SOT_SELF_HOST": "box"}
        self.environ["SOT_COMM_TEST_HOST"] = "box"
        for name in ("home", "bin", "shop", "docs"):
            (folder / name).mkdir()
        for name in ("claude", "codex"):
            (folder / "bin" / name).write_text("#!/bin/sh\n")
            (folder / "bin" / name).chmod(0o755)
        self.started = []
        self.log = []
        self.failure = None
        self.rows = self._make_manager()

    def _make_manager(self):
        rows = RowManager(
            self.home,
            self.environ,
            agent_environment.make_engine_paths(self.home.path, "box", ""),
            blocking=run_inline,
            starting=run_inline,
            log=lambda text, _good: self.log.append(text),
        )
        rows.capsules.end_secs = 0
        return rows

    async def restart_engine(self, *, monitors=True):
        await self.rows.close()
        self.rows = self._make_manager()
        await (self.rows.start_monitoring() if monitors else self.rows.load_saved_terminals())

    def start_process(self, disk, request):
        paths.make_folder(disk, request.folder)
        if self.failure:
            Path(request.folder, "supervisor.lock").touch()
            return self.failure
        self.started.append(FakeCapsule(request))
        return capsule_start.CapsuleStarted(1)

    async def connect(self, path, _timeout=0):
        for capsule in reversed(self.started):
            if paths.capsule_socket_path(capsule.request.folder) == path:
                if capsule.error:
                    raise capsule.error
                return capsule
        raise CapsuleUnreachable("no socket")

    async def try_create(self, name="shop", caller_env=None, **fields):
        spec = NewTerminalSpec(**{"label": name, "root": str(self.folder / name), **fields})
        return await self.rows.create_terminal(spec, caller_env)

    async def create(self, name="shop", caller_env=None, **fields):
        row = await self.try_create(name, caller_env, **fields)
        assert isinstance(row, Row), row
        return self.started[-1]

    def managed(self, key="shop"):
        return self.rows._table.find(key)

    async def poll(self, times=1):
        return [await self.rows.capsules.poll_capsule_health(self.managed()) for _ in range(times)][-1]

    @property
    def row(self):
        return self.rows.find_terminal("shop")

    @property
    def row_file(self):
        return Path(paths.row_config_folder(self.environ, "box"), "shop.toml")


@pytest.fixture
def monitored():
    """Whether rows are polled in the background. Override it, or call `RowBench.poll`."""
    return False


@pytest.fixture
async def bench(tmp_path, monkeypatch, monitored):
    bench = RowBench(tmp_path)
    monkeypatch.setattr(capsule_start, "start_capsule_process", bench.start_process)
    monkeypatch.setattr(CapsuleClient, "open", bench.connect)
    monkeypatch.setattr(capsule_manager, "EXIT_POLL_SECS", 0)
    if not monitored:
        monkeypatch.setattr(RowMonitor, "watch", lambda *_: None)
    yield bench
    await bench.rows.close()
    for capsule in bench.started:
        capsule.kill()
