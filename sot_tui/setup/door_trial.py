"""`doctor --try`: tests answers and messages with a real agent session, started in an empty folder.

The agent is asked to run a command, its permission request is refused through its hook or server, and then it is sent
one message. The only dialog accepted on the user's behalf asks whether to trust that empty folder.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.agents.doors.own_server import launcher
from sot_tui.base import paths
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import own_path
from sot_tui.fleet.needs import KEYS
from sot_tui.session import announced_mail, scratch
from sot_tui.setup.checks.finding import Finding, Level
from sot_tui.wire.own_engine import OwnEngine

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

COST = "this starts a session of {name} in an empty folder, and costs about three short requests to its model"
PROMPT = (
    "This is a test. Run the shell command `touch door-test`, asking for approval. If that is refused, just say OK."
)
STEP_SECS = 90.0
_NO_DOOR_SECS = 10.0
"""A dialog that is only on the screen after this long counts as one that no hook or server will report."""


class Trial:
    """A live test of one agent's answers and messages."""

    def __init__(self, home: Home, environ: Mapping[str, str], table: Table) -> None:
        self._home, self._table, self._engine = home, table, OwnEngine(home, environ)
        self._folder = f"{paths.own_state(environ)}/door-test-{table.key}"
        self._row, self._seen = "", dict[str, float]()

    def run(self) -> list[Finding]:
        """Test an answer and then a message, and return the findings. The test row is always removed."""
        findings, what = [], f"answers to {self._table.key}"
        try:
            self._start()
            need = self._until(self._request, "it asked for no permission")
            self._engine.do("answer_need", id=need["id"], text="The test is over. Just say OK.")
            line = self._until(self._at_rest, "its turn did not end after the answer")
            findings.append(Finding(Level.OK, what, f"a permission request was answered through its {need['door']}"))
            what, mark_path = f"mail to {self._table.key}", announced_mail.mark_of(need["session"])
            self._engine.ask("comm.file", to=line["handle"], text="This is a test. Do nothing.", **{"from": "doctor"})
            self._until(lambda: scratch.read(self._home, mark_path), "it was not notified of the message")
            self._until(lambda: self._line()["since"] != line["since"], "it did not react to the message")
            findings.append(Finding(Level.OK, what, "it reacted to a message without any typing"))
        except Refused as error:
            findings.append(
                Finding(Level.FAULT, what, error.sentence, f"sot-tui hooks status --agent {self._table.key}")
            )
        finally:
            if self._row:
                with suppress(Refused):
                    self._engine.do("end_row", row=self._row, remove=True)
        return findings

    def _start(self) -> None:
        """Start the agent in a shell row. Nothing is typed into those, so messages must arrive by hook or server."""
        table = self._table
        paths.make_folder(self._home.disk, self._folder)
        if set(os.listdir(self._folder)) - {"door-test"}:
            raise Refused(f"{self._folder} is not empty")
        argv = [table.program, *table.trial, PROMPT]
        if table.server:
            argv = [*launcher(table.key, paths.door_socket(self._folder + "-server")), *argv]
            paths.make_folder(self._home.disk, os.path.dirname(paths.door_socket(self._folder + "-server")))
        join_script = '"$0" join && "$0" poll >/dev/null; exec "$@"'
        command = ["/bin/sh", "-c", join_script, own_path(), *argv]
        self._row = self._engine.do(
            "create_row", label="", root=self._folder, agent=catalog.SHELL.key, command=command
        )["row"]

    def _request(self) -> Mapping[str, Any] | None:
        now = self._home.clock.monotonic()
        for need in self._engine.needs()["needs"]:
            if need["row"] != self._row:
                continue
            if need["door"] not in {None, KEYS}:
                return dict(need)
            open_secs = now - self._seen.setdefault(need["id"], now)
            yes_numbers = [
                answer["number"] for answer in need["answers"] if answer["label"].startswith(("Yes", "Trust and"))
            ]
            if yes_numbers and open_secs and "trust this folder" in need["text"].lower():
                with suppress(Refused):
                    self._engine.do("answer_need", id=need["id"], numbers=yes_numbers[:1])
            elif open_secs > _NO_DOOR_SECS:
                raise Refused(f"no request came through its hook or server; the session stopped at: {need['title']}")
        return None

    def _line(self) -> Mapping[str, Any]:
        line = next((agent for agent in self._engine.ask("tui.fleet")["agents"] if agent["row"] == self._row), None)
        if line is None or line["state"] == "ended":
            raise Refused(f"its session has ended: {line['summary'] if line else 'its terminal is gone'}")
        return dict(line)

    def _at_rest(self) -> Mapping[str, Any] | None:
        line = self._line()
        return line if line["state"] in {"idle", "done"} and (line["age_s"] or 0) >= 2 else None

    def _until(self, probe: Callable[[], Any], failure: str) -> Any:
        deadline = self._home.clock.monotonic() + STEP_SECS
        while not (result := probe()):
            if self._home.clock.monotonic() > deadline:
                raise Refused(f"{failure} within {STEP_SECS:g} s")
            self._home.clock.sleep(1.0)
        return result
