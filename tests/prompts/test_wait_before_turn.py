"""`wait` is not done between a prompt and its turn. A scripted agent stays at each point until the test lets it go."""

import json
import signal
import subprocess
from uuid import uuid4

import pytest

from tests.planned.short_waits import NO_PLUGIN
from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, NO_PLUGIN]

AGENT = r"""#!/bin/bash
pass() { until rm ~/"$1" 2>/dev/null; do sleep 0.1; done; }
show() {
  rule=$(printf '─%.0s' $(seq "$(tput cols)"))
  printf '\e[2J\e[H%s\n\n%s\e[2;1H\e]7501;app=claude-code:state=%s\a' "$rule" "$rule" "$1"
}
echo $$ > ~/pid
pass start
state=idle
while show $state; read -erp $'❯\u00a0'; do
  show $state; printf '❯\u00a0'
  pass begin
  show working
  pass finish
  state=done
done
"""


@pytest.fixture
def agent(machine):
    machine.write(".local/bin/claude", AGENT).chmod(0o755)
    machine.write("pid", "")
    machine.start()
    machine.run("spawn", "--task", "the task")
    return AgentInRow(machine, machine.entry()["workspace_id"])


def look_once(machine):
    command = [machine.commands / "sot-tui", "wait", "@Api-box", "--timeout", "0", "--json"]
    return json.loads(subprocess.run(command, capture_output=True, check=False).stdout)["outcome"]


def test_wait_is_not_done_while_the_engine_is_too_slow_to_tell_of_the_queued_task(machine, agent):
    session = {"sessionId": str(uuid4()), "cwd": str(machine.project), "status": "idle"}
    pid = until(lambda: (machine.home / "pid").read_text().strip())
    machine.write(f".claude/sessions/{pid}.json", session)
    agent.wait_for_state("idle", queue={"count": 1, "paused": None})
    machine.daemon.send_signal(signal.SIGSTOP)
    try:
        assert look_once(machine) == "timeout"
    finally:
        machine.daemon.send_signal(signal.SIGCONT)


def test_wait_is_not_done_between_a_delivery_and_its_turn(machine, agent):
    def check_next_turn():
        until(lambda: not agent.line()["queue"]["count"], agent.text)
        assert look_once(machine) == "timeout"
        machine.write("begin", "")
        agent.wait_for_state("working")
        machine.write("finish", "")
        assert "done" in machine.run("wait", "@Api-box", "--timeout", "30")

    machine.write("start", "")
    check_next_turn()
    machine.run("prompt", "@Api-box", "the next one")
    check_next_turn()
