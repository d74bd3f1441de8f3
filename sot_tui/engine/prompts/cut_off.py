"""Settles a delivery that was cut off, or that nobody confirmed: did the prompt arrive?

The agent's plugin or server is asked first, and then its own log decides. A prompt is sent again only on proof that it
never arrived. Whatever cannot be proved is left to the user.
"""

from sot_tui.agents.report import DONE, ERROR, IDLE, REPORT
from sot_tui.comm.facts import USER
from sot_tui.engine.prompts import keyboard, plugin_route, server_route
from sot_tui.engine.prompts.keyboard import BY_KEYS
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.terminals.conversation_excerpts import read_prompts_since
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.roster import get_roster
from sot_tui.hooks.hook_events import classify_prompt_sender
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.queue_file import StoredPrompt

RECOVER_SECS = 30.0
"""How long to wait for proof. On a busy machine, an agent needs that long to reconnect and to show its session."""
LOG_SECS = 5.0
"""How long an agent is given to report and log a prompt, before its silence means anything."""

_DELIVERED = DeliveryResult(DeliveryStatus.DELIVERED)
_UNKNOWN = DeliveryResult(DeliveryStatus.UNKNOWN, "its delivery was cut off")


class CutOffDeliveries:
    """Finds out whether a prompt arrived after its delivery began but gave no clear result. It keeps no state."""

    def __init__(
        self,
        core: EngineCore,
        rows: RowManager,
        sessions: SessionWatcher,
        plugins: plugin_route.ClaudePluginConnections,
    ) -> None:
        self._core = core
        self._rows = rows
        self._sessions = sessions
        self._plugins = plugins

    async def settle(self, agent: AgentView, prompt: StoredPrompt, waited: float) -> DeliveryResult | None:
        """Return what became of a prompt, or None to be asked again. `waited` is the time since the first call."""
        answer = await self._ask_channel(agent, prompt)
        if answer and answer.status is not DeliveryStatus.UNKNOWN:
            return answer
        # A channel that says "unknown" has had the prompt, so the log can only confirm it.
        may_be_lost = answer is None and waited >= LOG_SECS and not self._may_still_arrive(agent, prompt, waited)
        if proof := await self._consult_log(agent, prompt, may_be_lost=may_be_lost):
            return proof
        if waited < RECOVER_SECS:
            return None
        return answer or _UNKNOWN

    async def _ask_channel(self, agent: AgentView, prompt: StoredPrompt) -> DeliveryResult | None:
        """Ask the server or plugin that was given the prompt. Return None if there is none, or it cannot tell yet."""
        if prompt.attempt.startswith(server_route.ATTEMPT_PREFIX):
            thread_id = prompt.attempt.removeprefix(server_route.ATTEMPT_PREFIX)
            return await server_route.ServerRoute(self._sessions, thread_id).recover_delivery_result(prompt)
        plugin = self._find_plugin(agent)
        if plugin and plugin.route_id == prompt.attempt:
            return await plugin.recover_delivery_result(prompt)
        return None

    def _find_plugin(self, agent: AgentView) -> plugin_route.PluginRoute | None:
        return self._plugins.get_route_for_pid(agent.session.pid) if agent.session else None

    def _may_still_arrive(self, agent: AgentView, prompt: StoredPrompt, waited: float) -> bool:
        """Return whether the channel that was given the prompt may still be holding it."""
        if prompt.attempt == server_route.QueueCommandRoute.route_id:
            return True  # Codex's own queue cannot be read
        if prompt.attempt == BY_KEYS:
            return False
        plugin = self._find_plugin(agent)
        was_reloaded = plugin is not None and plugin.route_id != prompt.attempt
        return not was_reloaded and waited < RECOVER_SECS

    async def _consult_log(self, agent: AgentView, prompt: StoredPrompt, *, may_be_lost: bool) -> DeliveryResult | None:
        """Return what the agent's log proves about a prompt, or None if it proves nothing.

        A prompt in the log was delivered. Its absence counts only with `may_be_lost`, and only if the agent has run no
        turn since. In our own terminal the input box then decides, because the text may still stand there.
        """
        began = prompt.attempted_at or 0.0
        if not began:  # the log may hold an earlier prompt with the same text
            return None
        try:
            logged = await self._core.pool.run(read_prompts_since, self._core, agent, began)
        except FileNotFoundError:  # an agent creates its log at the first prompt
            logged = None
        except OSError:
            return None
        if any(_is_logged_as(prompt, text) for text in logged or ()):
            return _DELIVERED
        if any(classify_prompt_sender(text) == USER for text in logged or ()):
            return None  # it may be this prompt, edited by the user or rewritten by a hook
        if not may_be_lost:
            return None
        agent = get_roster(self._core.fleet).refresh(agent)
        if not await self._has_run_no_turn(agent, began, has_log=logged is not None):
            return None
        if agent.row is None:
            may_run_without_turn = prompt.text.startswith("/")
            return None if may_run_without_turn else DeliveryResult(DeliveryStatus.NOT_NOW)
        age = self._core.home.clock.now() - began
        return await keyboard.finish_typing(self._rows, agent.row.id, agent.kind, prompt, age)

    async def _has_run_no_turn(self, agent: AgentView, began: float, *, has_log: bool) -> bool:
        """Return whether an agent is idle, and shows no turn that a prompt missing from its log could have begun."""
        report = agent.evidence.best_status_report
        if agent.end_reason or agent.evidence.session.maybe_left or report.state not in {IDLE, DONE, ERROR}:
            return False
        if agent.session is None and not has_log:
            return False
        if agent.row is None:  # the user may since have opened another conversation, which we could not see
            return report.since < began
        if agent.session and has_log:
            return True
        # A new conversation has no log, but neither has an agent that keeps none. Only the same process's own report
        # tells them apart: it is unchanged, or is the `idle` with which the agent finished starting.
        if agent.row.report.source != REPORT or (agent.row.started_at or 0.0) >= began:
            return False
        if agent.row.report.since < began:
            return True
        snapshot = await self._rows.screens.read_screen(agent.row.id)  # the fleet also calls a seen `done` idle
        return isinstance(snapshot, TerminalSnapshot) and snapshot.signs.report.state == IDLE


def _is_logged_as(prompt: StoredPrompt, logged: str) -> bool:
    return logged.split() == prompt.text.split() or keyboard.is_logged_as(prompt, logged)
