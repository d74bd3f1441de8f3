"""Runs the project's set-up, check and teardown in the scratch worktree, and finds the cause of a failure."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.merge import prompts
from sot_tui.work.merge.context import (
    CommandExitAndOutput,
    MergeFailureReason,
    MergeStage,
    MergeStoppedError,
    run_cancellable_command,
)
from sot_tui.work.shell.commands import prepare_command
from sot_tui.work.working_copy import disposable, isolation, question, teardown
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from sot_tui.work.merge.context import MergeContext
    from sot_tui.work.merge.scratch import ScratchWorktree

_COMMAND_NOT_FOUND = 127
_SETUP, _CHECK = MergeFailureReason.SETUP, MergeFailureReason.CHECK


class ScratchCommands:
    """The project's commands for the scratch worktree's plan. A failure raises MergeStoppedError. Always `close` it.

    `base` is the name and the commit of what is tried without the agent's work after a failure, if anything.
    """

    def __init__(self, context: MergeContext, scratch: ScratchWorktree) -> None:
        self._context, self._scratch = context, scratch
        self._commands = {_SETUP: scratch.plan.settings.setup, _CHECK: scratch.plan.settings.check}
        self._needs_teardown = self._is_on_base = False

    def set_up(self, base: tuple[str, str] | None) -> None:
        if self._commands[_SETUP]:
            self._context.begin_stage(MergeStage.SETUP)
        if (outcome := self._run_setup()).code:
            raise self._explain_failure(_SETUP, outcome, base)

    def check(self, base: tuple[str, str] | None) -> None:
        self._context.begin_stage(MergeStage.CHECK)
        self._refuse_foreign_code()
        outcome = self._run(_CHECK)
        self._refuse_foreign_code()  # the check may have linked packages itself
        if outcome.code:
            raise self._explain_failure(_CHECK, outcome, base)

    def close(self) -> None:
        self._tear_down()
        self._scratch.delete_copied_files()

    def _tear_down(self) -> None:
        """Undo what the set-up started, so that it can run again. A failure is only reported."""
        plan, scratch, command = self._scratch.plan, self._scratch, self._scratch.plan.settings.teardown
        if self._needs_teardown and command and teardown.may_run(plan.checkout, command, plan.consent.teardown):
            self._needs_teardown = False
            if failure := teardown.run_teardown(scratch.path, command, scratch.command_environ):
                self._context.on_output(os.fsencode(f"\nThe {failure}\n"))

    def _run_setup(self) -> CommandExitAndOutput:
        settings, scratch = self._scratch.plan.settings, self._scratch
        self._tear_down()
        scratch.add_ignored_files_and_submodules()
        if not settings.setup:
            return CommandExitAndOutput(0, [])
        outcome = self._run(_SETUP)
        if outcome.code and settings.generated and not scratch.is_new:  # it may work only in a new worktree
            self._tear_down()
            scratch.delete_untracked_files(keep_generated=False)
            scratch.add_ignored_files_and_submodules()
            return self._run(_SETUP)
        return outcome

    def _run(self, step: MergeFailureReason) -> CommandExitAndOutput:
        scratch, command = self._scratch, self._commands[step]
        if cause := isolation.find_shared_install(scratch.working_copy, command, scratch.command_environ):
            raise MergeStoppedError(MergeFailureReason.PROJECT, f"The {step.value} was refused: {cause}")
        self._needs_teardown = True
        argv, environ = prepare_command(command, scratch.command_environ, scratch.path)
        # A server that the set-up starts is for the check, if a teardown will stop it.
        serves_check = step is _SETUP and bool(self._scratch.plan.settings.teardown)
        return run_cancellable_command(
            self._context, argv, scratch.path, environ, show_output=not self._is_on_base, stop_children=not serves_check
        )

    def _refuse_foreign_code(self) -> None:
        scratch = self._scratch
        if cause := isolation.find_foreign_code(scratch.working_copy, self._commands[_CHECK], scratch.command_environ):
            raise MergeStoppedError(MergeFailureReason.PROJECT, f"The check was refused: {cause}")

    def _explain_failure(
        self, step: MergeFailureReason, outcome: CommandExitAndOutput, base: tuple[str, str] | None
    ) -> MergeStoppedError:
        plan, message = self._scratch.plan, f"The {step.value} failed (exit {outcome.code})"
        missing, left_out = self._list_missing_ignored_paths(), plan.files_left_out
        ran_without = ""
        if count := len(left_out):
            ran_without = (
                f". It ran without {count:,} uncommitted file{'s' * (count > 1)}: {join_names_with_limit(left_out, 3)}"
            )
        if base and self._fails_on_base(step, base[1]):
            message += f", and also fails on {base[0]} alone{self._describe_what_is_missing(missing, outcome)}"
            step, prompt = MergeFailureReason.PROJECT, ""
        else:
            message += self._describe_what_is_missing(list(filter(question.is_local_settings_file, missing)), outcome)
            subject = f"The {step.value} `{self._commands[step]}`"
            prompt = prompts.build_failed_command_prompt(plan, subject, outcome.output)
        error = MergeStoppedError(step, message + ran_without, prompt, outcome.output)
        error.result = error.result._replace(ran_without_files=bool(left_out))
        return error

    def _fails_on_base(self, step: MergeFailureReason, commit: str) -> bool:
        self._context.begin_stage(MergeStage.BASE)
        self._tear_down()
        self._is_on_base, self._scratch.is_new = True, False
        self._scratch.run_git_without_hooks("reset", "--quiet", "--hard", commit)
        self._scratch.restore_files()
        if self._run_setup().code:
            return step is _SETUP
        return step is _CHECK and bool(self._run(_CHECK).code)

    def _list_missing_ignored_paths(self) -> list[str]:
        """List what the user's checkout has and the scratch worktree lacks, with files such as `.env` first."""
        paths = disposable.list_ignored_paths(self._scratch.plan.checkout)
        # A folder that ignores itself is listed file by file.
        whole = tuple(name.removesuffix(".gitignore") for name in paths if name.endswith("/.gitignore"))
        names = [*whole, *(name for name in paths if not name.startswith(whole))]
        missing = [name for name in names if not os.path.lexists(f"{self._scratch.path}/{name}")]
        return sorted(missing, key=lambda name: not question.is_local_settings_file(name))

    def _describe_what_is_missing(self, missing: list[str], outcome: CommandExitAndOutput) -> str:
        text, plan = "", self._scratch.plan
        if files := [name for name in missing if not disposable.is_cache(plan.checkout, name)]:
            text += f". Ignored files that were not copied for it: {join_names_with_limit(files, 4)}"
        installed = [name for name in missing if name.endswith(("node_modules/", "venv/"))]
        if not plan.settings.setup and (installed or outcome.code == _COMMAND_NOT_FOUND):
            tools = join_names_with_limit(installed, 2) or "its tools"
            text += f". It runs in a clean checkout, and no set-up installs {tools}"
        return text
