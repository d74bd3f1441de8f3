"""A real shell has its own terminal modes again after a job that has left others behind."""

import os
import signal

import pytest

from tests.support.polling import until
from tests.support.programs import require_program

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("forked_subprocesses")]

SHELLS = {"bash": ("--norc",), "zsh": ("-f",), "fish": ("--no-config",), "dash": ()}
JOB = r"""
echo $$ > pid
printf '\033[?1049h\033[?1003h\033[?1006h\033[?1004h\033[?25l\033[?7l\033[4h\033[5 q\033[2;5rdrawn'
read line
sleep 0.2
printf ' for long'
read line
printf 'last frame\033[?1049l'
"""
MOUSE = 1003
FOCUS = 1004


def read_modes(terminal):
    snapshot = terminal.ask("snapshot", since=-1)
    return {key: snapshot[key] for key in ("modes", "alternate", "shape")}


def run(terminal, command, word):
    terminal.type(f"{command}; echo {word}-$ENDED\r")
    terminal.wait_for_text(f"{word}-ended")


def start_shell(row, shell):
    environ = {"PATH": os.environ["PATH"], "HOME": str(row.root), "TERM": "xterm-256color", "ENDED": "ended"}
    terminal = row.start_and_connect(require_program(shell), *SHELLS[shell], environ=environ)
    run(terminal, "true", "start")
    return terminal


def start_job(row, terminal):
    (row.root / "job.sh").write_text(JOB)
    terminal.type("sh job.sh\r")
    terminal.wait_for_text("drawn")
    terminal.type("\r")
    terminal.wait_for_text("for long")
    assert MOUSE in read_modes(terminal)["modes"]
    return int((row.root / "pid").read_text())


def assert_job_left_nothing(terminal):
    assert "drawn" not in terminal.wait_for_text("start-ended")
    modes = read_modes(terminal)
    assert not {MOUSE, 1006, -4} & set(modes["modes"])
    assert {7, 25} <= set(modes["modes"])
    assert modes["shape"] != 5


@pytest.mark.parametrize("shell", SHELLS)
def test_killed_job_leaves_no_modes_behind(row, shell):
    terminal = start_shell(row, shell)
    os.kill(start_job(row, terminal), signal.SIGKILL)
    assert_job_left_nothing(terminal)
    run(terminal, "seq 10", "scroll")
    assert "start-ended" in terminal.text(), "the scroll region is still the job's"


def test_nested_shell_keeps_the_modes_that_it_has_set_itself(row):
    terminal = start_shell(row, "dash")
    terminal.type("bash --norc\r")
    run(terminal, r"printf '\033[?1000h\033[?1004h\033[3 q'", "own")
    until(lambda: 2004 in read_modes(terminal)["modes"])
    own = read_modes(terminal)
    os.kill(start_job(row, terminal), signal.SIGKILL)
    until(lambda: read_modes(terminal) == own, lambda: read_modes(terminal))
    assert {1000, FOCUS} <= set(own["modes"])


def test_stopped_job_has_its_screen_and_modes_again_when_it_continues(row):
    terminal = start_shell(row, "bash")
    job = start_job(row, terminal)
    own = read_modes(terminal)
    os.kill(job, signal.SIGSTOP)
    assert_job_left_nothing(terminal)
    run(terminal, "sleep 0.5", "other")
    terminal.type("fg\r")
    terminal.wait_for_text("drawn")
    assert read_modes(terminal) == own


def test_last_frame_of_a_job_that_exits_stays_off_the_main_screen(row):
    terminal = start_shell(row, "bash")
    job = start_job(row, terminal)
    terminal.type("\r")
    until(lambda: not os.path.exists(f"/proc/{job}"))
    run(terminal, "true", "after")
    assert_job_left_nothing(terminal)
    assert "last frame" not in terminal.text()
