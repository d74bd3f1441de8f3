"""Runs the real `RowManager` with real terminal processes in temporary folders, and kills them afterwards."""

import os
import shlex
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Protocol

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.row_manager import RowManager
from tests.support.programs import QUOTED_PYTHON

DEADLINE_S = 60.0
AGENT = Path(__file__).with_name("scripted_agent.py")


class RowManagerFactory(Protocol):
    """Starts a `RowManager`, as the daemon does at startup."""

    def __call__(self, **options: Any) -> AbstractAsyncContextManager[RowManager]: ...


@pytest.fixture
def start_row_manager(comm_home: Path) -> Iterator[RowManagerFactory]:
    """Return a factory for running `RowManager`s. Each one's log is collected in its `log_lines`."""
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    environ = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}

    @asynccontextmanager
    async def make(**options: Any) -> AsyncIterator[RowManager]:
        disk = SingleThreadExecutor("rows")
        starts = SingleThreadExecutor("start")
        begins = options.pop("begins", True)
        log_lines: list[str] = []
        rows = RowManager(
            home,
            environ | options.pop("environ", {}),
            agent_environment.make_engine_paths(home.path, "box", ""),
            blocking=disk.run,
            starting=starts.run,
            log=lambda text, _good: log_lines.append(text),
        )
        rows.capsules.crash_pauses = options.get("crash_pauses", rows.capsules.crash_pauses)
        rows.log_lines = log_lines  # type: ignore[attr-defined]  # for the tests to read
        if begins:
            await rows.start_monitoring()
        try:
            yield rows
        finally:
            await rows.close()
            await disk.close(5)
            await starts.close(5)

    yield make
    kill_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/")


def kill_capsules_under(folder: str) -> None:
    """SIGKILL the terminal host processes whose state is under `folder`, and all that runs in their terminals."""
    for capsule in find_capsules_under(folder):
        for pid in (capsule, *_agent_session_pids(capsule)):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
                os.kill(pid, signal.SIGKILL)


def _agent_session_pids(capsule: int) -> list[int]:
    """Return the pids in the POSIX session of the agent that a terminal host process started."""
    with suppress(OSError):
        agents = {int(child) for child in Path(f"/proc/{capsule}/task/{capsule}/children").read_text().split()}
        return [pid for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))) if _session_id(pid) in agents]
    return []


def _session_id(pid: int) -> int:
    with suppress(OSError):
        return os.getsid(pid)
    return 0


def find_capsules_under(folder: str) -> list[int]:
    """Return the pids of the terminal host processes whose state is under `folder`."""
    pids = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            with suppress(OSError):
                argv = (entry / "cmdline").read_bytes().split(b"\0")
                if argv[0].endswith(b"/sot-capsule") and any(argument.startswith(folder.encode()) for argument in argv):
                    pids.append(int(entry.name))
    return pids


def install_scripted_agents(folder: Path) -> Path:
    """Create a folder for the PATH, in which `claude` and `codex` run `scripted_agent.py`."""
    folder.mkdir()
    for name in ("claude", "codex"):
        program = folder / name
        program.write_text(
            "#!/bin/sh\n"
            'export AGENT_LOG="$PWD/agent.log" AGENT_ORDERS="$PWD/orders"\n'
            'export AGENT_INBOX="$SOT_COMM_HOME/inbox/$SOT_COMM_NAME.jsonl"\n'
            'export AGENT_CURSOR="$SOT_COMM_HOME/read/$SOT_COMM_NAME.cursor"\n'
            f"exec {QUOTED_PYTHON} -I -S {shlex.quote(str(AGENT))}\n"
        )
        program.chmod(0o755)
    return folder
