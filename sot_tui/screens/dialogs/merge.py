"""The merge dialog: shows the plan, then the check command's output, then the result. Cancel has focus at first.

Git and the check run in a thread of this window, with the user's own credentials and PATH. Closing the dialog cancels a
running check, but a merge that has started is completed. After merging, or handing the work back to the agent, the user
returns to the agent list.
"""

from __future__ import annotations

import asyncio
import os
from itertools import pairwise
from threading import Event
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Button

from sot_tui.base.errors import Refused, SotError
from sot_tui.comm.home import Home
from sot_tui.engine.client import ClearDone, EndRow, Outcome
from sot_tui.fleet import occupants, state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import HIGH_FROM, Dialog
from sot_tui.screens.prompts.recipients import recipient_of
from sot_tui.screens.prompts.sending import describe_sent, send_text
from sot_tui.screens.widgets.radio_choice import Option, Pick
from sot_tui.screens.widgets.status_lines import KeyLine
from sot_tui.work.merge import plan as plans, steps, wording
from sot_tui.work.merge.plan import MERGE, PULL_REQUEST, SQUASH, Wish
from sot_tui.work.review import Review

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.agents.occupant import Occupant
    from sot_tui.screens.desk import Desk

_HOW = (Option(MERGE, "merge"), Option(SQUASH, "squash"))
_AFTER = (Option("clean", "clean up"), Option("keep", "keep working"))
_BUTTONS = {MERGE: "Merge", SQUASH: "Squash", PULL_REQUEST: "Push and open"}
_MOST_CELLS, _LABEL_CELLS, _MOST_LINES = 90, 11, 12
_FRAME_ROWS, _GAP_ROWS = 9, 5
"""Rows used by the top bar, border, title, choices, buttons and key hints; and by the blank lines between them."""
_END_SECS = 90.0


class MergeDialog(Dialog[None]):
    """Plans, checks and merges one agent's branch, then cleans up."""

    WHERE = Where.MERGE
    AUTO_FOCUS = "#merge-back"
    OFFERS = True

    def __init__(self, desk: Desk, key: str) -> None:
        """`key` is the key or the identity of an entry in the agent list."""
        super().__init__(desk)
        self._key, self._home = key, desk.home or Home(desk.fleet.home)
        self._plan: plans.Plan | None = None
        self._wish = Wish("")
        self._busy = "Trying the merge …"
        self._failed: steps.Done | None = None
        self._output = steps.Tail()
        self._unsent = 0
        self._left = Event()
        self._source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.Words(id="merge-title")
            for name, options in (("how", _HOW), ("then", _AFTER)):
                with Horizontal(classes="merge-line", id=f"merge-{name}-line"):
                    yield show.Words(Content(name.capitalize()), classes="merge-label")
                    yield Pick(options, options[0].key, self._chosen, self._go_on, id=f"merge-{name}")
            with VerticalScroll(id="merge-body", can_focus=False):
                yield show.Words(id="merge-facts")
            yield show.Words(id="merge-result")
            with Horizontal(id="merge-buttons"):
                yield Button(Content("Cancel"), id="merge-back", compact=True)
                yield Button(Content("Merge"), id="merge-start", variant="primary", compact=True)
                yield Button(Content("Ask agent"), id="merge-reply", compact=True)
            yield KeyLine(Where.MERGE)

    def on_mount(self) -> None:
        self.action_reload()

    def on_unmount(self) -> None:
        """Cancel a running check, however the dialog was closed."""
        self._left.set()

    # -- planning ------------------------------------------------------------------------------------------------------

    def _everybody(self) -> list[Occupant]:
        names = {key: line.name for key, line in self.desk.glance.lines.items()}
        return occupants.of(self.desk.fleet, self.desk.now(), names)

    def action_reload(self) -> None:
        """Recompute the merge plan."""
        self._busy, self._failed, self._output = "Trying the merge …", None, steps.Tail()
        self._show()
        self._look()

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _look(self) -> None:
        line, previous = self.desk.line(self._key), self._plan
        try:
            if line is None or not (line.one.root and rules.is_here(self.desk.fleet, line.one)):
                raise Refused("That agent has no folder on this machine")
            self._unsent = await asyncio.to_thread(Review(os.environ, line.one.root, writes=False).unsent)
            self._plan = await asyncio.to_thread(plans.make, self._home, line.one.root, self._everybody())
        except SotError as error:
            self._plan, self._failed = None, steps.Done(good=False, sentence=error.sentence)
        else:
            if previous and _agreed_to(previous) != _agreed_to(
                self._plan
            ):  # a failed check's output must not hide a new plan
                self._output = steps.Tail()
            if not (self._wish.method and self._plan.subjects):
                self._wish = Wish(self._plan.method)
        self._busy = ""
        self._show()

    def _chosen(self, key: str) -> None:
        if not self._busy:
            self._wish = self._wish._replace(method=key) if key in _BUTTONS else Wish(self._wish.method, key == "clean")
            self._failed, self._output = None, steps.Tail()
        self._show()

    def action_merge(self) -> None:
        """Cycle to the next merge method."""
        methods = [method for method in plans.METHODS if method != PULL_REQUEST or (self._plan and self._plan.remote)]
        self._chosen(dict(pairwise(methods)).get(self._wish.method, MERGE))

    def _go_on(self) -> None:
        self.focus_next()

    def action_other(self) -> None:
        """Focus the previous button."""
        self.focus_previous("Button")

    def action_other_next(self) -> None:
        """Focus the next button."""
        self.focus_next("Button")

    def action_up(self) -> None:
        """Focus the previous control."""
        self.focus_previous()

    action_down = _go_on

    def action_page_up(self) -> None:
        self.piece("merge-body", VerticalScroll).scroll_page_up(animate=False)

    def action_page_down(self) -> None:
        self.piece("merge-body", VerticalScroll).scroll_page_down(animate=False)

    # -- display -------------------------------------------------------------------------------------------------------

    def _agents_task(self) -> str:
        return (self._failed.task if self._failed else "") or (wording.task(self._plan) if self._plan else "")

    def why_not(self, name: str) -> str:
        if name not in {"start", "reply", "merge", "reload"}:
            return ""
        plan, line = self._plan, self.desk.line(self._key)
        if (reason := super().why_not(name) or self._busy) or name == "reload":
            return reason
        if name == "reply":
            can_send = self._agents_task() and line and recipient_of(self.desk.fleet, line)
            return "" if can_send else "There is no task that the agent could be sent"
        if plan is None or not (plan.subjects or (name == "start" and wording.removes(plan, self._wish))):
            return "There is nothing to merge"
        return self._obstacle(plan) if name == "start" else ""

    def _rows(self) -> int:
        """Return the number of rows available for the plan and the result together."""
        height = self.app.size.height
        return height - _FRAME_ROWS - _GAP_ROWS * (height >= HIGH_FROM)

    def _obstacle(self, plan: plans.Plan) -> str:
        """Return why the plan cannot run, or "". An agent can edit the check command, so it must be fully visible."""
        check, max_lines = plan.settings.check * bool(plan.subjects), min(_MOST_LINES, max(2, self._rows() - 1))
        is_truncated = (
            len(show.hang("", check, self.room(_MOST_CELLS) - 1, _LABEL_CELLS, max_lines + 1).split()) > max_lines
        )
        return (
            wording.obstacle(plan, self._wish) or "The check is too long to show here. Use sot-tui merge" * is_truncated
        )

    def _show(self) -> None:
        if not self.is_open:
            return
        plan, choices, width = self._plan, self._wish, self.room(_MOST_CELLS) - 1
        self.put("merge-title", show.words(wording.title(plan, choices) if plan else "Merge", "b"))
        merges = bool(plan and plan.subjects)
        self.piece("merge-how-line", Horizontal).display = merges
        self.piece("merge-then-line", Horizontal).display = bool(
            plan and merges and wording.removes(plan, Wish(choices.method))
        )
        if plan and (plan.remote or choices.method == PULL_REQUEST):
            self.piece("merge-how", Pick).add([Option(PULL_REQUEST, "pull request")])
        self.piece("merge-how", Pick).preset(choices.method)
        self.piece("merge-then", Pick).preset("clean" if choices.clean else "keep")
        error = self._failed.sentence if self._failed else self._obstacle(plan) if plan else ""
        unsent = f"{show.counted(self._unsent, 'comment')} of yours not sent yet" * bool(self._unsent)
        status = self._busy or error or self.desk.fleet.stance_why or unsent
        result = show.hang("", status, width, 0, _MOST_LINES).stylize("$second" if self._busy else "b $error")
        self.put("merge-result", result)
        self.piece("merge-result", show.Words).display = bool(status)
        body = self.piece("merge-body", VerticalScroll)
        rows = self._rows() - (len(result.split()) if status else 0)
        body.styles.max_height, body.display = max(2, rows), plan is not None
        output = [show.words(line, "$second") for line in self._output.lines()]
        facts = wording.lines(plan, choices) if plan else []
        text = Content("\n").join(output or [show.hang(*fact, width, _LABEL_CELLS, _MOST_LINES) for fact in facts])
        if text != self.piece("merge-facts", show.Words).content:
            self.put("merge-facts", text)
            (body.scroll_end if output else body.scroll_home)(animate=False)
        self._show_buttons(_BUTTONS[choices.method] if merges else "Clean up")

    on_resize = time_passed = _show

    def _show_buttons(self, verb: str) -> None:
        plan, check_failed = self._plan, self._failed and self._failed.task
        request = "fix" if check_failed else "commit" if plan and plan.result.tree else "resolve"
        for name, label in (("start", verb), ("reply", f"Ask it to {request}")):
            button = self.piece(f"merge-{name}", Button)
            if button.has_focus and self.why_not(name):
                self.set_focus(None)  # a second Enter must not land on Cancel
            button.display = not self.why_not(name)
            if str(button.label) != label:
                button.label = Content(label)
                button.refresh(layout=True)
        self.show_keys()

    # -- merging -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed)
    async def _button_pressed(self, event: Button.Pressed) -> None:
        await self.action_act(str(event.button.id).removeprefix("merge-"))

    def action_back(self) -> None:
        """Close the dialog and cancel a running check."""
        self._left.set()
        self.dismiss()

    def action_start(self) -> None:
        """Run the merge plan in a background worker."""
        if plan := self._plan:
            self._busy, self._failed, self._output = "Working …", None, steps.Tail()
            if plan.settings.check and plan.subjects:
                self._busy = f"Running {plan.settings.check} …"
            self._show()
            self.app.run_worker(self._go(plan, self._wish), group="merge", exit_on_error=False)

    async def _go(self, plan: plans.Plan, choices: Wish) -> None:
        desk, loop = self.desk, asyncio.get_running_loop()
        names = {occupant.handle: occupant.name for occupant in self._everybody()}

        def remove_agent(row: str) -> None:
            ended = asyncio.run_coroutine_threadsafe(desk.client.do(EndRow(row, remove=True)), loop).result(_END_SECS)
            if not ended.good:
                raise Refused(ended.sentence)

        def handle_output(data: bytes) -> None:
            if self._left.is_set():
                raise Refused("Cancelled. Nothing was merged")
            self._output.add(data)

        def handle_check_passed() -> None:
            handle_output(b"")
            self._busy, self._output = "Working …", steps.Tail()

        callbacks = steps.Asker(
            self._home,
            lambda: occupants.of(desk.fleet, desk.now(), names),
            remove_agent,
            handle_output,
            handle_check_passed,
        )
        result = await asyncio.to_thread(steps.carry_out, callbacks, plan, choices)
        if result.good:
            await self._mark_seen()
        self._ended(result)

    def action_reply(self) -> None:
        """Send the agent a prompt that asks it to fix the check, commit, or resolve the conflicts."""

        async def send(recipient: str, name: str, task: str) -> None:
            await self._mark_seen()  # before sending, because the agent may finish again immediately
            sent = await send_text(self.desk, recipient, task, self._source)
            success_message = f"{describe_sent(sent, 'the task', name)}. Press M again when it has finished"
            self._ended(steps.Done(sent.good, success_message if sent.good else f"Not sent: {sent.sentence}", task))

        if line := self.desk.line(self._key):
            self._busy = "Sending …"
            self.app.run_worker(
                send(recipient_of(self.desk.fleet, line), line.name, self._agents_task()), exit_on_error=False
            )

    async def _mark_seen(self) -> None:
        desk, line = self.desk, self.desk.line(self._key)
        if line and rules.has_done(desk.fleet, line.one, desk.now()):
            await desk.client.do(ClearDone(line.one.handle))

    def _ended(self, result: steps.Done) -> None:
        if self.is_open and not result.good:
            self._failed = result
            self._look()
            return
        for screen in self.app.screen_stack[:0:-1] if self.is_open else ():
            screen.dismiss()
        self.desk.say(Outcome(result.good, result.sentence))


def _agreed_to(plan: plans.Plan) -> object:
    return plan.source, plan.target, plan.settings, {occupant.row for occupant in plan.rows}
