"""Planned tasks: the schedule of twenty, the memory of 200 finished ones, and the CPU for 200 that wait.

A script plays the agent, so the schedule leaves out the time that a real agent takes to start.
Each task gets a worktree, a set-up and a check.
"""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any

from bench.claude import private_machine
from bench.shared.measure import Figure, read_cpu_time_ns, read_memory_mb
from sot_tui.engine.planned.resting import GRACE_SECS
from sot_tui.engine.system import free_memory
from tests.planned.night import Night
from tests.system.live.fake_api import FakeModelApi

_TASKS = 20
_AT_ONCE = 4
_TASK_SECS = 30
_CHECK_SECS = 60
_WAITING = 200
_FINISHED = 200
_REST_SECS = 10


def figures(folder: Path) -> Iterator[Figure]:
    with open_night(folder / "busy") as night:
        name = f"{_TASKS} tasks of {_TASK_SECS} s, {_AT_ONCE} at a time"
        ideal = _TASKS / _AT_ONCE * _TASK_SECS
        once = cache(partial(_run_tasks, night))  # a warm-up would take as long again
        yield Figure(name, once, lambda: ideal, 1, "<= 1.1", rounds=1, peer="ideal")
    with open_night(folder / "slow-check") as night:
        # The base passes at once, so that its trial does not count.
        night.set_check(f"if ls f[0-9]* >/dev/null 2>&1; then sleep {_CHECK_SECS}; fi")
        name = f"the same, each with a check of {_CHECK_SECS} s and two tries"
        checked = cache(partial(_run_tasks, night, "--tries", "2"))
        yield Figure(name, checked, once, 1, "<= 1.2", rounds=1, peer="with an instant check")
    with open_night(folder / "finished") as night:
        night.use_script_with_conversation()
        night.allow(2 * _AT_ONCE)
        few = _finish_tasks(night, range(_TASKS))
        many = _finish_tasks(night, range(_TASKS, _FINISHED))
        name = f"memory after {_FINISHED} finished tasks"
        peer_name = f"after {_TASKS}"
        yield Figure(name, lambda: many, lambda: few, 1, "<= 1.5", rounds=1, peer=peer_name, sample_unit="MB")
    with open_night(folder / "none") as empty, open_night(folder / "rest") as night:
        later = time.strftime("%H:%M", time.localtime(time.time() + 7200))
        night.plan_list("".join(f"- a {n}\n  - b {n}\n" for n in range(_WAITING // 2)), "--when", later)
        time.sleep(_REST_SECS)
        ours = partial(_measure_cpu, night)
        peer = partial(_measure_cpu, empty)
        yield Figure(f"CPU of sotd with {_WAITING} waiting tasks", ours, peer, 1, "<= 1 %", rounds=3, peer="with none")


@contextmanager
def open_night(folder: Path) -> Iterator[Any]:
    search_path = os.pathsep.join([str(folder / "home/.local/bin"), os.path.dirname(sys.executable), os.defpath])
    with FakeModelApi() as api, private_machine(folder, api, search_path) as machine:
        night: Any = Night(machine)
        night.use_script_as_agent()
        machine.start()
        yield night


def _run_tasks(night: Any, *options: str) -> float:
    """Return the seconds from planning to the end of the last task."""
    began = time.time()
    ended = night.machine.write("ended", "")
    night.plan_list("".join(f"- sleep {_TASK_SECS}; touch f{n}; echo >>{ended}\n" for n in range(_TASKS)), *options)
    while ended.stat().st_size < _TASKS:
        time.sleep(0.5)
    return float(ended.stat().st_mtime - began)


def _finish_tasks(night: Any, numbers: range) -> float:
    """Return the memory of all our processes and agents, once these tasks have passed and the heap is trimmed."""
    night.plan_list("".join(f"- touch f{n}\n" for n in numbers))
    while [*night.states().values()].count("passed") < numbers.stop:
        time.sleep(5)
    time.sleep(GRACE_SECS + free_memory.INTERVAL_SECS)
    return read_memory_mb(night.machine.pids())


def _measure_cpu(night: Any) -> float:
    before = read_cpu_time_ns([night.machine.daemon.pid])
    time.sleep(_REST_SECS)
    return (read_cpu_time_ns([night.machine.daemon.pid]) - before) / 1e9 / _REST_SECS
