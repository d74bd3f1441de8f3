"""Joined sessions for tests of questions. As a program (`FOLDER NAME PACE`), one session that delegates work."""

import json
import os
import random
import re
import subprocess
import sys
import time
from pathlib import Path

from tests import preloaded

COMMAND = str(Path(sys.executable).with_name("sot-tui"))
NAMES = [f"s{number}" for number in range(10)]


class Member:
    def __init__(self, folder, name, run=preloaded.run):
        self._run = run
        self.folder, self.name = folder / name, name
        self.folder.mkdir(exist_ok=True)
        joined = self.run("join", "--name", name)
        assert joined.returncode == 0, joined

    def run(self, *words, given=""):
        environ = {**os.environ, "SOT_COMM_SELF_FILE": str(self.folder / "self.txt")}
        return self._run(
            [COMMAND, *words], cwd=self.folder, env=environ, input=given, capture_output=True, text=True, check=False
        )

    def ask(self, to, text="which branch?", choices=("main", "v2")):
        done = self.run("ask", to, text, "--json", *(f"--choice={one}" for one in choices))
        assert done.returncode == 0, done
        return json.loads(done.stdout)["id"]

    def wait(self, to, name="", seconds=60):
        done = self.run("wait", to, f"--reply={name}" if name else "--done", f"--timeout={seconds}", "--json")
        said = json.loads(done.stdout)
        return done.returncode, said["outcome"], said["text"]

    def stop(self):
        """Try to end a turn; return what holds it."""
        return self.run("hook", "stop", given=json.dumps({"session_id": self.name})).stdout


def work(folder, name, pace):
    """Pass each question on along the route that it names, and answer most of them."""
    # No forks here: its commands must die with its process group.
    me, inbox = Member(folder, name, subprocess.run), folder / f"comm/inbox/{name}.jsonl"

    def note(*words):
        with (folder / "waits").open("a") as file:
            print(os.getpgrp(), *words, file=file)

    def hand_on(route):
        note("began")
        began = time.monotonic()
        done = me.run("ask", f"@{route[0]}", "route", *route[1:], "--choice=ok", "--wait", f"--timeout={pace / 4}")
        note("ended", done.returncode, round(time.monotonic() - began, 1), json.dumps(done.stdout or done.stderr))

    seen = None
    while not (folder / "over").exists():
        size, starts = inbox.exists() and inbox.stat().st_size, random.random() < 1 / pace / 2
        if size != seen or starts:
            seen = size
            me.run("hook", "prompt", given=json.dumps({"session_id": name, "prompt": "go"}))
            for asked, route in re.findall(r"\[question (\w+).*\] route(.*)", me.run("poll").stdout):
                if route:
                    hand_on(route.split())
                if random.random() < 0.85:
                    me.run("answer", asked, "1")
            if starts:
                chain = random.sample([one for one in NAMES if one != name], random.randint(1, 3))
                hand_on(chain + [name] * (random.random() < 0.3))
            while "waiting for your answer" in me.stop():
                pass
        time.sleep(1)


if __name__ == "__main__":
    work(Path(sys.argv[1]), sys.argv[2], float(sys.argv[3]))
