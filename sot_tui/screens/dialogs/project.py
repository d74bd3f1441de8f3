"""Asks what a project's worktrees need: the files to copy, and the set-up, check and teardown commands.

Accepting approves the commands, so it is possible only while every one of them is wholly on the screen, and
once the scripts that they run have been shown.
"""

import asyncio
import os
from typing import Any

from msgspec.structs import asdict
from textual import on, work
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Button, OptionList, TextArea
lazy from textual.app import ComposeResult
lazy from textual.events import Key

from sot_tui.engine.client import AnswerProjectQuestion, ReadProjectQuestion
from sot_tui.git.working_copy.values import OptionalStep, ProjectQuestion, ProjectRecipe
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING, BaseScreen
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.text_box.field_draft import FieldDraft, note_restored
from sot_tui.screens.text_box.sanitized import SanitizedTextArea
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyHintLine
from sot_tui.screens.widgets.tick_list import TickList
lazy from sot_tui.screens.window_state import MachineState

_FIELDS = {
    "copy": ("Copy", "None. Name ignored files, such as .env"),
    "setup": ("Set-up", "None. A command that installs packages"),
    "check": ("Check", "None. A command that runs the tests"),
    "teardown": ("Teardown", "None. A command to run before removal"),
}
_EXPLANATION = "Each worktree gets these files and runs the set-up. Work is merged only if the check passes."
_TRIAL_POLL_SECS = 2.0
_ROOMY_HEIGHT = 30
_FIXED_ROWS = 6
"""The rows of the top bar, the border, the title, the buttons and the key hints."""
_BLANK_ROWS = 4
"""The margins between the parts, which a low window leaves out."""
_WHEN = (
    RadioOption("merge", "for planned tasks and merges"),
    RadioOption("turn", "also after each turn"),
    RadioOption("untested", "and then look for untested changes"),
)


class _WrappingField(SanitizedTextArea):
    """A field that grows to show all of its text. Its keys act as in a one-line field, wherever the text wraps."""

    def get_cursor_line_start_location(self, smart_home: bool = False) -> tuple[int, int]:  # noqa: ARG002
        return self.cursor_location[0], 0

    def get_cursor_line_end_location(self) -> tuple[int, int]:
        row = self.cursor_location[0]
        return row, len(self.document[row])

    def on_key(self, event: Key) -> None:
        if event.key in {"enter", "down", "up"}:
            event.stop()
            event.prevent_default()
            if event.key == "up":
                self.screen.focus_previous()
            else:
                self.screen.focus_next()


def _format_step(step: OptionalStep, *, is_ticked: bool) -> Content:
    box = "[x]" if is_ticked else "[ ]"
    source = show.make_sanitized_content(f"  {step.source}", "$faint")
    return show.make_sanitized_content(f"{box} {step.command}") + source


class ProjectDialog(YesNoDialog[bool]):
    """A form with a project's proposed commands, which the user can edit and then accept or decline.

    The dialog's result is True once the user has accepted or declined, and False if they went back without answering.
    """

    KEY_CONTEXT = KeyContext.PROJECT
    AUTO_FOCUS = "#project-back"
    HIDES_UNAVAILABLE_KEYS = True

    def __init__(self, machine_state: MachineState, question: ProjectQuestion, *, tries_base: bool = True) -> None:
        super().__init__(machine_state)
        self._question = question
        self._tries_base = tries_base
        placeholders = {name: placeholder for name, (_, placeholder) in _FIELDS.items()}
        self._drafts = {name: self._open_draft(name, value) for name, value in asdict(question.proposed).items()}
        self._fields = [
            _WrappingField(
                draft.text,
                id=f"project-{name}",
                placeholder=placeholders[name],
                compact=True,
                highlight_cursor_line=False,
            )
            for name, draft in self._drafts.items()
        ]
        if question.finds_untested:
            when = "untested"
        elif question.checks_turns:
            when = "turn"
        else:
            when = "merge"
        options = _WHEN[:2] if question.finds_untested is None else _WHEN
        self._when = RadioGroup(options, when, lambda _: None, self._leave_choice)

    def _open_draft(self, name: str, proposed: str) -> FieldDraft:
        folder = self._question.folder
        label, _ = _FIELDS[name]
        about = f"{label} for {os.path.basename(folder)}"
        suggestion = show.sanitize_for_editing(proposed)
        return FieldDraft.open(self.machine_state, name, folder, about=about, suggestion=suggestion)

    def _get_field(self, step: OptionalStep) -> _WrappingField:
        return self._fields[ProjectRecipe.__struct_fields__.index("setup" if step.setting == "setup" else "check")]

    def _leave_choice(self) -> None:
        self.focus_next()

    def compose(self) -> ComposeResult:
        title = self.machine_state.prefix_title_with_machine(
            f"Set up {os.path.basename(self._question.folder)} like this?"
        )
        title = note_restored(title, *self._drafts.values())
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content(title, "b"))
            yield show.SanitizedTextWidget(show.make_sanitized_content(_EXPLANATION, "$second"), id="project-note")
            with VerticalScroll(id="project-fields", can_focus=False):
                for (label, _), field in zip(_FIELDS.values(), self._fields, strict=True):
                    yield Horizontal(
                        show.SanitizedTextWidget(show.make_sanitized_content(label), classes="project-label"), field
                    )
                if self._question.checks_turns is not None:
                    heading = show.SanitizedTextWidget(
                        show.make_sanitized_content("Run check"), classes="project-label"
                    )
                    yield Horizontal(heading, self._when)
            if self._question.offers:
                with Horizontal(id="project-offers"):
                    yield show.SanitizedTextWidget(show.make_sanitized_content("Also run"), classes="project-label")
                    labels = (_format_step(step, is_ticked=False) for step in self._question.offers)
                    yield TickList(*labels, compact=True)
            if self._question.notes or self._question.offers:
                with VerticalScroll(id="project-notes"):
                    yield show.SanitizedTextWidget(id="project-scripts", classes="-script")
                    for note in self._question.notes:
                        classes = "-script" if note in self._question.scripts else ""
                        yield show.SanitizedTextWidget(show.make_sanitized_content(note, "$second"), classes=classes)
            with Horizontal(id="project-buttons"):
                yield ConfirmationButton("Cancel", "back", id="project-back")
                yield ConfirmationButton("Accept", "confirm", id="project-confirm", variant="primary")
                yield ConfirmationButton("Do without these", "confirm_alternative", id="project-confirm_alternative")
            yield KeyHintLine(KeyContext.PROJECT)

    @on(OptionList.OptionSelected)
    def _toggle_step(self, event: OptionList.OptionSelected) -> None:
        step = self._question.offers[event.option_index]
        field = self._get_field(step)
        field.text = show.sanitize_for_editing(step.toggle_in(field.text))
        field.move_cursor(field.document.end)
        self.query_one("#project-notes").scroll_home(animate=False)  # its scripts are shown first

    @on(TextArea.Changed)
    def _show_added_steps(self) -> None:
        """Tick the offers that the fields contain, and show what those run."""
        scripts = []
        for ticks in self.query(TickList):
            for index, step in enumerate(self._question.offers):
                is_ticked = step.is_in(self._get_field(step).text)
                ticks.replace_option_prompt_at_index(index, _format_step(step, is_ticked=is_ticked))
                if is_ticked:
                    scripts += [script for script in step.scripts if script not in self._question.notes]
        for widget in self.query("#project-scripts").results(show.SanitizedTextWidget):
            widget.display = bool(scripts)
            widget.set_content(Content("\n").join(map(show.make_sanitized_content, dict.fromkeys(scripts))))
        self.call_after_refresh(self.refresh_on_clock_tick)

    def on_mount(self) -> None:
        self._show_added_steps()
        for field, draft in zip(self._fields, self._drafts.values(), strict=True):
            field.keep_as(draft)
            field.move_cursor(field.document.end)

    def refresh_on_clock_tick(self) -> None:
        """Give the notes the rows that the commands and the buttons leave."""
        height = self.app.size.height
        is_tight = height < _ROOMY_HEIGHT
        self.set_class(is_tight, "-tight")
        above = sum(part.size.height for part in self.query("#project-note, #project-fields, #project-offers"))
        for notes in self.query("#project-notes"):
            notes.styles.max_height = max(1, height - above - _FIXED_ROWS - (0 if is_tight else _BLANK_ROWS))

    def action_up(self) -> None:
        stops = [self._fields[-1], *self.query(RadioGroup), *self.query(TickList)]
        self.set_focus(self._fields[-1] if self.focused is self._when else stops[-1])

    def action_down(self) -> None:
        if self.focused is self._when:
            self._leave_choice()
        else:
            self.set_focus(self._fields[0])

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def action_back(self) -> None:
        self.dismiss(result=False)

    def action_confirm_alternative(self) -> None:
        self._send_answer(None)

    def action_confirm(self) -> None:
        if self.get_cached_child("project-fields", VerticalScroll).max_scroll_y:
            self._show_error("This is too long to show whole. Enlarge the window, or move it into a script")
        elif self._scroll_to_unread_scripts():
            self._show_error("These scripts run too. Read on, and then accept again")
        else:
            self._send_answer(ProjectRecipe(*(field.text for field in self._fields)))

    def _scroll_to_unread_scripts(self) -> bool:
        """Turn the page if a script is still below the visible notes, and return whether one was."""
        for notes in self.query("#project-notes"):
            end = max(script.virtual_region.bottom for script in notes.query(".-script"))
            if end > notes.scroll_y + notes.size.height and notes.scroll_y < notes.max_scroll_y:
                notes.scroll_relative(y=notes.size.height, animate=False, immediate=True)
                return True
        return False

    @work(group=OPENING, exit_on_error=False)
    async def _send_answer(self, answer: ProjectRecipe | None) -> None:
        """Send the accepted commands to the engine, or None to decline them. A refusal keeps the dialog open."""
        when = self._when.selected_key
        choices = (when != "merge", when == "untested") if self._when.is_attached else ()
        command = AnswerProjectQuestion(self._question.folder, answer, *choices)
        command = command.replace(try_base=self._tries_base)
        outcome = await self.machine_state.client.run_command(command)
        if not outcome.succeeded:
            self._show_error(outcome.message)
            return
        for draft in self._drafts.values():
            draft.discard()
        if self.is_active:
            self.dismiss(result=True)
            self.machine_state.show_command_result(outcome)
            # The engine tries a new check on the base branch. The app owns the worker, because the result comes after
            # this dialog has closed.
            if self._tries_base and answer and answer.check.strip() and answer != self._question.current:
                self.app.run_worker(_report_trial(self.machine_state, self._question.folder), exit_on_error=False)

    def _show_error(self, text: str) -> None:
        self.set_widget_text("project-note", show.make_sanitized_content(text, "b $error"))


async def _report_trial(machine: MachineState, folder: str) -> None:
    """Show how the new check does on the base, once that is known."""
    read = ReadProjectQuestion(folder, only_if_due=True)
    while (result := await machine.client.run_command(read)).is_on_trial:  # noqa: ASYNC110  (it is in the engine)
        await asyncio.sleep(_TRIAL_POLL_SECS)
    if result.trial:
        machine.show_command_result(result.trial)


async def ask_if_due(
    screen: BaseScreen[Any],
    machine: MachineState,
    folder: str,
    *,
    for_new_worktree: bool,
    needs_check: bool = False,
    own: ProjectQuestion | None = None,
) -> bool | None:
    """Show the project dialog if the project is new or a command that is needed now is unapproved.

    Returns True if the user answered, False if they went back, and None if nothing had to be asked. Call it in a
    worker. For a server's copy, `own` is the question of the project here.
    """
    question = (await machine.client.run_command(ReadProjectQuestion(folder, only_if_due=True))).question
    if question is None or not screen.is_open:  # the next step reports any error
        return None
    # A merge's plan shows the set-up, so there it needs no approval beforehand.
    is_setup_open = for_new_worktree and not question.is_setup_approved
    is_check_open = needs_check and not question.is_check_approved
    if question.is_new or is_setup_open or is_check_open or not question.is_teardown_approved:
        dialog = ProjectDialog(machine, question.prefer(own), tries_base=not needs_check)  # only a plan needs it
        return await screen.push_screen_and_await_result(dialog)
    return None


async def open_project_dialog(
    screen: BaseScreen[Any], machine: MachineState, folder: str, own: ProjectQuestion | None = None
) -> bool:
    """Ask a project's question again, and return whether it was answered. Call it in a worker."""
    result = await machine.client.run_command(ReadProjectQuestion(folder or ("~" if machine.name else os.getcwd())))
    if result.question is None:
        machine.show_error(result.error)
        return False
    notes = (result.trial.message, *result.question.notes) if result.trial else result.question.notes
    question = result.question.replace(notes=notes).prefer(own)
    return await screen.push_screen_and_await_result(ProjectDialog(machine, question))
