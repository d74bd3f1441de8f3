"""Runs the project's set-up, check and teardown in the scratch worktree, and finds the cause of a failure."""

import os
import re
from functools import cached_property
lazy import shutil

from sot_tui.base.clock import format_age
from sot_tui.base.config import load_config
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import project, runner
from sot_tui.git.checks import totals
from sot_tui.git.checks.output import count_skipped_tests, excerpt_failure, pick_failure_line
from sot_tui.git.checks.results import PassEvidence
from sot_tui.git.checks.steps import keep_only_tests
from sot_tui.git.merges import prompts
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStage, MergeStoppedError
from sot_tui.git.shell.commands import prepare_command
from sot_tui.git.working_copy import databases, disposable, isolation, ports, question, shared_changes, teardown
from sot_tui.git.working_copy.instruction_files import is_for_agents
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.scratch import ScratchWorktree

_COMMAND_NOT_FOUND = 127
_KEPT_BYTES = 1 << 20
_SETUP = MergeFailureReason.SETUP
_CHECK = MergeFailureReason.CHECK
_STEP_NAMES = {_SETUP: "set-up", _CHECK: "check"}


class StepOutcome(Record):
    """How one run of the set-up or the check ended."""

    step: MergeFailureReason
    failure: str = ""
    """How the step failed, such as `failed (exit 1)`; empty if it passed."""
    code: int = 0
    """The exit code. It is also 0 if the step ran out of time or rewrote files, which no second run would change."""
    printed: bytes = b""

    @property
    def lines(self) -> list[str]:
        return project.split_output_into_lines(self.printed)

    @property
    def output(self) -> list[str]:
        """What the agent and the user are shown of a failure."""
        return excerpt_failure(self.lines)

    @property
    def has_no_tests(self) -> bool:
        """Whether the check has found no test, and has not failed for any other reason."""
        is_unfinished = bool(self.failure) and not self.code
        return self.step is _CHECK and not is_unfinished and totals.has_no_tests(self.lines, self.code)


def _shorten_output(printed: bytearray) -> None:
    """Keep the output within its limit. The part that has to go may hold the cause or totals, and those stay."""
    if len(printed) > 2 * _KEPT_BYTES:
        older = project.split_output_into_lines(bytes(printed[:-_KEPT_BYTES]))
        excerpt = excerpt_failure(older)
        dropped_totals = [line for line in totals.keep_totals(older) if line not in excerpt]
        printed[:-_KEPT_BYTES] = "\n".join(dropped_totals + excerpt).encode()


class ScratchCommands:
    """Runs the project's commands in a scratch worktree. A failure raises MergeStoppedError.

    Always call `close`, which runs the teardown if any command has run since the last one.

    The methods' `base` is the name and commit of the branch to try without the agent's work after a failure, or None. A
    failure that the base has too is the project's, and the agent gets no prompt for it.
    """

    def __init__(self, context: MergeContext, scratch: ScratchWorktree) -> None:
        self._context = context
        self._scratch = scratch
        self._commands = {_SETUP: scratch.plan.settings.setup, _CHECK: scratch.plan.settings.check}
        self._needs_teardown = False
        self._is_quiet = False
        self._time_limit = context.time_limit or load_config(os.environ).get_seconds("check_secs")

    @cached_property
    def _environ(self) -> dict[str, str]:
        """As in CI: runners neither watch nor ask, and use no server or container of the user's."""
        environ = self._scratch.command_environ
        return environ | {
            "CI": "true",
            "GIT_TERMINAL_PROMPT": "0",
            "PORT": environ[ports.VARIABLE],
            "COMPOSE_PROJECT_NAME": f"sot-check-{short_hash(self._scratch.path)}",
        }

    def set_up(self, base: tuple[str, str] | None) -> None:
        if self._commands[_SETUP]:
            self._context.begin_stage(MergeStage.SETUP)
        outcome = self._run_setup()
        if outcome.failure:
            raise self._explain_failure(outcome, base)

    def check(self, base: tuple[str, str] | None, *, once: bool, start: tuple[str, str] | None = None) -> PassEvidence:
        """Run the check, and return the evidence of its pass. A failure gets a second run, unless `once`.

        A run without tests is compared with `base`, or else with `start`, where the landing began.
        """
        self._context.begin_stage(MergeStage.CHECK)
        self._refuse_foreign_code()
        copied = disposable.read_record(self._scratch.working_copy.git_folder)
        warning = "" if self._scratch.is_confined else databases.describe_shared_database(self._scratch.path, copied)
        if warning:
            self._context.on_output(f"{warning}\n".encode())
        commit = self._scratch.read_git_output("rev-parse", "HEAD")
        first = self._run(_CHECK)
        self._refuse_foreign_code()  # the check may have linked packages itself
        may_be_flaky = first.code not in {0, _COMMAND_NOT_FOUND} and not first.has_no_tests
        last = self._run_afresh(MergeStage.RERUN, commit, _CHECK) if may_be_flaky and not once else first
        evidence = PassEvidence(warning=warning, skipped=count_skipped_tests(first.lines))
        if last.has_no_tests:
            self._raise_if_tests_have_vanished(last, base or start)
            return evidence.replace(has_no_tests=True)
        if last.failure:
            raise self._explain_failure(first, base)
        if first.failure:
            return evidence.replace(first_failure=pick_failure_line(first.lines) or f"It {first.failure}")
        return evidence

    def _raise_if_tests_have_vanished(self, outcome: StepOutcome, base: tuple[str, str] | None) -> None:
        """Fail a run without tests if the work is the cause. Hiding the tests would otherwise end any failure."""
        if base is None:
            return
        name, commit = base
        on_base = self._run_afresh(MergeStage.BASE, commit, _CHECK)
        if on_base.step is _CHECK and totals.has_tests(on_base.lines):
            failure = f"ran no tests, although {name} has some"
            raise self._explain_failure(outcome.replace(failure=failure, code=0), None)
        if outcome.failure and not on_base.failure:
            raise self._explain_failure(outcome, None)

    def run_tests(self, swapped: str) -> StepOutcome:
        """Run the set-up and the check's tests, once and quietly. The tree `swapped`, if any, goes in between."""
        self._is_quiet = True
        outcome = self._run_setup()
        if outcome.failure:
            return outcome
        if swapped:
            self._scratch.run_git_without_hooks("read-tree", "--reset", "-u", swapped)
        self._refuse_foreign_code()
        return self._run_command(_CHECK, keep_only_tests(self._commands[_CHECK]))

    def close(self) -> None:
        self._tear_down()
        self._scratch.delete_copied_files()

    def _tear_down(self) -> None:
        """Undo what the set-up started, so that it can run again. A failure is only reported."""
        plan = self._scratch.plan
        scratch = self._scratch
        command = self._scratch.plan.settings.teardown
        if self._needs_teardown and command and teardown.may_run(plan.checkout, command, plan.consent.teardown):
            self._needs_teardown = False
            failure = teardown.run_teardown(scratch.path, command, self._environ, scratch.rights)
            if failure:
                self._context.on_output(os.fsencode(f"\nThe {failure}\n"))

    def _run_setup(self) -> StepOutcome:
        """Tear down any earlier run, bring in the ignored files, and run the set-up.

        If it fails in a worktree that was used before, it runs once more without the folders kept from then.
        """
        settings = self._scratch.plan.settings
        scratch = self._scratch
        self._tear_down()
        scratch.add_ignored_files_and_submodules()
        if not settings.setup:
            return StepOutcome(_SETUP)
        if re.search(r"\buv\b", settings.setup):
            scratch.touch_python_manifests()
        outcome = self._run_setup_command()
        if outcome.code and settings.generated and not scratch.is_new:  # it may work only in a new worktree
            self._tear_down()
            scratch.delete_untracked_files(keep_generated=False)
            scratch.add_ignored_files_and_submodules()
            return self._run_setup_command()
        return outcome

    def _run_setup_command(self) -> StepOutcome:
        def tell(sentence: str) -> None:
            self._context.on_output(os.fsencode(f"\n{sentence}\n"))

        main = self._scratch.plan.repo.main.path
        with shared_changes.undoing_changes(main, self._scratch.path, tell, keeps_added=False):
            return self._run(_SETUP)

    def _run(self, step: MergeFailureReason) -> StepOutcome:
        """Run a step. One that rewrites tracked files, such as a stale lock file, has not passed what would land."""
        top = self._scratch.path
        folder = self._scratch.working_copy.git_folder
        index = {"GIT_INDEX_FILE": shutil.copy2(f"{folder}/index", f"{folder}/index-before")}  # it may run `git add`
        diff = (f"--git-dir={folder}", f"--work-tree={top}", "diff", "--name-only", "-z", "--ignore-submodules=all")
        before = runner.read_git_entries(top, *diff, extra_env=index)  # wrong line ends always count as changed
        outcome = self._run_command(step, self._commands[step])
        if outcome.failure:
            return outcome
        names = sorted(set(runner.read_git_entries(top, *diff, extra_env=index)) - set(before))
        return outcome.replace(failure=f"rewrote the tracked {join_names_with_limit(names, 3)}") if names else outcome

    def _run_command(self, step: MergeFailureReason, command: str) -> StepOutcome:
        """Run a shell command within the time limit, unless it would install into another checkout's environment."""
        scratch = self._scratch
        context = self._context
        printed = bytearray()
        cause = isolation.find_shared_install(scratch.working_copy, command, scratch.command_environ)
        if cause:
            raise MergeStoppedError(MergeFailureReason.PROJECT, f"The {_STEP_NAMES[step]} was refused: {cause}")
        self._needs_teardown = True
        argv, environ = prepare_command(command, self._environ, scratch.path)
        deadline = context.home.clock.monotonic() + self._time_limit

        def on_output(data: bytes) -> None:
            context.raise_if_cancelled()
            printed.extend(data)
            _shorten_output(printed)
            context.on_output(b"" if self._is_quiet else data)
            if context.home.clock.monotonic() > deadline:
                raise TimeoutError

        # A server that the set-up starts is for the check, if a teardown will stop it.
        serves_check = step is _SETUP and bool(scratch.plan.settings.teardown)

        def run(command_line: tuple[str, ...], variables: dict[str, str]) -> int:
            return project.run_program(command_line, scratch.path, variables, on_output, stop_children=not serves_check)

        try:
            code = scratch.rights.run(argv, environ, run, is_setup=step is _SETUP)
            failure = f"failed (exit {code})" if code else ""
        except TimeoutError:
            code = 0
            failure = f"did not finish in {format_age(self._time_limit)}"
        return StepOutcome(step, failure, code, bytes(printed))

    def _refuse_foreign_code(self) -> None:
        """Raise MergeStoppedError if the check would test another checkout's code instead of the merge result."""
        scratch = self._scratch
        cause = isolation.find_foreign_code(scratch.working_copy, self._commands[_CHECK], scratch.command_environ)
        if cause:
            raise MergeStoppedError(MergeFailureReason.PROJECT, f"The check was refused: {cause}")

    def _explain_failure(self, outcome: StepOutcome, base: tuple[str, str] | None) -> MergeStoppedError:
        """Return the error for a failed step, after trying the step on `base` to see whose failure it is.

        The message also names the ignored and uncommitted files that the scratch worktree lacked, as likely causes.
        """
        plan = self._scratch.plan
        step = outcome.step
        message = f"The {_STEP_NAMES[step]} {outcome.failure}"
        missing = self._list_missing_ignored_paths()
        left_out = plan.files_left_out
        ran_without = ""
        if left_out:
            files = pluralize(len(left_out), "uncommitted file")
            ran_without = f". It ran without {files}: {join_names_with_limit(left_out, 3)}"
        if self._scratch.is_confined:
            ran_without += ". It ran confined, as for any sandboxed task"
        if base and self._fails_on_base(step, base[1]):
            message += f", and also fails on {base[0]} alone{self._describe_what_is_missing(missing, outcome)}"
            step = MergeFailureReason.PROJECT
            prompt = ""
        else:
            message += self._describe_what_is_missing(list(filter(question.is_local_settings_file, missing)), outcome)
            subject = f"The {_STEP_NAMES[step]} `{self._commands[step]}`"
            if not outcome.code:
                subject += f" {outcome.failure}, so it"
            prompt = prompts.build_failed_command_prompt(plan, subject, outcome.output)
        error = MergeStoppedError(step, message + ran_without, prompt, outcome.output)
        error.result = error.result.replace(ran_without_files=bool(left_out))
        return error

    def _fails_on_base(self, step: MergeFailureReason, commit: str) -> bool:
        """A base that only lacks tests does not fail, so the first tests that a task adds are its own to fix."""
        outcome = self._run_afresh(MergeStage.BASE, commit, step)
        return outcome.step is step and bool(outcome.failure) and not outcome.has_no_tests

    def _run_afresh(self, stage: MergeStage, commit: str, last: MergeFailureReason) -> StepOutcome:
        """Run the steps up to `last` on a commit, without what earlier runs left. Return the last one that ran."""
        self._context.begin_stage(stage)
        self._tear_down()
        self._is_quiet = True
        self._scratch.is_new = False
        self._scratch.run_git_without_hooks("reset", "--quiet", "--hard", commit)
        self._scratch.restore_files()
        outcome = self._run_setup()
        return outcome if outcome.failure or last is _SETUP else self._run(_CHECK)

    def _list_missing_ignored_paths(self) -> list[str]:
        """List what the user's checkout has and the scratch worktree lacks, with files such as `.env` first."""
        paths = disposable.list_ignored_paths(self._scratch.plan.checkout)
        # A folder that ignores itself is listed file by file.
        whole = tuple(name.removesuffix(".gitignore") for name in paths if name.endswith("/.gitignore"))
        names = [*whole, *(name for name in paths if not name.startswith(whole))]
        missing = [name for name in names if not os.path.lexists(f"{self._scratch.path}/{name}")]
        return sorted(missing, key=lambda name: not question.is_local_settings_file(name))

    def _describe_what_is_missing(self, missing: list[str], outcome: StepOutcome) -> str:
        """Return sentences to append about uncopied files and uninstalled tools, each starting with ". ", or ""."""
        text = ""
        plan = self._scratch.plan
        files = [name for name in missing if not (disposable.is_cache(plan.checkout, name) or is_for_agents(name))]
        if files:
            text += f". Ignored files that were not copied for it: {join_names_with_limit(files, 4)}"
        installed = [name for name in missing if name.endswith(("node_modules/", "venv/"))]
        if not plan.settings.setup and (installed or outcome.code == _COMMAND_NOT_FOUND):
            tools = join_names_with_limit(installed, 2) or "its tools"
            text += f". It runs in a clean checkout, and no set-up installs {tools}"
        return text
