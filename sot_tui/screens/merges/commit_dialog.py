"""The commit dialog: the files of a main checkout, and the whole message with which they are committed.

The commit goes through the merge queue, which runs the project's check and git's hooks on the ticked files alone.
"""

import asyncio
from collections.abc import Callable, Sequence

from textual import on, work
from textual.widgets import Button, TextArea
lazy from textual.app import ComposeResult
lazy from textual.events import Key

from sot_tui.engine.client import ConfirmedMergeRequest, MergeOutputTail, PreviewMerges, UserMergeOptions
from sot_tui.fleet.queries.checkout_agents import list_agents_in_checkout
from sot_tui.git.merges.plan import MERGE
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.merges import commit_text
from sot_tui.screens.merges.commit_frame import CommitFrame
from sot_tui.screens.merges.file_choice import FileChoice
from sot_tui.screens.merges.form import open_commit_draft
from sot_tui.screens.merges.landing_dialog import UPDATING, LandingDialog
from sot_tui.screens.reviews.status_text import find_git_status, would_merge_only_commit
from sot_tui.screens.text_box.field_draft import note_restored
lazy from sot_tui.fleet.merges import MergeQueueEntry
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.states import State
lazy from sot_tui.screens.merges.model import PlannedMerge
lazy from sot_tui.screens.window_state import MachineState

_TICKING_SECS = 0.2
"""The pause in ticking after which the engine plans again. Each plan costs a process."""


class CommitDialog(LandingDialog):
    """Commits chosen files of a main checkout to its own branch, for all the agents that work there."""

    AUTO_FOCUS = "#commit-back"
    SCROLLED = "commit-details"
    PLANNING = "Reading the changes …"
    WAITING = "Waiting for other work in this project"

    def __init__(
        self,
        machine_state: MachineState,
        key: str,
        open_merge: Callable[[Sequence[str], str], object],
        into: str = "",
        *,
        follow: bool = True,
        is_tentative: bool = False,
    ) -> None:
        """`open_merge` is called with the agents and the target if the user turns the commit into a merge.

        Without `follow`, the dialog closes with True as soon as the commit is queued. `is_tentative` says that it
        was chosen from the list's git status, which may be old: the first plan then decides the branch, and whether
        to merge instead.
        """
        super().__init__(machine_state, (key,), into)
        self._follows_commit = follow
        self._is_tentative = is_tentative
        self._open_merge = open_merge
        self._model.method = MERGE
        self._model.commits_leftovers = True
        self._files = FileChoice(machine_state, self._choose_files)
        self._frame = CommitFrame(self._files)
        self._hint = ""
        self._confirmed_early: object = None
        """What the dialog showed when the user confirmed, if the plan for their last tick was still on its way."""
        self._agent_states: list[State] = []

    def compose(self) -> ComposeResult:
        yield self._frame

    @property
    def _plan(self) -> PlannedMerge | None:
        return next(iter(self._model.planned_merges), None)

    def _list_agents(self) -> list[AgentListEntry]:
        plan = self._plan
        agents = list_agents_in_checkout(self.machine_state.fleet, plan.shown.folder) if plan else []
        return self._find_entries(agent.id for agent in agents) or self._list_selected_entries()

    # -- planning ------------------------------------------------------------------------------------------------------

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _fetch_merge_plans(self) -> None:
        if self._busy_text == UPDATING:
            await asyncio.sleep(_TICKING_SECS)
        if not await self._wait_until_engine_has_decisions():
            self.dismiss(result=False)
            return
        request = PreviewMerges(self._agents, self._into, files=self._model.files)
        result = await self.machine_state.client.run_command(request)
        if self._model.differs_apart_from_own_commit(result.previews):
            self._output = MergeOutputTail()  # it is shown in place of the commands, which may be others now
        self._model.set_merge_previews(result.previews)
        plan = self._plan
        if self._is_tentative and result.previews and self._correct_opening():
            return
        if plan and not self._model.is_in_place and self.is_active:
            self._switch_to_merge(self._agents, self._into)
            return
        if plan:
            self._fill_form(plan)
        self._agent_states = [entry.state for entry in self._list_agents()]
        self._busy_text = ""
        self._error = self._error or result.error
        self._update_display()
        self._finish_early_confirmation()

    def _correct_opening(self) -> bool:
        """Follow a switch of branches or a commit that the list had not seen yet. Return whether there was one."""
        self._is_tentative = False
        plan = self._plan
        if plan and plan.preview.has_files_to_commit:
            if self._model.is_in_place:
                return False
            self._into = plan.shown.branch
            self.call_later(self.action_reload)
            return True
        if self._into and self.is_active:  # only a branch that has a base is named
            self._switch_to_merge(self._agents)
            return True
        return False

    def _switch_to_merge(self, agents: Sequence[str], target: str = "") -> None:
        self.dismiss(result=False)
        self._open_merge(agents, target)

    @property
    def _has_base(self) -> bool:
        """Whether the branch could also be merged, unlike the default branch."""
        entry = self.machine_state.find_agent_list_entry(self._agents[0])
        git = find_git_status(self.machine_state.fleet, entry)
        if git is None:  # not read yet; the default branch is committed to without naming it
            return bool(self._into)
        return not would_merge_only_commit(git)

    def _fill_form(self, plan: PlannedMerge) -> None:
        self._files.show_files(plan.preview.files, plan.shown.folder)
        field = self._frame.message
        suggestion = commit_text.suggest_message(plan)
        if field.draft is None:
            draft = open_commit_draft(self.machine_state, "commit-message", plan.shown, suggestion)
            field.keep_as(draft)
            self._show_message(draft.text)
            self._frame.form.display = True
            self.set_focus(self._files)
            return
        field.draft.record(field.text)
        field.draft.suggest(suggestion)
        if field.draft.text != field.text:
            self._show_message(field.draft.text)

    def _show_message(self, text: str) -> None:
        field = self._frame.message
        field.suggest_text(text, quoted_lines=None)
        field.move_cursor(field.get_cursor_line_end_location())
        if field.has_focus:
            field.on_focus()

    def _choose_files(self, names: tuple[str, ...]) -> None:
        self._hint = ""
        self._model.files = names
        self._replan_for_choice()

    def action_commit(self) -> None:
        self._files.toggle_all()

    def action_mark(self) -> None:
        self._switch_to_merge((*self._agents, *self._list_others_that_passed()))

    def action_method(self) -> None:
        self._switch_to_merge(self._agents)

    def refresh_from_agent_snapshot(self) -> None:
        """Look again when the turn that was in the way may have ended."""
        super().refresh_from_agent_snapshot()
        plan = self._plan
        if self._busy_text or plan is None or not plan.description.blocker:
            return
        if self._agent_states != [entry.state for entry in self._list_agents()]:
            self.action_reload()

    # -- keys ----------------------------------------------------------------------------------------------------------

    def observe_key_before_dispatch(self, event: Key) -> None:
        """A Space that ticks a file is no stray text, unless it follows a `y` that is still in doubt."""
        is_tick = event.key == "space" and self.focused is self._files
        if not is_tick or self._delayed_yes:
            super().observe_key_before_dispatch(event)

    def list_actions(self) -> list[UserAction]:
        return commit_text.list_commit_actions(has_base=self._has_base)

    def describe_context(self) -> str:
        return "when you commit"

    def get_key_hint_label(self, action: UserAction) -> str:
        if action.name == "reply" and self._way_on:
            return super().get_key_hint_label(action)
        return next((own.label for own in self.list_actions() if own.name == action.name), "")

    def should_show_key_hint(self, name: str) -> bool:
        is_labelled = any(action.name == name and action.label for action in self.list_actions())
        return is_labelled and super().should_show_key_hint(name)

    def _can_run_while_busy(self, name: str) -> bool:
        if name == "method":
            return self._busy_text in {self.PLANNING, UPDATING}
        return self._busy_text == UPDATING and name in {"commit", "confirm"}

    def _explain_why_plan_forbids(self, name: str) -> str:
        if name == "confirm":
            return self._explain_why_commit_cannot_start()
        if name == "commit":
            return "" if self._plan else "There is nothing to commit"
        if name == "method" and self._has_base:
            return ""
        if name in {"details", "method"}:
            return "A commit has no further options"
        return super()._explain_why_plan_forbids(name)

    def _explain_why_commit_cannot_start(self) -> str:
        plan = self._plan
        if plan is None or not self._model.is_in_place:
            return self._model.reason_no_merge_can_start or "There is nothing to commit"
        if not self._files.ticked:
            return "Tick the files to commit"
        if plan.description.blocker:
            return commit_text.describe_blocker(plan, self._list_agents())
        return "" if self._frame.message.text.strip() else "Write a commit message"

    # -- display -------------------------------------------------------------------------------------------------------

    @on(TextArea.Changed)
    def _update_display(self) -> None:
        frame = self._frame
        if not (self.is_open and frame.is_attached):  # a quitting app removes the widgets first
            return
        plan = self._plan
        width = self._text_width
        frame.form.display = plan is not None
        is_committing = self._busy_text not in {"", UPDATING, self.PLANNING}
        frame.form.disabled = is_committing
        if plan and not is_committing and self.focused is None:
            self.set_focus(self._files)
        obstacle = self._explain_why_commit_cannot_start()
        if plan is None:  # the error says why there is none
            obstacle = self._error or obstacle
        error = obstacle or self._hint or self._error or self._describe_warning()
        frame.show_text(self._format_title(), self._busy_text or error, width, is_error=not self._busy_text)
        if self._output.lines:
            rows = (row for line in self._output.lines for row in show.wrap_text(show.sanitize(line), width))
            details = [show.make_sanitized_content(row, "$second") for row in rows]
        else:
            details = commit_text.render_facts(plan, self._list_agents(), width) if plan else []
        frame.show_details(details, is_output=bool(self._output.lines))
        self._show_buttons()

    def _format_title(self) -> str:
        plan = self._plan
        draft = self._frame.message.draft
        title = "Commit"
        if plan and draft:
            title = note_restored(commit_text.format_title(plan, len(self._files.ticked)), draft)
        return self.machine_state.prefix_title_with_machine(title)

    def _show_buttons(self) -> None:
        self.get_cached_child("commit-confirm", Button).display = not self.explain_why_action_unavailable("confirm")
        can_ask = bool(self._fix_prompt) and not self.explain_why_action_unavailable("reply")
        self.get_cached_child("commit-reply", Button).display = can_ask
        self.update_key_hint_line()

    # -- committing ----------------------------------------------------------------------------------------------------

    def action_confirm(self) -> None:
        """Commit, or show the next page of a message or command that the user has not seen whole."""
        plan = self._plan
        if plan is None:
            return
        self._hint = ""
        if self._busy_text:
            self._confirmed_early = self._capture_what_is_shown()
        elif self._frame.message.scroll_to_unseen_text():
            self._hint = "Read the message to its end, then confirm again"
        elif not self._output.lines and self._frame.details.scroll_down_if_end_unseen():
            self._hint = "Read the commands to their end, then confirm again"
        else:
            self._files.remember_left_out()
            shown = plan.shown
            options = UserMergeOptions(MERGE, clean=False, commit_message=self._frame.message.text.strip())
            draft = self._frame.message.draft
            self._start_landing((ConfirmedMergeRequest(shown, options),), [(shown.agent, draft)] if draft else [])
        self._update_display()

    def _follow_batch(self, batch: str) -> None:
        if self._follows_commit:
            super()._follow_batch(batch)
        else:
            self.dismiss(result=True)

    def _capture_what_is_shown(self) -> object:
        plan = self._plan
        if plan is None:
            return None
        return plan.shown.target, self._files.ticked, self._frame.message.text, commit_text.list_commands(plan)

    def _finish_early_confirmation(self) -> None:
        confirmed = self._confirmed_early
        self._confirmed_early = None
        if confirmed is None or self.explain_why_action_unavailable("confirm"):
            return
        if confirmed == self._capture_what_is_shown():
            self.action_confirm()
        else:
            self._hint = "This has just changed. Read it, then confirm again"
            self._update_display()

    def _describe_failure(self, merge: MergeQueueEntry, output: MergeOutputTail) -> str:
        """Add where a command ran if no set-up prepared that place, because it may have failed only for that."""
        text = super()._describe_failure(merge, output)
        plan = self._plan
        if plan and output.fix_prompt and not plan.shown.setup:
            key = key_label_for("set_up_project", KeyContext.MERGE)
            text += f". It ran in a clean copy; if that lacks dependencies, {key} sets them up"
        return text
