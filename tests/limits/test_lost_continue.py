"""An agent that is to be continued, and is still stopped, has a "continue" queued unless the user removed it."""

import json
import time
from uuid import uuid4

import pytest

from sot_tui.agents import claude
from sot_tui.base import processes
from sot_tui.base.clock import format_timestamp
from sot_tui.engine.prompts import queues, worker
from tests.limits.test_auto_continue import meet_limit
from tests.limits.test_limited_rows import logged, start
from tests.prompts.test_queue import restart
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine"]
pytestmark = [pytest.mark.e2e, pytest.mark.shorten(worker, TICK_SECS=0.5)]


def write_log_of_limit(machine, failed_at):
    pid = next(pid for pid in machine.pids() if "bash" in processes.read_arguments_or_process_name(pid)[0])
    conversation = str(uuid4())
    failure = {
        "type": "assistant",
        "timestamp": format_timestamp(failed_at),
        "isApiErrorMessage": True,
        "message": {"content": "You've hit your limit"},
        "quotaLimits": {"resetsAt": int(failed_at) + 7200},
    }
    machine.write(f".claude/projects/p/{conversation}.jsonl", json.dumps(failure) + "\n")
    session = {"sessionId": conversation, "cwd": str(machine.folder / "p0")}
    machine.write(f".claude/sessions/{pid}.json", session | {"status": "waiting", "waitingFor": claude.TABLE.vague})


@pytest.mark.parametrize("by_key", [False, True])
def test_continue_outlasts_the_work_that_claude_reports_while_it_opens_the_limits_dialog(machine, by_key):
    """In a first turn, this can come before its log exists. The log then dates the limit before the "continue"."""
    machine.write("../config/sot/tui.toml", "" if by_key else "auto_continue = true")
    (one,) = start(machine, 1)
    failed_at = time.time()
    meet_limit(one)
    if by_key:
        assert machine.run_engine_command("continue_limited", at_reset=True)["good"]
    one.wait_for_state("limited", "then continues")
    one.type("working\r")
    one.wait_for_state("working", queue={"count": 0, "paused": None})
    restart(machine)
    one.wait_for_state("working")
    write_log_of_limit(machine, failed_at)
    until(lambda: "limit" in machine.ask("tui.state")["json"].partition("hit your")[2])
    one.type(f"blocked {claude.TABLE.vague}\r")
    one.wait_for_state("limited", "then continues", queue={"count": 1, "paused": None})


@pytest.mark.shorten(queues, MAX_PROMPTS=1)
def test_continue_that_was_refused_is_reported_once_and_queued_later(machine):
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    (one,) = start(machine, 1)
    one.type("working\r")
    one.wait_for_state("working")
    queued = machine.run_engine_command("send_prompt", to=f"row:{one.id}", text="later")
    meet_limit(one)
    until(lambda: logged(machine, "is not continued: the queue is full"))
    assert machine.run_engine_command("remove_prompt", id=queued["id"])["good"]
    one.wait_for_state("limited", "then continues")
    assert logged(machine, "is not continued") == 1
