"""Starts a capsule (the process that owns an agent's terminal) as the engine does, and talks to its socket."""

import base64
import json
import os
import signal
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import capsule_protocol, run_folder
from tests.support.polling import until

DEADLINE_S = 60.0


def alive(pid: int) -> bool:
    """Return whether a process is running. Zombies count as dead."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in {"Z", "X"}
    except OSError:
        return False


def new_run_id() -> str:
    """Return a UUIDv7-style id that sorts after all earlier ones."""
    moment = f"{time.time_ns() // 1000:016x}"
    return str(uuid.UUID(moment[:12] + "7" + moment[12:15] + "8" + uuid.uuid4().hex[:15]))


class StartResult(NamedTuple):
    """The exit code and output of the command that starts a capsule."""

    code: int
    line: str
    run: str
    stderr: str

    @property
    def pid(self) -> int:
        return int(json.loads(self.line)["pid"])


class CapsuleRow:
    """One terminal's state folder and project folder, and the capsule processes started for it."""

    def __init__(self, base: Path, name: str = "ws-1") -> None:
        self.folder = base / "state" / "workspaces" / name
        self.root = base / "project"
        self.root.mkdir(exist_ok=True)
        self.pids: list[int] = []
        self.connections: list[CapsuleConnection] = []

    @property
    def socket_path(self) -> str:
        return paths.capsule_socket_path(str(self.folder))

    def start(
        self,
        *argv: str,
        size: tuple[int, int] = (80, 24),
        environ: Mapping[str, str] | None = None,
        run: str = "",
        options: tuple[str, ...] = (),
    ) -> StartResult:
        """Run the command that starts a capsule, and return its result even if it failed."""
        run = run or new_run_id()
        program = f"{os.path.dirname(sys.executable)}/sot-capsule"
        args = [str(self.folder), "--run", run, "--cols", str(size[0]), "--lines", str(size[1]), *options]
        result = subprocess.run(
            [program, "-E", "-P", "-m", "sot_tui.engine.rows.capsule", *args, "--", *argv],
            executable=sys.executable,
            cwd=self.root,
            env={**os.environ, "TERM": "xterm-256color", "LC_ALL": "C.UTF-8"} if environ is None else dict(environ),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            start_new_session=True,
            check=False,
            timeout=DEADLINE_S,
        )
        started = StartResult(result.returncode, result.stdout.decode().rstrip("\n"), run, result.stderr.decode())
        if started.code == 0:
            self.pids.append(started.pid)
        return started

    def start_and_connect(self, *argv: str, **fields: Any) -> CapsuleConnection:
        """Start a capsule, assert that it started, and return a connection that has completed the handshake."""
        started = self.start(*argv, **fields)
        assert started.code == 0, started
        return self.connect()

    def connect(self, *, greet: bool = True) -> CapsuleConnection:
        """Open a new connection to the capsule's socket. With `greet`, also complete the handshake."""
        connection = CapsuleConnection(self.socket_path)
        self.connections.append(connection)
        if greet:
            assert connection.ask("hello", lane=1)["ok"] is True
        return connection

    def record(self, run: str = "") -> run_folder.AgentRunRecord | None:
        """Read the stored record of one start of the agent; by default, the current one."""
        run = run or run_folder.read_current_run_id(Disk(), str(self.folder))
        return run_folder.read_run_record(Disk(), str(self.folder), run)

    def wait_for_end(self) -> run_folder.AgentRunRecord:
        """Wait until the capsule process has exited, and return the stored record of how the agent ended."""
        until(lambda: not any(map(alive, self.pids)), "the capsule has ended")
        record = self.record()
        assert record is not None
        assert record.ended is not None
        return record

    def processes(self) -> list[int]:
        """Return the pids of the processes whose command line contains this terminal's state folder."""
        pids = []
        for entry in Path("/proc").iterdir():
            with suppress(OSError):
                if entry.name.isdecimal() and os.fsencode(self.folder) in (entry / "cmdline").read_bytes():
                    pids.append(int(entry.name))
        return [pid for pid in pids if pid != os.getpid() and alive(pid)]

    def kill_all_processes(self) -> None:
        """Kill the capsules, their agents, and any process that is still running in the project folder."""
        for connection in self.connections:
            connection.close()
        for pid in {*self.pids, *self.processes()}:
            agents = _children(pid) if alive(pid) else []
            for victim in (pid, *agents):
                with suppress(ProcessLookupError):
                    os.kill(victim, signal.SIGKILL)
        while left := self.pids_in_project():
            for pid in left:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

    def pids_in_project(self) -> list[int]:
        """Return the pids of the processes whose working directory is the project folder."""
        pids = []
        for entry in Path("/proc").iterdir():
            with suppress(OSError):
                if entry.name.isdecimal() and os.readlink(entry / "cwd") == str(self.root):
                    pids.append(int(entry.name))
        return [pid for pid in pids if pid != os.getpid() and alive(pid)]


def _children(pid: int) -> list[int]:
    with suppress(OSError):
        return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    return []


class CapsuleConnection:
    """A blocking client connection to a capsule's socket."""

    def __init__(self, path: str) -> None:
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.socket.connect(path)  # with a timeout set, a full backlog would fail instead of waiting
        self.socket.settimeout(DEADLINE_S)
        self._lines = self.socket.makefile("rb")
        self._number = 0
        self.events: list[dict[str, Any]] = []

    def close(self) -> None:
        self._lines.close()
        self.socket.close()

    def send_request(self, op: str, **fields: Any) -> int:
        """Send a request without waiting for the reply, and return its id."""
        self._number += 1
        self.socket.sendall(capsule_protocol.encode_line({"id": self._number, "op": op, **fields}))
        return self._number

    def next(self) -> dict[str, Any] | None:
        """Read and parse the next message. Return None at EOF."""
        line = self._lines.readline()
        return json.loads(line) if line else None

    def ask(self, op: str, **fields: Any) -> dict[str, Any]:
        """Send a request and return the reply, merging its parts if it has several."""
        number = self.send_request(op, **fields)
        merged: dict[str, Any] = {}
        while True:
            reply = self.next()
            assert reply is not None, f"the connection closed before the reply to {op}"
            if reply.get("id") != number:
                self.events.append(reply)
                continue
            assert not ("looks" in reply and "looks" in merged and reply["looks"] != merged["looks"])
            merged = {**merged, **reply, "rows": {**merged.get("rows", {}), **reply.get("rows", {})}}
            if not reply.get("more"):
                return merged

    def type(self, text: str | bytes) -> dict[str, Any]:
        """Send raw input bytes to the terminal."""
        data = text.encode() if isinstance(text, str) else text
        return self.ask("type", data_b64=base64.b64encode(data).decode())

    def rows(self) -> list[str]:
        """Return the screen's lines without trailing spaces."""
        reply = self.ask("snapshot", since=-1)
        rows = capsule_protocol.decode_rows(reply, reply["cols"])
        return ["".join(cell.data for cell in rows[index]).rstrip() for index in range(reply["lines"])]

    def text(self) -> str:
        return "\n".join(self.rows()).rstrip("\n")

    def wait_for_text(self, text: str, secs: float = DEADLINE_S) -> str:
        """Wait until the screen contains `text`, and return the whole screen."""
        seen = ""

        def is_shown() -> bool:
            nonlocal seen
            seen = self.text()
            return text in seen

        try:
            until(is_shown, text, secs)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{seen}") from None
        return seen

    def status(self) -> dict[str, Any]:
        return self.ask("status")

    def agent(self) -> int:
        """Return the agent's pid."""
        return int(self.status()["agent"])
