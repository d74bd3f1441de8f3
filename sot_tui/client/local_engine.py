"""The client that `sot-tui` subcommands use to talk to the local engine. Every failure raises RefusedError."""

from collections.abc import Mapping
from typing import Any

from sot_tui.base.errors import RefusedError
from sot_tui.client import endpoints, rpc, waiting
from sot_tui.client.blocking import BlockingClient
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

NO_ENGINE = "no background service runs; open sot-tui, or start one with: sotd run"

BRIEF_SECS = 35.0
"""The timeout of a query that programs repeat, or that an agent waits for."""

NOT_RUNNING = "not_running"
NOT_A_PERSON = "not_a_person"
NOT_JOINED = "not_joined"
"""Values of `EngineRefusal.code`: no engine runs; the caller is not the user; the user has no address."""


class EngineRefusal(RefusedError):
    """A request was not carried out. `code` says why, and is empty if the engine gave none."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code = code


class LocalEngineClient(BlockingClient):
    """A blocking client for the engine on this machine. `endpoint` is empty if no engine is running."""

    name = "the background service"

    def __init__(self, home: CommHome, environ: Mapping[str, str], timeout: float | None = None) -> None:
        """Without a `timeout`, a request waits for a slow or suspended engine, as `waiting.py` describes."""
        self._home = home
        self._environ = environ
        self._timeout = timeout
        self.endpoint = endpoints.find_running_engine(home, environ)
        host = names.get_configured_host_name(environ, home.procs)
        self._identity = rpc.build_client_identity(environ, host, name="", comm_home=home.path)

    def send_request(self, op: str, **payload: object) -> Mapping[str, Any]:
        if not self.endpoint:
            raise EngineRefusal(NO_ENGINE, NOT_RUNNING)
        clock = self._home.clock
        if self._timeout is None:
            answer = waiting.send_and_wait(clock, self.endpoint, self._identity, op, payload)
        else:
            answer = rpc.send_request(clock, self.endpoint, self._identity, op, payload, self._timeout)
        if isinstance(answer, rpc.NoResponse):
            may_still_run = op == "tui.do" and not (answer.unsent or answer.hello_refused)
            raise RefusedError(f"{answer.reason}; it may still carry this out" if may_still_run else answer.reason)
        if answer.error_message:
            raise EngineRefusal(answer.error_message, answer.error_code)
        return answer.payload

    def _send_command(self, name: str, fields: dict[str, Any]) -> object:
        outcome: Mapping[str, Any] = self.send_request("tui.do", command=name, fields=fields)["outcome"]
        if not outcome["good"]:
            raise EngineRefusal(outcome["sentence"], outcome.get("code", ""))
        return outcome

    def fetch_attention_items(self) -> dict[str, Any]:
        """Return `{"away": ..., "needs": [...]}`: whether away mode is on, and all items awaiting the user."""
        all_needs: list[dict[str, Any]] = []
        while True:
            page = self.send_request("tui.needs", have=[need["id"] for need in all_needs])
            all_needs += page["needs"]
            if not page["more"]:
                return {"away": page["away"], "needs": all_needs}
