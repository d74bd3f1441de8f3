"""The merge dialog: shows the plan for one agent's branch or for several, and hands them to the engine's merge queue.

Cancel has focus at first. The dialog stays open during a single merge, to show its output and result: `Esc` cancels the
merge, and `z` leaves it running. The progress of several merges is shown in the queue dialog instead.

This module has the dialog's flow: fetching plans, its actions, and the dialogs that replace it. `plan_scope` chooses
the tasks, `model` holds the plans and the user's choices, `plan_text` and `plan_buttons` word them, `plan_frame`
lays them out, and `landing_dialog` follows the running merge.
"""

from collections.abc import Callable, Sequence
from typing import Any

from textual import work
lazy from textual.app import App, ComposeResult
lazy from textual.content import Content

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    FindSentProject,
    MergeOutputTail,
    MergePreview,
    PlanMergeUndo,
    PreviewMerges,
    SentProject,
)
from sot_tui.git.merges.pending.offers import find_offer_of_project
from sot_tui.git.merges.plan import MERGE, PULL_REQUEST
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.dialogs import project
from sot_tui.screens.merges import plan_buttons, plan_scope, plan_text
from sot_tui.screens.merges.commit_dialog import CommitDialog
from sot_tui.screens.merges.form import MergeForm
from sot_tui.screens.merges.landing_dialog import UPDATING, LandingDialog
from sot_tui.screens.merges.model import ONE_EACH, MergeDialogModel
from sot_tui.screens.merges.other_tasks import OtherTasks
from sot_tui.screens.merges.plan_frame import MergePlanFrame
from sot_tui.screens.merges.plan_scope import PlanScope
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.screens.servers import sending
from sot_tui.screens.servers.fetch_dialog import FetchDialog
lazy from sot_tui.fleet.merges import MergeQueueEntry
lazy from sot_tui.screens.window_state import MachineState


class MergeDialog(LandingDialog):
    """Plans the merge of agents' branches on one machine. Returns True if it closes with the merges queued."""

    AUTO_FOCUS = "#merge-back"
    SCROLLED = "merge-body"
    PLANNING = "Trying the merge …"
    WAITING = "Waiting for earlier merges"

    def __init__(
        self,
        machine_state: MachineState,
        *keys: str,
        follow: bool = True,
        method: str = "",
        into: str = "",
        other_tasks: OtherTasks | None = None,
        on_sent: Callable[[], object] | None = None,
        open_commit: Callable[[str], object] | None = None,
    ) -> None:
        """Create the dialog for the agents that `keys` identify, in the order in which they are to be merged.

        With `follow`, a dialog that merges one agent stays open until the merge has finished.

        `method` is chosen in place of the project's. For one agent's own pull request on GitHub, the pull request
        dialog opens instead. `on_sent` is called once a pull request has been pushed or queued.

        If the first plan finds files to commit in a main checkout, this dialog closes and calls `open_commit` with
        their branch.
        """
        super().__init__(machine_state, keys, into)
        self._preferred_method = method
        self._on_sent = on_sent
        self._open_commit = open_commit
        self._follows_merge = follow
        self.reason = ""
        """Why the dialog has opened, if the user has not asked for it."""
        self._other_tasks = other_tasks or OtherTasks()
        self._asked_projects: set[str] = set()
        """The repositories whose set-up question has been considered, so that a new plan does not ask it again."""
        self._form = MergeForm(machine_state, self._model, self._handle_choice_changed, self._replan_for_choice)
        self._frame = MergePlanFrame(self._model, self._form)
        self._has_merge_to_undo = False
        self._hint = ""
        self._sent_projects: dict[str, SentProject] = {}
        """The projects here whose copies on the server have these agents, by their folders."""

    def compose(self) -> ComposeResult:
        yield self._frame

    # -- planning ------------------------------------------------------------------------------------------------------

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
        if not await self._send_newest_commits():
            return
        scope = self._choose_scope()
        model = self._model
        result = await self.machine_state.client.run_command(
            PreviewMerges(scope.agents, self._into, model.deletes_ignored, model.files, scope.for_request)
        )
        if self._switch_to_commit_if_due(result.previews):
            return
        if not await self._ask_about_projects(result.previews):
            return
        if model.differs_apart_from_own_commit(result.previews):
            self._discard_outdated_output()
        is_first_plan = not model.method
        self._adopt_plans(result.previews, scope)
        if is_first_plan and model.method:
            if self._preferred_method:
                model.choose_method(self._preferred_method)
            if self._can_skip_to_pull_request():
                self._switch_to_pull_request()
                return
        # The project's method is known only from the first plan, and the user may choose another while a later plan is
        # being fetched.
        is_wrong_kind = model.method != PULL_REQUEST if scope.for_request else model.needs_request_plans
        if is_wrong_kind:
            self.call_later(self._fetch_merge_plans)
            return
        self._busy_text = ""
        self._error = self._error or result.error
        self._update_display()
        folder = model.folder_to_undo
        if folder:
            undo_plan = await self.machine_state.client.run_command(PlanMergeUndo(folder))
            self._has_merge_to_undo = not undo_plan.error
            self.update_key_hint_line()

    async def _send_newest_commits(self) -> bool:
        """Bring a server's copies up to date with the projects here. If that fails, say why and return False."""
        server = self.machine_state
        self._sent_projects = await self._find_sent_projects()
        try:
            for root in self._sent_projects:
                await sending.send_branches(self, root, server.name, self._into)
        except RefusedError as error:
            self._model.set_merge_previews(())
            self._busy_text = ""
            self._error = error.message
            self._update_display()
            return False
        return True

    async def _find_sent_projects(self) -> dict[str, SentProject]:
        server = self.machine_state.name
        if not server or self.dashboard.only_machine:  # a window that shows only the server knows no project here
            return {}
        folders = {entry.agent.work_folder for entry in self._list_selected_entries()}
        client = self.dashboard.local.client
        projects = [await client.run_command(FindSentProject(server, folder)) for folder in folders]
        return {sent.folder: sent for sent in projects if sent.folder}

    def _list_targets(self) -> list[str]:
        """A server knows only the branches that it was sent, so those of the project here come first."""
        here = [branch for sent in self._sent_projects.values() for branch in sent.branches]
        return [*here, *super()._list_targets()]

    def _warn_of_deleted_target(self) -> str:
        deleted = {branch for sent in self._sent_projects.values() for branch in sent.deleted_branches}
        targets = (preview.shown.target for preview in self._model.previews if preview.shown)
        target = next((target for target in targets if target in deleted), None)
        if target is None:
            return ""
        key = key_label_for("target", KeyContext.MERGE)
        return f"{target} was deleted here. Press {key} to choose another target, or go on to land on a new branch"

    def _describe_warning(self) -> str:
        lands_here = (
            "It is checked there, and lands here once you have seen what arrives" if self._sent_projects else ""
        )
        return super()._describe_warning() or self._warn_of_deleted_target() or self.reason or lands_here

    def _follow_offer(self, merge: MergeQueueEntry) -> None:
        open_fetch_dialog(self.app, self.machine_state, merge.repository)

    def _switch_to_commit_if_due(self, previews: tuple[MergePreview, ...]) -> bool:
        """Replace this dialog with the commit dialog if the plan calls for that, and return whether it did."""
        open_commit = self._open_commit
        self._open_commit = None  # later plans follow the user's own choices
        shown = previews[0].shown if len(previews) == 1 else None
        if shown is None or not self._can_be_replaced():
            return False
        if MergeDialogModel(previews).is_in_place:
            self.dismiss(result=False)
            open_commit_dialog(self.app, self.machine_state, self._agents[0], self._into)
            return True
        if open_commit and previews[0].has_files_to_commit:
            self.dismiss(result=False)
            open_commit(shown.branch)
            return True
        return False

    def _discard_outdated_output(self) -> None:
        """Drop the output of a failed merge. It is shown in place of the plan, and would hide that the plan changed."""
        if self._output.lines:
            key = key_label_for("merge_queue")
            self._error += f". The plan has changed since. In the list, {key} shows why it failed"
        self._output = MergeOutputTail()

    def _choose_scope(self) -> PlanScope:
        fleet = self.machine_state.fleet
        selected = self._list_selected_entries()
        if self._model.needs_request_plans:
            agents = plan_scope.list_tasks_of_request(fleet, selected, self.machine_state.now())
            return PlanScope(agents, for_request=True)
        if self._into:  # other tasks come along only to the usual target
            return PlanScope(self._agents)
        unchanged = plan_scope.list_unchanged_tasks(self.dashboard.all_agents.entries.values(), selected, self._can_add)
        return PlanScope((*plan_scope.list_sent_below(fleet, selected), *self._agents, *unchanged), unchanged)

    def _adopt_plans(self, previews: tuple[MergePreview, ...], scope: PlanScope) -> None:
        scope.record_in(self._model, self._list_selected_entries())
        self._model.set_merge_previews(previews)
        planned = self._find_entries(preview.agent for preview in previews)
        plan_scope.name_tasks(self._model, self.machine_state.fleet, planned)

    def _can_be_replaced(self) -> bool:
        # Accepted tasks on other machines get their dialogs after this one, and would be silently skipped.
        return self.is_active and not self._other_tasks.later_dialogs

    def _can_skip_to_pull_request(self) -> bool:
        """Return whether one agent's pull request dialog can replace this one without a question."""
        model = self._model
        return (
            self._can_be_replaced() and model.opens_pull_requests and model.is_for_single_agent and model.can_any_land
        )

    def action_method(self) -> None:
        """Cycle to the next merge method."""
        self._form.select_next_method()

    def action_commit(self) -> None:
        """Switch between committing the uncommitted work first and leaving it out."""
        self._model.commits_leftovers = not self._model.commits_leftovers
        self._handle_choice_changed()

    def action_details(self) -> None:
        self._model.shows_details = not self._model.shows_details
        self._handle_choice_changed()

    def action_mark(self) -> None:
        """Add all other work in the project that has passed its check."""
        self._agents = (*self._agents, *self._list_others_that_passed())
        self._follows_merge = False
        self._model.method = ""  # so that the defaults are chosen for all of them
        self.action_reload()

    def action_previous_button(self) -> None:
        """Focus the previous button."""
        self.focus_previous("#merge-buttons Button")

    def action_next_button(self) -> None:
        """Focus the next button."""
        self.focus_next("#merge-buttons Button")

    # -- what is possible ----------------------------------------------------------------------------------------------

    def _can_run_while_busy(self, name: str) -> bool:
        """Allow the actions that only ask for another plan."""
        return (self._busy_text, name) in {(self.PLANNING, "mark"), (UPDATING, "method")}

    def _explain_why_plan_forbids(self, name: str) -> str:
        model = self._model
        if name == "confirm":
            reason = self._explain_why_merge_cannot_start()
            if reason:
                return reason
            has_effect = model.opens_pull_requests or bool(model.build_merge_requests())
            return "" if has_effect else "There is nothing to merge"
        if name == "target" and self._sent_projects:  # also after a target that could not be sent
            return ""
        return super()._explain_why_plan_forbids(name)

    def should_show_key_hint(self, name: str) -> bool:
        if name == "undo" and not self._has_merge_to_undo:
            return False
        return super().should_show_key_hint(name)

    def _explain_why_merge_cannot_start(self) -> str:
        """Return why the merge cannot start, or "" if it can.

        The set-up and check commands must fit on the screen, because an agent can edit them and the user must see them
        before they run.
        """
        model = self._model
        if model.reason_no_merge_can_start:
            return model.reason_no_merge_can_start
        if model.opens_pull_requests:  # no command runs from this dialog
            return ""
        rows = max(2, self._frame.plan_rows - 1)  # the status shares these rows with the plan
        if not plan_text.do_commands_fit(model, self._text_width, rows):
            return "The check is too long to show here. Use sot-tui merge"
        return ""

    # -- display -------------------------------------------------------------------------------------------------------

    def _update_display(self) -> None:
        if not (self.is_open and self._frame.is_attached):  # a quitting app removes the widgets first
            return
        model = self._model
        self._form.disabled = self._busy_text not in {"", UPDATING}
        self._frame.show_heading(
            self.machine_state.prefix_title_with_machine(model.dialog_title),
            self._render_other_tasks(),
            self._text_width,
            shows_form=not self._running_batch,
            shows_outcome=not self._output.lines,
        )
        # Whether the merge can start depends on the room that the heading has left for the plan, so this comes second.
        problem = self._error or self._explain_why_merge_cannot_start() or self._describe_warning()
        status = self._busy_text or ". ".join(filter(None, (problem, self._hint)))
        self._frame.show_body(self._output.lines, status, self._text_width, is_busy=bool(self._busy_text))
        self._show_buttons()

    def _render_other_tasks(self) -> Content:
        model = self._model
        can_confirm = bool(model.build_merge_requests()) and not model.reason_no_merge_can_start
        # The next machine's dialog opens only after merges have been queued from this one.
        may_queue_merges = bool(self._busy_text) or can_confirm
        will_continue = may_queue_merges and not model.opens_pull_requests
        passed = [] if self._running_batch else self._find_entries(self._list_others_that_passed())
        weakened = self._find_entries(self._list_others_with_weakened_checks())
        return self._other_tasks.render(self._text_width, will_continue=will_continue, passed=passed, weakened=weakened)

    def _show_buttons(self) -> None:
        """Label each button with what it would do now, and hide those whose action is refused."""
        labels = plan_buttons.label_buttons(self._model, self._output, self._way_on)
        possible = {name for name in labels if not self.explain_why_action_unavailable(name)}
        for name, label in labels.items():
            self._frame.show_button(name, label, is_possible=name in possible)
        # Any other obstacle is outside the dashboard, such as an edit in the main checkout. The status names it.
        self._frame.show_button("reload", "Look again", is_possible=not (possible or self._busy_text))
        self.update_key_hint_line()

    # -- merging -------------------------------------------------------------------------------------------------------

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
        remaining = [merge.preview.agent for merge in self._model.planned_merges if merge.description.has_commits]

        def open_next() -> None:
            if remaining:
                agent = remaining.pop(0)
                app.push_screen(MergeDialog(machine_state, agent, method=PULL_REQUEST, into=into, on_sent=open_next))

        self.dismiss(result=False)
        open_next()

    def action_confirm(self) -> None:
        if self._model.method == ONE_EACH:
            self._open_one_request_each()
            return
        if self._model.opens_pull_requests:
            self._switch_to_pull_request()
            return
        if self._frame.has_unread_subjects:
            self._hint = "Read the subjects to their end, then confirm again"
            self._update_display()
            self.call_after_refresh(self._frame.show_next_page)  # the hint may have taken a row from the plan
            return
        self._hint = ""
        self._start_landing(self._model.build_merge_requests(), self._form.list_drafts())

    def _follow_batch(self, batch: str) -> None:
        """Follow a single local merge in this dialog, or else close."""
        # A pull request is followed in the queue dialog instead, which has room for its address.
        if self._follows_merge and not self._model.is_planned_for_request:
            super()._follow_batch(batch)
            return
        self.dismiss(result=True)
        if self._on_sent:
            self._on_sent()


def open_fetch_dialog(app: App[Any], server: MachineState, folder: str) -> bool:
    """Open the dialog for what a server's copy offers, and return whether it offers anything."""

    def land_again(agents: Sequence[str], reason: str) -> None:
        dialog = MergeDialog(server, *agents)
        dialog.reason = reason
        app.push_screen(dialog)

    offer = find_offer_of_project(server.fleet.offers, folder)
    if offer:
        app.push_screen(FetchDialog(server, offer, land_again))
    return offer is not None


def open_commit_dialog(
    app: App[Any],
    machine_state: MachineState,
    key: str,
    into: str = "",
    then: Callable[[bool | None], None] | None = None,
) -> None:
    """Open the commit dialog. With `then`, it does not wait for the result, and passes on whether it was queued."""

    def open_merge(agents: Sequence[str], target: str) -> None:
        app.push_screen(MergeDialog(machine_state, *agents, into=target, follow=len(agents) == 1), then)

    app.push_screen(CommitDialog(machine_state, key, open_merge, into, follow=then is None), then)
