"""A name belongs to one session: real commands, a real daemon, scripted agents."""

import json
import os
import pty
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

from sot_tui.comm import registry_lock
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import start
from tests.answers.scripted_claude import ScriptedClaude
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.fake_session import NOW, FakeSession
from tests.support.fake_system import JumpingClock
from tests.support.machine import machine
from tests.support.sweeps import sweep

__all__ = ["machine"]
pytestmark = pytest.mark.e2e
LINE = b'{"from":"beta-box","to":"alpha-box","repo":"beta","msg":"secret","ts":"2026-01-02T03:04:05Z"}\n'


@pytest.fixture
def box(machine):
    return CliSandbox(machine.folder)


@pytest.fixture
def alpha(box):
    """Return a box whose shell has joined, and has mail."""
    box.join()
    box.write_inbox(LINE)
    return box


def folder(box, name):
    path = box.work.parent / name
    path.mkdir(parents=True)
    return path


def terminal(box, name):
    """Return what runs a command in another folder, with a self file of its own."""
    path = folder(box, name)
    return {"cwd": path, "env": {**box.env, "SOT_COMM_SELF_FILE": str(path / "self.txt")}}


@contextmanager
def lock_held():
    held = registry_lock.acquire_registry_lock(get_current_comm_home(), registry_lock.RegistryLockTimeout.RULED)
    assert isinstance(held, registry_lock.HeldRegistryLock)
    try:
        yield
    finally:
        registry_lock.release_registry_lock(get_current_comm_home(), held)


def test_rows_with_similar_names_each_get_their_own_handle_and_slug(machine, box):
    machine.start()
    box.join()

    def spawn(path):
        process = box.start("spawn", str(path), "--agent", "none")
        assert process.communicate()[1] == b""

    for name in ("a/web", "b/web"):
        spawn(folder(box, name))
    with ThreadPoolExecutor() as pool:
        list(pool.map(spawn, [folder(box, f"my-company-frontend-{end}") for end in ("web", "admin")]))
    rows = {row["slug"]: row for row in machine.ask("workspace.list")["workspaces"]}
    assert len({row["agent_name"] for row in rows.values()}) == 4
    assert (rows["web-b"]["label"], rows["web-b"]["agent_name"]) == ("web", "web-b-box")
    code, _, err = box.run("despawn", "web")
    assert (code, b"/a/web" in err, b"/b/web" in err) == (1, True, True)
    late = {"label": "web", "project_root": str(folder(box, "c/web")), "agent_name": "web-box"}
    assert machine.ask("workspace.create", **late)["code"] == "handle_in_use"
    machine.stop()
    assert b"as @web-d-box " in box.run("join", **terminal(box, "d/web"))[1]


def test_spawn_from_a_plain_shell_works_whether_joined_or_not(machine, box):
    machine.start()
    assert b"Spawned @alpha-box " in box.run("spawn", "--agent", "none")[1]
    assert box.run("despawn", "alpha")[0] == 0
    box.join()
    assert b"Spawned @alpha-work-box " in box.run("spawn", "--agent", "none")[1]


def test_join_with_anothers_handle_says_so_and_the_other_stops_reading(alpha):
    other = terminal(alpha, "other")
    assert f"was held by {alpha.work}".encode() in alpha.run("join", "alpha-box", **other)[2]
    assert alpha.run("poll")[:2] == (1, b"")
    assert alpha.run("leave", **other)[0] == 0
    assert alpha.run("poll")[:2] == (1, b"")
    assert b"as @alpha-work-box " in alpha.run("join")[1]


@pytest.mark.parametrize("third", [b"ro", b"root=\n", b"rXot=/elsewhere/alpha\n", b"\0\0\0"])
def test_damaged_self_file_is_discarded_with_one_line(alpha, third):
    alpha.run("leave")
    other = terminal(alpha, "other/alpha")
    (other["cwd"] / "self.txt").write_bytes(b"alpha-box\nrepo=alpha\n" + third)
    assert alpha.run("poll", **other)[:2] == (1, b"")
    (line,) = alpha.run("context", **other)[2].splitlines()
    assert b"is damaged" in line
    assert b"as @alpha-other-box " in alpha.run("join", **other)[1]


def test_first_project_keeps_its_mail_when_a_terminal_joins_in_another(alpha):
    first = alpha.work
    alpha.work = folder(alpha, "second")
    code, output = alpha.run_on_terminal("join")
    assert (code, b"WARNING" in output) == (0, False)
    assert b"NAME=second-box" in alpha.run("context")[1]
    assert b"secret" in alpha.run("poll", cwd=first)[1]
    assert alpha.run("leave", cwd=first)[0] == 0
    assert b"NAME=\n" in alpha.run("context", cwd=first)[1]
    assert b"NAME=second-box" in alpha.run("context")[1]


def test_join_that_displaces_another_script_names_the_loser_and_gives_a_working_fix(alpha):
    first = alpha.work
    alpha.work = folder(alpha, "second")
    merged = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    *_, warning, line = alpha.start("join", **merged).communicate()[0].decode().splitlines()
    assert "joined as @alpha-box" in warning
    assert alpha.run(*shlex.split(warning.split("`")[1])[1:], cwd=first)[0] == 0
    subprocess.run(["sh", "-ec", f"{line}; sot-tui poll"], cwd=alpha.work, check=True)
    assert b"secret" in alpha.run("poll", cwd=first)[1]


@contextmanager
def agents(machine, *folders):
    with ExitStack() as stack:
        started = [ScriptedClaude(machine) for _ in folders]
        for agent, cwd in zip(started, folders, strict=True):
            stack.callback(stack.enter_context(subprocess.Popen(agent.command, cwd=cwd)).kill)
        yield started


@sweep(
    verb=["join", "session-start"],
    project=["alpha", "second"],
    in_gate=[("session-start", "alpha"), ("join", "second")],
)
def test_two_agents_that_join_each_keep_their_own_address(machine, alpha, verb, project):
    handle = "alpha-term-box" if project == "alpha" else "second-box"
    with agents(machine, alpha.work, alpha.work if project == "alpha" else folder(alpha, project)) as (first, second):
        for agent, expected in ((first, "alpha-box"), (second, handle)) * 2:
            _, output, notes = agent.start(COMMAND, verb).result()
            assert (f"as @{expected} " in output, notes) == (True, "")
        assert second.hook("stop-gently").result() == (0, "", "")
        assert "New sot-comm mail for @alpha-box" in first.hook("stop-gently").result()[1]
        assert second.start(COMMAND, "leave").result()[1] == f"Left sot-comm (@{handle} removed).\n"
        assert second.start(COMMAND, "leave").result()[1] == "Not joined — nothing to do.\n"
        assert "secret" in first.start(COMMAND, "poll").result()[1]


def test_turn_of_an_agent_that_has_not_joined_does_not_show_on_its_neighbour(machine, alpha):
    with agents(machine, alpha.work, alpha.work) as (joined, neighbour):
        joined.start(COMMAND, "join").result()
        neighbour.hook("prompt", prompt="go").result()
        assert "state" not in alpha.read_registry()["agents"]["alpha-box"]
        joined.hook("prompt", prompt="go").result()
        assert alpha.read_registry()["agents"]["alpha-box"]["state"] == "working"


def test_agent_keeps_its_address_when_a_script_joins_in_another_project(machine, alpha):
    with agents(machine, alpha.work) as (agent,):
        agent.start(COMMAND, "join").result()
        assert alpha.run("join", cwd=folder(alpha, "second"))[::2] == (0, b"")
        assert "secret" in agent.start(COMMAND, "poll").result()[1]


def test_two_terminals_in_one_project_each_keep_a_name_along_with_their_children(box):
    with ExitStack() as stack:

        def terminal():
            for descriptor in (pair := pty.openpty()):
                stack.callback(os.close, descriptor)
            script = 'while read -r line; do eval "$line"; done'
            streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": pair[1], "text": True}
            shell = subprocess.Popen(["sh", "-c", script], cwd=box.work, env=box.env, start_new_session=True, **streams)
            return stack.enter_context(shell)

        def name_after(shell, command):
            print(f"{command} >/dev/null; setsid -w sot-tui context | grep ^NAME=", file=shell.stdin, flush=True)
            return shell.stdout.readline().strip().removeprefix("NAME=")

        first = terminal()
        second = terminal()
        assert name_after(first, "sot-tui join") == "alpha-box"
        assert name_after(second, "sot-tui join") == "alpha-term-box"
        assert name_after(second, "sot-tui join --name review") == "review"
        assert name_after(first, "sot-tui join") == "alpha-box"
        assert name_after(second, f"cd {folder(box, 'second')}; sot-tui join") == "second-box"
        assert (name_after(first, ":"), name_after(second, f"cd {box.work}")) == ("alpha-box", "review")


def test_start_joins_after_a_lock_held_for_sixteen_seconds(comm_home):
    session = FakeSession(comm_home.parent).in_row("ws-1").write_registry({})
    lock = comm_home / session.home.registry_lock_path
    lock.mkdir()

    class Clock(JumpingClock):
        def sleep(self, seconds):
            super().sleep(seconds)
            if self.monotonic() > began + 16 and lock.is_dir():
                lock.rmdir()

    home = session.home.replace(clock=Clock(NOW))
    began = home.clock.monotonic()
    joined = start.join_at_start(home, session.who_am_i(), session.environ, str(session.cwd), "startup")
    assert joined.handle.startswith("alpha-")


def test_later_hooks_retry_a_rows_failed_join_until_it_joins_or_leaves(machine):
    agent = ScriptedClaude(machine)
    machine.start_row("none", *agent.command)
    with lock_held():
        assert "ERROR: registry lock" in agent.hook("session-start", "SOT_LOCK_WAIT_SECS=0").result()[1]
    agent.hook("prompt", prompt="go").result()
    assert machine.entry().get("state") == "working"
    assert agent.start(COMMAND, "leave").result()[0] == 0
    with lock_held():
        assert agent.start("env", "SOT_LOCK_WAIT_SECS=0", COMMAND, "join").result()[0] == 1
    assert agent.start(COMMAND, "leave").result()[0] == 0
    agent.hook("prompt", prompt="go").result()
    assert not machine.entry()


def test_mail_holds_a_stop_once_with_an_unreadable_registry_and_is_announced_later(alpha):
    def hook(event):
        return alpha.run("hook", event, body=b'{"session_id":"s"}')[1]

    book = alpha.read_registry()
    (alpha.comm / "registry.json").write_text("{")
    assert b"once the registry can be read" in hook("stop")
    assert hook("stop") == hook("mail") == b""
    (alpha.comm / "registry.json").write_text(json.dumps(book))
    assert b"run comm-poll.sh now" in hook("stop")


def test_leave_with_the_own_handle_is_a_plain_leave(alpha):
    assert alpha.run("leave", "--name", "alpha-box")[1] == b"Left sot-comm (@alpha-box removed).\n"
    assert alpha.run("poll")[:2] == (1, b"")


def test_status_removes_the_keys_of_an_older_client_and_keeps_others(alpha):
    book = alpha.read_registry()
    old = {"sticky": "waiting", "sticky_at": "then", "turn_origin": "user", "colour": "red"}
    book["agents"]["alpha-box"] |= old
    (alpha.comm / "registry.json").write_text(json.dumps(book))
    assert alpha.run("status", "idle")[0] == 0
    assert alpha.read_registry()["agents"]["alpha-box"].keys() & old == {"colour"}


@pytest.mark.guard
def test_namesake_does_not_get_mail_left_by_an_older_join_after_the_comm_home_moves(machine, alpha):
    shutil.rmtree(machine.folder / "state/sot/tui/owners")
    assert alpha.run("leave")[0] == 0
    alpha.env["SOT_COMM_HOME"] = str(alpha.comm.rename(machine.folder / "moved"))
    other = terminal(alpha, "b/alpha")
    assert b"@alpha-b-box" in alpha.run("join", **other)[1]
    assert b"secret" not in alpha.run("poll", **other)[1]


def test_namesake_does_not_get_the_mail_of_a_row_that_never_joined(machine, box):
    machine.write(".local/bin/claude", "#!/bin/sh\necho trust?; exec cat").chmod(0o755)
    row = machine.start_row("claude")
    machine.send_mail()
    assert machine.run_engine_command("end_row", row=row.id, remove=True)["good"]
    assert b"@Api-b-box" in box.run("join", **terminal(box, "b/Api"))[1]
