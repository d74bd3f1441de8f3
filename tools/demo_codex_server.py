"""The server of the simulated Codex: one thread, and the calls with which the engine watches, prompts and wakes it.

The terminal plays the turns, so four methods exist only here. The engine's watchdog ends this process.
"""

import fcntl
import json
import os
import socketserver
import threading
import time
import uuid
from contextlib import suppress
from itertools import cycle
from pathlib import Path
from typing import Any, NoReturn

OPEN_THREAD = "demo/openThread"
RUN_TURN = "demo/runTurn"
SET_COMMANDS = "demo/setCommands"
END_TURN = "demo/endTurn"
_TEXT_FRAME = 0x81
_WIDE_LENGTHS = {126: 2, 127: 8}
"""The lengths in a WebSocket frame that announce a real length of so many bytes."""


class ClientConnection(socketserver.StreamRequestHandler):
    """One client, which speaks JSON-RPC over a WebSocket."""

    server: CodexServer

    def handle(self) -> None:
        with suppress(OSError, ValueError):  # the client has left
            while self.rfile.readline().strip():
                pass
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
            while True:
                self.server.handle_message(self, self._receive())

    def finish(self) -> None:
        self.server.forget_client(self)
        super().finish()

    def _receive(self) -> dict[str, Any]:
        _, masked_length = self.rfile.read(2)
        length = masked_length & 0x7F
        if length in _WIDE_LENGTHS:
            length = int.from_bytes(self.rfile.read(_WIDE_LENGTHS[length]))
        mask = self.rfile.read(4)
        return json.loads(bytes(byte ^ key for byte, key in zip(self.rfile.read(length), cycle(mask), strict=False)))

    def send(self, **message: object) -> None:
        data = json.dumps(message).encode()
        with suppress(OSError):
            self.wfile.write(bytes([_TEXT_FRAME, 127]) + len(data).to_bytes(8) + data)


class CodexServer(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def __init__(self, socket: str, home: Path) -> None:
        super().__init__(socket, ClientConnection)
        self._locks_folder = home / ".codex/thread-writer-locks"
        self._mutex = threading.Lock()
        self._clients: set[ClientConnection] = set()
        self._thread_id = ""
        self._updated_at = 0
        self._turns: list[dict[str, Any]] = []
        """The newest comes first."""
        self._queue: list[dict[str, Any]] = []
        """The user messages that wait for a turn."""
        self._commands: list[str] = []
        """The running commands. The log does not tell of them yet."""

    @property
    def _is_active(self) -> bool:
        return bool(self._turns) and self._turns[0]["status"] == "inProgress"

    def forget_client(self, client: ClientConnection) -> None:
        with self._mutex:
            self._clients.discard(client)

    def handle_message(self, client: ClientConnection, message: dict[str, Any]) -> None:
        with self._mutex:
            self._clients.add(client)
            result = self._run_method(message["method"], message.get("params", {}))
            if "id" not in message:
                return
            if result is None:
                client.send(id=message["id"], error={"message": "this is a demo, so it cannot do that"})
            else:
                client.send(id=message["id"], result=result)

    def _run_method(self, method: str, params: dict[str, Any]) -> dict[str, Any] | None:
        """Return a call's result, or None if it is not simulated."""
        if method == OPEN_THREAD:
            self._open_thread(params["threadId"])
        elif method == SET_COMMANDS:
            self._commands = params["commands"]
        elif method == END_TURN:
            self._end_turn(params["text"])
        elif method in {"turn/start", "thread/queue/add"}:
            client_id = params.get("clientUserMessageId")
            self._queue.append({"type": "userMessage", "content": params["input"], "clientId": client_id})
            self._start_next_turn()
        else:
            return self._read(method)
        return {}

    def _read(self, method: str) -> dict[str, Any] | None:
        status = {"type": "active" if self._is_active else "idle"}
        thread = {"id": self._thread_id, "cwd": os.getcwd(), "status": status, "updatedAt": self._updated_at}
        commands = [{"processId": str(number), "command": line} for number, line in enumerate(self._commands)]
        results: dict[str, dict[str, Any]] = {
            "initialize": {},
            "thread/loaded/list": {"data": [self._thread_id] if self._thread_id else []},
            "thread/read": {"thread": thread},
            "thread/turns/list": {"data": self._turns},
            "thread/backgroundTerminals/list": {"data": commands},
            # A model may put off a notice within its turn. The engine then repeats it after the turn.
            "thread/inject_items": {},
        }
        return results.get(method)

    def _open_thread(self, thread_id: str) -> None:
        """Take the thread's lock for the life of this process. The engine finds the server by it."""
        self._thread_id = thread_id
        self._locks_folder.mkdir(parents=True, exist_ok=True)
        fcntl.flock(os.open(self._locks_folder / f"{thread_id}.lock", os.O_RDWR | os.O_CREAT, 0o600), fcntl.LOCK_EX)
        self._announce_change()

    def _start_next_turn(self) -> None:
        if self._is_active or not self._queue:
            return
        message = self._queue.pop(0)
        self._turns.insert(0, {"id": str(uuid.uuid4()), "status": "inProgress", "items": [message]})
        self._announce_change()
        self._broadcast(RUN_TURN, text=" ".join(part.get("text", "") for part in message["content"]).strip())

    def _end_turn(self, answer: str) -> None:
        self._turns[0]["status"] = "completed"
        self._turns[0]["items"].append({"type": "agentMessage", "text": answer})
        self._announce_change()
        self._start_next_turn()

    def _announce_change(self) -> None:
        self._updated_at = int(time.time())
        self._broadcast("thread/status/changed", threadId=self._thread_id)

    def _broadcast(self, method: str, **params: str) -> None:
        for client in self._clients:
            client.send(method=method, params=params)


def serve(socket: str, home: Path) -> NoReturn:
    with suppress(FileNotFoundError):  # that of the terminal's previous run
        os.unlink(socket)
    CodexServer(socket, home).serve_forever()
    raise SystemExit(0)
