"""Delivers prompts to Codex through its server, or through `codex queue` if it runs without one."""

import subprocess
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.adapters.server import AgentServer, parse_slash_command
from sot_tui.agents.prompts.attachments import ExpandedPrompt
from sot_tui.agents.report import ERROR, IDLE
from sot_tui.agents.sessions.session import INTERRUPTED, Session
from sot_tui.base.errors import RefusedError
from sot_tui.comm.facts import USER
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.hooks.hook_events import classify_prompt_sender
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher
lazy from sot_tui.fleet.queue_file import StoredPrompt

ATTEMPT_PREFIX = "server:"

_STOPS = {"interrupted": route.ESC, "failed": route.ERROR}
_NO_SERVER = "its server does not answer"


class ServerRoute:
    """Delivers prompts to one Codex conversation through the Codex server."""

    def __init__(self, sessions: SessionWatcher, thread_id: str) -> None:
        self._sessions = sessions
        self._thread_id = thread_id
        self.route_id = ATTEMPT_PREFIX + thread_id

    async def check_readiness(self) -> PromptReadiness:
        """Ask the Codex server whether it can accept a prompt. It is more up to date than the engine's own state."""
        try:
            turns = await self._call_server(lambda server: server.fetch_latest_turns(self._thread_id))
        except OSError:
            return PromptReadiness(obstacle=_NO_SERVER)
        except RefusedError as refused:
            return PromptReadiness(obstacle=refused.message)
        if turns is None:
            return PromptReadiness(busy=True)
        by_user = [turn for turn in turns if classify_prompt_sender(turn.prompt) == USER]
        return route.check_idle_agent_readiness(
            (turn.id, _STOPS.get(turn.status, ""), turn.answer) for turn in turns[:1] + by_user[:1]
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Start a turn with the prompt."""
        return await self.deliver_with_images(prompt.id, ExpandedPrompt((prompt.text,)))

    async def deliver_with_images(self, prompt_id: str, prompt: ExpandedPrompt) -> DeliveryResult:
        """Start a turn. The text refers to each image by the label that Codex gives it."""
        labelled = (f"[Image #{number}]{text}" for number, text in enumerate(prompt.texts[1:], 1))
        text = prompt.texts[0] + "".join(labelled)
        try:
            started = await self._call_server(
                lambda server: server.start_turn_if_idle(self._thread_id, text, prompt_id, prompt.images)
            )
        except RefusedError as refused:
            return DeliveryResult(DeliveryStatus.FAILED, refused.message)
        except OSError:
            return DeliveryResult(DeliveryStatus.UNKNOWN, _NO_SERVER)
        return DeliveryResult(DeliveryStatus.DELIVERED if started else DeliveryStatus.NOT_NOW)

    async def send_now(self, text: str) -> None:
        """Send a message without waiting for the turn's end. Raises RefusedError or OSError."""
        await self._call_server(lambda server: server.send_user_message(self._thread_id, text))

    async def interrupt(self) -> bool:
        """Stop the running turn, and return whether there was one. Raises RefusedError."""
        try:
            return await self._call_server(lambda server: server.interrupt_turn(self._thread_id))
        except OSError as error:
            raise RefusedError(_NO_SERVER) from error

    async def stop_background_commands(self) -> None:
        with suppress(OSError):  # they have ended with the server
            await self._call_server(lambda server: server.stop_background_commands(self._thread_id))

    async def recover_delivery_result(self, prompt: StoredPrompt) -> DeliveryResult | None:
        """Find out whether an interrupted delivery succeeded, by looking for the prompt in the Codex conversation.

        Return None if the Codex server cannot tell yet.
        """
        if parse_slash_command(prompt.text):
            return DeliveryResult(DeliveryStatus.UNKNOWN, "Codex did not confirm it")
        try:
            has_message = await self._call_server(
                lambda server: server.was_message_delivered(self._thread_id, prompt.id)
            )
        except OSError, RefusedError:
            return None
        if has_message is None:
            return None
        return DeliveryResult(DeliveryStatus.DELIVERED if has_message else DeliveryStatus.NOT_NOW)

    async def _call_server[T](self, function: Callable[[AgentServer], T]) -> T:
        def call_with_owning_server() -> T:
            server = next(
                (server for server in self._sessions.list_servers() if server.has_thread(self._thread_id)), None
            )
            if server is None:
                raise RefusedError(_NO_SERVER)
            return function(server)

        return await self._sessions.run_in_server_thread(call_with_owning_server)


class QueueCommandRoute:
    """Delivers prompts by running `codex queue`.

    Used for a Codex session that has no server (`--no-daemon`) and runs in a terminal outside sot-tui.
    """

    route_id = "command"

    def __init__(self, session: Session, blocking: ThreadRunner) -> None:
        self._session = session
        self._blocking = blocking

    async def check_readiness(self) -> PromptReadiness:
        """Return whether Codex can accept a prompt, judging by the state in its session log."""
        report = self._session.report
        if (report.state, report.kind) == (IDLE, INTERRUPTED):
            return PromptReadiness(
                obstacle="without a server, Codex takes the first prompt after Esc only in its terminal",
                needs_typing=True,
            )
        return PromptReadiness(busy=report.state not in {IDLE, ERROR})

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Put a prompt into Codex's own queue, from which an idle session takes it within seconds."""
        if command := parse_slash_command(prompt.text):
            return DeliveryResult(DeliveryStatus.FAILED, f"Codex takes /{command[0]} only in its own terminal")
        try:
            taken = await self._blocking(get_adapter(self._session.agent).queue_message, self._session, prompt.text)
        except subprocess.TimeoutExpired:
            return DeliveryResult(DeliveryStatus.UNKNOWN, "Codex did not confirm it")
        except OSError, ValueError:
            taken = False
        return (
            DeliveryResult(DeliveryStatus.DELIVERED)
            if taken
            else DeliveryResult(DeliveryStatus.FAILED, "codex queue did not take it")
        )
