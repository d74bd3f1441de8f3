"""The ignored files of a worktree: which are brought along, and which keep it from being removed.

`.worktreeinclude` names what is copied into a new worktree. An unchanged copy can go with it, and so can a folder
that the project's settings name. Any other ignored file, and anything unreadable, keeps it.
"""

from __future__ import annotations

import os
from contextlib import suppress
from fnmatch import fnmatchcase
from itertools import islice

from sot_tui.base.errors import SotError, told_by
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git, project

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

INCLUDE = ".worktreeinclude"
BROUGHT = "sot-tui-brought"
"""The file in a worktree's git folder with `SHA256 PATH` and a NUL for each copy."""
_NAMED = 3
"""A folder with more files than this is named instead of them."""


def bring(source: str, top: str) -> tuple[str, ...]:
    """Copy what `.worktreeinclude` names and the new worktree ignores; return what went wrong."""
    import shutil  # noqa: PLC0415  (slow to import)

    if not os.path.isfile(f"{source}/{INCLUDE}"):
        return ()
    top, faults = os.path.realpath(top), []
    try:
        named = git.names(source, "ls-files", "-z", "--others", "--ignored", f"--exclude-from={INCLUDE}")
        # Never through a link that the branch has, and never a nested repository, whose name ends in a slash.
        free = [f"./{name}" for name in named if os.path.realpath(f"{top}/{name}") == f"{top}/{name}"]
        ignored = git.run(top, "check-ignore", "-z", "--stdin", given=git.joined(free)).out
        with open(f"{git.text(top, 'rev-parse', '--absolute-git-dir')}/{BROUGHT}", "ab") as record:
            for name in (one.removeprefix("./") for one in os.fsdecode(ignored).split("\0")):
                if os.path.lexists(copy := f"{top}/{name}"):
                    continue
                try:
                    os.makedirs(os.path.dirname(copy), exist_ok=True)
                    if not os.path.islink(f"{source}/{name}"):  # a secret is private from its first byte
                        os.close(os.open(copy, os.O_CREAT | os.O_EXCL, 0o600))
                    shutil.copy2(f"{source}/{name}", copy, follow_symlinks=False)
                    record.write(git.joined([f"{_digest(copy)} {name}"]))
                except OSError as error:
                    faults.append(f"{name} was not copied: {error.strerror or error}")
                    with suppress(OSError):
                        os.unlink(copy)
    except (OSError, SotError) as error:
        faults.append(f"the files in {INCLUDE} were not copied: {told_by(error)}")
    return tuple(faults)


def holding(top: str, ignored: Sequence[str]) -> tuple[str, ...]:
    """Return, for each of these ignored paths that keeps a worktree, what to name; raises Refused."""
    made, brought = project.settings(top).made, {}
    with suppress(OSError), open(f"{git.git_folder(top)}/{BROUGHT}", "rb") as record:
        brought = dict(entry.partition(" ")[::-2] for entry in os.fsdecode(record.read()).split("\0"))

    def below(name: str) -> Iterator[str]:
        path = f"{top}/{name}"
        try:
            if _is_made(name if os.path.isdir(path) else os.path.dirname(name), made):
                return
            if os.path.isdir(path) and not os.path.islink(path):
                for inner in sorted(os.listdir(path)):
                    yield from below(f"{name}/{inner}")
            elif name not in brought or brought[name] != _digest(path):
                yield name
        except OSError:
            yield name

    found = {entry: list(islice(below(entry.rstrip("/")), _NAMED + 1)) for entry in ignored}
    return tuple(entry if len(files) > _NAMED else ", ".join(files) for entry, files in found.items() if files)


def _is_made(folder: str, patterns: Sequence[str]) -> bool:
    """Tell whether a folder is, or lies in, a named one. As in .gitignore, a name without a slash fits at any depth."""
    parts = folder.split("/") if folder else []
    for pattern in (one.rstrip("/") for one in patterns):
        wanted = pattern.removeprefix("./").lstrip("/").split("/")
        if "/" not in pattern and any(fnmatchcase(part, pattern) for part in parts):
            return True
        if len(wanted) <= len(parts) and all(map(fnmatchcase, parts, wanted)):
            return True
    return False


def _digest(path: str) -> str:
    import hashlib  # noqa: PLC0415  (slow to import)

    if os.path.islink(path):
        return hashlib.sha256(b"link\0" + os.readlink(os.fsencode(path))).hexdigest()
    if not os.path.isfile(path):  # reading a pipe would hang
        return "-"
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
