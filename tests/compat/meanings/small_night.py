"""Plays one small night on an installation, and records what a script would see of it.

The daemon, the terminals, the hooks and git are real. The agents are scripted, and the product's delays are shortened.
Each stage is read only once it is at rest, so that the record does not depend on the machine's speed.
A night takes over its process's environment, so it is a program. This plays one in a new folder, and prints its record:

    python -m tests.compat.meanings.small_night .venv/bin /tmp/night
"""

import json
import os
import shlex
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.compat.packed_home import has_result, read_tasks
from tests.compat.release_2d6cb4a import install_task_agent
from tests.compat.release_b0aee30 import git
from tests.nights.stage import wrap_installation
from tests.support.machine import Machine
from tests.support.polling import DEADLINE_SECS, until

TASKS = ("passes", "follows", "fails", "asks", "idles", "extends", "rewrites")
_LIST = "- Passes\n  - Follows\n- Fails\n- Asks\n- Idles\n- Extends\n- Rewrites\n"
_JOB = r"""
case $1 in
  passes) echo plum > fruit.txt ;;
  follows) cp fruit.txt jam.txt ;;
  fails) echo 'VALUE = 0' > price.py ;;
  asks) echo 'There are two price lists. Should I remove both?'; exit ;;
  idles) echo 'Nothing needs to change.'; exit ;;
  extends) printf '\n    def test_sign(self):\n        self.assertGreater(VALUE, 0)\n' >> test_price.py ;;
  rewrites) echo 'VALUE = 7' > tax.py; git show HEAD:test_tax.py | tr 5 7 > test_tax.py ;;
esac
git add --all
git commit -qm "Finish $1"
echo 'All done.'
"""
_TEST = """\
import unittest

from {module} import VALUE


class ValueTest(unittest.TestCase):
    def test_value(self):
        self.assertEqual(VALUE, 5)
"""


def play_night(commands, folder):
    """Return the exit code and the JSON of each call, by stage and command line."""
    machine = _create_machine(commands, folder)
    _create_project(machine)
    night = _SmallNight(machine)
    try:
        machine.start()
        night.work()
        night.land()
        night.undo()
    finally:
        machine.stop()
        for pid in machine.pids():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    return night.record


def _create_machine(commands, folder):
    for name in ("home", "run"):
        (folder / name).mkdir(mode=0o700, parents=True)
    machine = Machine(folder)
    machine.commands = wrap_installation(commands, folder / "venv")
    path = os.environ["PATH"]
    os.environ.clear()
    os.environ.update(
        HOME=str(machine.home),
        XDG_RUNTIME_DIR=str(folder / "run"),
        PATH=f"{machine.home}/.local/bin:{machine.commands}:{path}",
        SHELL="/bin/bash",
        LANG="C.UTF-8",
        TZ=f"NOON{time.gmtime().tm_hour - 12:+}",  # so that no day or week of `finished` ends meanwhile
        GIT_CONFIG_NOSYSTEM="1",
        SOT_SELF_HOST="box",
        SOT_COMM_TEST_HOST="box",
    )
    machine.write(".config/sot/tui.toml", f"max_working = {len(TASKS)}\n")
    machine.write("job", _JOB)
    install_task_agent(machine)
    return machine


def _create_project(machine):
    machine.write(".gitconfig", "[user]\nname = Ann\nemail = ann@example.org\n")
    machine.write("TODO.md", _LIST)
    machine.write("shop/check", f"{shlex.quote(sys.executable)} -BS -m unittest -q\n")
    for module in ("price", "tax"):
        machine.write(f"shop/{module}.py", "VALUE = 5\n")
        machine.write(f"shop/test_{module}.py", _TEST.format(module=module))
    machine.project = machine.home / "shop"
    git(machine.project, "init", "-qb", "main")
    git(machine.project, "add", ".")
    git(machine.project, "commit", "-qm", "Shop")


class _SmallNight:
    def __init__(self, machine):
        self.machine = machine
        self.record = {}

    def work(self):
        settings = {"folder": str(self.machine.project), "answer": {"check": "sh check"}}
        assert self.machine.run_engine_command("save_project_settings", **settings)["good"]
        self._call("evening", "spawn --tasks ../TODO.md --run side-by-side --nested followers --yes")
        self._wait_for_rest(TASKS)
        self._list("morning")
        self._call("morning", "needs --json")
        self._call("morning", "finished --json")
        self._call("morning", "worktree-status --json")
        self._call("morning", "changes @shop/follows --json")
        for name in TASKS:
            self._call("morning", f"wait @shop/{name} --check --timeout 0 --json")

    def land(self):
        self._call("landing", "merge @shop/fails --yes")
        # Without a squash, the number of commits would depend on the order in which the tasks finished.
        # `--passed` alone leaves out the task that has changed a test.
        self._call("landing", "merge @shop/rewrites --passed --squash --yes")
        until(self._has_base_moved, "the daemon sees that main has moved")
        self._wait_for_rest(("fails", "asks", "idles"))
        self._list("landing")

    def undo(self):
        self._call("undo", "merge --undo --yes")
        self._wait_for_rest(TASKS)
        self._list("undo")
        self._call("undo", "worktree-status --json")

    def _call(self, stage, line):
        self.record[f"{stage}: {line}"] = self._run(line)

    def _list(self, stage):
        """Record a list from between two writes. Even at rest, the daemon's heartbeats take the registry's lock."""

        def list_if_unlocked():
            seen = self._run("list --json")
            return seen if seen["json"]["registry_lock"]["state"] == "free" else None

        self.record[f"{stage}: list --json"] = until(list_if_unlocked, "the registry's lock is free")

    def _run(self, line):
        command = [self.machine.commands / "sot-tui", *line.split()]
        result = subprocess.run(command, cwd=self.machine.project, input=b"", stdout=subprocess.PIPE, check=False)
        seen = {"exit": result.returncode}
        if "--json" in line:
            seen["json"] = json.loads(result.stdout)
        return seen

    def _has_base_moved(self):
        check = read_tasks(self.machine).get("fails", {}).get("check")
        return check is not None and check["base_moved"]

    def _wait_for_rest(self, names):
        """Wait until only these tasks are listed, each with the result of its check and with its agent stopped."""

        def is_at_rest():
            tasks = read_tasks(self.machine)
            return tasks.keys() == set(names) and all(map(_is_resting, tasks.values()))

        def describe():
            tasks = read_tasks(self.machine)
            busy = {name: task.get("phase_reason") for name, task in tasks.items() if not _is_resting(task)}
            return f"only {names} are listed and at rest. Listed: {list(tasks)}. Not at rest: {busy}"

        until(is_at_rest, describe, secs=3 * DEADLINE_SECS)


def _is_resting(task):
    if "check" not in task:  # It has not started. While it is held, its phase does not say so.
        return False
    if task["phase"] in {None, "planned", "working", "checking"}:
        return False
    return has_result(task) and task["run"]["phase"] == "ended_no_respawn"


if __name__ == "__main__":
    json.dump(play_night(Path(sys.argv[1]).absolute(), Path(sys.argv[2]).absolute()), sys.stdout, indent=1)
