"""The time to paint a key while four planned tasks run eight busy processes each, beside its time on a quiet machine.

A script plays the agent. Real agents give each command a session of its own, so the busy processes get them too.
For the quiet time, the same processes are stopped.
"""

import os
import signal
import statistics
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.night import open_night
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure
from bench.shared.pane import Pane

_TASKS = 4
_PROCESSES = 8
_KEY_PAIRS = 8
_START_SECS = 15.0
_PAUSE_SECS = 0.2
_BUILD = """\
import os, sys

processes, processes_per_session = map(int, sys.argv[1:3])
for _ in range(processes // processes_per_session):
    if os.fork() == 0:
        os.setsid()
        with open(os.path.expanduser("~/sessions"), "a") as sessions:
            print(os.getpid(), file=sessions)
        for _ in range(processes_per_session - 1):
            if os.fork() == 0:
                break
        while True:
            pass
os.wait()
"""


def figures(folder: Path) -> Iterator[Figure]:
    for commands, per_session in (("one command", _PROCESSES), (f"{_PROCESSES} commands", 1)):
        with (
            open_night(folder / str(per_session)) as night,
            Pane([COMMAND], os.environ, str(night.project)) as pane,
        ):
            build = f"{sys.executable} {night.machine.write('build.py', _BUILD)} {_PROCESSES} {per_session}"
            sessions = night.machine.write("sessions", "")
            night.plan_list("".join(f"- echo task{number}; sh ~/gate; {build}\n" for number in range(_TASKS)))
            pane.wait_for(f"{_TASKS} working")
            night.machine.write("go", "")
            while len(sessions.read_text().split()) < _TASKS * _PROCESSES // per_session:
                pane.drain(_PAUSE_SECS)
            pane.press(b"g")
            pane.drain(_START_SECS)
            time_keys = partial(_time_keys, pane, [int(pid) for pid in sessions.read_text().split()])
            name = f"key while {_TASKS} tasks each run {_PROCESSES} busy processes, as {commands}"
            busy = partial(time_keys, signal.SIGCONT)
            yield Figure(name, busy, partial(time_keys, signal.SIGSTOP), 1, "<= 3", rounds=4, peer="quiet")


def _time_keys(pane: Pane, sessions: list[int], signal_number: int) -> float:
    """Stop or continue the busy processes. Then move the cursor down and up, and return the median seconds."""
    for session in sessions:
        os.killpg(session, signal_number)
    samples = []
    for key in (b"j", b"k") * _KEY_PAIRS:
        pane.drain(_PAUSE_SECS)
        pane.discard_output()
        began = time.perf_counter()
        pane.press(key)
        samples.append(pane.wait_for("▌") - began)
    return statistics.median(samples)
