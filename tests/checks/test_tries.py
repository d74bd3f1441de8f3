"""Failed checks that go back to an agent, which a script plays in a real terminal."""

import pytest

from tests.checks.workshop import request_tries, wait_for_check
from tests.merges.queue_driver import restart_after_kill
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until
from tests.support.programs import build_shebang

pytestmark = NO_PLUGIN

AGENT = r"""
import json, os, pathlib, signal, subprocess, tty
home, text = pathlib.Path.home(), ""
def show(state=""):
    rule = "─" * os.get_terminal_size().columns
    line = f"[Pasted text #1 +{text.count(chr(10))} lines]" if "\n" in text else text
    report = state and f"\033]7501;app=claude-code:state={state}\a"
    os.write(1, f"\033[?2004h\033[2J\033[H{rule}\033[3;1H{rule}\033[2;1H❯\u00a0{line}{report}".encode())
tty.setraw(0)
signal.signal(signal.SIGWINCH, lambda *_: show())
show("idle")
while keys := os.read(0, 65536).decode():
    if keys != "\r":
        text += keys.replace("\033[200~", "").replace("\033[201~", "").replace("\r", "\n")
        show()
        continue
    with open(home / "heard", "a") as heard:
        print(json.dumps(text), file=heard)
    text = ""
    show("working")
    subprocess.run(["sh", home / f"turn{len((home / 'heard').read_text().splitlines())}"])
    show("done")
"""


@pytest.fixture
def heard(machine):
    machine.write(".local/bin/claude", f"{build_shebang()}{AGENT}").chmod(0o755)
    file = machine.write("heard", "")
    return lambda: file.read_text().splitlines()


def start_task(shop, machine, count, *turns):
    """Start an agent that runs one of these shell commands in each turn, and return its id."""
    shop.choose(check_turns=False)
    for number, command in enumerate(turns, 1):
        machine.write(f"turn{number}", command)
    request_tries(shop.project.tree("a"), count)
    tree = shop.add("a", {})
    machine.start()
    created = machine.run_engine_command("create_row", label="", root=str(tree), agent="claude", task="the task")
    assert created["good"], created
    return f"row:{created['row']}"


def test_failure_goes_back_to_the_agent_and_the_tries_end_at_a_pass(shop, machine, heard):
    agent = start_task(shop, machine, 5, "echo one >broken", "mv broken mended")
    wait_for_check(agent, "passed", attempt=2, will_retry=False, has_tries_left=False)
    assert ["> FAILED" in prompt for prompt in heard()] == [False, True]


def test_killed_service_repeats_no_try_and_the_user_can_stop_the_rest(shop, machine, heard):
    second = "until [ -e ~/go ]; do sleep 0.05; done; echo two >broken"
    agent = start_task(shop, machine, 5, "echo one >broken", second)
    until(lambda: heard()[1:])
    wait_for_check(agent, "after_turn", attempt=2)  # this agent has no log to prove a delivery that a kill cuts off
    restart_after_kill(machine)
    wait_for_check(agent, "after_turn", attempt=2)
    until(lambda: machine.run_engine_command("stop_tries", agent=agent)["good"])
    machine.write("go", "")
    wait_for_check(agent, "failed", summary="FAILED two", will_retry=False)
    assert len(heard()) == 2
