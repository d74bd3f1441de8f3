"""Which version of this program runs, and what a window of it is called: one answer for both doors and for the wire.

A version names its commit: `0.1.0+g5de0a98`. A build and `git archive` write the commit into the file COMMIT; in a
clone it is read from git's files. A process keeps its first answer, so an upgrade under it does not change what it is.
"""

from __future__ import annotations

import os
from functools import cache

RELEASE = "0.1.0"
UNKNOWN = "(not installed)"
_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))


@cache
def version(package: str = "sot-tui", otherwise: str = UNKNOWN) -> str:
    """Return the version of this program, or of another package as it is installed."""
    if package == "sot-tui":
        return version_of(commit())
    from importlib.metadata import PackageNotFoundError, version as installed  # noqa: PLC0415  (few ask, and it is dear)

    try:
        return installed(package)
    except PackageNotFoundError:
        return otherwise


def version_of(commit: str) -> str:
    """Return the version of a commit; the bare release if the commit is unknown."""
    return f"{RELEASE}+g{commit}" if commit else RELEASE


def commit(root: str = _ROOT) -> str:
    """Return the short commit of the package in a folder, with the build's mark for changes; empty if unknown."""
    stamp = _text(f"{root}/sot_tui/COMMIT")
    name, dot, changes = (_head(root) if stamp.startswith("$") else stamp).partition(".")
    return f"{name[:7]}{dot}{changes}" if name and not name.strip("0123456789abcdef") else ""


@cache
def build_time(root: str = _ROOT) -> str:
    """Return the commit's time in epoch seconds, which orders the builds of one release; empty if unknown."""
    stamp = _text(f"{root}/sot_tui/COMMIT_TIME")
    if stamp.startswith("$"):
        stamp = git(root, "log", "-1", "--no-show-signature", "--format=%ct")
    return stamp if stamp.isdecimal() else ""


def _head(root: str) -> str:
    """Return the commit that a clone or a worktree has checked out."""
    own = os.path.join(root, _text(f"{root}/.git").removeprefix("gitdir: ") or ".git")
    head = _text(f"{own}/HEAD")
    if not head.startswith("ref: "):
        return head
    branch, shared = head.removeprefix("ref: "), os.path.join(own, _text(f"{own}/commondir"))
    return _text(f"{shared}/{branch}") or git(root, "rev-parse", "HEAD")  # packed, or in a reftable


def git(root: str, *words: str) -> str:
    """Return what git says of the clone in exactly this folder; empty if there is no clone or no git."""
    import subprocess  # noqa: PLC0415  (an installed package never asks)

    command = ["git", "--git-dir=.git", *words]
    environ = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    try:
        ran = subprocess.run(command, cwd=root, env=environ, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return ""
    return os.fsdecode(ran.stdout).strip()


def _text(path: str) -> str:
    try:
        with open(path, "rb") as file:
            return os.fsdecode(file.read()).strip()
    except (OSError, ValueError):
        return ""


def window_name(pid: int) -> str:
    """Return how a window is called where the connections of a daemon are named: it has no handle of its own."""
    return f"dashboard-{pid}"
