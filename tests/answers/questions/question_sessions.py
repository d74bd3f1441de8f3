"""Joined sessions for the tests of `ask`, `answer` and `wait`.

Run as a program with `FOLDER NAME PACE`, this is one session that keeps delegating work to the others.
"""

import json
import os
import random
import re
import subprocess
import sys
import time
from pathlib import Path

from tests.support.forking import preloaded

COMMAND = str(Path(sys.executable).with_name("sot-tui"))
NAMES = [f"s{number}" for number in range(10)]


class QuestionSession:
    def __init__(self, folder, name, run=preloaded.run):
        self._run = run
        self.folder = folder / name
        self.name = name
        self.folder.mkdir(exist_ok=True)
        joined = self.run("join", "--name", name)
        assert joined.returncode == 0, joined

    def run(self, *args, stdin_text=""):
        environ = {**os.environ, "SOT_COMM_SELF_FILE": str(self.folder / "self.txt")}
        return self._run(
            [COMMAND, *args],
            cwd=self.folder,
            env=environ,
            input=stdin_text,
            capture_output=True,
            text=True,
            check=False,
        )

    def ask(self, to, text="which branch?", choices=("main", "v2")):
        result = self.run("ask", to, text, "--json", *(f"--choice={choice}" for choice in choices))
        assert result.returncode == 0, result
        return json.loads(result.stdout)["id"]

    def wait(self, to, name="", seconds=60):
        result = self.run("wait", to, f"--reply={name}" if name else "--done", f"--timeout={seconds}", "--json")
        reply = json.loads(result.stdout)
        return result.returncode, reply["outcome"], reply["text"]

    def run_stop_hook(self):
        """Run the Stop hook and return its output, which says why the turn may not end yet."""
        return self.run("hook", "stop", stdin_text=json.dumps({"session_id": self.name})).stdout


def delegate_work(folder, name, pace):
    """Forward each question along the route in its text, and answer most of the questions."""
    # Not through the fork server, because the commands must die with this process group.
    session = QuestionSession(folder, name, subprocess.run)
    inbox = folder / f"comm/inbox/{name}.jsonl"

    def note(*args):
        with (folder / "waits").open("a") as file:
            print(os.getpgrp(), *args, file=file)

    def delegate(route):
        note("began")
        began = time.monotonic()
        result = session.run(
            "ask", f"@{route[0]}", "route", *route[1:], "--choice=ok", "--wait", f"--timeout={pace / 4}"
        )
        note("ended", result.returncode, round(time.monotonic() - began, 1), json.dumps(result.stdout or result.stderr))

    seen = None
    while not (folder / "over").exists():
        size = inbox.exists() and inbox.stat().st_size
        starts = random.random() < 1 / pace / 2
        if size != seen or starts:
            seen = size
            session.run("hook", "prompt", stdin_text=json.dumps({"session_id": name, "prompt": "go"}))
            for question_id, route in re.findall(r"\[question (\w+).*\] route(.*)", session.run("poll").stdout):
                if route:
                    delegate(route.split())
                if random.random() < 0.85:
                    session.run("answer", question_id, "1")
            if starts:
                chain = random.sample([other for other in NAMES if other != name], random.randint(1, 3))
                delegate(chain + [name] * (random.random() < 0.3))
            while "waiting for your answer" in session.run_stop_hook():
                pass
        time.sleep(1)


if __name__ == "__main__":
    delegate_work(Path(sys.argv[1]), sys.argv[2], float(sys.argv[3]))
