"""Only the commands that a task has left are ended, with real processes."""

import os
import subprocess
from contextlib import ExitStack

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.planned import leftovers

pytestmark = [pytest.mark.guard, pytest.mark.shorten(leftovers, SIGNAL_WAIT_SECS=0.5)]


def test_commands_are_ended_unless_they_may_serve_someone_else(comm_home, tmp_path):
    def start(name, *args, folder=tmp_path, **variables):
        environ = os.environ | {"SOT_WORKSPACE_ID": "tax"} | variables
        command = ["bash", "-c", 'exec -a "$0" bash -c "trap \'\' TERM; echo; read" "$@"', name, *args]
        process = subprocess.Popen(command, cwd=folder, env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        processes.enter_context(process).stdout.readline()
        return process

    with ExitStack() as processes:
        left = start("vite")
        spared = [
            start("editor", SOT_WORKSPACE_ID=""),
            start("other-task", SOT_WORKSPACE_ID="vat"),
            start("daemon", folder="/"),
            start("database", SOT_SETUP="1"),
            start("tmux: server"),
            start("codex", "app-server"),
        ]
        (ended,) = leftovers.end_detached_commands(CommHome(str(comm_home)), "tax", str(tmp_path))
        assert ended.startswith("vite ")
        assert left.wait() < 0
        assert [process.args for process in spared if process.poll() is not None] == []


def test_description_counts_repeats_and_stays_short():
    commands = ["sleep 600"] * 3 + ["a", "b", "c", "d"]
    assert leftovers.describe_commands(commands) == "sleep 600 (3 times), a, b and 2 more"
