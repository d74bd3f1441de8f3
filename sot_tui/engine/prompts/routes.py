"""Chooses how to deliver a prompt, so that the model gets the same request as if the user had typed it."""

lazy import asyncio

from sot_tui.agents import abilities, catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.adapters.server import parse_slash_command
from sot_tui.agents.prompts import keybindings, syntax
from sot_tui.agents.report import IDLE, NO_REPORT, REPORT
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base import paths
from sot_tui.base.clock import is_within
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine.prompts import plugin_route, server_route
from sot_tui.engine.prompts.argument_route import ArgumentRoute
from sot_tui.engine.prompts.attaching import Addressee, open_attachment_store
from sot_tui.engine.prompts.cut_off import CutOffDeliveries
from sot_tui.engine.prompts.keyboard import BY_KEYS, TypingOrPluginRoute, TypingRoute
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.fleet.agent_keys import PLUGIN, SERVER
from sot_tui.fleet.terminals import LOADING, agent_kind_in_terminal, is_loading_conversation
lazy from sot_tui.agents.prompts.attachments import AttachmentStore
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.queue_file import StoredPrompt
lazy from sot_tui.fleet.values.terminals import RowSnapshot

CONNECTING = "it is not ready yet"
CONNECT_SECS = 4.0
"""How long to wait for a plugin or server to connect, after the engine or the agent starts, or its state changes."""
SESSION_SECS = 0.5
"""The shorter wait for an idle agent that shows no session, as in a sandbox. A plugin is found only by its session."""
SETTLE_SECS = {BY_KEYS: 2.0, "command": 8.0, "server": 0.3}
"""How long an agent may still appear idle after a delivery, by the prefix of `PromptRoute.route_id`."""


class UnavailableRoute(Record):
    """A placeholder delivery method for an agent that has none. Every delivery fails with the reason `obstacle`."""

    obstacle: str
    needs_user: bool = False
    route_id: str = "none"

    async def check_readiness(self) -> PromptReadiness:
        return PromptReadiness(obstacle=self.obstacle, needs_user=self.needs_user)

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:  # noqa: ARG002
        return DeliveryResult(DeliveryStatus.FAILED, self.obstacle)


class AttachingRoute(Record):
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
        route = self.route
        addressee = self.addressee
        try:
            await self.work(lambda: self.store.require_copies(prompt.text))
        except RefusedError as refused:
            return DeliveryResult(DeliveryStatus.FAILED, refused.message)
        await self.work(lambda: self.store.record_user(prompt.text, addressee.row))
        if isinstance(route, TypingRoute | server_route.ServerRoute) and addressee.takes_images(prompt.text):
            expanded = self.store.expand(prompt.text, images=True, mentions=addressee.expands_mentions)
            return await route.deliver_with_images(prompt.id, expanded)
        return await route.deliver(prompt.replace(text=self.store.expand(prompt.text).texts[0]))


class PromptRouter:
    """Chooses how to deliver each prompt, and recovers the results of interrupted deliveries."""

    def __init__(
        self,
        core: EngineCore,
        rows: RowManager,
        sessions: SessionWatcher,
        plugins: plugin_route.ClaudePluginConnections,
        work: ThreadRunner,
        stopping: asyncio.Event | None = None,
    ) -> None:
        """Once `stopping` is set, the routes begin to type no prompt."""
        self._core = core
        self._rows = rows
        self._sessions = sessions
        self._plugins = plugins
        self._work = work
        self._stopping = stopping
        self._cut_off = CutOffDeliveries(core, rows, sessions, plugins)
        self._began = core.home.clock.now()

    def choose_route(self, agent: AgentView, prompt: StoredPrompt) -> PromptRoute:
        route = self._choose_plain_route(agent, prompt)
        if prompt.attach and syntax.list_attachments(prompt.text):
            return AttachingRoute(route, Addressee.from_agent(agent), open_attachment_store(self._core), self._work)
        return route

    def _choose_plain_route(self, agent: AgentView, prompt: StoredPrompt) -> PromptRoute:
        """Choose the most reliable way to send a prompt, without regard to its attachments.

        An agent's plugin or server is worth a short wait. Without either, the prompt is typed. Outside our terminals
        nothing can be typed, so the last resort is a route that explains the failure.
        """
        fleet = self._core.fleet
        row = agent.row
        session = agent.session
        agent_kind = session.agent if session else agent_kind_in_terminal(row)
        channel = catalog.get_agent_definition(agent_kind).prompts_by
        plugin = self._plugins.get_route_for_pid(session.pid) if session else None
        if plugin:
            return self._choose_typing_or_plugin(agent, agent_kind, plugin, prompt)
        folder = self._find_unexpected_conversation_folder(agent) if prompt.first_task else ""
        if folder:
            where = paths.abbreviate_home(folder, fleet.user_home)
            obstacle = f"its conversation is in another folder, {where}. End it and run it again"
            return UnavailableRoute(obstacle, needs_user=True)
        direct = self._choose_server_route(session, row, prompt) if session and channel == SERVER else None
        if direct:
            return direct
        report = agent.evidence.best_status_report
        # A plugin or server knows the agent's state better than its screen shows it.
        is_expected = channel == PLUGIN or (channel == SERVER and session is None)
        in_container = session is not None and session.elsewhere  # no plugin of ours runs in a container
        now = self._core.home.clock.now()
        started = agent.evidence.started
        # An idle agent without a session may never show one, as in a sandbox, so the wait is shorter. It stays long if
        # the agent is older than this engine, because its plugin has to reconnect.
        if channel == PLUGIN and session is None and report.source == REPORT and report.state == IDLE:
            is_older = started is None or started < self._began
            may_reconnect = is_older and is_within(now, self._began, CONNECT_SECS)
            is_expected = may_reconnect or is_within(now, report.since, SESSION_SECS)
        is_recent = any(is_within(now, moment, CONNECT_SECS) for moment in (self._began, started, report.since))
        if is_expected and not in_container and is_recent:
            return UnavailableRoute(obstacle=CONNECTING)
        if row is None:
            default_folder = catalog.get_agent_definition(agent_kind).default_folder(self._core.environ)
            return plugin_route.MissingPluginRoute(agent.evidence.session.account or default_folder, self._work)
        return self._choose_terminal_route(agent, row, agent_kind, prompt)

    def _choose_typing_or_plugin(
        self, agent: AgentView, agent_kind: str, plugin: plugin_route.PluginRoute, prompt: StoredPrompt
    ) -> PromptRoute:
        """Prefer typing, because Claude Code does not treat a plugin's prompt as the user's.

        It leaves out the mode's instructions, the environment and the skills until the first tool has run, and auto
        mode takes no approval from it.
        """
        if agent.row is None:
            return plugin
        typing = TypingRoute(self._rows, agent.row.id, agent_kind, NO_REPORT, plugin, self._stopping, prompt)
        has_attachments = prompt.attach and syntax.list_attachments(prompt.text)
        if plugin.is_refusing_prompts or has_attachments:
            return typing
        needs_typing = _is_exact_only_if_typed(prompt)
        if not needs_typing and _is_better_not_typed(prompt):
            return plugin
        home = self._core.home
        default_folder = catalog.get_agent_definition(agent_kind).default_folder(self._core.environ)
        config_folder = agent.evidence.session.account or default_folder
        return TypingOrPluginRoute(
            typing,
            plugin,
            lambda: self._work(keybindings.is_enter_rebound, home.disk, config_folder),
            is_starting=agent.status(home.clock.now()).is_starting,
            waits_for_user=needs_typing,
        )

    def _choose_terminal_route(
        self, agent: AgentView, row: RowSnapshot, agent_kind: str, prompt: StoredPrompt
    ) -> PromptRoute:
        definition = self._rows.get_definition(agent_kind)
        if prompt.first_task and definition.task and not abilities.takes_prompts(definition):
            return ArgumentRoute(self._rows, row.id)
        if is_loading_conversation(agent.row, agent.session, self._core.home.clock.now()):
            return UnavailableRoute(LOADING)
        report = agent.evidence.best_status_report
        if session := agent.session:  # only its log tells whether the last turn was interrupted
            report = report.replace(kind=session.report.kind)
        return TypingRoute(self._rows, row.id, agent_kind, report, stopping=self._stopping, prompt=prompt)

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
        if row and (session.channel != BY_SERVER or session.maybe_left or parse_slash_command(prompt.text)):
            return None
        if session.maybe_left and not session.pid:
            return UnavailableRoute(obstacle="its terminal may have closed, or left this conversation")
        if session.channel == BY_SERVER:
            return server_route.ServerRoute(self._sessions, session.id)
        return server_route.QueueCommandRoute(session, self._work)

    async def recover_interrupted_delivery(
        self, agent: AgentView, prompt: StoredPrompt, waited: float
    ) -> DeliveryResult | None:
        """Return the result of a delivery that an earlier engine started, or None if it should be retried later."""
        return await self._cut_off.settle(agent, prompt, waited)


def _is_exact_only_if_typed(prompt: StoredPrompt) -> bool:
    """Return whether a prompt would reach Claude Code unchanged only by typing, and not through the plugin.

    A plugin's prompt can neither attach a file nor begin with a slash. Typing, however, expands even unwanted mentions.
    """
    if prompt.attach and syntax.find_references(prompt.text):
        return True
    return syntax.begins_with_literal_slash(prompt.text) and not syntax.list_mentions(prompt.text)


def _is_better_not_typed(prompt: StoredPrompt) -> bool:
    text = prompt.text
    return syntax.is_slash_command(text) or syntax.is_altered_by_typing(text) or _must_not_speak_for_user(prompt)


def _must_not_speak_for_user(prompt: StoredPrompt) -> bool:
    """Return whether a prompt may hold others' words. Typed, it could approve an action or attach any file."""
    if prompt.attach or prompt.first_task:
        return False
    is_automatic = prompt.continuation is not None
    return is_automatic or syntax.has_quotation(prompt.text) or bool(syntax.list_mentions(prompt.text))
