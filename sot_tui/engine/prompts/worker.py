"""Delivers the prompts of one queue to its agent: one after each finished turn, and each at most once."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import EventTopic, ResumeRow
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.continue_records import ContinueRecords
from sot_tui.engine.prompts.keyboard import BY_KEYS
from sot_tui.engine.prompts.queues import PromptQueueStore, hold_after_interrupt
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.engine.prompts.routes import CONNECTING, SETTLE_SECS, PromptRouter
from sot_tui.engine.prompts.typing_obstacles import NOT_RUNNING
from sot_tui.engine.terminals.agent_processes import is_start_held_up
from sot_tui.fleet import evidence
from sot_tui.fleet.queue_file import AGENT_ENDED, INTERRUPTED, UNDELIVERED, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import TURN_END_SECS, has_gone_on
from sot_tui.fleet.usage import format_local_time
from sot_tui.fleet.values.states import State
from sot_tui.wake.input_box import DRAFT
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

RETRY_SECS = 0.5
TICK_SECS = 3.0
STUCK_SECS = 60.0
RESET_MARGIN_SECS = 3.0
"""Our clock may be ahead of the API's."""

_EXIT_COMMANDS = frozenset({"/exit", "/quit"})
_COMMANDS_WITHOUT_USAGE = frozenset({"/model", "/login", "/logout", "/usage", "/status", "/rename", *_EXIT_COMMANDS})
_EXIT_SECS = 10.0
_EXIT_POLL_SECS = 0.1
_CONNECT_POLL_SECS = 0.1
_OVERTAKEN = "you typed in its terminal while a prompt waited, so that was not sent"
_STOPS = {State.ERROR: route.ERROR, State.LIMITED: route.LIMIT, State.INTERRUPTED: route.CUT_OFF}


class PromptQueueWorker:
    """Delivers one queue's prompts to its agent.

    The dispatcher calls `deliver_next_prompt_if_ready` again and again, and each call is one *step*. A turn that was
    cut short, for example by an error or a question, *pauses* the queue until the agent has had a better one. A *hold*
    is a pause that only the user can end.

    The worker outlives an empty queue, so that it remembers when it sent the last prompt.
    """

    def __init__(
        self,
        core: EngineCore,
        queues: PromptQueueStore,
        routes: PromptRouter,
        key: str,
        on_delivered: Callable[[], None],
        clear_way: Callable[[AgentView], Awaitable[None]],
    ) -> None:
        """`clear_way` removes what the agent itself has put in the way of a prompt that is due."""
        self._on_delivered = on_delivered
        self._clear_way = clear_way
        self._core = core
        self._clock = core.home.clock
        self._queues = queues
        self._routes = routes
        self._key = key
        self.readiness = PromptReadiness(busy=True)
        """The agent's readiness at the last step."""
        self.refusals: dict[str, str] = {}
        """By id, the prompts whose sender still waits for the result.

        A failed one leaves the queue, and its error is put here.
        """
        self._not_before = 0.0
        """The earliest monotonic time for the next delivery. An agent may look idle for a moment after the last."""
        self._turn_end_deadline = 0.0
        self._settled_at = 0.0
        """Until this monotonic time, the agent may still show how the turn before the last delivery ended."""
        self._stop_before_delivery = ""
        """The id of that turn, if it was cut short."""
        self._was_working = self._is_working = False
        """Whether a turn was seen to run at the step before the last, and at the last."""
        self._left_in_box = ""
        """The id of a typed prompt that may still be in the agent's input box, where the user could submit it."""
        self._resumed_through: tuple[str, str] | None = None
        """The route and the stop reason at the user's last resume, until the agent starts another turn."""
        self._published_at = 0.0
        self._blocked_since: float | None = None
        self._recovering_since: float | None = None

    async def deliver_next_prompt_if_ready(self, agent: AgentView) -> float:
        """Deliver the next prompt if the agent is ready. Return the seconds to wait before calling this again."""
        queue = self._queues.queues.get(self._key)
        if queue is None:
            return TICK_SECS
        prompt = queue.prompts[0]
        agent = get_roster(self._core.fleet).refresh(agent)
        # A delivery has begun and has no result, for example because the last engine stopped during it.
        if prompt.attempt:
            return await self._recover_interrupted_delivery(agent, prompt)
        if agent.end_reason:
            self.readiness = PromptReadiness(busy=True)
            await self._publish_waiting_reason(NOT_RUNNING if prompt.first_task else "", agent)
            if not prompt.first_task:  # a first task waits for the agent's restart
                await self._queues.update_queue(self._key, _hold_after_agent_ended)
            return TICK_SECS
        if agent.is_resting or agent.is_setting_up:
            self.readiness = PromptReadiness(busy=True)
            await self._publish_waiting_reason("", agent)
            if agent.is_resting and _is_due(queue, prompt):
                await CommandContext(self._core).run_command(ResumeRow(agent.workspace_id))
            return TICK_SECS
        prompt_route = self._routes.choose_route(agent, prompt)
        self.readiness = await self._check_readiness(agent, prompt_route)
        self._was_working = self._is_working
        self._is_working = self.readiness.busy
        agent = get_roster(self._core.fleet).refresh(agent)
        self._wait_for_turn_end(agent, queue)
        lapsed = [queued for queued in queue.prompts if await self._let_lapse(agent, queued)]

        def follow_agent(queue: StoredPromptQueue) -> StoredPromptQueue:
            now = self._clock.now()
            current = tuple(_follow_reset(agent, queued, now) for queued in queue.prompts if queued not in lapsed)
            queue = self._pause_queue_if_turn_cut_short(queue.replace(prompts=current), prompt_route.route_id)
            return self._hold_queue_if_overtaken(queue)

        await self._queues.update_queue(self._key, follow_agent)
        queue = self._queues.queues.get(self._key)
        # The route was chosen for a prompt that is no longer next, so the step begins again.
        if queue is None or queue.prompts[0] != prompt:
            return 0.0
        return await self._deliver_or_wait(agent, queue, prompt_route)

    def is_held_up(self, agent: AgentView | None, prompt_id: str) -> bool:
        """Return whether a queued prompt waits for more than a moment, as of the last step."""
        queue = self._queues.queues[self._key]
        prompt = queue.prompts[0]
        if prompt.id != prompt_id or self.readiness.busy or _is_held_by_pause(queue, prompt):
            return True
        return bool(agent and _explain_delay(agent, prompt, self._clock.now()))

    def is_turn_under_way(self) -> bool:
        """Return whether the agent works, or has just got a prompt and shows no new stop, as of the last step."""
        is_settling = self._clock.monotonic() < self._settled_at
        return self.readiness.busy or (is_settling and self.readiness.turn in {"", self._stop_before_delivery})

    async def _let_lapse(self, agent: AgentView, prompt: StoredPrompt) -> bool:
        """Return whether a prompt is to be dropped, as a "continue" for an agent that has gone on without it."""
        if prompt.continuation is None or prompt.attempt:
            return False
        status = agent.status(self._clock.now())
        session = agent.session
        if session and prompt.continuation.session not in {"", session.id}:
            return True
        if session and session.transcript:
            return has_gone_on(agent, prompt.continuation.stopped_turn, prompt.queued_at, self._clock.now())
        is_restarting = agent.row is not None and agent.row.was_started_after(prompt.queued_at) and status.is_starting
        if is_restarting or status.state not in {State.WORKING, State.DONE} or (status.since or 0) <= prompt.queued_at:
            return False
        # Without a log this is a guess: Claude Code also reports work while it opens a limit's dialog.
        with suppress(UnreadableError):  # it must not stop the other prompts
            await self._core.get(ContinueRecords).reopen_stop(agent)
        return True

    def _wait_for_turn_end(self, agent: AgentView, queue: StoredPromptQueue) -> None:
        """Hold the next prompt until the turn's end is reported, because its outcome may pause the queue.

        The wait is bounded: background tasks keep a turn open, but do not keep the agent from taking a prompt.
        """
        if self._core.turns.is_in_turn(agent) and not self.readiness.busy and queue.acknowledged is not None:
            self._turn_end_deadline = self._turn_end_deadline or self._clock.monotonic() + TURN_END_SECS
        else:
            self._turn_end_deadline = 0.0

    async def _deliver_or_wait(self, agent: AgentView, queue: StoredPromptQueue, prompt_route: PromptRoute) -> float:
        """Deliver the first prompt, or publish what it waits for. Return the seconds until the next step."""
        prompt = queue.prompts[0]
        readiness = self.readiness
        if not _is_due(queue, prompt):
            await self._publish_waiting_reason("", agent)
            return TICK_SECS
        delay = "" if readiness.busy else _explain_delay(agent, prompt, self._clock.now())
        if delay:
            await self._publish_waiting_reason(delay, agent, passes=True)
            return TICK_SECS
        obstacle = readiness.obstacle
        if prompt.first_task and readiness.unknown_screen:
            obstacle = f"its screen says: {readiness.unknown_screen}"
        await self._publish_waiting_reason(obstacle, agent, needs_user=prompt.first_task and readiness.needs_user)
        if readiness.busy:
            return TICK_SECS
        if readiness.obstacle:
            await self._clear_way(agent)
            return _CONNECT_POLL_SECS if readiness.obstacle == CONNECTING else RETRY_SECS
        remaining = max(self._not_before, self._turn_end_deadline) - self._clock.monotonic()
        if remaining > 0:
            return remaining
        return await self._deliver_prompt(agent, prompt_route, prompt)

    async def _publish_waiting_reason(
        self, obstacle: str, agent: AgentView, *, needs_user: bool = False, passes: bool = False
    ) -> None:
        """Tell dashboards why the next prompt is delayed.

        The queue is flagged as stuck once the agent has been idle but unable to accept prompts for `STUCK_SECS`, or
        at once with `needs_user`, but never for an obstacle that `passes` by itself. A held-up start does not count.
        """
        now = self._clock.monotonic()
        if not obstacle or self.readiness.busy or passes:
            self._blocked_since = None
        elif self._blocked_since is None:
            self._blocked_since = now
        elif await is_start_held_up(self._core, agent.workspace_id):
            self._blocked_since += now - self._published_at
        self._published_at = now
        is_overdue = self._blocked_since is not None and now - self._blocked_since > STUCK_SECS
        stuck = obstacle if needs_user or is_overdue else ""
        self._queues.set_waiting_reason(self._key, obstacle, agent.wire_key)
        await self._queues.update_queue(self._key, lambda queue: queue.replace(stuck_reason=stuck))

    async def _check_readiness(self, agent: AgentView, prompt_route: PromptRoute) -> PromptReadiness:
        """Return whether the agent can accept a prompt.

        It can only if it has no open dialog and its delivery method (`prompt_route`) reports that it is ready.
        """
        status = agent.status(self._clock.now())
        if agent.has_open_dialog(self._clock.now()):
            return PromptReadiness(busy=True, obstacle="a question is open")
        readiness = await prompt_route.check_readiness()
        if readiness.busy:
            return PromptReadiness(busy=True)
        stop = _STOPS.get(status.reported, readiness.stop)
        if not stop and status.reported is State.BLOCKED:
            stop = route.QUESTION
        if not stop:
            return readiness.replace(turn="")
        # The keyboard has no id for a turn, so the stop's time stands in for one.
        return readiness.replace(stop=stop, turn=readiness.turn or f"{stop} at {status.since}")

    def _pause_queue_if_turn_cut_short(self, queue: StoredPromptQueue, route_id: str) -> StoredPromptQueue:
        """Return the prompt queue, paused if the agent's last turn was cut short.

        A turn that had already ended when the user queued the prompt or resumed the queue does not cause a pause.
        """
        readiness = self.readiness
        if readiness.busy and not queue.hold and any(prompt.id == self._left_in_box for prompt in queue.prompts):
            self._left_in_box = ""
            return _hold_after_failed_delivery(
                queue, DeliveryResult(DeliveryStatus.UNKNOWN, "a turn began while it stood in the input box")
            )
        # Each route has its own id for a turn, and the route changes when a plugin reconnects after a restart.
        if readiness.busy:
            self._resumed_through = None
        resumed = self._resumed_through
        is_same_stop = resumed is not None and resumed[0] != route_id and resumed[1] == readiness.stop
        if queue.acknowledged is None or is_same_stop:
            if readiness.obstacle and not (readiness.busy or readiness.stop):
                return queue  # the result of the last turn may not be known yet
            queue = queue.replace(acknowledged=readiness.turn)
            self._resumed_through = (route_id, readiness.stop) if readiness.stop else None
        # A stop that the user has acknowledged no longer counts. After Esc, a new one becomes a hold, so that the old
        # prompts do not follow the user's correction unasked.
        stop = readiness.stop if readiness.turn != queue.acknowledged else ""
        is_interrupt = queue.hold == INTERRUPTED or (stop == route.ESC and not queue.hold)
        if stop and is_interrupt and not queue.continuation and self._clock.monotonic() >= self._settled_at:
            held = hold_after_interrupt(queue)
            # A correction that the user has sent since the turn stopped still goes ahead.
            return held if self._was_working else held.replace(prompts=queue.prompts, awaits_typing=queue.awaits_typing)
        if queue.hold:
            return queue
        return queue.replace(pause_reason=stop, hold=AGENT_ENDED if stop == route.CUT_OFF else "")

    def _hold_queue_if_overtaken(self, queue: StoredPromptQueue) -> StoredPromptQueue:
        """Hold a prompt that waited while the user typed one in the terminal, because that may be the same one."""
        readiness = self.readiness
        if not queue.prompts or not _is_due(queue, queue.prompts[0]):
            return queue.replace(awaits_typing=False)
        if readiness.needs_typing or (readiness.stop == route.ESC and readiness.obstacle == DRAFT):
            return queue.replace(awaits_typing=True)
        is_still_stopped = readiness.obstacle or readiness.stop == route.ESC
        if queue.awaits_typing and (readiness.busy or not is_still_stopped):
            return queue.with_hold(UNDELIVERED, _OVERTAKEN)
        return queue

    async def _deliver_prompt(self, agent: AgentView, prompt_route: PromptRoute, prompt: StoredPrompt) -> float:
        """Send a prompt and record the result. Return the seconds until the next step.

        The attempt is saved before anything is sent, so that an engine that finds it after a crash does not send it
        twice.
        """
        begun = prompt.replace(attempt=prompt_route.route_id, attempted_at=self._clock.now())

        def mark_delivery_started(queue: StoredPromptQueue) -> StoredPromptQueue:
            is_next = queue.prompts[:1] == (prompt,) and not _is_held_by_pause(queue, prompt)
            return queue.replace(prompts=(begun, *queue.prompts[1:])) if is_next else queue

        await self._queues.update_queue(self._key, mark_delivery_started)
        if self._key not in self._queues.queues or self._queues.queues[self._key].prompts[0] != begun:
            return 0.0  # the user changed the queue in the meantime
        delivery = await prompt_route.deliver(begun)
        may_have_arrived = delivery.status in {DeliveryStatus.DELIVERED, DeliveryStatus.UNKNOWN}
        if may_have_arrived and await self._has_exited(agent, prompt):
            delivery = DeliveryResult(DeliveryStatus.DELIVERED)
        if delivery.status is DeliveryStatus.UNKNOWN and ":" in prompt_route.route_id:
            return 0.0  # the next step asks the plugin or the server for the result
        await self._record_delivery(begun, delivery)
        return RETRY_SECS if delivery.status is DeliveryStatus.NOT_NOW else 0.0

    async def _has_exited(self, agent: AgentView, prompt: StoredPrompt) -> bool:
        """Wait for an agent that was told to exit. It cannot confirm that, so its end is the confirmation."""
        deadline = self._clock.monotonic() + _EXIT_SECS
        while prompt.text.strip() in _EXIT_COMMANDS and self._clock.monotonic() < deadline:
            agent = get_roster(self._core.fleet).refresh(agent)
            if agent.end_reason or not (agent.row or agent.session):
                return True
            await asyncio.sleep(_EXIT_POLL_SECS)
        return False

    async def _recover_interrupted_delivery(self, agent: AgentView, prompt: StoredPrompt) -> float:
        self._recovering_since = self._recovering_since or self._clock.monotonic()
        delivery = await self._routes.recover_interrupted_delivery(
            agent, prompt, self._clock.monotonic() - self._recovering_since
        )
        if delivery is None:
            return RETRY_SECS
        await self._record_delivery(prompt, delivery)
        return 0.0

    async def _record_delivery(self, prompt: StoredPrompt, delivery: DeliveryResult) -> None:
        """Update the queue with the result of a delivery attempt, and log it."""
        status = delivery.status
        name = self._queues.queues[self._key].name
        self._recovering_since = None
        handed_back = status is DeliveryStatus.FAILED and prompt.id in self.refusals

        def apply_delivery_result(queue: StoredPromptQueue) -> StoredPromptQueue:
            rest = tuple(queued for queued in queue.prompts if queued.id != prompt.id)
            if status is DeliveryStatus.DELIVERED:
                return _resume_after_delivery(queue.replace(prompts=rest), prompt, self.readiness.turn)
            if handed_back:
                return queue.replace(prompts=rest)
            queue = queue.replace(prompts=(prompt.replace(attempt="", attempted_at=None), *rest))
            return queue if status is DeliveryStatus.NOT_NOW else _hold_after_failed_delivery(queue, delivery)

        if status is not DeliveryStatus.NOT_NOW:
            self._left_in_box = (
                prompt.id if prompt.attempt == BY_KEYS and status is not DeliveryStatus.DELIVERED else ""
            )
        if handed_back:
            self.refusals[prompt.id] = delivery.reason or "the agent refused it"
        if status is DeliveryStatus.DELIVERED:
            self._on_delivered()
            self._resumed_through = None
            self._not_before = self._clock.monotonic() + SETTLE_SECS.get(prompt.attempt.partition(":")[0], 0.0)
            self._settled_at = self._not_before
            self._stop_before_delivery = self.readiness.turn
            self._turn_end_deadline = 0.0
        # An engine that stops now must still record the result, or the next one would have to find it out.
        await asyncio.shield(
            self._queues.update_queue(
                self._key, apply_delivery_result, prompt if status is DeliveryStatus.DELIVERED else None
            )
        )
        if status is DeliveryStatus.DELIVERED:
            self.readiness = self.readiness.replace(stop="")
            self._core.log_event(
                EventTopic.ROW, f"from the queue: sent {name} a prompt of {len(prompt.text):,} characters"
            )
        elif status is not DeliveryStatus.NOT_NOW and not handed_back:
            self._core.log_event(
                EventTopic.NOTICE, f"{name}: {_describe_failed_delivery(delivery)}. It stays queued", succeeded=False
            )


def _is_held_by_pause(queue: StoredPromptQueue, prompt: StoredPrompt) -> bool:
    return bool(queue.pause_reason) and not prompt.skips_pause


def _is_due(queue: StoredPromptQueue, prompt: StoredPrompt) -> bool:
    """Return whether a prompt waits neither for a start condition nor for its queue to be resumed."""
    return not prompt.when.kind and not _is_held_by_pause(queue, prompt)


def _follow_reset(agent: AgentView, prompt: StoredPrompt, now: float) -> StoredPrompt:
    """Postpone a "continue" if the agent's limit turns out to reset later. Return any other prompt as it is.

    It may have been queued before the agent's log gave the exact time. After a reboot, only the stored time is known.
    """
    status = agent.status(now)
    reset = status.until + RESET_MARGIN_SECS
    if prompt.continuation is None or status.reported is not State.LIMITED or reset <= prompt.continuation.at:
        return prompt
    # It now waits for the reset, and must not be listed as a retry.
    return prompt.replace(continuation=prompt.continuation.replace(at=reset, retry=0, max_retries=0))


def _explain_delay(agent: AgentView, prompt: StoredPrompt, now: float) -> str:
    """Return what a prompt for an idle agent waits for, or "" if it can be sent."""
    if prompt.ignores_limit or prompt.text.partition(" ")[0] in _COMMANDS_WITHOUT_USAGE:
        return ""
    status = agent.status(now)
    continuation = prompt.continuation
    if status.reported is State.LIMITED and now < status.until + RESET_MARGIN_SECS:
        return f"limited until {format_local_time(status.until, now)}"
    if status.reported is State.LIMITED and 0 <= now - (status.since or 0.0) < evidence.SETTLE_SECS:
        return "it has just met a usage limit"  # its log, which has the exact time of the reset, is read a moment later
    if agent.continues_by_itself(now):
        return "it is about to continue by itself"
    if continuation and now < continuation.at:
        return f"it continues at {format_local_time(continuation.at, now)}"
    # The agent's log, which tells whether it has continued, can be behind its plugin or server.
    return "it is working" if continuation and status.state is State.WORKING else ""


def _hold_after_agent_ended(queue: StoredPromptQueue) -> StoredPromptQueue:
    if queue.hold:  # it keeps its reason, but no prompt may go ahead of it any more
        return queue.with_hold(queue.hold, queue.pause_reason)
    return queue.with_hold(AGENT_ENDED, "the agent was ended")


def _hold_after_failed_delivery(queue: StoredPromptQueue, delivery: DeliveryResult) -> StoredPromptQueue:
    return queue.with_hold(UNDELIVERED, _describe_failed_delivery(delivery))


def _resume_after_delivery(queue: StoredPromptQueue, prompt: StoredPrompt, stopped_turn: str) -> StoredPromptQueue:
    """Return the queue after a successful delivery, which ends a pause and the hold of an ended agent."""
    # A slash command may begin no turn, and then the old stop is still the last one.
    queue = queue.replace(acknowledged=stopped_turn if prompt.text.startswith("/") else "", awaits_typing=False)
    return queue.with_hold("", "") if queue.hold in {"", AGENT_ENDED} and not queue.continuation else queue


def _describe_failed_delivery(delivery: DeliveryResult) -> str:
    outcome = "may or may not have arrived" if delivery.status is DeliveryStatus.UNKNOWN else "was not delivered"
    return f"a prompt {outcome}: {delivery.reason or 'the agent gave no reason'}"
