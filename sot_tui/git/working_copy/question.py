"""The one question about a project: what to copy into its worktrees, and how to set up, check and tear them down."""

import os
import re
import shlex
from typing import NamedTuple

from msgspec.structs import asdict, astuple

from sot_tui.base.errors import RefusedError
from sot_tui.git import ignored_files, project, repos, runner, worktrees
from sot_tui.git.working_copy import approval, databases, disposable, setup_command
from sot_tui.git.working_copy.instruction_files import list_untracked_instructions
from sot_tui.git.working_copy.scripts import list_scripts
from sot_tui.git.working_copy.suggested_setup import suggest_setup
from sot_tui.git.working_copy.toolchains import ProjectFolder, read_project_folder
from sot_tui.git.working_copy.values import OptionalStep, ProjectQuestion, ProjectRecipe

_LOCAL_SETTINGS = re.compile(r"(?:^|/)(?:\.env(?:\.[^/]+)?|[^/]+\.env|\.envrc|\.npmrc|\.dev\.vars|local_settings\.py)$")
"""A file of local settings, such as `.env.local` or `app/local_settings.py`."""
_NOT_FOR_WORKTREES = re.compile(r"(?:^|[/.])(?:prod|production|bak|old|swp)(?:\.[^/]*)?$")
"""A production or backup version of such a file, such as `.env.production` or `.env.bak`."""
_MAX_SUGGESTED_FILES = 20


class MissingSetting(NamedTuple):
    """Something that a project's worktrees lack, and the command that provides it."""

    problem: str
    command: str


def is_local_settings_file(name: str) -> bool:
    """Return whether an ignored file is of the kind that a project needs to run, such as `.env`."""
    return bool(_LOCAL_SETTINGS.search(name)) and not _NOT_FOR_WORKTREES.search(name)


def get_recipe(settings: project.ProjectSettings) -> ProjectRecipe:
    return ProjectRecipe(shlex.join(settings.copy), settings.setup, settings.check, settings.teardown)


def read_question(folder: str, *, only_if_due: bool = False) -> ProjectQuestion:
    """Read a project's settings, and suggest those that were never set. Raises SotError or OSError.

    With `only_if_due`, nothing is suggested once the user has answered.
    """
    top = ignored_files.find_source_checkout(folder)
    common = repos.find_common_git_folder(folder)
    config = project.read_git_config(top)
    settings = project.parse_project_settings(config)
    stored = dict(config)
    current = get_recipe(settings)
    proposed = current
    warnings: list[str] = []
    notes: list[str] = []
    offers: list[OptionalStep] = []
    is_suggesting = not (only_if_due and settings.was_asked)
    is_approved = all(approval.is_approved(common, command) for command in _list_commands(current))
    # When there is nothing to ask, listing a large project's files would only cost time.
    root = read_project_folder(top) if is_suggesting or not is_approved else ProjectFolder(top, frozenset())
    if is_suggesting:
        suggestion = suggest_setup(root)
        local_files = _list_local_files(top)
        guesses = {"copy": _suggest_files(top, local_files), "setup": suggestion.setup, "check": suggestion.check}
        # Only a setting that was never stored is suggested. A stored empty value means that the user wants none.
        proposed = current.replace(**{key: value for key, value in guesses.items() if f"sot-tui.{key}" not in stored})
        patterns = (
            ignored_files.list_copy_patterns(top) if proposed.copy == current.copy else shlex.split(proposed.copy)
        )
        copied = ignored_files.list_files_to_copy(top, patterns)
        warnings.append(databases.describe_shared_database(top, copied))
        warnings.append(databases.describe_withheld_files(top, (name for name in local_files if name not in copied)))
        offers = suggestion.optional_steps
        if (proposed.setup, proposed.check) != (current.setup, current.check) or not proposed.check:
            warnings.append(suggestion.unchecked)
            notes = suggestion.notes
    scripts = [script.describe() for command in _list_commands(proposed) for script in list_scripts(root, command)]
    return ProjectQuestion(
        top,
        current,
        proposed,
        is_new=not settings.was_asked and proposed != current,
        is_setup_approved=approval.is_approved(common, settings.setup),
        is_teardown_approved=approval.is_approved(common, settings.teardown),
        is_check_approved=approval.is_approved(common, settings.check),
        checks_turns=approval.checks_turns(common),
        finds_untested=settings.finds_untested,
        notes=tuple(filter(None, dict.fromkeys((*warnings, *scripts, *notes)))),
        offers=tuple(offers),
        scripts=tuple(scripts),
    )


def _list_commands(recipe: ProjectRecipe) -> tuple[str, ...]:
    return recipe.setup, recipe.check, recipe.teardown


def _list_local_files(top: str) -> list[str]:
    """List the ignored settings and instructions, unless the project says itself what to copy."""
    if os.path.lexists(f"{top}/{ignored_files.INCLUDE_FILE}") or not os.path.lexists(f"{top}/.git"):
        return []
    ignored = disposable.list_ignored_paths(top)
    folders = tuple(name for name in ignored if name.endswith("/"))
    names = list(filter(is_local_settings_file, ignored))
    names += (name for name in list_untracked_instructions(top) if name in ignored or name.startswith(folders))
    return list(filter(str.isprintable, names))


def _suggest_files(top: str, local_files: list[str]) -> str:
    # Tests and migrations that nobody has read would run against that database.
    names = [name for name in local_files if not databases.list_database_variables(top, name)]
    return shlex.join(re.sub(r"[][*?\\!#]", r"\\\g<0>", name) for name in names[:_MAX_SUGGESTED_FILES])


def save_answer(
    folder: str, answer: ProjectRecipe | None, *, check_turns: bool | None = None, find_untested: bool | None = None
) -> list[str]:
    """Store and approve the user's answer, or with None only that they declined. Raises SotError or OSError.

    Existing worktrees get the files that they lack. Returns warnings about what they still lack.
    """
    top = ignored_files.find_source_checkout(folder)
    common = repos.find_common_git_folder(folder)
    warnings: list[str] = []
    if answer:
        try:
            shlex.split(answer.copy)
        except ValueError as error:
            raise RefusedError(f"Check the files to copy: {error}") from error
        if "\0" in "".join(astuple(answer)):
            raise RefusedError("A setting cannot contain a NUL character")
        before = read_question(top)
        proposed = asdict(before.proposed)
        for key, value in asdict(answer).items():
            if value.strip() or proposed[key]:  # an empty value overrides a global one, and is not proposed again
                runner.read_git(top, "config", "--local", "--replace-all", "--", f"sot-tui.{key}", value.strip())
        for worktree in worktrees.list_created_worktrees(top):
            warnings += ignored_files.copy_project_files(top, worktree)
        is_first_setup = answer.setup.strip() and not before.current.setup
        if is_first_setup and any(map(setup_command.is_pending, worktrees.list_created_worktrees(top))):
            warnings.append("an existing worktree is set up when you end its agent and run it again")
        if find_untested not in {None, before.finds_untested}:
            runner.read_git(top, "config", "--local", "--replace-all", project.UNTESTED_KEY, str(find_untested).lower())
        if check_turns is not None:
            approval.set_checks_turns(common, enabled=check_turns and bool(answer.check.strip()))
        for command in filter(None, (answer.check.strip(), answer.setup.strip(), answer.teardown.strip())):
            approval.approve(common, command)  # last, because waiting worktrees go on at once
    runner.read_git(top, "config", "--local", "--replace-all", project.ASKED_KEY, "true")
    return warnings


def list_missing_settings(question: ProjectQuestion) -> list[MissingSetting]:
    """Say what a project's worktrees lack."""
    problems = {
        "copy": f"its worktrees lack the ignored {question.proposed.copy}",
        "setup": "no set-up installs the dependencies in its worktrees",
        "check": "its merges are not checked",
    }
    proposed = asdict(question.proposed)
    current = asdict(question.current)
    return [
        MissingSetting(problem, shlex.join(["git", "config", f"sot-tui.{key}", proposed[key]]))
        for key, problem in problems.items()
        if proposed[key] != current[key]
    ]
