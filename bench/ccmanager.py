"""Eight agents at work under the dashboard, and the same eight under ccmanager: the CPU time that each takes a second.

Ours is the dashboard, which runs the rows itself, and the eight capsules; the agents count for neither, nor does the
git that ccmanager starts. Every terminal has 120x40 cells. ccmanager shows its list; ours shows the list and
the selected terminal. Both are measured over the same seconds.
ccmanager is installed from npm into the environment, and runs under Bun as its own `start` script has it.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.daemon import Box
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure, needs, read_cpu_time_ns
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator

_VERSION, _BUN = "4.2.3", "1.5.0"
_AGENTS = 8
_SETTLE_SECS, _ROUND_SECS, _ROUNDS = 12.0, 5.0, 3
"""A new engine reads every screen for ten seconds. Both programs have work that comes every five, as a round does."""
_TO_MENU = b"\x05"


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figure; without npm, it has no peer."""
    needs("/proc/self/schedstat")
    folder.mkdir()
    peer, box = _installed(), Box(folder)
    try:
        for number in range(_AGENTS):
            box.make(f"work-{number}", "claude")
        box.until_ready()
        box.leave()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        environ = {**box.environ, "TERM": "xterm-256color", "LANG": "C.UTF-8"}
        environ.pop("CI", None)  # ccmanager would draw nothing
        project = _project(folder / "project", environ)
        with ExitStack() as stack:
            others = [stack.enter_context(Pane(peer, environ | {"SOT_WORKSPACE": "work"}, project))] if peer else []
            for other in others:
                _start_agents(other)
            pane = stack.enter_context(Pane([COMMAND], environ, str(folder)))
            pane.until(f"{_AGENTS} working")
            rounds = _Rounds([pane, *others], box.capsules())
            ours, theirs = (rounds.ours, partial(rounds.take, 1)) if peer else (partial(rounds.take, 0), None)
            name = f"CPU a second with {_AGENTS} busy agents, list and live terminal"
            yield Figure(name, ours, theirs, 1, "<= 0.8", rounds=_ROUNDS, peer=f"ccmanager {_VERSION}")
    finally:
        box.close()


class _Rounds:
    """Measures ours, which is the first pane and the capsules, and the peer at once."""

    def __init__(self, panes: list[Pane], capsules: list[int]) -> None:
        self._panes = panes
        self._sides = [[panes[0].pid, *capsules], [pane.pid for pane in panes[1:]]]
        self._shares: list[float] = []

    def take(self, side: int) -> float:
        before, began = list(map(read_cpu_time_ns, self._sides)), time.perf_counter_ns()
        _drain(self._panes, _ROUND_SECS if self._shares else _SETTLE_SECS)  # the first round only warms up
        took = time.perf_counter_ns() - began
        self._shares = [(read_cpu_time_ns(pids) - had) / took for pids, had in zip(self._sides, before, strict=True)]
        return self._shares[side]

    def ours(self) -> float:
        return self._shares[0]


def _drain(panes: list[Pane], secs: float) -> None:
    end = time.perf_counter() + secs
    while time.perf_counter() < end:
        for pane in panes:
            pane.drain(0.05)
            pane.forget()


def _installed() -> list[str]:
    """Return the command of ccmanager; nothing where it cannot be installed."""
    folder = Path(sys.prefix, f"ccmanager-{_VERSION}")
    bun, script = folder / "node_modules/.bin/bun", folder / "node_modules/ccmanager/dist/cli.js"
    if not script.exists() and shutil.which("npm"):
        packages = (f"ccmanager@{_VERSION}", f"bun@{_BUN}")
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--prefix", folder, *packages], check=False)
    return [str(bun), "--no-env-file", str(script)] if script.exists() else []


def _project(root: Path, environ: dict[str, str]) -> str:
    """Make a repository with a worktree for each agent."""
    root.mkdir()
    trees = [f"worktree add -q ../tree-{number}" for number in range(1, _AGENTS)]
    for words in ("init -q -b main", "-c user.name=a -c user.email=a@b commit -q --allow-empty -m first", *trees):
        subprocess.run(["git", *words.split()], cwd=root, env=environ, check=True)
    return str(root)


def _start_agents(pane: Pane) -> None:
    pane.until("tree-1")
    for number in range(_AGENTS):
        pane.drain(0.3)
        for line in range(1, number + 1):  # a digit would start two agents
            _press_until(pane, b"j", f"❯ {line} ❯")
        _press_until(pane, b"\r", "of what it does")
        pane.drain(0.1)
        _press_until(pane, _TO_MENU, "tree-1")
    children = [pid for path in Path(f"/proc/{pane.pid}/task").glob("*/children") for pid in path.read_text().split()]
    assert sum(map(_is_agent, children)) == _AGENTS, "ccmanager runs another number of agents"


def _is_agent(pid: str) -> bool:
    try:
        return b"/claude\0" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


def _press_until(pane: Pane, key: bytes, text: str) -> None:
    """Press a key every three seconds until a text comes: ccmanager draws before it listens."""
    pane.forget()
    for step in range(600):
        if step % 60 == 0:
            pane.press(key)
        pane.drain(0.05)
        if text in pane.shown():
            return
    raise TimeoutError(f"ccmanager never showed {text!r}")
