"""The start form's fields for work that nobody watches: permission mode, start condition, tries and review."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from textual.containers import Vertical

from sot_tui.agents import catalog
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.engine.client import PlanTasks
from sot_tui.fleet.planned.conditions import parse_condition
from sot_tui.fleet.planned.task_list import ListedTask
from sot_tui.fleet.planned.values import parse_tries
from sot_tui.screens.dialogs.spawn_form import FormError
from sot_tui.screens.planned.plan_dialog import Unplanned, plan_from_form
from sot_tui.screens.planned.when_field import WhenField
from sot_tui.screens.widgets.field import TextField, build_form_row
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import ComposeResult

    from sot_tui.engine.client import CreateRow
    from sot_tui.screens.base_screen import Dialog
    from sot_tui.screens.dialogs.spawn_form import StartAgentForm

_OWN_MODE = RadioOption("", "yours")
_REVIEWS = (RadioOption("", "none"), RadioOption("yes", "after a pass"))


class PlanFields(Vertical):
    DEFAULT_CSS = "PlanFields { height: auto; }"

    def __init__(self, dialog: Dialog[str], form: StartAgentForm, changed: Callable[[], None]) -> None:
        super().__init__()
        self._dialog, self._form, self._changed = dialog, form, changed
        self._mode = RadioGroup((), "", self._choose_mode, self._leave_field, id="spawn-mode")
        self._when = WhenField(form.when, lambda: dialog.window_state.fleet, self._leave_field)
        self._tries = TextField(form.tries, "1; with more, it fixes a failed check", id="spawn-tries", compact=True)
        self._tries.intercepted_keys, self._tries.key_handler = frozenset({"tab", "enter"}), self._leave_field
        review = RadioGroup(_REVIEWS, "yes" * form.review, self._choose_review, self._leave_field, id="spawn-review")
        fields = {"mode": self._mode, "start": self._when, "tries": self._tries, "review": review}
        self._rows = {name: build_form_row(name, field) for name, field in fields.items()}

    def compose(self) -> ComposeResult:
        yield from self._rows.values()

    def show_applicable_fields(self, *, has_worktree: bool) -> None:
        form = self._form
        modes = [RadioOption(name, name) for name, _ in catalog.get_agent_definition(form.agent).start_modes]
        if self._mode.options != (_OWN_MODE, *modes):
            self._mode.set_options((_OWN_MODE, *modes))
            self._mode.set_selected(form.modes.get(form.agent, ""))
        self.display = form.is_chosen_program_an_agent
        self._rows["mode"].display = bool(modes)
        self._rows["tries"].display = self._rows["review"].display = has_worktree or bool(form.tries) or form.review

    def _leave_field(self, _key: str = "") -> bool:
        self.read_fields()
        self._dialog.focus_next()
        return True

    def _choose_mode(self, name: str) -> None:
        self._form.modes[self._form.agent] = name

    def _choose_review(self, choice: str) -> None:
        self._form.review = bool(choice)

    def read_fields(self) -> None:
        typed = (self._when.read_text(), self._tries.value)
        if typed != (self._form.when, self._form.tries):
            self._form.when, self._form.tries = typed
            self._changed()

    on_input_changed = read_fields

    async def plan(self, start: CreateRow) -> str | Unplanned | FormError:
        """Plan the task unless it is an ordinary start, and return the id to select. Call it in a worker."""
        form, field = self._form, "when"
        if not form.is_chosen_program_an_agent:
            return Unplanned.STARTS_NOW
        try:
            when = parse_condition(form.when, self._dialog.window_state.local_machine_time())
            field = "tries"
            request = PlanTasks(
                *(start.root, (ListedTask(start.task),), when, os.urandom(12).hex()),
                agent=start.agent,
                account=start.account,
                arguments=start.arguments,
                mode=start.mode,
                tries=parse_tries(form.tries),
                review=form.review,
                base=start.base,
                in_place=not start.worktree,
                worktree=start.worktree if form.branch.strip() else "",
                name=form.name.strip(),
                size=start.size,
            )
            field = ""
            return await plan_from_form(self._dialog, request)
        except (UsageError, RefusedError) as error:
            return FormError(field, f"Not planned: {error.message}")
