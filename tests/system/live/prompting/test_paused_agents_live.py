"""A prompt and a message wait for each real agent while its processes are paused at random."""

import os
import random
import signal
import threading
import time
from contextlib import contextmanager, suppress

import pytest

from sot_tui.base import processes
from sot_tui.wake.prompt import WAKE_LINE
from tests.system.live.agent_setup import CALLS
from tests.system.live.prompting.test_every_agent_live import WAIT_SECS, Day, safe_state

__all__ = ["safe_state"]
pytestmark = [pytest.mark.live, pytest.mark.timeout(1500), pytest.mark.usefixtures("safe_state")]

ROUNDS = 10
DRAFT = "half a thought"
EDITOR = f"""#!/bin/bash
touch ~/opened
until [ -e ~/closed ]; do sleep 0.2; done
printf '{DRAFT}' > "${{@: -1}}"
"""
EDITOR_KEYS = {"qwen": "\x18", "opencode": "\x18e"}
"""The others open their editor with Ctrl+G."""


def signal_agent(machine, number):
    for capsule in machine.pids():
        if processes.is_capsule_command(processes.read_arguments_or_process_name(capsule)):
            for pid in set(processes.list_family(capsule, 64)) - {capsule}:
                with suppress(ProcessLookupError):
                    os.kill(pid, number)


@contextmanager
def random_pauses(machine, chance):
    def pause_a_few_times():
        for _ in range(4):
            time.sleep(chance.choice((0.05, 0.3, 0.6, 1.8, 3)))
            signal_agent(machine, signal.SIGSTOP)
            time.sleep(chance.choice((0.2, 0.5, 1, 4, 6)))
            signal_agent(machine, signal.SIGCONT)

    thread = threading.Thread(target=pause_a_few_times)
    thread.start()
    try:
        yield
    finally:
        thread.join()


def check_and_delete_draft(day):
    day.row.wait_for_text(DRAFT)
    time.sleep(3)
    (line,) = (line for line in day.row.text().splitlines() if DRAFT in line)
    assert line.strip(" >*❯›┃│\u00a0\u200b") == DRAFT, day.describe()
    day.row.type("\x05")
    day.row.type("\x15")


def wait_until_both_arrived(day, prompt):
    def is_mail_announced():
        """The scripted model polls for a typed notice, but not for that of a Stop hook."""
        return not day.row.line()["mail"]["unread"] or "New sot-comm mail" in day.row.text().partition(prompt)[2]

    day.wait(lambda: day.has_heard(prompt) and is_mail_announced())
    day.wait(lambda: day.row.line()["state"] in {"idle", "done"})
    lines = [line for text in day.api.prompts() for line in text.splitlines()]
    # In a request of its own, Qwen Code lists all prompts so far on one line of JSON.
    fused = [line for line in lines if "crate" in line and WAKE_LINE in line and not line.startswith('[{"id":')]
    assert not fused
    assert not day.has_heard(DRAFT)


@pytest.fixture(params=CALLS)
def day(request, machine, set_up, monkeypatch):
    monkeypatch.setattr("tests.support.polling.DEADLINE_SECS", WAIT_SECS)
    monkeypatch.setenv("PATH", str(machine.commands), prepend=":")
    editor = machine.write("editor", EDITOR)
    editor.chmod(0o755)
    monkeypatch.setenv("VISUAL", str(editor))
    monkeypatch.setenv("EDITOR", str(editor))
    day = Day(machine, set_up(request.param), request.param)
    day.first_task()
    day.poll_after_notices()
    return day


def test_no_line_is_fused_and_no_draft_changed_while_the_agent_is_paused_at_random(day):
    for number in range(ROUNDS):
        chance = random.Random(f"{day.agent} {number}")
        prompt = f"count crate {number}"
        has_draft = number % 3 == 2
        gap = chance.uniform(0, 3)
        with random_pauses(day.machine, chance):
            if has_draft:
                time.sleep(gap)
                day.row.type(DRAFT)
            day.machine.send_mail(day.handle)
            time.sleep(gap)
            day.prompt(prompt)
        if has_draft:
            check_and_delete_draft(day)
        wait_until_both_arrived(day, prompt)


def test_draft_from_an_editor_comes_back_unchanged(day):
    for key in EDITOR_KEYS.get(day.agent, "\x07"):
        day.row.type(key)
        time.sleep(0.3)
    day.wait((day.machine.home / "opened").exists)
    day.machine.send_mail(day.handle)
    day.prompt("count crate 1")
    time.sleep(12)
    day.machine.write("closed", "")
    check_and_delete_draft(day)
    wait_until_both_arrived(day, "count crate 1")
