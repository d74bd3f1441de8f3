"""The fields of the merge dialog: method, target, uncommitted work, messages and clean-up."""

import os
from collections.abc import Callable
from itertools import pairwise

from textual import on
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Input
lazy from textual.app import ComposeResult
lazy from textual.widget import Widget

from sot_tui.git.merges.plan import MERGE, SQUASH
from sot_tui.screens import show
from sot_tui.screens.dialogs.yes_no import ActionButton
from sot_tui.screens.merges import file_choice
from sot_tui.screens.merges.model import VERBS, MergeDialogModel
from sot_tui.screens.merges.plan_text import LABEL_CELLS, format_edit_hint
from sot_tui.screens.text_box.field_draft import FieldDraft
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
lazy from sot_tui.engine.client import UserConfirmedMergePlan
lazy from sot_tui.screens.window_state import MachineState

_LEFTOVERS = (RadioOption("leave", "leave out"), RadioOption("commit", "commit first"))
_CLEAN_UP = (RadioOption("clean", "clean up"), RadioOption("keep", "keep working"))
_IGNORED = (RadioOption("keep", "keep worktree"), RadioOption("delete", "delete its ignored files"))
_MAX_MESSAGE_ROWS = 3
"""Must match the style sheet."""


def _build_labelled_form_row(label: str, *fields: Widget) -> Horizontal:
    label_text = show.SanitizedTextWidget(show.make_sanitized_content(label), classes="merge-label")
    return Horizontal(label_text, *fields, classes="merge-line")


def open_commit_draft(machine: MachineState, field: str, plan: UserConfirmedMergePlan, suggestion: str) -> FieldDraft:
    """Return the draft of a field that holds a commit's message. The agents of one checkout share it."""
    about = f"Commit message for {os.path.basename(plan.folder)}"
    return FieldDraft.open(machine, field, plan.folder, about=about, suggestion=suggestion)


class MergeForm(Vertical):
    """The merge dialog's option fields. Each edit updates the `MergeDialogModel`, and calls `changed` or `replan`."""

    def __init__(
        self, machine: MachineState, model: MergeDialogModel, changed: Callable[[], None], replan: Callable[[], None]
    ) -> None:
        super().__init__(id="merge-form")
        self._machine = machine
        self._drafts: list[tuple[str, FieldDraft]] = []
        self._model = model
        self._changed = changed
        self._replan = replan
        self._files = file_choice.FileChoice(machine, self._set_files)
        self._ignored = RadioGroup(
            _IGNORED, "keep", self._set_ignored_files_choice, self._focus_next_field, id="merge-ignored"
        )
        self._method = RadioGroup(
            self._list_available_merge_methods(), MERGE, self._set_method, self._focus_next_field, id="merge-how"
        )
        self._leftovers = RadioGroup(
            _LEFTOVERS, "leave", self._set_uncommitted_work_choice, self._focus_next_field, id="merge-work"
        )
        self._clean_up = RadioGroup(
            _CLEAN_UP, "clean", self._set_worktree_clean_up_choice, self._focus_next_field, id="merge-then"
        )
        self._target = ActionButton("", "target", id="merge-target")
        self._message = TextField(placeholder="made from the commits' messages", id="merge-message", compact=True)
        self._commit_messages = VerticalScroll(id="merge-commit-messages", can_focus=False)
        self._commit_lines: dict[str, Horizontal] = {}
        self._lines = {
            field: _build_labelled_form_row(label, field)
            for label, field in (
                ("Method", self._method),
                ("Message", self._message),
                ("Target", self._target),
                ("Then", self._clean_up),
                ("Clean-up", self._ignored),
                ("Uncommitted", self._leftovers),
                ("Files", self._files),
            )
        }

    def compose(self) -> ComposeResult:
        yield from self._lines.values()
        yield self._commit_messages

    def show_applicable_fields(self, width: int) -> int:
        """Show only the fields that are relevant to the planned merges, and return their total height in lines."""
        model = self._model
        if model.is_summary:
            return 0
        is_queued = not model.opens_pull_requests
        methods = self._list_available_merge_methods()
        self._method.add_options(methods)
        self._method.set_selected(model.method)
        self._leftovers.set_selected("commit" if model.commits_leftovers else "leave")
        self._clean_up.set_selected("clean" if model.clean else "keep")
        target = show.sanitize(model.target_branches_text) or "choose …"
        if target != str(self._target.label):
            self._target.label = Content(target)
            self._target.refresh(layout=True)
        visible = {
            self._method: model.has_commits,
            self._message: model.has_commits and model.is_for_single_agent and model.method == SQUASH,
            self._target: any(preview.branches for preview in model.previews),
            self._clean_up: is_queued and model.has_commits and model.can_remove_a_worktree,
            self._leftovers: is_queued and bool(model.previews_with_uncommitted_work),
            self._ignored: is_queued and model.clean and model.has_ignored_files,
        }
        plan = model.previews[0].shown if model.is_for_single_agent else None
        files = model.previews[0].files if plan and is_queued and model.commits_leftovers else ()
        if plan:
            self._files.show_files(files, plan.folder)
            if self._message.draft is None:
                self._message.keep_as(self._open_draft("squash-message", plan, ""))
        visible[self._files] = bool(files)
        for field, line in self._lines.items():
            line.display = visible[field]
        method_cells = sum(len(option.label) + 5 for option in methods) - 3
        rows = sum(visible.values()) + self._show_commit_messages()
        if files:
            rows += min(len(files), file_choice.MAX_ROWS) - 1  # its first row is counted already
        if visible[self._method] and method_cells > width - LABEL_CELLS:
            rows += 1  # the methods wrap
        return rows

    def _open_draft(self, field: str, plan: UserConfirmedMergePlan, suggestion: str) -> FieldDraft:
        draft = open_commit_draft(self._machine, field, plan, suggestion)
        self._drafts.append((plan.agent, draft))
        return draft

    def list_drafts(self) -> list[tuple[str, FieldDraft]]:
        """Return the drafts of the message fields, each with its agent's id."""
        return self._drafts

    def _show_commit_messages(self) -> int:
        """Show a message field for each agent whose uncommitted work will be committed. Return the rows they take.

        A field that is no longer needed is only hidden, so it keeps its text.
        """
        model = self._model
        wanted = (
            model.previews_with_uncommitted_work if model.commits_leftovers and not model.opens_pull_requests else []
        )
        for preview in wanted:
            if preview.shown and preview.agent not in self._commit_lines:
                text = show.sanitize(model.commit_messages[preview.agent])
                draft = self._open_draft("commit-subject", preview.shown, text)
                model.commit_messages[preview.agent] = draft.text
                field = TextField(name=preview.agent, compact=True).keep_as(draft)
                hint = show.SanitizedTextWidget(Content(format_edit_hint()), classes="merge-hint")
                line = _build_labelled_form_row(
                    "Commit as" if model.is_for_single_agent else model.get_name(preview), field, hint
                )
                self._commit_messages.mount(self._commit_lines.setdefault(preview.agent, line))
        for agent, line in self._commit_lines.items():
            line.display = any(preview.agent == agent for preview in wanted)
        self._commit_messages.set_class(not model.is_for_single_agent, "several")
        self._commit_messages.display = bool(wanted)
        return min(len(wanted), _MAX_MESSAGE_ROWS)

    def _list_available_merge_methods(self) -> list[RadioOption]:
        return [RadioOption(method, VERBS[method].lower()) for method in self._model.available_methods]

    def select_next_method(self) -> None:
        self._set_method(dict(pairwise(self._model.available_methods)).get(self._model.method, MERGE))

    def _set_method(self, method: str) -> None:
        self._model.choose_method(method)
        if self._model.needs_request_plans == self._model.is_planned_for_request:
            self._changed()
        else:
            self._replan()

    def _set_uncommitted_work_choice(self, key: str) -> None:
        self._model.commits_leftovers = key == "commit"
        self._changed()

    def _set_worktree_clean_up_choice(self, key: str) -> None:
        self._model.clean = key == "clean"
        self._changed()

    def _set_ignored_files_choice(self, key: str) -> None:
        self._model.deletes_ignored = key == "delete"
        self._replan()

    def _set_files(self, names: tuple[str, ...]) -> None:
        self._model.files = names
        self._replan()

    @on(Input.Changed)
    def _store_typed_commit_message(self, event: Input.Changed) -> None:
        if event.input.name:
            self._model.commit_messages[event.input.name] = event.value
        else:
            self._model.message = event.value
        self._changed()

    @on(Input.Submitted)
    def _focus_next_field(self) -> None:
        self.screen.focus_next()
