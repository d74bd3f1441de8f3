"""The engine's prompt queues. Every change is saved to disk before it is shown or acted on."""

import asyncio
import errno
from collections.abc import Callable, Mapping
from itertools import filterfalse

from sot_tui.agents.prompts import syntax
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.client import EventTopic
from sot_tui.engine.prompts import route
from sot_tui.fleet import queue_file
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.conditions import NOW, ConditionVerdict, StartCondition
from sot_tui.fleet.queue_file import QUEUE_FILE, QueueFileContents, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.prompts import SentPrompt
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

MAX_PROMPTS = 200
"""Per queue."""
MAX_CHARS = 2_000_000
"""For all queues together, because they share one file that is rewritten on each change."""
REMEMBERED_IDS = 200
TURN_START_SECS = 60.0
"""How long a turn is expected after a prompt's delivery."""
COMMAND_START_SECS = 5.0
"""The same after a slash command, of which most begin no turn."""


class PromptQueueStore:
    """Stores all agents' prompt queues, keyed by `AgentView.queue_key`.

    Methods that change a queue raise RefusedError on failure.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._stored = QueueFileContents({})
        self._declined_to_continue: set[str] = set()
        """The queues from which the user has removed a "continue"."""
        self._changing = asyncio.Lock()
        self.changed = asyncio.Event()
        self._notes: dict[str, tuple[str, str]] = {}
        """By queue key: why the next prompt waits, and the agent's address. These are shown but not stored."""

    @property
    def queues(self) -> Mapping[str, StoredPromptQueue]:
        """The prompt queues that hold at least one prompt, by queue key."""
        return self._stored.queues

    async def load(self) -> None:
        """Read the queue file. Raises UnreadableError. A corrupt file is renamed and reported, never overwritten."""
        home = self._core.home
        path = QUEUE_FILE.get_path(self._core.environ)
        try:
            self._stored = await self._core.run_in_thread("prompts", QUEUE_FILE.read, home.disk, self._core.environ)
        except OSError as error:
            if error.errno != errno.EBADMSG:
                raise UnreadableError(f"the queued prompts in {path} could not be read: {error.strerror}") from error
            backup_path = f"{path}.damaged-{int(home.clock.now())}"
            await self._core.run_in_thread("prompts", home.disk.rename, path, backup_path)
            self._core.log_event(
                EventTopic.NOTICE, f"The queued prompts were damaged; they are in {backup_path}", succeeded=False
            )
        self._publish_queues()

    def was_delivered(self, prompt_id: str) -> bool:
        """Return whether a prompt is among the most recently delivered ones."""
        return prompt_id in self._stored.delivered

    def has_accepted(self, prompt_id: str) -> bool:
        return bool(self._find_queue_key(prompt_id)) or self.was_delivered(prompt_id)

    def is_sending(self, key: str) -> bool:
        return key in self.queues and any(prompt.attempt for prompt in self.queues[key].prompts)

    def has_user_removed_continue(self, agent: AgentView) -> bool:
        return agent.queue_key in self._declined_to_continue

    def find_recipient(self, prompt_id: str) -> AgentView:
        """Return the running agent for which a prompt is queued. Raises RefusedError."""
        key = self._find_queue_key(prompt_id)
        agent = next((agent for agent in get_roster(self._core.fleet) if key and agent.queue_key == key), None)
        if agent is None or agent.end_reason:
            raise RefusedError("its agent has ended" if key else "that prompt is no longer queued")
        return agent

    def _find_queue_key(self, prompt_id: str) -> str:
        """Return the key of the queue that holds a prompt, or an empty string."""
        return next(
            (key for key, queue in self.queues.items() if any(queued.id == prompt_id for queued in queue.prompts)), ""
        )

    def set_waiting_reason(self, key: str, waiting: str, handle: str) -> None:
        """Tell dashboards why a queue's next prompt is delayed. `handle` is the address of the queue's agent."""
        if self._notes.get(key) != (waiting, handle):
            self._notes[key] = (waiting, handle)
            self._publish_queues()

    async def update_queue(
        self, key: str, change: Callable[[StoredPromptQueue], StoredPromptQueue], delivered: StoredPrompt | None = None
    ) -> None:
        """Apply `change`, which may raise RefusedError, to a queue and save the result. An empty queue is removed."""
        async with self._changing:
            changed = change(self.queues.get(key, StoredPromptQueue()))
            due_first = tuple(sorted(changed.prompts, key=lambda prompt: bool(prompt.when.kind)))
            queues = {**self.queues, key: changed.replace(prompts=due_first)}
            updated = self._stored.replace(queues={name: queue for name, queue in queues.items() if queue.prompts})
            if delivered:
                updated = _with_delivery(updated, key, delivered, self._core.home.clock.now())
            if updated == self._stored:
                return
            try:
                await self._core.run_in_thread(
                    "prompts", QUEUE_FILE.write, self._core.home.disk, self._core.environ, updated
                )
            except OSError as error:
                raise RefusedError(f"the queue could not be saved: {error.strerror}") from error
            self._stored = updated
            self.changed.set()
            self._publish_queues()

    async def add_prompt(
        self, key: str, prompt: StoredPrompt, name: str, owner: str, *, continues: bool = False
    ) -> None:
        """Add a prompt to the end of a queue, unless a prompt with its id is already queued or was delivered.

        A prompt that may be sent while the queue is paused (`skips_pause`) goes ahead of those that may not. One that
        `continues` a stopped turn goes ahead of all, and replaces an earlier "continue".
        """

        def insert_prompt(queue: StoredPromptQueue) -> StoredPromptQueue:
            if self.has_accepted(prompt.id):
                return queue
            size = sum(len(queued.text) for other in self.queues.values() for queued in other.prompts)
            if len(queue.prompts) >= MAX_PROMPTS or size + len(prompt.text) > MAX_CHARS:
                raise RefusedError("the queue is full; remove some queued prompts first")
            position = len(queue.prompts)
            if continues:
                if any(queued.continuation and queued.attempt for queued in queue.prompts):
                    return queue  # a "continue" is being sent, and a second would begin another turn
                queue = queue.replace(
                    prompts=tuple(queued for queued in queue.prompts if not _is_replaced(queued, prompt))
                )
                position = sum(bool(queued.attempt) for queued in queue.prompts)
            elif prompt.skips_pause:
                position = next(
                    (index for index, queued in enumerate(queue.prompts) if not (queued.skips_pause or queued.attempt)),
                    position,
                )
            prompts = (*queue.prompts[:position], prompt, *queue.prompts[position:])
            return queue.replace(prompts=prompts, name=name, owner=queue.owner or owner)

        await self.update_queue(key, insert_prompt)

    async def edit_prompt(
        self, prompt_id: str, *, text: str = "", position: int | None = None, by_user: bool = True
    ) -> None:
        """Change a queued prompt's text or position. If neither is given, remove the prompt."""

        def edit_or_move_prompt(queue: StoredPromptQueue) -> StoredPromptQueue:
            prompts = list(queue.prompts)
            index = self._find_unsent_prompt(queue, prompt_id)
            neighbour = prompts[index if position is None else max(0, min(position, len(prompts) - 1))]
            prompt = prompts.pop(index)
            if bool(neighbour.when.kind) != bool(prompt.when.kind):
                raise RefusedError("prompts that wait for something stay behind the others")
            if text and prompt.continuation:  # the user's own words must not lapse
                prompt = prompt.replace(continuation=None)
            if syntax.find_references(text) - syntax.find_references(prompt.text):
                prompt = prompt.replace(attach=True)
            if by_user and prompt.continuation and not text and position is None:
                self._declined_to_continue.add(self._find_queue_key(prompt_id))
            if text or position is not None:
                first_free = 1 if prompts and prompts[0].attempt else 0  # the one that is being sent stays first
                prompts.insert(
                    index if position is None else max(first_free, position), prompt.replace(text=text or prompt.text)
                )
            # The user has dealt with the prompt that failed, so the pause stays but no longer needs them.
            if queue.hold == queue_file.UNDELIVERED and index == 0 and position is None:
                queue = queue.replace(hold=queue_file.BY_USER, pause_reason="a prompt could not be delivered")
            return queue.replace(prompts=tuple(prompts))

        await self.update_queue(self._find_queue_key(prompt_id), edit_or_move_prompt)

    async def reschedule_prompt(self, prompt_id: str, when: StartCondition) -> None:
        """Change what a prompt waits for. With "now" it goes next, despite a pause or a usage limit."""

        def reschedule(queue: StoredPromptQueue) -> StoredPromptQueue:
            prompts = list(queue.prompts)
            index = self._find_unsent_prompt(queue, prompt_id)
            is_now = not when.kind
            prompt = prompts.pop(index).replace(when=when, skips_pause=is_now, ignores_limit=is_now, continuation=None)
            prompt = prompt.replace(obstacle="", needs_user=False)
            prompts.insert(sum(bool(queued.attempt) for queued in prompts) if is_now else index, prompt)
            if queue.hold == queue_file.UNDELIVERED and index == 0:
                queue = queue.replace(hold=queue_file.BY_USER, pause_reason="a prompt could not be delivered")
            return queue.replace(prompts=tuple(prompts))

        await self.update_queue(self._find_queue_key(prompt_id), reschedule)

    async def record_verdict(self, prompt_id: str, judged: StartCondition, verdict: ConditionVerdict) -> None:
        """Release a waiting prompt, or store what holds it. Ignored if the user has changed its condition meanwhile."""

        def apply_verdict(queue: StoredPromptQueue) -> StoredPromptQueue:
            prompt = next((queued for queued in queue.prompts if (queued.id, queued.when) == (prompt_id, judged)), None)
            if prompt is None:
                return queue
            changed = prompt.replace(obstacle=verdict.obstacle, needs_user=verdict.needs_user)
            if verdict.is_met:
                changed = changed.replace(
                    when=NOW, skips_pause=queue.pause_reason == route.LIMIT and not queue.continuation
                )
            if changed == prompt:
                return queue
            prompts = [changed if queued is prompt else queued for queued in queue.prompts]
            prompts.sort(key=lambda queued: not (queued.attempt or queued.skips_pause))
            return queue.replace(prompts=tuple(prompts))

        await self.update_queue(self._find_queue_key(prompt_id), apply_verdict)

    async def put_task_first(self, row: str, text: str, prompt_id: str, name: str) -> None:
        """Put a task at the head of a terminal's queue, once, even if no agent runs. No delivery may be under way."""
        now = self._core.home.clock.now()
        task = StoredPrompt(prompt_id, text, now, skips_pause=True, first_task=True, ignores_limit=True)
        if not self.has_accepted(prompt_id):
            await self.update_queue(
                make_terminal_agent_id(row),
                lambda queue: queue.replace(prompts=(task, *queue.prompts), name=name, awaits_typing=False),
            )

    def read_text(self, prompt_id: str) -> str:
        """Return a prompt's text, which the user may have edited, or "" if it is not queued."""
        prompts = (prompt for queue in self.queues.values() for prompt in queue.prompts)
        return next((prompt.text for prompt in prompts if prompt.id == prompt_id), "")

    async def withdraw(self, prompt_id: str) -> None:
        await self._discard(self._find_queue_key(prompt_id), lambda prompt: prompt.id == prompt_id)

    async def withdraw_continue(self, row: str) -> None:
        await self._discard(make_terminal_agent_id(row), lambda prompt: prompt.continuation is not None)

    async def hold_until_prompted(self, row: str, reason: str) -> None:
        """Hold a queue whose agent has ended, in place of a vaguer reason for the same hold. Other holds stay."""
        ended = queue_file.AGENT_ENDED
        await self.update_queue(
            make_terminal_agent_id(row),
            lambda queue: queue.with_hold(ended, reason) if queue.hold in {"", ended} else queue,
        )

    async def _discard(self, key: str, is_unwanted: Callable[[StoredPrompt], bool]) -> None:
        await self.update_queue(key, lambda queue: queue.replace(prompts=(*filterfalse(is_unwanted, queue.prompts),)))

    def _find_unsent_prompt(self, queue: StoredPromptQueue, prompt_id: str) -> int:
        index = next((index for index, queued in enumerate(queue.prompts) if queued.id == prompt_id), None)
        if index is None or queue.prompts[index].attempt:
            sent = index is not None or self.was_delivered(prompt_id)
            raise RefusedError("that prompt has already been sent" if sent else "that prompt is no longer queued")
        return index

    def _publish_queues(self) -> None:
        self._notes = {key: note for key, note in self._notes.items() if key in self.queues}
        self._core.update_fleet(
            queues={key: queue.to_prompt_queue(*self._notes.get(key, ())) for key, queue in self.queues.items()},
            sent_prompts=self._stored.sent,
        )


def _with_delivery(stored: QueueFileContents, key: str, prompt: StoredPrompt, now: float) -> QueueFileContents:
    sent = {name: earlier for name, earlier in stored.sent.items() if earlier.is_current(now)}
    secs = COMMAND_START_SECS if syntax.is_slash_command(prompt.text) else TURN_START_SECS
    sent[key] = SentPrompt(prompt.attempted_at or prompt.queued_at, now + secs)
    return stored.replace(delivered=(*stored.delivered, prompt.id)[-REMEMBERED_IDS:], sent=sent)


def hold_after_interrupt(queue: StoredPromptQueue) -> StoredPromptQueue:
    return queue if queue.hold == queue_file.UNDELIVERED else queue.with_hold(queue_file.INTERRUPTED, route.ESC)


def _is_replaced(queued: StoredPrompt, by: StoredPrompt) -> bool:
    if queued.attempt:
        return False
    is_repeated = queued.skips_pause and queued.text == by.text
    return queued.continuation is not None or is_repeated
