"""Rows on other machines: fetches their screens from their own daemons, and marks their turns as seen.

Only an entry's own machine clears its `done` (WRK-18). Replies from other machines are untrusted. A machine that does
not reply within a few seconds is reported as unresponsive, and nothing blocks the event loop. Nothing is ever typed
into a remote row.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.text import visible
from sot_tui.engine.client import FarScreen, Outcome
from sot_tui.engine.executors import Pool
from sot_tui.fleet.state import OTHER_BOX
from sot_tui.fleet.values import Stance
from sot_tui.wire import client as wire, endpoints
from sot_tui.wire.topology import Unlisted

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Agent, Fleet

ASK_SECS = 5.0
"""How long another machine has to reply. Opening an ssh connection takes one or two seconds."""
AT_ONCE = 8
"""How many machines are queried concurrently, so that a dead one does not delay the others."""
LINES_LIMIT, LINE_CHARS = 500, 1000
"""The largest remote screen that is shown; a row's panel is far smaller."""


class Elsewhere:
    """Sends requests about rows to the daemons on other machines."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self._home, self._environ = home, environ
        self._work = Pool("far", AT_ONCE)

    def close(self) -> None:
        """Let the worker threads exit once their current work is done."""
        self._work.close()

    async def look(self, fleet: Fleet, handle: str, *, viewed: bool) -> FarScreen:
        """Fetch the screen of a handle's row. `viewed` means that the user opened it, which marks its turn as seen."""
        agent = fleet.agents.get(handle)
        if agent is None:
            return FarScreen(fault=f"@{handle} is not in the registry any more")
        answer = await self._asked(fleet, agent, "pty.screen", {})
        if isinstance(answer, str):
            return FarScreen(fault=answer)
        lines = answer.payload.get("lines")
        if not isinstance(lines, list) or not all(isinstance(line, str) for line in lines):
            return FarScreen(
                fault=f"{_box(agent)} sent something other than a screen: {visible(wire.shown(answer.payload))}"
            )
        if viewed and agent.done and fleet.stance is Stance.HOST:
            await self.clear_done(fleet, handle)  # the result shows up in the registry
        return FarScreen(tuple(line[:LINE_CHARS] for line in lines[:LINES_LIMIT]))

    async def clear_done(self, fleet: Fleet, handle: str) -> Outcome:
        """Ask a handle's machine to clear its `done` flag, by reporting that the user has viewed the row."""
        agent = fleet.agents[handle]
        reply = await self._asked(fleet, agent, "workspace.activate", {"read": True})
        if not isinstance(reply, str):
            if reply.payload.get("workspace_id"):
                return Outcome(good=True, sentence=f"Asked {_box(agent)} to mark @{handle} as seen")
            reply = f"{_box(agent)} runs no such agent"
        return Outcome(good=False, sentence=f"@{handle}: {OTHER_BOX}; {reply}")

    async def _asked(self, fleet: Fleet, agent: Agent, op: str, payload: dict[str, object]) -> wire.Answer | str:
        return await self._work.run(lambda: _ask(self._home, self._environ, fleet.host, agent, op, payload))


def _ask(
    home: Home, environ: Mapping[str, str], host: str, agent: Agent, op: str, payload: dict[str, object]
) -> wire.Answer | str:
    """Send a request about an agent's row to the daemon on its machine. Return the reply, or an error message."""
    if not agent.workspace_id:
        return f"it was not started from a dashboard, so {_box(agent)} has nothing to show of it"
    endpoint = endpoints.way_to_box(home, environ, host, agent.host)
    if isinstance(endpoint, Unlisted):
        return f"{_box(agent)} cannot be reached: {visible(endpoint.why)}"
    caller = wire.Caller(host, f"sotd-{host}", "cli", home.path)
    request = {"workspace_id": agent.workspace_id, **payload}
    answer = wire.ask(home.clock, endpoint, caller, op, request, ASK_SECS, who=f"the daemon on {_box(agent)}")
    if isinstance(answer, wire.NoAnswer):
        return visible(answer.why)
    return visible(f"{_box(agent)}: {answer.error}") if answer.error else answer


def _box(agent: Agent) -> str:
    return visible(agent.host) or "an unnamed machine"
