"""Only our own daemon is stopped or replaced, only by the user, and never so that agents end with it."""

import fcntl
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import about, paths
from sot_tui.base.errors import RefusedError
from sot_tui.client.daemon_lock import DaemonLockHolder
from sot_tui.comm.home import CommHome
from sot_tui.engine.daemon import restart
from sot_tui.setup import services
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard


# above any real pid
OLD = 5_000_001
NEW = 5_000_002
NOBODY = DaemonLockHolder("")


class Machine:
    """The processes around a daemon. `actions` lists what was done to them."""

    def __init__(self, folder, monkeypatch):
        self.home = CommHome(str(folder), clock=JumpingClock())
        self.holder = DaemonLockHolder(str(OLD), str(folder), "daemon", "0.1.0")
        self.listener = OLD
        self.actions = []
        self.ancestors = []
        self.not_user = ""
        self.lineage = [(services.find_sotd_executable(), "run")]
        self.variables = {}
        self.rows = []
        self.obeys = True
        self.manager_code = 0
        self.requests = iter(())
        paths.make_daemon_state_folder(self.home.disk, os.environ)
        stand_ins = [
            (restart.daemon_lock, "find_current_lock_holder", lambda *_: self.holder),
            (restart, "_get_socket_listener_pid", lambda *_: self.listener),
            (restart, "_count_unanswered_agent_requests", lambda *_: next(self.requests, 0)),
            (restart.user_check, "explain_why_caller_is_not_user", lambda *_: self.not_user),
            (restart.environment_origin, "resolve_agent_environment", lambda _, environ, __: environ),
            (restart.processes, "iter_ancestors", lambda _: iter(self.ancestors)),
            (restart.processes, "read_environment", lambda _: {**os.environ, **self.variables}),
            (restart.processes, "read_selected_env_vars", lambda *_: self.variables),
            (restart.ancestry, "read_process_and_ancestors", self._read_lineage),
            (restart.scan, "fetch_terminals_from_daemon", lambda *_: self.rows),
            (restart.processes, "read_cwd", lambda _: "/"),
            (restart, "runner", SimpleNamespace(run_program=self._run_manager)),
            (restart, "subprocess", SimpleNamespace(Popen=self._start, DEVNULL=None)),
            (os, "kill", self._kill),
        ]
        for stand_in in stand_ins:
            monkeypatch.setattr(*stand_in)

    def _read_lineage(self, *_):
        return SimpleNamespace(chain=[SimpleNamespace(args=args) for args in self.lineage])

    def come_up(self, *_):
        if self.obeys:
            self.holder = DaemonLockHolder(str(NEW), self.home.path, "daemon", about.get_package_version())
            self.listener = NEW

    def _start(self, _argv, **options):
        self.actions.append("start")
        self.options = options
        self.come_up()
        return SimpleNamespace(pid=NEW, poll=lambda: 1, wait=int, terminate=lambda: self.actions.append("undo"))

    def _kill(self, *_):
        self.actions.append("kill")
        if self.obeys:
            self.holder = NOBODY
            self.listener = None

    def _run_manager(self, argv, _seconds):
        self.actions.append(argv[0])
        self.come_up()
        return SimpleNamespace(code=self.manager_code, stdout=b"", stderr=b"no bus")

    def change(self, changes):
        for name, value in changes.items():
            if name in DaemonLockHolder.__struct_fields__:
                self.holder = self.holder.replace(**{name: value})
            else:
                setattr(self, name, value)

    def run(self, function, **variables):
        try:
            return function(self.home, {**os.environ, **variables}) or ""
        except RefusedError as error:
            return f"Refused: {error.message}"


@pytest.fixture
def machine(tmp_path, monkeypatch):
    return Machine(tmp_path, monkeypatch)


STOP = restart.stop_daemon
RESTART = restart.restart_daemon
UPGRADE = restart.upgrade_daemon
START = restart.start_daemon_if_absent
ABSENT = {"holder": NOBODY, "listener": None}
SERVICE = {"variables": {"SYSTEMD_EXEC_PID": str(OLD)}}


@pytest.mark.parametrize(
    ("function", "changes", "message", "actions"),
    [
        (START, ABSENT, "", "start"),
        (START, {"holder": NOBODY}, "", ""),
        (START, {**ABSENT, "not_user": "an agent"}, "may not start one", ""),
        (START, {**ABSENT, "obeys": False}, "did not start", "start undo"),
        (STOP, {}, "Background service stopped", "kill"),
        (STOP, {"rows": None}, "Any agents are still running", "kill"),
        (STOP, ABSENT, "no background service is running", ""),
        (STOP, {"listener": None}, "does not answer", ""),
        (STOP, {"listener": NEW}, "nothing was stopped", ""),
        (STOP, {"process_kind": "dashboard"}, "Close it with q", ""),
        (STOP, {"obeys": False}, "has not exited", "kill"),
        (RESTART, {}, "Background service started", "kill start"),
        (RESTART, {"home": "/"}, "set SOT_COMM_HOME", ""),
        (RESTART, SERVICE, "was restarted", "systemctl"),
        (RESTART, {**SERVICE, "manager_code": 1}, "failed: no bus", "systemctl"),
        (RESTART, {**SERVICE, "process_kind": "dashboard"}, "Close it with q", ""),
        (UPGRADE, {}, "Upgraded", "start"),
        (UPGRADE, {"not_user": "an agent"}, "", ""),
        (UPGRADE, {"home": "/"}, "", ""),
        (UPGRADE, {"ancestors": [OLD]}, "", ""),
        (UPGRADE, {"listener": NEW}, "", ""),
        (UPGRADE, {"process_kind": "dashboard"}, "", ""),
        (UPGRADE, {"installation": about.INSTALLATION}, "", ""),
        (UPGRADE, {"pid": "1", "listener": 1}, "not upgraded: it is this container's main process", ""),
        (UPGRADE, {"lineage": [("python",), ("tini", "--", "/bin/sotd")]}, "container's main process", ""),
        (UPGRADE, {"obeys": False}, "not upgraded: the new background service did not start", "start undo"),
        (UPGRADE, SERVICE, "Upgraded", "systemctl"),
        (UPGRADE, {**SERVICE, "lineage": [("/other/sotd", "run")]}, "its service needs an update", ""),
    ],
)
def test_starting_stopping_or_replacing_a_daemon_does_only_what_is_safe(machine, function, changes, message, actions):
    machine.change(changes)
    result = machine.run(function)
    assert (message in result, bool(result), machine.actions) == (True, bool(message), actions.split())
    assert not os.path.exists(paths.upgrade_marker_path(os.environ))


def test_no_second_daemon_is_started_while_another_is_starting(machine):
    machine.listener = None
    machine.home.clock.on_sleep = machine.come_up
    assert (machine.run(START), machine.actions) == ("", [])


def test_start_fails_if_the_new_daemon_does_not_listen(machine):
    machine.change(ABSENT)
    machine.come_up = lambda: setattr(machine, "holder", DaemonLockHolder(str(NEW)))
    assert "did not start" in machine.run(START)


def test_daemon_started_over_ssh_is_detached_from_that_session(machine):
    machine.change(ABSENT)
    machine.run(START, SSH_CONNECTION="a 1 b 2")
    assert (machine.options["start_new_session"], "SSH_CONNECTION" in machine.options["env"]) == (True, False)


def test_upgrade_keeps_the_variables_and_waits_for_open_questions(machine):
    machine.change({"variables": {"TOPIC": "old", "PYTHONPATH": "/old"}, "requests": iter([2, 0, 1, 2])})
    machine.change({"home": f"{machine.home.path}/."})
    assert "Upgraded" in machine.run(UPGRADE, TOPIC="caller")
    environ = machine.options["env"]
    assert (environ["TOPIC"], environ.get("PYTHONPATH") == "/old", list(machine.requests)) == ("old", False, [])


def test_upgrade_does_not_restart_a_service_that_would_end_the_agents(machine):
    unit = Path(services.build_service_file(os.environ, "sotd").path)
    unit.parent.mkdir(parents=True)
    unit.write_text("[Service]\nExecStart=sotd run\n")
    machine.change(SERVICE)
    assert ("needs an update" in machine.run(UPGRADE), machine.actions) == (True, [])


def test_upgrade_is_not_repeated_if_another_command_does_it(machine):
    with open(paths.upgrade_marker_path(os.environ), "wb") as marker:
        fcntl.flock(marker, fcntl.LOCK_EX)
        assert "still upgrading" in machine.run(UPGRADE)
    machine.come_up()
    assert (machine.run(UPGRADE), machine.actions) == ("", [])


def test_daemon_that_is_still_starting_is_stopped_once_it_listens(machine, monkeypatch):
    listeners = iter([None, None, None])
    monkeypatch.setattr(restart, "_get_socket_listener_pid", lambda *_: next(listeners, OLD))
    assert machine.run(STOP) == "Background service stopped"
    assert machine.actions == ["kill"]
