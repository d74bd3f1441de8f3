"""Listing the worktrees while another git creates one."""

import subprocess

from sot_tui.work import git


def test_listing_is_repeated_when_a_worktrees_file_vanishes_under_git(tmp_path, monkeypatch):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    # The race is too narrow to provoke, so its error is played once.
    failures = [git.GitResult(False, b"", "fatal: failed to read '.git/worktrees/a/locked': No such file or directory")]
    real_run = git.run
    monkeypatch.setattr(git, "run", lambda *args: failures.pop() if failures else real_run(*args))
    assert git.find_repository(str(tmp_path)).main.path == str(tmp_path.resolve())
