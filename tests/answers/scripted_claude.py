"""A process named `claude` with a session file, which runs the real hooks and any other command as its children."""

import json
import os
import shlex
import time
from itertools import count
from uuid import uuid4

from tests.support.polling import until, until_listening

SILENT = (0, "", "")
_LOOP = 'exec 3<>"$0/jobs"; echo $$ >"$0/pid"; while read -r job <&3; do sh "$job" & done'


def wait_for_file_text(path):
    """Wait until a file ends with a newline, and return its text."""
    until(lambda: path.exists() and path.read_text().endswith("\n"), path.__str__)
    return path.read_text()


class Job:
    def __init__(self, path):
        self.file = path.with_suffix

    def has_finished(self):
        return self.file(".code").exists()

    def result(self):
        return int(wait_for_file_text(self.file(".code"))), self.file(".out").read_text(), self.file(".err").read_text()

    def decision(self):
        code, out, err = self.result()
        assert (code, err) == (0, "")
        return json.loads(out)["hookSpecificOutput"]["decision"]


class ScriptedProcess:
    """A process that runs commands on request. The test starts `command` wherever it wants the process to run."""

    def __init__(self, machine, name="claude"):
        self.machine = machine
        self.id = str(uuid4())
        self._numbers = count()
        self.folder = machine.folder / self.id
        self.folder.mkdir()
        os.mkfifo(self.folder / "jobs")
        self.command = ["bash", "-c", 'exec -a "$0" bash -c "$@"', name, _LOOP, str(self.folder)]

    @property
    def pid(self):
        return int(wait_for_file_text(self.folder / "pid"))

    def start(self, *args, stdin_text=""):
        path = self.folder / str(next(self._numbers))
        path.with_suffix(".in").write_text(stdin_text)
        path.write_text(f'{shlex.join(map(str, args))} <"$0.in" >"$0.out" 2>"$0.err"; echo $? >"$0.code"')
        assert self.pid
        (self.folder / "jobs").write_text(f"{path}\n")
        return Job(path)


class ScriptedClaude(ScriptedProcess):
    def set_status(self, status):
        session = {"sessionId": self.id, "cwd": str(self.machine.project), "status": status}
        session |= {"statusUpdatedAt": int(time.time() * 1000), "waitingFor": "permission prompt"}
        draft = self.machine.write(".claude/sessions/draft", session)
        draft.rename(draft.with_name(f"{self.pid}.json"))

    def hook(self, event, *variables, **fields):
        return self.start(
            "env",
            *variables,
            self.machine.commands / "sot-tui",
            "hook",
            event,
            stdin_text=json.dumps({"session_id": self.id, **fields}),
        )

    def ask(self, *variables, **fields):
        """Simulate a permission dialog, and return the running hook that waits for its answer."""
        if self.machine.daemon:
            until_listening(answer_socket_path(self.machine))
        self.set_status("waiting")
        return self.hook("ask", *variables, tool_name="Bash", tool_input={"command": "make clean"}, **fields)


def answer_socket_path(machine):
    return machine.folder / "state/sot/tui/door.sock"
