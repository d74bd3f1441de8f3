"""Resolves a path to the spelling that the kernel reports for it, so that two paths can be compared as strings."""

import os
import sys
from contextlib import suppress
lazy import unicodedata


def realpath_with_on_disk_case(path: str) -> str:
    """Like `os.path.realpath`, but also give each name the letter case and Unicode form that it has on disk.

    A Mac opens `~/src/API` when the folder is `api`, but reports `api` as a process's working folder and in file
    events. Names that cannot be looked up are left as they are.
    """
    real = os.path.realpath(path)
    names_are_exact = sys.platform == "linux"
    if names_are_exact or _is_current_directory(real):
        return real
    stored = "/"
    for name in real.split("/")[1:]:
        stored = os.path.join(stored, _find_on_disk_spelling(stored, name))
    return stored


def _is_current_directory(path: str) -> bool:
    """Return whether `path` is exactly the current working directory.

    Such a path already has its on-disk letter case, so the caller need not list each of its folders to find that out.
    """
    try:
        return path == os.getcwd()
    except OSError:
        return False


def _find_on_disk_spelling(folder: str, name: str) -> str:
    with suppress(OSError):
        entries = os.listdir(folder)
        if name not in entries and os.path.lexists(os.path.join(folder, name)):
            wanted = _normalize_case_and_unicode(name)
            for entry in entries:
                if _normalize_case_and_unicode(entry) == wanted:
                    return entry
    return name


def _normalize_case_and_unicode(name: str) -> str:
    return unicodedata.normalize("NFD", name.casefold())
