"""Queues prompts for agents. Runs one worker per prompt queue, and saves a removed agent's prompts as drafts."""

import asyncio
import os
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial

from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.client import (
    PROMPT_CHARS,
    UNSENT_PROMPT,
    CommandOutcome,
    EventTopic,
    SavedDraft,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.engine.features import add_service
from sot_tui.engine.limits.hand_over_journal import HandOverJournal
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.prompts import escape_key
from sot_tui.engine.prompts.attaching import Addressee, has_files_to_attach
from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections
from sot_tui.engine.prompts.queues import PromptQueueStore
from sot_tui.engine.prompts.routes import PromptRouter
from sot_tui.engine.prompts.worker import RETRY_SECS, TICK_SECS, PromptQueueWorker
from sot_tui.engine.service_supervisor import cancel_and_wait, poll_until, wait_for_event
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import parse_terminal_id
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.fleet.queue_file import BY_USER, INTERRUPTED, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.prompts import CONTINUE_PROMPT, NO_QUEUE, Continuation
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView

REPLY_SECS = 3.0
"""How long a sender waits to learn whether an idle agent accepted the prompt."""
START_SECS = 10.0
"""How long a command waits for the dispatcher to start."""
GONE_SECS = 15.0
"""How long an agent may be missing from the list before its queue becomes drafts."""
FINISH_SECS = 4.0
"""How long a stopping engine waits for the deliveries that are under way."""
SCAN_SECS = 0.05
"""The shortest interval between two looks at the queues' workers."""


@dataclass(slots=True)
class _QueueRunner:
    """The background task that delivers one queue's prompts, with its worker and its synchronization events."""

    worker: PromptQueueWorker
    task: asyncio.Task[None] | None = None
    wake: asyncio.Event = field(default_factory=asyncio.Event)
    """Set to make the task take its next step at once."""
    stepped: asyncio.Event = field(default_factory=asyncio.Event)
    """Set at the end of the next step. A step that is already running does not count."""
    is_stepping: bool = False
    agent: AgentView | None = None
    last_inputs: object = None
    """The queue and the agent's state at the last look. The worker is woken when either has changed."""
    conversation: str = ""
    """The key of the agent's last known conversation, if it runs outside sot-tui's terminals."""


class QueueNotChanged(RefusedError):
    """An edit of a prompt queue was refused."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"Not changed: {reason}")
        self.reason = reason


class PromptDispatcher:
    """Accepts prompts, queues them per agent, and runs the workers that deliver them.

    It owns the queue store, the connections of Claude Code's plugins, and one worker for each queue key.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._work = core.pool.run
        self._sessions = core.get(create_session_watcher)
        self._drafts = core.get(open_user_store)
        self._terminals = core.get(TerminalServices)
        self._hand_overs = core.get(HandOverJournal)
        self._queues = PromptQueueStore(core)
        self._changed = asyncio.Event()
        self._running = asyncio.Event()
        self._stopping = asyncio.Event()
        self.plugins = ClaudePluginConnections(self._changed.set)
        self._runners: dict[str, _QueueRunner] = {}
        self._rows: RowManager
        self._routes: PromptRouter

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Deliver queued prompts until cancelled."""
        rows = await self._terminals.wait_for_rows()
        await self._queues.load()
        # If the journal is unreadable, the hand-over service reports that and continues no hand-over.
        with suppress(UnreadableError):
            await self._hand_overs.load()
        self._rows = rows
        self._routes = PromptRouter(self._core, rows, self._sessions, self.plugins, self._work, self._stopping)
        stop_listening = self._core.subscribe_to_changes(self._changed.set)
        try:
            self._running.set()
            while True:
                self._changed.clear()
                self._start_and_wake_workers()
                mark_healthy()
                await asyncio.sleep(SCAN_SECS)
                await self._changed.wait()
        finally:
            self._running.clear()
            stop_listening()
            runners = self._runners
            self._runners = {}
            await cancel_and_wait(*(runner.task for runner in runners.values() if runner.task))

    async def finish_deliveries(self) -> None:
        """Begin no further delivery, and give those under way a moment to end. Call it before the socket closes.

        Without its plugin's connection, an agent could not confirm a prompt, and the next one would be typed instead.
        """
        self._stopping.set()
        await poll_until(self._clock, lambda: not self._is_any_worker_stepping(), FINISH_SECS, SCAN_SECS)

    def _is_any_worker_stepping(self) -> bool:
        return any(runner.is_stepping for runner in self._runners.values())

    async def wait_until_running(self) -> PromptQueueStore:
        await self._running.wait()
        return self._queues

    # -- commands ----------------------------------------------------------------------------------------------------

    async def send_prompt(
        self, agent_id: str, text: str, prompt_id: str, *, when: StartCondition = NOW
    ) -> SendPromptResult:
        """Add a prompt to an agent's queue. Repeating this with the same id does not send it twice."""
        return await self.accept(SendPrompt(agent_id, text, prompt_id, when=when))

    async def send_prompt_next(
        self, agent_id: str, text: str, prompt_id: str, *, first_task: bool = False
    ) -> SendPromptResult:
        """Queue a prompt ahead of the other prompts, and despite a pause or a usage limit."""
        return await self.accept(SendPrompt(agent_id, text, prompt_id, first_task), first=True)

    async def send_continue(
        self, agent_id: str, continuation: Continuation | None, *, ignores_limit: bool = False, wait: bool = False
    ) -> SendPromptResult:
        """Queue "continue" ahead of the other prompts, in place of an earlier one."""
        command = SendPrompt(agent_id, CONTINUE_PROMPT)
        return await self.accept(command, wait=wait, first=ignores_limit, continuation=continuation)

    async def accept(
        self,
        command: SendPrompt,
        *,
        wait: bool = False,
        first: bool = False,
        is_answer: bool = False,
        continuation: Continuation | None = None,
    ) -> SendPromptResult:
        """Queue a prompt for an agent and, with `wait`, wait briefly for its delivery.

        With `first`, `is_answer` or a `continuation`, it goes ahead of the other prompts and is delivered even if the
        queue is paused. With `first`, it does not wait for a usage limit either.
        """
        try:
            await self._require_queues_available()
            return await self._enqueue_prompt(command, continuation, wait=wait, first=first, is_answer=is_answer)
        except RefusedError as refused:
            return command.build_refusal(refused.message)

    @asynccontextmanager
    async def open_queues_for_editing(self) -> AsyncIterator[PromptQueueStore]:
        """Yield the prompt queue store, so that the caller can edit it.

        Raises QueueNotChanged if the queues are unavailable or the edit is refused.
        """
        try:
            await self._require_queues_available()
            yield self._queues
        except RefusedError as refused:
            raise QueueNotChanged(refused.message) from refused

    async def _require_queues_available(self) -> None:
        if not await wait_for_event(self._running, START_SECS):
            raise RefusedError("the queues are not available; sot-tui doctor says why")

    async def _enqueue_prompt(
        self, command: SendPrompt, continuation: Continuation | None, *, wait: bool, first: bool, is_answer: bool
    ) -> SendPromptResult:
        """Queue a prompt and, with `wait`, wait briefly for its delivery. Raises RefusedError if it is refused."""
        if not re.fullmatch(r"[\w-]{0,64}", command.id, re.ASCII):
            raise RefusedError("a prompt's id has up to 64 letters, digits, dashes and underscores")
        text = validate_prompt_text(command.text)
        agent, key = await self._find_agent_and_queue(command.to)
        name = labels.display_name(self._core.fleet, agent)
        owner = await self._read_agent_instance_id(agent)
        if get_roster(self._core.fleet).refresh(agent).end_reason:
            raise RefusedError(f"{name} has ended; run it again first")
        may_attach = command.attach or command.first_task
        has_files = may_attach and await has_files_to_attach(self._core, Addressee.from_agent(agent), text)
        await self._discard_replaced_agent_queue(key, owner)
        runner = self._get_or_create_queue_runner(key)
        continues = first or continuation is not None
        if continues or is_answer:
            skips_pause = True
        elif command.when.kind:  # a prompt with a start condition is for later, so it is no answer to a stopped turn
            skips_pause = False
        else:
            skips_pause = await self._should_skip_pause(agent, runner)
        prompt = StoredPrompt(
            id=command.id or os.urandom(16).hex(),
            text=text,
            queued_at=self._clock.now(),
            skips_pause=skips_pause,
            first_task=command.first_task,
            continuation=continuation,
            ignores_limit=first,
            when=command.when,
            attach=command.attach or has_files,
        )
        if wait:
            # The empty entry tells the worker that the sender is waiting. If delivery fails, it puts the reason there.
            runner.worker.refusals[prompt.id] = ""
        try:
            await self._queues.add_prompt(key, prompt, name, owner, continues=continues)
            self._start_and_wake_workers()
            if wait:
                await self._wait_until_prompt_sent_or_blocked(key, runner, prompt.id)
        finally:
            refusal = runner.worker.refusals.pop(prompt.id, "")
        if refusal:
            raise RefusedError(refusal)
        delivered = self._queues.was_delivered(prompt.id)
        message = self._format_send_result(key, name, delivered=delivered)
        return SendPromptResult(True, message, prompt.id, delivered)

    async def _save_as_draft(self, text: str, name: str, reason: str, prompt_id: str, conversation: str) -> str:
        """Save a prompt as a draft, for `conversation` if given. Return an error message, or "" on success."""
        recipients = (conversation,) if conversation else ()
        draft = SavedDraft(UNSENT_PROMPT + prompt_id, "", text, f"Prompt for {name}", reason, left=recipients)
        return await self._core.run_in_thread("storage", lambda: self._drafts.save_draft(draft))

    async def _should_skip_pause(self, agent: AgentView, runner: _QueueRunner) -> bool:
        """Return whether a new prompt answers or corrects a stopped turn, and so goes ahead of the paused ones."""
        queue = self._queues.queues.get(agent.queue_key, StoredPromptQueue())
        if not queue.pause_reason:
            return False
        # A `hold` is a pause that only the user can end. Any other pause ends when the stopped turn continues.
        pause_ends_by_itself = agent.will_continue(self._clock.now()) and not queue.hold
        if pause_ends_by_itself:
            return False
        runner.wake.set()  # the worker's last readiness may be seconds old
        await wait_for_event(runner.stepped, REPLY_SECS)
        if queue.hold:
            return queue.hold == INTERRUPTED or not runner.worker.readiness.busy
        return not runner.worker.is_turn_under_way()

    async def _wait_until_prompt_sent_or_blocked(self, key: str, runner: _QueueRunner, prompt_id: str) -> None:
        """Wake the worker, and wait up to `REPLY_SECS` until the queue is empty or the prompt is held up."""
        deadline = self._clock.monotonic() + REPLY_SECS
        runner.wake.set()
        while await wait_for_event(runner.stepped, deadline - self._clock.monotonic()):
            if key not in self._queues.queues or runner.worker.is_held_up(runner.agent, prompt_id):
                return

    def _format_send_result(self, key: str, name: str, *, delivered: bool) -> str:
        queue = self._core.fleet.queues.get(key, NO_QUEUE)
        count = len(queue.prompts)
        if delivered:
            return f"Sent to {name}, ahead of {count} queued" if count else f"Sent to {name}"
        if queue.wait_reason:
            return f"Queued for {name} ({count} waiting; {queue.wait_reason})"
        if queue.pause_reason:
            return f"Queued for {name} ({count} waiting; paused: {queue.pause_reason})"
        return f"Queued for {name} ({count} waiting)"

    async def set_queue_paused(self, to: str, *, paused: bool) -> CommandOutcome:
        """Pause or resume an agent's prompt queue. Call this inside `open_queues_for_editing`. Raises RefusedError."""
        agent, key = await self._find_agent_and_queue(to)
        name = labels.display_name(self._core.fleet, agent)
        if key not in self._queues.queues:
            raise RefusedError(f"nothing is queued for {name}")
        if not paused and agent.end_reason:
            raise RefusedError(f"{name} has ended; run it again first")

        def pause_or_resume(queue: StoredPromptQueue) -> StoredPromptQueue:
            if not paused:
                return queue.replace(hold="", pause_reason="", acknowledged=None)
            return queue.with_hold(BY_USER, "you paused it")

        await self._queues.update_queue(key, pause_or_resume)
        self._get_or_create_queue_runner(key).wake.set()
        action = "Paused" if paused else "Resumed"
        return CommandOutcome(succeeded=True, message=f"{action} the queue of {name}")

    async def find_agent(self, to: str) -> AgentView:
        """Return the agent that a command addresses. Raises RefusedError."""
        agent = get_roster(self._core.fleet).find(to)
        if agent is None or not agent.accepts_prompts:
            await self._sessions.rescan_and_wait()  # the agent may have started since the last scan
            agent = get_roster(self._core.fleet).find(to)
        if agent is None:
            raise RefusedError("that agent is no longer listed")
        return agent

    async def _find_agent_and_queue(self, to: str) -> tuple[AgentView, str]:
        agent = await self.find_agent(to)
        if key := agent.queue_key:
            return agent, key
        name = labels.display_name(self._core.fleet, agent)
        raise RefusedError(f"{name} cannot be prompted from here; send it a message instead")

    # -- workers -----------------------------------------------------------------------------------------------------

    def _get_or_create_queue_runner(self, key: str) -> _QueueRunner:
        if key not in self._runners:
            on_delivered = partial(self._terminals.forget_interrupted_turn, parse_terminal_id(key))
            worker = PromptQueueWorker(self._core, self._queues, self._routes, key, on_delivered, self._clear_way)
            self._runners[key] = _QueueRunner(worker)
        return self._runners[key]

    async def _clear_way(self, agent: AgentView) -> None:
        """Remove what a stopped turn has left in the way of the next prompt.

        After a usage limit, that is the limit's dialog. After an interrupt, the agent may have put the interrupted
        prompt back into its input box, and that text is moved to the drafts.
        """
        if agent.row is None:
            return
        plugin = self.plugins.get_route_for_pid(agent.session.pid) if agent.session else None
        if agent.status(self._clock.now()).state is State.LIMITED:
            await escape_key.close_usage_limit_dialog(self._rows, agent.row.id)
            return
        text = await plugin.take_restored_prompt() if plugin else ""
        if text:
            name = labels.display_name(self._core.fleet, agent)
            draft_id = os.urandom(16).hex()
            await self._save_as_draft(text, name, "You interrupted this prompt", draft_id, conversation="")

    def _start_and_wake_workers(self) -> None:
        """Start a task for each queue that lacks one, and wake the workers whose agent or queue has changed."""
        queues = self._queues.queues
        if not queues:
            return
        agents = {agent.queue_key: agent for agent in get_roster(self._core.fleet)}
        # A runner is kept after its queue has emptied, for as long as its agent is listed.
        self._runners = {key: runner for key, runner in self._runners.items() if key in agents or key in queues}
        for key, queue in queues.items():
            runner = self._get_or_create_queue_runner(key)
            self._update_runner(runner, queue, agents.get(key))
            self._start_worker_unless_running(key, runner)

    def _update_runner(self, runner: _QueueRunner, queue: StoredPromptQueue, agent: AgentView | None) -> None:
        """Give a runner the current view of its agent, and wake it if anything that affects delivery has changed."""
        evidence = agent.evidence if agent else None
        session = agent.session if agent else None
        plugin = self.plugins.get_route_for_pid(session.pid) if session else None
        plugin_state = plugin.state if plugin else None
        inputs = (queue, evidence, session, plugin_state)
        runner.agent = agent
        if agent:
            runner.conversation = agent.conversation_key
        if inputs != runner.last_inputs:
            runner.last_inputs = inputs
            runner.wake.set()

    def _start_worker_unless_running(self, key: str, runner: _QueueRunner) -> None:
        is_running = runner.task is not None and not runner.task.done()
        if is_running or self._stopping.is_set():
            return
        if runner.task:
            runner.task.result()  # if the previous task failed, raise its error for the supervisor to report
        runner.task = asyncio.create_task(self._run_worker(key, runner), name="sot-prompts")
        runner.task.add_done_callback(lambda _: self._changed.set())

    async def _run_worker(self, key: str, runner: _QueueRunner) -> None:
        """Take one delivery step after another, until the queue is empty or the engine stops.

        No step is taken before the terminals have been checked at startup, because an agent could wrongly look gone. If
        the agent does stay away, its queue becomes drafts.
        """
        last_seen = self._clock.monotonic()
        while key in self._queues.queues and not self._stopping.is_set():
            runner.wake.clear()
            runner.is_stepping = True
            # Whoever starts waiting during this step gets a new event, and so waits for a step that sees their change.
            stepped = runner.stepped
            runner.stepped = asyncio.Event()
            pause = RETRY_SECS
            try:
                prompt = self._queues.queues[key].prompts[0]
                is_handed_over = not prompt.attempt and self._hand_overs.holds_back(parse_terminal_id(key), prompt.id)
                has_started_up = self._rows.has_finished_startup_checks
                if is_handed_over:
                    self._queues.set_waiting_reason(key, "it is being handed over", "")
                elif has_started_up and runner.agent:
                    last_seen = self._clock.monotonic()
                    owner = await self._read_agent_instance_id(runner.agent)
                    await self._discard_replaced_agent_queue(key, owner)
                    pause = await runner.worker.deliver_next_prompt_if_ready(runner.agent)
                elif has_started_up and self._is_agent_gone(key, last_seen):
                    await self._convert_queue_to_drafts(key, runner.conversation)
            except RefusedError as refused:
                self._queues.set_waiting_reason(key, refused.message, "")
                pause = TICK_SECS
            finally:
                runner.is_stepping = False
                stepped.set()
            await wait_for_event(runner.wake, pause)
        # No further step will come, so release anyone who is waiting for one.
        runner.stepped.set()
        runner.stepped = asyncio.Event()

    # -- queues without an agent -------------------------------------------------------------------------------------

    def _is_agent_gone(self, key: str, last_seen: float) -> bool:
        """Return whether an unlisted agent counts as gone: its terminal was removed, or it has stayed away too long."""
        row_id = parse_terminal_id(key)
        if row_id and self._rows.find_terminal(row_id) is None:
            return row_id not in self._rows.hidden_ids
        return self._clock.monotonic() > last_seen + GONE_SECS

    async def _read_agent_instance_id(self, agent: AgentView) -> str:
        """Return an id that changes when another agent takes this one's place, or "" if there is none.

        It is made from the terminal's creation time, or else from the agent's pid and start time.
        """
        agent = get_roster(self._core.fleet).refresh(agent)
        row_view = agent.row
        session = agent.session
        if row_view and row_view.is_agent:
            row = self._rows.find_terminal(row_view.id)
            return f"created {row.created}" if row else ""
        if session is None or not session.pid:
            return ""
        if row_view is None and session.channel in {BY_SERVER, BY_QUEUE}:
            return ""  # its queue is keyed by a Codex thread id, which no other agent can take
        start = await self._work(lambda: self._core.home.procs.read_process_start_time(session.pid))
        return f"{session.pid} {start}" if start else ""

    async def _discard_replaced_agent_queue(self, key: str, owner: str) -> None:
        """Turn a queue into drafts if it was meant for another agent than `owner`, which has taken that one's place."""
        previous_owner = self._queues.queues.get(key, StoredPromptQueue()).owner
        are_both_known = bool(owner and previous_owner)
        if are_both_known and owner != previous_owner:
            await self._convert_queue_to_drafts(key)

    async def _convert_queue_to_drafts(self, key: str, conversation: str = "") -> None:
        """Save a queue's prompts as drafts, then remove them from the queue.

        The drafts are saved first, under the prompts' ids, so a crash between the two steps loses nothing.
        """
        queue = self._queues.queues[key]
        for prompt in queue.prompts:
            outcome = "It may have been sent" if prompt.attempt else "Not sent"
            reason = f"{outcome}: {queue.name} is gone"
            error = await self._save_as_draft(prompt.text, queue.name, reason, prompt.id, conversation)
            if error:
                raise RefusedError(error)
        saved = {prompt.id for prompt in queue.prompts}

        def remove_saved_prompts(current: StoredPromptQueue) -> StoredPromptQueue:
            return StoredPromptQueue(tuple(prompt for prompt in current.prompts if prompt.id not in saved))

        await self._queues.update_queue(key, remove_saved_prompts)
        result = "queued prompt is now a draft" if len(saved) == 1 else f"{len(saved)} queued prompts are now drafts"
        self._core.log_event(EventTopic.NOTICE, f"{queue.name} is gone. Its {result}")


def validate_prompt_text(text: str) -> str:
    """Check a prompt's length and return it with normalized line endings. Raises RefusedError."""
    if not text.strip():
        raise RefusedError("the prompt is empty")
    if len(text) > PROMPT_CHARS:
        raise RefusedError(f"a prompt has up to {PROMPT_CHARS:,} characters; name a file in it instead")
    normalized = text.replace("\r\n", "\n").strip("\n")
    return normalized.encode("utf-8", "replace").decode()  # a lone surrogate, which UTF-8 cannot hold, becomes "?"


add_service("prompts", lambda core, healthy: core.get(PromptDispatcher).run(healthy))
