"""CPU usage with eight busy agents: the dashboard compared with ccmanager.

Ours counts the dashboard, which also runs the engine, and the eight terminal hosts. The agents count for neither, nor
does the git that ccmanager starts. Every terminal has 120x40 cells. ccmanager shows its list; ours shows the list and
the selected terminal. Both are measured over the same seconds. ccmanager is installed from npm into the virtual
environment, and runs under Bun, as in its own `start` script.
"""

import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure, read_cpu_time_ns, require_kernel_file
from bench.shared.pane import Pane

_VERSION = "4.2.3"
_BUN = "1.5.0"
_AGENTS = 8
_SETTLE_SECS = 12.0
_ROUND_SECS = 5.0
_ROUNDS = 3
"""A new engine reads every screen for ten seconds. A round lasts five, the period of both programs' timers."""
_BACK_TO_MENU_KEY = b"\x05"


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figure; without npm, it has no peer."""
    require_kernel_file("/proc/self/schedstat")
    folder.mkdir()
    peer = _install_ccmanager()
    daemon = PrivateDaemon(folder)
    try:
        for number in range(_AGENTS):
            daemon.create_terminal(f"work-{number}", "claude")
        daemon.wait_until_terminals_ready()
        daemon.stop_daemon()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        environ = {**daemon.environ, "TERM": "xterm-256color", "LANG": "C.UTF-8"}
        environ.pop("CI", None)  # ccmanager would draw nothing
        project = _create_repository(folder / "project", environ)
        with ExitStack() as stack:
            peer_panes = [stack.enter_context(Pane(peer, environ | {"SOT_WORKSPACE": "work"}, project))] if peer else []
            for peer_pane in peer_panes:
                _start_agents(peer_pane)
            pane = stack.enter_context(Pane([COMMAND], environ, str(folder)))
            pane.wait_for(f"{_AGENTS} working")
            sampler = _CpuSampler([pane, *peer_panes], daemon.list_capsule_pids())
            ours, theirs = (
                (sampler.get_our_last_sample, partial(sampler.measure_round, 1))
                if peer
                else (partial(sampler.measure_round, 0), None)
            )
            name = f"CPU a second with {_AGENTS} busy agents, list and live terminal"
            yield Figure(name, ours, theirs, 1, "<= 0.8", rounds=_ROUNDS, peer=f"ccmanager {_VERSION}")
    finally:
        daemon.close()


class _CpuSampler:
    """Measures both programs over the same interval. Ours is the first pane plus the terminal hosts."""

    def __init__(self, panes: list[Pane], capsules: list[int]) -> None:
        self._panes = panes
        self._sides = [[panes[0].pid, *capsules], [pane.pid for pane in panes[1:]]]
        self._cpu_shares: list[float] = []

    def measure_round(self, side: int) -> float:
        before = list(map(read_cpu_time_ns, self._sides))
        began = time.perf_counter_ns()
        _drain_panes(self._panes, _ROUND_SECS if self._cpu_shares else _SETTLE_SECS)  # the first round only warms up
        elapsed = time.perf_counter_ns() - began
        self._cpu_shares = [
            (read_cpu_time_ns(pids) - previous) / elapsed for pids, previous in zip(self._sides, before, strict=True)
        ]
        return self._cpu_shares[side]

    def get_our_last_sample(self) -> float:
        return self._cpu_shares[0]


def _drain_panes(panes: list[Pane], secs: float) -> None:
    deadline = time.perf_counter() + secs
    while time.perf_counter() < deadline:
        for pane in panes:
            pane.drain(0.05)
            pane.discard_output()


def _install_ccmanager() -> list[str]:
    """Install ccmanager if necessary, and return its command; an empty list if it cannot be installed."""
    folder = Path(sys.prefix, f"ccmanager-{_VERSION}")
    bun = folder / "node_modules/.bin/bun"
    script = folder / "node_modules/ccmanager/dist/cli.js"
    if not script.exists() and shutil.which("npm"):
        packages = (f"ccmanager@{_VERSION}", f"bun@{_BUN}")
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--prefix", folder, *packages], check=False)
    return [str(bun), "--no-env-file", str(script)] if script.exists() else []


def _create_repository(root: Path, environ: dict[str, str]) -> str:
    """Create a repository with a worktree for each agent."""
    root.mkdir()
    trees = [f"worktree add -q ../tree-{number}" for number in range(1, _AGENTS)]
    for arguments in ("init -q -b main", "-c user.name=a -c user.email=a@b commit -q --allow-empty -m first", *trees):
        subprocess.run(["git", *arguments.split()], cwd=root, env=environ, check=True)
    return str(root)


def _start_agents(pane: Pane) -> None:
    pane.wait_for("tree-1")
    for number in range(_AGENTS):
        pane.drain(0.3)
        for line in range(1, number + 1):  # a digit would start two agents
            _press_until(pane, b"j", f"❯ {line} ❯")
        _press_until(pane, b"\r", "of what it does")
        pane.drain(0.1)
        _press_until(pane, _BACK_TO_MENU_KEY, "tree-1")
    children = [pid for path in Path(f"/proc/{pane.pid}/task").glob("*/children") for pid in path.read_text().split()]
    assert sum(map(_is_agent, children)) == _AGENTS, "ccmanager runs the wrong number of agents"


def _is_agent(pid: str) -> bool:
    try:
        return b"/claude\0" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


def _press_until(pane: Pane, key: bytes, text: str) -> None:
    """Press a key every three seconds until a text appears, because ccmanager draws before it reads keys."""
    pane.discard_output()
    for step in range(600):
        if step % 60 == 0:
            pane.press(key)
        pane.drain(0.05)
        if text in pane.get_recent_text():
            return
    raise TimeoutError(f"ccmanager never showed {text!r}")
