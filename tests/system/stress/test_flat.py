"""Flat for days: sixty rows under a daemon and a dashboard, for an hour at ten times the usual pace.

The usual pace is taken to be a message and a turn for each agent in ten minutes, a row replaced in as many, and a key
in twenty seconds. Four of the rows are shells that print a log. What is held and spent in the last sixth is compared
with the second sixth, which begins after ten minutes. `FLAT_SECS` is the length, at least 60; `FLAT_STEP` is
how long each of those seconds really takes.
"""

import os
import re
import subprocess
import sys
import time
from collections import Counter, defaultdict, deque
from contextlib import suppress
from itertools import cycle
from pathlib import Path
from statistics import median

import pytest

from bench.shared.measure import read_cpu_time_ns
from bench.shared.pane import Pane
from tests.dashboard.e2e.test_many_windows import SOTD, asked
from tests.notify.ntfy import serving
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.screens.real_engine import put_entries
from tests.system.stress.test_soak import Day
from tests.terminals.rows.real_rows import install_scripted_agents, kill_capsules_under

SECONDS = max(60, int(os.environ.get("FLAT_SECS", "3600")))
STEP = float(os.environ.get("FLAT_STEP", "1"))
pytestmark = [pytest.mark.soak, pytest.mark.torture, pytest.mark.timeout(2 * SECONDS + 900)]
AGENTS = 56
SHELLS = 4
SAMPLES = 60
SHELL = "#!/bin/sh\nseq 2100; while sleep 1; do seq -f 'line %g of a build' 20; done\n"
KEYS = (b"j", b"j", b"j", b"w", b"\x1b", b"G", b"k", b"?", b"\x1b", b"g")
LEEWAY = {"MB": (1.03, 4), "descriptors": (1, 12), "threads": (1, 4), "% of a core": (1.5, 1), "files": (1, 12)}
"""The factor and the amount by which a figure may vary."""
GROWS = {
    r"/workspaces/[^/]*(first|shell)": "folders of the shells: those of removed rows are kept",
    r"\.cast$": "recordings: 16 MiB a run, five runs a row",
    r"/inbox/": "inboxes: every message is kept",
    r"\.(log|jsonl)(\.\w+)?$": "logs: two files each, of 1 or 5 MiB",
}


def test_usage_after_an_hour_at_ten_times_the_pace_is_as_after_ten_minutes(comm_home, tmp_path):
    programs = install_scripted_agents(tmp_path / "bin")
    (programs / "logs").write_text(SHELL)
    (programs / "logs").chmod(0o755)
    settings = Path(os.environ["XDG_CONFIG_HOME"], "sot/tui.toml")
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text('on_leave = "never"\n')
    with serving() as topic:
        environ = {**os.environ, "SOT_SELF_HOST": "box", "SHELL": str(programs / "logs"), "TERM": "xterm-256color"}
        environ |= {"PATH": f"{programs}:{os.environ['PATH']}", "STEWARD_NTFY_URL": topic.url, "STEWARD_HELPER_BIN": ""}
        daemon = subprocess.Popen([SOTD, "run"], env=environ, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
        try:
            daemon.stderr.readline()
            hour = Hour(comm_home, tmp_path, daemon.pid, environ, topic)
            hour.begin(AGENTS)
            with Pane([COMMAND], environ, str(tmp_path)) as pane:
                pane.wait_for(r"row\d")
                grown = compared(hour.watched(pane))
            hour.check()
            assert not grown
        finally:
            daemon.terminate()
            daemon.communicate()
            kill_capsules_under(f"{comm_home.parent}/state/sot/workspaces/")


class Hour(Day):
    def watched(self, pane):
        """Live the hour, a step each second; return the samples of each figure."""
        shells = deque(self._shell(f"first{number}") for number in range(SHELLS))
        rows = {row["label"]: row["workspace_id"] for row in asked(self.socket, "workspace.list", {})["workspaces"]}
        handles = cycle(self.filed)
        keys = cycle(KEYS)
        series = defaultdict(list)
        self.spent = {}
        began = time.monotonic()
        for second in range(SECONDS):
            handle = next(handles)
            (self.sessions.folder / "src" / handle / "orders").write_text("work 5\n")
            put_entries(
                self.comm, **{handle: {"state": "idle", "summary": f"turn {second}", "workspace_id": rows[handle]}}
            )
            self._file(self.chance.choice(list(self.filed)))
            self._end_turn()
            if second % 2:
                pane.press(next(keys))
            if second % 60 == 45:
                assert "error" not in asked(self.socket, "workspace.destroy", {"workspace_id": shells.popleft()})
                shells.append(self._shell(f"shell{second}"))
            pane.drain(max(0.1, began + (second + 1) * STEP - time.monotonic()))
            pane.discard_output()
            self._reap()
            if second % (SECONDS // SAMPLES) == 0:
                self.samples.append(self._sample())
                for name, value in (self._held(pane) | self._stored()).items():
                    series[name].append(value)
        return series

    def _shell(self, label):
        root = self.sessions.folder / "src" / label
        root.mkdir()
        wanted = {"label": label, "project_root": str(root), "agent": "none"}
        return asked(self.socket, "workspace.create", wanted)["workspace_id"]

    def _held(self, pane):
        who = {pane.pid: "dashboard", self.daemon: "daemon", os.getpid(): "harness"}
        for pid in filter(str.isdecimal, os.listdir("/proc")):
            with suppress(OSError):
                words = Path(f"/proc/{pid}/cmdline").read_bytes()
                if b"/sot-capsule\0" in words and bytes(self.comm.parent) in words:
                    who[int(pid)] = "rows"
        found = {(name, unit): 0 for name in who.values() for unit in LEEWAY if unit != "files"}
        for pid, name in who.items():
            with suppress(OSError, KeyError):  # a row that is ending
                status = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text()))
                found[name, "MB"] += (int(status["RssAnon"]) + int(status["VmSwap"])) * 1024 / 1e6
                found[name, "descriptors"] += len(os.listdir(f"/proc/{pid}/fd"))
                found[name, "threads"] += int(status["Threads"])
                taken = read_cpu_time_ns([pid])
                now = time.monotonic_ns()
                had, then = self.spent.get(pid, (taken, 0))
                found[name, "% of a core"] += 100 * (taken - had) / (now - then)
                self.spent[pid] = taken, now
        return found

    def _stored(self):
        found = Counter({(name, unit): 0 for name in ("other files", *GROWS.values()) for unit in ("files", "MB")})
        for root in (self.comm, self.comm.parent / "state", self.comm.parent / "run"):
            for path in (f"{folder}/{name}" for folder, _, names in os.walk(root) for name in names):
                kind = next((why for pattern, why in GROWS.items() if re.search(pattern, path)), "other files")
                with suppress(FileNotFoundError):
                    found[kind, "MB"] += os.lstat(path).st_size / 1e6
                    found[kind, "files"] += 1
        return dict(found)


def compared(series):
    """Print each figure's median in each sixth, and return those that grew and may not."""
    grown = []
    for (name, unit), values in series.items():
        sixths = [median(values[len(values) * at // 6 : len(values) * (at + 1) // 6]) for at in range(6)]
        factor, amount = LEEWAY[unit]
        if name not in {"harness", *GROWS.values()} and sixths[-1] > sixths[1] * factor + amount:
            grown.append((name, unit))
        sys.stdout.write(f"{''.join(f'{value:8.1f}' for value in sixths)}  {unit:12} {name}\n")
    return grown
