"""Who may answer a request, which engine its hook asks, and that one answer counts."""

import json
import os
import select
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from sot_tui.client import daemon_lock
from sot_tui.comm.home import get_current_comm_home
from tests.answers.scripted_claude import SILENT, ScriptedClaude, ScriptedProcess, answer_socket_path
from tests.protocol.e2e.test_verbs_process import beneath
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.polling import until, until_listening

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(sys.platform != "linux", reason="the door needs /proc")]

DIALOG = """
import os, sys, tty
tty.setcbreak(0)
print("─" * os.get_terminal_size().columns)
print(" Bash command\\n\\n   make clean\\n\\n Do you want to proceed?\\n ❯ 1. Yes\\n   2. No\\n\\n Esc to cancel")
print("\\x1b]7501;state=blocked:kind=permission\\x07", end="", flush=True)
print("\\x1b[2J\\x1b[Hgot", sys.stdin.read(1))
input()
"""
TYPE_ONE = """
import os, sys
from sot_tui.comm.home import get_current_comm_home
from sot_tui.client.local_engine import LocalEngineClient
client = LocalEngineClient(get_current_comm_home(), os.environ)
client.send_request("pty.input", workspace_id=sys.argv[1], data_b64="MQ==")
"""
AS_NOBODY = """
import os, socket, sys
os.chdir(sys.argv[1])
os.setgid(65534); os.setuid(65534)
line = socket.socket(socket.AF_UNIX)
line.connect("door.sock")
try:
    line.sendall(b"{}\\n")
    print(line.recv(1))
except ConnectionError:
    print(b"")
"""


@pytest.fixture
def waiting(machine, claude):
    """Return a hook that waits, and the id of its request."""
    machine.start()
    return claude.ask(), until(machine.answerable_requests)[0]["id"]


def is_taken(machine, name, *numbers, text=""):
    return machine.run_engine_command("answer_need", id=name, numbers=numbers, text=text)["good"]


@contextmanager
def listening(path):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        yield listener


def is_called(listener):
    return bool(select.select([listener], [], [], 0)[0])


@pytest.mark.slow
def test_answer_from_a_process_that_is_not_the_user_is_refused_and_the_request_waits(machine, claude, waiting):
    hook, name = waiting
    own = machine.folder / "config/sot/agents/mine.toml"
    own.parent.mkdir(parents=True)
    own.write_text('name = "Mine"\nprogram = "my-agent"\n')
    answer = [COMMAND, "answer", name, "1"]
    # The answer begins once `setsid` has ended, and `cat` waits for its words.
    orphan = """env -u CLAUDE_PID setsid -f sh -c 'read -r _ <"$0"; exec "$@"' "$0" "$@"; echo >"$0" """
    os.mkfifo(gate := machine.folder / "gate")
    for command, why in (
        (beneath("gemini", "-p", answer), "below Gemini CLI"),
        (beneath("my-agent", "-p", answer), "below Mine"),
        (["env", "CLAUDE_PID=1", *answer], "CLAUDE_PID"),
        (["env", "CODEX_THREAD_ID=1", *answer], "CODEX_THREAD_ID"),
        (["env", "CLAUDE_PID=1", COMMAND, "away"], "CLAUDE_PID"),
    ):
        ran = subprocess.run(command, capture_output=True, text=True, check=False)
        assert (ran.returncode, why in ran.stderr) == (1, True), ran
    assert "below Claude Code" in claude.start(*answer).result()[2]
    assert "left it behind" in claude.start("sh", "-c", f"({orphan}) 2>&1 | cat", gate, *answer).result()[1]
    machine.run("answer", name, "--text", "use make test")
    assert hook.decision() == {"behavior": "deny", "message": "The user refused this. They say: use make test"}


@pytest.mark.as_user
def test_only_the_right_answer_counts_among_forged_invalid_and_second_ones(machine, waiting):
    hook, name = waiting
    for wrong in (("00000000", 1), (name[:4], 1), ("", 1), (name,), (name, 0, 1), (name, 3), (name, 1, 2)):
        assert not is_taken(machine, *wrong), wrong
    assert not is_taken(machine, name, 1, text="both")
    assert [is_taken(machine, name, 2), is_taken(machine, name, 1)] == [True, False]
    assert hook.decision()["behavior"] == "deny"


@pytest.mark.slow
def test_answer_reaches_no_dialog_if_the_terminal_answered_first(machine, claude, waiting):
    hook, name = waiting
    claude.set_status("busy")
    following = claude.ask()
    assert not is_taken(machine, name, 1)
    assert hook.result() == SILENT
    until(machine.answerable_requests)
    assert not is_taken(machine, name, 1)
    os.kill(claude.pid, signal.SIGKILL)
    os.waitpid(claude.pid, 0)
    assert following.result() == SILENT  # no hook outlives its session


@pytest.mark.slow
def test_next_engine_has_a_request_under_the_same_id_after_a_kill(machine, waiting):
    hook, name = waiting
    machine.daemon.kill()
    machine.stop()
    machine.start()
    until(machine.answerable_requests)
    assert is_taken(machine, name, 1)
    assert hook.decision() == {"behavior": "allow"}


@pytest.mark.as_user
def test_request_that_names_another_session_is_not_listed(machine, claude):
    other = ScriptedClaude(machine)
    machine.start_row("none", *other.command)
    other.set_status("waiting")
    hook = claude.ask(session_id=other.id)
    until(lambda: hook.has_finished() or machine.answerable_requests())
    assert machine.answerable_requests() == []
    assert hook.result() == SILENT


@pytest.mark.as_user
def test_hook_asks_its_own_engine_even_if_variables_name_another(machine, claude):
    in_row = ScriptedClaude(machine)
    path = machine.folder / "run/false.sock"
    machine.start_row("none", *in_row.command)
    with listening(path) as false:
        claude.ask(f"SOT_SOCKET={path}")
        in_row.ask(f"SOT_SOCKET={path}", f"XDG_STATE_HOME={path.parent}")
        until(lambda: {need["session"] for need in machine.answerable_requests()} == {claude.id, in_row.id})
        assert not is_called(false)


def test_hook_exits_silently_if_no_engine_runs(claude):
    assert claude.ask().result() == SILENT


@pytest.mark.parametrize(("holds_lock", "sent"), [(False, b""), (True, b"{")])
def test_fake_engine_that_does_not_hold_the_lock_receives_nothing(machine, claude, holds_lock, sent):
    answer_socket_path(machine).parent.mkdir(parents=True)
    home = get_current_comm_home()
    with listening(answer_socket_path(machine)) as false, ExitStack() as lock:
        lock.callback(daemon_lock.release_daemon_lock, home, daemon_lock.try_acquire_daemon_lock(home, os.environ))
        if not holds_lock:
            lock.close()  # the file still names this process
        hook = claude.ask()
        until(lambda: is_called(false))
        with false.accept()[0] as line:
            assert line.recv(1) == sent
            claude.set_status("busy")
            assert hook.result() == SILENT


@pytest.mark.root
def test_connection_from_another_account_is_dropped_even_if_the_socket_modes_allow_it(machine):
    machine.start()
    door = answer_socket_path(machine)
    until_listening(door)
    assert (door.stat().st_mode & 0o777, door.parent.stat().st_mode & 0o777) == (0o600, 0o700)
    door.chmod(0o666)
    door.parent.chmod(0o711)
    assert subprocess.check_output([sys.executable, "-c", AS_NOBODY, door.parent]) == b"b''\n"


@pytest.mark.as_user
def test_dialog_without_a_hook_is_answered_by_keys_from_the_user_but_not_from_an_agent(machine):
    row = machine.start_row("none", sys.executable, str(machine.write("claude", DIALOG)))
    until(lambda: any(need["door"] for need in machine.ask("tui.needs")["needs"]), row.text)
    other = ScriptedProcess(machine, "bash")
    assert machine.run_engine_command(
        "create_row", label="", root=str(machine.home), agent="none", command=other.command
    )["good"]
    assert "only a person" in other.start(sys.executable, "-c", TYPE_ONE, row.id).result()[2]
    (need,) = json.loads(machine.run("needs", "--json"))["needs"]
    assert (need["door"], [one["label"] for one in need["answers"]]) == ("keys", ["Yes", "No"])
    assert "make clean" in need["text"]
    assert (
        "that sot-tui started"
        in other.start("env", "-u", "SOT_WORKSPACE_ID", COMMAND, "answer", need["id"], 1).result()[2]
    )
    assert not is_taken(machine, need["id"], text="words")
    machine.run("answer", need["id"], "2")
    row.wait_for_text("got 2")


@pytest.mark.as_user
def test_zero_refuses_and_any_later_answer_is_too_late(machine, waiting):
    hook, name = waiting
    machine.run("answer", name, "0")
    assert hook.decision() == {"behavior": "deny", "message": "The user refused this.", "interrupt": True}
    late = preloaded.run([COMMAND, "answer", name, "1"], capture_output=True, text=True, check=False)
    assert (late.returncode, "too late" in late.stderr) == (1, True)


@pytest.mark.as_user
def test_yes_to_a_diff_is_refused_once_the_file_has_changed(machine, claude):
    machine.start()
    until_listening(answer_socket_path(machine))
    path = machine.write("rates", "keep\ntax\n")
    claude.set_status("waiting")
    hook = claude.hook("ask", tool_name="Write", tool_input={"file_path": str(path), "content": "keep\n"})
    (shown,) = until(machine.answerable_requests)
    path.write_text("keep\nnew work\n")
    assert not is_taken(machine, shown["id"], 1)
    (current,) = machine.answerable_requests()
    assert (shown["text"][-5:], current["text"][-10:]) == ("\n-tax", "\n-new work")
    assert is_taken(machine, current["id"], 1)
    assert hook.decision() == {"behavior": "allow"}
    until(lambda: "too late" in machine.run_engine_command("answer_need", id=shown["id"], numbers=[1])["sentence"])


@pytest.mark.slow
def test_one_conversation_in_two_processes_has_each_request_once(machine, claude):
    machine.start()
    twin = ScriptedClaude(machine)
    twin.id = claude.id
    row = machine.start_row("none", *twin.command)
    hooks = {None: claude.ask(), row.id: twin.ask()}
    needs = until(
        lambda: len({need["id"] for need in machine.answerable_requests()}) == 2 and machine.answerable_requests()
    )
    assert sorted(need["row"] or "" for need in needs) == ["", row.id]
    for need, number in zip(needs, (1, 2), strict=True):
        assert is_taken(machine, need["id"], number)
        assert hooks[need["row"]].decision()["behavior"] == ("allow" if number == 1 else "deny")


@pytest.mark.parametrize(
    ("event", "fields", "words"),
    [
        ("ask", {"agent_id": "a1", "tool_name": "Bash", "tool_input": {"command": "make lint"}}, "make lint"),
        ("form", {"hook_event_name": "Elicitation", "message": "Which database?"}, "Which database?"),
    ],
)
@pytest.mark.as_user
def test_request_whose_dialog_follows_its_hook_is_listed_without_answers(machine, claude, event, fields, words):
    def listed():
        return [need for need in machine.ask("tui.needs")["needs"] if words in need["text"]]

    machine.start()
    until_listening(answer_socket_path(machine))
    claude.set_status("busy")
    assert claude.hook(event, **fields).result() == SILENT
    claude.set_status("waiting")
    (need,) = until(listed)
    assert (need["answers"], need["door"], need["words"]) == ([], None, None)
    assert not is_taken(machine, need["id"], 1)
    assert not is_taken(machine, need["id"], 0)
    claude.set_status("busy")
    until(lambda: not listed())
