"""What the merge and commit dialogs share: they show the engine's plan, queue it, and follow it to its result.

`Esc` cancels what is running, and `z` leaves it running.
"""

import asyncio
import os
from collections.abc import Iterable
from typing import ClassVar

from textual import on, work
from textual.widgets import Button

from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import (
    CancelMerges,
    CommandOutcome,
    ConfirmedMergeRequest,
    MergeOutputTail,
    QueueMerges,
    ReadMergeOutput,
)
from sot_tui.fleet.lifecycle.status import find_weakened_tasks, list_passed_tasks
from sot_tui.fleet.merges import MergeQueueEntry, MergeState, find_unresolved_merge
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs import project
from sot_tui.screens.dialogs.yes_no import YesNoDialog
from sot_tui.screens.merges import follow_up, unblocking
from sot_tui.screens.merges.model import MergeDialogModel
from sot_tui.screens.merges.target_picker import TargetBranchPicker
from sot_tui.screens.merges.way_on import WayOn, find_way_on, find_way_past_rivals
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.text_box.field_draft import FieldDraft
lazy from sot_tui.screens.window_state import MachineState

OUTPUT_POLL_SECS = 0.25
_MAX_WIDTH = 100
UPDATING = "Updating the plan …"
_ACTIONS_ON_PLAN = frozenset(
    {"confirm", "reply", "method", "reload", "target", "commit", "undo", "set_up_project", "details", "mark"}
)
"""The actions that change the plan or act on it. They are refused while the dialog is busy."""


class LandingDialog(YesNoDialog[bool]):
    """A dialog whose subclass fetches and draws the plan.

    `_model` holds the plans and the user's choices. `_busy_text` is set while the engine plans or merges, and is
    then both the status line and the reason for refusing most actions. `_running_batch` is set while the dialog follows
    its merge. After a failure, the dialog keeps the output and plans again, so that the user can retry.
    """

    KEY_CONTEXT = KeyContext.MERGE
    HIDES_UNAVAILABLE_KEYS = True
    ASKS_AFTER_WAIT = True
    PLANNING: ClassVar[str]
    WAITING: ClassVar[str]
    """The status while the plan is fetched, and while the queue has earlier work."""

    def __init__(self, machine_state: MachineState, keys: Iterable[str], into: str) -> None:
        super().__init__(machine_state)
        self._agents = tuple(machine_state.resolve_key(key)[1] for key in keys)
        self._into = into
        self._model = MergeDialogModel()
        self._busy_text = self.PLANNING
        self._error = ""
        self._running_batch = ""
        """The batch of the single merge that this dialog is following."""
        self._output = MergeOutputTail()
        self._prompt_source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def on_mount(self) -> None:
        self.action_reload()
        self.set_interval(OUTPUT_POLL_SECS, self._poll_running_merge)

    def _fetch_merge_plans(self) -> object:
        """Start a worker that fills `_model` and clears `_busy_text`."""
        raise NotImplementedError

    def _update_display(self) -> None:
        raise NotImplementedError

    def _can_run_while_busy(self, name: str) -> bool:
        raise NotImplementedError

    def refresh_on_clock_tick(self) -> None:
        self._update_display()

    on_resize = refresh_on_clock_tick

    # -- planning ------------------------------------------------------------------------------------------------------

    def action_reload(self) -> None:
        """Recompute the merge plan."""
        self._busy_text = self.PLANNING
        self._handle_choice_changed()
        self._fetch_merge_plans()

    def _replan_for_choice(self) -> None:
        """Plan again while the form keeps its focus, so that the user can tick the next file."""
        self._busy_text = UPDATING
        self._handle_choice_changed()
        self._fetch_merge_plans()

    @work(group=OPENING, exit_on_error=False)
    async def action_set_up_project(self) -> None:
        if await project.open_project_dialog(self, self.machine_state, self._model.previews[0].folder):
            self.action_reload()

    async def _wait_until_engine_has_decisions(self) -> bool:
        """Wait until the engine has what the user decided a moment ago. Return False if it refused an acceptance."""
        being_sent = self.dashboard.decisions_being_sent
        pending = [entry for entry in self._list_selected_entries() if entry.identity in being_sent]
        if pending:
            await asyncio.wait([being_sent[entry.identity] for entry in pending])
        just_accepted = self._find_entries(entry.agent.id for entry in pending if entry.mark.accepted)
        return all(entry.agent.decision for entry in just_accepted)

    def _find_entries(self, agents: Iterable[str]) -> list[AgentListEntry]:
        """Return these agents' entries in the agent list, without those that are no longer listed."""
        return list(filter(None, map(self.machine_state.find_agent_list_entry, agents)))

    def _list_selected_entries(self) -> list[AgentListEntry]:
        return self._find_entries(self._agents)

    def _handle_choice_changed(self) -> None:
        """Clear the last attempt's error and output, and redraw."""
        if not self._running_batch:
            self._error = ""
            self._output = MergeOutputTail()
        self._update_display()

    def _list_others_that_passed(self) -> list[str]:
        """Return the ids of the project's other tasks that passed their check and are not queued or in a request."""
        passed = list_passed_tasks(self.machine_state.fleet, self._find_repository(), self.machine_state.now())
        unsent = [agent.id for agent in passed if not agent.pull_request.part]
        return [agent_id for agent_id in unsent if self._can_add(agent_id)]

    def _list_others_with_weakened_checks(self) -> list[str]:
        weakened = find_weakened_tasks(self.machine_state.fleet, self._find_repository(), self.machine_state.now())
        return [agent.id for agent in weakened if self._can_add(agent.id)]

    def _find_repository(self) -> str:
        first = self.machine_state.find_agent_list_entry(self._agents[0])
        return first.agent.check.repository if first and first.agent.check else ""

    def _can_add(self, agent_id: str) -> bool:
        """Return whether a task is neither in this dialog nor in the merge queue yet."""
        return agent_id not in self._agents and not self._is_queued(agent_id)

    def _is_queued(self, agent_id: str) -> bool:
        merge = find_unresolved_merge(self.machine_state.fleet.merges, agent_id)
        return merge is not None and merge.is_pending

    def action_target(self) -> None:
        def replan_for_chosen_branch(branch: str | None) -> None:
            if branch:
                self._into = branch
                self.action_reload()

        branches = dict.fromkeys(self._list_targets())
        self.app.push_screen(TargetBranchPicker(self.machine_state, list(branches)), replan_for_chosen_branch)

    def _list_targets(self) -> list[str]:
        return [branch for preview in self._model.previews for branch in preview.branches]

    def action_up(self) -> None:
        self.focus_previous()

    def action_down(self) -> None:
        self.focus_next()

    # -- what is possible ----------------------------------------------------------------------------------------------

    @property
    def _fix_prompt(self) -> str:
        """The prompt that asks the agent to fix what stopped its merge, or else what blocks its plan. May be empty."""
        if self._output.fix_prompt:
            return self._output.fix_prompt
        merges = self._model.planned_merges if self._model.is_for_single_agent else []
        return merges[0].description.fix_prompt if merges else ""

    @property
    def _way_on(self) -> WayOn | None:
        """What the reply key does for a task that will not land, in place of sending `_fix_prompt`."""
        if self._model.can_any_land:
            return find_way_past_rivals(self.machine_state, self._model)
        way_on = find_way_on(self.machine_state, self._model)
        return way_on if way_on and (way_on.unblocks or not self._fix_prompt) else None

    @property
    def _text_width(self) -> int:
        return self.usable_width(_MAX_WIDTH) - 1

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "background":
            return "" if self._running_batch else "Nothing is running"
        if name not in _ACTIONS_ON_PLAN:
            return ""
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if self._busy_text and not self._can_run_while_busy(name):
            return self._busy_text
        return self._explain_why_plan_forbids(name)

    def _explain_why_plan_forbids(self, name: str) -> str:
        """Return why the action `name` is not possible with the current plan, or ""."""
        if name == "reply":
            if self._way_on:
                return ""
            return follow_up.explain_why_fix_cannot_be_requested(
                self.machine_state, self._agents[0], has_prompt=bool(self._fix_prompt)
            )
        if name == "mark":
            return "" if self._list_others_that_passed() else "No other work in this project has passed its check"
        return self._model.explain_why_option_unavailable(name)

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint. While a text field has focus, only confirm and back get one."""
        if self.is_text_field_focused and name not in {"confirm", "back"}:
            return False
        return super().should_show_key_hint(name)

    def get_key_hint_label(self, action: UserAction) -> str:
        way_on = self._way_on if action.name == "reply" else None
        return way_on.label.lower() if way_on else super().get_key_hint_label(action)

    def _describe_warning(self) -> str:
        """Return what the user should know before confirming, or ""."""
        read_only_reason = self.machine_state.fleet.read_only_reason
        if read_only_reason:
            return read_only_reason
        unsent = sum(preview.unsent_comments for preview in self._model.previews)
        return f"{pluralize(unsent, 'comment')} of yours not sent yet" if unsent else ""

    # -- running -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def _start_landing(
        self, requests: tuple[ConfirmedMergeRequest, ...], drafts: Iterable[tuple[str, FieldDraft]]
    ) -> None:
        """Queue the requests. `drafts` are the messages in them, each with its agent's id."""
        self.set_focus(None)  # hiding the focused field would move the focus to Cancel
        self._busy_text = "Starting …"
        self._handle_choice_changed()
        batch = os.urandom(8).hex()
        for agent_id, draft in drafts:
            draft.discard_once_merged(batch, agent_id)
        self._queue_merges(QueueMerges(batch, requests))

    @work(group=OPENING, exit_on_error=False)
    async def _queue_merges(self, command: QueueMerges) -> None:
        machine_state = self.machine_state
        outcome = await machine_state.client.run_command(command)
        if not outcome.succeeded:
            self._busy_text = ""
            self._error = outcome.message
            self._update_display()
            return
        self._follow_batch(command.batch)

    def _follow_batch(self, batch: str) -> None:
        self._running_batch = batch
        self._update_display()

    def _find_merge_in_batch(self, batch: str) -> MergeQueueEntry | None:
        return next((merge for merge in self.machine_state.fleet.merges.values() if merge.batch == batch), None)

    def _find_running_merge(self) -> MergeQueueEntry | None:
        return self._find_merge_in_batch(self._running_batch) if self._running_batch else None

    def _is_fetching_output(self) -> bool:
        return any(worker.group == "output" for worker in self.workers)

    def _poll_running_merge(self) -> None:
        if self._running_batch and not self._is_fetching_output():
            self._fetch_and_show_merge_progress()

    def refresh_from_agent_snapshot(self) -> None:
        """Close as soon as the agent list shows that the merge is done.

        Waiting for the next poll would let this dialog swallow a key that the user means for the list.
        """
        merge = self._find_running_merge()
        if merge and merge.state is MergeState.MERGED:
            self._running_batch = ""
            self._close_with_message(CommandOutcome(succeeded=True, message=merge.text))
            if merge.is_offered:
                self._follow_offer(merge)

    def _follow_offer(self, merge: MergeQueueEntry) -> None:
        """Go on with a merge that waits on a server. A commit never does."""

    @work(group="output", exit_on_error=False)
    async def _fetch_and_show_merge_progress(self) -> None:
        """Show the running merge's step and output. If it has ended without merging, show why and plan again."""
        self.refresh_from_agent_snapshot()
        merge = self._find_running_merge()
        if merge is None:
            return
        output = await self.machine_state.client.run_command(ReadMergeOutput(merge.id))
        # The merge may have finished while its output was read.
        if not self._running_batch:
            return
        if not output.error:
            self._output = output
        if merge.is_pending:
            step = merge.text or self.WAITING
            self._busy_text = output.error or f"{step} …"
        else:
            self._running_batch = ""
            self._busy_text = self.PLANNING
            self._error = self._describe_failure(merge, output)
            self._fetch_merge_plans()
        self._update_display()

    def _describe_failure(self, merge: MergeQueueEntry, output: MergeOutputTail) -> str:
        """Return why a merge failed, followed by anything that the user can do about it in this dialog."""
        sentences = [merge.text]
        if output.ran_without_uncommitted_files:
            sentences.append(self._model.explain_how_to_include_uncommitted_files())
        if output.is_project_at_fault:
            key = key_label_for("set_up_project", KeyContext.MERGE)
            sentences.append(f"Press {key} to change the project's set-up")
        return ". ".join(sentences)

    def action_back(self) -> None:
        """Close the dialog, and cancel its merge if that is running."""

        async def cancel_merge(merge_id: str) -> None:
            machine_state.show_command_result(await machine_state.client.run_command(CancelMerges((merge_id,))))

        machine_state = self.machine_state
        merge = self._find_merge_in_batch(self._running_batch)
        if merge:
            # The app owns the worker, because a worker of this dialog would be cancelled when it closes.
            self.app.run_worker(cancel_merge(merge.id), group=OPENING, exit_on_error=False)
        self.dismiss(result=False)

    def action_background(self) -> None:
        """Return to the list and leave the merge running."""
        self._close_with_message(CommandOutcome(succeeded=True))

    @work(group=OPENING, exit_on_error=False)
    async def action_reply(self) -> None:
        """Send the agent a prompt that asks it to fix the failed check, commit its work, or resolve the conflicts."""
        way_on = self._way_on
        if way_on:
            await self._take_way_on(way_on)
            return
        outcome = await follow_up.send_fix_prompt(
            self.machine_state, self._agents[0], self._fix_prompt, self._prompt_source
        )
        self._close_or_show_error(outcome)

    async def _take_way_on(self, way_on: WayOn) -> None:
        if way_on.rivals:
            self._close_or_show_error(await unblocking.go_on_from(self.machine_state, way_on.line, way_on.rivals))
            return
        if not way_on.unblocks:
            await self.app.run_action(f"review_task({way_on.line.identity!r})")
            return
        _, outcome = await unblocking.unblock(self.machine_state, way_on.line)
        self._close_or_show_error(outcome)

    @work(group="undo", exclusive=True, exit_on_error=False)
    async def action_undo(self) -> None:
        def show_step(text: str) -> None:
            self._busy_text = text
            self._update_display()

        show_step("Looking at the last merge …")
        outcome = await follow_up.confirm_and_undo_last_merge(
            self, self.machine_state, self._model.folder_to_undo, on_confirmed=lambda: show_step("Undoing …")
        )
        self._close_or_show_error(outcome)

    def _close_or_show_error(self, outcome: CommandOutcome | None) -> None:
        if outcome and outcome.succeeded:
            self._close_with_message(outcome)
        else:
            self._busy_text = ""
            self._error = outcome.message if outcome else ""
            self._update_display()

    def _close_with_message(self, outcome: CommandOutcome) -> None:
        """Close every screen above the agent list, including this dialog, and show the result."""
        if self.is_open:
            for screen in reversed(self.app.screen_stack[1:]):
                screen.dismiss()
        self.machine_state.show_command_result(outcome)
