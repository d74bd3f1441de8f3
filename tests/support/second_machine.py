"""Other machines for tests, without root. Each has its own folders and a real daemon, behind a fake `ssh`.

The fake runs the remote command on this computer with the other machine's environment. `tests/machines/ssh_hosts` uses
real ssh. Import the fixture `other_machines`, and call `other_machines.add("atlas")`.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.client import rpc
from sot_tui.client.machines import stored
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.machines import ssh_connection
from sot_tui.engine.machines.client import RemoteEngineClient
from tests.support.forking import preloaded
from tests.support.isolation import SYSTEM_PATH
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import until

BIN = os.path.dirname(sys.executable)
_SSH = """\
#!/bin/sh
[ "$1" = -G ] && exit 0
echo "$*" >> {folder}/calls
while [ $# -gt 2 ]; do shift; done
[ "$1" = -- ] && exit 0
[ -x {folder}/"$1"/login ] || {{ echo "ssh: Could not resolve hostname $1: Name or service not known" >&2; exit 255; }}
[ -e {folder}/"$1"/down ] && {{ echo "ssh: connect to host $1 port 22: No route to host" >&2; exit 255; }}
echo $$ >> {folder}/"$1"/sessions
exec {folder}/"$1"/login "$2"
"""


class OtherMachine:
    """One machine. Its daemon is started by `start`, or else by the first connection, as on a real server."""

    def __init__(self, folder, name):
        self.folder = folder
        self.name = name
        self.project = folder / "home/api"
        self.home = folder / "home"
        self.commands = Path(BIN)
        self.daemon = True
        self.machine = stored.RemoteMachine(name, name)
        self.started_daemons = []
        for subfolder in ("home/api", "config", "state", "run"):
            (folder / subfolder).mkdir(mode=0o700, parents=True)
        self.env = {
            "HOME": f"{folder}/home",
            "XDG_CONFIG_HOME": f"{folder}/config",
            "XDG_STATE_HOME": f"{folder}/state",
            "XDG_RUNTIME_DIR": f"{folder}/run",
            "SOT_COMM_HOME": f"{folder}/comm",
            "SOT_SELF_HOST": name,
            "SOT_COMM_TEST_HOST": name,
            "PATH": f"{BIN}:{SYSTEM_PATH}",
            "SHELL": "/bin/sh",
            "LANG": "C.UTF-8",
        }
        self.set_login()

    def set_login(self, command='sh -c "$1"', **variables):
        """Replace what an ssh session runs. `$1` is the command that was asked for."""
        self.env |= variables
        assignments = shlex.join(f"{name}={value}" for name, value in self.env.items())
        draft = self.folder / "login.new"
        draft.write_text(f"#!/bin/sh\ncd {self.folder}/home\nexec env -i {assignments} {command}\n")
        draft.chmod(0o700)
        draft.rename(self.folder / "login")

    def client(self, **options):
        """Return a dashboard's client for this machine. Use it with `async with`."""
        options.setdefault("why_not_user", lambda _home, _pid: "")
        return RemoteEngineClient(get_current_comm_home(), os.environ, self.machine, **options)

    def run(self, *args):
        """Run `sot-tui` in its project, and return the output."""
        result = preloaded.run(
            [f"{BIN}/sot-tui", *args], cwd=self.project, env=self.env, capture_output=True, text=True, check=False
        )
        assert result.returncode == 0, result
        return result.stdout

    def start(self):
        """Start its daemon, unless it is running."""
        if not self.ask("ping"):
            streams = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
            daemon = preloaded.popen([f"{BIN}/sotd", "run"], cwd="/", env=self.env, start_new_session=True, **streams)
            self.started_daemons.append(daemon)
            until(lambda: self.ask("ping"))

    def ask(self, op, **payload):
        """Send a request straight to its daemon."""
        endpoint = f"unix:{self.folder}/run/sot/sessions/sot.sock"
        caller = rpc.ClientIdentity(self.name, "", "cli")
        answer = rpc.send_request(get_current_comm_home().clock, endpoint, caller, op, payload, DEADLINE_SECS)
        return getattr(answer, "payload", {})

    def run_engine_command(self, name, **fields):
        return self.ask("tui.do", command=name, fields=fields)["outcome"]

    def start_row(self, *command, label=""):
        """Start a terminal in its project, and return its id."""
        self.start()
        created = self.run_engine_command(
            "create_row", label=label, root=str(self.project), agent="none", command=command
        )
        assert created["good"], created
        until(lambda: "lines" in self.ask("pty.screen", workspace_id=created["row"]))
        return created["row"]

    def write(self, name, fields):
        """Write a JSON file under its home folder."""
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(fields))
        return path

    def needs(self):
        return json.loads(self.run("needs", "--json"))["needs"]

    def read_event_log(self):
        """Return the text of its daemon's event log."""
        return "\n".join(line["text"] for line in self.run_engine_command("read_events", after=0)["lines"])

    def disconnect(self):
        """End every ssh session to it, and refuse new ones."""
        (self.folder / "down").touch()
        self.signal_sessions(signal.SIGKILL)

    def reconnect(self):
        (self.folder / "down").unlink()

    def signal_sessions(self, number):
        """Signal its ssh sessions. SIGSTOP simulates a connection that hangs without an error at either end."""
        sessions = self.folder / "sessions"
        running = self.pids()
        for pid in map(int, sessions.read_text().split() if sessions.exists() else ()):
            if pid in running:
                with suppress(ProcessLookupError):
                    os.killpg(pid, number)

    def switch_off(self):
        (self.folder / "down").touch()
        while pids := self.pids():
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        for daemon in self.started_daemons:
            daemon.wait()

    def pids(self):
        home = {"HOME": self.env["HOME"]}
        return [pid for pid in processes.list_all_pids() if processes.read_selected_env_vars(pid, ["HOME"]) == home]


class OtherMachines:
    """The machines that the fake `ssh` can reach."""

    def __init__(self, folder):
        self.folder = folder
        self.made = []
        (folder / "bin").mkdir(parents=True)
        (folder / "bin/ssh").write_text(_SSH.format(folder=folder))
        (folder / "bin/ssh").chmod(0o700)

    def add(self, name, *, listed=True):
        """Make a machine. If `listed`, it is also in this machine's list, as after `sot-tui machine add`."""
        self.made.append(machine := OtherMachine(self.folder / name, name))
        if listed:
            stored.save_machine(get_current_comm_home(), os.environ, machine.machine)
        return machine

    def calls(self):
        """Return the arguments of each ssh call so far."""
        calls = self.folder / "calls"
        return calls.read_text().splitlines() if calls.exists() else []


@pytest.fixture
def other_machines(comm_home, monkeypatch):
    machines = OtherMachines(Path(comm_home).parent / "far")
    monkeypatch.setenv("PATH", f"{machines.folder}/bin", prepend=":")
    monkeypatch.setattr(ssh_connection, "SILENCE_SECS", DEADLINE_SECS)  # so that a slow machine is not seen as offline
    yield machines
    for machine in machines.made:
        machine.switch_off()
