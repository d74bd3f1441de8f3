"""A daemon moves to a new build by itself. One that does not is replaced by the user's commands, and nothing else."""

import fcntl
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

import sot_tui
from sot_tui.base import about, machine_name, paths, processes
from sot_tui.client import daemon_lock
from sot_tui.comm.home import get_current_comm_home
from tests.answers.questions import ntfy_server
from tests.answers.questions.question_sessions import QuestionSession
from tests.compat.release import archive
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until

SOTD = str(Path(sys.executable).with_name("sotd"))
QUOTED_SOTD = shlex.quote(SOTD)
QUOTED_COMMAND = shlex.quote(COMMAND)
UPGRADED = "Upgraded the background service"
LAST_RELEASE = "f219219"


@pytest.fixture(scope="module")
def install(tmp_path_factory):
    """Return a function that gives the folder of a release, or of today's code built at another time."""

    def folder_of(build):
        folder = tmp_path_factory.getbasetemp() / f"install-{build}"
        if folder.exists():
            return folder
        if isinstance(build, str):
            return archive(build, folder)
        shutil.copytree(sot_tui.__path__[0], folder / "sot_tui")
        stamp(folder, build)
        return folder

    return folder_of


def stamp(folder, build):
    (folder / "sot_tui/COMMIT_TIME").write_text(str(build))
    (folder / "sot_tui/COMMIT").write_text(f"{build:07x}")


def engine():
    return daemon_lock.find_current_lock_holder(get_current_comm_home(), os.environ)


def start(machine, folder, command=f"exec {QUOTED_SOTD} run", **variables):
    """Run a daemon from a folder, through a link that `machine.site.unlink()` takes away like an upgrade."""
    machine.config = machine.folder / "site"
    machine.config.symlink_to(folder)
    environ = os.environ | {"PYTHONPATH": str(machine.config), **variables}
    machine.daemon = subprocess.Popen(["sh", "-c", command], env=environ, cwd=machine.project)
    until(lambda: machine.ask("ping"))


def run(*words, **variables):
    return subprocess.run([COMMAND, *words], env=os.environ | variables, capture_output=True, text=True, check=False)


def test_daemon_moves_to_a_new_build_by_itself(machine, install, claude):
    site = shutil.copytree(install(1), machine.folder / "installed")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(machine.folder / "notify"))
        systemd.settimeout(120)
        variables = {"NOTIFY_SOCKET": systemd.getsockname(), "WATCHDOG_USEC": "500000000"}
        start(machine, site, f"export WATCHDOG_PID=$$; exec {QUOTED_SOTD} run --replace", **variables)
        row = machine.start_row("none", "sh", "-c", "echo pid$$.; exec cat")
        agent = until(lambda: re.search(r"pid\d+\.", row.text()))[0]
        hook = claude.ask()
        until(machine.answerable_requests)

        stamp(site, 2)
        assert [systemd.recv(99), systemd.recv(99)] == [b"READY=1", b"WATCHDOG_USEC=600000000"]
        until(lambda: not machine.ask("ping") or engine().built == "2")
        assert daemon_lock.is_daemon_lock_held(get_current_comm_home(), os.environ)
        in_between = run("needs", "--json", PYTHONPATH=str(site), SOT_WORKSPACE_ID=row.id)
        assert (in_between.returncode, in_between.stderr) == (0, "")
        assert [systemd.recv(99), systemd.recv(99)] == [b"READY=1", b"WATCHDOG_USEC=500000000"]

    assert (engine().pid, engine().built) == (str(machine.daemon.pid), "2")
    assert agent in row.text()
    (request,) = until(machine.answerable_requests)
    assert run("answer", request["id"], "1", PYTHONPATH=str(site)).returncode == 0
    assert hook.decision()["behavior"] == "allow"


def test_command_replaces_a_released_daemon_that_has_lost_its_files(machine, install, claude):
    start(machine, install(LAST_RELEASE), f"exec {QUOTED_SOTD} run --while-rows", ONLY_THE_DAEMON_HAS="\udcff")
    row = machine.start_row("none", "sh", "-c", "echo pid$$.; exec cat")
    agent = until(lambda: re.search(r"pid\d+\.", row.text()))[0]
    hook = claude.ask()
    until(machine.answerable_requests)
    machine.config.unlink()

    assert claude.start(COMMAND, "list").result()[0] == 0
    run("hook", "stop")
    assert "is still running" in run("doctor").stdout
    assert engine().pid == str(machine.daemon.pid)

    listed = run("needs", "--json")
    assert re.fullmatch(f"sot-tui: {UPGRADED}.*\n", listed.stderr)
    (request,) = json.loads(listed.stdout)["needs"]
    assert machine.daemon.wait() == 0
    assert run("answer", request["id"], "1").returncode == 0
    assert hook.decision()["behavior"] == "allow"
    assert agent in row.text()
    new = int(engine().pid)
    assert processes.read_environment(new)["ONLY_THE_DAEMON_HAS"] == "\udcff"
    assert "--while-rows" in processes.read_arguments_or_process_name(new)
    assert processes.read_cwd(new) == str(machine.project)
    assert (
        subprocess.check_output([SOTD, "stop"], text=True) == "Background service stopped. 1 agent is still running\n"
    )


def test_buttons_and_queued_prompts_survive_replacing_the_daemon(machine, install, claude, monkeypatch):
    machine.write(".local/bin/claude", "#!/bin/sh\nexec cat\n").chmod(0o700)
    with ntfy_server.serving() as server:
        monkeypatch.setenv("STEWARD_NTFY_URL", server.url)
        monkeypatch.setenv("STEWARD_NTFY_TOKEN", ntfy_server.TOKEN)
        phone = ntfy_server.Phone(server.url)
        old = str(install(LAST_RELEASE))
        assert run("notify", "answers", "on", PYTHONPATH=old).returncode == 0
        start(machine, old)
        until(lambda: machine.ask("tui.person")["live"])
        row = machine.start_row("claude")
        assert machine.run_engine_command("send_prompt", to=f"row:{row.id}", text="later")["good"]
        with monkeypatch.context() as before_the_upgrade:
            before_the_upgrade.setenv("PYTHONPATH", old)
            asker = QuestionSession(machine.folder, "asker")
            question = asker.ask("@operator")
        push = phone.wait_for_push("which branch?")
        hook = claude.ask()
        phone.wait_for_push("make clean")
        assert engine().pid == str(machine.daemon.pid)

        assert UPGRADED in run("list").stderr
        phone.tap(push, "v2")
        assert asker.wait("@operator", question) == (0, "answered", "v2")
        assert row.line()["queue"]["count"] == 1
        phone.tap(phone.wait_for_push("make clean"), "No")
        assert hook.decision()["behavior"] == "deny"
        subprocess.run([SOTD, "stop"], check=True)


def test_one_of_several_racing_commands_replaces_the_daemon_and_all_reach_the_new_one(machine, install):
    start(machine, install(1))
    command = {"args": [COMMAND, "away", "on"], "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    racers = [subprocess.Popen(**command) for _ in range(2)]
    machine.daemon.wait()
    racers.append(subprocess.Popen(**command))
    errors = sorted(racer.communicate()[1][: len(f"sot-tui: {UPGRADED}")] for racer in racers)
    assert errors == ["", "", f"sot-tui: {UPGRADED}"]
    assert [racer.returncode for racer in racers] == [0, 0, 0]


@pytest.mark.stress
def test_newer_daemon_stays_when_two_installs_are_used_in_turn(machine, install):
    older = str(install(1))
    newer = str(install(2))
    start(machine, older)
    assert UPGRADED in run("list", PYTHONPATH=newer).stderr
    first = engine()
    assert [run("list", PYTHONPATH=folder).stderr for folder in (older, newer)] == ["", ""]
    assert (engine(), first.built) == (first, "2")


def test_command_leaves_a_daemon_of_another_home_or_socket_alone(machine, install):
    start(machine, install(1))
    for variables in ({"SOT_COMM_HOME": f"{machine.folder}/other"}, {"SOT_BACKEND_LABEL": "other"}):
        assert "pgrade" not in run("list", **variables).stderr
    assert engine().pid == str(machine.daemon.pid)


def test_old_daemon_keeps_running_if_the_new_one_cannot_load(machine, install):
    start(machine, install(1))
    broken = machine.write("broken/sitecustomize.py", "import sys; sys.modules['pyte'] = None").parent
    result = run("list", PYTHONPATH=str(broken))
    assert (result.returncode, "not upgraded" in result.stderr, "sotd.log" in result.stderr) == (0, True, True)
    assert engine().pid == str(machine.daemon.pid)


@pytest.mark.torture
@pytest.mark.daemon
def test_frozen_old_daemon_is_killed_and_replaced(machine, install):
    start(machine, install(1))
    machine.daemon.send_signal(signal.SIGSTOP)
    assert UPGRADED in run("list").stderr
    assert machine.daemon.wait() == -signal.SIGKILL


def test_command_asks_once_to_reopen_a_released_dashboard_and_migrates_nothing(machine, install, claude):
    terminal = machine.start_in_tmux(f"PYTHONPATH={shlex.quote(str(install(LAST_RELEASE)))} {QUOTED_COMMAND}")
    until(lambda: machine.ask("ping"), terminal.text)
    dashboard = engine()
    hook = claude.ask()
    until(machine.answerable_requests)
    assert claude.start(COMMAND, "list").result()[0] == 0

    assert f"close the dashboard with pid {dashboard.pid}" in run("list").stderr
    listed = run("needs", "--json")
    assert listed.stderr == ""
    assert run("answer", json.loads(listed.stdout)["needs"][0]["id"], "1").returncode == 0
    assert hook.decision()["behavior"] == "allow"
    assert engine() == dashboard
    assert json.loads(Path(machine_name.machine_name_file_path(os.environ)).read_text())["format"] == 1


def test_window_of_the_last_release_is_told_to_reopen_and_never_takes_over(machine, install):
    machine.start()
    terminal = machine.start_in_tmux(f"PYTHONPATH={shlex.quote(str(install(LAST_RELEASE)))} {QUOTED_COMMAND}")

    def shows(text):
        return text in " ".join(terminal.text().split())

    until(lambda: shows("close this dashboard (q)"), terminal.text)
    subprocess.run([SOTD, "stop"], check=True)
    until(lambda: shows("a newer sot-tui wrote it"), terminal.text)
    assert not engine().pid


def test_command_says_how_to_end_a_daemon_that_cannot_prove_its_pid(machine):
    with machine.write("../state/sot/daemon.lock", f"5000001\n{get_current_comm_home().path}\ndaemon\n").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "run `kill 5000001` and then `sotd restart`" in run("list").stderr


def test_dashboard_replaces_an_older_daemon_unless_it_is_read_only(machine, install):
    start(machine, install(1))
    machine.start_in_tmux(f"{QUOTED_COMMAND} --readonly").wait_for_text("read-only")
    assert engine().pid == str(machine.daemon.pid)
    machine.start_in_tmux(QUOTED_COMMAND).wait_for_text(UPGRADED)
    assert (engine().process_kind, engine().version) == ("daemon", about.get_package_version())


@pytest.fixture
def systemctl(machine):
    """Put a `systemctl` on the path that restarts the daemon as systemd would, and return its log."""
    script = f'#!/bin/sh\necho "$@" >>~/asked; {QUOTED_SOTD} stop; setsid {QUOTED_SOTD} run >/dev/null 2>&1 &\n'
    machine.write(".local/bin/systemctl", script).chmod(0o700)
    return machine.write("asked", "")


@pytest.mark.parametrize("command", [[COMMAND, "list"], pytest.param([SOTD, "restart"], marks=pytest.mark.stress)])
def test_daemon_run_by_systemd_is_restarted_by_systemd(machine, install, systemctl, command):
    start(machine, install(1), f"export SYSTEMD_EXEC_PID=$$; exec {QUOTED_SOTD} run")
    subprocess.run(command, check=True)
    assert systemctl.read_text() == "--user restart sotd.service\n"
    until(lambda: engine().version == about.get_package_version())


@pytest.mark.parametrize("fault", [pytest.param("another install", marks=pytest.mark.stress), "ends the agents"])
def test_service_is_left_alone_if_a_restart_would_not_help_or_would_do_harm(machine, install, systemctl, fault):
    command = shutil.copy(SOTD, machine.home) if fault == "another install" else SOTD
    if fault == "ends the agents":
        machine.write("../config/systemd/user/sotd.service", f"[Service]\nExecStart={QUOTED_SOTD} run\n")
    start(machine, install(1), f"export SYSTEMD_EXEC_PID=$$; exec {shlex.quote(str(command))} run")
    assert "sot-tui service install" in run("list").stderr
    assert (systemctl.read_text(), engine().pid) == ("", str(machine.daemon.pid))


def test_command_proceeds_despite_the_marker_of_a_killed_upgrade(machine):
    machine.start()
    marker = Path(paths.upgrade_marker_path(os.environ))
    marker.touch()
    assert (run("list").stderr, marker.exists()) == ("", False)


@pytest.mark.parametrize(
    ("version", "commit_time", "is_older"),
    [
        ("0.2.0+gb", "99", True),
        ("0.2.0", "99", True),
        ("0.1.10+gb", "101", True),
        ("0.1.0", "", True),
        ("0.2.0+gb", "100", False),
        ("0.2.0+gb", "101", False),
        ("0.10.0+gb", "99", False),
        ("0.2.0+gb", "", False),
        ("something else", "1", False),
        ("", "", False),
    ],
)
def test_build_counts_as_older_only_if_it_is_known_to_be_older(version, commit_time, is_older):
    assert about.Build(version, commit_time).is_older_than(about.Build("0.2.0+ga", "100")) is is_older
