"""The queue of an agent whose prompts are typed, and which is played by a script in a real terminal."""

import os
import signal

import pytest

from sot_tui.base import processes
from tests.planned.short_waits import NO_PLUGIN
from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, NO_PLUGIN]

AGENT = r"""#!/bin/bash
[ -e ~/decline ] && rm ~/decline && sleep 2 && exit 1
printf '\e[?1049h'  # so that a resize cuts its rules, and does not wrap them
show() {
  rule=$(printf '─%.0s' $(seq "$(tput cols)"))
  printf '\e[2J\e[H%s\n\n%s\e[2;1H\e]7501;app=claude-code:state=%s\a' "$rule" "$rule" "$1"
}
show idle
while read -erp $'❯\u00a0' line; do
  echo "$line" >> ~/heard
  if [ "$line" = work ]; then show working; else show idle; fi
done
"""


@pytest.fixture
def heard(machine):
    machine.write(".local/bin/claude", AGENT).chmod(0o755)
    file = machine.write("heard", "")
    return lambda: file.read_text().splitlines()


def test_turn_cut_off_by_a_kill_is_continued_and_the_queue_goes_on_though_no_work_was_reported(machine, heard):
    row = machine.start_row("claude")
    for text in ("work", "next"):
        assert machine.run_engine_command("send_prompt", to=f"row:{row.id}", text=text)["good"]
    row.wait_for_state("working", queue={"count": 1, "paused": None})
    for pid in machine.pids():
        if (
            processes.read_selected_env_vars(pid, ["SOT_WORKSPACE_ID"])
            and "bash" in processes.read_arguments_or_process_name(pid)[0]
        ):
            os.kill(pid, signal.SIGKILL)
    row.wait_for_state("ended", "in the middle of a turn")
    assert machine.run_engine_command("resume_row", row=row.id)["good"]
    row.wait_for_state("interrupted", needs_you="interrupted")
    assert heard() == ["work"]
    assert machine.run_engine_command("continue_limited")["good"]
    until(lambda: heard() == ["work", "continue", "next"], row.text)


def test_first_task_is_delivered_when_an_agent_that_ended_at_its_start_is_run_again(machine, heard):
    machine.write("decline", "")
    machine.start()
    row = machine.run_engine_command(
        "create_row", label="", root=str(machine.project), agent="claude", task="the task"
    )["row"]
    until(lambda: machine.run_engine_command("resume_row", row=row)["good"])
    until(lambda: heard() == ["the task"])


@pytest.mark.parametrize(
    ("output", "has_crashed"),
    [("Claude Code didn't start because this folder isn't trusted.", False), ("Out of memory", True)],
)
def test_exit_at_the_start_is_a_crash_unless_trust_was_declined_and_the_task_says_why_it_waits(
    machine, open_dashboard, output, has_crashed
):
    machine.write(".local/bin/claude", f'#!/bin/sh\nread answer; echo "{output}"; exit 1').chmod(0o755)
    machine.start()
    created = machine.run_engine_command("create_row", label="", root=str(machine.project), agent="claude", task="it")
    row = AgentInRow(machine, created["row"])
    until(lambda: (row.line() or {}).get("queue"), row.line)
    row.type("\r")
    until(lambda: "exited with 1" in str(row.line()), row.line)
    assert ("crashed" in str(row.line())) == has_crashed
    open_dashboard(120, 40).wait_for_text("Waiting: it is not running")
