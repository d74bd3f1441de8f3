"""The merge dialog: shows the plan for one agent's branch or for several, and hands them to the engine's merge queue.

Cancel has focus at first. The dialog stays open during a single merge, to show its output and result: `Esc` cancels the
merge, and `z` leaves it running. The progress of several merges is shown in the queue dialog instead.
"""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from textual import on, work
from textual.widgets import Button, Input

from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import (
    CancelMerges,
    CommandOutcome,
    MergeOutputTail,
    MergePreview,
    PlanMergeUndo,
    PreviewMerges,
    QueueMerges,
    ReadMergeOutput,
)
from sot_tui.fleet.lifecycle.status import list_passed_tasks
from sot_tui.fleet.merges import MergeState, find_unresolved_merge
from sot_tui.fleet.queries.combined_requests import list_tasks_of_update
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs import project
from sot_tui.screens.dialogs.yes_no import YesNoDialog
from sot_tui.screens.list import accepted
from sot_tui.screens.merges import follow_up, plan_text, unblocking
from sot_tui.screens.merges.form import MergeForm
from sot_tui.screens.merges.other_marked import OtherMarkedAgents
from sot_tui.screens.merges.plan_frame import MergePlanFrame
from sot_tui.screens.merges.proposal import GO_ON, ONE_EACH, MergeProposal
from sot_tui.screens.merges.target_picker import TargetBranchPicker
from sot_tui.screens.merges.way_on import WayOn, find_way_on
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.work.merges.plan import MERGE, PULL_REQUEST

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from textual.app import ComposeResult
    from textual.content import Content

    from sot_tui.fleet.merges import MergeQueueEntry
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import MachineState

OUTPUT_POLL_SECS = 0.25
_MAX_WIDTH = 100
_PLANNING = "Trying the merge …"
_UPDATING = "Updating the plan …"
_ACTIONS_ON_PLAN = frozenset(
    {"confirm", "reply", "method", "reload", "target", "commit", "undo", "set_up_project", "details", "mark"}
)
"""The actions that change the plan or act on it. They are refused while the dialog is busy."""
_ALLOWED_WHILE_BUSY = {_PLANNING: "mark", _UPDATING: "method"}
"""The exceptions: for each `_busy_text`, the one action that need not wait. It only asks for another plan."""


class MergeDialog(YesNoDialog[bool]):
    """Plans the merge of agents' branches on one machine. Returns True if it closes with the merges queued.

    `_proposal` holds the plans and the user's choices. `_busy_text` is set while the engine plans or merges, and is
    then both the status line and the reason for refusing most actions. `_running_batch` is set while the dialog follows
    its merge. After a failure, the dialog keeps the output and plans again, so that the user can retry.
    """

    KEY_CONTEXT = KeyContext.MERGE
    AUTO_FOCUS = "#merge-back"
    HIDES_UNAVAILABLE_KEYS = True
    ASKS_AFTER_WAIT = True

    def __init__(
        self,
        machine_state: MachineState,
        *keys: str,
        follow: bool = True,
        method: str = "",
        into: str = "",
        other_marked: OtherMarkedAgents | None = None,
        on_sent: Callable[[], object] | None = None,
    ) -> None:
        """Create the dialog for the agents that `keys` identify, in the order in which they are to be merged.

        With `follow`, a dialog that merges one agent stays open until the merge has finished.

        `method` is chosen in place of the project's. For one agent's own pull request on GitHub, the pull request
        dialog opens instead. `on_sent` is called once a pull request has been pushed or queued.
        """
        super().__init__(machine_state)
        self._preferred_method = method
        self._on_sent = on_sent
        self._follows_merge = follow
        self._other_marked = other_marked or OtherMarkedAgents()
        self._agents = tuple(machine_state.resolve_key(key)[1] for key in keys)
        self._into = into
        self._asked_projects: set[str] = set()
        """The repositories whose set-up question has been considered, so that a new plan does not ask it again."""
        self._proposal = MergeProposal()
        self._form = MergeForm(self._proposal, self._handle_choice_changed, self._replan_for_choice)
        self._frame = MergePlanFrame(self._proposal, self._form)
        self._busy_text = _PLANNING
        self._error = ""
        self._running_batch = ""
        """The batch of the single merge that this dialog is following."""
        self._output = MergeOutputTail()
        self._has_merge_to_undo = False
        self._prompt_source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def compose(self) -> ComposeResult:
        yield self._frame

    def on_mount(self) -> None:
        self.action_reload()
        self.set_interval(OUTPUT_POLL_SECS, self._poll_running_merge)

    # -- planning ------------------------------------------------------------------------------------------------------

    def action_reload(self) -> None:
        """Recompute the merge plan."""
        self._busy_text = _PLANNING
        self._handle_choice_changed()
        self._fetch_merge_plans()

    def _replan_for_choice(self) -> None:
        """Plan again while the form keeps its focus, so that the user can tick the next file."""
        self._busy_text = _UPDATING
        self._handle_choice_changed()
        self._fetch_merge_plans()

    @work(group=OPENING, exit_on_error=False)
    async def action_set_up_project(self) -> None:
        if await project.open_project_dialog(self, self.machine_state, self._proposal.previews[0].folder):
            self.action_reload()

    async def _ask_about_projects(self, previews: tuple[MergePreview, ...]) -> bool:
        """Ask the user to confirm the set-up of any project that needs it, and return whether the plans still hold."""
        folder_by_repository = {preview.shown.repository: preview.folder for preview in previews if preview.shown}
        answers = []
        for repository, folder in folder_by_repository.items():
            if repository not in self._asked_projects:
                self._asked_projects.add(repository)
                answers.append(await project.ask_if_due(self, self.machine_state, folder, for_new_worktree=False))
        # False means that the user went back, True that they answered, and None that nothing was asked.
        if False in answers:
            self.dismiss(result=False)
        elif True in answers:
            self.call_later(self.action_reload)
        return all(answer is None for answer in answers)

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _fetch_merge_plans(self) -> None:
        """Ask the engine for the plans, ask any open project question, and show the result.

        A combined pull request is planned differently from a merge, so the plans are fetched again if they turn out to
        be of the wrong kind for the chosen method.
        """
        if not await self._wait_until_engine_has_decisions():
            self.dismiss(result=False)  # the status line says which task it was
            return
        for_request = self._proposal.needs_request_plans
        unchanged = () if for_request else self._list_unchanged_tasks()
        agents = self._list_tasks_of_request() if for_request else (*self._agents, *unchanged)
        result = await self.machine_state.client.run_command(
            PreviewMerges(agents, self._into, self._proposal.deletes_ignored, self._proposal.files, for_request)
        )
        if not await self._ask_about_projects(result.previews):
            return
        if self._proposal.differs_apart_from_own_commit(result.previews):
            self._discard_outdated_output()
        is_first_plan = not self._proposal.method
        self._adopt_plans(result.previews, agents, unchanged, for_request=for_request)
        if is_first_plan and self._proposal.method:
            self._proposal.method = self._preferred_method or self._proposal.method
            if self._can_skip_to_pull_request():
                self._switch_to_pull_request()
                return
        # The project's method is known only from the first plan, and the user may choose another while a later plan is
        # being fetched.
        is_wrong_kind = self._proposal.method != PULL_REQUEST if for_request else self._proposal.needs_request_plans
        if is_wrong_kind:
            self.call_later(self._fetch_merge_plans)
            return
        self._busy_text = ""
        self._error = self._error or result.error
        self._update_display()
        folder = self._proposal.folder_to_undo
        if folder:
            undo_plan = await self.machine_state.client.run_command(PlanMergeUndo(folder))
            self._has_merge_to_undo = not undo_plan.error
            self.update_key_hint_line()

    def _discard_outdated_output(self) -> None:
        """Drop the output of a failed merge. It is shown in place of the plan, and would hide that the plan changed."""
        if self._output.lines:
            key = key_label_for("merge_queue")
            self._error += f". The plan has changed since. In the list, {key} shows why it failed"
        self._output = MergeOutputTail()

    def _adopt_plans(
        self,
        previews: tuple[MergePreview, ...],
        agents: tuple[str, ...],
        unchanged: tuple[str, ...],
        *,
        for_request: bool,
    ) -> None:
        """Put the plans of `agents` into the proposal, with the names that the agent list gives them."""
        proposal = self._proposal
        proposal.is_planned_for_request = for_request
        proposal.carried = set()
        if for_request:
            selected = {entry.agent.id for entry in self._list_selected_entries()}
            proposal.carried = set(agents) - selected
        proposal.unchanged = set(unchanged)
        proposal.set_merge_previews(previews)
        entries = self._find_entries(preview.agent for preview in previews)
        proposal.titled = {entry.agent.id for entry in entries if entry.label.title}
        proposal.names = {entry.agent.id: entry.title for entry in entries}

    def _can_skip_to_pull_request(self) -> bool:
        """Return whether one agent's pull request dialog can replace this one without a question."""
        # Marked agents on other machines get their dialogs after this one, and would be silently skipped.
        is_only_dialog = self.is_active and not self._other_marked.later_dialogs
        proposal = self._proposal
        return is_only_dialog and proposal.hands_over and proposal.is_for_single_agent and proposal.can_any_land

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

    def _list_unchanged_tasks(self) -> tuple[str, ...]:
        """Return the ids of other accepted tasks, in the same projects, that changed nothing.

        When several tasks land on their usual target, these are cleaned up along with them.
        """
        selected = self._list_selected_entries()
        if len(selected) < 2 or self._into:
            return ()
        projects = {(entry.machine, entry.check.repository) for entry in selected if entry.check}
        unchanged = []
        for entry in self.dashboard.all_agents.entries.values():
            is_unchanged = accepted.is_accepted(entry) and accepted.has_nothing_to_merge(entry)
            is_in_same_project = entry.check is not None and (entry.machine, entry.check.repository) in projects
            if is_unchanged and is_in_same_project and self._can_add(entry.agent.id):
                unchanged.append(entry.agent.id)
        return tuple(unchanged)

    def _list_tasks_of_request(self) -> tuple[str, ...]:
        """Return the ids of the selected tasks, and of the others in a combined pull request with them."""
        selected = [entry.agent for entry in self._list_selected_entries()]
        tasks = list_tasks_of_update(self.machine_state.fleet, selected, self.machine_state.now())
        return tuple(agent.id for agent in tasks)

    def _handle_choice_changed(self) -> None:
        """Clear the last attempt's error and output, and redraw."""
        if not self._running_batch:
            self._error = ""
            self._output = MergeOutputTail()
        self._update_display()

    def action_method(self) -> None:
        """Cycle to the next merge method."""
        self._form.select_next_method()

    def action_commit(self) -> None:
        """Switch between committing the uncommitted work first and leaving it out."""
        self._proposal.commits_leftovers = not self._proposal.commits_leftovers
        self._handle_choice_changed()

    def action_details(self) -> None:
        self._proposal.shows_details = not self._proposal.shows_details
        self._handle_choice_changed()

    def _list_others_that_passed(self) -> list[str]:
        """Return the ids of the project's other tasks that passed their check and are not queued or in a request."""
        fleet = self.machine_state.fleet
        first = self.machine_state.find_agent_list_entry(self._agents[0])
        repository = first.agent.check.repository if first and first.agent.check else ""
        passed = list_passed_tasks(fleet, repository, self.machine_state.now())
        unsent = [agent.id for agent in passed if not agent.pull_request.part]
        return [agent_id for agent_id in unsent if self._can_add(agent_id)]

    def _can_add(self, agent_id: str) -> bool:
        """Return whether a task is neither in this dialog nor in the merge queue yet."""
        return agent_id not in self._agents and not self._is_queued(agent_id)

    def _is_queued(self, agent_id: str) -> bool:
        merge = find_unresolved_merge(self.machine_state.fleet.merges, agent_id)
        return merge is not None and merge.is_pending

    def action_mark(self) -> None:
        """Add all other work in the project that has passed its check."""
        self._agents = (*self._agents, *self._list_others_that_passed())
        self._follows_merge = False
        self._proposal.method = ""  # so that the defaults are chosen for all of them
        self.action_reload()

    def action_target(self) -> None:
        def replan_for_chosen_branch(branch: str | None) -> None:
            if branch:
                self._into = branch
                self.action_reload()

        branches = dict.fromkeys(branch for preview in self._proposal.previews for branch in preview.branches)
        self.app.push_screen(TargetBranchPicker(self.machine_state, list(branches)), replan_for_chosen_branch)

    def action_previous_button(self) -> None:
        """Focus the previous button."""
        self.focus_previous("#merge-buttons Button")

    def action_next_button(self) -> None:
        """Focus the next button."""
        self.focus_next("#merge-buttons Button")

    def action_up(self) -> None:
        self.focus_previous()

    def action_down(self) -> None:
        self.focus_next()

    def action_page_up(self) -> None:
        self._frame.body.scroll_page_up(animate=False)

    def action_page_down(self) -> None:
        self._frame.body.scroll_page_down(animate=False)

    # -- what is possible ----------------------------------------------------------------------------------------------

    @property
    def _fix_prompt(self) -> str:
        """The prompt that asks the agent to fix what stopped its merge, or else what blocks its plan. May be empty."""
        if self._output.fix_prompt:
            return self._output.fix_prompt
        merges = self._proposal.planned_merges if self._proposal.is_for_single_agent else []
        return merges[0].description.fix_prompt if merges else ""

    @property
    def _way_on(self) -> WayOn | None:
        """What the reply key does if nothing can land, in place of sending `_fix_prompt`."""
        if self._proposal.can_any_land:
            return None
        way_on = find_way_on(self.machine_state, self._proposal)
        return way_on if way_on and (way_on.unblocks or not self._fix_prompt) else None

    @property
    def _text_width(self) -> int:
        return self.usable_width(_MAX_WIDTH) - 1

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "background":
            return "" if self._running_batch else "No merge is running"
        if name not in _ACTIONS_ON_PLAN:
            return ""
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if self._busy_text and name != _ALLOWED_WHILE_BUSY.get(self._busy_text):
            return self._busy_text
        return self._explain_why_plan_forbids(name)

    def _explain_why_plan_forbids(self, name: str) -> str:
        """Return why the action `name` is not possible with the current plan, or ""."""
        proposal = self._proposal
        if name == "confirm":
            reason = self._explain_why_merge_cannot_start()
            if reason:
                return reason
            has_effect = proposal.hands_over or bool(proposal.build_merge_requests())
            return "" if has_effect else "There is nothing to merge"
        if name == "reply":
            if self._way_on:
                return ""
            return follow_up.explain_why_fix_cannot_be_requested(
                self.machine_state, self._agents[0], has_prompt=bool(self._fix_prompt)
            )
        if name == "mark":
            return "" if self._list_others_that_passed() else "No other work in this project has passed its check"
        return proposal.explain_why_option_unavailable(name)

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint. While a text field has focus, only confirm and back get one."""
        if isinstance(self.focused, Input) and name not in {"confirm", "back"}:
            return False
        if name == "undo" and not self._has_merge_to_undo:
            return False
        return super().should_show_key_hint(name)

    def get_key_hint_label(self, action: UserAction) -> str:
        way_on = self._way_on if action.name == "reply" else None
        return way_on.label.lower() if way_on else super().get_key_hint_label(action)

    def _explain_why_merge_cannot_start(self) -> str:
        """Return why the merge cannot start, or "" if it can.

        The set-up and check commands must fit on the screen, because an agent can edit them and the user must see them
        before they run.
        """
        proposal = self._proposal
        if proposal.reason_no_merge_can_start:
            return proposal.reason_no_merge_can_start
        if proposal.hands_over:  # no command runs from this dialog
            return ""
        rows = max(2, self._frame.plan_rows - 1)  # the status shares these rows with the plan
        if not plan_text.do_commands_fit(proposal, self._text_width, rows):
            return "The check is too long to show here. Use sot-tui merge"
        return ""

    # -- display -------------------------------------------------------------------------------------------------------

    def _update_display(self) -> None:
        if not (self.is_open and self._frame.is_attached):  # a quitting app removes the widgets first
            return
        proposal = self._proposal
        self._form.disabled = self._busy_text not in {"", _UPDATING}
        self._frame.show_heading(
            self.machine_state.prefix_title_with_machine(proposal.dialog_title),
            self._render_other_marked_agents(),
            self._text_width,
            shows_form=not self._running_batch,
            shows_outcome=not self._output.lines,
        )
        # Whether the merge can start depends on the room that the heading has left for the plan, so this comes second.
        status = self._busy_text or self._error or self._explain_why_merge_cannot_start() or self._describe_warning()
        self._frame.show_body(self._output.lines, status, self._text_width, is_busy=bool(self._busy_text))
        self._show_buttons()

    on_resize = refresh_on_clock_tick = _update_display

    def _describe_warning(self) -> str:
        """Return what the user should know before confirming, or ""."""
        read_only_reason = self.machine_state.fleet.read_only_reason
        if read_only_reason:
            return read_only_reason
        unsent = sum(preview.unsent_comments for preview in self._proposal.previews)
        return f"{pluralize(unsent, 'comment')} of yours not sent yet" if unsent else ""

    def _render_other_marked_agents(self) -> Content:
        proposal = self._proposal
        can_confirm = bool(proposal.build_merge_requests()) and not proposal.reason_no_merge_can_start
        # The next machine's dialog opens only after merges have been queued from this one.
        may_queue_merges = bool(self._busy_text) or can_confirm
        will_continue = may_queue_merges and not proposal.hands_over
        passed = [] if self._running_batch else self._find_entries(self._list_others_that_passed())
        return self._other_marked.render(self._text_width, will_continue=will_continue, passed=passed)

    def _show_buttons(self) -> None:
        """Label each button with what it would do now, and hide those whose action is refused."""
        proposal = self._proposal
        has_conflicts = any(merge.description.has_conflicts for merge in proposal.planned_merges)
        if has_conflicts:
            request = "resolve"
        elif self._output.fix_prompt:
            request = "fix"
        else:
            request = "commit"
        has_failed = request == "fix" or self._output.is_project_at_fault
        confirm_label = proposal.confirm_label
        if not proposal.has_commits:
            confirm_label = "Clean up"
        elif has_failed and confirm_label != GO_ON:
            confirm_label = "Retry"  # "Merge" would suggest that the failed check can be skipped
        way_on = self._way_on
        labels = {
            "confirm": confirm_label,
            "reply": way_on.label if way_on else f"Ask it to {request}",
            "background": "Run in background",
        }
        possible = {name for name in labels if not self.explain_why_action_unavailable(name)}
        for name, label in labels.items():
            self._frame.show_button(name, label, is_possible=name in possible)
        # Any other obstacle is outside the dashboard, such as an edit in the main checkout. The status names it.
        self._frame.show_button("reload", "Look again", is_possible=not (possible or self._busy_text))
        self.update_key_hint_line()

    # -- merging -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def _switch_to_pull_request(self) -> None:
        """Replace this dialog with the agent's pull request dialog, from which the user can come back."""
        app = self.app
        machine_state = self.machine_state
        agent = self._agents[0]
        into = self._into

        def merge_locally() -> None:
            app.push_screen(MergeDialog(machine_state, agent, method=MERGE, into=into))

        self.dismiss(result=False)
        app.push_screen(PullRequestDialog(machine_state, agent, into, merge_locally, on_done=self._on_sent))

    def _open_one_request_each(self) -> None:
        """Show each task's own plan in turn. Cancelling one ends the round."""
        app = self.app
        machine_state = self.machine_state
        into = self._into
        remaining = [merge.preview.agent for merge in self._proposal.planned_merges if merge.description.has_commits]

        def open_next() -> None:
            if remaining:
                agent = remaining.pop(0)
                app.push_screen(MergeDialog(machine_state, agent, method=PULL_REQUEST, into=into, on_sent=open_next))

        self.dismiss(result=False)
        open_next()

    def action_confirm(self) -> None:
        if self._proposal.method == ONE_EACH:
            self._open_one_request_each()
            return
        if self._proposal.hands_over:
            self._switch_to_pull_request()
            return
        self.set_focus(None)  # hiding the focused field would move the focus to Cancel
        self._busy_text = "Starting …"
        self._handle_choice_changed()
        batch = os.urandom(8).hex()
        self._queue_merges(QueueMerges(batch, self._proposal.build_merge_requests()))

    @work(group=OPENING, exit_on_error=False)
    async def _queue_merges(self, command: QueueMerges) -> None:
        """Queue the merges. Then follow a single local merge in this dialog, or else close."""
        machine_state = self.machine_state
        outcome = await machine_state.client.run_command(command)
        if not outcome.succeeded:
            self._busy_text = ""
            self._error = outcome.message
            self._update_display()
            return
        await machine_state.poll_briefly_until_true(lambda: self._find_merge_in_batch(command.batch) is not None)
        # A pull request is followed in the queue dialog instead, which has room for its address.
        if self._follows_merge and not self._proposal.is_planned_for_request:
            self._running_batch = command.batch
            self._update_display()
            return
        self.dismiss(result=True)
        if self._on_sent:
            self._on_sent()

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
            step = merge.text or "Waiting for earlier merges"
            self._busy_text = output.error or f"{step} …"
        else:
            self._running_batch = ""
            self._busy_text = _PLANNING
            self._error = self._describe_failure(merge, output)
            self._fetch_merge_plans()
        self._update_display()

    def _describe_failure(self, merge: MergeQueueEntry, output: MergeOutputTail) -> str:
        """Return why a merge failed, followed by anything that the user can do about it in this dialog."""
        sentences = [merge.text]
        if output.ran_without_uncommitted_files:
            sentences.append(self._proposal.explain_how_to_include_uncommitted_files())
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
            self, self.machine_state, self._proposal.folder_to_undo, on_confirmed=lambda: show_step("Undoing …")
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
