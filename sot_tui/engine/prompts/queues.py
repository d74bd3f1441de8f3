"""The engine's prompt queues. Every change is saved to disk before it is shown or acted on."""

from __future__ import annotations

import asyncio
import errno
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents.prompting import syntax
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.client import EventTopic
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.fleet import queue_file
from sot_tui.fleet.queue_file import QueueFileContents, StoredPrompt, StoredPromptQueue

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.planned.conditions import StartCondition

MAX_PROMPTS = 200
"""Per queue."""
MAX_CHARS = 2_000_000
"""For all queues together, because they share one file that is rewritten on each change."""
REMEMBERED_IDS = 200


class PromptQueueStore:
    """Stores all agents' prompt queues, keyed by `AgentView.queue_key`.

    Methods that change a queue raise RefusedError on failure.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._stored = QueueFileContents({})
        self.declined_to_continue: set[str] = set()
        """The queues from which the user has removed a "continue"."""
        self._changing = asyncio.Lock()
        self.changed = asyncio.Event()
        self._notes: dict[str, tuple[str, str]] = {}

    @property
    def queues(self) -> Mapping[str, StoredPromptQueue]:
        """The prompt queues that hold at least one prompt, by queue key."""
        return self._stored.queues

    async def load(self) -> None:
        """Read the queue file. Raises UnreadableError. A corrupt file is renamed and reported, never overwritten."""
        home, path = self._core.home, queue_file.queue_file_path(self._core.environ)
        try:
            self._stored = await self._core.run_in_thread(
                "prompts", partial(queue_file.read_queue_file, home, self._core.environ)
            )
        except OSError as error:
            if error.errno != errno.EBADMSG:
                raise UnreadableError(f"the queued prompts in {path} could not be read: {error.strerror}") from error
            backup_path = f"{path}.damaged-{int(home.clock.now())}"
            await self._core.run_in_thread("prompts", partial(home.disk.rename, path, backup_path))
            self._core.apply_event(
                LogOnlyEvent(
                    EventTopic.NOTICE, f"The queued prompts were damaged; they are in {backup_path}", good=False
                )
            )
        self._publish_queues()

    def was_delivered(self, prompt_id: str) -> bool:
        """Return whether a prompt is among the most recently delivered ones."""
        return prompt_id in self._stored.delivered

    def find_queue_key_for_prompt(self, prompt_id: str) -> str:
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
        self, key: str, change: Callable[[StoredPromptQueue], StoredPromptQueue], delivered: str = ""
    ) -> None:
        """Apply `change`, which may raise RefusedError, to a queue and save the result. An empty queue is removed."""
        async with self._changing:
            changed = change(self.queues.get(key, StoredPromptQueue()))
            due_first = tuple(sorted(changed.prompts, key=lambda prompt: bool(prompt.when.kind)))
            queues = {**self.queues, key: changed._replace(prompts=due_first)}
            ids = (*self._stored.delivered, delivered)[-REMEMBERED_IDS:] if delivered else self._stored.delivered
            updated = QueueFileContents({name: queue for name, queue in queues.items() if queue.prompts}, ids)
            if updated == self._stored:
                return
            try:
                await self._core.run_in_thread(
                    "prompts", partial(queue_file.write_queue_file, self._core.home, self._core.environ, updated)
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
            if self.find_queue_key_for_prompt(prompt.id) or self.was_delivered(prompt.id):
                return queue
            size = sum(len(queued.text) for other in self.queues.values() for queued in other.prompts) + len(
                prompt.text
            )
            if len(queue.prompts) >= MAX_PROMPTS or size > MAX_CHARS:
                raise RefusedError("the queue is full; remove some queued prompts first")
            position = len(queue.prompts)
            if continues:
                if any(queued.continuation and queued.attempt for queued in queue.prompts):
                    return queue
                queue = queue._replace(
                    prompts=tuple(queued for queued in queue.prompts if not _is_replaced(queued, prompt))
                )
                position = sum(bool(queued.attempt) for queued in queue.prompts)
            elif prompt.skips_pause:
                position = next(
                    (index for index, queued in enumerate(queue.prompts) if not (queued.skips_pause or queued.attempt)),
                    position,
                )
            prompts = (*queue.prompts[:position], prompt, *queue.prompts[position:])
            return queue._replace(prompts=prompts, name=name, owner=queue.owner or owner)

        await self.update_queue(key, insert_prompt)

    async def edit_prompt(self, prompt_id: str, *, text: str = "", position: int | None = None) -> None:
        """Change a queued prompt's text or position. If neither is given, remove the prompt."""

        def edit_or_move_prompt(queue: StoredPromptQueue) -> StoredPromptQueue:
            prompts = list(queue.prompts)
            index = self._find_unsent_prompt(queue, prompt_id)
            neighbour = prompts[index if position is None else max(0, min(position, len(prompts) - 1))]
            prompt = prompts.pop(index)
            if bool(neighbour.when.kind) != bool(prompt.when.kind):
                raise RefusedError("prompts that wait for something stay behind the others")
            if text and prompt.continuation:  # the user's own words must not lapse
                prompt = prompt._replace(continuation=None)
            if syntax.find_references(text) - syntax.find_references(prompt.text):
                prompt = prompt._replace(attach=True)
            if prompt.continuation and not text and position is None:
                self.declined_to_continue.add(self.find_queue_key_for_prompt(prompt_id))
            if text or position is not None:
                first_free = int(bool(prompts and prompts[0].attempt))
                prompts.insert(
                    index if position is None else max(first_free, position), prompt._replace(text=text or prompt.text)
                )
            if queue.hold == queue_file.UNDELIVERED and index == 0 and position is None:
                queue = queue._replace(hold=queue_file.BY_USER, paused="a prompt could not be delivered")
            return queue._replace(prompts=tuple(prompts))

        await self.update_queue(self.find_queue_key_for_prompt(prompt_id), edit_or_move_prompt)

    async def reschedule_prompt(self, prompt_id: str, when: StartCondition) -> None:
        """Change what a prompt waits for. With "now" it goes next, despite a pause or a usage limit."""

        def reschedule(queue: StoredPromptQueue) -> StoredPromptQueue:
            prompts, index, is_now = list(queue.prompts), self._find_unsent_prompt(queue, prompt_id), not when.kind
            prompt = prompts.pop(index)._replace(when=when, skips_pause=is_now, ignores_limit=is_now, continuation=None)
            prompt = prompt._replace(obstacle="", needs_user=False)
            prompts.insert(sum(bool(queued.attempt) for queued in prompts) if is_now else index, prompt)
            if queue.hold == queue_file.UNDELIVERED and index == 0:
                queue = queue._replace(hold=queue_file.BY_USER, paused="a prompt could not be delivered")
            return queue._replace(prompts=tuple(prompts))

        await self.update_queue(self.find_queue_key_for_prompt(prompt_id), reschedule)

    def _find_unsent_prompt(self, queue: StoredPromptQueue, prompt_id: str) -> int:
        index = next((index for index, queued in enumerate(queue.prompts) if queued.id == prompt_id), None)
        if index is None or queue.prompts[index].attempt:
            sent = index is not None or self.was_delivered(prompt_id)
            raise RefusedError("that prompt has already been sent" if sent else "that prompt is no longer queued")
        return index

    def _publish_queues(self) -> None:
        self._notes = {key: note for key, note in self._notes.items() if key in self.queues}
        self._core.update_fleet(
            queues={key: queue.to_prompt_queue(*self._notes.get(key, ())) for key, queue in self.queues.items()}
        )


def _is_replaced(queued: StoredPrompt, by: StoredPrompt) -> bool:
    return not queued.attempt and (queued.continuation is not None or (queued.skips_pause and queued.text == by.text))
