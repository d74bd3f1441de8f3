"""Runs `sot-tui notifyd` as a real process, checks its log as it is written, and sends it requests."""

import os
import re
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from threading import Thread

from sot_tui.notify import socket_lines as frames
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded

ANSWERS = {frames.encode_ack(word) for word in ("accepted", "duplicate", "rejected")}
ACCEPTED, DUPLICATE, REJECTED = (frames.encode_ack(word) for word in ("accepted", "duplicate", "rejected"))
DEADLINE_SECS = 60
LONG_TIMEOUT_COMMAND = (
    sys.executable,
    "-c",
    (
        "from sot_tui import cli; from sot_tui.notify import socket_lines as client; "
        f"client.submit_to_notify_daemon.__defaults__ = ({DEADLINE_SECS}, None); cli.main()"
    ),
)
"""`sot-tui` with a long wait for the daemon. The usual 250 ms make it push directly on a busy machine (NAK-07)."""
_STRING = rb'"(?:[^"\\]|\\.)*"'
_EXPECTED_LOG_LINE = re.compile(
    rb'msg="notify frame rejected" reason=(?:invalid_frame|read_deadline)'
    rb'|msg="notify ack failed" reason=write'
    rb'|msg="notify (?:frame accepted|frame accepted degraded|frame duplicate|send failed)"'
    rb" harness=%(s)b session_id=%(s)b kind=%(s)b completion_id=%(s)b source_event=%(s)b" % {b"s": _STRING}
)


class Notifyd:
    """A running notification daemon. Its stderr is checked line by line, and only suspect lines are kept."""

    def __init__(self, url: str, words: tuple[str, ...] = (), **variables: str) -> None:
        # No summary command runs unless the test sets one.
        environ = {**os.environ, "STEWARD_NTFY_URL": url, "STEWARD_HELPER_BIN": "", **variables}
        self.path = f"{os.environ['XDG_RUNTIME_DIR']}/steward/notifyd.sock"
        self.lines = 0
        self.unexpected_lines: list[bytes] = []
        """Log lines that match none of the documented formats."""
        self.leaked_lines: list[bytes] = []
        """Log lines that contain the marker SECRET, which must never be logged."""
        self.process = preloaded.popen(
            [COMMAND, "notifyd", *words], env=environ, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        )
        self._reader = Thread(target=self._read)
        self._reader.start()
        while self.process.poll() is None:
            with socket.socket(socket.AF_UNIX) as connection:
                if connection.connect_ex(self.path) == 0:
                    send_bytes(connection, b"\n")
                    assert read_reply(connection) == REJECTED
                    break
            time.sleep(0.01)

    def connect(self) -> socket.socket:
        """Return a new connection, which the caller must close."""
        connection = socket.socket(socket.AF_UNIX)
        try:
            connection.connect(self.path)  # with a timeout set, a full backlog would fail instead of waiting
        except OSError:
            connection.close()
            raise
        connection.settimeout(DEADLINE_SECS)
        return connection

    def answer(self, data: bytes) -> bytes:
        """Send `data` on a new connection, and return everything that the daemon sends until it disconnects."""
        with self.connect() as connection:
            send_bytes(connection, data)
            return read_reply(connection)

    def resident_kb(self) -> int:
        """Return the process's resident memory in KiB."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.findall(r"VmRSS:\s+(\d+)", status)[0])

    def open_files(self) -> int:
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def end(self, number: int = signal.SIGTERM) -> int:
        """Send a signal, wait for the process to exit, and return its exit status."""
        self.process.send_signal(number)
        try:
            return self.process.wait(DEADLINE_SECS)
        finally:
            self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self._reader.join()

    def _read(self) -> None:
        assert self.process.stderr is not None
        with self.process.stderr as stream:
            for line in stream:
                self.lines += 1
                if b"SECRET" in line:
                    self.leaked_lines.append(line)
                if not _EXPECTED_LOG_LINE.fullmatch(line.rstrip(b"\n")):
                    self.unexpected_lines.append(line)


def send_bytes(connection: socket.socket, data: bytes) -> None:
    """Send `data`, ignoring a broken connection: the daemon may disconnect as soon as it has one line."""
    with suppress(BrokenPipeError, ConnectionResetError):
        connection.sendall(data)


def read_reply(connection: socket.socket, until: bytes = b"") -> bytes:
    """Read up to `until` or EOF. A reset counts as EOF, because it only means that the daemon left input unread."""
    reply = b""
    with suppress(ConnectionResetError):
        while not (until and until in reply) and (part := connection.recv(4096)):
            reply += part
    return reply
