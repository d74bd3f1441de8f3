"""Asks what a project's worktrees need: the files to copy, and the set-up, check and teardown commands.

Accepting approves the commands, so it is possible only while every one of them is wholly on the screen.
"""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING, Any

from textual import on, work
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.widgets import Button

from sot_tui.engine.client import AnswerProjectQuestion, ReadProjectQuestion
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.text_box.sanitized import SanitizedTextArea
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyHintLine
from sot_tui.work.working_copy.values import ProjectQuestion, ProjectRecipe

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.events import Key

    from sot_tui.screens.base_screen import BaseScreen
    from sot_tui.screens.window_state import WindowState

_FIELDS = {
    "copy": ("Copy", "Ignored files, such as .env"),
    "setup": ("Set-up", "Installs the dependencies"),
    "check": ("Check", "Runs the tests"),
    "teardown": ("Teardown", "Optional; runs before removal"),
}
_EXPLANATION = "Each worktree gets these files and runs the set-up. Work is merged only if the check passes."
_TRIAL_POLL_SECS = 2.0
_ROOMY_HEIGHT = 30
_FIXED_ROWS, _BLANK_ROWS = 6, 4
"""The window's top line, the border, the title, the buttons and the hints; and the margins, unless it is tight."""
_WHEN = (
    RadioOption("merge", "before a merge"),
    RadioOption("turn", "also after each turn"),
    RadioOption("untested", "and then look for untested changes"),
)


class _WrappingField(SanitizedTextArea):
    """A field that grows to show all of its text. The keys that leave a one-line field leave it too."""

    def on_key(self, event: Key) -> None:
        if event.key in {"enter", "down", "up"}:
            event.stop()
            event.prevent_default()
            (self.screen.focus_previous if event.key == "up" else self.screen.focus_next)()


class ProjectDialog(YesNoDialog[bool]):
    """Returns True once the user has accepted or declined, and False if they went back without answering."""

    WHERE = KeyContext.PROJECT
    AUTO_FOCUS = "#project-back"
    OFFERS = True

    def __init__(self, window_state: WindowState, question: ProjectQuestion) -> None:
        super().__init__(window_state)
        self._question = question
        self._fields = [
            _WrappingField(
                show.sanitize_for_editing(value),
                id=f"project-{name}",
                placeholder=_FIELDS[name][1],
                compact=True,
                highlight_cursor_line=False,
            )
            for name, value in question.proposed._asdict().items()
        ]
        when = "untested" if question.finds_untested else "turn" if question.checks_turns else "merge"
        options = _WHEN[:2] if question.finds_untested is None else _WHEN
        self._when = RadioGroup(options, when, lambda _: None, self._leave_choice)

    def _leave_choice(self) -> None:
        self.focus_next()

    def compose(self) -> ComposeResult:
        title = self.window_state.prefix_title_with_machine(
            f"Set up {os.path.basename(self._question.folder)} like this?"
        )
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
            if notes := self._question.notes:
                with VerticalScroll(id="project-notes"):
                    yield from (
                        show.SanitizedTextWidget(show.make_sanitized_content(note, "$second")) for note in notes
                    )
            with Horizontal(id="project-buttons"):
                yield ConfirmationButton("Cancel", "back", id="project-back")
                yield ConfirmationButton("Accept", "confirm", id="project-confirm", variant="primary")
                yield ConfirmationButton("Decline", "confirm_alternative", id="project-confirm_alternative")
            yield KeyHintLine(KeyContext.PROJECT)

    def on_mount(self) -> None:
        for field in self._fields:
            field.move_cursor(field.document.end)
        self.call_after_refresh(self.refresh_on_clock_tick)

    def refresh_on_clock_tick(self) -> None:
        """Give the notes the rows that the commands and the buttons leave."""
        height = self.app.size.height
        self.set_class(is_tight := height < _ROOMY_HEIGHT, "-tight")
        above = sum(part.size.height for part in self.query("#project-note, #project-fields"))
        for notes in self.query("#project-notes"):
            notes.styles.max_height = max(1, height - above - _FIXED_ROWS - (0 if is_tight else _BLANK_ROWS))

    def action_up(self) -> None:
        self.set_focus(self._when if self._when.is_attached and self.focused is not self._when else self._fields[-1])

    def action_down(self) -> None:
        if self.focused is self._when:
            self._leave_choice()
        else:
            self.set_focus(self._fields[0])

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.action_act(str(event.button.id).removeprefix("project-"))

    def action_back(self) -> None:
        self.dismiss(result=False)

    def action_confirm_alternative(self) -> None:
        self._send_answer(None)

    def action_confirm(self) -> None:
        if self.get_cached_child("project-fields", VerticalScroll).max_scroll_y:
            self._show_error("This is too long to show whole. Enlarge the window, or move it into a script")
        else:
            self._send_answer(ProjectRecipe(*(field.text for field in self._fields)))

    @work(group=OPENING, exit_on_error=False)
    async def _send_answer(self, answer: ProjectRecipe | None) -> None:
        when = self._when.selected_key
        choices = (when != "merge", when == "untested") if self._when.is_attached else ()
        command = AnswerProjectQuestion(self._question.folder, answer, *choices)
        outcome = await self.window_state.client.run_command(command)
        if not outcome.good:
            self._show_error(outcome.sentence)
        elif self.is_active:
            self.dismiss(result=True)
            self.window_state.show_command_result(outcome)
            if answer and answer.check.strip() and answer != self._question.current:
                self.app.run_worker(_report_trial(self.window_state, self._question.folder), exit_on_error=False)

    def _show_error(self, text: str) -> None:
        self.set_widget_text("project-note", show.make_sanitized_content(text, "b $error"))


async def _report_trial(machine: WindowState, folder: str) -> None:
    """Show how the new check does on the base, once that is known."""
    read = ReadProjectQuestion(folder, only_if_due=True)
    while (result := await machine.client.run_command(read)).is_on_trial:  # noqa: ASYNC110  (it is in the engine)
        await asyncio.sleep(_TRIAL_POLL_SECS)
    if result.trial:
        machine.show_command_result(result.trial)


async def ask_if_due(
    screen: BaseScreen[Any], machine: WindowState, folder: str, *, for_new_worktree: bool, needs_check: bool = False
) -> bool | None:
    """Ask a project's question if it is open, and return whether it was answered; else None. Call it in a worker."""
    question = (await machine.client.run_command(ReadProjectQuestion(folder, only_if_due=True))).question
    if question is None or not screen.is_open:  # an older engine, or an error that the next step reports
        return None
    # A merge's plan shows the set-up, so there it needs no approval beforehand.
    is_approved = (question.is_setup_approved or not for_new_worktree) and (
        question.is_check_approved or not needs_check
    )
    if question.is_new or not (question.is_teardown_approved and is_approved):
        return await screen.push_screen_and_await_result(ProjectDialog(machine, question))
    return None


async def open_project_dialog(screen: BaseScreen[Any], machine: WindowState, folder: str) -> bool:
    """Ask a project's question again, and return whether it was answered. Call it in a worker."""
    result = await machine.client.run_command(ReadProjectQuestion(folder or ("~" if machine.machine else os.getcwd())))
    if result.question is None:
        machine.show_error(result.fault)
        return False
    notes = (result.trial.sentence, *result.question.notes) if result.trial else result.question.notes
    return await screen.push_screen_and_await_result(ProjectDialog(machine, result.question._replace(notes=notes)))
