"""The "Start an agent" dialog: a task, and one line that says who works on it, where, when and in which mode.

The task becomes the agent's first prompt. An error is shown in the form, and the field that caused it gets focus. The
form's values are kept as a draft until it starts. Until the user chooses a location, it follows the folder.
"""

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import Click, Key
from textual.widgets import Button, Input, TextArea
lazy from textual.app import ComposeResult

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.base.text import sanitize_lines
from sot_tui.engine.client import CreateRow, PromptTarget
from sot_tui.fleet.planned.values import PROMPT_CHARS
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.internals.widgets import paste_text
from sot_tui.screens.start_form.draft import StartFormDraft
from sot_tui.screens.start_form.fields import StartFormFields
from sot_tui.screens.start_form.form import WORKTREE, FormError
from sot_tui.screens.start_form.starter import AgentStarter
from sot_tui.screens.start_form.suggestions import LIST_OF_FIELD, get_known_env_vars_of_machine
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.prompt_field import PromptField
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.window_state import MachineState

_LIST_CHARS = 5 * PROMPT_CHARS
_TASK_BOX_ACTIONS = frozenset({"new_line", "open_editor", "paste_image"})
_ROOMY_LINES = 36
"""In a lower window, the fields below the task scroll."""


class _TaskField(PromptField):
    async def paste(self, text: str) -> None:
        """Take a paste whole or not at all. A list may be longer than any one of its tasks."""
        if len(text) > _LIST_CHARS:
            self.post_message(self.Attached(f"Not pasted: it has over {_LIST_CHARS:,} characters. Split the list"))
            return
        clean = sanitize_lines(text if "\n" in text else text.replace("\r", "\n"), _LIST_CHARS)
        if len(clean) > PROMPT_CHARS:
            await paste_text(self, clean)
        else:
            await super().paste(text)


class StartAgentDialog(Dialog[str]):
    """The form for starting an agent. Returns the id of the new agent or planned task, or "" if cancelled.

    `machine_state` is the state of the machine that is currently chosen in the form.
    """

    KEY_CONTEXT = KeyContext.NEW_AGENT
    AUTO_FOCUS = ""
    HIDES_UNAVAILABLE_KEYS = True

    def __init__(self, machine_state: MachineState, folder: str, size: tuple[int, int]) -> None:
        self._draft = StartFormDraft(machine_state.dashboard)
        form = self._draft.form
        self._form = form
        # A draft for another machine reopens on that machine, if it is still connected.
        has_other_machine = form.is_draft and form.machine != machine_state.name
        if has_other_machine and form.machine in machine_state.dashboard.machines:
            machine_state = machine_state.dashboard.machines[form.machine]
            folder = ""
        super().__init__(machine_state)
        is_lost = has_other_machine and form.machine != machine_state.name
        self._error = f"This draft was for {form.machine}, which is no longer connected" if is_lost else ""
        self._form.select_machine(machine_state.name, folder)
        self._form.prefill_folder(folder)
        if has_other_machine:
            self._form.is_folder_from_draft = True
        self._terminal_size = size
        self._fields = StartFormFields(self, self._form, self._redraw)
        self._suggestions = self._fields.suggestions
        self._task_box = _TaskField(self.KEY_CONTEXT, self._list_destinations, self._form.task, id="spawn-task")

    def compose(self) -> ComposeResult:
        with Vertical(id="spawn"):
            yield show.SanitizedTextWidget(self._form.format_title(""), id="spawn-title")
            yield self._task_box
            yield show.SanitizedTextWidget(id="spawn-summary")
            yield self._fields.compose()
            yield show.SanitizedTextWidget(id="spawn-result")
            with Horizontal(id="spawn-buttons"):
                yield Button(Content("Start"), id="spawn-start", variant="primary", compact=True)
                yield Button(Content("Close"), id="spawn-close", compact=True)
            yield KeyHintLine(KeyContext.NEW_AGENT)

    def on_mount(self) -> None:
        task = self._task_box
        task.border_title = Content("Task")
        task.placeholder = "A task, a list of tasks, or a file such as TODO.md"
        task.move_cursor(task.document.end)
        self.set_focus(task)
        self._fields.attach()

    def on_unmount(self) -> None:
        self._draft.close()

    # -- fields --------------------------------------------------------------------------------------------------------

    @on(Key)
    def _open_fields_at_folder(self, event: Key) -> None:
        if event.key == "shift+tab" and self.focused is self._task_box:
            event.stop()
            self._fields.visit_folder()

    @on(Click, "#spawn-summary")
    def _open_fields(self) -> None:
        self._fields.focus("agent")

    def get_key_hint_label(self, action: UserAction) -> str:
        if action.name != "complete":
            return action.label
        if not self.has_class("-open"):
            return "agent and place"
        return action.label if self._fields.get_field_name(self.focused) in LIST_OF_FIELD else "next"

    def should_show_key_hint(self, name: str) -> bool:
        return name not in _TASK_BOX_ACTIONS or self.focused is self._task_box

    def action_suggestion_up(self) -> None:
        self._suggestions.active_autocomplete.select_previous()

    def action_suggestion_down(self) -> None:
        self._suggestions.active_autocomplete.select_next()

    def action_complete(self) -> None:
        if self.focused is self._task_box:
            self._fields.focus_next()
        else:
            self._suggestions.accept_suggestion_or_focus_next_field()

    @on(LineList.Clicked)
    def _accept_clicked_suggestion(self, event: LineList.Clicked) -> None:
        self._suggestions.accept_clicked(event.control.id or "")

    @on(Input.Changed)
    def _store_text(self, event: Input.Changed) -> None:
        self._fields.store_text(self._fields.get_field_name(event.input), event.value)

    def on_descendant_focus(self) -> None:
        self._fields.note_focus(self.focused)
        self.update_key_hint_line()
        self._redraw()

    def on_resize(self) -> None:
        self.set_class(self.app.size.height < _ROOMY_LINES, "-tight")
        self._redraw()

    # -- the task ------------------------------------------------------------------------------------------------------

    @on(TextArea.Changed, "#spawn-task")
    def _store_task(self, event: TextArea.Changed) -> None:
        self._form.task = event.text_area.text
        self._fields.show_applicable()

    def _list_destinations(self) -> list[Destination]:
        return [Destination(self.machine_state.client, PromptTarget("", self._form.agent, self._form.folder.strip()))]

    @on(PromptField.Attached)
    def _show_attachment_error(self, event: PromptField.Attached) -> None:
        self._redraw(event.error)

    def action_new_line(self) -> None:
        self._task_box.start_own_action("new_line")

    def action_paste_image(self) -> None:
        self._task_box.start_own_action("paste_image")

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        self._redraw(await self._task_box.edit_in_editor(self.machine_state))

    # -- drawing -------------------------------------------------------------------------------------------------------

    def _redraw(self, error: str | None = None) -> None:
        """Update the draft, and all that is shown besides the fields. `error`, if given, replaces the error."""
        if error is not None:
            self._error = error
        if not self.is_attached:
            return
        self._draft.record()
        self._suggestions.refresh_suggestion_lists()
        self.set_widget_text("spawn-title", self._form.format_title(self._suggestions.project))
        self.set_widget_line("spawn-summary", self._fields.summarize())
        self._fields.show_folded_values()
        self._show_progress_or_problem()

    @on(PromptField.WarningChanged)
    def _show_progress_or_problem(self) -> None:
        folders = self._suggestions.folders
        warning = self._task_box.warning
        note = folders.error if self._fields.texts["folder"].has_focus else ""
        starts_in_parent_repo = self._form.get_main_repo_for_new_worktree(folders.project)
        outage = self.machine_state.outage
        if outage:
            note = outage.format_headline_and_reason(self.dashboard.now())
        elif not starts_in_parent_repo:
            note = self._suggestions.describe_use_of_folder() or note
        # Only the first of these that has a text is shown.
        notes = (
            ("Starting …" if self._fields.is_starting else "", "$faint"),
            (self._error, "b $error"),
            (warning, "b $warning"),
            (self._suggestions.warn_of_existing_branch(), "$warning"),
            (self._suggestions.shell_warning, "$warning"),
        )
        text, style = next(((text, style) for text, style in notes if text), (note, "$second"))
        result = self.get_cached_child("spawn-result", show.SanitizedTextWidget)
        result.display = bool(text)
        result.set_content(show.make_sanitized_content(text, style))

    def _show_field_error(self, error: FormError) -> None:
        self._redraw(error.message)
        if error.field:
            self._fields.focus(error.field)

    # -- starting ------------------------------------------------------------------------------------------------------

    @on(Button.Pressed, "#spawn-start")
    async def _handle_start_button(self) -> None:
        await self.action_act("start")

    @on(Button.Pressed, "#spawn-close")
    def action_back(self) -> None:
        """Close the dialog. The form's values are kept for next time."""
        self.dismiss("")

    def action_start(self) -> None:
        if self._fields.is_starting:
            return
        self._fields.read_condition()
        self._suggestions.accept_highlighted_project()
        if not self._suggestions.is_folder_list_up_to_date and self._form.folder.strip():
            self._load_project_defaults_and_start_agent()
        else:
            self._validate_and_start()

    @work(group=OPENING, exit_on_error=False)
    async def _load_project_defaults_and_start_agent(self) -> None:
        """Fetch the typed folder's defaults, and then start unless the folder or the machine has changed."""
        typed = self._form.folder
        machine = self.machine_state
        await self._suggestions.load_folders(typed)
        is_unchanged = machine is self.machine_state and self._suggestions.listed_path == typed
        if self.is_open and is_unchanged and not self._fields.is_starting:
            self._validate_and_start()

    def _validate_and_start(self) -> None:
        folders = self._suggestions.folders
        texts = self._fields.texts
        where = self._form.shown_location
        request = self._form.build_request(folders, get_known_env_vars_of_machine(self.machine_state))
        if isinstance(request, CreateRow) and where == WORKTREE and self._suggestions.project and not folders.in_git:
            request = FormError("where", "A worktree needs a git repository, and this folder is not in one")
        if isinstance(request, FormError):
            self._show_field_error(request)
            return
        if where == WORKTREE:
            branch = "-".join(self._form.branch.split()).removeprefix(WORKTREE_BRANCH_PREFIX)
            request = request.replace(worktree=branch or texts["branch"].placeholder, base=texts["base"].value.strip())
        else:
            request = request.replace(shares_folder=self._suggestions.shares_folder)
        self._fields.is_starting = True
        self._redraw("")
        # The app owns the worker, so that the new agent still gets its name if this dialog is closed.
        self.app.run_worker(
            self._start_agent(request.replace(size=self._terminal_size)), group=OPENING, exit_on_error=False
        )

    async def _start_agent(self, request: CreateRow) -> None:
        """Upload the attachments, start or plan the task, and show the outcome.

        The outcome is the new entry's id, a `FormError`, or None if nothing was started and the form stays as it is. If
        the dialog has been closed meanwhile, an error goes to the status line.
        """
        starter = AgentStarter(self, self._form, self._suggestions)
        try:
            outcome = await starter.start_or_plan(request) if await self._task_box.upload() else None
        finally:
            self._fields.is_starting = False
        if outcome is None:
            self.call_later(self._redraw)
        elif isinstance(outcome, FormError) and self.is_open:
            self._fields.texts["folder"].value = self._form.folder
            self._fields.show_applicable()
            self._show_field_error(outcome)
        elif isinstance(outcome, FormError):
            self.machine_state.show_error(outcome.message)
        elif self.is_open:
            self.dismiss(outcome)
