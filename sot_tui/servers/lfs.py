"""Git LFS in a project's copy, which is sent the pointers and not the files. Raises SotError or OSError."""

import shutil

from sot_tui.git import runner

_SKIP_DOWNLOADS = {
    "filter.lfs.clean": "git-lfs clean -- %f",
    "filter.lfs.smudge": "git-lfs smudge --skip -- %f",
    "filter.lfs.process": "git-lfs filter-process --skip",
    "filter.lfs.required": "true",
}
"""As `git lfs install --skip-smudge` sets it. A file that a task adds is stored in the copy's `.git/lfs`."""
_NO_FILTER = dict.fromkeys(_SKIP_DOWNLOADS, "") | {"filter.lfs.required": "false"}
"""The user's global settings may name git-lfs where it is not installed. A file that a task adds is a plain blob."""


def is_used(project: str, commit: str) -> bool:
    return runner.run_git(project, "grep", "-q", "-F", "filter=lfs", commit, "--", ":(glob)**/.gitattributes").ok


def keep_pointers(copy: str) -> None:
    """Have git check out pointers in the copy, its worktrees and its scratch merges, which share its settings."""
    wanted = _SKIP_DOWNLOADS if shutil.which("git-lfs") else _NO_FILTER
    entries = runner.read_git_entries(copy, "config", "--local", "--list", "-z")
    for key, value in wanted.items():
        if f"{key}\n{value}" not in entries:
            runner.read_git(copy, "config", "--local", "--replace-all", key, value)
