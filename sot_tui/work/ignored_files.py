"""Copies git-ignored files into a new worktree, and finds the ignored files that block a worktree's removal.

`.worktreeinclude` lists the files to copy. Two kinds of ignored file may be deleted with a worktree: copies that are
still unchanged, and the folders listed in the git setting `sot-tui.made`. Any other ignored file, and anything
unreadable, blocks the removal.
"""

from __future__ import annotations

import os
from contextlib import suppress
from fnmatch import fnmatchcase
from itertools import islice

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git, project

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

INCLUDE_FILE = ".worktreeinclude"
COPIED_LIST_FILE = "sot-tui-brought"
"""The file in a worktree's git folder that lists each copied file as `SHA256 PATH` and a NUL."""
_MAX_LISTED_FILES = 3
"""A folder with more blocking files than this is reported by its own name instead."""


def copy_worktreeinclude_files(source: str, top: str) -> tuple[str, ...]:
    """Copy the git-ignored files that `.worktreeinclude` lists into a new worktree. Return any errors.

    Only files that the new worktree ignores are copied.
    """
    if not os.path.isfile(f"{source}/{INCLUDE_FILE}"):
        return ()
    try:
        included = git.read_nul_separated_output(
            source, "ls-files", "-z", "--others", "--ignored", f"--exclude-from={INCLUDE_FILE}"
        )
        return copy_ignored_files(source, top, included)
    except (OSError, SotError) as error:
        return (f"the files in {INCLUDE_FILE} were not copied: {describe_error(error)}",)


def copy_ignored_files(source: str, top: str, names: Sequence[str]) -> tuple[str, ...]:
    """Copy the git-ignored files in `names` from the checkout `source` to the worktree `top`, if it lacks them.

    The copies are recorded, so that they can later be deleted with the worktree. Returns an error message for each file
    that could not be copied. Raises OSError or SotError if copying fails as a whole.
    """
    top, errors = os.path.realpath(top), []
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
    with open(f"{git.read_output(top, 'rev-parse', '--absolute-git-dir')}/{COPIED_LIST_FILE}", "ab", 0) as record:

        def copy_file_and_record_hash(name: str) -> None:
            try:
                _copy_file(f"{source}/{name}", f"{top}/{name}")
                record.write(git.join_with_nul([f"{_hash_file(f'{top}/{name}')} {name}"]))
            except OSError as error:
                errors.append(f"{name} was not copied: {error.strerror or error}")
                if not isinstance(error, FileExistsError):
                    with suppress(OSError):
                        os.unlink(f"{top}/{name}")

        for name in rule_files:
            copy_file_and_record_hash(name)
        others = git.join_with_nul(f"./{name}" for name in missing if name not in rule_files)
        ignored = git.run(top, "check-ignore", "-z", "--stdin", stdin_data=others).out
        for entry in filter(None, os.fsdecode(ignored).split("\0")):
            copy_file_and_record_hash(entry.removeprefix("./"))
    return tuple(errors)


def _is_catch_all_gitignore(rule_file: str) -> bool:
    if not os.path.isfile(rule_file):
        return False
    with open(rule_file, "rb") as file:
        return [line for line in file.read().splitlines() if line.strip() and not line.startswith(b"#")] == [b"*"]


def _copy_file(source: str, copy: str) -> None:
    import shutil  # noqa: PLC0415  (slow to import)

    os.makedirs(os.path.dirname(copy), exist_ok=True)
    if not os.path.islink(source):  # create it private, as it may hold secrets
        os.close(os.open(copy, os.O_CREAT | os.O_EXCL, 0o600))
    shutil.copy2(source, copy, follow_symlinks=False)


def find_files_blocking_removal(top: str, ignored: Sequence[str]) -> tuple[str, ...]:
    """Describe the git-ignored files among `ignored` that removing the worktree at `top` would lose.

    Generated folders and unchanged copies made by sot-tui do not count. Raises RefusedError if git fails.
    """
    generated, copied = project.read_project_settings(top).generated, {}
    with suppress(OSError), open(f"{git.find_git_folder(top)}/{COPIED_LIST_FILE}", "rb") as record:
        copied = dict(entry.partition(" ")[::-2] for entry in os.fsdecode(record.read()).split("\0"))

    def iter_files_blocking_removal(name: str) -> Iterator[str]:
        path = f"{top}/{name}"
        try:
            if _is_generated_folder(name if os.path.isdir(path) else os.path.dirname(name), generated):
                return
            if os.path.isdir(path) and not os.path.islink(path):
                for inner in sorted(os.listdir(path)):
                    yield from iter_files_blocking_removal(f"{name}/{inner}")
            elif name not in copied or copied[name] != _hash_file(path):
                yield name
        except OSError:
            yield name

    blocking = {
        entry: list(islice(iter_files_blocking_removal(entry.rstrip("/")), _MAX_LISTED_FILES + 1)) for entry in ignored
    }
    return tuple(
        entry if len(files) > _MAX_LISTED_FILES else ", ".join(files) for entry, files in blocking.items() if files
    )


def _is_generated_folder(folder: str, patterns: Sequence[str]) -> bool:
    """Return whether `folder` is, or is inside, a folder that matches one of `patterns`.

    As in .gitignore, a pattern without a slash matches at any depth.
    """
    parts = folder.split("/") if folder else []
    for pattern in (entry.rstrip("/") for entry in patterns):
        pattern_parts = pattern.removeprefix("./").lstrip("/").split("/")
        if "/" not in pattern and any(fnmatchcase(part, pattern) for part in parts):
            return True
        if len(pattern_parts) <= len(parts) and all(map(fnmatchcase, parts, pattern_parts)):
            return True
    return False


def _hash_file(path: str) -> str:
    import hashlib  # noqa: PLC0415  (slow to import)

    if os.path.islink(path):
        return hashlib.sha256(b"link\0" + os.readlink(os.fsencode(path))).hexdigest()
    if not os.path.isfile(path):  # reading a pipe would hang
        return "-"
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
