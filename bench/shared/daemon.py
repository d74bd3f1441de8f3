"""A private daemon with real terminals, whose agents redraw as working ones do (2.4 kB a second)."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

AGENT_SCRIPT = r"""#!{python} -IS
import binascii, os, sys, time
program = {programs!r}.get(os.environ["SOT_WORKSPACE"])
if program:
    os.execv({python!r}, [{python!r}, "-I", program])
pause = 0.17 * os.environ["SOT_WORKSPACE"].startswith("work")
step = 0
while pause:
    star, rule, row, put = '·✢✳✶✻✽'[step % 6], '─' * 80, 5 + step % 12, sys.stdout.write
    put(f"\x1b[?2026h\x1b[20;1H\x1b[2K\x1b[38;5;174m{{star}} Working\x1b[0m \x1b[2m({{step}}s · esc)\x1b[0m")
    put(f"\x1b[22;1H\x1b[2m{{rule}}\x1b[0m\x1b[{{row}};1Hline {{step}} of what it does\x1b[23;3H\x1b[?2026l")
    if not step or (step + os.getpid()) % 30 == 0:
        words = binascii.b2a_base64(b"Step %d" % step, newline=False).decode()
        put(f"\x1b]7501;state=working:app=claude-code:msg={{words}}\a")
    sys.stdout.flush()
    step += 1
    time.sleep(pause)
time.sleep(9999)
"""
"""Runs the program given for its terminal. Without one, it draws if the terminal's name starts with `work`."""
_READY_TIMEOUT_SECS = 120.0


class PrivateDaemon:
    """A daemon and its terminals, with their own home, state and runtime folders."""

    def __init__(self, folder: Path, programs: Mapping[str, str] | None = None, path: str = "") -> None:
        """`programs` maps a terminal's name to a Python file that it runs instead of the default agent.

        `path` is a folder that is searched first for agents.
        """
        self.folder = folder
        agent = folder / "agent"
        placeholders = {"python": sys.executable, "programs": dict(programs or {})}
        agent.write_text(AGENT_SCRIPT.format(**placeholders))
        agent.chmod(0o755)
        folders = {"HOME": "home", "XDG_CONFIG_HOME": "config", "XDG_STATE_HOME": "state", "XDG_RUNTIME_DIR": "run"}
        for subfolder in folders.values():
            (folder / subfolder).mkdir(mode=0o700)
        (folder / "home/.claude/local").mkdir(parents=True)
        if not path:
            path = str(folder / "home/.claude/local")
            Path(path, "claude").symlink_to(agent)
        environ = {name: value for name, value in os.environ.items() if not name.startswith(("SOT_", "COMM_"))}
        environ |= {name: str(folder / subfolder) for name, subfolder in folders.items()}
        environ |= {"SOT_COMM_HOME": str(folder / "comm"), "SOT_SELF_HOST": "box", "SHELL": str(agent)}
        environ["PATH"] = f"{path}:{environ['PATH']}"
        self.environ = environ
        self.daemon = subprocess.Popen(
            [str(Path(sys.executable).with_name("sotd")), "run"],
            env=environ,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )
        assert self.daemon.stderr is not None
        self.daemon.stderr.readline()
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.connect(str(folder / "run/sot/sessions/sot.sock"))
        self._lines = self._socket.makefile("rb")
        identity = {"host": "box", "os_user": f"uid:{os.geteuid()}", "role": "cli", "name": ""}
        self.send_request("hello", {"client_id": "bench", "last_seen_revision": 0, "protocol": 3, **identity})

    def send_request(self, op: str, payload: dict[str, Any]) -> dict[str, Any]:
        """Send a request to the daemon, and return the payload of its response."""
        frame = {"v": 1, "id": 1, "kind": "req", "op": op, "payload": payload}
        self._socket.sendall(json.dumps(frame, separators=(",", ":")).encode() + b"\n")
        while True:
            message: dict[str, Any] = json.loads(self._lines.readline())
            if message["kind"] == "res":
                answer: dict[str, Any] = message["payload"]
                return answer

    def create_terminal(self, label: str, agent: str = "none") -> str:
        """Create a terminal in a new project folder, and return its id."""
        root = self.folder / "src" / label
        root.mkdir(parents=True)
        response = self.send_request("workspace.create", {"label": label, "project_root": str(root), "agent": agent})
        return str(response["workspace_id"])

    def wait_until_terminals_ready(self) -> None:
        deadline = time.monotonic() + _READY_TIMEOUT_SECS
        while any(row["phase"] != "ready" for row in self.send_request("workspace.list", {})["workspaces"]):
            if time.monotonic() > deadline:
                raise TimeoutError("the terminals are not ready")
            time.sleep(0.5)

    def list_capsule_pids(self) -> list[int]:
        """Return the pids of the processes that host this daemon's terminals."""
        pids = []
        for entry in Path("/proc").iterdir():
            if entry.name.isdecimal():
                with suppress(OSError):
                    argv = (entry / "cmdline").read_bytes().split(b"\0")
                    is_ours = any(argument.startswith(str(self.folder).encode()) for argument in argv)
                    if is_ours and argv[0].endswith(b"/sot-capsule"):
                        pids.append(int(entry.name))
        return pids

    def stop_daemon(self) -> None:
        """Stop the daemon. Its terminals keep running."""
        self._lines.close()
        self._socket.close()
        self.daemon.terminate()
        self.daemon.wait(30)
        assert self.daemon.stderr is not None
        self.daemon.stderr.close()

    def close(self) -> None:
        """Stop the daemon and kill its terminals."""
        self.stop_daemon()
        for pid in self.list_capsule_pids():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
