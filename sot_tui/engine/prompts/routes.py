"""Chooses how to deliver a prompt: through the agent's plugin or server if available, else by typing it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.adapters.server import parse_slash_command
from sot_tui.agents.prompting import syntax
from sot_tui.agents.report import IDLE, NO_REPORT, REPORT
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.engine.prompts import keyboard, plugin_route, server_route
from sot_tui.engine.prompts.attaching import Addressee, open_attachment_store
from sot_tui.engine.prompts.keyboard import BY_KEYS, TypingRoute
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.engine.terminals.conversation_excerpts import read_prompts_since
from sot_tui.fleet.agent_keys import PLUGIN, SERVER
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import agent_kind_in_terminal

if TYPE_CHECKING:
    from sot_tui.agents.prompting.attachments import AttachmentStore
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.engine.sessions.session_watch import SessionWatcher
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.queue_file import StoredPrompt
    from sot_tui.fleet.values import RowSnapshot

CONNECTING = "it is not ready yet"
CONNECT_SECS = 4.0
"""How long to wait for a plugin or server to connect, after the engine or the agent starts, or its state changes."""
SESSION_SECS = 0.5
"""The shorter wait for an idle agent that shows no session, as in a sandbox. A plugin is found only by its session."""
RECOVER_SECS = 30.0
"""How long to wait for an interrupted delivery's route to reconnect, before its result counts as unknown."""
LOG_SECS = 5.0
"""How long an agent is given to report and log a prompt that was being typed when the engine was killed."""
SETTLE_SECS = {BY_KEYS: 2.0, "command": 8.0, "server": 0.3}
"""How long an agent may still appear idle after a delivery, by the prefix of `PromptRoute.route_id`."""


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
class AttachingRoute:
    """Gives another route a prompt's attachments in the best form that it takes."""

    route: PromptRoute
    addressee: Addressee
    store: AttachmentStore
    work: ThreadRunner

    @property
    def route_id(self) -> str:
        return self.route.route_id

    async def check_readiness(self) -> PromptReadiness:
        return await self.route.check_readiness()

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        route, addressee = self.route, self.addressee
        try:
            await self.work(lambda: self.store.require_copies(prompt.text))
        except RefusedError as refused:
            return DeliveryResult(DeliveryStatus.FAILED, refused.message)
        if isinstance(route, TypingRoute | server_route.ServerRoute) and addressee.takes_images(prompt.text):
            expanded = self.store.expand(prompt.text, images=True, mentions=addressee.expands_mentions)
            return await route.deliver_with_images(prompt.id, expanded)
        return await route.deliver(prompt._replace(text=self.store.expand(prompt.text).texts[0]))


class PromptRouter:
    """Chooses how to deliver each prompt, and recovers the results of interrupted deliveries."""

    def __init__(
        self,
        core: EngineCore,
        rows: RowManager,
        sessions: SessionWatcher,
        plugins: plugin_route.ClaudePluginConnections,
        work: ThreadRunner,
    ) -> None:
        self._core, self._rows, self._sessions, self._plugins, self._work = core, rows, sessions, plugins, work
        self._began = core.home.clock.now()

    def choose_route(self, agent: AgentView, prompt: StoredPrompt) -> PromptRoute:
        route = self._choose_plain_route(agent, prompt)
        if prompt.attach and syntax.list_attachments(prompt.text):
            return AttachingRoute(route, Addressee.from_agent(agent), open_attachment_store(self._core), self._work)
        return route

    def _choose_plain_route(self, agent: AgentView, prompt: StoredPrompt) -> PromptRoute:
        fleet = self._core.fleet
        row, session = agent.row, agent.session
        key = session.agent if session else agent_kind_in_terminal(row)
        channel = catalog.get_agent_definition(key).prompts_by
        if plugin := session and self._plugins.get_route_for_pid(session.pid):
            return (
                TypingRoute(self._rows, row.id, key, NO_REPORT, plugin)
                if row and (plugin.is_refusing_prompts or _is_exact_only_if_typed(prompt))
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
        now, started = self._core.home.clock.now(), agent.evidence.started
        if channel == PLUGIN and session is None and report.source == REPORT and report.state == IDLE:
            may_reconnect = started < self._began and now < self._began + CONNECT_SECS
            is_expected = may_reconnect or now < report.since + SESSION_SECS
        if is_expected and not in_container and now < max(self._began, started, report.since) + CONNECT_SECS:
            return UnavailableRoute(obstacle=CONNECTING)
        if row is None:
            folder = (session.account if session else "") or catalog.get_agent_definition(key).default_folder(
                self._core.environ
            )
            return plugin_route.MissingPluginRoute(folder, self._work)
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
        may_learn_more = (
            prompt.attempt.startswith((plugin_route.ATTEMPT_PREFIX, server_route.ATTEMPT_PREFIX))
            and waited < RECOVER_SECS
        )
        if typed := re.fullmatch(rf"{BY_KEYS}:(\d+\.\d+)", prompt.attempt):
            may_learn_more = waited < LOG_SECS
            result = await self._recover_typing(agent, prompt, float(typed[1]), has_settled=not may_learn_more)
        elif prompt.attempt.startswith(server_route.ATTEMPT_PREFIX):
            thread = prompt.attempt.removeprefix(server_route.ATTEMPT_PREFIX)
            result = await server_route.ServerRoute(self._sessions, thread).recover_delivery_result(prompt)
        elif plugin := session and self._plugins.get_route_for_pid(session.pid):
            result, may_learn_more = (
                await plugin.recover_delivery_result(prompt) if plugin.route_id == prompt.attempt else None,
                False,
            )
        return result or (
            None if may_learn_more else DeliveryResult(DeliveryStatus.UNKNOWN, "its delivery was cut off")
        )

    async def _recover_typing(
        self, agent: AgentView, prompt: StoredPrompt, began: float, *, has_settled: bool
    ) -> DeliveryResult | None:
        """Return what the conversation or the input box proves about a typed prompt, or None."""
        try:
            logged = await self._work(lambda: read_prompts_since(self._core, agent, began))
        except OSError:
            return None
        if logged:
            has_arrived = any(keyboard.is_logged_as(prompt, text) for text in logged)
            return DeliveryResult(DeliveryStatus.DELIVERED) if has_arrived else None
        row = get_roster(self._core.fleet).refresh(agent).row
        if not has_settled or row is None or (logged is None and agent.session is None):  # a new session has no log
            return None
        if row.report.source != REPORT or max(row.started, row.report.since) >= began:
            return None  # only the agent's own, unchanged report shows that no turn has run
        return await keyboard.finish_typing(self._rows, row.id, agent.kind, prompt, self._core.home.clock.now() - began)


def _is_exact_only_if_typed(prompt: StoredPrompt) -> bool:
    """A plugin's prompt can neither attach a file nor begin with a slash. Typing expands even unwanted mentions."""
    return prompt.attach or (syntax.begins_with_literal_slash(prompt.text) and not syntax.list_mentions(prompt.text))
