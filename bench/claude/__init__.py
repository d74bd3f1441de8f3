"""The time that we add to real Claude Code, beside the same Claude Code in a plain shell.

Both run in tmux and talk to the stand-in API of the live tests, which answers at once and records when each request
arrives. Ours is started from the form of an open dashboard, which keeps showing its terminal.
"""

import os
import shlex
import shutil
import signal
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count, pairwise
from pathlib import Path
from typing import Any
from unittest import mock

from bench.shared.measure import Figure
from tests.support.machine import AgentInRow, Machine
from tests.support.polling import until
from tests.system.live import agent_setup
from tests.system.live.fake_api import FakeModelApi, ToolCall

START = "Ctrl+S in the form to the task at the model"
BASH_CALL = "one Bash call, from model request to model request"
CALLS_PER_ROUND = 12
SETTLE_SECS = 1.5
"""The pause before each round, so that what the last one left running does not slow it down."""
PINNED_AGENTS = Path(sys.prefix, "agents-pinned/node_modules/.bin")
"""Where `tools/live.py --pinned` installs the agents."""


def figures(folder: Path) -> Iterator[Figure]:
    """Yield both figures; without Claude Code, their rows say that it is missing."""
    search_path = os.pathsep.join([os.path.dirname(sys.executable), str(PINNED_AGENTS), os.environ["PATH"]])
    if missing := [name for name in ("claude", "tmux") if not shutil.which(name, path=search_path)]:
        yield from (Figure(name, partial(_report_missing, missing[0]), None, 1, "") for name in (START, BASH_CALL))
        return
    with (
        FakeModelApi() as api,
        private_machine(folder / "plain", api, search_path) as plain_machine,
        private_machine(folder / "ours", api, search_path) as our_machine,
    ):
        ours = DashboardUser(our_machine, api)
        plain = ShellUser(plain_machine, api)
        yield Figure(START, ours.time_start, plain.time_start, 1, "<= 1.2", rounds=7, peer='claude "task"')
        yield Figure(BASH_CALL, ours.time_bash_call, plain.time_bash_call, 1, "<= 1.25", peer="without sot-tui")


def _report_missing(program: str) -> None:
    raise FileNotFoundError(f"{program} is not installed")


@contextmanager
def private_machine(
    folder: Path, api: FakeModelApi, search_path: str, set_up_agent: Callable[..., dict[str, str]] = agent_setup.claude
) -> Iterator[Any]:
    """Point this process's environment at a new home folder, and end everything that runs there afterwards."""
    for name in ("home", "run"):
        (folder / name).mkdir(mode=0o700, parents=True)
    machine = Machine(folder)
    environ = {"PATH": search_path, "HOME": str(machine.home), "XDG_RUNTIME_DIR": str(folder / "run")}
    environ |= {"LANG": "C.UTF-8", "SHELL": "/bin/bash", **set_up_agent(machine, api.url, trusted=True)}
    machine.write(".claude/settings.json", {"permissions": {"allow": ["Bash(true)"]}})
    with mock.patch.dict(os.environ, environ, clear=True):
        try:
            yield machine
        finally:
            for pid in (*machine.pids(), *machine.pids()):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)


class ClaudeUser:
    """Times one way of using Claude Code. The agent of the last start is the one whose Bash calls are timed."""

    _task_numbers = count()

    def __init__(self, machine: Any, api: FakeModelApi) -> None:
        self.machine = machine
        self.api = api
        self.agent: Any = None

    def new_task(self) -> str:
        return f"task number {next(self._task_numbers)}."

    def time_until_request(self, task: str, press_key: Callable[[], object]) -> float:
        """Return the seconds from a key press to the first model request of the task's turn."""
        time.sleep(SETTLE_SECS)
        self._forget_requests()
        began = time.monotonic()
        press_key()
        return float(until(lambda: self._request_times(task))[0] - began)

    def time_bash_call(self) -> float:
        """Return the median time between the model requests of a turn that runs `true` again and again."""
        task = self.new_task()
        time.sleep(SETTLE_SECS)
        self._forget_requests()
        self.api.script = [ToolCall("Bash", {"command": "true"})] * CALLS_PER_ROUND
        self.agent.submit_prompt(task)
        until(lambda: not self.api.script, self.agent.text)
        until(lambda: len(self._request_times(task)) > CALLS_PER_ROUND, self.agent.text)
        return statistics.median(later - earlier for earlier, later in pairwise(self._request_times(task)))

    def _forget_requests(self) -> None:
        self.api.requests.clear()
        self.api.request_times.clear()

    def _request_times(self, task: str) -> list[float]:
        requests = zip(self.api.requests, self.api.request_times, strict=False)
        return [received_at for body, received_at in requests if body.get("tools") and task in str(body["messages"])]


class ShellUser(ClaudeUser):
    """Runs `claude "task"` in a shell, with nothing of ours installed."""

    def time_start(self) -> float:
        if self.agent:
            self.agent.tmux("kill-server")
        home = shlex.quote(str(self.machine.home))
        self.agent, task = self.machine.start_in_tmux(f"HOME={home} PS1='shell> ' bash --norc"), self.new_task()
        self.agent.wait_for_text("shell>")
        self.agent.type(f'claude "{task}"')
        return self.time_until_request(task, lambda: self.agent.type("\r"))


class DashboardUser(ClaudeUser):
    """Starts Claude Code from the dashboard's form."""

    def __init__(self, machine: Any, api: FakeModelApi) -> None:
        super().__init__(machine, api)
        self.dashboard = machine.start_in_tmux("sot-tui")
        until(lambda: machine.ask("ping"), self.dashboard.text)
        self.dashboard.wait_for_text("m messages")

    def time_start(self) -> float:
        if self.agent:
            self.machine.run_engine_command("end_row", row=self.agent.id, remove=True)
            until(lambda: not self._list_rows())
        task = self.new_task()
        self.dashboard.type("n")
        self.dashboard.wait_for_text("^s start")
        self.dashboard.type(task)
        self.dashboard.wait_for_text(task)
        seconds = self.time_until_request(task, lambda: self.dashboard.type("\x13"))
        self.agent = AgentInRow(self.machine, until(self._list_rows)[0])
        return seconds

    def _list_rows(self) -> list[str]:
        return [agent["row"] for agent in self.machine.ask("tui.fleet")["agents"] if agent["row"]]
