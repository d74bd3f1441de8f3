"""Reads and writes the git hooks and settings of the main checkout, which every worktree shares and can change.

Installers write their own path there. After `pre-commit install` in the worktree `tax`, `.git/hooks/pre-commit` has

    INSTALL_PYTHON=/home/ann/src/worktrees/shop-wt-tax/.venv/bin/python

so that hook "points into" the worktree, and stops working once that is removed.
"""

import os
import re
import stat
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git import repos, runner

_MAX_HOOK_BYTES = 1 << 18
"""A larger file is a compiled program, into which no installer writes a path."""
_HOOK_FOLDER_DEPTH = 2
"""A hook may run the files in a folder beside it, such as `pre-commit.d`."""
_LISTS_OF_REPOSITORIES = frozenset({"safe.directory", "maintenance.repo"})
"""These settings name a worktree for its own sake, and no other checkout depends on them."""


class SharedPart(Record):
    """A hook's file, or a setting in a config file."""

    path: str
    setting: str = ""
    """A key such as `core.hookspath`, or a subsection such as `filter.lfs`, whose keys only work together."""

    def describe(self) -> str:
        return f"the git setting {self.setting}" if self.setting else f"the git hook {os.path.basename(self.path)}"


class SharedValue(Record):
    """What is in a `SharedPart`."""

    data: bytes
    """A file's contents, a link's target, or settings in the form of `git config -z --list`."""
    mode: int = 0


SharedValues = dict[SharedPart, SharedValue]


def read_values(main: str) -> SharedValues:
    """Read the hooks and settings that apply in the checkout `main`. Raises RefusedError or OSError."""
    values: SharedValues = {}
    hook_folders = [f"{repos.find_common_git_folder(main)}/hooks"]
    listing = runner.read_git_entries(main, "config", "-z", "--list", "--show-origin")
    files = {origin: os.path.join(main, origin.removeprefix("file:")) for origin in listing[::2]}
    for origin, entry in zip(listing[::2], listing[1::2], strict=True):
        key, _, value = entry.partition("\n")
        if key == "core.hookspath" and value:
            hook_folders.append(os.path.normpath(os.path.join(main, os.path.expanduser(value))))
        if origin.startswith("file:") and key not in _LISTS_OF_REPOSITORIES:
            section = key.rpartition(".")[0]
            part = SharedPart(files[origin], section if "." in section else key)
            earlier_entries = values[part].data if part in values else b""
            values[part] = SharedValue(earlier_entries + runner.join_with_nul([entry]))
    for folder in hook_folders:
        _add_hook_files(values, folder, _HOOK_FOLDER_DEPTH)
    return values


def _add_hook_files(values: SharedValues, path: str, depth: int) -> None:
    """Add what is at `path`. A link counts together with its target, since an installer may write to either."""
    with suppress(FileNotFoundError, NotADirectoryError):
        if os.path.islink(path):
            values[SharedPart(path)] = SharedValue(os.readlink(os.fsencode(path)), stat.S_IFLNK)
            path = os.path.realpath(path)
        status = os.lstat(path)
        if stat.S_ISREG(status.st_mode) and status.st_size <= _MAX_HOOK_BYTES:
            values[SharedPart(path)] = SharedValue(Disk().read(path), status.st_mode)
        elif stat.S_ISDIR(status.st_mode) and depth:
            for name in sorted(os.listdir(path)):
                if not name.endswith(".sample"):
                    _add_hook_files(values, f"{path}/{name}", depth - 1)


def list_pointing_into(values: SharedValues, top: str) -> list[SharedPart]:
    """List the hooks and settings outside the folder `top` that name it, or a file in it."""
    real_top = os.path.realpath(top)
    parent, name = os.path.split(real_top)
    # The end of a worktree's path is enough. It is also in a relative path, and in one that leads through a link.
    spellings = [f"/worktrees/{name}"] if os.path.basename(parent) == "worktrees" else [top, real_top]
    pattern = re.compile(os.fsencode(f"(?:{'|'.join(map(re.escape, spellings))})") + rb"(?![\w.+@~-])")

    def is_inside(path: str) -> bool:
        return f"{os.path.realpath(path)}/".startswith(f"{real_top}/")

    parts = []
    for part, value in values.items():
        is_named = pattern.search(value.data.replace(b"\\", b""))  # a script may escape a path's spaces
        is_linked = stat.S_ISLNK(value.mode) and is_inside(part.path)
        if (is_named or is_linked) and not is_inside(os.path.dirname(part.path)):
            parts.append(part)
    return parts


def write_value(main: str, part: SharedPart, present: SharedValue, wanted: SharedValue | None) -> None:
    """Replace the `present` value of a part. With None, delete it. Raises RefusedError or OSError."""
    if part.setting:
        _write_settings(main, part.path, _parse_settings(present), _parse_settings(wanted) if wanted else {})
    elif wanted is None:
        os.unlink(part.path)
    elif stat.S_ISLNK(wanted.mode):
        temporary = f"{part.path}.sot-tui-{os.getpid()}"
        os.symlink(wanted.data, temporary)
        os.replace(temporary, part.path)
    else:
        Disk().write_atomically(part.path, wanted.data, stat.S_IMODE(wanted.mode))


def _parse_settings(value: SharedValue) -> dict[str, list[str]]:
    settings: dict[str, list[str]] = {}
    for entry in filter(None, os.fsdecode(value.data).split("\0")):
        key, separator, text = entry.partition("\n")
        settings.setdefault(key, []).append(text if separator else "true")  # as git reads a key that stands alone
    return settings


def _write_settings(main: str, file: str, present: dict[str, list[str]], wanted: dict[str, list[str]]) -> None:
    for key in present.keys() - wanted.keys():
        runner.read_git(main, "config", "--file", file, "--unset-all", "--", key)
    for key, texts in wanted.items():
        if texts != present.get(key):
            for position, text in enumerate(texts):
                runner.read_git(
                    main, "config", "--file", file, "--add" if position else "--replace-all", "--", key, text
                )
