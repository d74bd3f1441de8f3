"""Whatever happens to a window, the engine keeps waking agents and answering commands."""

import os
import re
import signal
import subprocess
import termios

import pytest

from sot_tui.base import crash_log, processes
from tests.dashboard.e2e.test_many_windows import DONE, Session, holder
from tests.dashboard.windows.conftest import assert_mail_wakes_agent, blocked, keep_drawing
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.e2e.terminal import Terminal
from tests.support.polling import until
from tests.support.programs import QUOTED_PYTHON
from tests.support.screens.real_engine import put_entries

pytestmark = [pytest.mark.daemon, pytest.mark.e2e]


def open_with(windows, plant, *, fork=True):
    """Open a dashboard in whose process `plant` has run."""
    script = windows.comm.parent / "planted.py"
    script.write_text(f"import sys\nfrom sot_tui import cli\n{plant}\nsys.exit(cli.main([]))\n")
    terminal = Terminal(windows.comm.parent, 160, program=str(script), name="planted", fork=fork)
    windows.terminals.append(terminal)
    return terminal


def test_host_with_a_blocked_terminal_wakes_agents_and_catches_up(windows):
    host = windows.open()
    windows.served_by(0)
    session = Session(windows)
    with blocked(host):
        keep_drawing(host)
        assert_mail_wakes_agent(session)
        put_entries(windows.comm, latecomer=DONE)
        windows.open().wait_for_text("latecomer")
        assert not host.has_text("latecomer")
    host.wait_for_text("latecomer")
    host.press("?")
    host.wait_for_text("Keys in")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
@pytest.mark.parametrize("reason", ["agent", "away"])
def test_blocked_host_exits_on_request_and_leaves_a_daemon(windows, number, reason):
    host = windows.open()
    pid = windows.served_by(0)
    if reason == "agent":
        Session(windows)
    else:
        host.press("A")
        host.wait_for_text("You are away")
    with blocked(host):
        keep_drawing(host)
        os.kill(pid, number)
        windows.served_by(pid)
        assert holder().process_kind == "daemon"
        host.wait_for_process_exit(pid)


def test_host_leaves_a_daemon_if_its_terminal_hangs_up_in_away_mode(windows):
    host = windows.open()
    pid = windows.served_by(0)
    host.press("A")
    host.wait_for_text("You are away")
    host.tmux("kill-server")
    windows.served_by(pid)
    assert holder().process_kind == "daemon"


def test_client_with_a_blocked_terminal_still_takes_over(windows):
    host = windows.open()
    pid = windows.served_by(0)
    session = Session(windows)
    client = windows.open()
    with blocked(client):
        keep_drawing(client)
        host.press("q")
        assert windows.served_by(pid) == client.dashboard_pid()
        assert_mail_wakes_agent(session)


def test_daemon_takes_over_while_a_client_is_stopped_and_the_client_rejoins(windows):
    host = windows.open()
    pid = windows.served_by(0)
    session = Session(windows)
    client = windows.open()
    os.kill(client.dashboard_pid(), signal.SIGSTOP)
    try:
        assert_mail_wakes_agent(session)
        host.press("q")
        windows.served_by(pid)
        assert holder().process_kind == "daemon"
        put_entries(windows.comm, latecomer=DONE)
    finally:
        os.kill(client.dashboard_pid(), signal.SIGCONT)
    client.wait_for_text("latecomer")


@pytest.mark.parametrize("handler", ["time.sleep(0.05)", "pass"], ids=["sleeping", "spinning"])
def test_agents_are_woken_while_a_handler_blocks_the_ui_loop_of_the_host(windows, handler):
    stuck = windows.comm.parent / "stuck"
    plant = f"""
import os, time
from sot_tui.screens.app import SotApp
def action_help(self):
    open({str(stuck)!r}, "w").close()
    while os.path.exists({str(stuck)!r}):
        sum(range(10_000)); {handler}
SotApp.action_help = action_help
"""
    host = open_with(windows, plant)
    windows.served_by(0)
    session = Session(windows)
    host.press("?")
    until(stuck.exists, "the handler blocks")
    try:
        assert_mail_wakes_agent(session)
        put_entries(windows.comm, latecomer=DONE)
    finally:
        stuck.unlink()
    host.wait_for_text("latecomer")


def open_shell(windows):
    """Open a shell with job control; without one, the kernel discards the signals that stop a job."""
    plant = "import os; os.execvpe('bash', ['bash', '--norc'], {**os.environ, 'PS1': 'shell> '})"
    shell = open_with(windows, plant, fork=False)
    shell.wait_for_text("shell>")
    return shell


def test_host_keeps_running_after_job_control_signals(windows):
    shell = open_shell(windows)
    shell.press(f"{QUOTED_PYTHON} -m sot_tui", "Enter")
    pid = windows.served_by(0)
    try:
        for number in (signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU):
            os.kill(pid, number)
        shell.press("C-z", "C-s", "?")
        shell.wait_for_text("Keys in")
        assert_mail_wakes_agent(Session(windows))
    finally:
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("way", ["started with &", "stopped, then bg"])
def test_background_host_keeps_working_leaves_the_shell_alone_and_returns_at_fg(windows, way):
    shell = open_shell(windows)
    shell.press(f"stty tostop; {QUOTED_PYTHON} -m sot_tui {'&' if '&' in way else ''}", "Enter")
    pid = windows.served_by(0)
    try:
        if "bg" in way:
            shell.wait_until_joined()
            os.kill(pid, signal.SIGSTOP)
            shell.wait_for_text("Stopped")
            shell.press("clear; bg", "Enter")
        assert_mail_wakes_agent(Session(windows))
        shell.press("echo $((6 * 7))nd", "Enter")
        shell.wait_for_text("42nd")
        assert not processes.is_stopped_by_signal(pid)
        shell.press("fg", "Enter")
        shell.wait_until_joined()
        shell.press("?")
        shell.wait_for_text("Keys in")
    finally:
        os.kill(pid, signal.SIGKILL)


def test_windows_and_commands_name_a_host_stopped_by_sigstop(windows):
    windows.open()
    pid = windows.served_by(0)
    client = windows.open()
    advice = f"kill -CONT {pid}"
    os.kill(pid, signal.SIGSTOP)
    try:
        done = subprocess.run([COMMAND, "needs"], capture_output=True, text=True, check=False)
        assert (done.returncode, advice in done.stderr) == (1, True), done
        client.wait_for_text(advice)
        late = Terminal(windows.comm.parent, 200, name="late", fork=True)
        windows.terminals.append(late)
        late.wait_for_text(advice)
    finally:
        os.kill(pid, signal.SIGCONT)
    client.wait_for_text_gone(advice)
    late.wait_for_text_gone(advice)
    assert holder().pid == str(pid)


def test_python_warnings_and_logs_of_the_engine_do_not_reach_the_terminal(windows):
    plant = """
import asyncio, logging, threading, warnings
from sot_tui.engine.service import Engine
leave = Engine.__aexit__
async def noisy_exit(self, *error):
    warnings.warn("noise")
    logging.getLogger("watchfiles").error("noise")
    asyncio.get_running_loop().call_soon({}.pop, "noise")
    threading.Thread(target={}.pop, args=["noise"]).start()
    await leave(self, *error)
Engine.__aexit__ = noisy_exit
"""
    host = open_with(windows, plant)
    host.wait_until_joined()
    host.press("q")
    host.wait_for_text("ended with 0")
    assert "noise" not in host.text()
    with open(crash_log.warnings_log_path(os.environ), encoding="utf-8") as file:
        logged = file.read()
    assert all(source in logged for source in ("UserWarning", "watchfiles", "asyncio", "a thread failed"))
    assert "noise" not in logged


CRASHES = {
    "handler": "SotApp.on_ready = fail",
    "worker": "SotApp.on_ready = lambda self: self.run_worker(fail_later())",
    "engine thread": "from sot_tui.engine.service import Engine; Engine.__aenter__ = fail_later",
    "input thread": "import sot_tui.screens.internals.terminal_driver as t; t.TerminalDriver.run_input_thread = fail",
    "start": "SotApp.__init__ = fail",
    "late import": "from sot_tui.screens.dialogs import set_up; set_up.offer_missing_setup = fail",
}


@pytest.mark.parametrize("where", CRASHES)
def test_crashed_dashboard_restores_the_terminal_and_names_a_log_without_secrets(windows, where):
    plant = f"""
from sot_tui.screens.app import SotApp
def fail(*_, **__):
    prompt = "hunter" + "2"
    raise LookupError(prompt)
async def fail_later(*_):
    fail()
{CRASHES[where]}
"""
    terminal = open_with(windows, plant)
    terminal.wait_for_text("ended with 1")
    shown = terminal.tmux("capture-pane", "-p", "-J")
    assert f"LookupError. The traceback is in {crash_log.crash_log_path(os.environ)}" in shown
    with open(crash_log.crash_log_path(os.environ), encoding="utf-8") as file:
        logged = file.read()
    assert re.search(r"planted.py.*in fail\n", logged)
    assert "hunter2" not in logged + shown
    assert terminal.tmux_variable("alternate_on") == "0"
    tty = os.open(terminal.tmux_variable("pane_tty"), os.O_RDONLY | os.O_NOCTTY)
    modes = termios.tcgetattr(tty)
    os.close(tty)
    assert modes[3] & termios.ECHO
