"""The morning's round through 20 and 200 finished tasks: how soon it opens, and how soon `a` shows the next task.

Each task is a worktree with one commit, and a stored check that has passed. Its agent is only a registry entry, so its
page has no conversation to read. A real one is read ahead, with the diff.

The last figure is about a machine with thirty busy processes, where keys must come before painting.
"""

import json
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count, cycle
from pathlib import Path

from bench.idle import wait_until_no_child_ends
from bench.shared.fleets import IDLE, SimulatedAgents, add_working_agents
from bench.shared.measure import Figure
from bench.shared.pane import Pane
from sot_tui.base import json_values
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import registry
from sot_tui.engine.checks.store import CheckRecord, StoredChecks
from sot_tui.fleet.checks.check_file import open_check_file
from sot_tui.git.checks.results import CheckState, WorkCheck

_SIZE = (120, 40)
_LINES = 60
_READING_SECS = 1.5
"""How long each task is on the screen before it is accepted."""
_OTHER_AGENTS = 5
"""Agents without a task. Their changing states keep the list painting."""
_LOAD = 30
_BUSY_COMMAND = ("sh", "-c", "while kill -0 $PPID; do :; done")
"""It ends with the bench, also if that is killed."""
_CHANGE_SECS = 0.25
_SETTLE_SECS = 2.0
_START_SECS = 20.0
"""How long the dashboard gets to read the worktrees, before the load begins."""


def figures(folder: Path) -> Iterator[Figure]:
    for tasks in (20, 200):
        fleet = _create_tasks(folder / str(tasks), tasks)
        with fleet.open_dashboard(_SIZE) as pane:  # after a real night, each task's work is recorded already
            pane.wait_for(r"\d+ to review")
            wait_until_no_child_ends(pane, _SETTLE_SECS)
        opening = partial(_time_opening, fleet, tasks)
        yield Figure(f"f at startup to a complete round, {tasks} tasks", opening, None, 1, "", rounds=3)
        with fleet.open_dashboard(_SIZE) as pane:
            _open_round(pane, tasks)
            accepting = partial(_time_accepting, pane, count(1))
            yield Figure(f"a to the next task's page, {tasks} tasks", accepting, None, 1, "<= 100 ms")
    registry.update_registry(fleet.home, partial(add_working_agents, _OTHER_AGENTS), registry.RegistryLockTimeout.RULED)
    with fleet.open_dashboard(_SIZE) as pane:
        pane.wait_for(r"\d+ to review")
        pane.drain(_START_SECS)
        changing = partial(_time_keys_while_agents_change, pane, fleet)
        still = partial(_time_keys_when_overloaded, pane)
        name = f"six keys at a load of {_LOAD} while agents change, {tasks} tasks"
        yield Figure(name, changing, still, 1, "<= 3", rounds=3, peer="no agent changes")


def _create_tasks(folder: Path, tasks: int) -> SimulatedAgents:
    fleet = SimulatedAgents(folder, tasks)
    main = folder / "shop"

    def git(*arguments: str, stdin: str = "") -> None:
        command = ["git", "-C", str(main), *arguments]
        subprocess.run(command, input=stdin.encode(), env=fleet.environ, check=True, capture_output=True)

    main.mkdir()
    git("init", "-b", "main")
    author = "committer B <b@example.com> 0 +0000\ndata 0\n"
    stream = f"commit refs/heads/main\nmark :1\n{author}"
    for number in range(tasks):
        code = "".join(f"task{number}_{line} = f({line}, 'text')\n" for line in range(_LINES))
        stream += f"commit refs/heads/wt/{number}\n{author}from :1\n"
        stream += f"M 644 inline task{number}.py\ndata {len(code)}\n{code}\n"
    git("fast-import", stdin=stream)
    records = []
    began = time.time() - tasks
    for number, handle in enumerate(fleet.handles):
        tree = str(folder / f"shop-wt-{number}")
        git("worktree", "add", tree, f"wt/{number}")
        at = began + number
        check = WorkCheck(CheckState.PASSED, updated_at=at, turn_ended_at=at, branch=f"wt/{number}", base="main")
        records.append(CheckRecord(handle, tree, check.replace(repository=f"{main}/.git"), is_requested=True))
    fleet.update_entries({record.agent: IDLE | {"root": record.folder} for record in records})
    stored = json.dumps(json_values.encode_value(StoredChecks(tuple(records))))
    open_check_file(fleet.home, fleet.environ).write_or_raise_user_error({"checks": stored})
    return fleet


def _open_round(pane: Pane, tasks: int) -> float:
    """Press `f` as soon as any task is listed. Return the seconds until the round shows, which must hold them all."""
    pane.wait_for(r"\d+ to review")
    pane.discard_output()
    began = time.perf_counter()
    pane.press(b"f")
    seconds = pane.wait_for(r"task\d+_0") - began
    totals = set(re.findall(r"\b1 of (\d+)", pane.get_recent_text()))
    assert totals == {str(tasks)}, f"the round opened with {totals} of {tasks} tasks"
    return seconds


def _time_opening(fleet: SimulatedAgents, tasks: int) -> float:
    with fleet.open_dashboard(_SIZE) as pane:
        return _open_round(pane, tasks)


def _time_accepting(pane: Pane, accepted: Iterator[int]) -> float:
    pane.drain(_READING_SECS)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(b"a")
    return pane.wait_for(rf"task{next(accepted)}_0") - began


@contextmanager
def _repeating(step: Callable[[], None]) -> Iterator[None]:
    """Call `step` again and again in a thread, while the block runs."""
    is_over = threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            step()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@contextmanager
def _overloading() -> Iterator[None]:
    # Linux shares the processors out by session first, so each process needs its own.
    processes = [subprocess.Popen(_BUSY_COMMAND, start_new_session=True) for _ in range(_LOAD)]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
            process.wait()


def _time_keys_when_overloaded(pane: Pane) -> float:
    """Move the cursor five times and open the help. Return the seconds until that shows."""
    with _overloading():
        pane.drain(_SETTLE_SECS)
        pane.discard_output()
        began = time.perf_counter()
        pane.press(b"jjjjj?")
        seconds = pane.wait_for("click a key") - began
    pane.press(b"?")
    pane.drain(_SETTLE_SECS)
    return seconds


def _time_keys_while_agents_change(pane: Pane, fleet: SimulatedAgents) -> float:
    handles = [f"project-{number}-{fleet.host}" for number in range(_OTHER_AGENTS)]
    states = cycle(("working", "idle"))

    def change_agents() -> None:
        fields = IDLE | {"state": next(states), "last_seen": format_timestamp(time.time())}
        fleet.update_entries(dict.fromkeys(handles, fields))
        time.sleep(_CHANGE_SECS)

    with _repeating(change_agents):
        return _time_keys_when_overloaded(pane)
