"""While the daemon or an agent is paused, nothing false is said, nothing happens twice, and all goes on afterwards."""

import json
import os
import signal
import subprocess
import time
from contextlib import contextmanager

import pytest

from sot_tui.base import processes
from sot_tui.engine.planned import recovery
from sot_tui.engine.planned.trials import agents as trials
from sot_tui.engine.prompts import worker
from tests.planned.night import find_trial_warning, git
from tests.planned.short_waits import NO_PLUGIN
from tests.support.e2e.terminal import Terminal
from tests.support.forking import preloaded
from tests.support.polling import until
from tests.support.sweeps import sweep

pytestmark = [pytest.mark.e2e, pytest.mark.slow, NO_PLUGIN]

WAITING = "Waiting for the background service"
TOP_BAR_WAITING = "waiting for the service"
both_lengths = pytest.mark.parametrize("secs", [4, pytest.param(20, marks=pytest.mark.stress)])


@contextmanager
def paused(pid, secs=0):
    """Suspend a process for the block, and for at least `secs`. Here the time that passes is what is tested."""
    os.kill(pid, signal.SIGSTOP)
    until(lambda: processes.is_stopped_by_signal(pid))
    end = time.monotonic() + secs
    try:
        yield
        time.sleep(max(0, end - time.monotonic()))
    finally:
        os.kill(pid, signal.SIGCONT)


@pytest.fixture(autouse=True)
def in_project(night, monkeypatch):
    night.drop_setup()
    monkeypatch.chdir(night.project)


@pytest.fixture
def open_terminal(night):
    opened = []

    def open_one(*args, size=(100, 30)):
        program = " ".join(("-m sot_tui", *args))
        opened.append(Terminal(night.machine.folder, *size, program, name=f"pause{len(opened)}", fork=True))
        return opened[-1]

    yield open_one
    for terminal in opened:
        terminal.close()


def show_plan(night, window):
    trusted = {"hasSeenAutoDefaultNudge": True, "projects": {str(night.project): {"hasTrustDialogAccepted": True}}}
    night.machine.write(".claude.json", json.dumps(trusted))
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.send("\x1b[200~- touch one\r- touch two\x1b[201~")
    window.wait_for_text("a plan first")
    window.press("C-s")
    window.wait_for_text("Plan 2 tasks in shop?")


@both_lengths
def test_dashboard_that_opens_meanwhile_waits_and_never_calls_a_failed_task_finished(night, open_terminal, secs):
    night.plan("tax", "echo /a/long/path/tests/tax.js >broken")
    night.wait_for(tax="failed")
    with paused(night.machine.daemon.pid, secs):
        window = open_terminal(size=(80, 24))
        observer = open_terminal("--readonly", size=(80, 24))
        window.wait_for_text(WAITING)
        observer.wait_for_text("does not list its agents")
        for shown in (window.text(), observer.text()):
            assert not any(claim in shown.lower() for claim in ("finished", "to review", "nobody needs you")), shown
    for terminal in (window, observer):
        terminal.wait_for_text("✗ echo")
        terminal.wait_for_text("FAILED …/tests/tax.js")
        terminal.wait_for_text_gone("background service")
    assert "Read-only" not in window.text()
    window.press("M")
    window.wait_for_text("Its last check failed")


@both_lengths
def test_plan_that_is_confirmed_twice_meanwhile_is_stored_once(night, open_dashboard, secs):
    window = open_dashboard(100, 30)
    show_plan(night, window)
    with paused(night.machine.daemon.pid):
        window.wait_for_text(TOP_BAR_WAITING)
        window.press("y")
        time.sleep(secs)
        window.press("y")
    until(lambda: [*night.states().values()] == ["passed"] * 2, window.text)
    window.wait_for_text_gone(TOP_BAR_WAITING)
    assert sorted(night.heard()) == ["touch one", "touch two"]


def test_keys_that_are_pressed_during_a_wait_accept_nothing(night, open_dashboard):
    night.plan("tax", "touch tax")
    night.plan("vat", "touch vat")
    night.wait_for(tax="passed", vat="passed")
    window = open_dashboard(100, 30)
    window.wait_for_text("2 to review")
    with paused(night.machine.daemon.pid):
        window.press("f", "a", "a")
        window.wait_for_text(TOP_BAR_WAITING)
    window.wait_for_text("Keys pressed during the wait")
    window.wait_for_text("1 of 2")
    assert [night.lines()[name]["phase"] for name in ("shop/tax", "shop/vat")] == ["to_review"] * 2


def test_escape_cancels_a_plan_that_waits_and_the_dashboard_can_be_left(night, open_dashboard):
    window = open_dashboard(100, 30)
    show_plan(night, window)
    with paused(night.machine.daemon.pid):
        window.press("y")  # the dashboard has not noticed the pause yet
        window.wait_for_text("service · Esc cancels")
        window.press("Escape")
        window.wait_for_text("nothing was planned")
        window.press("Escape")
        window.wait_for_text_gone("Plan 2 tasks")
        window.wait_for_text("touch two")
    window.wait_for_text_gone(TOP_BAR_WAITING)
    night.plan("vat", "touch vat")
    night.wait_for(vat="passed")
    assert list(night.states()) == ["vat"]
    pid = window.dashboard_pid()
    with paused(night.machine.daemon.pid):
        window.wait_for_text(TOP_BAR_WAITING)
        os.kill(pid, signal.SIGTERM)
        window.wait_for_process_exit(pid)


@both_lengths
def test_commands_say_what_they_wait_for_and_go_on(night, secs):
    def start(*args):
        command = [night.machine.commands / "sot-tui", *args]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return preloaded.popen(command, cwd=night.project, text=True, **pipes)

    night.plan("tax", "touch tax")
    night.wait_for(tax="passed")
    tasks = night.machine.write("tasks.md", "- touch one\n- touch two\n")
    with paused(night.machine.daemon.pid, secs):
        commands = [start("spawn", "--tasks", str(tasks)), start("merge", "@shop/tax", "--commit", "--yes")]
        notices = [command.stderr.readline() for command in commands]
    outputs = [command.communicate() for command in commands]
    assert all(WAITING in notice for notice in notices), notices
    assert [command.returncode for command in commands] == [0, 0], outputs
    until(lambda: [*night.states().values()] == ["passed"] * 2, night.describe)
    assert sorted(night.heard()) == ["touch one", "touch tax", "touch two"]
    assert "tax" in git(night.project, "ls-tree", "--name-only", "main").split()


def make_agent_pause(night, before):
    """Have the agent suspend itself before its start or its turn. Return a function that waits for its pid."""
    night.use_script_with_conversation()
    script = night.machine.home / ".local/bin/claude"
    pid_file = night.machine.write("paused", "")
    pause = f"Path({str(pid_file)!r}).write_text(str(os.getpid())); os.kill(os.getpid(), signal.SIGSTOP); "
    if before == "start":
        text = script.read_text().replace("tty.setraw(0)", f"{pause}tty.setraw(0)")
    else:  # it has emptied its input box
        text = script.read_text().replace("self.take_turn(text)", f"self.show(); {pause}self.take_turn(text)")
    script.write_text(text)
    return lambda: until(lambda: pid_file.read_text() and int(pid_file.read_text()), night.preview)


@both_lengths
@sweep(before=["start", "turn"], in_gate=[("start",)])
@pytest.mark.shorten(trials, SETTLE_SECS=1, FIRST_TURN_SECS=1)
@pytest.mark.shorten(worker, STUCK_SECS=6)
def test_trial_of_a_paused_agent_passes(night, before, secs):
    find_paused_agent = make_agent_pause(night, before)
    night.preview(try_agent="claude")
    with paused(find_paused_agent(), secs + 4):
        pass
    assert find_trial_warning(night.try_plan()) is None
    assert len(night.heard()) == 1


@both_lengths
@sweep(before=["start", "turn"], in_gate=[("turn",)])
@pytest.mark.shorten(recovery, SETTLE_SECS=1)
@pytest.mark.shorten(worker, STUCK_SECS=6)
def test_task_of_a_paused_agent_does_not_need_the_user_and_is_done_once(night, before, secs):
    find_paused_agent = make_agent_pause(night, before)
    night.plan("tax", "touch tax")
    phases = set()
    with paused(find_paused_agent()):
        end = time.monotonic() + secs + 6
        while time.monotonic() < end:
            phases.add(night.lines()["shop/tax"]["phase"])
            time.sleep(0.2)
    night.wait_for(tax="passed")
    assert (phases, night.heard()) == ({"working"}, ["touch tax"])
    night.machine.run("merge", "--passed", "--yes", cwd=night.project)
    assert (night.project / "tax").exists()
