"""From a message in the inbox of a quiet row to the line that wakes it, typed and entered, under a real daemon.

The rows' agents draw what recordings of Claude Code show and obey their keys (tests/rows/scripted_agent.py). Four rows
get mail in turn, each at a moment of its own; what counts is the agent's own word on when the line came to it whole.
"""

from __future__ import annotations

import json
import os
import random
import sys
import time
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import TYPE_CHECKING

from bench.rows import Box
from bench.shared.measure import Figure
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox, mounts, registry
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry_lock import RegistryTimeout

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.comm.registry_json import Registry

_AGENT = Path(__file__).parent.parent / "tests" / "rows" / "scripted_agent.py"
_CLAUDE = """#!/bin/sh
name=$(basename "$PWD")
export AGENT_LOG="$PWD/agent.log" AGENT_ORDERS="$PWD/orders"
export AGENT_INBOX="$SOT_COMM_HOME/inbox/$name.jsonl" AGENT_CURSOR="$SOT_COMM_HOME/read/$name.cursor"
exec {python} -I -S {agent}
"""
_ROWS, _WAKES = 4, 4
_REST_SECS = 2.5
"""Before a row gets its next message: its turn is over by then, and the moment is any one of the daemon's ticks."""
_LATEST_SECS = 20.0


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the one figure."""
    folder.mkdir()
    programs = folder / "bin"
    programs.mkdir()
    (programs / "claude").write_text(_CLAUDE.format(python=sys.executable, agent=_AGENT))
    (programs / "claude").chmod(0o755)
    box = Box(folder, path=str(programs))
    try:
        home = CommHome(box.environ["SOT_COMM_HOME"])
        handles = [f"row{number}" for number in range(_ROWS)]
        for handle in handles:
            _make(box, home, handle)
        box.until_ready()
        time.sleep(_REST_SECS)
        woken = partial(_woken, box, home, cycle(handles))
        yield Figure("a message delivered until an idle agent is told", woken, None, 1, "<= 2000 ms", rounds=_WAKES)
    finally:
        box.close()


def _make(box: Box, home: CommHome, handle: str) -> None:
    root = box.folder / "src" / handle
    root.mkdir(parents=True)
    os.mkfifo(root / "orders")
    said = box.ask(
        "workspace.create",
        {"label": handle, "project_root": str(root), "agent": "claude", "agent_name": handle, "autostart_claude": True},
    )

    def joins(book: Registry) -> bool:
        entry = {
            "host": "box",
            "workspace_id": said["workspace_id"],
            "last_seen": format_timestamp(time.time()),
            "status": "idle",
        }
        book.agents[handle] = entry
        return True

    written = registry.update(home, joins, RegistryTimeout.RULED)
    assert isinstance(written, registry.RegistryWritten), written


def _woken(box: Box, home: CommHome, handles: Iterator[str]) -> float:
    handle = next(handles)
    log = box.folder / "src" / handle / "agent.log"
    time.sleep(_REST_SECS / _ROWS + random.uniform(0, 1))  # any moment of the daemon's ticks
    before = _entered(log)
    line = frames.encode_frame("peer", handle, "r", "hello", format_timestamp(time.time()))
    filed = inbox.append_lines(home, handle, line, mounts.lock_manager_for_append(home))
    assert isinstance(filed, inbox.MessagesAppended), filed
    began = time.monotonic()
    while len(_entered(log)) == len(before):
        assert time.monotonic() - began < _LATEST_SECS, f"{handle} is not woken"
        time.sleep(0.02)
    return _entered(log)[-1] - began


def _entered(log: Path) -> list[float]:
    """Return when the agent was given a line, by the clock of this machine."""
    if not log.exists():
        return []
    said = (json.loads(line) for line in log.read_text().splitlines())
    return [float(one["at"]) for one in said if "submitted" in one]
