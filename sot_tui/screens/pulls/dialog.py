"""The pull request dialog: shows the next step for an agent's branch, and runs it when the user confirms.

The engine does all the work. The user must first see each commit, each command and all that is quoted from the
conversation: Cancel has the initial focus, and if those are longer than the dialog, confirming shows their next page
instead. Closing the dialog stops the project's check command if it is running, but does not stop a push.
"""

import os
from collections.abc import Callable

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button, Input
lazy from textual.app import ComposeResult
lazy from textual.widget import Widget

from sot_tui.engine.client import (
    CancelPullRequestJob,
    CommandOutcome,
    PlanNextPullRequestStep,
    PullRequestJobProgress,
    PullRequestPreview,
    RunPlannedPullRequestStep,
)
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.merges import follow_up
from sot_tui.screens.pulls import jobs
from sot_tui.screens.pulls.paged_text import MustReadTextArea, MustReadTextView
from sot_tui.screens.text_box.field_draft import FieldDraft, note_restored
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_MAX_WIDTH = 90
_LABEL_CELLS = 11
_STATUS_LINES = 3
_CHUNK_CHARS = 1000
"""A long command is wrapped in pieces of this size, because a longer line would be cut off."""
_FRAME_ROWS = 6
"""Rows used by the top bar, the border, the heading, the buttons and the key hints."""
_CHOICES = {
    "as": (RadioOption("ready", "ready for review"), RadioOption("draft", "draft")),
    "how": (),
    "then": (RadioOption("clean", "clean up"), RadioOption("keep", "keep working")),
}
_STEP_WORDS = {"Setting up": "Running the set-up", "Checking": "Running the check", "Cleaning up": "Cleaning up"}


class PullRequestDialog(YesNoDialog[None]):
    """A dialog that opens, updates or merges one agent's pull request, or cleans up once it is merged.

    It holds the engine's plan for the next step, and the id and output of the job that runs the step. The status line
    shows the first of `_progress`, `_error`, the plan's blocker and `_hint` that is set. Once a job has output, that
    replaces the plan, and the user must reload before confirming again.
    """

    KEY_CONTEXT = KeyContext.PULL_REQUEST
    AUTO_FOCUS = "#pull-back"
    HIDES_UNAVAILABLE_KEYS = True
    SCROLLED = "pull-details"

    def __init__(
        self,
        machine_state: MachineState,
        key: str,
        into: str = "",
        merge_locally: Callable[[], object] | None = None,
        *,
        was_chosen: bool = True,
        on_done: Callable[[], object] | None = None,
    ) -> None:
        """Create the dialog for the agent whose key in the agent list is `key`.

        `merge_locally` is a callback that opens the local merge dialog. `was_chosen` says whether the user explicitly
        asked for a pull request. If not, a project that is not on GitHub goes straight to the local merge dialog.
        `on_done` is called when the dialog closes after a success.
        """
        super().__init__(machine_state)
        self._was_chosen = was_chosen
        self._on_done = on_done
        self._key = key
        self._into = into
        self._merge_locally = merge_locally
        self._plan: PullRequestPreview | None = None
        self._progress = ""
        self._error = ""
        self._hint = ""
        self._fix_prompt = ""
        self._running_job = ""
        self._output: tuple[str, ...] = ()
        self._drafts: tuple[FieldDraft, ...] = ()
        """The title and the body, once they are filled in. Planning again leaves the user's edits alone."""
        self._source = os.urandom(8).hex()
        """Idempotency key: a retry from this dialog counts as the same prompt."""

    def compose(self) -> ComposeResult:
        def build_labelled_row(name: str, widget: Widget) -> Horizontal:
            label = show.SanitizedTextWidget(Content(name.capitalize()), classes="pull-label")
            return Horizontal(label, widget, classes="pull-line", id=f"pull-{name}-line")

        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="pull-heading")
            yield MustReadTextView(id="pull-details")
            yield build_labelled_row("title", TextField(id="pull-title", compact=True, select_on_focus=False))
            yield build_labelled_row(
                "body", MustReadTextArea(id="pull-body", compact=True, highlight_cursor_line=False)
            )
            for name, options in _CHOICES.items():
                chosen = options[0].key if options else ""
                group = RadioGroup(
                    options, chosen, lambda _: self._update_display(), self.action_down, id=f"pull-{name}"
                )
                yield build_labelled_row(name, group)
            yield show.SanitizedTextWidget(id="pull-status")
            with Horizontal(classes="pull-buttons"):
                yield ConfirmationButton("Cancel", "back", id="pull-back")
                yield ConfirmationButton("Push", "confirm", id="pull-confirm", variant="primary")
                yield ConfirmationButton("Ask agent", "reply", id="pull-reply")
            yield KeyHintLine(KeyContext.PULL_REQUEST)

    def on_mount(self) -> None:
        self.action_reload()

    def on_unmount(self) -> None:
        self._cancel_running_job()

    def _cancel_running_job(self) -> None:
        """Stop the project's check command if it is running."""
        if self._running_job:
            cancel = self.machine_state.client.run_command(CancelPullRequestJob(self._running_job))
            self.app.run_worker(cancel, exit_on_error=False)

    # -- planning ------------------------------------------------------------------------------------------------------

    def action_reload(self) -> None:
        """Fetch the pull request's state from GitHub again."""
        self._progress = "Asking GitHub …"
        self._error = ""
        self._hint = ""
        self._fix_prompt = ""
        self._output = ()
        self._update_display()
        self._fetch_pull_request_plan()

    @work(group="plan", exclusive=True, exit_on_error=False)
    async def _fetch_pull_request_plan(self) -> None:
        """Ask the engine for the next step, and fill in the title, the body and the merge methods from its plan."""
        line = self.machine_state.find_agent_list_entry(self._key)
        if line is None:
            self._plan = None
            self._error = jobs.AGENT_GONE
        else:
            job = await jobs.run_pull_request_job(
                self.machine_state, PlanNextPullRequestStep(line.agent.id, self._into)
            )
            self._plan = job.plan
            self._error = "" if job.plan else job.message
            if job.is_not_on_github and not self._was_chosen and self.is_active:
                self.action_merge()
                return
        plan = self._plan
        if plan and line:
            if plan.opens and not self._drafts:
                self._fill_in_text(plan, line)
            methods = self.get_cached_child("pull-how", RadioGroup)
            methods.add_options(RadioOption(method, method) for method in plan.merge_methods)
            if plan.merge_methods and methods.selected_key not in plan.merge_methods:
                methods.set_selected(plan.merge_methods[0])
            self._fix_prompt = plan.fix_prompt
        self._progress = ""
        self._update_display()

    def _fill_in_text(self, plan: PullRequestPreview, line: AgentListEntry) -> None:
        def open_draft(part: str, suggestion: str) -> FieldDraft:
            about = f"Pull request {part} for {line.caption}"
            folder = line.agent.work_folder
            return FieldDraft.open(self.machine_state, f"pull-{part}", folder, about=about, suggestion=suggestion)

        body_field = self.get_cached_child("pull-body", MustReadTextArea)
        body_field.suggest_text(plan.body, plan.quoted_lines)
        title = open_draft("title", plan.title)
        body = open_draft("body", body_field.text)
        if body.was_restored:  # it may hold a quotation that today's suggestion lacks
            body_field.suggest_text(body.text, None)
        self.get_cached_child("pull-title", TextField).keep_as(title)
        body_field.keep_as(body)
        self._drafts = (title, body)

    def _get_selected_option(self, name: str) -> str:
        return self.get_cached_child(f"pull-{name}", RadioGroup).selected_key

    def explain_why_action_unavailable(self, name: str) -> str:
        if name not in {"confirm", "reply", "merge", "reload"}:
            return ""
        if name == "merge":
            is_possible = self._merge_locally and not self._running_job and not (self._plan and self._plan.is_merged)
            return "" if is_possible else "There is nothing to merge here"
        reason = super().explain_why_action_unavailable(name) or self._progress
        if reason or name == "reload":
            return reason
        if name == "reply":
            return follow_up.explain_why_fix_cannot_be_requested(
                self.machine_state, self._key, has_prompt=bool(self._fix_prompt)
            )
        if self._plan is None or self._output:
            return f"{self._error}. Press {key_label_for('reload', KeyContext.PULL_REQUEST)} to look again"
        return self._plan.blocker

    def get_text_field_key_context(self) -> KeyContext | None:
        return KeyContext.PULL_REQUEST_TEXT if isinstance(self.focused, Input | MustReadTextArea) else None

    # -- display -------------------------------------------------------------------------------------------------------

    def _update_display(self) -> None:
        """Redraw the dialog from its state, with only those fields that the planned step uses."""
        if not self.is_open:
            return
        plan = self._plan
        width = self.usable_width(_MAX_WIDTH) - 1
        heading = self.machine_state.prefix_title_with_machine(plan.heading if plan else "Pull request")
        self.set_widget_line("pull-heading", note_restored(heading, *self._drafts), "b")
        editable = plan if not self._output else None
        shown = dict.fromkeys(("title", "body", "as"), bool(editable and editable.opens))
        shown |= {"how": bool(editable and editable.merge_methods), "then": bool(editable and editable.details_if_kept)}
        for name, is_shown in shown.items():
            self.get_cached_child(f"pull-{name}-line", Horizontal).display = is_shown
        error = self._error or (plan.blocker if plan else "")
        text = self._progress or error or self._hint
        status = show.format_with_hanging_indent("", text, width, 0, _STATUS_LINES)
        self.set_widget_text("pull-status", status.stylize("b $error" if error and not self._progress else "$second"))
        # The body's editor gets a third of the free rows, and the plan gets the rest.
        free_rows = self.app.size.height - _FRAME_ROWS - max(1, len(status.split())) - sum(shown.values())
        extra_body_rows = max(1, free_rows // 3) if shown["body"] else 0
        self.get_cached_child("pull-body", MustReadTextArea).styles.height = 1 + extra_body_rows
        details = self.get_cached_child("pull-details", MustReadTextView)
        details.styles.max_height = max(2, free_rows - extra_body_rows)
        details.set_content(self._render_plan_or_command_output(width), from_end=bool(self._output))
        self._update_buttons()

    on_resize = _update_display

    def _render_plan_or_command_output(self, width: int) -> Content:
        """Render the job's output if there is any, or else the plan for the chosen clean-up option."""
        if self._output or self._plan is None:
            return Content("\n").join(show.make_sanitized_content(line, "$second") for line in self._output)
        details = self._plan.details
        if self._get_selected_option("then") == "keep" and self._plan.details_if_kept:
            details = self._plan.details_if_kept
        # The title may quote the conversation, and its field has only one line.
        if self._plan.opens and show.cell_width(self._plan.title) > width - _LABEL_CELLS:
            details = (*details, ("Suggested", self._plan.title))
        return Content("\n").join(
            show.format_with_hanging_indent(
                label if at == 0 else "", text[at : at + _CHUNK_CHARS], width, _LABEL_CELLS, _CHUNK_CHARS
            )
            for label, text in details
            for at in range(0, len(text), _CHUNK_CHARS)
        )

    def _update_buttons(self) -> None:
        for name in ("confirm", "reply"):
            button = self.get_cached_child(f"pull-{name}", Button)
            is_refused = bool(self.explain_why_action_unavailable(name))
            if button.has_focus and is_refused:
                self.set_focus(None)  # a second Enter must not land on Cancel
            button.display = not is_refused
        if self._plan:
            self.get_cached_child("pull-confirm", ConfirmationButton).set_text(self._plan.button)
        self.update_key_hint_line()

    # -- actions -------------------------------------------------------------------------------------------------------

    def key_ctrl_j(self) -> None:
        if isinstance(self.focused, MustReadTextArea):
            self.focused.insert("\n")

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def action_confirm(self) -> None:
        """Run the planned step, or show the plan's next page if the user has not seen all of it."""
        line = self.machine_state.find_agent_list_entry(self._key)
        if line is None or self._plan is None:
            self._error = jobs.AGENT_GONE
        elif self.get_cached_child("pull-details", MustReadTextView).scroll_down_if_end_unseen():
            self._hint = "Read the plan to its end, then confirm again"
        elif self._plan.opens and self.get_cached_child("pull-body", MustReadTextArea).scroll_to_unseen_text():
            self._hint = "Read the body to its end, then confirm again"
        else:
            command = RunPlannedPullRequestStep(
                line.agent.id,
                self._plan.fingerprint,
                self._into,
                title=self.get_cached_child("pull-title", Input).value,
                body=self.get_cached_child("pull-body", MustReadTextArea).text,
                draft=self._get_selected_option("as") == "draft",
                method=self._get_selected_option("how"),
                clean=self._get_selected_option("then") == "clean",
            )
            self._progress = "Working …"
            self._error = ""
            self._hint = ""
            self.app.run_worker(self._run_pull_request_step(command), exit_on_error=False)  # it outlives the dialog
        self._update_display()

    def _show_progress(self, job: PullRequestJobProgress) -> None:
        # A dialog that closed before the job's id arrived could not cancel the job then.
        was_closed_early = not (self._running_job or self.is_open)
        self._running_job = job.id
        self._output = job.output
        self._progress = f"{_STEP_WORDS.get(job.message, 'Working')} …"
        if was_closed_early:
            self._cancel_running_job()
        self._update_display()

    async def _run_pull_request_step(self, command: RunPlannedPullRequestStep) -> None:
        job = await jobs.run_pull_request_job(self.machine_state, command, self._show_progress)
        self._running_job = ""
        if job.succeeded:
            for draft in self._drafts:
                draft.discard()
            await jobs.mark_finished_turn_seen(self.machine_state, self._key)
        self._fix_prompt = job.fix_prompt
        self._output = job.output
        self._close_or_show_error(CommandOutcome(job.succeeded, job.message))

    def action_reply(self) -> None:
        """Send the agent a prompt that asks it to commit, resolve the conflicts or fix the failure."""

        async def send_fix_prompt_to_agent(task: str) -> None:
            self._close_or_show_error(
                await follow_up.send_fix_prompt(self.machine_state, self._key, task, self._source)
            )

        self._progress = "Sending …"
        self.app.run_worker(send_fix_prompt_to_agent(self._fix_prompt), exit_on_error=False)

    def _close_or_show_error(self, outcome: CommandOutcome) -> None:
        """Return to the agent list if the command succeeded. Otherwise show the error in the dialog.

        The pull request's title and body stay as the user typed them.
        """
        if self.is_open and not outcome.succeeded:
            self._progress = ""
            self._error = outcome.message
            self._update_display()
            return
        if self.is_open:
            for screen in reversed(self.app.screen_stack[1:]):
                screen.dismiss()
            if self._on_done:
                self._on_done()
        self.machine_state.show_command_result(outcome)

    def action_merge(self) -> None:
        """Switch to the dialog for a local merge."""
        self.dismiss()
        if self._merge_locally:
            self._merge_locally()

    def action_up(self) -> None:
        self.focus_previous()

    @on(Input.Submitted)
    def action_down(self) -> None:
        self.focus_next()

    action_complete = action_down
