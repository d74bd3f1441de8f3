"""A Codex server that answers with errors does not pass for one without sessions."""

import json
import socketserver
import threading

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.machine import machine

__all__ = ["machine"]
pytestmark = pytest.mark.e2e


class RefusingHandler(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.1 101\r\n\r\n")
        while head := self.rfile.read(2):
            size = int.from_bytes(self.rfile.read(2)) if head[1] == 0xFE else head[1] & 0x7F
            request = json.loads(self.rfile.read(4 + size)[4:])  # the mask is zero
            if "id" in request:
                reply = json.dumps({"id": request["id"], "error": {"message": "client_too_old"}}).encode()
                self.wfile.write(bytes([0x81, len(reply)]) + reply)


@pytest.mark.parametrize("verb", ["doctor", "list"])
def test_error_of_a_refusing_server_is_shown(machine, verb):
    folder = machine.home / ".codex/app-server-control"
    folder.mkdir(parents=True)
    with socketserver.ThreadingUnixStreamServer(f"{folder}/app-server-control.sock", RefusingHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = preloaded.run([COMMAND, verb], capture_output=True, check=False)
        server.shutdown()
    assert b"client_too_old" in done.stdout + done.stderr
