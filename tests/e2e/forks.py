"""The command without its start: one process has loaded the verbs, and forks for each run.

Four fifths of a verb's time go to starting Python and importing. A fork is a process of its own all the same, with its
own streams, folder and environment, and it goes through `cli.main` to its exit code. What it cannot show is the start
itself: what is imported, what Python makes of the locale, who its ancestors are. Such tests run the installed command.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import os
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, NoReturn

from sot_tui import cli

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

DEADLINE_S = 60
_ROOMS = ("base", "comm", "agents", "wire", "work", "fleet", "session", "setup", "hooks", "verbs")
_FITS_A_PIPE = 4096
_SERVER_ENV = {name: value for name, value in os.environ.items() if name.startswith(("PYTHON", "LC_", "LANG", "LD_"))}
"""Read before any test runs: the fork server outlives the test that starts it, and must not inherit its changes."""
_idle: list[Forker] = []


def holding(body: bytes) -> IO[bytes]:
    """Return a stdin that is whole before its reader starts, as a hook waits only 3 s: a pipe, or a file if long."""
    if len(body) > _FITS_A_PIPE:
        file = tempfile.TemporaryFile()  # noqa: SIM115  (the caller closes it)
        file.write(body)
        file.seek(0)
        return file
    reader, writer = os.pipe()
    os.write(writer, body)
    os.close(writer)
    return open(reader, "rb")


class Forker:
    """The loaded process, which runs one command at a time and ends when its line is closed."""

    def __init__(self) -> None:
        self.line, theirs = socket.socketpair()
        self.line.settimeout(DEADLINE_S)
        with theirs:
            self.process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno())], pass_fds=[theirs.fileno()],
                env=_SERVER_ENV, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, process_group=0,
            )  # fmt: skip
        atexit.register(self.close)

    def close(self) -> None:
        self.line.close()
        self.process.wait()

    def run(self, order: dict[str, Any], stdin: IO[bytes]) -> tuple[int, bytes, bytes]:
        (out, their_out), (err, their_err) = os.pipe(), os.pipe()
        with open(out, "rb"), open(err, "rb"), selectors.DefaultSelector() as waiting:
            with open(their_out, "wb"), open(their_err, "wb"), holding(json.dumps(order).encode()) as told:
                socket.send_fds(self.line, [b"!"], [stdin.fileno(), their_out, their_err, told.fileno()])
            said = {out: b"", err: b""}
            for one in said:
                waiting.register(one, selectors.EVENT_READ)
            while waiting.get_map():
                ready = waiting.select(DEADLINE_S)
                assert ready, f"{order['argv']} does not end: {said}"
                for key, _ in ready:
                    if part := os.read(key.fd, 65536):
                        said[key.fd] += part
                    else:
                        waiting.unregister(key.fd)
        return int(self.line.recv(16)), said[out], said[err]


def run(
    argv: Sequence[str | bytes], body: bytes | None, cwd: Path | str, env: Mapping[str, str], streams: str = ""
) -> tuple[int, bytes, bytes]:
    """Return the exit code, stdout and stderr of a command; `streams` are a shell's words, as `<&- 2>/dev/full`."""
    order = {"argv": [os.fsdecode(word) for word in argv], "cwd": str(cwd), "env": dict(env), "streams": streams}
    try:
        forker = _idle.pop()
    except IndexError:
        forker = Forker()
    try:
        with open(os.devnull, "rb") if body is None else holding(body) as stdin:
            ran = forker.run(order, stdin)
    except BaseException:
        os.killpg(forker.process.pid, signal.SIGKILL)
        forker.close()
        raise
    _idle.append(forker)
    return ran


def _serve(line: socket.socket) -> None:
    package = Path(cli.__file__).parent
    for room in _ROOMS:
        for file in sorted((package / room).rglob("[a-z]*.py")):
            importlib.import_module(".".join(file.relative_to(package.parent).with_suffix("").parts))
    for verb in ("screen", "record"):
        importlib.import_module(cli.subcommand_module_name(verb))
    while given := socket.recv_fds(line, 1, 4)[1]:
        if not (child := os.fork()):
            line.close()
            _become(given)
        for one in given:
            os.close(one)
        line.sendall(b"%d" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))


def _become(given: list[int]) -> NoReturn:
    try:
        with open(given.pop(), "rb") as told:
            order = json.load(told)
        for number, one in enumerate(given):
            os.dup2(one, number)
            os.close(one)
        _open_streams(order["streams"])
        os.chdir(order["cwd"])
        os.environ.clear()
        os.environ.update(order["env"])
        time.tzset()
        sys.argv = order["argv"]
        os._exit(cli.main())
    finally:
        try:
            traceback.print_exc()
        finally:
            os._exit(os.EX_SOFTWARE)


def _open_streams(words: str) -> None:
    """Redirect as a shell does, and open the streams as Python does at its start: one that is closed is None."""
    for number, (name, sign) in enumerate((("stdin", "<"), ("stdout", ">"), ("stderr", "2>"))):
        to = next((word.removeprefix(sign) for word in words.split() if word.startswith(sign)), None)
        if to == "&-":
            os.close(number)
            setattr(sys, name, None)
            continue
        if to is not None:
            with open(to, "wb") as file:
                os.dup2(file.fileno(), number)
        old = getattr(sys, name)
        setattr(
            sys, name, os.fdopen(number, old.mode, 1 if number == 2 else -1, old.encoding, old.errors, closefd=False)
        )


if __name__ == "__main__":
    gc.disable()
    _serve(socket.socket(fileno=int(sys.argv[1])))
    os._exit(0)
