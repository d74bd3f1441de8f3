"""Three tasks of a real agent work as a team through a night. They may only edit, and `setup` was never run."""

import json

import pytest

from sot_tui.engine.planned import resting
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.agent_setup import call_tool
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(900), pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1)]

TASKS = """\
- Mail customers before a coupon expires
  Job 1 of 3.
- Store when a coupon expires
  Job 2 of 3.
- Purge old coupons
  Job 3 of 3.
"""
MESSAGE = "I named the field valid_until, not expires."
QUESTION = "Delete expired coupons, or archive them?"


class Team:
    """Plays the model. A step is a tool call, or the text that ends a turn."""

    def __init__(self, night, agent, api):
        self.night = night
        self.agent = agent
        self.api = api
        self.steps = {"Job 1 of 3": self.mail(), "Job 2 of 3": self.store(), "Job 3 of 3": self.purge()}
        self.seen = {}
        api.choose_call = self.choose_call

    def choose_call(self, turns):
        conversation = json.dumps(turns)
        job = next(job for job in self.steps if job in conversation)
        self.seen[job] = conversation
        step = next(self.steps[job], "Nothing more to do.")
        if isinstance(step, ToolCall):
            self.api.replies[job] = "On it."
            return step
        self.api.replies[job] = step
        return None

    def line(self, title):
        return next((line for line in self.night.lines().values() if title in str(line.get("title"))), {})

    def call(self, name, **values):
        return call_tool(self.agent, name, **values)

    def write(self, title, name, text):
        if self.agent == "claude":
            return ToolCall("Write", {"file_path": f"{self.line(title)['work_folder']}/{name}", "content": f"{text}\n"})
        return ToolCall("exec_command", {"cmd": f"echo '{text}' > {name}", "yield_time_ms": 30000})

    def mail(self):
        yield self.write("Mail", "remind.py", "due = coupon.expires")
        yield "Customers get a reminder three days before."
        yield self.call("poll")
        yield self.write("Mail", "remind.py", "due = coupon.valid_until")
        yield "The reminder now reads valid_until."

    def store(self):
        yield self.write("Store", "coupon.py", "valid_until = None")
        self.wait_until(lambda: self.line("Mail")["run"]["phase"] == "ended_no_respawn")
        yield self.call("list")
        yield self.call("send", to=f"@{self.line('Mail')['listed_as']}", text=MESSAGE)
        yield "A coupon now stores when it expires."

    def purge(self):
        yield self.call("ask", to="@operator", text=QUESTION, choices=["Delete", "Archive"])
        yield "I have asked what to do with them."
        yield self.write("Purge", "purge.py", "archive(expired)")
        yield "Expired coupons are archived."

    def wait_until(self, condition):
        until(condition, self.night.describe, 240, pause=1, max_pause=1)

    def has_passed(self, title, name, text):
        line = self.line(title)
        check = line.get("check") or {}
        if line.get("phase") != "to_review" or check.get("state") != "passed":
            return False
        return text in git(self.night.project, "show", f"{check['commit']}:{name}")


def run_night(machine, set_up, agent):
    night = Night(machine)
    api = set_up(agent)
    if agent == "claude":
        machine.write(".claude/settings.json", {"permissions": {"defaultMode": "acceptEdits"}})
        known = json.loads((machine.home / ".claude.json").read_text()) | {"hasSeenAutoDefaultNudge": True}
        machine.write(".claude.json", known | {"projects": {str(night.project): {"hasTrustDialogAccepted": True}}})
    else:
        with (machine.home / ".codex/config.toml").open("a") as settings:
            settings.write(f'[projects."{night.project}"]\ntrust_level = "trusted"\n')
    team = Team(night, agent, api)
    night.allow(1)
    machine.start()
    night.plan_list(TASKS, "--agent", agent)
    # Nobody answers a dialog, so the night gets this far only if no call has asked for approval.
    team.wait_until(lambda: team.has_passed("Store", "coupon.py", "valid_until"))
    team.wait_until(lambda: team.has_passed("Mail", "remind.py", "valid_until"))
    team.wait_until(lambda: "I have asked" in str((team.line("Purge").get("session") or {}).get("answer")))
    until(lambda: team.line("Purge")["phase"] == "needs_you", lambda: team.seen["Job 3 of 3"][-1500:])
    assert MESSAGE in team.seen["Job 1 of 3"]
    assert "do the rest of the list" in team.seen["Job 2 of 3"]
    assert "changed: remind.py" in team.seen["Job 2 of 3"]
    return team


def land_all(team):
    team.wait_until(lambda: team.has_passed("Purge", "purge.py", "archive"))
    titles = [f"@{line[2:]}" for line in TASKS.splitlines() if line.startswith("-")]
    assert "3 land together" in team.night.machine.run("merge", *titles, "--commit", "--yes")
    assert {"remind.py", "coupon.py", "purge.py"} <= set(git(team.night.project, "ls-files").split())


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_task_tells_a_finished_sibling_and_a_third_asks_the_user(machine, set_up, open_dashboard, agent):
    team = run_night(machine, set_up, agent)
    window = open_dashboard(120, 40)
    window.click_line("Store when")
    window.wait_for_text("valid_until, not expires")
    window.click_line("Purge old")
    window.answer("Archive", "2")
    land_all(team)
    assert "Archive" in team.seen["Job 3 of 3"].rpartition("My answer to your question")[2]
