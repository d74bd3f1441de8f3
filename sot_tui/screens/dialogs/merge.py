"""The merge dialog: shows the merge plan, the output of the project's check command, and the result.

Cancel has focus at first. Git and the check run in a thread of the dashboard's process, with the user's own credentials
and PATH. Closing the dialog cancels a running check, but a merge that has started is completed. After merging, or
asking the agent for a fix, the user returns to the agent list.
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

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import CommandOutcome, EndRow, MarkTurnSeen
from sot_tui.fleet import occupants, state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import HIGH_FROM, Dialog
from sot_tui.screens.prompts.recipients import recipient_for_agent
from sot_tui.screens.prompts.sending import describe_successful_send, send_text
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyLine
from sot_tui.work.merge import plan as plans, steps, wording
from sot_tui.work.merge.plan import MERGE, PULL_REQUEST, SQUASH, MergeOptions
from sot_tui.work.review.store import ReviewStore

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.agents.occupant import FolderOccupant
    from sot_tui.screens.window_state import WindowState

_METHOD_OPTIONS = (RadioOption(MERGE, "merge"), RadioOption(SQUASH, "squash"))
_CLEANUP_OPTIONS = (RadioOption("clean", "clean up"), RadioOption("keep", "keep working"))
_BUTTONS = {MERGE: "Merge", SQUASH: "Squash", PULL_REQUEST: "Push and open"}
_MAX_WIDTH, _LABEL_CELLS, _MAX_LINES = 90, 11, 12
_FRAME_ROWS, _GAP_ROWS = 9, 5
"""Rows used by the top bar, border, title, choices, buttons and key hints; and by the blank lines between them."""
_END_AGENT_TIMEOUT_SECS = 90.0


class MergeDialog(Dialog[None]):
    """Plans, checks and merges one agent's branch, then cleans up."""

    WHERE = KeyContext.MERGE
    AUTO_FOCUS = "#merge-back"
    OFFERS = True

    def __init__(self, window_state: WindowState, key: str) -> None:
        """`key` identifies the agent to merge: the key or the identity of its entry in the agent list."""
        super().__init__(window_state)
        self._key, self._home = key, window_state.home or CommHome(window_state.fleet.home)
        self._plan: plans.MergePlan | None = None
        self._choices = MergeOptions("")
        self._progress_text = "Trying the merge …"
        self._failed: steps.MergeResult | None = None
        self._output = steps.OutputTail()
        self._unsent = 0
        self._cancelled = Event()
        self._source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SafeText(id="merge-title")
            for name, options in (("how", _METHOD_OPTIONS), ("then", _CLEANUP_OPTIONS)):
                with Horizontal(classes="merge-line", id=f"merge-{name}-line"):
                    yield show.SafeText(Content(name.capitalize()), classes="merge-label")
                    yield RadioGroup(
                        options,
                        options[0].key,
                        self._handle_merge_option_change,
                        self._focus_next_control,
                        id=f"merge-{name}",
                    )
            with VerticalScroll(id="merge-body", can_focus=False):
                yield show.SafeText(id="merge-facts")
            yield show.SafeText(id="merge-result")
            with Horizontal(id="merge-buttons"):
                yield Button(Content("Cancel"), id="merge-back", compact=True)
                yield Button(Content("Merge"), id="merge-start", variant="primary", compact=True)
                yield Button(Content("Ask agent"), id="merge-reply", compact=True)
            yield KeyLine(KeyContext.MERGE)

    def on_mount(self) -> None:
        self.action_reload()

    def on_unmount(self) -> None:
        """Cancel the project's check command if it is running, however the dialog was closed."""
        self._cancelled.set()

    # -- planning ------------------------------------------------------------------------------------------------------

    def _list_folder_occupants(self) -> list[FolderOccupant]:
        names = {key: line.name for key, line in self.window_state.overview.entries.items()}
        return occupants.list_occupants(self.window_state.fleet, self.window_state.now(), names)

    def action_reload(self) -> None:
        """Recompute the merge plan."""
        self._progress_text, self._failed, self._output = "Trying the merge …", None, steps.OutputTail()
        self._update_display()
        self._compute_merge_plan()

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _compute_merge_plan(self) -> None:
        line, previous = self.window_state.find_entry(self._key), self._plan
        try:
            if line is None or not (line.agent.root and rules.is_local(self.window_state.fleet, line.agent)):
                raise RefusedError("That agent has no folder on this machine")
            self._unsent = await asyncio.to_thread(ReviewStore(os.environ, line.agent.root).count_unsent_comments)
            self._plan = await asyncio.to_thread(
                plans.plan_merge, self._home, line.agent.root, self._list_folder_occupants()
            )
        except SotError as error:
            self._plan, self._failed = None, steps.MergeResult(ok=False, message=error.message)
        else:
            if previous and _plan_fingerprint(previous) != _plan_fingerprint(
                self._plan
            ):  # a failed check's output must not hide a new plan
                self._output = steps.OutputTail()
            if not (self._choices.method and self._plan.subjects):
                self._choices = MergeOptions(self._plan.default_method)
        self._progress_text = ""
        self._update_display()

    def _handle_merge_option_change(self, key: str) -> None:
        if not self._progress_text:
            self._choices = (
                self._choices._replace(method=key)
                if key in _BUTTONS
                else MergeOptions(self._choices.method, key == "clean")
            )
            self._failed, self._output = None, steps.OutputTail()
        self._update_display()

    def action_merge(self) -> None:
        """Cycle to the next merge method."""
        methods = [method for method in plans.METHODS if method != PULL_REQUEST]
        self._handle_merge_option_change(dict(pairwise(methods)).get(self._choices.method, MERGE))

    def _focus_next_control(self) -> None:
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

    action_down = _focus_next_control

    def action_page_up(self) -> None:
        self.get_cached_child("merge-body", VerticalScroll).scroll_page_up(animate=False)

    def action_page_down(self) -> None:
        self.get_cached_child("merge-body", VerticalScroll).scroll_page_down(animate=False)

    # -- display -------------------------------------------------------------------------------------------------------

    def _build_fix_prompt(self) -> str:
        return (self._failed.fix_prompt if self._failed else "") or (
            wording.prompt_to_unblock_merge(self._plan) if self._plan else ""
        )

    def refusal_reason(self, name: str) -> str:
        if name not in {"start", "reply", "merge", "reload"}:
            return ""
        plan, line = self._plan, self.window_state.find_entry(self._key)
        if (reason := super().refusal_reason(name) or self._progress_text) or name == "reload":
            return reason
        if name == "reply":
            can_send = self._build_fix_prompt() and line and recipient_for_agent(self.window_state.fleet, line)
            return "" if can_send else "There is no task that the agent could be sent"
        if plan is None or not (
            plan.subjects or (name == "start" and wording.will_remove_worktree(plan, self._choices))
        ):
            return "There is nothing to merge"
        return self._why_cannot_merge(plan) if name == "start" else ""

    def _available_rows(self) -> int:
        """Return the number of screen lines available for the merge plan and its result."""
        height = self.app.size.height
        return height - _FRAME_ROWS - _GAP_ROWS * (height >= HIGH_FROM)

    def _why_cannot_merge(self, plan: plans.MergePlan) -> str:
        """Return why the merge cannot start, or "" if it can.

        An agent can edit the check command, so all of it must be visible to the user before it runs.
        """
        check, max_lines = (
            plan.settings.check * bool(plan.subjects),
            min(_MAX_LINES, max(2, self._available_rows() - 1)),
        )
        is_truncated = (
            len(show.hanging_indent("", check, self.usable_width(_MAX_WIDTH) - 1, _LABEL_CELLS, max_lines + 1).split())
            > max_lines
        )
        return (
            wording.merge_blocked_reason(plan, self._choices)
            or "The check is too long to show here. Use sot-tui merge" * is_truncated
        )

    def _update_display(self) -> None:
        if not self.is_open:
            return
        plan, choices, width = self._plan, self._choices, self.usable_width(_MAX_WIDTH) - 1
        self.set_text("merge-title", show.safe_content(wording.format_title(plan, choices) if plan else "Merge", "b"))
        merges = bool(plan and plan.subjects)
        self.get_cached_child("merge-how-line", Horizontal).display = merges
        self.get_cached_child("merge-then-line", Horizontal).display = bool(
            plan and merges and wording.will_remove_worktree(plan, MergeOptions(choices.method))
        )
        if plan and choices.method == PULL_REQUEST:
            self.get_cached_child("merge-how", RadioGroup).add_options([RadioOption(PULL_REQUEST, "pull request")])
        self.get_cached_child("merge-how", RadioGroup).set_selected(choices.method)
        self.get_cached_child("merge-then", RadioGroup).set_selected("clean" if choices.clean else "keep")
        error = self._failed.message if self._failed else self._why_cannot_merge(plan) if plan else ""
        unsent = f"{show.pluralize(self._unsent, 'comment')} of yours not sent yet" * bool(self._unsent)
        status = self._progress_text or error or self.window_state.fleet.stance_why or unsent
        result = show.hanging_indent("", status, width, 0, _MAX_LINES).stylize(
            "$second" if self._progress_text else "b $error"
        )
        self.set_text("merge-result", result)
        self.get_cached_child("merge-result", show.SafeText).display = bool(status)
        body = self.get_cached_child("merge-body", VerticalScroll)
        rows = self._available_rows() - (len(result.split()) if status else 0)
        body.styles.max_height, body.display = max(2, rows), plan is not None
        output = [show.safe_content(line, "$second") for line in self._output.lines()]
        facts = wording.describe_plan(plan, choices) if plan else []
        text = Content("\n").join(
            output or [show.hanging_indent(*fact, width, _LABEL_CELLS, _MAX_LINES) for fact in facts]
        )
        if text != self.get_cached_child("merge-facts", show.SafeText).content:
            self.set_text("merge-facts", text)
            (body.scroll_end if output else body.scroll_home)(animate=False)
        self._show_buttons(_BUTTONS[choices.method] if merges else "Clean up")

    on_resize = time_passed = _update_display

    def _show_buttons(self, verb: str) -> None:
        plan, check_failed = self._plan, self._failed and self._failed.fix_prompt
        request = "fix" if check_failed else "commit" if plan and plan.result.tree else "resolve"
        for name, label in (("start", verb), ("reply", f"Ask it to {request}")):
            button = self.get_cached_child(f"merge-{name}", Button)
            if button.has_focus and self.refusal_reason(name):
                self.set_focus(None)  # a second Enter must not land on Cancel
            button.display = not self.refusal_reason(name)
            if str(button.label) != label:
                button.label = Content(label)
                button.refresh(layout=True)
        self.update_key_line()

    # -- merging -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.action_act(str(event.button.id).removeprefix("merge-"))

    def action_back(self) -> None:
        """Close the dialog, and cancel the project's check command if it is running."""
        self._cancelled.set()
        self.dismiss()

    def action_start(self) -> None:
        """Run the merge plan in a background worker."""
        if plan := self._plan:
            self._progress_text, self._failed, self._output = "Working …", None, steps.OutputTail()
            if plan.settings.check and plan.subjects:
                self._progress_text = f"Running {plan.settings.check} …"
            self._update_display()
            self.app.run_worker(self._run_merge(plan, self._choices), group="merge", exit_on_error=False)

    async def _run_merge(self, plan: plans.MergePlan, choices: MergeOptions) -> None:
        window_state, loop = self.window_state, asyncio.get_running_loop()
        names = {occupant.handle: occupant.name for occupant in self._list_folder_occupants()}

        def remove_agent(row: str) -> None:
            ended = asyncio.run_coroutine_threadsafe(
                window_state.client.run_command(EndRow(row, remove=True)), loop
            ).result(_END_AGENT_TIMEOUT_SECS)
            if not ended.good:
                raise RefusedError(ended.sentence)

        def handle_output(data: bytes) -> None:
            if self._cancelled.is_set():
                raise RefusedError("Cancelled. Nothing was merged")
            self._output.add(data)

        def handle_check_passed() -> None:
            handle_output(b"")
            self._progress_text, self._output = "Working …", steps.OutputTail()

        callbacks = steps.MergeContext(
            self._home,
            lambda: occupants.list_occupants(window_state.fleet, window_state.now(), names),
            remove_agent,
            handle_output,
            handle_check_passed,
        )
        result = await asyncio.to_thread(steps.execute_plan, callbacks, plan, choices)
        if result.ok:
            await self._mark_seen()
        self._handle_merge_result(result)

    def action_reply(self) -> None:
        """Send the agent a prompt that asks it to fix the check, commit, or resolve the conflicts."""

        async def send(recipient: str, name: str, task: str) -> None:
            await self._mark_seen()  # before sending, because the agent may finish again immediately
            sent = await send_text(self.window_state, recipient, task, self._source)
            success_message = f"{describe_successful_send(sent, 'the task', name)}. Press M again when it has finished"
            self._handle_merge_result(
                steps.MergeResult(sent.good, success_message if sent.good else f"Not sent: {sent.sentence}", task)
            )

        if line := self.window_state.find_entry(self._key):
            self._progress_text = "Sending …"
            self.app.run_worker(
                send(recipient_for_agent(self.window_state.fleet, line), line.name, self._build_fix_prompt()),
                exit_on_error=False,
            )

    async def _mark_seen(self) -> None:
        window_state, line = self.window_state, self.window_state.find_entry(self._key)
        if line and rules.has_unseen_result(window_state.fleet, line.agent, window_state.now()):
            await window_state.client.run_command(MarkTurnSeen(line.agent.handle))

    def _handle_merge_result(self, result: steps.MergeResult) -> None:
        if self.is_open and not result.ok:
            self._failed = result
            self._compute_merge_plan()
            return
        for screen in self.app.screen_stack[:0:-1] if self.is_open else ():
            screen.dismiss()
        self.window_state.show_outcome(CommandOutcome(result.ok, result.message))


def _plan_fingerprint(plan: plans.MergePlan) -> object:
    return plan.source, plan.target, plan.settings, {occupant.row for occupant in plan.rows}
