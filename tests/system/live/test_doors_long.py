"""The doors of real agents, many times over. `SOT_TEST_ROUNDS` multiplies the rounds; the figures are printed (-rP)."""

import os
import random
import statistics
import threading
import time
from collections import Counter

import pytest

from tests.support.polling import until
from tests.system.live.fake_api import SLOW_PROMPT
from tests.system.live.test_answers_live import both, command, everywhere, is_quiet
from tests.system.live.test_notices_live import ESC, QUIET_SECS, at_rest, notices

pytestmark = [pytest.mark.live, pytest.mark.timeout(3600)]
TIMES = int(os.environ.get("SOT_TEST_ROUNDS", "1"))


@both
@everywhere
def test_one_of_two_simultaneous_answers_counts_and_none_reaches_the_next_request(machine, session, agent, place):
    """The terminal says yes and the list no; the next dialog follows at once, and has to wait for its own answer."""
    one = session(agent, place)
    chance = random.Random(place)
    won = Counter()
    one.api.script += [command(agent, f"touch -a n; echo {number}. >> ran") for number in range(2 * 5 * TIMES)]
    one.submit_prompt("begin")
    for number in range(0, 2 * 5 * TIMES, 2):
        need = one.wait_for_request(f"echo {number}.")
        until(lambda number=number: f"echo {number}." in one.text() and "1. Yes" in one.text(), one.text)
        time.sleep(0.6)
        no = next(answer["number"] for answer in need["answers"] if answer["label"] == "No")
        refusal = {"text": "skip it"} if agent == "claude" else {"numbers": [no]}  # Claude Code's No ends the turn
        key = threading.Timer(chance.uniform(0, 0.05), one.type, ["1"])
        key.start()
        time.sleep(chance.uniform(0, 0.03))
        said = machine.run_engine_command("answer_need", id=need["id"], **refusal)
        key.join()
        after = one.wait_for_request(f"echo {number + 1}.")
        one.type("\x15")  # a key that came too late is a draft, and a draft holds a dialog back
        time.sleep(0.3)
        assert not machine.run_engine_command("answer_need", id=need["id"], numbers=[1])["good"]
        assert machine.run_engine_command("answer_need", id=after["id"], **refusal)["good"], one.text()
        ran = "".join(path.read_text() for path in machine.project.glob("ran")).split()
        assert ran.count(f"{number}.") <= 1
        assert all(int(word[:-1]) % 2 == 0 for word in ran)
        assert said["good"] or f"{number}." in ran
        won["terminal" if f"{number}." in ran else "list", "sent" if said["good"] else "too late"] += 1
    assert is_quiet(one)
    print(dict(won))  # noqa: T201


class Day:
    """What happens to one session while mail comes; each step ends at rest, after the notices for one batch."""

    def __init__(self, machine, one, agent):
        self.machine = machine
        self.one = one
        self.agent = agent
        self.waits = []
        self.told = 0
        # This model never polls, so Codex's notice within a turn is followed by one after it.
        self.notices_if_busy = 2 if agent == "codex" else 1

    def heard(self, count=1):
        self.told += count
        until(lambda: notices(self.one) >= self.told, self.one.text)
        until(lambda: not self.machine.entry().get("floor"), self.one.text)
        at_rest(self.one)
        assert notices(self.one) == self.told, self.one.text()

    def idle(self):
        turns = len(self.one.api.requests)
        began = time.monotonic()
        self.machine.send_mail()
        until(lambda: any(said.get("tools") for said in self.one.api.requests[turns:]), self.one.text)
        self.waits.append(self.one.api.request_times[turns] - began)
        self.heard()
        return 1

    def draft(self):
        self.one.type("half a thought")
        self.idle()
        self.one.wait_for_text("half a thought")
        assert not self.one.api.count_in_last_turn("half a thought")
        self.one.type("\x15")
        return 1

    def dialog(self):
        self.one.submit_prompt("make one")
        need = self.one.wait_for_request()
        count = self.burst()
        assert self.machine.run_engine_command("answer_need", id=need["id"], numbers=[1])["good"], (
            "its dialog was answered"
        )
        self.heard(self.notices_if_busy)
        return count

    def turn(self):
        self.one.api.replies_allowed.clear()
        self.one.submit_prompt("think it over")
        until(lambda: self.machine.entry().get("floor"))
        count = self.burst()
        self.one.api.replies_allowed.set()
        self.heard(self.notices_if_busy)
        return count

    def escape(self):
        self.one.api.streaming.clear()
        self.one.submit_prompt(SLOW_PROMPT)
        until(self.one.api.streaming.is_set)
        self.one.api.replies_allowed.clear()
        count = self.burst()
        self.one.type(ESC)
        at_rest(self.one)
        self.one.api.replies_allowed.set()
        time.sleep(2.5)
        assert notices(self.one) == self.told, "a turn began after an Esc"
        self.one.type("\x15")
        self.one.submit_prompt("go on")
        self.heard(self.notices_if_busy)
        return count

    def clear(self, words="/clear"):
        self.machine.run("poll")
        before = self.one.line()["session"]["session_id"]
        self.one.submit_prompt(words)
        until(lambda: self.sessions() - {before, *self.old}, self.one.text)
        time.sleep(1)
        self.one.submit_prompt("hello again")
        until(lambda: self.one.api.count_in_last_turn("hello again") and not notices(self.one), self.one.text)
        until(lambda: not self.machine.entry().get("floor"))
        time.sleep(50 if self.agent == "codex" else 0)  # its notices wait until the thread that was left is closed
        self.told, self.old = 0, self.sessions()
        return self.idle()

    def exit(self):
        return self.clear("/exit")

    old = frozenset()

    def sessions(self):
        listed = self.machine.ask("tui.fleet")
        return {one["session"]["session_id"] for one in (*listed["agents"], *listed["sessions"]) if one["session"]}

    def burst(self):
        for _ in range(6):
            self.machine.send_mail()
        time.sleep(QUIET_SECS)  # so that a notice within the turn does not race with its end
        return 6


@both
@pytest.mark.parametrize("seed", [1, 2])
def test_each_mail_batch_is_announced_once_whatever_happens_in_between(machine, session, agent, seed):
    again = "; while :; do " + ("claude --permission-mode default" if agent == "claude" else "codex") + "; done"
    one = session(agent, "terminal", again)
    one.line = lambda: next(line for line in machine.ask("tui.fleet")["agents"] if line["handle"] == "Api-box")
    one.api.calls.pop("run comm-poll.sh")
    day = Day(machine, one, agent)
    chance = random.Random(seed)
    done = Counter()
    done["idle"] += day.idle()
    for number in range(TIMES):
        anew = ["clear", "exit"] if agent == "claude" or not number else ["idle", "draft"]
        for step in chance.sample(["idle"] * 4 + ["draft", "dialog", "turn", "escape", *anew], 10):
            done[step] += getattr(day, step)()
    assert is_quiet(one)
    print(f"{done.total()} mails {dict(done)}; idle: median {statistics.median(day.waits):.2f} s")  # noqa: T201
