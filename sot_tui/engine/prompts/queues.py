"""The prompt queues of one engine. A change is on disk before it is shown or acted on."""

from __future__ import annotations

import asyncio
import errno
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import Refused, Unreadable
from sot_tui.engine.client import What
from sot_tui.engine.next_fleet import Happened
from sot_tui.fleet import queue_file
from sot_tui.fleet.queue_file import Prompt, Queue, Stored

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.engine.core import Core

MOST_PROMPTS = 200
"""In one queue."""
MOST_CHARS = 2_000_000
"""In all queues together: they are one file, which is rewritten at each change."""
REMEMBERED_IDS = 200


class Queues:
    """All queues, by `fleet.prompts.target_of`. A method that changes one raises Refused if it cannot."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._stored = Stored({})
        self._changing = asyncio.Lock()
        self._notes: dict[str, tuple[str, str, bool]] = {}

    @property
    def all(self) -> Mapping[str, Queue]:
        """Return the queues that are not empty."""
        return self._stored.queues

    async def load(self) -> None:
        """Read the file; raises Unreadable. A damaged one is set aside for the user, never overwritten."""
        home, path = self._core.home, queue_file.path(self._core.environ)
        try:
            self._stored = await self._core.run("prompts", partial(queue_file.read, home, self._core.environ))
        except OSError as error:
            if error.errno != errno.EBADMSG:
                raise Unreadable(f"the queued prompts in {path} could not be read: {error.strerror}") from error
            aside = f"{path}.damaged-{int(home.clock.now())}"
            await self._core.run("prompts", partial(home.disk.rename, path, aside))
            self._core.tell(Happened(What.NOTICE, f"The queued prompts were damaged; they are in {aside}", good=False))
        self._publish()

    def was_delivered(self, prompt_id: str) -> bool:
        """Tell whether a prompt is among the latest that reached their agent."""
        return prompt_id in self._stored.delivered

    def key_of(self, prompt_id: str) -> str:
        """Return the key of the queue that holds a prompt, or an empty string."""
        return next((key for key, queue in self.all.items() if any(one.id == prompt_id for one in queue.prompts)), "")

    def note(self, key: str, waiting: str, line: str, *, stuck: bool = False) -> None:
        """Show what delays a queue, and which line it belongs to."""
        if self._notes.get(key) != (waiting, line, stuck):
            self._notes[key] = (waiting, line, stuck)
            self._publish()

    async def update(self, key: str, change: Callable[[Queue], Queue], delivered: str = "") -> None:
        """Replace a queue by `change` of it, which may raise Refused. A queue that becomes empty is dropped."""
        async with self._changing:
            queues = {**self.all, key: change(self.all.get(key, Queue()))}
            ids = (*self._stored.delivered, delivered)[-REMEMBERED_IDS:] if delivered else self._stored.delivered
            after = Stored({name: queue for name, queue in queues.items() if queue.prompts}, ids)
            if after == self._stored:
                return
            try:
                await self._core.run("prompts", partial(queue_file.write, self._core.home, self._core.environ, after))
            except OSError as error:
                raise Refused(f"the queue could not be saved: {error.strerror}") from error
            self._stored = after
            self._publish()

    async def add(self, key: str, prompt: Prompt, name: str, owner: str) -> None:
        """Append a prompt, or put it first if it skips a pause. One with a known id is not added again."""

        def change(queue: Queue) -> Queue:
            if self.key_of(prompt.id) or self.was_delivered(prompt.id):
                return queue
            size = sum(len(one.text) for other in self.all.values() for one in other.prompts) + len(prompt.text)
            if len(queue.prompts) >= MOST_PROMPTS or size > MOST_CHARS:
                raise Refused("the queue is full; remove some queued prompts first")
            place = len(queue.prompts)
            if prompt.skips_pause:
                place = next((at for at, one in enumerate(queue.prompts) if not one.skips_pause), place)
            prompts = (*queue.prompts[:place], prompt, *queue.prompts[place:])
            return queue._replace(prompts=prompts, name=name, owner=queue.owner or owner)

        await self.update(key, change)

    async def rearrange(self, prompt_id: str, *, text: str = "", position: int | None = None) -> None:
        """Give a prompt another text or position; with neither, remove it."""

        def change(queue: Queue) -> Queue:
            prompts = list(queue.prompts)
            at = next((at for at, one in enumerate(prompts) if one.id == prompt_id), None)
            if at is None or prompts[at].attempt:
                sent = at is not None or self.was_delivered(prompt_id)
                raise Refused("that prompt has already been sent" if sent else "that prompt is no longer queued")
            prompt = prompts.pop(at)
            if text or position is not None:
                first_free = int(bool(prompts and prompts[0].attempt))
                prompts.insert(
                    at if position is None else max(first_free, position), prompt._replace(text=text or prompt.text)
                )
            if queue.hold == queue_file.UNDELIVERED and at == 0 and position is None:
                queue = queue._replace(hold=queue_file.BY_USER, paused="a prompt could not be delivered")
            return queue._replace(prompts=tuple(prompts))

        await self.update(self.key_of(prompt_id), change)

    def _publish(self) -> None:
        self._notes = {key: note for key, note in self._notes.items() if key in self.all}
        self._core.update(queues={key: one.shown(*self._notes.get(key, ())) for key, one in self.all.items()})
