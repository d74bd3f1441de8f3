"""This program's version, shared by `sot-tui`, `sotd` and the socket protocol.

The version includes the commit: `1.2.0+g1a2b3c4`. A build or `git archive` writes the commit to the file COMMIT; in a
clone it is read from git's files. The result is cached, so an upgrade does not change a running process's version.
"""

import os
from functools import cache
lazy import subprocess
lazy from importlib.metadata import PackageNotFoundError, version as installed

from sot_tui.base.records import Record

RELEASE = "0.9.0"
UNKNOWN = "(not installed)"
INSTALLATION = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
"""The folder that holds this package: a `site-packages`, or a clone."""


class Build(Record):
    """One build of this program."""

    version: str
    commit_time: str = ""
    """In epoch seconds, or "" if it is unknown."""

    def is_older_than(self, other: Build) -> bool:
        """Compare the releases, and within one release the commit times. What is unknown is not older."""
        ours, theirs = _parse_release(self.version), _parse_release(other.version)
        if not (ours and theirs):
            return False
        if ours == theirs and self.commit_time.isdecimal() and other.commit_time.isdecimal():
            return int(self.commit_time) < int(other.commit_time)
        return ours < theirs


def get_running_build() -> Build:
    return Build(get_package_version(), read_commit_time())


def _parse_release(version: str) -> tuple[int, ...]:
    numbers = version.partition("+")[0].split(".")
    return tuple(map(int, numbers)) if all(map(str.isdecimal, numbers)) else ()


@cache
def get_package_version(package: str = "sot-tui", fallback: str = UNKNOWN) -> str:
    """Return the version of this program, or of another installed package."""
    if package == "sot-tui":
        return format_version(read_build_commit())
    try:
        return installed(package)
    except PackageNotFoundError:
        return fallback


def format_version(commit: str) -> str:
    """Return the version string for a commit, or just the release number if the commit is unknown."""
    return f"{RELEASE}+g{commit}" if commit else RELEASE


def read_build_commit(root: str = INSTALLATION) -> str:
    """Return the short hash of the commit that this program was built from, or "" if it is unknown.

    If the build had uncommitted changes, the hash is followed by a dot and a suffix.
    """
    recorded = _read_text_file(f"{root}/sot_tui/COMMIT")
    if recorded.startswith("$"):  # in a clone, the file still holds the placeholder that `git archive` fills in
        recorded = _read_head_commit(root)
    name, dot, changes = recorded.partition(".")
    return f"{name[:7]}{dot}{changes}" if name and not name.strip("0123456789abcdef") else ""


@cache
def read_commit_time(root: str = INSTALLATION) -> str:
    """Return the time of this build's commit in epoch seconds, or "" if it is unknown.

    The time tells which of two builds of the same release is newer.
    """
    recorded = _read_text_file(f"{root}/sot_tui/COMMIT_TIME")
    if recorded.startswith("$"):
        recorded = run_git(root, "log", "-1", "--no-show-signature", "--format=%ct")
    return recorded if recorded.isdecimal() else ""


def _read_head_commit(root: str) -> str:
    """Return the commit that a clone or a worktree has checked out."""
    # In a worktree, `.git` is a file that names the git folder.
    git_dir = os.path.join(root, _read_text_file(f"{root}/.git").removeprefix("gitdir: ") or ".git")
    head = _read_text_file(f"{git_dir}/HEAD")
    if not head.startswith("ref: "):
        return head
    branch = head.removeprefix("ref: ")
    common_dir = os.path.join(git_dir, _read_text_file(f"{git_dir}/commondir"))
    # A ref that is packed or in a reftable has no file, so git must be asked.
    return _read_text_file(f"{common_dir}/{branch}") or run_git(root, "rev-parse", "HEAD")


def run_git(root: str, *args: str) -> str:
    """Run git on the clone at exactly `root` and return its output; empty if git is missing or fails."""
    command = ["git", "--git-dir=.git", *args]
    environ = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    try:
        result = subprocess.run(
            command, cwd=root, env=environ, stdin=subprocess.DEVNULL, capture_output=True, check=True
        )
    except OSError, subprocess.CalledProcessError:
        return ""
    return os.fsdecode(result.stdout).strip()


def _read_text_file(path: str) -> str:
    try:
        with open(path, "rb") as file:
            return os.fsdecode(file.read()).strip()
    except OSError, ValueError:
        return ""


def format_dashboard_client_name(pid: int) -> str:
    """Return the name under which a dashboard appears in the daemon's list of connected clients."""
    return f"dashboard-{pid}"
