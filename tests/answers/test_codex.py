"""Codex' servers: a row's own ends with it, and the shared one passes on nobody's identity."""

import os
import signal
import subprocess
import sys
import time
from uuid import uuid4

import pytest

from sot_tui.agents.doors import own_server
from sot_tui.base import processes
from tests.answers.scripted_claude import wait_for_file_text
from tests.protocol.e2e.test_verbs_process import beneath
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.support.programs import build_shebang

pytestmark = pytest.mark.e2e

CODEX = """
import os, signal, socket, sys
if sys.argv[1] != "app-server":
    print(*sys.argv[1:], flush=True)
    input()
elif os.environ["SERVES"]:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    with open("pid", "w") as file:
        print(os.getpid(), file=file)
    if os.environ["SERVES"] == "late":
        os.kill(os.getpid(), signal.SIGSTOP)
    server = socket.create_server(sys.argv[3].removeprefix("unix://"), family=socket.AF_UNIX)
    signal.pause()
"""


@pytest.mark.parametrize("serves", ["yes", ""])
def test_private_server_ends_with_its_terminal_and_is_not_used_if_it_fails_to_start(machine, monkeypatch, serves):
    monkeypatch.setenv("SERVES", serves)
    program = machine.write("codex", f"{build_shebang()}{CODEX}")
    path = f"{machine.folder}/door.sock"
    program.chmod(0o700)
    command = [*own_server.build_private_server_argv_prefix("codex", path), program, "resume"]
    with subprocess.Popen(command, cwd=machine.home, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as one:
        said = one.stdout.readline()
        one.kill()
    assert said == (f"--remote unix://{path} -C {machine.home} resume\n" if serves else "--no-daemon resume\n")
    if serves:
        until(lambda: not processes.read_arguments_or_process_name(int(wait_for_file_text(machine.home / "pid"))))


def test_private_server_that_is_held_up_is_waited_for(machine, monkeypatch):
    monkeypatch.setenv("SERVES", "late")
    program = machine.write("codex", f"{build_shebang()}{CODEX}")
    program.chmod(0o700)
    start = f"import sys, {own_server.__name__} as server; server.START_SECS = 1; server.main(*sys.argv[1:])"
    command = [sys.executable, "-c", start, "codex", f"{machine.folder}/door.sock", program]
    with subprocess.Popen(command, cwd=machine.home, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as one:
        server = int(wait_for_file_text(machine.home / "pid"))
        until(lambda: processes.is_stopped_by_signal(server))
        time.sleep(2)  # longer than it may rest
        os.kill(server, signal.SIGCONT)
        said = one.stdout.readline()
        one.kill()
    assert said.startswith("--remote ")


def test_threads_on_the_shared_server_have_their_own_identity_and_not_that_of_its_starter(machine):
    starter = {"SOT_WORKSPACE_ID": "ws-other-1", "SOT_COMM_SELF_FILE": f"{machine.home}/self", "SOT_COMM_NAME": "other"}

    def run(thread, *words):
        command = beneath("codex", "--managed-daemon", [COMMAND, *words])
        subprocess.run(command, cwd=machine.project, env=os.environ | starter | {"CODEX_THREAD_ID": thread}, check=True)

    first = str(uuid4())
    second = str(uuid4())
    run(first, "join")
    run(second, "join", "--name", "second")
    run(first, "status", "waiting", "for the build")
    assert [machine.entry(name).get("summary") or "" for name in ("Api-box", "second")] == ["for the build", ""]
    assert not machine.entry().get("workspace_id")
    assert not (machine.home / "self").exists()
