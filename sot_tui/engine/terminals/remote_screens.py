"""Fetches the screens of terminals on other machines, and marks finished turns as seen.

Only an agent's own machine clears its `done` flag (WRK-18). Replies from other machines are untrusted. A machine that
does not reply within a few seconds is reported as unresponsive, and nothing blocks the event loop. Nothing is ever
typed into a remote terminal.
"""

from collections.abc import Mapping

from sot_tui.base.text import sanitize_line
from sot_tui.client import endpoints, rpc
from sot_tui.client.topology import NoRouteToMachine
from sot_tui.engine.client import CommandOutcome, RemoteAgentScreen
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.fleet.status.display import DONE_ON_OTHER_MACHINE
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.registry import RegistryEntry

REQUEST_SECS = 5.0
"""How long another machine has to reply. Opening an ssh connection takes one or two seconds."""
MAX_CONCURRENT = 8
"""How many machines are queried concurrently, so that a dead one does not delay the others."""
LINES_LIMIT = 500
LINE_CHARS = 1000
"""The largest remote screen that is shown; a row's panel is far smaller."""


class RemoteScreenClient:
    """Sends requests about terminals to the daemons on other machines."""

    def __init__(self, core: EngineCore) -> None:
        self._home = core.home
        self._environ = core.environ
        self._work = GrowingThreadPool("far", MAX_CONCURRENT)

    def close(self) -> None:
        """Let the worker threads exit once their current work is done."""
        self._work.close()

    async def fetch_screen(self, fleet: Fleet, handle: str, *, viewed: bool) -> RemoteAgentScreen:
        """Fetch the screen of an agent on another machine.

        Pass `viewed` if the user has opened the screen. The agent's finished turn is then marked as seen.
        """
        agent = fleet.registry_entries.get(handle)
        if agent is None:
            return RemoteAgentScreen(error=f"@{handle} is not in the address book any more")
        answer = await self._request_in_thread(fleet, agent, "pty.screen", {})
        if isinstance(answer, str):
            return RemoteAgentScreen(error=answer)
        lines = answer.payload.get("lines")
        if not isinstance(lines, list) or not all(isinstance(line, str) for line in lines):
            return RemoteAgentScreen(
                error=(
                    f"{_format_machine_name(agent)} sent something other than a screen: "
                    f"{sanitize_line(rpc.format_payload_for_error(answer.payload))}"
                )
            )
        if viewed and agent.is_done and fleet.is_host:
            await self.mark_turn_seen(fleet, handle)  # the result shows up in the registry
        return RemoteAgentScreen(tuple(line[:LINE_CHARS] for line in lines[:LINES_LIMIT]))

    async def mark_turn_seen(self, fleet: Fleet, handle: str) -> CommandOutcome:
        """Ask a remote agent's machine to mark the agent's finished turn as seen, which clears its `done` flag."""
        agent = fleet.registry_entries[handle]
        reply = await self._request_in_thread(fleet, agent, "workspace.activate", {"read": True})
        if not isinstance(reply, str):
            if reply.payload.get("workspace_id"):
                return CommandOutcome(
                    succeeded=True, message=f"Asked {_format_machine_name(agent)} to mark @{handle} as seen"
                )
            reply = f"{_format_machine_name(agent)} runs no such agent"
        return CommandOutcome(succeeded=False, message=f"@{handle}: {DONE_ON_OTHER_MACHINE}; {reply}")

    async def _request_in_thread(
        self, fleet: Fleet, agent: RegistryEntry, op: str, payload: dict[str, object]
    ) -> rpc.DaemonResponse | str:
        """Return the reply of the daemon on the agent's machine, or an error message."""
        return await self._work.run(
            lambda: _send_request_to_agent_machine(self._home, self._environ, fleet.host, agent, op, payload)
        )


def _send_request_to_agent_machine(
    home: CommHome, environ: Mapping[str, str], host: str, agent: RegistryEntry, op: str, payload: dict[str, object]
) -> rpc.DaemonResponse | str:
    """Send a request about an agent's terminal to the daemon on its machine. Return the reply, or an error message."""
    if not agent.workspace_id:
        return f"it was not started from a dashboard, so {_format_machine_name(agent)} has nothing to show of it"
    endpoint = endpoints.read_route_to_machine(home, environ, host, agent.host)
    if isinstance(endpoint, NoRouteToMachine):
        return f"{_format_machine_name(agent)} cannot be reached: {sanitize_line(endpoint.reason)}"
    caller = rpc.ClientIdentity(host, f"sotd-{host}", "cli", home.path)
    request = {"workspace_id": agent.workspace_id, **payload}
    answer = rpc.send_request(
        home.clock,
        endpoint,
        caller,
        op,
        request,
        REQUEST_SECS,
        daemon_name=f"the daemon on {_format_machine_name(agent)}",
    )
    if isinstance(answer, rpc.NoResponse):
        return sanitize_line(answer.reason)
    return sanitize_line(f"{_format_machine_name(agent)}: {answer.error_message}") if answer.error_message else answer


def _format_machine_name(agent: RegistryEntry) -> str:
    return sanitize_line(agent.host) or "an unnamed machine"
