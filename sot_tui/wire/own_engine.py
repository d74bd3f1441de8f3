"""This box's own engine, as a person's verbs ask it. Each function raises Refused with the reason."""

from __future__ import annotations

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.wire import client, endpoints, versions

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import Home

NO_ENGINE = "no daemon runs; open sot-tui, or start one with: sotd run"


class OwnEngine:
    """The way to it; without an `endpoint` none runs."""

    def __init__(self, home: Home, environ: Mapping[str, str], seconds: float = 35.0) -> None:
        self._home, self._environ, self._seconds = home, environ, seconds
        self.endpoint = endpoints.of_running_engine(home, environ)
        self._asker = client.caller(environ, names.declared_host(environ, home.procs), "", home.path)

    def ask(self, op: str, **payload: object) -> Mapping[str, Any]:
        """Return the answer to an op."""
        if not self.endpoint:
            raise Refused(NO_ENGINE)
        answer = client.ask(self._home.clock, self.endpoint, self._asker, op, payload, self._seconds)
        if isinstance(answer, client.NoAnswer):
            raise Refused(answer.why)
        if answer.error.startswith("unknown op") or str(answer.payload.get("code")) in versions.NOT_UNDERSTOOD:
            raise Refused(f"an older version is still running: {versions.advice(self._home, self._environ)}")
        if answer.error:
            raise Refused(answer.error)
        return answer.payload

    def do(self, name: str, /, **fields: object) -> Mapping[str, Any]:
        """Return the outcome of a command that went well."""
        outcome: Mapping[str, Any] = self.ask("tui.do", command=name, fields=fields)["outcome"]
        if not outcome["good"]:
            raise Refused(outcome["sentence"])
        return outcome

    def needs(self) -> dict[str, Any]:
        """Return all that waits for the person, and whether they are away."""
        found: list[dict[str, Any]] = []
        while True:
            said = self.ask("tui.needs", have=[need["id"] for need in found])
            found += said["needs"]
            if not said["more"]:
                return {"away": said["away"], "needs": found}
