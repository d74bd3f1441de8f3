"""Mail between planned tasks, in a real service with a script as the agent."""

import json
import os
import time

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.lifecycle import exchanges
from sot_tui.engine.planned import resting
from sot_tui.fleet.planned.task_file import TASK_FILE
from tests.answers.questions.question_sessions import QuestionSession
from tests.planned.night import GATE, Night
from tests.planned.short_waits import SHORT_WAITS
from tests.support.machine import machine, until

__all__ = ["machine"]

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(400),
    *SHORT_WAITS,
]
RESTS_SOON = pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1)
JOIN = "sot-tui session-start"


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.drop_setup()
    made.use_script_with_conversation()
    # The script runs the wake line as a command, so that is how it reads its mail.
    machine.write(".local/bin/[sot-comm]", "#!/bin/sh\nsot-tui poll >>~/read; sh ~/on-mail\n").chmod(0o755)
    machine.write("on-mail", "")
    machine.write("read", "")
    made.allow(1)
    machine.start()
    return made


def line(night, name="tax"):
    return night.lines()[f"shop/{name}"]


def wait_until_resting(night):
    until(lambda: line(night).get("run", {}).get("phase") == "ended_no_respawn", night.describe)


def read_by_task(night):
    return (night.machine.home / "read").read_text()


@RESTS_SOON
def test_mail_resumes_a_finished_task_once_it_has_a_place_and_its_result_is_kept(night, machine):
    night.plan("tax", f"{JOIN}; touch tax")
    wait_until_resting(night)
    before = line(night)["check"]
    night.plan("slow", GATE)
    night.plan("last", "touch last")
    night.wait_for(slow="working")
    docs = QuestionSession(machine.folder, "docs")
    assert "filed -> @shop-wt-tax-box" in docs.run("send", "shop/tax", "I renamed total").stdout
    assert "has not started" in docs.run("send", "@last", "hello").stderr
    until(lambda: line(night)["phase"] == "working", night.describe)
    assert line(night)["run"]["phase"] == "ended_no_respawn"
    machine.write("go", "")
    night.wait_for(last="passed")
    assert "I renamed total" in read_by_task(night)
    assert night.heard()[-1] == "touch last"
    wait_until_resting(night)
    assert (line(night)["phase"], line(night)["check"]) == ("to_review", before)


@pytest.mark.stress
@pytest.mark.shorten(resting, GRACE_SECS=3600)
def test_mail_wakes_a_finished_task_that_still_runs_only_once_it_has_a_place(night, machine):
    night.plan("tax", f"{JOIN}; touch tax")
    night.wait_for(tax="passed")
    night.plan("slow", GATE)
    night.plan("last", "cp ~/read ~/read-before-last")
    night.wait_for(slow="working")
    QuestionSession(machine.folder, "docs").run("send", "shop/tax", "I renamed total")
    until(lambda: "once it has a place" in machine.run("explain", "tax"), night.describe)
    assert line(night)["run"]["phase"] == "ready"
    assert read_by_task(night) == ""
    machine.write("go", "")
    copy = machine.home / "read-before-last"
    until(copy.exists, night.describe)
    until(lambda: "I renamed total" in copy.read_text())


@pytest.mark.stress
@RESTS_SOON
def test_rejected_task_is_not_resumed_and_its_asker_is_told(night, machine):
    night.plan("tax", f"{JOIN}; touch tax")
    wait_until_resting(night)
    assert machine.run_engine_command("reject_task", agent=line(night)["handle"])["good"]
    docs = QuestionSession(machine.folder, "docs")
    question = docs.ask("@shop/tax")
    assert docs.wait("@shop/tax", question)[1:] == ("unanswered", "its task was rejected, so no answer will come")
    assert (line(night)["phase"], read_by_task(night)) == ("rejected", "")


@RESTS_SOON
def test_merge_names_unread_mail_and_the_asker_is_told(night, machine):
    night.plan("tax", f"{JOIN}; touch tax")
    wait_until_resting(night)
    night.plan("slow", GATE)
    night.wait_for(slow="working")
    docs = QuestionSession(machine.folder, "docs")
    question = docs.ask("@shop/tax")
    assert "1 unread message and 1 open question" in machine.run("merge", "tax", "--commit", "--yes")
    until(lambda: f"[unanswered {question}] its task has landed" in docs.run("poll").stdout)


@pytest.mark.shorten(exchanges, MAX_IDLE_MESSAGES=2)
def test_task_cannot_send_once_its_exchange_is_ended(night, machine):
    def is_ended_after_another_message():
        docs.run("send", "shop/tax", "thanks")
        (stored,) = TASK_FILE.load(get_current_comm_home().disk, os.environ).tasks
        return stored.ended_exchanges

    docs = QuestionSession(machine.folder, "docs")
    refused = machine.write("refused", "")
    night.plan("tax", f"{JOIN}; {GATE}; sot-tui send @docs hi 2>~/refused")
    night.wait_for(tax="working")
    until(is_ended_after_another_message, night.describe)
    machine.write("go", "")
    until(lambda: "your exchange was ended" in refused.read_text(), refused.read_text)


def test_service_that_never_had_a_dashboard_takes_a_message_for_the_user(machine, comm_home):
    machine.start()
    docs = QuestionSession(machine.folder, "docs")
    assert "filed -> @operator-box" in docs.run("send", "@operator", "The table is dropped").stdout
    machine.stop()
    registry = json.loads((comm_home / "registry.json").read_text())
    registry["agents"]["operator-box"]["last_seen"] = format_timestamp(time.time() - 700)
    (comm_home / "registry.json").write_text(json.dumps(registry))
    assert "nobody is there" in docs.run("send", "@operator", "Hello?").stderr
    machine.start()
    until(lambda: machine.ask("tui.person")["live"])
