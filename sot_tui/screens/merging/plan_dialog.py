"""The merge dialog: shows the plan for one agent's branch or for several, and hands them to the engine's merge queue.

Cancel has focus at first. The dialog stays open during a single merge, to show its output and result: `Esc` cancels the
merge, and `z` leaves it running. The progress of several merges is shown in the queue dialog instead.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Button, Input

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
from sot_tui.fleet.checks.current import list_passed_agents
from sot_tui.fleet.merges import MergeState, find_unresolved_merge
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs import project
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.merging import follow_up
from sot_tui.screens.merging.form import MergeForm
from sot_tui.screens.merging.other_marked import OtherMarkedAgents
from sot_tui.screens.merging.proposal import VERBS, MergeProposal
from sot_tui.screens.merging.target_picker import TargetBranchPicker
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.screens.widgets.status_lines import KeyHintLine
from sot_tui.work.merge.plan import MERGE, PULL_REQUEST

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.merges import MergeQueueEntry
    from sot_tui.screens.window_state import WindowState

OUTPUT_POLL_SECS = 0.25
_MAX_WIDTH, _MAX_STATUS_LINES = 100, 6
_FRAME_ROWS, _GAP_ROWS, _GAPS_FROM = 6, 5, 30
"""Lines of the top bar, border, title, buttons and key hints; the blank lines between them; the height that has those.
"""
_PLANNING = "Trying the merge …"
_UPDATING = "Updating the plan …"
_CHANGES_PLAN = frozenset(
    {"confirm", "reply", "method", "reload", "target", "commit", "undo", "set_up_project", "details", "mark"}
)


class MergeDialog(YesNoDialog[bool]):
    """Plans the merge of agents' branches on one machine. Returns True if it closes with the merges queued."""

    WHERE = KeyContext.MERGE
    AUTO_FOCUS = "#merge-back"
    OFFERS = True

    def __init__(
        self,
        window_state: WindowState,
        *keys: str,
        follow: bool = True,
        prefers_local: bool = False,
        other_marked: OtherMarkedAgents | None = None,
    ) -> None:
        """Create the dialog for the agents that `keys` identify, in the order in which they are to be merged.

        With `follow`, a dialog that merges one agent stays open until the merge has finished.

        If the project's merge method is `pr`, the pull request dialog opens instead, unless `prefers_local` is set.
        """
        super().__init__(window_state)
        self._prefers_local = prefers_local
        self._follows_merge = follow
        self._other_marked = other_marked or OtherMarkedAgents()
        self._agents = tuple(window_state.split_key_into_machine_state_and_key(key)[1] for key in keys)
        self._into = ""
        self._asked_projects: set[str] = set()
        self._proposal = MergeProposal()
        self._form = MergeForm(self._proposal, self._handle_choice_changed, self._replan_for_choice)
        self._busy_text = _PLANNING
        self._error = ""
        self._running_batch = ""
        """The batch of the single merge that this dialog is following."""
        self._output = MergeOutputTail()
        self._plan_rows = 0
        self._has_merge_to_undo = False
        self._source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="merge-title")
            yield show.SanitizedTextWidget(id="merge-outcome")
            yield self._form
            with VerticalScroll(id="merge-body", can_focus=False):
                yield show.SanitizedTextWidget(id="merge-facts")
            yield show.SanitizedTextWidget(id="merge-others")
            yield show.SanitizedTextWidget(id="merge-result")
            with Horizontal(id="merge-buttons"):
                yield ConfirmationButton("Cancel", "back", id="merge-back")
                yield ConfirmationButton("Merge", "confirm", id="merge-confirm", variant="primary")
                yield Button(Content("Ask agent"), id="merge-reply", compact=True)
                yield Button(Content("Run in background"), id="merge-background", compact=True)
            yield KeyHintLine(KeyContext.MERGE)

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
        if await project.open_project_dialog(self, self.window_state, self._proposal.previews[0].folder):
            self.action_reload()

    async def _ask_about_projects(self, previews: tuple[MergePreview, ...]) -> bool:
        """Ask each project's question if it is open, and return whether the plans are still current."""
        answers = []
        for repository, folder in {item.shown.repository: item.folder for item in previews if item.shown}.items():
            if repository not in self._asked_projects:
                self._asked_projects.add(repository)
                answers.append(await project.ask_if_due(self, self.window_state, folder, for_new_worktree=False))
        if False in answers:
            self.dismiss(result=False)
        elif True in answers:
            self.call_later(self.action_reload)
        return all(answer is None for answer in answers)

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _fetch_merge_plans(self) -> None:
        result = await self.window_state.client.run_command(
            PreviewMerges(self._agents, self._into, self._proposal.deletes_ignored, self._proposal.files)
        )
        if not await self._ask_about_projects(result.previews):
            return
        if self._proposal.differs_apart_from_own_commit(result.previews):
            if self._output.lines:
                self._error += (
                    f". The plan has changed since. In the list, {key_label_for('merge_queue')} shows why it failed"
                )
            self._output = MergeOutputTail()  # a failed check's output must not hide a new plan
        is_first_plan = not self._proposal.method
        self._proposal.set_merge_previews(result.previews)
        lines = filter(None, (self.window_state.find_agent_list_entry(item.agent) for item in result.previews))
        self._proposal.names = {line.agent.id: line.title for line in lines}
        if is_first_plan and self._proposal.method == PULL_REQUEST:
            if not self._prefers_local and self.is_active:
                self._switch_to_pull_request()
                return
            self._proposal.method = MERGE
        self._busy_text, self._error = "", self._error or result.fault
        self._update_display()
        if self._proposal.is_for_single_agent and (folder := self._proposal.previews[0].folder):
            self._has_merge_to_undo = not (await self.window_state.client.run_command(PlanMergeUndo(folder))).fault
            self.update_key_hint_line()

    def _handle_choice_changed(self) -> None:
        if not self._running_batch:
            self._error, self._output = "", MergeOutputTail()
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
        fleet, first = self.window_state.fleet, self.window_state.find_agent_list_entry(self._agents[0])
        repository = first.agent.check.repository if first and first.agent.check else ""
        return [
            agent.id
            for agent in list_passed_agents(fleet, repository, self.window_state.now())
            if agent.id not in self._agents
            and not ((merge := find_unresolved_merge(fleet.merges, agent.id)) and merge.is_pending)
        ]

    def action_mark(self) -> None:
        """Add all other work in the project that has passed its check."""
        self._agents, self._follows_merge = (*self._agents, *self._list_others_that_passed()), False
        self._proposal.method = ""  # so that the defaults are chosen for all of them
        self.action_reload()

    def action_target(self) -> None:
        def replan_for_chosen_branch(branch: str | None) -> None:
            if branch:
                self._into = branch
                self.action_reload()

        branches = dict.fromkeys(branch for preview in self._proposal.previews for branch in preview.branches)
        self.app.push_screen(TargetBranchPicker(self.window_state, list(branches)), replan_for_chosen_branch)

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
        self.get_cached_child("merge-body", VerticalScroll).scroll_page_up(animate=False)

    def action_page_down(self) -> None:
        self.get_cached_child("merge-body", VerticalScroll).scroll_page_down(animate=False)

    # -- what is possible ----------------------------------------------------------------------------------------------

    @property
    def _fix_prompt(self) -> str:
        merges = self._proposal.planned_merges if self._proposal.is_for_single_agent else []
        return self._output.fix_prompt or (merges[0].description.fix_prompt if merges else "")

    @property
    def _text_width(self) -> int:
        return self.usable_width(_MAX_WIDTH) - 1

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "background":
            return "" if self._running_batch else "No merge is running"
        if name not in _CHANGES_PLAN:
            return ""
        can_replan = name == "mark" and self._busy_text == _PLANNING
        if reason := super().explain_why_action_unavailable(name) or self._busy_text * (not can_replan):
            return reason
        proposal = self._proposal
        if name == "confirm":
            has_effect = proposal.method == PULL_REQUEST or proposal.build_merge_requests()
            return self._explain_why_merge_cannot_start() or ("" if has_effect else "There is nothing to merge")
        if name == "reply":
            return follow_up.explain_why_fix_cannot_be_requested(
                self.window_state, self._agents[0], has_prompt=bool(self._fix_prompt)
            )
        is_possible, reason = {
            "reload": (True, ""),
            "mark": (bool(self._list_others_that_passed()), "No other work in this project has passed its check"),
            "details": (bool(proposal.planned_merges) and not proposal.is_in_place, "There are no more details"),
            "method": (proposal.has_commits and not proposal.is_in_place, "There is nothing to merge"),
            "commit": (
                bool(proposal.previews_with_uncommitted_work) and not proposal.is_in_place,
                "Tick the files to commit" if proposal.is_in_place else "Everything is committed",
            ),
            "set_up_project": (any(item.folder for item in proposal.previews[:1]), "That agent has no folder here"),
            "target": (any(item.branches for item in proposal.previews), "There is no other branch"),
            "undo": (
                proposal.is_for_single_agent and bool(proposal.previews[0].folder),
                "Select one agent to undo a merge",
            ),
        }[name]
        return "" if is_possible else reason

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint. While a text field has focus, only confirm and back get one."""
        is_typing = isinstance(self.focused, Input) and name not in {"confirm", "back"}
        return not is_typing and (name != "undo" or self._has_merge_to_undo) and super().should_show_key_hint(name)

    def _explain_why_merge_cannot_start(self) -> str:
        """Return why the merge cannot start, or "" if it can.

        The set-up and check commands must fit on the screen, because an agent can edit them and the user must see them
        before they run.
        """
        proposal = self._proposal
        fits = proposal.method == PULL_REQUEST or proposal.do_check_commands_fit_on_screen(
            self._text_width, max(2, self._plan_rows - 1)
        )
        return proposal.reason_no_merge_can_start or "The check is too long to show here. Use sot-tui merge" * (
            not fits
        )

    # -- display -------------------------------------------------------------------------------------------------------

    def _update_display(self) -> None:
        if not self.is_open:
            return
        proposal, width, height = self._proposal, self._text_width, self.app.size.height
        self.set_class(height < _GAPS_FROM, "-tight")
        title = self.window_state.prefix_title_with_machine(proposal.dialog_title)
        self.set_widget_text("merge-title", show.make_sanitized_content(title, "b"))
        form_rows = self._form.show_applicable_fields(width + 1)
        self._form.display = bool(form_rows) and not self._running_batch
        self._form.disabled = self._busy_text not in {"", _UPDATING}
        title_wraps = show.cell_width(title) > width
        self._plan_rows = height - _FRAME_ROWS - _GAP_ROWS * (height >= _GAPS_FROM) - title_wraps
        self._plan_rows -= form_rows * self._form.display + self._show_other_marked_agents(width)
        self._plan_rows -= self._show_outcome(width)
        self._show_plan_or_output(self._plan_rows - self._show_progress_error_or_warning(width))
        self._show_buttons()

    on_resize = refresh_on_clock_tick = _update_display

    def _show_outcome(self, width: int) -> int:
        """Say what the merge will do, unless its output needs the room. Return the number of lines."""
        text = Content("") if self._output.lines else self._proposal.render_outcome(width)
        self.set_widget_text("merge-outcome", text)
        self.get_cached_child("merge-outcome", show.SanitizedTextWidget).display = bool(text)
        return len(text.split()) + (not self.has_class("-tight")) if text else 0

    def _show_other_marked_agents(self, width: int) -> int:
        """Name the marked agents that are not in this plan, below its scrolling part. Return the number of lines."""
        can_confirm = self._proposal.build_merge_requests() and not self._proposal.reason_no_merge_can_start
        will_continue = bool(self._busy_text or can_confirm) and self._proposal.method != PULL_REQUEST
        others = () if self._running_batch else self._list_others_that_passed()
        passed = list(filter(None, map(self.window_state.find_agent_list_entry, others)))
        text = self._other_marked.render(width, will_continue=will_continue, passed=passed)
        self.set_widget_text("merge-others", text)
        self.get_cached_child("merge-others", show.SanitizedTextWidget).display = bool(text)
        return len(text.split()) if text else 0

    def _show_progress_error_or_warning(self, width: int) -> int:
        """Show the progress, the error or a warning below the plan, and return its number of lines."""
        unsent = sum(preview.unsent_comments for preview in self._proposal.previews)
        warning = self.window_state.fleet.stance_why or (
            f"{show.pluralize(unsent, 'comment')} of yours not sent yet" if unsent else ""
        )
        status = self._busy_text or self._error or self._explain_why_merge_cannot_start() or warning
        text = show.format_with_hanging_indent("", status, width, 0, _MAX_STATUS_LINES)
        self.set_widget_text("merge-result", text.stylize("$second" if self._busy_text else "b $error"))
        self.get_cached_child("merge-result", show.SanitizedTextWidget).display = bool(status)
        return len(text.split()) if status else 0

    def _show_plan_or_output(self, rows: int) -> None:
        body = self.get_cached_child("merge-body", VerticalScroll)
        output = [show.make_sanitized_content(line, "$second") for line in self._output.lines]
        text = Content("\n").join(output) if output else self._proposal.render_plan(self._text_width)
        body.styles.max_height, body.display = max(2, rows), bool(text)
        if text != self.get_cached_child("merge-facts", show.SanitizedTextWidget).content:
            self.set_widget_text("merge-facts", text)
            body.anchor(bool(output))  # the last lines stay in view when the form returns and takes some of the room
            if not output:
                body.scroll_home(animate=False)

    def _show_buttons(self) -> None:
        proposal = self._proposal
        conflicts = any(merge.description.has_conflicts for merge in proposal.planned_merges)
        request = "resolve" if conflicts else "fix" if self._output.fix_prompt else "commit"
        verb = "Commit" if proposal.is_in_place else VERBS.get(proposal.method, "")
        if request == "fix" or self._output.is_project_at_fault:
            verb = "Retry"  # it never skips a failed check
        if not proposal.is_for_single_agent and all(item.stays for item in proposal.forecasts.values()):
            verb = "Go on"  # to where they are sent back
        labels = {
            "confirm": verb if proposal.has_commits else "Clean up",
            "reply": f"Ask it to {request}",
            "background": "Run in background",
        }
        for name, label in labels.items():
            button = self.get_cached_child(f"merge-{name}", Button)
            is_possible = not self.explain_why_action_unavailable(name)
            if button.has_focus and not is_possible:
                self.set_focus(None)  # a second Enter must not land on Cancel
            button.display = is_possible
            if isinstance(button, ConfirmationButton):
                button.set_text(label)
            elif str(button.label) != label:
                button.label = Content(label)
                button.refresh(layout=True)
        self.update_key_hint_line()

    # -- merging -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.action_act(str(event.button.id).removeprefix("merge-"))

    def _switch_to_pull_request(self) -> None:
        app, machine, agent = self.app, self.window_state, self._agents[0]
        self.dismiss(result=False)
        app.push_screen(
            PullRequestDialog(
                machine, agent, self._into, lambda: app.push_screen(MergeDialog(machine, agent, prefers_local=True))
            )
        )

    def action_confirm(self) -> None:
        if self._proposal.method == PULL_REQUEST:
            self._switch_to_pull_request()
            return
        self.set_focus(None)  # hiding the focused field would move the focus to Cancel
        self._busy_text = "Starting …"
        self._handle_choice_changed()
        self._queue_merges(QueueMerges(os.urandom(8).hex(), self._proposal.build_merge_requests()))

    @work(group=OPENING, exit_on_error=False)
    async def _queue_merges(self, command: QueueMerges) -> None:
        machine = self.window_state
        outcome = await machine.client.run_command(command)
        if not outcome.good:
            self._busy_text, self._error = "", outcome.sentence
            self._update_display()
            return
        await machine.poll_briefly_until_true(lambda: self._find_merge_in_batch(command.batch) is not None)
        if self._follows_merge:
            self._running_batch = command.batch
            self._update_display()
        else:
            self.dismiss(result=True)

    def _find_merge_in_batch(self, batch: str) -> MergeQueueEntry | None:
        return next((merge for merge in self.window_state.fleet.merges.values() if merge.batch == batch), None)

    def _poll_running_merge(self) -> None:
        if self._running_batch and not any(worker.group == "output" for worker in self.workers):
            self._fetch_and_show_merge_progress()

    def refresh_from_agent_snapshot(self) -> None:
        """Close as soon as the list says that the merge is done, or the next key would be lost here."""
        merge = self._find_merge_in_batch(self._running_batch) if self._running_batch else None
        if merge and merge.state is MergeState.MERGED:
            self._running_batch = ""
            self._close_with_message(CommandOutcome(good=True, sentence=merge.text))

    @work(group="output", exit_on_error=False)
    async def _fetch_and_show_merge_progress(self) -> None:
        self.refresh_from_agent_snapshot()
        if not self._running_batch or (merge := self._find_merge_in_batch(self._running_batch)) is None:
            return
        output = await self.window_state.client.run_command(ReadMergeOutput(merge.id))
        if not self._running_batch:
            return
        self._output = self._output if output.fault else output
        if merge.is_pending:
            self._busy_text = output.fault or f"{merge.text or 'Waiting for earlier merges'} …"
        else:
            self._running_batch, self._busy_text, self._error = "", _PLANNING, merge.text
            if output.ran_without_uncommitted_files:
                self._error += f". {self._proposal.explain_how_to_include_uncommitted_files()}"
            if output.is_project_at_fault:
                self._error += (
                    f". Press {key_label_for('set_up_project', KeyContext.MERGE)} to change the project's set-up"
                )
            self._fetch_merge_plans()
        self._update_display()

    def action_back(self) -> None:
        """Close the dialog, and cancel its merge if that is running."""

        async def cancel_merge(merge_id: str) -> None:
            machine.show_command_result(await machine.client.run_command(CancelMerges((merge_id,))))

        machine = self.window_state
        if merge := self._find_merge_in_batch(self._running_batch):
            self.app.run_worker(cancel_merge(merge.id), group=OPENING, exit_on_error=False)
        self.dismiss(result=False)

    def action_background(self) -> None:
        """Return to the list and leave the merge running."""
        self._close_with_message(CommandOutcome(good=True))

    @work(group=OPENING, exit_on_error=False)
    async def action_reply(self) -> None:
        """Send the agent a prompt that asks it to fix the failed check, commit its work, or resolve the conflicts."""
        outcome = await follow_up.send_fix_prompt(self.window_state, self._agents[0], self._fix_prompt, self._source)
        self._close_or_show_error(outcome)

    @work(group="undo", exclusive=True, exit_on_error=False)
    async def action_undo(self) -> None:
        self._busy_text = "Looking at the last merge …"
        self._update_display()
        self._close_or_show_error(
            await follow_up.confirm_and_undo_last_merge(self, self.window_state, self._proposal.previews[0].folder)
        )

    def _close_or_show_error(self, outcome: CommandOutcome | None) -> None:
        if outcome and outcome.good:
            self._close_with_message(outcome)
        else:
            self._busy_text, self._error = "", outcome.sentence if outcome else ""
            self._update_display()

    def _close_with_message(self, outcome: CommandOutcome) -> None:
        """Close every screen above the agent list, including this dialog, and show the result."""
        for screen in self.app.screen_stack[:0:-1] if self.is_open else ():
            screen.dismiss()
        self.window_state.show_command_result(outcome)
