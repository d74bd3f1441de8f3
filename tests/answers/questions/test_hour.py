"""Ten sessions hand work on in chains and rings, in real time, while some are killed."""

import json
import os
import random
import re
import signal
import subprocess
import sys
import time
from collections import Counter

import pytest

from tests.answers.questions import question_sessions

pytestmark = [pytest.mark.torture, pytest.mark.soak, pytest.mark.timeout(4500)]
SECS = float(os.environ.get("SOT_TEST_SECS", "3600"))
PACE = min(120, SECS / 3)


def test_every_wait_ends_and_every_asker_hears_back_when_some_sessions_are_killed(machine):
    def start(name):
        words = [sys.executable, question_sessions.__file__, machine.folder, name, str(PACE)]
        return subprocess.Popen(
            ["bash", "-c", 'exec -a claude bash -c \'"$@"; exit\' - "$@"', "-", *words], process_group=0
        )

    machine.start()
    running = {name: start(name) for name in question_sessions.NAMES}
    killed = set()
    end = time.monotonic() + SECS
    while time.monotonic() < end:
        time.sleep(PACE * 0.75)
        name = random.choice(question_sessions.NAMES)
        os.killpg(running[name].pid, signal.SIGKILL)
        assert running[name].wait() == -signal.SIGKILL
        killed.add(str(running[name].pid))
        time.sleep(PACE / 4)
        running[name] = start(name)
    (machine.folder / "over").touch()
    assert [one.wait() for one in running.values()] == [0] * 10
    for one in [question_sessions.QuestionSession(machine.folder, name) for name in question_sessions.NAMES]:
        while one.run_stop_hook():
            pass

    waits = [line.split(" ", 4) for line in (machine.folder / "waits").read_text().splitlines()]
    ended = [one for one in waits if one[1] == "ended"]
    lines = [line for path in machine.folder.glob("comm/inbox/*.jsonl") for line in path.read_text().splitlines()]
    mail = Counter(re.match(r"\[(\w+) (\w+)", json.loads(line)["msg"]).groups() for line in lines)
    outcomes = Counter((one[2], *re.findall("unanswered|timeout|: ended|no live", one[4])[:1]) for one in ended)
    print(len(killed), "kills;", Counter(kind for kind, _ in mail), outcomes)  # noqa: T201
    print("longest wait", max(float(one[3]) for one in ended), "of", PACE / 4)  # noqa: T201
    assert {pid for pid, last in {one[0]: one[1] for one in waits}.items() if last == "began"} <= killed
    assert all(one[2] == "0" or re.search("still open|no live session", one[4]) for one in ended), ended
    assert set(mail.values()) == {1}
    assert all(mail["answer", name] or mail["unanswered", name] for _, name in mail)
