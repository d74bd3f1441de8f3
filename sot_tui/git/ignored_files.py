"""Copies git-ignored files into a worktree: those that `sot-tui.copy` and `.worktreeinclude` name, and git hooks."""

import os
from collections.abc import Sequence
from contextlib import suppress
lazy import shutil

from sot_tui.agents import carried_rules
from sot_tui.agents.project_rules import AgentInProject
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.text_encoding import decode_text
from sot_tui.git import project, repos, runner, worktrees
from sot_tui.git.working_copy import disposable, python_environments

INCLUDE_FILE = ".worktreeinclude"
DEPENDENCY_FOLDERS = ("node_modules", ".venv", "venv")


def find_source_checkout(folder: str) -> str:
    """Return the checkout whose ignored files a repository's worktrees get. Raises RefusedError."""
    main = repos.find_repository(folder).main
    checkout = folder if main.bare else repos.find_main_checkout(main.path)
    return runner.read_git_or_empty(checkout, "rev-parse", "--show-toplevel") or folder


def list_copy_patterns(source: str) -> list[str]:
    return [*project.read_project_settings(source).copy, *_read_include_file(source)]


def copy_project_files(source: str, top: str) -> tuple[str, ...]:
    """Copy the files that the project's settings name into a worktree, if it ignores them. Return any errors."""
    try:
        names = list_files_to_copy(source, list_copy_patterns(source))
        unprotected = _list_unprotected_names(source, top, names) if names else []
        names = [name for name in names if name not in unprotected]
        errors = copy_ignored_files(source, top, names) if names else ()
        return (*errors, *(f"{name} was not copied: Codex's rule against it would not hold" for name in unprotected))
    except (OSError, SotError) as error:
        return (f"the ignored files were not copied: {describe_error(error)}",)


def _list_unprotected_names(source: str, top: str, names: Sequence[str]) -> list[str]:
    if not os.path.exists(f"{worktrees.read_gitdir_from_dot_git_file(top)}/commondir"):
        return []  # no agent works in the scratch worktree, and it keeps its copies only during a check
    agent = AgentInProject("", os.environ, (), (os.path.realpath(top),), (os.path.realpath(source),))
    return carried_rules.list_unprotected_names(agent, [name for name in names if not os.path.lexists(f"{top}/{name}")])


def list_files_to_copy(source: str, patterns: Sequence[str]) -> list[str]:
    if not patterns or not os.path.lexists(f"{source}/.git"):
        return []
    options = [f"--exclude={pattern}" for pattern in patterns]
    # `.env` must not match inside installed packages, and searching them is slow.
    skipped = [f":(exclude,glob)**/{name}/**" for name in DEPENDENCY_FOLDERS if all(map(_is_own_file, patterns))]
    return runner.read_git_entries(source, "ls-files", "-z", "--others", "--ignored", *options, "--", *skipped)


def _is_own_file(pattern: str) -> bool:
    return (".env" in pattern or pattern.endswith(".md")) and not any(name in pattern for name in DEPENDENCY_FOLDERS)


def _read_include_file(source: str) -> list[str]:
    path = f"{source}/{INCLUDE_FILE}"
    if not os.path.isfile(path):
        return []
    with open(path, "rb") as file:
        data = file.read()
    try:
        text = decode_text(data)
    except ValueError as error:
        # An unknown encoding does no harm if it is used only in comments.
        text = os.fsdecode(data)
        if not all(line.isascii() for line in text.splitlines() if not line.startswith("#")):
            raise RefusedError(f"{INCLUDE_FILE}: {error}") from error
    if "\0" in text:
        raise RefusedError(f"{INCLUDE_FILE} is not a text file")
    lines = (line if line.endswith("\\ ") else line.strip() for line in text.splitlines())
    return [line for line in lines if line and not line.startswith("#")]


def copy_ignored_files(source: str, top: str, names: Sequence[str]) -> tuple[str, ...]:
    """Copy the git-ignored files in `names` from the checkout `source` to the worktree `top`, if it lacks them.

    The copies are recorded, so that they can later be deleted with the worktree. Returns an error message for each file
    that could not be copied. Raises OSError or SotError if copying fails as a whole.
    """
    top = os.path.realpath(top)
    errors = []
    # Skip paths that pass through a symlink in the branch, and nested repositories, whose names end in a slash.
    missing = [
        name
        for name in names
        if os.path.realpath(f"{top}/{name}") == f"{top}/{name}" and not os.path.lexists(f"{top}/{name}")
    ]
    # A folder may ignore itself with a .gitignore of its own, as husky's does.
    rule_files = [
        name for name in missing if name.endswith("/.gitignore") and _is_catch_all_gitignore(f"{source}/{name}")
    ]
    with open(f"{runner.read_git(top, 'rev-parse', '--absolute-git-dir')}/{disposable.RECORD_FILE}", "ab", 0) as record:

        def copy_file_and_record_hash(name: str) -> None:
            try:
                _copy_file(f"{source}/{name}", f"{top}/{name}")
                python_environments.relocate_copied_file(source, top, name)
                record.write(runner.join_with_nul([f"{disposable.hash_file(f'{top}/{name}')} {name}"]))
            except OSError as error:
                errors.append(f"{name} was not copied: {error.strerror or error}")
                if not isinstance(error, FileExistsError):
                    with suppress(OSError):
                        os.unlink(f"{top}/{name}")

        for name in rule_files:
            copy_file_and_record_hash(name)
        others = runner.join_with_nul(f"./{name}" for name in missing if name not in rule_files)
        ignored = runner.run_git(top, "check-ignore", "-z", "--stdin", stdin_data=others).out
        for entry in filter(None, os.fsdecode(ignored).split("\0")):
            copy_file_and_record_hash(entry.removeprefix("./"))
    return tuple(errors)


def _is_catch_all_gitignore(rule_file: str) -> bool:
    if not os.path.isfile(rule_file):
        return False
    with open(rule_file, "rb") as file:
        return [line for line in file.read().splitlines() if line.strip() and not line.startswith(b"#")] == [b"*"]


def _copy_file(source: str, copy: str) -> None:
    os.makedirs(os.path.dirname(copy), exist_ok=True)
    if not os.path.islink(source):  # create it private, as it may hold secrets
        os.close(os.open(copy, os.O_CREAT | os.O_EXCL, 0o600))
    shutil.copy2(source, copy, follow_symlinks=False)
