"""Decides which of a worktree's untracked and ignored files are nobody's work, and may be deleted with it.

Those are well-known caches, the folders in `sot-tui.made`, and what sot-tui copied or the set-up wrote, while it is
unchanged. Anything else, and anything unreadable, is kept.
"""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from fnmatch import fnmatchcase
from itertools import islice
lazy import hashlib

from sot_tui.base.records import Record
from sot_tui.git import project, repos, runner

RECORD_FILE = "sot-tui-brought"
"""The file in a worktree's git folder that lists each disposable file as `SIGNATURE PATH` and a NUL."""
OWN_BUILD_FOLDER = ".sot-tui-build"
"""Takes the builds of a project that has no ignored folder for them."""
_WHOLE_FOLDER = "folder"
_CONTENT_HASH = re.compile(r"[0-9a-f]{64}")
"""The signature of a copied file."""
_CACHE = re.compile(
    r"(?:^|/)(?:(?:__pycache__|\.(?:pytest|mypy|ruff)_cache|\.(?:turbo|nx)/cache|\.nx/workspace-data"
    rf"|{re.escape(OWN_BUILD_FOLDER)})/|(?:\.DS_Store|\.eslintcache|\.coverage)$)"
)
"""Paths that are never anyone's work, even in a project that forgot to ignore them."""
_CACHE_IF_IGNORED = re.compile(
    r"(?:^|/)(?:node_modules|[^/]+\.egg-info|htmlcov|\.yarn/(?:cache|unplugged)|\.(?:tox|nox|eggs|hypothesis|next|nuxt"
    r"|turbo|vite|svelte-kit|parcel-cache|nyc_output|pnpm-store|gradle))/|\.(?:py[co]|tsbuildinfo)$|\.yarn/install-state\.gz$"
)
"""A path that counts as a cache only if git ignores it, such as `node_modules/` or `app.pyc`."""
_CACHE_MARKERS = ("CACHEDIR.TAG", "pyvenv.cfg", ".rustc_info.json")
_BUILD_FOLDERS = frozenset({"build", "_build", "dist", "target", "vendor", "deps"})
"""If the set-up created one of these, later builds into it are disposable too."""
_MAX_LISTED_FILES = 3
"""A folder with more files to keep than this is reported by its own name instead."""


class DisposableFiles:
    """Tells which files of one checkout are disposable, by its settings and its `RECORD_FILE` as read at creation.

    Creating it raises RefusedError if the settings cannot be read.
    """

    def __init__(self, top: str) -> None:
        self._top = top
        self._generated = project.read_project_settings(top).generated
        self._recorded = read_record(repos.find_git_folder(top))

    def covers_untracked(self, name: str) -> bool:
        """Return whether a file is disposable although git does not ignore it."""
        if _CACHE.search(name):
            return True
        signature = self._recorded.get(name)
        if signature is None:
            return False
        # A copied file is recorded by its hash, and one from the set-up by its size and time.
        read_signature = stat_signature if ":" in signature else hash_file
        with suppress(OSError):
            return signature == read_signature(f"{self._top}/{name}")
        return False

    def iter_files_to_keep(self, name: str) -> Iterator[str]:
        """Yield the files at or below an ignored path that are not disposable."""
        path = f"{self._top}/{name}"
        folder = name if os.path.isdir(path) else os.path.dirname(name)
        if is_cache(self._top, name) or _matches_folder(folder, self._generated):
            return
        if not os.path.isdir(path) or os.path.islink(path):
            if not self.covers_untracked(name):
                yield name
        elif self._recorded.get(name) != _WHOLE_FOLDER:
            try:
                for inner in sorted(os.listdir(path)):
                    yield from self.iter_files_to_keep(f"{name}/{inner}")
            except OSError:
                yield name


def read_record(git_folder: str) -> dict[str, str]:
    """Return the signature of each file that was copied into a worktree or written by its set-up."""
    with suppress(OSError), open(f"{git_folder}/{RECORD_FILE}", "rb") as record:
        entries = (entry.partition(" ") for entry in os.fsdecode(record.read()).split("\0") if entry)
        return {name: signature for signature, _, name in entries}
    return {}


def list_copied_names(git_folder: str) -> set[str]:
    """Return the files that were copied into a worktree, even if they have changed since."""
    return {name for name, signature in read_record(git_folder).items() if _CONTENT_HASH.fullmatch(signature)}


def is_cache(top: str, name: str) -> bool:
    """Return whether an ignored path is a well-known cache or holds installed dependencies."""
    path = f"{top}/{name}"
    if os.path.isdir(path):
        name = f"{name.rstrip('/')}/"
    is_known = _CACHE.search(name) or _CACHE_IF_IGNORED.search(name)
    markers = ("lcov.info", "coverage-final.json") if f"/{name}".endswith("/coverage/") else _CACHE_MARKERS
    return bool(is_known) or any(os.path.isfile(f"{path}/{marker}") for marker in markers)


def find_files_blocking_removal(top: str, ignored: Sequence[str]) -> tuple[str, ...]:
    """Name the files among the `ignored` paths that removing a worktree would lose. Raises RefusedError."""
    rules = DisposableFiles(top)
    names = []
    for entry in ignored:
        files = list(islice(rules.iter_files_to_keep(entry.rstrip("/")), _MAX_LISTED_FILES + 1))
        names += [entry] if len(files) > _MAX_LISTED_FILES else files
    return tuple(names)


class UntrackedFiles(Record):
    """A checkout's untracked files, divided into those that are work and those that may be deleted."""

    work: list[str]
    disposable: list[str]


def split_untracked_files(top: str) -> UntrackedFiles:
    names = runner.read_git_entries(top, "ls-files", "-z", "--others", "--exclude-standard")
    covered = set(filter(DisposableFiles(top).covers_untracked, names)) if names else set()
    return UntrackedFiles(work=[name for name in names if name not in covered], disposable=sorted(covered))


def list_ignored_paths(top: str, mode: str = "matching") -> list[str]:
    """List a checkout's ignored files and folders, as `git status --ignored=MODE` does. A folder ends in a slash."""
    return [entry[3:] for entry in _read_status(top, mode) if entry.startswith("!! ")]


def _read_status(top: str, ignored: str) -> list[str]:
    options = ("--porcelain=v1", "-z", "--no-renames", "--untracked-files=normal", f"--ignored={ignored}")
    return runner.read_git_entries(top, "status", *options)


@contextmanager
def record_new_files(top: str) -> Iterator[None]:
    """Record the files that appear in a worktree during its set-up as disposable, even if the set-up fails."""
    rules = DisposableFiles(top)

    def scan() -> tuple[set[str], set[str]]:
        """Return git's untracked and ignored entries, and the files at or below them that are not disposable."""
        entries = {entry for entry in _read_status(top, "traditional") if entry.startswith(("?? ", "!! "))}
        return entries, {name for entry in entries for name in rules.iter_files_to_keep(entry[3:].rstrip("/"))}

    old_entries, old_files = scan()
    try:
        yield
    finally:
        entries, files = scan()
        records = [f"{stat_signature(f'{top}/{name}')} {name}" for name in files - old_files]
        for entry in entries - old_entries:
            name = entry[3:].rstrip("/")
            is_folder = entry.endswith("/")
            if is_folder and entry.startswith("??") and is_cache(top, name):  # or a venv would be committed
                with suppress(FileExistsError), open(f"{top}/{name}/.gitignore", "xb") as rule:
                    rule.write(b"*\n")
            elif not is_folder and entry.startswith("??"):
                records.append(f"{stat_signature(f'{top}/{name}')} {name}")
            elif is_folder and os.path.basename(name) in _BUILD_FOLDERS:
                records.append(f"{_WHOLE_FOLDER} {name}")
        with open(f"{runner.read_git(top, 'rev-parse', '--absolute-git-dir')}/{RECORD_FILE}", "ab") as record:
            record.write(runner.join_with_nul(records))


def stat_signature(path: str) -> str:
    """Return a word that changes when a file is written or deleted, without reading the file."""
    try:
        status = os.lstat(path)
    except FileNotFoundError, NotADirectoryError:
        return ":"
    return f"{status.st_size}:{status.st_mtime_ns}:{status.st_mode}"


def _matches_folder(folder: str, patterns: Sequence[str]) -> bool:
    """Return whether `folder` is, or is inside, a folder that matches one of `patterns`.

    As in .gitignore, a pattern without a slash matches at any depth.
    """
    parts = folder.split("/") if folder else []
    for pattern in (entry.rstrip("/") for entry in patterns):
        pattern_parts = pattern.removeprefix("./").lstrip("/").split("/")
        if "/" not in pattern and any(fnmatchcase(part, pattern) for part in parts):
            return True
        if len(pattern_parts) <= len(parts) and all(map(fnmatchcase, parts, pattern_parts, strict=False)):
            return True
    return False


def hash_file(path: str) -> str:
    if os.path.islink(path):
        return hashlib.sha256(b"link\0" + os.readlink(os.fsencode(path))).hexdigest()
    if not os.path.isfile(path):  # reading a pipe would hang
        return "-"
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
