"""Durable filings against the least that keeps a line: flock, append, fdatasync; one writer, and eight on one inbox.

Eight writers file through one daemon, which flushes what waits together, or each in a process of its own, as verbs do.
Such a waiter blocks in a thread that it starts, because its wait is bounded (WAI-04); the bare loop just blocks. Where
a flush takes a tenth of a millisecond that thread is most of what eight processes wait for; where it takes four, as on
most disks, nothing of it is left.
"""

from __future__ import annotations

import asyncio
import fcntl
import json
import os
import sys
import time
from functools import partial
from typing import TYPE_CHECKING

from bench.shared.measure import Figure, together
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox, mounts
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliverySuccess

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_FILINGS = 200
_WRITERS = 8
_WRITER = """
import sys, time
from bench import filing
from sot_tui.comm import frames
from sot_tui.comm.home import CommHome
kind, comm = sys.argv[1:]
line = frames.encode_frame("writer", "reader", "writer", "x" * 200, "2026-05-29T18:04:00Z")
print("ready", flush=True)
sys.stdin.readline()
began = time.monotonic()
if kind == "ours":
    filing._file(CommHome(comm), line, 60.0)
else:
    filing._append(comm + "/bare.lock", comm + "/bare.jsonl", line)
print(began, time.monotonic())
"""


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures: as a route does it, which asks for the lock's manager anew at each filing."""
    folder.mkdir()
    home = CommHome(str(folder / "comm"))
    ensure_comm_home(home)
    mounts.record_lock_manager(home, named_hub=True)
    line = frames.encode_frame("writer", "reader", "writer", "x" * 200, "2026-05-29T18:04:00Z")
    bare = partial(_append, str(folder / "bare.lock"), str(folder / "bare.jsonl"), line)
    yield Figure("messages delivered in a row", partial(_file, home, line), bare, _FILINGS, ">= 0.9")
    bare_eight = partial(_eight, "bare", home.path)
    lines = _FILINGS * _WRITERS
    through_one = partial(_through_one_daemon, home)
    yield Figure(
        f"messages delivered, {_WRITERS} writers, one daemon", through_one, bare_eight, lines, ">= 1.0", rounds=3
    )
    each = partial(_eight, "ours", home.path)
    yield Figure(f"messages delivered, {_WRITERS} writers, a process each", each, bare_eight, lines, ">= 1.0", rounds=3)


def _through_one_daemon(home: CommHome) -> float:
    """Let eight writers hand their messages to the filer of one daemon; return the seconds that it took."""
    agents = {"reader": {"host": "here", "last_seen": format_timestamp(time.time())}}
    with open(home.registry, "w", encoding="utf-8") as file:
        json.dump({"protocol_version": 1, "agents": agents}, file)
    return asyncio.run(_handed_over(home))


async def _handed_over(home: CommHome) -> float:
    pool = GrowingThreadPool("bench", _WRITERS)
    filer = InboxDeliverer(home, os.environ, "here", pool.run, lambda _words, _good: None)

    async def write(sender: str) -> None:
        for _ in range(_FILINGS):
            assert await filer.deliver_message(DeliveryRequest(sender, "reader", "x" * 200)) == InboxDeliverySuccess()

    began = time.monotonic()
    await asyncio.gather(*(write(f"writer-{number}") for number in range(_WRITERS)))
    took = time.monotonic() - began
    pool.close()
    return took


def _eight(kind: str, comm: str) -> float:
    """Let eight processes file into one inbox; return the seconds from the first one's begin to the last one's end."""
    outs = together(_WRITERS, [sys.executable, "-c", _WRITER, kind, comm])
    said = [tuple(map(float, out.split())) for out in outs]
    return max(end for _, end in said) - min(begin for begin, _ in said)


def _file(home: CommHome, line: bytes, wait_s: float | None = None) -> None:
    for _ in range(_FILINGS):
        manager = mounts.lock_manager_for_append(home)
        filed = inbox.append_lines(home, "reader", line, manager, wait_s)
        assert isinstance(filed, inbox.MessagesAppended), filed


def _append(lock: str, path: str, line: bytes, count: int = _FILINGS) -> None:
    for _ in range(count):
        held = os.open(lock, os.O_RDWR | os.O_CREAT, 0o600)
        fcntl.flock(held, fcntl.LOCK_EX)
        file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        os.write(file, line)
        os.fdatasync(file)
        os.close(file)
        os.close(held)
