"""Decides which of the review's actions are possible now, which of them get a key hint, and how hints are labelled."""

from collections.abc import Callable

from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.list import accepted
from sot_tui.screens.prompts.recipients import explain_why_cannot_write_to
from sot_tui.screens.reviews.review_pass import ReviewPass, Verdict
from sot_tui.screens.reviews.status_text import label_merge_key
lazy from sot_tui.screens.reviews.open_task import OpenTask, ReviewSurface

_NEEDS_DIFF = frozenset({"comment", "range", "fold", "mark", "open_editor", "search", "next_change", "previous_change"})
_NEEDS_FOLDER = frozenset({"next_view", "reload", "review", "shell"})
_AT_END = frozenset({"next_waiting", "merge", "undo", "back", "clear_lock"})
"""The actions that remain on the summary at the end of the round."""
_UNHINTED_FOR_TASKS = frozenset({"next_view", "mark", "review", "search", "to_files", "open_editor", "range", "reload"})
"""Below a task's page, the key line leaves these to the help, so that the decisions stand out."""


class ReviewAvailability:
    """Checks whether an action applies to the open task, or to the round's summary. It has no side effects.

    Every `explain_why_…` method returns a sentence for the status line if the action is refused, and otherwise "".
    """

    def __init__(self, surface: ReviewSurface, review_pass: ReviewPass, get_task: Callable[[], OpenTask]) -> None:
        self._machine = surface.screen.machine_state
        self._diff = surface.diff
        self._search = surface.search
        self._pass = review_pass
        self._get_task = get_task

    @property
    def _task(self) -> OpenTask:
        return self._get_task()

    def explain_why_action_unavailable(self, name: str) -> str:
        return (
            self._explain_why_round_action_unavailable(name)
            or self._task.decisions.explain_why_unavailable(name)
            or self._explain_why_diff_action_unavailable(name)
            or self._explain_why_task_action_unavailable(name)
            or self._explain_why_comment_action_unavailable(name)
        )

    def _explain_why_round_action_unavailable(self, name: str) -> str:
        """On the round's summary, refuse the actions that need an open task. Return "" for all others."""
        if not self._task.is_closed:
            return ""
        if name == "merge" and not (
            accepted.list_accepted(self._machine.dashboard) or self._pass.find_task_to_take_out()
        ):
            return "No accepted task has anything to merge"
        if name == "next_waiting" and not (self._pass.find_next("") or self._pass.list_decided(Verdict.SKIPPED)):
            return "No task waits for you"
        if name in _AT_END:
            return ""
        if self._pass.find_next(""):
            return f"No task is open. Press {key_label_for('next_waiting', KeyContext.CHANGES)} to read the next"
        return "That was the last task"

    def _explain_why_diff_action_unavailable(self, name: str) -> str:
        if name in _NEEDS_FOLDER and not self._task.folder:
            return f"{self._task.name} has not started"
        if name in _NEEDS_DIFF | {"switch_view"} and not self._diff.files:
            return "There are no changes here"
        if name == "open_editor" and self._machine.name:
            return (
                f"That file is on {self._machine.name}. To edit it there, press "
                f"{key_label_for('shell', KeyContext.CHANGES)} for a shell"
            )
        if name == "untested" and not self._diff.untested:
            return "No change is known to be untested"
        return ""

    def _explain_why_task_action_unavailable(self, name: str) -> str:
        task = self._task
        line = task.line
        if name == "switch_view" and not task.has_page:
            return f"{task.name} has no result to show"
        if name in {"merge", "review", "shell"} and line is None and not task.is_closed:
            return f"{task.name} is no longer in the list"
        return ""

    def _explain_why_comment_action_unavailable(self, name: str) -> str:
        task = self._task
        if name == "delete" and not task.commenting.find_selected_comment():
            return "Select a comment first"
        if name in {"send", "copy"} and not task.comments.comments_ready_to_send:
            return f"No comment is ready. Press {key_label_for('comment', KeyContext.CHANGES)} to write or finish one"
        if name != "send":
            return ""
        line = task.line
        if line is None:
            return f"{task.name} is no longer in the list"
        if reason := explain_why_cannot_write_to(line):
            return f"{reason}. Press {key_label_for('copy', KeyContext.CHANGES)} to copy the comments"
        return "Your comments are being sent" if task.comments.is_sending else ""

    def should_show_key_hint(self, name: str) -> bool:
        task = self._task
        if task.has_page and name in _UNHINTED_FOR_TASKS:
            return False
        match name:
            case "next_waiting" if not (task.has_page or task.is_closed or self._pass.find_next(task.key)):
                return False
            case "feedback" if not task.decisions.has_feedback():
                return False
            case "target" if not task.decisions.may_need_other_work():
                return False
            case "fold" if self._diff.selected_code_rows() or self._diff.screen_row_at_cursor is None:
                return False
            case "undo" if not task.is_closed:
                return False
        return True

    def list_most_useful_actions(self) -> tuple[str, ...]:
        return self._task.decisions.list_most_useful_actions() if self._task.has_page else ("comment", "send", "merge")

    def get_key_hint_label(self, action: UserAction) -> str:
        task = self._task
        if action.where is not KeyContext.CHANGES:
            return action.label
        if action.name == "fold" and task.findings.at_cursor:
            return "keep"
        if action.name == "merge":
            return self._label_merge_key()
        if action.name == "next_waiting" and task.is_closed:
            return "read on" if self._pass.find_next("") else "read the skipped"
        if action.name == "next_change" and self._search.display:
            return "next match"
        return task.decisions.find_label(action.name) or action.label

    def _label_merge_key(self) -> str:
        dashboard = self._machine.dashboard
        line = self._task.line
        return label_merge_key(dashboard, accepted.list_tasks_for_merge_key(dashboard, line), line)
