"""A real daemon, and a scripted Claude Code. The test acts as its plugin, over the real `prompt-channel` command."""

import json
import queue
import subprocess
import threading
import time
from uuid import uuid4

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.e2e.fixtures import open_dashboard
from tests.support.machine import DEADLINE_SECS, machine
from tests.support.polling import until

__all__ = ["machine", "open_dashboard"]


class PluginSession:
    def __init__(self, machine, *, plugin=True):
        self.machine = machine
        self.id = str(uuid4())
        self.turns = 0
        self.instance = uuid4().hex
        script = '"$0" prompt-channel; :' if plugin else "read -r _"
        self.process = subprocess.Popen(
            ["bash", "-c", 'exec -a claude bash -c "$@"', "-", script, COMMAND],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._received = queue.SimpleQueue()
        self._reader = threading.Thread(target=lambda: [self._received.put(line) for line in self.process.stdout])
        self._reader.start()
        self.line = f"session:claude:{self.id}"
        self.plugin = plugin
        self.user_turn = None
        self.extra = {}
        """Further fields of its state reports."""
        self.set_status("idle")

    def close(self):
        self.process.stdin.close()
        self.process.wait()
        self._reader.join()
        self.process.stdout.close()

    def send(self, **message):
        print(json.dumps(message, separators=(",", ":")), file=self.process.stdin, flush=True)

    def set_status(self, status, reason="", ending=""):
        session = {"sessionId": self.id, "cwd": str(self.machine.project), "status": status}
        draft = self.machine.write(".claude/sessions/draft", session | {"statusUpdatedAt": int(time.time() * 1000)})
        draft.rename(draft.with_name(f"{self.process.pid}.json"))
        if self.plugin:
            turn = {"number": self.turns, "reason": reason, "ending": ending}
            self.send(
                type="state", instance=self.instance, status=status, turns=[turn, self.user_turn or turn], **self.extra
            )

    def finish_turn(self, reason="answer", ending="Done."):
        self.turns += 1
        self.set_status("idle", reason, ending)

    def receive(self):
        return json.loads(self._received.get(timeout=DEADLINE_SECS))

    def has_received_nothing(self):
        return self._received.empty()

    def accept_prompt(self):
        """Start a turn with the next prompt, and return its text."""
        message = self.receive()
        assert message["type"] == "prompt"
        self.set_status("busy")
        self.send(type="result", id=message["id"], result="delivered")
        until(lambda: message["id"] in read_stored_prompts(self.machine)["delivered"])
        return message["text"]

    def prompt(self, text, **fields):
        return self.machine.run_engine_command("send_prompt", to=self.line, text=text, **fields)

    def queue(self):
        lines = self.machine.ask("tui.fleet").get("sessions", ())
        return next((line["queue"] for line in lines if line["session_id"] == self.id), {"count": None, "paused": None})

    def wait_until_paused(self):
        return until(lambda: self.queue()["paused"])


def read_stored_prompts(machine):
    return json.loads((machine.folder / "state/sot/tui/prompts.json").read_text())


@pytest.fixture
def start_session(machine):
    machine.start()
    started = []
    yield lambda **options: started.append(PluginSession(machine, **options)) or started[-1]
    for session in started:
        if not session.process.stdin.closed:
            session.close()


@pytest.fixture
def busy(start_session):
    session = start_session()
    session.set_status("busy")
    return session
