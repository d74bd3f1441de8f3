"""Sessions outside rows, by files like those their agents write and by real processes behind them."""

import fcntl
import json
import os
import re
import socket
import subprocess
import time

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.engine.notify import pushing
from sot_tui.notify import unhooked_needs
from tests.notify import ntfy
from tests.support.polling import until

pytestmark = pytest.mark.e2e
PROCS = SystemProcessInfo()


@pytest.fixture
def process():
    """Return what starts a process of any name."""
    begun = []

    def start(name="sleep", **environ):
        begun.append(subprocess.Popen([name, "300"], executable="sleep", env={**os.environ, **environ}))
        return begun[-1]

    yield start
    for one in begun:
        one.kill()
        one.wait()


def claude(machine, pid, folder=".claude", **more):
    domain = f"linux:{PROCS.machine_id()}:pid:[{PROCS.pid_namespace()}]"
    said = {
        "sessionId": f"s{pid}",
        "cwd": str(machine.project),
        "procStart": PROCS.read_process_start_time(pid),
        "pidDomain": domain,
    }
    machine.write(
        f"{folder}/sessions/{pid}.json", {**said, "status": "busy", "statusUpdatedAt": time.time() * 1e3, **more}
    )


def states(listed):
    return sorted(one["state"] for one in listed["sessions"])


def test_session_that_is_gone_reused_or_from_another_machine_is_not_shown_as_working(machine, process):
    killed = process()
    claude(machine, killed.pid)
    claude(machine, process().pid, procStart="1")
    claude(machine, process().pid, status="waiting", pidDomain="linux:other:pid:[1]", statusUpdatedAt=1000)
    machine.start()
    until(lambda: states(machine.ask("tui.fleet")) == ["elsewhere", "working"])
    killed.kill()
    killed.wait()
    until(lambda: states(machine.ask("tui.fleet")) == ["elsewhere"])
    (line,) = machine.list_json()["sessions"]
    assert (line["since"], line["needs_you"], line["pid"]) == ("1970-01-01T00:00:01Z", None, None)


def test_folders_named_by_a_login_a_running_agent_or_the_settings_are_scanned(machine, process):
    claude(machine, process().pid, ".claude-auth/work")
    claude(machine, process("claude", CLAUDE_CONFIG_DIR=f"{machine.home}/moved").pid, "moved")
    claude(machine, process().pid, "named")
    assert len(states(machine.list_json())) == 2
    machine.write("../config/sot/tui.toml", 'agent_folders = "~/named:~/moved/"')
    assert len(states(machine.list_json())) == 3


def test_joined_session_has_one_line_and_its_dialog_closes_once_its_file_stops_waiting(machine, process):
    pid = process().pid
    claude(machine, process().pid, status="idle")
    claude(machine, pid, status="waiting", waitingFor="permission prompt")
    machine.run("join")
    machine.run("hook", "permission", stdin_text=json.dumps({"session_id": f"s{pid}", "tool_name": "Bash"}))
    machine.start()
    until(lambda: states(machine.ask("tui.fleet")) == ["idle"])
    (line,) = machine.list_json()["agents"]
    assert (line["state"], line["summary"], line["session"]["pid"]) == ("blocked", "Allow Bash?", pid)
    claude(machine, pid, status="idle")
    until(lambda: "dialog" not in machine.entry())


def test_damaged_or_hostile_files_yield_no_claims_and_the_other_sessions_are_listed(machine, process):
    for text in ("", "[" * 100_000, '{"sessionId": 3}'):
        machine.write(f".claude/sessions/{process().pid}.json", text)
    os.mkfifo(machine.home / ".claude/sessions/1.json")
    claude(machine, process().pid, status=["new"], name="\x1b[2J\n@x \ud800" * 9999, statusUpdatedAt=1e300, cwd=None)
    assert states(machine.list_json()) == ["no signal"]
    assert "\x1b" not in machine.run("list")


@pytest.mark.parametrize("picture_bytes", [1, 1 << 21])
def test_codex_files_stand_in_for_a_hung_server_only_while_the_lock_is_held(machine, picture_bytes):
    events = [{"cwd": "/src/api"}, {"type": "task_started"}, {"image": "x" * picture_bytes}]
    log = "".join(json.dumps({"timestamp": format_timestamp(time.time() + 9), "payload": one}) + "\n" for one in events)
    machine.write(".codex/sessions/2026/12/24/rollout-x-t1.jsonl", log + '{"half a li')
    (machine.home / ".codex/app-server-control").mkdir()
    with socket.socket(socket.AF_UNIX) as mute, machine.write(".codex/thread-writer-locks/t1.lock", "").open() as lock:
        mute.bind(f"{machine.home}/.codex/app-server-control/app-server-control.sock")
        mute.listen()
        fcntl.flock(lock, fcntl.LOCK_EX)
        (line,) = machine.list_json()["sessions"]
    assert (line["state"], line["cwd"], line["pid"]) == ("working", "/src/api", os.getpid())
    assert states(machine.list_json()) == []


def finish(machine, pid, words="Limits apply.", ago=0, **more):
    """End a turn of a session, as Claude Code writes it down."""
    message = {"content": [{"type": "text", "text": words}], "stop_reason": "end_turn"}
    record = {"type": "assistant", "message": message, "timestamp": (time.time() - ago) * 1e3}
    project = re.sub("[^A-Za-z0-9]", "-", str(machine.project))
    machine.write(f".claude/projects/{project}/s{pid}.jsonl", json.dumps(record) + "\n")
    claude(machine, pid, **{"status": "idle", **more})


@pytest.mark.shorten(pushing, TICK_SECS=0.2)
@pytest.mark.shorten(unhooked_needs, DIALOG_DELAY_SECS=1)
def test_turn_that_ends_in_another_terminal_is_reported_once_and_is_finished_until_seen(machine, process, monkeypatch):
    command = 'echo "$SOT_STATE $SOT_SUMMARY" >> called'
    machine.write("../config/sot/tui.toml", f"on_done = '{command}'\non_ended = '{command}'")
    called = machine.write("called", "")
    agent = process()
    finish(machine, process().pid, "Long ago.", ago=7200)
    claude(machine, agent.pid)
    with ntfy.serving() as topic:
        monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
        machine.start()
        until(lambda: states(machine.ask("tui.fleet")) == ["idle", "working"])
        finish(machine, agent.pid)
        until(lambda: topic.bodies)
        machine.stop()
        machine.start()
        until(lambda: states(machine.ask("tui.fleet")) == ["done", "idle"])
        assert machine.run_engine_command("clear_done", handle=f"session:claude:s{agent.pid}")["good"]
        assert states(machine.ask("tui.fleet")) == ["idle", "idle"]
        machine.stop()
        assert states(machine.list_json()) == ["idle", "idle"]
        machine.start()
        until(lambda: states(machine.ask("tui.fleet")) == ["idle", "idle"])
        agent.kill()
        agent.wait()
        until(lambda: "ended" in called.read_text())
    assert topic.bodies == ["Limits apply."]
    assert called.read_text() == "done Limits apply.\nended its session has ended\n"


@pytest.mark.shorten(pushing, TICK_SECS=0.2)
@pytest.mark.shorten(unhooked_needs, DIALOG_DELAY_SECS=1)
def test_question_in_a_container_needs_the_user_and_is_pushed_despite_the_hooks(machine, monkeypatch):
    with ntfy.serving() as topic:
        monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
        machine.write(".claude/settings.json", {})
        machine.run("hooks", "install", "--notify")
        claude(machine, 2, status="waiting", waitingFor="permission prompt", pidDomain="linux:other:pid:[1]")
        machine.start()
        until(lambda: topic.bodies == ["permission prompt"])
    assert [line["needs_you"] for line in machine.list_json()["sessions"]] == ["blocked"]


def test_background_session_that_needs_the_user_names_the_attach_command(machine, process):
    claude(machine, process().pid, status="waiting", kind="bg", jobId="e4885ea3")
    machine.start()
    until(lambda: "claude attach e4885ea3" in machine.run("needs"))


def test_turn_that_ends_in_the_focused_tmux_pane_counts_as_seen(machine):
    terminal = machine.start_in_tmux("exec sleep 300")
    terminal.tmux("rename-window", "api")
    terminal.tmux("new-window", "-d", "-n", "web", "exec sleep 300")
    socket_path = terminal.tmux("display", "-p", "#{socket_path}").strip()
    machine.start_in_tmux(f"env -u TMUX tmux -S {socket_path} attach")
    until(lambda: "focused" in terminal.tmux("list-clients", "-F", "#{client_flags}"))
    pids = list(map(int, terminal.tmux("list-panes", "-a", "-F", "#{pane_pid}").split()))
    for pid in pids:
        claude(machine, pid)
    machine.start()
    until(lambda: states(machine.ask("tui.fleet")) == ["working", "working"])
    for pid in pids:
        finish(machine, pid)

    def by_place():
        return {line["place"]: (line["state"], line["summary"]) for line in machine.ask("tui.fleet")["sessions"]}

    expected = {"tmux 0:api": ("idle", "Limits apply."), "tmux 1:web": ("done", "Limits apply.")}
    until(lambda: by_place() == expected, by_place)


def test_list_gives_the_remedy_for_an_agent_without_an_address(machine, process):
    claude(machine, process().pid, status="idle")
    assert "without an address (no messages until they run sot-tui join)" in machine.run("list")
