"""Chooses the way to an agent: its plugin or its server where that is there, else the keys of a terminal of ours."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.report import NOTHING, WORKING, Report
from sot_tui.agents.sessions import codex_turns
from sot_tui.agents.sessions.session import BY_SERVER, INTERRUPTED
from sot_tui.engine.prompts import keyboard, plugin_route, route, server_route
from sot_tui.engine.prompts.delivery import Delivery, Status
from sot_tui.engine.prompts.route import Readiness
from sot_tui.engine.rows.row import Refused
from sot_tui.fleet import prompts, state as rules
from sot_tui.wake import input_box

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.core import Core
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.prompts.plugin_route import PluginChannels, PluginRoute
    from sot_tui.engine.prompts.route import Route
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.session_watch import SessionWatch
    from sot_tui.fleet.queue_file import Prompt
    from sot_tui.fleet.values import Agent, RowSeen

CONNECT_SECS = 4.0
"""How long a plugin or a server is waited for, after the engine's start or the agent's last change of state."""
RECOVER_SECS = 30.0
"""How long the way that a prompt has taken is waited for, before its fate counts as unknown."""
BY_KEYS = "keys"
SETTLE_SECS = {BY_KEYS: 2.0, "command": 8.0, "server": 0.3}
"""How long after a delivery the agent may still look idle, by the start of `Route.attempt`."""

_NO_PLUGIN = "this Claude Code runs without the sot-tui plugin: run sot-tui setup, then restart it"


@dataclass(frozen=True, slots=True)
class KeyRoute:
    """Types into a terminal of ours."""

    rows: Rows
    row: str
    agent: str
    report: Report
    """What the agent says of its state, by the best way there is."""
    plugin: PluginRoute | None = None
    """It knows the session's state better than the screen does."""
    attempt: str = BY_KEYS

    async def look(self) -> Readiness:
        """Read the screen."""
        if self.report.state == WORKING:
            return Readiness(busy=True)
        obstacle = await keyboard.why_not_ready(self.rows, self.row, self.agent)
        if self.plugin:
            return replace(await self.plugin.look(), obstacle=obstacle)
        seen = await self.rows.screen(self.row)
        stop = "" if isinstance(seen, Refused) else input_box.stopped_by(seen.screen, self.agent)
        stop = stop or "esc" * (self.report.kind == INTERRUPTED)
        return Readiness(obstacle=obstacle, stop={"esc": route.ESC, "error": route.ERROR}.get(stop, ""))

    async def deliver(self, prompt: Prompt) -> Delivery:
        """Paste the text into the empty input box, and press Enter."""
        return await keyboard.type_prompt(self.rows, self.row, self.agent, prompt.text)


@dataclass(frozen=True, slots=True)
class NoRoute:
    """There is no way yet, or none at all."""

    obstacle: str = ""
    failure: str = ""
    attempt: str = "none"

    async def look(self) -> Readiness:
        """Report the obstacle."""
        return Readiness(obstacle=self.obstacle)

    async def deliver(self, prompt: Prompt) -> Delivery:  # noqa: ARG002
        """Refuse."""
        return Delivery(Status.FAILED, self.failure)


class Routes:
    """The ways of one engine."""

    def __init__(self, core: Core, rows: Rows, sessions: SessionWatch, plugins: PluginChannels, work: InThread) -> None:
        self._core, self._rows, self._sessions, self._plugins, self._work = core, rows, sessions, plugins, work
        self._began = core.home.clock.now()

    def choose(self, agent: Agent, prompt: Prompt) -> Route:
        """Return the way for an agent's next prompt."""
        fleet = self._core.fleet
        row, session = rules.row_of(fleet, agent), rules.session_of(fleet, agent)
        key = session.agent if session else prompts.agent_in(row)
        way = catalog.table_of(key).prompts_by
        if plugin := session and self._plugins.of(session.pid):
            return KeyRoute(self._rows, row.id, key, NOTHING, plugin) if row and plugin.is_refusing else plugin
        if session and way == prompts.SERVER and (direct := self._to_codex(session, row, prompt)):
            return direct
        spoken = rules.evidence_of(fleet, agent).spoken
        is_expected = way == prompts.PLUGIN or (way == prompts.SERVER and session is None)
        is_contained = session is not None and session.elsewhere  # no plugin of ours runs in a container
        if (
            is_expected
            and not is_contained
            and self._core.home.clock.now() < max(self._began, spoken.since) + CONNECT_SECS
        ):
            return NoRoute(obstacle="it is not ready yet")
        if row is None:
            return NoRoute(failure=_NO_PLUGIN)
        return KeyRoute(self._rows, row.id, key, spoken._replace(kind=session.report.kind) if session else spoken)

    def _to_codex(self, session: Session, row: RowSeen | None, prompt: Prompt) -> Route | None:
        """Return None where typing is better: it runs every slash command, and reaches the thread that is on screen."""
        if row and (session.door != BY_SERVER or session.maybe_left or codex_turns.slash_command(prompt.text)):
            return None
        if session.maybe_left and not session.pid:
            return NoRoute(obstacle="its terminal may have closed, or left this conversation")
        if session.door == BY_SERVER:
            return server_route.ServerRoute(self._sessions, session.id)
        return server_route.CommandRoute(session, self._work)

    async def recover(self, agent: Agent, prompt: Prompt, waited: float) -> Delivery | None:
        """Find out how a delivery ended that an earlier engine began; None means to ask again later."""
        session, found = rules.session_of(self._core.fleet, agent), None
        may_come = prompt.attempt.startswith((plugin_route.ATTEMPT, server_route.ATTEMPT)) and waited < RECOVER_SECS
        if prompt.attempt.startswith(server_route.ATTEMPT):
            thread = prompt.attempt.removeprefix(server_route.ATTEMPT)
            found = await server_route.ServerRoute(self._sessions, thread).recover(prompt)
        elif plugin := session and self._plugins.of(session.pid):
            found, may_come = await plugin.recover(prompt) if plugin.attempt == prompt.attempt else None, False
        return found or (None if may_come else Delivery(Status.UNKNOWN, "its delivery was cut off"))
