"""Runs real `sot-tui` commands against a temporary comm home."""

import json
import os
import pty
import select
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from sot_tui.base.clock import format_timestamp
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import identify_file_locking_system
from tests.support.forking import preloaded

COMMAND = str(Path(sys.executable).with_name("sot-tui"))


class CliSandbox:
    """Runs commands as the session alpha. `join` registers alpha and a second session, beta."""

    def __init__(self, folder: Path) -> None:
        self.comm = folder / "comm"
        self.work = folder / "work" / "alpha"
        self.work.mkdir(parents=True)
        self.env = {**os.environ, "SOT_COMM_TEST_HOST": "box", "SOT_SELF_HOST": "box", "PWD": str(self.work)}

    def start(self, *args: str | bytes, **options: Any) -> subprocess.Popen[bytes]:
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return subprocess.Popen([COMMAND, *args], **{"cwd": self.work, "env": self.env, **pipes, **options})

    def run(
        self, *args: str | bytes, body: bytes | None = None, real: bool = False, **options: Any
    ) -> tuple[int, bytes, bytes]:
        """Run a command in a fork of a preloaded process. With `real` or other Popen options, start a new process."""
        if real or options.keys() - {"cwd", "env", "redirections"}:
            process = self.start(*args, **({"stdin": subprocess.PIPE} if body is not None else {}), **options)
            out, err = process.communicate(body, timeout=60)
            code = process.returncode
        else:
            code, out, err = preloaded.run_sot_tui(args, body=body, **{"cwd": self.work, "env": self.env, **options})
        for stream in (out, err):
            assert b"Traceback" not in (stream or b""), stream
        return code, out, err

    def run_on_terminal(self, *args: str, **variables: str) -> tuple[int, bytes]:
        """Run a command with stdout and stderr on a pseudo-terminal, and return its exit code and output."""
        ours, theirs = pty.openpty()
        process = self.start(*args, stdout=theirs, stderr=theirs, env=self.env | variables)
        os.close(theirs)
        output = b""
        while select.select([ours], [], [], 60)[0]:
            try:
                part = os.read(ours, 65536)
            except OSError:  # the last process on the terminal has exited
                break
            if not part:
                break
            output += part
        os.close(ours)
        return process.wait(timeout=60), output

    def join(self) -> None:
        assert self.run("join")[0] == 0
        registry = self.read_registry()
        now = format_timestamp(time.time())
        registry["agents"]["beta-box"] = {**registry["agents"]["alpha-box"], "root": "/elsewhere", "last_seen": now}
        self.comm.joinpath("registry.json").write_text(json.dumps(registry), encoding="utf-8")
        home = CommHome(str(self.comm))
        record = f"{identify_file_locking_system(home)}\n{home.procs.machine_id()}\n"
        self.comm.joinpath("inbox-lock-manager").write_text(record, encoding="ascii")
        self.comm.joinpath("inbox-lock-manager").chmod(0o600)

    def read_registry(self) -> dict[str, Any]:
        registry: dict[str, Any] = json.loads(self.comm.joinpath("registry.json").read_text(encoding="utf-8"))
        return registry

    def write_inbox(self, data: bytes) -> None:
        self.comm.joinpath("inbox", "alpha-box.jsonl").write_bytes(data)

    @property
    def sent(self) -> bytes:
        return self.comm.joinpath("inbox", "beta-box.jsonl").read_bytes()

    @property
    def cursor(self) -> Path:
        return self.comm / "read" / "alpha-box.cursor"
