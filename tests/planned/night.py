"""Plans tasks in real repositories, and watches them through the running service."""

import os
import signal
import subprocess
from contextlib import suppress
from functools import partial
from pathlib import Path

from sot_tui.base import paths
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.checks.test_tries import AGENT
from tests.support.polling import until
from tests.support.programs import build_shebang

CHECK = "if [ -e broken ]; then echo FAILED $(cat broken); exit 1; fi"
GATE = "sh ~/gate"
"""A command that ends once the test writes `~/go`."""


def git(folder, *args):
    return subprocess.run(["git", *args], cwd=folder, check=True, capture_output=True, text=True).stdout


def find_trial_warning(plan):
    return next((warning for warning in plan["warnings"] if warning["topic"] == "trial"), None)


class Night:
    def __init__(self, machine):
        self.machine = machine
        machine.write(".gitconfig", "[user]\nname = Test\nemail = test@example.org\n")
        machine.write("gate", "until [ -e ~/go ]; do sleep 0.1; done")
        self.project = self.add_project("shop")

    def add_project(self, name):
        folder = self.machine.folder / name
        folder.mkdir()
        git(folder, "init", "-qb", "main")
        (folder / ".gitignore").write_text(".env\ninstalled\n")
        (folder / ".env").write_text("KEY=1\n")
        git(folder, "add", ".")
        git(folder, "-c", f"include.path={self.machine.home}/.gitconfig", "commit", "-qm", "Start")
        recipe = ProjectRecipe(".env", "touch installed", f"test -e .env -a -e installed && {CHECK}")
        question.save_answer(str(folder), recipe)
        return folder

    def use_script_as_agent(self):
        """Install a `claude` that runs each prompt as a shell command."""
        run = next(line for line in AGENT.splitlines() if "subprocess.run" in line)
        script = AGENT.replace('    text = ""', '    command, text = text, ""')
        script = script.replace(run, "    subprocess.run(command, shell=True, capture_output=True)")
        self.machine.write(".local/bin/claude", f"{build_shebang()}{script}").chmod(0o755)
        self.machine.write("heard", "")

    def use_script_with_conversation(self):
        """Like `use_script_as_agent`, but it can be interrupted and resumed."""
        script = Path(__file__).with_name("scripted_claude.py").read_text()
        self.machine.write(".local/bin/claude", f"{build_shebang('-IS')}\n{script}").chmod(0o755)
        self.machine.write("heard", "")

    def heard(self):
        return [line.strip('" ') for line in (self.machine.home / "heard").read_text().splitlines()]

    def allow(self, count):
        self.machine.write("../config/sot/tui.toml", f"max_working = {count}\n")

    def tree(self, name):
        return self.machine.folder / "worktrees" / f"shop-wt-{name}"

    def plan_list(self, text, *args, project=None):
        return self.machine.run("spawn", str(project or self.project), "--tasks", "-", *args, stdin_text=text)

    def plan(self, name, text, kind="turn", after="", at=0, **fields):
        when = {"kind": kind, "name": after, "at": at}
        outcome = self.machine.run_engine_command(
            "plan_tasks", root=str(self.project), tasks=[{"text": text}], worktree=name, when=when, **fields
        )
        assert outcome["good"], outcome
        return outcome["tasks"] and outcome["tasks"][0]["id"]

    def set_check(self, check):
        question.save_answer(str(self.project), ProjectRecipe(".env", "touch installed", check))

    def drop_setup(self):
        """Save each task the terminal of its set-up, where that is not what is tested."""
        question.save_answer(str(self.project), ProjectRecipe(".env", "", f"test -e .env && {CHECK}"))

    def preview(self, **fields):
        request = {"root": str(self.project), "tasks": [{"text": "Round prices"}], "preview": True}
        plan = self.machine.run_engine_command("plan_tasks", **request, **fields)
        assert plan["good"], plan
        return plan

    def try_plan(self, *, try_base=False, try_agent="", **fields):
        """Begin these trials, and return the preview once none runs."""
        self.preview(try_base=try_base, try_agent=try_agent, **fields)
        count = partial(self.machine.run_engine_command, "count_trials", project=str(self.project))
        until(lambda: count()["running"] == 0, self.describe, 180)
        return self.preview(**fields)

    def lines(self):
        listed = self.machine.ask("tui.fleet")
        return {line["listed_as"]: line for line in (*listed.get("agents", ()), *listed.get("planned", ()))}

    def states(self):
        """Return what each task waits for, or its check's state, or else its agent's."""

        def describe(line):
            if "state" not in line:
                return line["summary"]
            check = line["check"] and line["check"]["state"]
            return line["state"] if check in {None, "after_turn"} else check

        return {name.partition("/")[2]: describe(line) for name, line in self.lines().items() if "/" in name}

    def describe(self):
        lines = self.lines().items()
        facts = ("state", "summary", "queue")
        files = Path(paths.tui_state_folder(os.environ)).rglob("continuing.json")
        return "\n".join(
            [
                str(self.states()),
                *map(Path.read_text, files),
                *(f"{name} {[*map(line.get, facts)]}" for name, line in lines),
            ]
        )

    def wait_for(self, **states):
        until(lambda: self.states().items() >= states.items(), self.states)

    def kill_service(self):
        self.machine.daemon.kill()
        self.machine.daemon.wait()
        self.machine.daemon = None

    def cut_power(self):
        self.kill_service()
        for number in (signal.SIGSTOP, signal.SIGSTOP, signal.SIGKILL):
            for pid in self.machine.pids():
                with suppress(ProcessLookupError):
                    os.kill(pid, number)
