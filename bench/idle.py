"""What dashboards and a daemon take of a core while nothing happens, and the processes that they start: none.

All of them and their peers rest side by side, and are counted by the kernel over the same seconds. The system calls
that start a process are counted by strace where there is one, else by what the kernel keeps of children.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.daemon import Box
from bench.shared.fleets import COMMAND, Fleet
from bench.shared.measure import BARE_TEXTUAL, Figure, needs, read_cpu_time_ns
from bench.shared.pane import Pane
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome

if TYPE_CHECKING:
    from collections.abc import Iterator

BARE = """\
import time
from textual.app import App
from textual.widgets import Static


class Bare(App):
    def compose(self):
        yield Static("ready")

    def on_mount(self):
        self.set_interval(1, lambda: self.query_one(Static).update(time.ctime()))


Bare().run()
"""
"""The least that shows that time passes."""
BARE_DAEMON = """\
import sys
from watchfiles import watch

for _ in watch(sys.argv[1], step=20, rust_timeout=2000, yield_on_timeout=True, recursive=False):
    with open(sys.argv[1] + "/registry.json", "rb") as file:
        file.read()
"""
"""The usual way to follow one file: a watcher, and a read every two seconds."""
IDLE_AGENT = f"""\
import json, os, subprocess, time
folder = os.path.expanduser("~/.claude/sessions")
os.makedirs(folder, exist_ok=True)
with open(f"{{folder}}/{{os.getpid()}}.json", "w") as file:
    json.dump(dict(sessionId=str(os.getpid()), status="idle"), file)
print("\\x1b]7501;state=idle:app=claude-code\\a", flush=True)
subprocess.run([{COMMAND!r}, "join"])
time.sleep(9999)
"""
_AGENTS, _NAMES = 60, 1000
_REST_SECS, _ROUNDS = 30.0, 2
"""The median of two rounds is their mean, so work that comes only once a minute counts too."""
_SETTLE_SECS = 14.0
"""A new engine reads the screen of every row for ten seconds, and some reads outlast them."""
_WINDOW_SECS = 1.5
_FORK_WINDOW_SECS = 6.0
_FORKS = "fork,vfork,clone,clone3,execve"


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the shares at rest, and the processes started."""
    needs("/proc/self/schedstat")
    few, many = Fleet(folder / "few", _AGENTS), Fleet(folder / "many", _NAMES)
    with ExitStack() as stack:
        programs = (
            ([COMMAND], _idle_rows(folder / "rows", stack).environ),
            ([COMMAND], few.environ),
            ([str(Path(COMMAND).with_name("sotd")), "run"], many.environ),
            ([sys.executable, "-c", BARE], few.environ),
            ([sys.executable, "-c", BARE_DAEMON, many.home.path], many.environ),
        )
        panes = [stack.enter_context(Pane(*program, str(folder))) for program in programs]
        panes[0].until(f"{_AGENTS} inactive")
        panes[1].until("Project-")
        wait_until_no_child_ends(panes[0], 3.0)  # a new dashboard runs git once in each folder
        _shares(panes, _SETTLE_SECS - _FORK_WINDOW_SECS)
        forks = _forks(panes[1], folder)
        rows, agents, daemon, app, watcher = zip(*(_shares(panes, _REST_SECS) for _ in range(_ROUNDS)), strict=True)
    for name, ours, theirs, target, peer in (
        (f"dashboard at rest, running {_AGENTS} terminals", rows, app, "<= 1.5", BARE_TEXTUAL),
        (f"dashboard at rest, listing {_AGENTS} agents", agents, app, "", BARE_TEXTUAL),
        (f"sotd at rest, {_NAMES:,} names", daemon, watcher, "", "a bare watcher"),
    ):
        samples = iter(ours).__next__, iter(theirs).__next__
        yield Figure(name, *samples, 1, target, rounds=_ROUNDS, peer=peer, sample_unit="%")
    yield Figure("processes that a dashboard starts at rest", partial(float, forks), None, 1, "<= 0 forks", rounds=2)


def _idle_rows(folder: Path, stack: ExitStack) -> Box:
    """Return rows whose agents have joined and have a session's file, for a dashboard to take over."""
    folder.mkdir()
    (folder / "idle").write_text(IDLE_AGENT)
    programs = {f"idle-{number}": str(folder / "idle") for number in range(_AGENTS)}
    box = Box(folder, programs)
    stack.callback(box.close)
    for label in programs:
        box.make(label, "claude")
    box.until_ready()
    while len(getattr(registry.read_registry(CommHome(str(folder / "comm"))), "entries_by_handle", ())) < _AGENTS:
        time.sleep(0.1)
    box.leave()
    (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
    return box


def wait_until_no_child_ends(pane: Pane, secs: float = 1.0) -> None:
    """Wait until no child of the dashboard has ended for so long."""
    was = None
    while was != (was := Path(f"/proc/{pane.pid}/stat").read_text().rpartition(")")[2].split()[8]):
        pane.drain(secs)


def share(pane: Pane, secs: float = _WINDOW_SECS) -> float:
    """Return the share of a core that all threads of a program took over a while."""
    return _shares([pane], secs)[0]


def _shares(panes: list[Pane], secs: float) -> list[float]:
    before, began = [read_cpu_time_ns([pane.pid]) for pane in panes], time.perf_counter()
    while (took := time.perf_counter() - began) < secs:
        for pane in panes:
            pane.drain(0.1)
            pane.forget()
    return [(read_cpu_time_ns([pane.pid]) - was) / 1e9 / took for pane, was in zip(panes, before, strict=True)]


def _forks(pane: Pane, folder: Path) -> float:
    """Return how many processes a program started over a while; a thread is none."""
    strace = shutil.which("strace")
    if strace is None:
        before = _children(pane.pid)
        pane.drain(_FORK_WINDOW_SECS)
        return float(_children(pane.pid) - before)
    log = folder / "calls"
    command = [strace, "-f", "-qq", "-e", f"trace={_FORKS}", "-o", str(log), "-p", str(pane.pid)]
    tracer = subprocess.Popen(command)
    pane.drain(_FORK_WINDOW_SECS)
    tracer.terminate()
    tracer.wait()
    calls = log.read_text().splitlines()
    return float(sum(not re.search("CLONE_THREAD|resumed>", call) for call in calls))


def _children(pid: int) -> int:
    """Return a number that grows with every child: page faults of those that ended, and those that run."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    tasks = Path(f"/proc/{pid}/task")
    return int(fields[8]) + sum(len((task / "children").read_text().split()) for task in tasks.iterdir())
