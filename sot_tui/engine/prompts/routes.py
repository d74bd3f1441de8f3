"""Chooses how to deliver a prompt: through the agent's plugin or server if available, else by typing it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.adapters.server import parse_slash_command
from sot_tui.agents.input_boxes import CODEX_LIST
from sot_tui.agents.report import NO_REPORT, WORKING, StatusReport
from sot_tui.agents.sessions.session import BY_SERVER, INTERRUPTED
from sot_tui.base import paths
from sot_tui.engine.prompts import keyboard, plugin_route, route, server_route
from sot_tui.engine.prompts.delivery import DeliveryResult, DeliveryStatus
from sot_tui.engine.prompts.route import PromptReadiness
from sot_tui.engine.rows.row import TerminalRequestRefused
from sot_tui.fleet.agent_keys import PLUGIN, SERVER
from sot_tui.fleet.terminals import agent_kind_in_terminal
from sot_tui.hooks.plugin import is_plugin_installed
from sot_tui.wake import input_box

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections, PluginRoute
    from sot_tui.engine.prompts.route import PromptRoute
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.engine.sessions.session_watch import SessionWatcher
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.queue_file import StoredPrompt
    from sot_tui.fleet.values import RowSnapshot

CONNECT_SECS = 4.0
"""How long to wait for a plugin or server to connect, after the engine's start or the agent's last state change."""
RECOVER_SECS = 30.0
"""How long to wait for an interrupted delivery's route to reconnect, before its result counts as unknown."""
BY_KEYS = "keys"
SETTLE_SECS = {BY_KEYS: 2.0, "command": 8.0, "server": 0.3}
"""How long an agent may still appear idle after a delivery, by the prefix of `PromptRoute.route_id`."""

_NO_PLUGIN = "this Claude Code runs without the sot-tui plugin: run sot-tui setup, then restart it"
_PLUGIN_NOT_LOADED = "this Claude Code has not loaded the installed sot-tui plugin: restart it"


@dataclass(frozen=True, slots=True)
class TypingRoute:
    """Delivers prompts by typing them into the agent's terminal."""

    rows: RowManager
    row: str
    agent: str
    report: StatusReport
    """The agent's reported state, from the best available source."""
    plugin: PluginRoute | None = None
    """If present, a more reliable source for the session's state than the screen."""
    route_id: str = BY_KEYS

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt, judging by its reported state and its screen."""
        if self.report.state == WORKING:
            return PromptReadiness(busy=True)
        obstacle = await keyboard.explain_why_prompt_must_wait(self.rows, self.row, self.agent)
        if self.plugin:
            return replace(await self.plugin.check_readiness(), obstacle=obstacle)
        snapshot = await self.rows.read_screen(self.row)
        stop = (
            ""
            if isinstance(snapshot, TerminalRequestRefused)
            else input_box.detect_why_turn_stopped(snapshot.screen, self.agent)
        )
        stop = stop or "esc" * (self.report.kind == INTERRUPTED)
        return PromptReadiness(
            obstacle=obstacle,
            stop={"esc": route.ESC, "error": route.ERROR}.get(stop, ""),
            needs_user=obstacle == CODEX_LIST,
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Paste the text into the empty input box, and press Enter."""
        return await keyboard.type_prompt(self.rows, self.row, self.agent, prompt.text)


@dataclass(frozen=True, slots=True)
class UnavailableRoute:
    """A placeholder delivery method for an agent that has none. Every delivery fails with the reason `obstacle`."""

    obstacle: str
    needs_user: bool = False
    route_id: str = "none"

    async def check_readiness(self) -> PromptReadiness:
        return PromptReadiness(obstacle=self.obstacle, needs_user=self.needs_user)

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:  # noqa: ARG002
        return DeliveryResult(DeliveryStatus.FAILED, self.obstacle)


@dataclass(frozen=True, slots=True)
class MissingPluginRoute:
    """The prompt delivery method for a Claude Code session that runs outside sot-tui and has no plugin.

    Every delivery fails, with a message that says whether the plugin is not installed or just not loaded.
    """

    config_folder: str
    work: ThreadRunner
    route_id: str = "none"

    async def check_readiness(self) -> PromptReadiness:
        return PromptReadiness()

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:  # noqa: ARG002
        is_set_up = await self.work(lambda: is_plugin_installed(self.config_folder))
        return DeliveryResult(DeliveryStatus.FAILED, _PLUGIN_NOT_LOADED if is_set_up else _NO_PLUGIN)


class PromptRouter:
    """Chooses how to deliver each prompt, and recovers the results of interrupted deliveries."""

    def __init__(
        self,
        core: EngineCore,
        rows: RowManager,
        sessions: SessionWatcher,
        plugins: ClaudePluginConnections,
        work: ThreadRunner,
    ) -> None:
        self._core, self._rows, self._sessions, self._plugins, self._work = core, rows, sessions, plugins, work
        self._began = core.home.clock.now()

    def choose_route(self, agent: AgentView, prompt: StoredPrompt) -> PromptRoute:
        fleet = self._core.fleet
        row, session = agent.row, agent.session
        key = session.agent if session else agent_kind_in_terminal(row)
        channel = catalog.get_agent_definition(key).prompts_by
        if plugin := session and self._plugins.get_route_for_pid(session.pid):
            return (
                TypingRoute(self._rows, row.id, key, NO_REPORT, plugin)
                if row and plugin.is_refusing_prompts
                else plugin
            )
        if prompt.first_task and (folder := self._find_unexpected_conversation_folder(agent)):
            where = paths.abbreviate_home(folder, fleet.user_home)
            obstacle = f"its conversation is in another folder, {where}. End it and run it again"
            return UnavailableRoute(obstacle, needs_user=True)
        if session and channel == SERVER and (direct := self._choose_server_route(session, row, prompt)):
            return direct
        report = agent.evidence.best_status_report
        is_expected = channel == PLUGIN or (channel == SERVER and session is None)
        in_container = session is not None and session.elsewhere  # no plugin of ours runs in a container
        if (
            is_expected
            and not in_container
            and self._core.home.clock.now() < max(self._began, report.since) + CONNECT_SECS
        ):
            return UnavailableRoute(obstacle="it is not ready yet")
        if row is None:
            folder = (session.account if session else "") or catalog.get_agent_definition(key).config_folder(
                self._core.environ
            )
            return MissingPluginRoute(folder, self._work)
        return TypingRoute(self._rows, row.id, key, report._replace(kind=session.report.kind) if session else report)

    def _find_unexpected_conversation_folder(self, agent: AgentView) -> str:
        """Return the folder of an agent's conversation if it is not the one that the user chose, or else ""."""
        row = self._rows.find_terminal(agent.workspace_id)
        if row and agent.session and get_adapter(agent.session.agent).has_folder_option(row.arguments):
            return ""
        return agent.stray_folder

    def _choose_server_route(
        self, session: Session, row: RowSnapshot | None, prompt: StoredPrompt
    ) -> PromptRoute | None:
        """Return a way to send the prompt directly to Codex, or None if it should be typed into the terminal.

        Typing is sometimes better, because it supports every slash command and always reaches the conversation on
        screen.
        """
        if row and (session.door != BY_SERVER or session.maybe_left or parse_slash_command(prompt.text)):
            return None
        if session.maybe_left and not session.pid:
            return UnavailableRoute(obstacle="its terminal may have closed, or left this conversation")
        if session.door == BY_SERVER:
            return server_route.ServerRoute(self._sessions, session.id)
        return server_route.QueueCommandRoute(session, self._work)

    async def recover_interrupted_delivery(
        self, agent: AgentView, prompt: StoredPrompt, waited: float
    ) -> DeliveryResult | None:
        """Return the result of a delivery that an earlier engine started, or None if it should be retried later."""
        session, result = agent.session, None
        may_reconnect = (
            prompt.attempt.startswith((plugin_route.ATTEMPT_PREFIX, server_route.ATTEMPT_PREFIX))
            and waited < RECOVER_SECS
        )
        if prompt.attempt.startswith(server_route.ATTEMPT_PREFIX):
            thread = prompt.attempt.removeprefix(server_route.ATTEMPT_PREFIX)
            result = await server_route.ServerRoute(self._sessions, thread).recover_delivery_result(prompt)
        elif plugin := session and self._plugins.get_route_for_pid(session.pid):
            result, may_reconnect = (
                await plugin.recover_delivery_result(prompt) if plugin.route_id == prompt.attempt else None,
                False,
            )
        return result or (None if may_reconnect else DeliveryResult(DeliveryStatus.UNKNOWN, "its delivery was cut off"))
