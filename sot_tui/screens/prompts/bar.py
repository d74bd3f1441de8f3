"""The area below the agent pane: a summary of the selected agent's prompt queue, and the prompt box.

An open box keeps its draft's recipients even if the list selection changes. It closes as soon as sending starts. If
sending fails and the user has not typed since, it reopens with the error.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from textual import work
from textual.containers import Vertical
from textual.content import Content

from sot_tui.fleet.prompts import NO_QUEUE, queue_of
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.prompts import wording
from sot_tui.screens.prompts.recipients import find_line, gets_mail, names_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import ComposeResult

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft
    from sot_tui.screens.prompts.box import PromptBox


class PromptBar(Vertical):
    """Holds the queue summary and the prompt box. Calls `changed` when the box opens or closes."""

    DEFAULT_CSS = """
    PromptBar { height: auto; }
    PromptBar #queue-line { height: auto; max-height: 2; padding: 0 1; background: $panel; display: none; }
    """

    def __init__(self, desk: Desk, changed: Callable[[], None]) -> None:
        super().__init__()
        self._desk, self._changed = desk, changed
        self._queue_line = show.Clickable(self._open_queue, id="queue-line")
        self._box: PromptBox | None = None

    def compose(self) -> ComposeResult:
        """Add only the queue summary. The prompt box is mounted on first use."""
        yield self._queue_line

    @property
    def draft(self) -> Draft | None:
        """The draft in the prompt box, or None if the box is closed."""
        return self._box.draft if self._box else None

    @property
    def line(self) -> Line | None:
        """The list entry of the draft's recipient, or None unless there is exactly one."""
        return find_line(self._desk, self.draft.left[0]) if self.draft and len(self.draft.left) == 1 else None

    async def open(self, draft: Draft) -> None:
        if self._box is None:
            from sot_tui.screens.prompts.box import PromptBox  # noqa: PLC0415  (too slow to import at startup)

            self._box = PromptBox(self._desk, Where.PROMPT, self._send, self._changed)
            await self.mount(self._box)
        if names := names_of(self._desk, draft.left):
            draft.about = f"Prompt for {names}"
        self._box.open(draft)
        self._changed()

    def act(self, action: str) -> None:
        """Run a prompt box action, if the box is open."""
        if self._box and self.draft:
            self._box.act(action)

    def show(self, line: Line | None) -> None:
        """Show an agent's queue summary, and update the prompt box's labels."""
        queue = queue_of(self._desk.fleet, line.one) if line else NO_QUEUE
        self._queue_line.display = bool(queue.prompts)
        if queue.prompts:
            parts = (
                show.words(f"{len(queue.prompts)} queued", "b"),
                show.words(wording.queue_delay(queue), "b" if queue.paused else ""),
                show.words("" if self.draft else "Q opens it", "$second"),
            )
            self._queue_line.say(Content(" · ").join(filter(None, parts)))
        if self._box and self.draft:
            self._box.label(*self._labels(self.draft))

    def _labels(self, draft: Draft) -> tuple[str, str]:
        if len(draft.left) > 1:
            mailed = names_of(self._desk, filter(gets_mail, draft.left))
            title = f"Prompt for {len(draft.left)} agents: {names_of(self._desk, draft.left)}"
            return title, mailed and f"as a message to {mailed}"
        line = self.line
        if line is None:
            return draft.about, "it has left the list; esc keeps the draft"
        if gets_mail(draft.left[0]):
            return f"Message to {line.name}", "it takes no prompts"
        if line.state is State.ENDED:
            return f"Prompt for {line.name}", "it has ended; run it again first"
        is_busy = line.state in {State.WORKING, State.BLOCKED}
        return f"Prompt for {line.name}", "will be queued" if is_busy else ""

    def _send(self, draft: Draft) -> None:
        self._reopen_if_refused(draft, self._desk.prompts.send(draft))

    @work(group="prompt", exit_on_error=False)
    async def _reopen_if_refused(self, draft: Draft, sending: asyncio.Task[bool]) -> None:
        sent_at = self._desk.typed_at
        if not await asyncio.shield(sending) and self._desk.typed_at == sent_at and self.screen.is_active:
            self._desk.said = None  # the box shows the reason
            await self.open(draft)

    def _open_queue(self) -> None:
        self.app.call_later(self.app.run_action, "screen.act('queue')")
