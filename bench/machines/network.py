"""Laptops and servers for the benchmark. All are folders on this computer, connected by `slow_ssh`."""

import json
import os
import shlex
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from bench.machines import slow_ssh
from bench.shared.fleets import COMMAND, SimulatedAgents
from bench.shared.pane import DEADLINE_SECS
from sot_tui.base import processes
from sot_tui.base.disk import Disk
from sot_tui.client import rpc
from sot_tui.client.machines import stored

AGENTS_PER_MACHINE = 20


class TimedDisk(Disk):
    """The real disk, which also records the time of its last rename or write."""

    last_write_at = 0.0

    def rename(self, source: str, target: str) -> None:
        self.last_write_at = time.perf_counter()
        super().rename(source, target)

    def write(self, descriptor: int, data: bytes) -> None:
        self.last_write_at = time.perf_counter()
        super().write(descriptor, data)


class Server(SimulatedAgents):
    """A machine with registered agents. The first ssh session starts its daemon, as on a real server."""

    def __init__(self, folder: Path, disk: Disk) -> None:
        super().__init__(folder, AGENTS_PER_MACHINE, disk, host=folder.name)
        (folder / slow_ssh.ENVIRON_FILE).write_text(json.dumps(self.environ))

    def count_traffic_bytes(self) -> int:
        """Return the bytes that have passed through ssh so far, in both directions."""
        return (self.folder / slow_ssh.TRAFFIC_FILE).stat().st_size

    def start_terminal(self, label: str, command: Sequence[str]) -> None:
        """Have the running daemon start a command in a new terminal, in a project folder named `label`."""
        project = self.folder / "home" / label
        project.mkdir()
        endpoint = f"unix:{self.folder}/run/sot/sessions/sot.sock"
        caller = rpc.ClientIdentity(self.host, "", "cli")
        fields = {"label": label, "root": str(project), "agent": "none", "command": command}
        request = {"command": "create_row", "fields": fields}
        response = rpc.send_request(self.home.clock, endpoint, caller, "tui.do", request, DEADLINE_SECS)
        assert getattr(response, "payload", {}).get("outcome", {}).get("good"), response

    def kill_processes(self) -> None:
        """Kill the daemon, terminals and ssh sessions, which are recognized by this server's home folder."""
        home = {"HOME": self.environ["HOME"]}
        pids = processes.list_all_pids()
        assert isinstance(pids, list), "the processes cannot be listed"
        for pid in pids:
            if processes.read_selected_env_vars(pid, ["HOME"]) == home:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)


class Laptop(SimulatedAgents):
    """A machine that has added `hosts`. Its ssh reaches the servers in the folders beside its own."""

    def __init__(self, folder: Path, agents: int, hosts: Sequence[str]) -> None:
        super().__init__(folder, agents)
        (folder / "config/sot").mkdir()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        self.ssh = folder / "bin/ssh"
        self.ssh.parent.mkdir()
        relay = shlex.join([sys.executable, "-IS", slow_ssh.__file__, str(folder.parent)])
        self.ssh.write_text(f'#!/bin/sh\n[ "$1" = -G ] || exec {relay} "$@"\n')
        self.ssh.chmod(0o700)
        for host in hosts:
            stored.save_machine(self.home, self.environ, stored.RemoteMachine(host, host, COMMAND))

    @property
    def environ(self) -> dict[str, str]:
        """Return an environment with the stand-in for ssh first on PATH."""
        environ = super().environ
        return environ | {"PATH": f"{self.ssh.parent}:{environ['PATH']}"}
