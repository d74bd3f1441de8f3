"""The dialog for an agent's prompt queue: edit, reorder or remove prompts, and pause or resume the queue."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Vertical

from sot_tui.engine.client import EditPrompt, MovePrompt, PauseQueue, RemovePrompt
from sot_tui.fleet.prompts import NO_QUEUE
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.prompts import wording
from sot_tui.screens.prompts.box import PromptBox
from sot_tui.screens.prompts.recipients import find_line
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.reader import Reader
from sot_tui.screens.widgets.status_lines import KeyLine, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.values import PromptQueue, QueuedPrompt
    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft

_CHANGES_PROMPT = frozenset({"edit", "earlier", "later", "delete"})


class QueueDialog(Dialog[None]):
    """Manages the queue with the key `target`.

    It stays open when the queue becomes empty, so that keys meant for it do not reach the agent list.
    """

    WHERE = Where.QUEUE
    OFFERS = True
    AUTO_FOCUS = "#queued"
    DEFAULT_CSS = """
    QueueDialog > Vertical.frame { height: 22; }
    QueueDialog #queue-title { height: 1; text-wrap: nowrap; text-overflow: ellipsis; }
    QueueDialog #queue-state { height: auto; max-height: 3; margin-bottom: 1; }
    QueueDialog #queued { height: 1fr; }
    QueueDialog #queued-text { height: 1fr; border-top: solid $foreground 20%; }
    QueueDialog #message { padding: 0; }
    """

    def __init__(self, desk: Desk, target: str, name: str) -> None:
        super().__init__(desk)
        self._target, self._agent_name = target, name
        self._list = Lines(self._paint, id="queued")
        self._preview = Reader(id="queued-text")
        self._box = PromptBox(desk, Where.EDIT_PROMPT, self._submit_edit, self._edit_closed)
        self._edited_id = ""
        self._previewed = ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.Words(show.words(f"Queue of {self._agent_name}", "b"), id="queue-title")
            yield show.Words(id="queue-state")
            yield self._list
            yield self._preview
            yield self._box
            yield MessageLine(self.desk)
            yield KeyLine(Where.QUEUE)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _queue(self) -> PromptQueue:
        return self.desk.fleet.queues.get(self._target, NO_QUEUE)

    @property
    def _position(self) -> int | None:
        """The index of the selected prompt in the queue."""
        return next((at for at, prompt in enumerate(self._queue.prompts) if prompt.id == self._list.selected), None)

    def _selected(self) -> QueuedPrompt:
        return self._queue.prompts[self._position or 0]

    def fleet_changed(self) -> None:
        if not self._list.is_attached:
            return
        queue = self._queue
        default_status = "One is sent after each finished turn" if queue.prompts else "Nothing is queued"
        self.put(
            "queue-state", show.words(wording.queue_delay(queue) or default_status, "b" if queue.paused else "$second")
        )
        self._list.show([prompt.id for prompt in queue.prompts])
        self._list.repaint()
        self._show_preview()
        if self._box.draft:
            is_queued = any(prompt.id == self._edited_id and not prompt.sending for prompt in queue.prompts)
            self._box.label("Edit prompt", "" if is_queued else "it has left the queue")
        self.show_keys()

    on_mount = fleet_changed

    @on(Lines.Moved)
    def _show_preview(self) -> None:
        text = "" if self._position is None else self._selected().text
        self._preview.display = not self._box.draft
        if text != self._previewed:
            self._previewed = text
            self._preview.read(text)

    def _paint(self, prompt_id: str, width: int, selected: bool) -> tuple[Piece, ...]:
        for number, prompt in enumerate(self._queue.prompts, 1):
            if prompt.id == prompt_id:
                head, tail = f"{number:>2}  ", " sending " if prompt.sending else " "
                text = show.plain(" ".join(prompt.text[: 4 * width].split()))
                return (
                    Piece("▌" if selected else " ", "bar"),
                    Piece(head, "dim"),
                    Piece(show.fit(text, width - 1 - len(head + tail))),
                    Piece(tail, "dim"),
                )
        return ()

    def typing(self) -> Where | None:
        """Use the editor's keys while a prompt is being edited."""
        return Where.EDIT_PROMPT if self._box.draft else None

    def label_of(self, action: Action) -> str:
        """Label the pause key "resume" while the queue is paused."""
        return "resume" if action.name == "pause" and self._queue.paused else action.label

    def why_not(self, name: str) -> str:
        if (reason := super().why_not(name)) or name in {"back", "keys"}:
            return reason
        if self._position is None:
            return "Nothing is queued"
        if name in _CHANGES_PROMPT and self._selected().sending:
            return "This prompt is being sent"
        if name == "earlier" and self._position == 0:
            return "It is already the first"
        return "It is already the last" if name == "later" and self._position == len(self._queue.prompts) - 1 else ""

    def offers(self, name: str) -> bool:
        """Show both move hints for every prompt, so that the key hints do not shift under the pointer."""
        if name in {"earlier", "later"}:
            return len(self._queue.prompts) > 1 and super().offers("edit")
        return super().offers(name)

    # -- editing -----------------------------------------------------------------------------------------------------

    @on(Lines.Opened)
    async def _double_clicked(self) -> None:
        await self.action_act("edit")

    def action_edit(self) -> None:
        """Edit the selected prompt. The edit is a draft until the engine has accepted it."""
        prompt = self._selected()
        draft = self.desk.drafts.open_edit(prompt.id, self._target, show.written(prompt.text))
        draft.about = f"Prompt for {self._agent_name}"
        self._box.open(draft)
        self._edited_id = prompt.id
        self.fleet_changed()

    def action_typed(self, name: str) -> None:
        """Run a prompt box action when its key hint is clicked."""
        self._box.act(name)

    def on_descendant_focus(self) -> None:
        """Stop editing when the user clicks outside the prompt box."""
        if self.focused is self._list:
            self._box.close()

    def on_unmount(self) -> None:
        """Save an unfinished edit as a draft, however the dialog was closed."""
        if draft := self._box.draft:
            draft.writing = False
            self.app.run_worker(self.desk.drafts.keep(draft), group="keep", exit_on_error=False)

    def _edit_closed(self) -> None:
        self.set_focus(self._list)
        self.fleet_changed()

    def _submit_edit(self, draft: Draft) -> None:
        self.app.run_worker(self._save_edit(self._edited_id, draft), group=OPENING, exit_on_error=False)

    async def _save_edit(self, prompt_id: str, draft: Draft) -> None:
        desk = self.desk
        if not draft.empty:
            await desk.drafts.keep(draft)
            outcome = await desk.client.do(EditPrompt(prompt_id, draft.text))
            if not outcome.good:
                draft.refused = f"Your edit was not saved: {outcome.sentence.removeprefix('Not changed: ')}"
                await desk.drafts.keep(draft)
                desk.refuse(f"{draft.refused.rstrip('.')}. It is kept in the drafts (u)")
                return
            desk.tell("Saved the prompt")
        await desk.drafts.drop(draft)

    # -- other actions -------------------------------------------------------------------------------------------------

    def action_earlier(self) -> None:
        self._move(self._selected().id, (self._position or 0) - 1)

    def action_later(self) -> None:
        self._move(self._selected().id, (self._position or 0) + 1)

    @work(group=OPENING, exit_on_error=False)
    async def _move(self, prompt_id: str, position: int) -> None:
        """Move a prompt, and hold back further keys until the new order arrives so that they do not repeat the move."""
        outcome = await self.desk.client.do(MovePrompt(prompt_id, position))
        if outcome.good:
            await self.desk.wait_until(lambda: self._position in {position, None})
        else:
            self.desk.say(outcome)

    def action_delete(self) -> None:
        """Remove the selected prompt, after confirmation."""
        self._remove(self._selected())

    @work(group="delete", exit_on_error=False)
    async def _remove(self, prompt: QueuedPrompt) -> None:
        lines = (("For", self._agent_name), ("Text", " ".join(prompt.text.split())))
        if await self.wait_for(Confirm(self.desk, "Remove this prompt from the queue?", lines, "Remove")):
            self.desk.report(await self.desk.client.do(RemovePrompt(prompt.id)), "Removed the prompt")

    @work(group=OPENING, exit_on_error=False)
    async def action_pause(self) -> None:
        line, pause = find_line(self.desk, self._target), not self._queue.paused
        outcome = await self.desk.client.do(PauseQueue(line.one.handle if line else self._target, pause))
        self.desk.report(outcome, "Paused the queue" if pause else "Resumed the queue")

    def action_copy(self) -> None:
        self.app.copy_to_clipboard(show.written(self._selected().text))
        self.desk.tell(show.copied("the prompt"))
