"""What goes wrong in a night, apart from the agents. Apart from a step of the clock, each is over on return."""

import os
import subprocess
from contextlib import contextmanager, suppress

from sot_tui.comm.home import get_current_comm_home
from tests.nights.scenario import EventTable
from tests.support.lock_process import LockProcess

FAULTS = EventTable()
CLOCK_STEP_SECS = 600
PAUSE_SECS = 20


@FAULTS.add(weight=5)
def kill_engine(night):
    if not night.kill("the service", lambda process: "/sotd run" in process.command):
        night.kill("the dashboard", lambda process: "tmux" in process.command or _is_dashboard(process))
        night.dashboard = None
    _restart(night)


@FAULTS.add(weight=3)
def kill_worker(night):
    """Kill the next process that checks or lands."""
    for _ in range(12):
        if night.kill("a worker", lambda process: process.command.endswith(".worker")):
            return
        night.let_time_pass(0.2)


@FAULTS.add(weight=3)
def kill_terminal(night):
    lines = [line for line in night.lines if night.checker.truth.tasks[line["name"]].pid and line["row"]]
    if lines:
        line = night.rng.choice(lines)
        night.kill(f"the terminal of {line['name']}", lambda process: process.row == line["row"])


@FAULTS.add(weight=3)
def cut_power(night):
    night.kill("everything", lambda _: True)
    night.dashboard = None
    _restart(night)


def _restart(night):
    """The agents go on for a while. Then an open dashboard takes over, or else the service is started."""
    if night.service:
        night.service.wait()
        night.service = None
    night.let_time_pass(1.0)
    if not night.dashboard:
        night.start_service()


@FAULTS.add(weight=3)
def pause_engine(night):
    """A dashboard may be the engine, so an open one is paused too."""
    night.pause("the engine", lambda process: "/sotd run" in process.command or _is_dashboard(process), PAUSE_SECS)


def _is_dashboard(process):
    return process.command.endswith("/sot-tui")


@FAULTS.add(weight=3)
def pause_agent(night):
    pids = {name: task.pid for name, task in night.checker.truth.tasks.items() if task.pid}
    if pids:
        name = night.rng.choice(sorted(pids))
        night.pause(f"the agent of {name}", lambda process: process.pid == pids[name], PAUSE_SECS)


@FAULTS.add(weight=2)
def leave_dead_lock(night):
    with LockProcess(get_current_comm_home()) as holder:
        if holder.request(do="take", wait="RULED")["taken"]:
            night.history.add("night", "leaves_dead_lock")
    night.let_time_pass()
    night.run("lock-clear")


@FAULTS.add(weight=2)
def fill_disk(night):
    """Fill the small file system that holds the product's own data."""
    state = night.folder / "state"
    if not os.path.ismount(state):
        return
    night.history.add("night", "fills_disk")
    with (state / "ballast").open("wb", buffering=0) as ballast:
        for _ in range(3):  # whatever the product frees is filled again
            with suppress(OSError):
                while ballast.write(bytes(1 << 16)):
                    pass
            night.let_time_pass(1.0)
    (state / "ballast").unlink()
    night.history.add("night", "frees_disk")


@contextmanager
def small_disk(folder):
    """Put a small file system on an empty folder. Only root may, and for anyone else the disk is never full."""
    mount = ["mount", "-t", "tmpfs", "-o", "size=32m,mode=700", "tmpfs", folder]
    is_mounted = subprocess.run(mount, capture_output=True, check=False).returncode == 0
    try:
        yield
    finally:
        if is_mounted:
            subprocess.run(["umount", "--lazy", folder], check=True)


@FAULTS.add(weight=5)
def set_clock_back(night):
    night.step_clock(-CLOCK_STEP_SECS)


@FAULTS.add(weight=3)
def set_clock_forward(night):
    night.step_clock(CLOCK_STEP_SECS)


@FAULTS.add(weight=1)
def busy_processor(night):
    """The load lasts for three seconds, and so into the next events."""
    night.history.add("night", "loads_processor")
    for _ in range(2 * os.cpu_count()):
        subprocess.run("timeout 3 sh -c 'while :; do :; done' &", shell=True, check=True)
