"""The CPU usage of idle dashboards and an idle daemon, and how many processes they start (it should be none).

All programs and their peers run side by side, and the kernel's CPU times are read over the same seconds. Process starts
are counted with strace if it is installed, and otherwise from the kernel's statistics about children.
"""

import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND, SimulatedAgents
from bench.shared.measure import BARE_TEXTUAL, Figure, read_cpu_time_ns, require_kernel_file
from bench.shared.pane import Pane
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome

BARE_APP = """\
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
"""The smallest Textual app that shows a clock."""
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
_AGENTS = 60
_NAMES = 1000
_REST_SECS = 30.0
_ROUNDS = 2
"""The median of two rounds is their mean, so work that comes only once a minute counts too."""
_SETTLE_SECS = 14.0
"""A new engine reads the screen of every row for ten seconds, and some reads outlast them."""
_WINDOW_SECS = 1.5
_FORK_WINDOW_SECS = 6.0
_FORK_SYSCALLS = "fork,vfork,clone,clone3,execve"


def figures(folder: Path) -> Iterator[Figure]:
    require_kernel_file("/proc/self/schedstat")
    few = SimulatedAgents(folder / "few", _AGENTS)
    many = SimulatedAgents(folder / "many", _NAMES)
    with ExitStack() as stack:
        programs = (
            ([COMMAND], _start_idle_agents(folder / "rows", stack).environ),
            ([COMMAND], few.environ),
            ([str(Path(COMMAND).with_name("sotd")), "run"], many.environ),
            ([sys.executable, "-c", BARE_APP], few.environ),
            ([sys.executable, "-c", BARE_DAEMON, many.home.path], many.environ),
        )
        panes = [stack.enter_context(Pane(*program, str(folder))) for program in programs]
        panes[0].wait_for("Inactive")
        panes[1].wait_for("Project-")
        wait_until_no_child_ends(panes[0], 3.0)  # a new dashboard runs git once in each folder
        _measure_cpu_shares(panes, _SETTLE_SECS - _FORK_WINDOW_SECS)
        forks = _count_process_starts(panes[1], folder)
        rows, agents, daemon, app, watcher = zip(
            *(_measure_cpu_shares(panes, _REST_SECS) for _ in range(_ROUNDS)), strict=True
        )
    for name, ours, theirs, target, peer in (
        (f"dashboard at rest, running {_AGENTS} terminals", rows, app, "<= 1.5", BARE_TEXTUAL),
        (f"dashboard at rest, listing {_AGENTS} agents", agents, app, "", BARE_TEXTUAL),
        (f"sotd at rest, {_NAMES:,} names", daemon, watcher, "", "a bare watcher"),
    ):
        samples = iter(ours).__next__, iter(theirs).__next__
        yield Figure(name, *samples, 1, target, rounds=_ROUNDS, peer=peer, sample_unit="%")
    yield Figure("processes that a dashboard starts at rest", partial(float, forks), None, 1, "<= 0 forks", rounds=2)


def _start_idle_agents(folder: Path, stack: ExitStack) -> PrivateDaemon:
    """Start terminals whose agents have joined and written a session file, for a dashboard to take over."""
    folder.mkdir()
    (folder / "idle").write_text(IDLE_AGENT)
    programs = {f"idle-{number}": str(folder / "idle") for number in range(_AGENTS)}
    daemon = PrivateDaemon(folder, programs)
    stack.callback(daemon.close)
    for label in programs:
        daemon.create_terminal(label, "claude")
    daemon.wait_until_terminals_ready()
    while len(getattr(registry.read_registry(CommHome(str(folder / "comm"))), "entries_by_handle", ())) < _AGENTS:
        time.sleep(0.1)
    daemon.stop_daemon()
    (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
    return daemon


def wait_until_no_child_ends(pane: Pane, secs: float = 1.0) -> None:
    """Wait until no child process of the dashboard has exited for `secs` seconds."""
    child_faults = None
    while child_faults != (child_faults := Path(f"/proc/{pane.pid}/stat").read_text().rpartition(")")[2].split()[8]):
        pane.drain(secs)


def measure_cpu_share(pane: Pane, secs: float = _WINDOW_SECS) -> float:
    """Return the fraction of a core that a program uses, in all its threads, over `secs` seconds."""
    return _measure_cpu_shares([pane], secs)[0]


def _measure_cpu_shares(panes: list[Pane], secs: float) -> list[float]:
    before = [read_cpu_time_ns([pane.pid]) for pane in panes]
    began = time.perf_counter()
    while (elapsed := time.perf_counter() - began) < secs:
        for pane in panes:
            pane.drain(0.1)
            pane.discard_output()
    return [
        (read_cpu_time_ns([pane.pid]) - previous) / 1e9 / elapsed for pane, previous in zip(panes, before, strict=True)
    ]


def _count_process_starts(pane: Pane, folder: Path) -> float:
    """Return how many processes a program starts within a few seconds. Threads do not count."""
    strace = shutil.which("strace")
    if strace is None:
        before = _read_child_activity(pane.pid)
        pane.drain(_FORK_WINDOW_SECS)
        return float(_read_child_activity(pane.pid) - before)
    log = folder / "calls"
    command = [strace, "-f", "-qq", "-e", f"trace={_FORK_SYSCALLS}", "-o", str(log), "-p", str(pane.pid)]
    tracer = subprocess.Popen(command)
    pane.drain(_FORK_WINDOW_SECS)
    tracer.terminate()
    tracer.wait()
    calls = log.read_text().splitlines()
    return float(sum(not re.search("CLONE_THREAD|resumed>", call) for call in calls))


def _read_child_activity(pid: int) -> int:
    """Return a number that grows with every child: the page faults of exited children plus the running ones."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    tasks = Path(f"/proc/{pid}/task")
    return int(fields[8]) + sum(len((task / "children").read_text().split()) for task in tasks.iterdir())
