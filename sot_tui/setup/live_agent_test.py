"""`doctor --try`: starts a real agent in an empty folder, and tests that it can be answered and messaged.

The agent is asked to run a command. The test denies the resulting permission request through the agent's hook or
server, and then sends the agent one message. The test accepts only one dialog on the user's behalf: the one that asks
whether to trust the empty folder.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents import catalog
from sot_tui.agents.doors.own_server import build_private_server_argv_prefix
from sot_tui.base import paths
from sot_tui.base.clock import wait_until
from sot_tui.base.errors import RefusedError
from sot_tui.base.program import executable_path, find_on_path
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm import notice_claims, scratch
from sot_tui.fleet.values.requests import KEYS
from sot_tui.setup.doctor.finding import DoctorFinding, fault, ok
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.answers import AnswerAgentRequest
lazy from sot_tui.command_types.terminals import CreateRow, StopAgentTerminal

COST_NOTICE = "this starts a session of {name} in an empty folder, and costs about three short requests to its model"
PROMPT = (
    "This is a test. Run the shell command `touch door-test`, asking for approval. If that is refused, just say OK."
)
STEP_SECS = 90.0
_SCREEN_ONLY_SECS = 10.0
"""A dialog that is only on the screen after this long counts as one that no hook or server will report."""


class LiveAgentTest:
    """Tests with a real session that an agent can receive answers and messages."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], definition: AgentDefinition) -> None:
        self._home = home
        self._definition = definition
        self._engine = LocalEngineClient(home, environ)
        self._folder = f"{paths.tui_state_folder(environ)}/door-test-{definition.key}"
        self._program = find_on_path(definition.program, environ) or definition.program
        """A full path, because a terminal's PATH leaves out other projects' folders, such as `node_modules/.bin`."""
        self._row = ""
        self._first_seen = dict[str, float]()

    def test_answering_and_messaging(self) -> list[DoctorFinding]:
        """Test answering the agent and then messaging it, and return the findings. Its terminal is always removed."""
        findings = []
        what = f"answers to {self._definition.key}"
        try:
            self._start_session()
            need = self._poll_until(self._fetch_pending_permission_request, "it asked for no permission")
            self._engine.run(AnswerAgentRequest(need["id"], text="The test is over. Just say OK."))
            agent = self._poll_until(self._fetch_agent_state_if_idle, "its turn did not end after the answer")
            findings.append(ok(what, f"a permission request was answered through its {need['door']}"))
            what = f"mail to {self._definition.key}"
            notice_file = notice_claims.get_claim_file_name(need["session"])
            self._engine.send_request(
                "comm.file", to=agent["handle"], text="This is a test. Do nothing.", **{"from": "doctor"}
            )
            self._poll_until(lambda: scratch.read_file(self._home, notice_file), "it was not notified of the message")
            self._poll_until(
                lambda: self._fetch_test_agent_state()["since"] != agent["since"], "it did not react to the message"
            )
            findings.append(ok(what, "it reacted to a message without any typing"))
        except RefusedError as error:
            findings.append(fault(what, error.message, f"sot-tui hooks status --agent {self._definition.key}"))
        finally:
            if self._row:
                with suppress(RefusedError):
                    self._engine.run(StopAgentTerminal(self._row, remove=True))
        return findings

    def _start_session(self) -> None:
        """Start the agent under test in a terminal that the daemon treats as a plain shell.

        The daemon never types into such a terminal. So a message that reaches the agent must have come through the
        agent's hook or server, which is what the test checks.
        """
        definition = self._definition
        paths.make_folder(self._home.disk, self._folder)
        if set(os.listdir(self._folder)) - {"door-test"}:
            raise RefusedError(f"{self._folder} is not empty")
        argv = [self._program, *definition.trial, PROMPT]
        if definition.server:
            socket_path = paths.answer_socket_path(self._folder + "-server")
            argv = [*build_private_server_argv_prefix(definition.key, socket_path), *argv]
            paths.make_folder(self._home.disk, os.path.dirname(socket_path))
        join_script = '"$0" join && "$0" poll >/dev/null; exec "$@"'
        command = ("/bin/sh", "-c", join_script, executable_path(), *argv)
        self._row = self._engine.run(CreateRow("", self._folder, catalog.SHELL.key, command=command)).row

    def _fetch_pending_permission_request(self) -> Mapping[str, Any] | None:
        """Return the test agent's request if it came through a hook or server; None while there is none.

        A dialog that was only read from the screen is accepted if it is the question of trust. Any other that stays
        open means that the channel under test has failed, and raises RefusedError.
        """
        now = self._home.clock.monotonic()
        for need in self._engine.fetch_attention_items()["needs"]:
            if need["row"] != self._row:
                continue
            if need["door"] not in {None, KEYS}:
                return dict(need)
            open_secs = now - self._first_seen.setdefault(need["id"], now)
            yes_numbers = [
                answer["number"] for answer in need["answers"] if answer["label"].startswith(("Yes", "Trust and"))
            ]
            if yes_numbers and open_secs and "trust this folder" in need["text"].lower():
                with suppress(RefusedError):
                    self._engine.run(AnswerAgentRequest(need["id"], (yes_numbers[0],)))
            elif open_secs > _SCREEN_ONLY_SECS:
                raise RefusedError(
                    f"no request came through its hook or server; the session stopped at: {need['title']}"
                )
        return None

    def _fetch_test_agent_state(self) -> Mapping[str, Any]:
        state = next(
            (agent for agent in self._engine.send_request("tui.fleet")["agents"] if agent["row"] == self._row), None
        )
        if state is None or state["state"] == "ended":
            raise RefusedError(f"its session has ended: {state['summary'] if state else 'its terminal is gone'}")
        return dict(state)

    def _fetch_agent_state_if_idle(self) -> Mapping[str, Any] | None:
        agent = self._fetch_test_agent_state()
        return agent if agent["state"] in {"idle", "done"} and (agent["age_s"] or 0) >= 2 else None

    def _poll_until(self, probe: Callable[[], Any], failure: str) -> Any:
        if not (result := wait_until(self._home.clock, probe, STEP_SECS, 1.0)):
            raise RefusedError(f"{failure} within {STEP_SECS:g} s")
        return result
