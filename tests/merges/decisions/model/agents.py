"""The model's tasks, and the agents that work on them and do what our prompts ask."""

import os
import re
import shlex
import subprocess
import time
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count

from sot_tui.base.clock import format_timestamp
from sot_tui.fleet.agent_keys import make_unplanned_task_id
from sot_tui.fleet.planned.task_list import fingerprint
from tests.merges.decisions.people import read_phases
from tests.merges.project import LONG_AGO
from tests.outcomes.history import label, plan_task
from tests.support.polling import until

IGNORED = "*.o\n.env\n"
TURN_SCRIPT = "touch ~/in-turn; while [ -e ~/in-turn ]; do sleep 0.1; done\n"
_RUN_TURN = "Please run: sh ~/turn; exit"
_GIT_COMMAND = re.compile(r"(?:run|the same with) `git ((?:merge|rebase) [^`]+)`")
_CONFLICT_MARKER = re.compile(r"(?m)^[<=>]{7}.*\n")
_turn_numbers = count(1)


@dataclass(eq=False)
class Task:
    name: str
    agent: Agent
    below: list[Task]
    """The tasks whose work it has, nearest first."""
    lines: set = field(default_factory=set)
    kept: set = field(default_factory=set)
    """The lines that it had at the end of its last turn."""
    seen: set = field(default_factory=set)
    decision: str | None = None
    is_deleted: bool = False
    """The user has deleted its folder, and not yet brought it back."""
    hazards: set = field(default_factory=set)
    """The steps that have left something in its branch which must stay behind when it lands."""
    can_be_stacked: bool = True
    """False if it is known to conflict with a task that lacks the target's newer commits, or has its own `.env`."""


class Agent:
    """An agent that the user has started by hand. It is offline, and only the registry tells of its turns."""

    is_planned = False

    def __init__(self, project, machine, name):
        self._project = project
        self._machine = machine
        self._name = name
        self.folder = project.tree(name)
        self.handle = name
        self.task_id = make_unplanned_task_id(str(self.folder))
        (self.plan_key,) = label(name).keys
        self.messages = []
        """Those of the commits that it has made."""

    def start(self, after):
        plan_task(self._project, self._name, after)

    @contextmanager
    def turn(self, _prompt=""):
        yield
        ended_at = format_timestamp(time.time() - 99_999 + next(_turn_numbers))
        self._project.register_agent(self._name, state="done", status_at=ended_at)

    def rest(self):
        """Call this once the engine has noticed the end of the turn."""
        self._project.register_agent(self._name, last_seen=LONG_AGO)

    def git(self, *args):
        return self._project.git(*args, at=self.folder)

    def commit(self, message, *options):
        """Commit all files, if any has changed."""
        if self.git("status", "--porcelain"):
            self.git("add", "--all")
            self.git("commit", "-qm", message, *options)
            self.messages.append(message)

    def obey(self, prompt):
        if "must stay on this machine" in prompt:
            self.ignore_env_again()
        elif "hook refuses" in prompt:
            for key in self.folder.glob(f"key-{self._name}-*"):
                key.unlink()
            self.commit("Take out the key")
        else:
            commands = _GIT_COMMAND.findall(prompt)
            assert commands, f"the agent cannot follow this prompt: {prompt}"
            for command in commands:
                self.catch_up(*shlex.split(command))

    def ignore_env_again(self):
        self.git("rm", "-q", "--cached", "--ignore-unmatch", ".env")
        (self.folder / ".gitignore").write_text(IGNORED)
        self.commit("Ignore the settings again")

    def catch_up(self, command, *args):
        """Run `git merge` or `git rebase`, and keep both sides of each conflict."""
        self.commit("Save the work")
        before = self.git("rev-parse", "HEAD")
        while not self._try_git(command, *args):
            conflicts = self.git("diff", "--name-only", "--diff-filter=U").split()
            assert conflicts, f"git {command} {args} failed without a conflict"
            for path in (self.folder / name for name in conflicts):
                path.write_text(_CONFLICT_MARKER.sub("", path.read_text()))
            self.git("add", "--all")
            args = ("--continue",)
        if command == "merge" and self.git("rev-parse", "HEAD") != before:
            self.messages.append(self.git("log", "-1", "--format=%B"))

    def _try_git(self, *args):
        env = self._project.box.env | {"GIT_EDITOR": "true"}
        return not subprocess.run(["git", *args], cwd=self.folder, env=env, capture_output=True, check=False).returncode


class PlannedAgent(Agent):
    """A script in a real terminal, which the engine starts for a planned task. The task's text has a secret."""

    is_planned = True

    def start(self, _after):
        text = f"Build part-{self._name}\nThe customer is secret-text-{self._name}. {_RUN_TURN}"
        outcome = self._machine.run_engine_command(
            "plan_tasks", root=str(self._project.work), tasks=[{"text": text}], worktree=self._name
        )
        assert outcome["good"], outcome
        self.task_id = outcome["tasks"][0]["id"]
        self.plan_key = fingerprint(text)
        self.handle = None

    @contextmanager
    def turn(self, prompt=""):
        if prompt:
            task = {"agent": self.handle, "prompt": f"{prompt}\n{_RUN_TURN}", "is_conflict": "conflict" in prompt}
            self._send("send_back", tasks=[task])
        elif self.handle:  # otherwise this is the task's first turn
            self._send("send_prompt", to=self.handle, text=_RUN_TURN)
        marker = self._machine.home / "in-turn"
        until(marker.exists, self._read_line)
        self.handle = until(lambda: (line := self._read_line()) and line["state"] == "working" and line["handle"])
        yield
        marker.unlink()

    def rest(self):
        until(lambda: read_phases(self._project)[self.handle] not in {"working", "checking"}, self._read_line)

    def _send(self, command, **fields):
        outcome = self._machine.run_engine_command(command, id=os.urandom(4).hex(), **fields)
        assert outcome["good"], outcome

    def _read_line(self):
        lines = self._machine.ask("tui.fleet")["agents"]
        return next((line for line in lines if line["root"] == str(self.folder)), None)
