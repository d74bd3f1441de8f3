"""Rows of real capsules and real agents, in folders of the test's own; every process of theirs is gone afterwards."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.rows import launch as agents
from sot_tui.engine.rows.row_manager import RowManager

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator
    from contextlib import AbstractAsyncContextManager

DEADLINE_S = 60.0
AGENT = Path(__file__).with_name("scripted_agent.py")


class RowManagerFactory(Protocol):
    """Makes the rows of a box, as a daemon does when it starts."""

    def __call__(self, **options: Any) -> AbstractAsyncContextManager[RowManager]: ...


@pytest.fixture
def supervised(comm_home: Path) -> Iterator[RowManagerFactory]:
    """Return what starts a daemon's rows; what it told is in `rows.said`."""
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    environ = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}

    @asynccontextmanager
    async def make(**options: Any) -> AsyncIterator[RowManager]:
        disk, starts, begins = SingleThreadExecutor("rows"), SingleThreadExecutor("start"), options.pop("begins", True)
        log_lines: list[str] = []
        rows = RowManager(
            home,
            environ | options.pop("environ", {}),
            agents.make_engine_paths(home.path, "box", ""),
            blocking=disk.run,
            starting=starts.run,
            log=lambda text, _good: log_lines.append(text),
            **options,
        )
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
    """End the capsules of the rows below a folder, and what was started in their terminals, whatever it ignores."""
    for capsule in find_capsules_under(folder):
        for pid in (capsule, *_agent_session_pids(capsule)):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
                os.kill(pid, signal.SIGKILL)


def _agent_session_pids(capsule: int) -> list[int]:
    """Return what runs in the session of a capsule's agent."""
    with suppress(OSError):
        agents = {int(argument) for argument in Path(f"/proc/{capsule}/task/{capsule}/children").read_text().split()}
        return [pid for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))) if _session_id(pid) in agents]
    return []


def _session_id(pid: int) -> int:
    with suppress(OSError):
        return os.getsid(pid)
    return 0


def find_capsules_under(folder: str) -> list[int]:
    """Return the capsules of the rows below a folder."""
    pids = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            with suppress(OSError):
                argv = (entry / "cmdline").read_bytes().split(b"\0")
                if argv[0].endswith(b"/sot-capsule") and any(argument.startswith(folder.encode()) for argument in argv):
                    pids.append(int(entry.name))
    return pids


async def until(condition: Callable[[], object], seconds: float = DEADLINE_S) -> None:
    """Wait until something is so; fail when it does not come to be."""
    async with asyncio.timeout(seconds):
        while not condition():  # noqa: ASYNC110  (a fact of another process)
            await asyncio.sleep(0.02)


def install_scripted_agents(folder: Path) -> Path:
    """Make a folder of programs whose `claude` and `codex` are scripted agents."""
    folder.mkdir()
    for name in ("claude", "codex"):
        program = folder / name
        program.write_text(
            "#!/bin/sh\n"
            'export AGENT_LOG="$PWD/agent.log" AGENT_ORDERS="$PWD/orders"\n'
            'export AGENT_INBOX="$SOT_COMM_HOME/inbox/$SOT_COMM_NAME.jsonl"\n'
            'export AGENT_CURSOR="$SOT_COMM_HOME/read/$SOT_COMM_NAME.cursor"\n'
            f"exec {sys.executable} -I -S {AGENT}\n"
        )
        program.chmod(0o755)
    return folder
