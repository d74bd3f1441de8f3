"""A user, prompts and mail all reach an agent that reads and draws late. Each seed is one agent of a real daemon.

`TYPIST_COMMANDS` names the `bin` folder of another installation to test, such as a release's.
"""

import json
import os
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from sot_tui.wake.prompt import WAKE_LINE
from tests.support.machine import AgentInRow, Machine, machine
from tests.support.polling import until
from tests.support.programs import build_shebang
from tests.support.sweeps import sweep

__all__ = ["machine"]
pytestmark = [pytest.mark.e2e, pytest.mark.daemon, pytest.mark.timeout(900)]

DEFINITION = "titles = { working = 'busy', idle = 'ready' }\ninput.mark = '>'"
PROMPTS = ("weigh the plums", "count the pears,\nand then the figs")
DRAFTS = ("half a thought", "another idea")
SPREAD_SECS = 10


def wait_for(condition, describe):
    return until(condition, describe, secs=240, pause=0.5, max_pause=3)


class Round:
    def __init__(self, machine, seed):
        self.machine = machine
        self.seed = seed
        self.folder = machine.folder / f"seed{seed}"
        self.folder.mkdir()
        (self.folder / "agent.log").touch()
        created = machine.run_engine_command("create_row", label="", root=str(self.folder), agent="late")
        assert created["good"], created
        self.row = AgentInRow(machine, created["row"])
        self.handle = f"seed{seed}-box"
        self.sent_drafts = []
        self.refused_prompts = []

    def events(self, kind):
        lines = (self.folder / "agent.log").read_text().splitlines()
        return [event for event in map(json.loads, lines) if kind in event]

    def submitted(self):
        return Counter(event["submitted"] for event in self.events("submitted"))

    def line(self):
        return next(line for line in self.machine.ask("tui.fleet")["agents"] if line["row"] == self.row.id)

    def field(self):
        return self.row.text().partition(">")[2].partition("─")[0].strip()

    def describe(self):
        return f"seed {self.seed}\n{(self.folder / 'agent.log').read_text()}\n{self.row.text().strip()}\n{self.line()}"

    def write_drafts(self, chance):
        """The user begins to type at any moment, and reads the field before sending it."""
        for draft in DRAFTS[: chance.randint(0, 2)]:
            time.sleep(chance.uniform(0, SPREAD_SECS))
            (self.folder / "edited").write_text(draft)
            self.row.type(chance.choice((draft, draft, "\x18")))
            wait_for(lambda draft=draft: draft in self.field(), self.describe)
            time.sleep(chance.uniform(0, 6))
            if self.field() == draft and chance.random() < 0.7:
                self.sent_drafts.append(draft)
                self.row.type("\r")
            else:
                self.row.type("\x15")
            wait_for(lambda draft=draft: draft not in self.field(), self.describe)

    def send_prompts(self, chance):
        for text in PROMPTS:
            time.sleep(chance.uniform(0, SPREAD_SECS))
            if not self.machine.run_engine_command("send_prompt", to=self.handle, text=text)["good"]:
                self.refused_prompts.append(text)

    def send_mail(self, chance):
        for _ in range(2):
            time.sleep(chance.uniform(0, SPREAD_SECS))
            self.machine.send_mail(self.handle)

    def find_ending(self):
        """Return "sent" if everything has arrived, or the need that says why not. None while neither holds."""
        assert not [event for event in self.events("pasted") if event["behind"]], self.describe()
        assert self.submitted() <= Counter([*PROMPTS, *self.sent_drafts, WAKE_LINE, WAKE_LINE]), self.describe()
        line = self.line()
        # Only a user who types behind our text can keep it from being sent for good.
        has_user_typed = (self.folder / "edited").exists()
        is_flagged = has_user_typed and line["needs_you"] in {"untold", "undelivered"}
        if line["mail"]["unread"] and not (is_flagged and "a message waits" in line["summary"]):
            return None
        if line["mail"]["unread"] or not all(text in self.submitted() for text in PROMPTS):
            return line["needs_you"] if is_flagged else None
        return "sent"

    def play(self):
        self.row.wait_for_text(">")
        parties = (self.write_drafts, self.send_prompts, self.send_mail)
        with ThreadPoolExecutor(len(parties)) as pool:
            list(pool.map(lambda party: party(random.Random(f"{self.seed} {party.__name__}")), parties))
        assert not self.refused_prompts, self.describe()
        ending = wait_for(self.find_ending, self.describe)
        assert all(draft in self.submitted() for draft in self.sent_drafts), self.describe()
        return ending


def play(machine, seeds):
    source = Path(__file__).with_name("late_agent.py").read_text()
    machine.write(".local/bin/late", f"{build_shebang()}\n{source}").chmod(0o755)
    machine.write("../config/sot/agents/late.toml", DEFINITION)
    if commands := os.environ.get("TYPIST_COMMANDS"):
        other = Machine(machine.folder)
        other.commands = Path(commands)
        other.start()
        machine.daemon = other.daemon
    machine.start()
    rounds = [Round(machine, seed) for seed in seeds]
    with ThreadPoolExecutor(len(rounds)) as pool:
        results = [pool.submit(one.play) for one in rounds]
    failures = [str(result.exception()) for result in results if result.exception()]
    assert not failures, f"{len(failures)} of {len(rounds)} seeds failed\n" + "\n\n".join(failures)
    return Counter(result.result() for result in results)


@sweep(seed_count=[3, 6], in_gate=[(3,)])
def test_each_submitted_line_is_one_partys_and_each_message_is_announced_or_flagged(machine, seed_count):
    assert play(machine, range(seed_count))["sent"]


@pytest.mark.torture
@pytest.mark.parametrize("first", range(0, 300, 25))
def test_typist_holds_for_three_hundred_seeds(machine, first):
    endings = play(machine, range(first, first + 25))
    print(dict(endings))  # noqa: T201
    assert endings["sent"]
