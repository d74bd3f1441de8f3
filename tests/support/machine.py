"""A test machine with a real daemon, rows and plain terminals, observed through `list --json`."""

import base64
import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.client import endpoints, rpc
from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.registry import read_registry
from sot_tui.fleet import as_json
from sot_tui.fleet.reading.current import read_fleet
from tests.support.forking import preloaded
from tests.support.polling import until
from tests.support.programs import require_program

DEADLINE_SECS = 60.0


class Machine:
    """One project folder, with the daemon and agents started for it."""

    def __init__(self, folder, *, forks=False, shortened_waits=()):
        fork = partial(preloaded.popen, shortened_waits=shortened_waits)
        self._run, self._popen = (preloaded.run, fork) if forks else (subprocess.run, subprocess.Popen)
        self.folder = folder
        self.home = folder / "home"
        self.project = folder / "Api"
        subprocess.run(["git", "init", "-q", str(self.project)], check=True)
        self.daemon = None
        self.commands = Path(sys.executable).parent
        """The folder of the `sot-tui`, `sotd` and `python` to run."""

    def run(self, *args, stdin_text="", cwd=None):
        result = self._run(
            [self.commands / "sot-tui", *args],
            cwd=cwd or self.project,
            input=stdin_text,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == 0, result
        return result.stdout

    def write(self, name, text):
        """Write a file under the home folder."""
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text if isinstance(text, str) else json.dumps(text))
        return path

    def start(self):
        """Start the daemon with the current environment, unless it is running."""
        if self.daemon is None:
            self.daemon = self._popen([self.commands / "sotd", "run"], stderr=subprocess.DEVNULL)
            until(lambda: self.ask("ping"))

    def stop(self):
        if self.daemon is not None:
            self.daemon.terminate()
            self.daemon.wait()
            self.daemon = None

    def ask(self, op, **payload):
        home = get_current_comm_home()
        endpoint = f"unix:{endpoints.local_socket_path(home, os.environ)}"
        answer = rpc.send_request(
            home.clock, endpoint, rpc.build_client_identity({}, "box", "", home.path), op, payload, DEADLINE_SECS
        )
        return getattr(answer, "payload", {})

    def run_engine_command(self, name, **fields):
        reply = self.ask("tui.do", command=name, fields=fields)
        assert "outcome" in reply, reply
        return reply["outcome"]

    def list_json(self):
        return json.loads(self.run("list", "--json"))

    def answerable_requests(self):
        """Return the needs that can be answered through a hook or a server."""
        return [need for need in self.ask("tui.needs").get("needs", []) if need["door"] in {"hook", "server"}]

    def entry(self, handle="Api-box"):
        return json.loads((self.folder / "comm" / "registry.json").read_text())["agents"].get(handle, {})

    def send_mail(self, handle="Api-box"):
        until(lambda: self.entry(handle).get("last_seen"))
        reply = self.ask("comm.file", **{"from": "other-box", "to": handle, "text": "numbers please"})
        assert reply.get("ok"), reply

    def start_row(self, agent, *command, **fields):
        self.start()
        created = self.run_engine_command(
            "create_row", label="", root=str(self.project), agent=agent, command=command, **fields
        )
        assert created["good"], created
        return AgentInRow(self, created["row"])

    def start_in_tmux(self, command):
        return AgentInTmux(self, command)

    def pids(self):
        """Return the pids of all processes that use this machine's home folder."""
        return [
            pid
            for pid in processes.list_all_pids()
            if processes.read_selected_env_vars(pid, ["HOME"]) == {"HOME": str(self.home)}
        ]


class RunningAgent:
    """Base class for a running agent that a test types into and observes."""

    def wait_for_text(self, text):
        until(lambda: text in self.text(), lambda: f"it never showed {text!r}\n{self.text()}")

    def submit_prompt(self, text):
        self.type(text)
        ending = "".join(text.split())[-20:]  # the terminal may wrap it anywhere
        until(lambda: ending in "".join(self.text().split()), lambda: f"it never showed {text!r}\n{self.text()}")
        time.sleep(0.3)  # agents treat an Enter right after text as part of a paste
        self.type("\r")

    def wait_for_request(self, text=""):
        """Wait for an answerable request that contains this text, and return it."""
        return until(lambda: [need for need in self.machine.answerable_requests() if text in need["text"]], self.text)[
            0
        ]

    def answer_request(self, text, label):
        """Answer with `sot-tui answer`, choosing the first option whose label contains `label`."""
        need = self.wait_for_request(text)
        numbers = [option["number"] for option in need["answers"] if label in option["label"]]
        assert numbers, need
        return self.machine.run("answer", need["id"], str(numbers[0]))

    def wait_for_state(self, state, text="", **keys):
        """Wait until the agent's list entry has this state, summary text and keys, and return the entry."""

        def matching_entry():
            line = self.line()
            return line and line.items() >= {"state": state, **keys}.items() and text in line["summary"] and line

        return until(matching_entry, lambda: f"it never became {state} {text} {keys}\n{self.line()}\n{self.text()}")


class AgentInRow(RunningAgent):
    def __init__(self, machine, row):
        self.machine = machine
        self.id = row

    def line(self):
        """Return the row's `list --json` entry. It is computed in this process, because it is polled."""
        home = get_current_comm_home()
        fleet = read_fleet(home, os.environ, read_registry(home))
        listed = json.loads(json.dumps(as_json.serialize_fleet(fleet, home.clock.now())))
        return next((entry for entry in listed["agents"] if entry["row"] == self.id), None)

    def text(self):
        return "\n".join(self.machine.ask("pty.screen", workspace_id=self.id).get("lines", []))

    def type(self, keys):
        data = base64.b64encode(keys.encode()).decode()
        until(lambda: self.machine.ask("pty.input", workspace_id=self.id, data_b64=data).get("ok"))

    def wait_for_dialog(self, command="read_dialog"):
        return until(
            lambda: (value := self.machine.run_engine_command(command, row=self.id))["lines"] and value, self.text
        )

    def answer(self, key):
        """Answer the row's dialog as the dashboard does."""
        self.wait_for_dialog()
        time.sleep(0.6)  # agents ignore keys just after a dialog opens
        reply = self.machine.run_engine_command(
            "answer_dialog", row=self.id, key=key, seen=self.wait_for_dialog("read_whole_dialog")["lines"]
        )
        assert reply["good"], f"{reply}\n{self.text()}"

    def restart(self):
        """Stop the agent if it is running, resume it, and return the command line used."""
        assert self.machine.run_engine_command("end_row", row=self.id, remove=False)["good"]
        line = self.machine.run_engine_command("resume_line", row=self.id)["text"]
        assert self.machine.run_engine_command("resume_row", row=self.id)["good"]
        return line


class AgentInTmux(RunningAgent):
    def __init__(self, machine, command):
        require_program("tmux")
        self.machine = machine
        self._socket = machine.folder / f"plain{len(list(machine.folder.glob('plain*')))}"
        self.tmux(
            "-f", "/dev/null", "new-session", "-d", "-x", "110", "-y", "35", "-c", machine.project, f"{command}; cat"
        )

    def tmux(self, *args):
        command = ["tmux", "-u", "-S", self._socket, *args]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def line(self):
        """Return the only agent's list entry, from the daemon if one is running."""
        listed = self.machine.ask("tui.fleet") if self.machine.daemon else self.machine.list_json()
        lines = [entry for entry in (*listed["agents"], *listed["sessions"]) if entry["state"] != "you"]
        return lines[0] if len(lines) == 1 else None

    def text(self):
        return self.tmux("capture-pane", "-p")

    def type(self, keys):
        self.tmux("send-keys", "-l", keys)


@pytest.fixture
def machine(request, comm_home, monkeypatch, shortened_waits):
    for name, value in {
        "SOT_SELF_HOST": "box",
        "SOT_COMM_TEST_HOST": "box",
        "SHELL": "/bin/bash",
        "LANG": "C.UTF-8",
    }.items():
        monkeypatch.setenv(name, value)
    forks = not request.node.get_closest_marker("live")
    created = Machine(comm_home.parent, forks=forks, shortened_waits=shortened_waits)
    monkeypatch.setenv("PATH", f"{created.home}/.local/bin", prepend=":")
    yield created
    created.stop()
    for pid in (*created.pids(), *created.pids()):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
