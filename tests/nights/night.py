"""Plays one night on a real engine, through the commands, the socket and `--json`, and has the checker judge it."""

import json
import os
import random
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import asdict

from tests.nights import stage, user, wall_clock
from tests.nights.faults import FAULTS
from tests.nights.history import History
from tests.nights.inspection import Inspection, is_moving, list_processes, read_view
from tests.nights.promises import Checker
from tests.nights.scenario import draw_scenario
from tests.planned.night import git
from tests.support.polling import until

LOOK_SECS = 0.25
STEP_SECS = 3.0
"""The longest pause between two events. It ends earlier when an agent or the check does something."""
SLOW_SECS = 10.0
"""The story names a promise that stays open this long while nothing happens. That may be a fault that a timer hides."""


class Night:
    def __init__(self, machine, seed, *, without=(), patience_secs=90):
        """`without` names events to skip. The night fails once it is not at rest, and still for `patience_secs`."""
        self.machine = machine
        self.folder = machine.folder
        self.rng = random.Random(seed)
        self.scenario = draw_scenario(seed, user.ACTIONS, FAULTS)
        self.scenario.events = [name for name in self.scenario.events if name not in without]
        self.history = History(self.folder / "history.jsonl")
        self.checker = Checker(self.scenario)
        self.lines = []
        """The tasks, as the engine has last shown them."""
        self.dashboard = None
        self.service = None
        """The service that the night has started, and starts again after a kill, as systemd would."""
        self.patience_secs = patience_secs
        self._moves_seen = 1
        (self.folder / "scenario.json").write_text(json.dumps(asdict(self.scenario), indent=1))
        self.history.add("night", "begins", seed=seed)
        stage.install_agent(machine)
        self.project = machine.project = stage.create_project(machine)
        if self.scenario.has_colleague:
            stage.share_project(self.project)
            self.history.add("user", "pushes", commit=git(self.project, "rev-parse", "main").strip())
        machine.write("../config/sot/tui.toml", f"max_working = {self.scenario.max_working}\n")

    def play(self):
        """Return the promises that were broken."""
        if self.scenario.begins_in_dashboard:
            user.open_dashboard(self)
        else:
            self.start_service()
        until(lambda: self.machine.ask("ping"))
        user.plan_tasks(self)
        for name in self.scenario.events:
            self.let_time_pass(stops_early=True)
            (user.ACTIONS | FAULTS)[name](self)
            self.compare_views()
        self.settle()
        user.spend_morning(self)
        return self.checker.broken

    def let_time_pass(self, secs=STEP_SECS, *, stops_early=False):
        """Wait for some progress, so that events are spread over the night however busy the machine is.

        With `stops_early`, do not wait while nothing is under way.
        """
        goal = self._count_deeds() + self.rng.randint(1, 6)
        deadline = time.monotonic() + secs
        self.look()
        while self._count_deeds() < goal and time.monotonic() < deadline:
            time.sleep(LOOK_SECS)
            self.look()
            if stops_early and not any(map(is_moving, self.lines)):
                break

    def settle(self):
        """Wait until all promises about a night at rest hold. Those that do not, once nothing moves, are broken."""
        deeds = -1
        waited_for = ""
        still_since = began = time.monotonic()
        while True:
            time.sleep(LOOK_SECS)
            fleet = self.look()
            now = time.monotonic()
            if deeds != self._count_deeds():
                deeds = self._count_deeds()
                still_since = now
                if now < began + 5 * self.patience_secs:
                    continue
            if now > still_since + STEP_SECS:
                self._sleep_until_limits_reset()
            problems = self.checker.judge_rest(Inspection(self, fleet))
            if now > min(still_since + self.patience_secs, began + 5 * self.patience_secs):
                self.checker.broken += problems
                break
            problem = next(problems, None)
            if not problem:
                break
            if now > still_since + SLOW_SECS:
                waited_for = problem
        self.history.add("night", "rests", waited_for=waited_for)

    def look(self):
        """Record what the engine shows and where main has moved, and return the engine's answer."""
        fleet = self.machine.ask("tui.fleet")
        if "agents" not in fleet:
            self._restart_service_if_ended()
        else:
            view = read_view(fleet)
            if view["lines"] != self.lines:
                self.lines = view["lines"]
                self.history.add("engine", "shows", **view)
        moves = (self.project / ".git/logs/refs/heads/main").read_text().splitlines()
        for move in moves[self._moves_seen :]:
            old, commit, *_ = move.split()
            tree = git(self.project, "rev-parse", f"{commit}^{{tree}}").strip()
            files = git(self.project, "ls-tree", "--name-only", tree).split()
            by_hand = f"\t{user.REFLOG_ACTION}" in move
            self.history.add("main", "moves", old=old, commit=commit, tree=tree, files=files, by_hand=by_hand)
        self._moves_seen = len(moves)
        self.checker.follow(self.history.read())
        return fleet

    def compare_views(self):
        """Record what `list --json` says, and what the engine shows before, during and after that command."""
        looks = [self.look()]
        with ThreadPoolExecutor() as pool:
            listing = pool.submit(self.run, "list", "--json")
            while wait([listing], timeout=0.05).not_done:
                looks.append(self.look())
        looks.append(self.look())
        output = listing.result().stdout
        if output and all("agents" in fleet for fleet in looks):
            views = [read_view(fleet)["lines"] for fleet in (looks[0], json.loads(output), *looks[1:])]
            self.history.add("engine", "is_compared", views=views)

    def step_clock(self, secs):
        offset = wall_clock.read_offset(self.folder) + secs
        wall_clock.set_offset(self.folder, offset)
        self.history.add("night", "sets_clock", offset=offset)

    def _sleep_until_limits_reset(self):
        """A limit resets at a time of day. If the clock has been set back since, let those minutes pass."""
        offsets = [0.0, *(event.offset for event in self.history.read() if event.what == "sets_clock")]
        if offsets[-1] < max(offsets) and any(line["state"] == "limited" for line in self.lines):
            self.step_clock(max(offsets) - offsets[-1])

    def _count_deeds(self):
        return sum(event.who not in {"engine", "service"} for event in self.history.read())

    def run(self, *words, stdin_text=""):
        """Run a command as the user, who takes a refusal as an answer."""
        result = subprocess.run(
            [self.machine.commands / "sot-tui", *words],
            cwd=self.project, input=stdin_text, capture_output=True, text=True, check=False,
        )  # fmt: skip
        if "Traceback" in result.stderr:
            self.history.add("command", "crashes", words=words, error=result.stderr[-200:])
        return result

    def do(self, command, **fields):
        """Send a dashboard's command, and return its outcome. That is empty if there is no engine, or it is too old."""
        return self.machine.ask("tui.do", command=command, fields=fields).get("outcome", {})

    def start_service(self):
        with (self.folder / "service.log").open("a") as log:
            self.service = subprocess.Popen([self.machine.commands / "sotd", "run"], stdout=log, stderr=log)

    def _restart_service_if_ended(self):
        if self.service and self.service.poll() is not None:
            self.history.add("service", "restarts", code=self.service.returncode)
            self.start_service()

    def list_processes(self):
        return list_processes(self.machine.home)

    def kill(self, what, matches):
        """Kill the night's processes that match, all at one moment, and return them."""
        victims = {}
        with self.history.without_kills():
            while new := [
                process for process in self.list_processes() if matches(process) and process.pid not in victims
            ]:
                victims |= {process.pid: process for process in new}
                self._signal([process.pid for process in new], signal.SIGSTOP)
            if victims:
                self.history.add("night", "kills", victim=what, pids=list(victims))
            self._signal(victims, signal.SIGKILL)
        until(lambda: not any(process.pid in victims for process in self.list_processes()))
        return list(victims.values())

    def pause(self, what, matches, secs):
        """Suspend the night's processes that match, as an overloaded machine would, while the others go on."""
        with self.history.without_kills():
            pids = [process.pid for process in self.list_processes() if matches(process)]
            self._signal(pids, signal.SIGSTOP)
        if pids:
            self.history.add("night", "pauses", victim=what, pids=pids)
            time.sleep(secs)
            self._signal(pids, signal.SIGCONT)

    def _signal(self, pids, number):
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def close(self):
        self.kill("all, as the night is over", lambda _: True)
        if self.service:
            self.service.wait()
