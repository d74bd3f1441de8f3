"""A daemon that was killed leaves its sockets and lock file behind. No command may notice the difference."""

import os
import re
import shutil
import signal
import subprocess

import pytest

from sot_tui.cli import dispatch
from sot_tui.client import endpoints
from sot_tui.comm.home import get_current_comm_home
from tests.compat.release import run

ARGUMENTS = {
    "send": ["@Work-box hi", "@nobody hi"],
    "prompt": ["@Work-box hi"],
    "list": ["", "--json"],
    "explain": ["@Work-box"],
    "changes": ["@Work-box"],
    "needs": ["", "--json"],
    "ask": ["@operator why"],
    "answer": ["00000000 1"],
    "wait": ["@Work-box --timeout 0"],
    "away": ["", "on"],
    "find": ["words"],
    "status": ["blocked 'which branch?'"],
    "relay": ["send @Work-box hi"],
    "spawn": ["~/src/Work --agent none"],
    "despawn": ["@Work-box"],
    "probe": ["up"],
    "setup": ["--dry-run"],
    "hook": ["stop"],
    "hooks": ["status"],
    "merge": ["@Work-box --dry-run"],
    "worktree-new": ["topic"],
    "worktree-clean": ["--dry-run"],
    "service": ["status"],
    "notify": ["answers"],
    "web": ["--help"],
    "record": ["@Work-box ~/a.cast"],
}
"""Arguments that make a verb do its work; the others are run without any. A new verb is compared from its first day."""
NEED_A_DAEMON = ("prompt @", "answer", "away on", "spawn")
LINES = [
    *(
        f"sot-tui {verb} {words}"
        for verb in sorted(dispatch.SUBCOMMANDS, key="leave".__eq__)
        for words in ARGUMENTS.get(verb, [""])
    ),
    *(f"sotd {words}" for words in ("stop", "stdio-bridge", "moved ~/gone", "restart", "stop")),
]


def results_after(machine, number):
    for folder in (machine.home, *(machine.folder / name for name in ("comm", "state", "run"))):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
    work = machine.write("src/Work/file", "").parent
    subprocess.run(
        "git init -q && git -c user.name=a -c user.email=a@b commit -qm a --allow-empty",
        shell=True,
        cwd=work,
        check=True,
    )
    machine.start()
    assert run("sot-tui join")[0] == run("sot-tui status blocked why")[0] == 0
    machine.daemon.send_signal(number)
    machine.daemon.wait()
    machine.daemon = None
    assert os.path.exists(endpoints.local_socket_path(get_current_comm_home(), os.environ)) == (
        number == signal.SIGKILL
    )
    results = [(line, *run(line, both=True)) for line in LINES]
    return [(line, code, re.sub(r"\b[0-9a-f]{6,}\b|\d+", "N", output)) for line, code, output in results]


@pytest.mark.parametrize("told_the_socket", [False, pytest.param(True, marks=pytest.mark.stress)])
def test_commands_act_the_same_after_a_daemon_kill_as_after_a_stop(machine, monkeypatch, told_the_socket):
    if told_the_socket:  # as in a terminal that the daemon started
        monkeypatch.setenv("SOT_SOCKET", endpoints.local_socket_path(get_current_comm_home(), os.environ))
    stopped, killed = (results_after(machine, number) for number in (signal.SIGTERM, signal.SIGKILL))
    assert [(one, other) for one, other in zip(stopped, killed, strict=True) if one != other] == []
    for line, code, output in killed:
        if line.removeprefix("sot-tui ").startswith(NEED_A_DAEMON):
            assert (code, "sotd run" in output) == (1, True), (line, output)
