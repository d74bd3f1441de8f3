"""What a planned task runs gives way to the dashboard and to the user's own programs."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.engine.system.priority import find_agents_own_processes
from sot_tui.git import priority
from sot_tui.git.priority import NICENESS
from tests.support.polling import until

pytestmark = pytest.mark.slow


def _describe(pid):
    return " ".join(processes.read_arguments(pid)[:3])


def test_busy_command_of_a_task_is_lowered_with_its_session_and_its_agent_and_the_engine_are_not(night):
    own = os.getpriority(os.PRIO_PROCESS, 0)
    pid_file = night.machine.write("pid", "")
    night.machine.write("build", "echo $$ > ~/pid; until [ -e ~/go ]; do :; done")
    night.plan("build", "setsid -w sh ~/build")
    try:
        until(pid_file.read_text, night.describe)
        pid = int(pid_file.read_text())
        until(lambda: os.getpriority(os.PRIO_PROCESS, pid) >= NICENESS, night.describe)
        session = Path(f"/proc/{pid}/autogroup")
        if session.exists():
            until(lambda: session.read_text().split()[-1] == str(NICENESS), session.read_text)
        agent = next(parent for parent in processes.iter_ancestors(pid) if "claude" in _describe(parent))
        for spared in (agent, night.machine.daemon.pid):
            assert os.getpriority(os.PRIO_PROCESS, spared) == own
    finally:
        night.machine.write("go", "")


def test_agent_keeps_its_priority_while_a_build_runs_in_its_own_session():
    script = "sh -c 'while :; do :; done' & echo $!; while :; do :; done"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, start_new_session=True) as agent:
        try:
            build = int(agent.stdout.readline())
            own = os.getpriority(os.PRIO_PROCESS, agent.pid)
            assert priority.lower_builds([build], [agent.pid], {agent.pid}) == set()
            assert os.getpriority(os.PRIO_PROCESS, build) >= NICENESS
            assert os.getpriority(os.PRIO_PROCESS, agent.pid) == own
            session = Path(f"/proc/{agent.pid}/autogroup")
            assert not session.exists() or session.read_text().split()[-1] == "0"
        finally:
            os.killpg(agent.pid, signal.SIGKILL)


def test_agents_server_and_our_hooks_are_not_taken_for_builds(monkeypatch):
    commands = {
        1: (0, "node /lib/codex.js"),
        2: (1, "/bin/sh -c watchdog"),
        3: (2, "/lib/codex app-server"),
        4: (3, "bash -c make"),
        5: (4, "cc main.c"),
        6: (1, "python /bin/sot-tui hook stop"),
    }

    def iter_ancestors(pid):
        while pid := commands[pid][0]:
            yield pid

    monkeypatch.setattr(processes, "iter_ancestors", iter_ancestors)
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda pid: commands[pid][1].split())
    assert find_agents_own_processes(list(commands), "codex") == {1, 2, 3, 6}
