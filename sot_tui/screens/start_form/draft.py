"""Keeps the start form as one draft, so that a task never comes back without its folder and its agent.

The draft's text is the task, an empty line, and `name = value` for each other field, with the value in JSON. That is
also what the user sees in the list of drafts.
"""

import json

from sot_tui.base import json_values
from sot_tui.screens.mail.drafts import FIELD_PREFIX, Draft
from sot_tui.screens.start_form.form import StartAgentForm
from sot_tui.screens.text_box.field_draft import FieldDraft
lazy from sot_tui.screens.window_state import DashboardState

_SLOT = f"{FIELD_PREFIX}start"
_STORED_FIELDS = (
    *("agent", "command", "machine", "folder", "where", "prefers_folder", "branch", "base"),
    *("account", "typed_arguments", "name", "modes", "when", "tries", "review"),
)


class StartFormDraft:
    """Connects the window's form to its draft while the dialog is open."""

    def __init__(self, dashboard: DashboardState) -> None:
        self._dashboard = dashboard
        self._draft = FieldDraft(dashboard.drafts, Draft(_SLOT, about="New agent"))
        form = dashboard.form or StartAgentForm()
        # The draft differs if it comes from another window, or if the user has deleted it.
        if self._draft.text != form.draft_text:
            form = parse_form(self._draft.text)
        self.form = form
        dashboard.form = form

    def record(self) -> None:
        if self._dashboard.form is self.form:  # otherwise it has been started
            self.form.draft_text = format_form(self.form)
            self._draft.record(self.form.draft_text)

    def close(self) -> None:
        self.record()
        self._draft.close(self._draft.text)


def reset_form(dashboard: DashboardState, agent: str) -> None:
    """Forget a form that has been started or planned. The next one defaults to the same agent, but not to a shell."""
    form = StartAgentForm(agent=agent)
    dashboard.form = form if form.is_chosen_program_an_agent else StartAgentForm()
    draft = dashboard.drafts.get(_SLOT)
    if draft:
        dashboard.drafts.discard(draft)


def format_form(form: StartAgentForm) -> str:
    """Return the text of a form's draft; empty if the user has typed nothing."""
    if not form.is_draft:
        return ""
    values = {name: getattr(form, name) for name in _STORED_FIELDS}
    lines = (f"{name} = {json.dumps(value)}" for name, value in values.items() if value)
    return "\n".join((form.task, "", *lines))


def parse_form(text: str) -> StartAgentForm:
    """Read a draft's text. If its fields are damaged, all of it becomes the task, so that nothing is lost."""
    task, _, fields = text.rpartition("\n\n")
    pairs = (line.partition(" = ") for line in fields.split("\n"))
    try:
        values = {name: json.loads(value) for name, _, value in pairs}
        known = {name: value for name, value in values.items() if name in _STORED_FIELDS}
        form: StartAgentForm = json_values.decode_value(StartAgentForm, known)
    except ValueError, json_values.JsonDecodingError:
        return StartAgentForm(task=text)
    form.task = task
    form.chose_agent = True
    return form
