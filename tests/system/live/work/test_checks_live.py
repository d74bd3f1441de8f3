"""Checks and tries with real Claude Code and Codex, a killed service and a reboot."""

import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.checks.workshop import request_tries, wait_for_check
from tests.support.polling import until
from tests.system.live.prompted_agent import PromptedAgent

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]


def make_first_commit(machine):
    identity = ("-c", "user.name=Ann", "-c", "user.email=ann@example.com")
    subprocess.run(["git", *identity, "commit", "-qm", "Start", "--allow-empty"], cwd=machine.project, check=True)


def reboot(machine):
    machine.daemon.kill()
    machine.daemon.wait()
    machine.daemon = None
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in machine.pids():
            with suppress(ProcessLookupError):
                os.kill(pid, number)
    machine.start()


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_failure_goes_back_once_across_a_reboot_and_a_killed_service(machine, set_up, agent, tmp_path):
    make_first_commit(machine)
    gate = tmp_path / "gate"
    work = machine.project / "work"
    check = f"until [ -e {gate} ]; do sleep 0.05; done; ! grep -s FAILED work"
    question.save_answer(str(machine.project), ProjectRecipe(check=check))
    request_tries(machine.project, 3)
    one = PromptedAgent(machine, set_up, agent, "row")
    key = f"row:{one.terminal.id}"
    work.write_text("FAILED test_tax\n")
    wait_for_check(key, "after_turn", max_tries=3)

    one.prompt("round the tax")
    wait_for_check(key, "checking")
    reboot(machine)
    one.api.replies_allowed.clear()
    gate.touch()
    until(lambda: one.texts()[1:], one.describe)
    one.kill_engine()
    work.write_text("mended\n")
    one.api.replies_allowed.set()

    passed = wait_for_check(key, "passed", attempt=2)
    assert "check passed" in machine.run("wait", f"@{one.name}", "--check")
    until(lambda: agent != "claude" or wait_for_check(key, "passed").cost)  # its status line reports it a moment later
    reboot(machine)
    until(lambda: (line := one.line()) and line["check"] and line["check"]["commit"] == passed.commit, one.describe)
    until(lambda: bool(wait_for_check(key, "passed").cost) == (agent == "claude"))
    assert ["> FAILED test_tax" in text for text in one.texts()] == [False, True]


def test_turn_in_another_terminal_is_pushed_with_its_check_and_not_by_its_hook(machine, topic, session):
    make_first_commit(machine)
    question.save_answer(str(machine.project), ProjectRecipe(check="! cat work"), check_turns=True)
    agent = session("claude")
    (machine.project / "work").write_text("FAILED test_tax\n")
    agent.submit_prompt("round the tax")

    log = Path(paths.events_log_path(os.environ))
    until(lambda: topic.bodies and "with its check" in log.read_text(), log.read_text)
    assert topic.bodies == ["Check failed. FAILED test_tax. Hello from the stand-in."]
