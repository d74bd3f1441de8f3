"""Git runs for a git folder exactly if it accepts a checkout of it, whatever the user's `safe.*` settings are."""

import os

import pytest

from sot_tui.base.errors import SotError
from sot_tui.git import checkout, repos, runner
from sot_tui.git.runner import GitReader

START = "git init -qb main shop; git -C shop commit -q --allow-empty -m first; "
BARE = "git clone -q --bare shop api.git; git --git-dir=api.git worktree add -q tree main"
LAYOUTS = {
    "usual": ("git clone -q shop api", "api", "api/.git"),
    "hidden bare": ("git clone -q --bare shop api/.bare; echo 'gitdir: .bare' >api/.git", "api", "api/.bare"),
    "bare": (BARE, "tree", "api.git"),
    "separate": ("git clone -q --separate-git-dir=store shop api", "api", "store"),
}
"""A script, the checkout that it makes, and its shared git folder."""
EXPLICIT = "git config --global safe.bareRepository explicit"
either_runner = pytest.mark.parametrize(
    "read", [runner.read_git, lambda folder, *args: GitReader(folder).read_output_text(*args)], ids=["run", "reader"]
)


@pytest.fixture(autouse=True)
def git_with_safe_settings(sh):
    if not sh(f"{EXPLICIT}; git init -q --bare probe; git -C probe rev-parse 2>/dev/null || echo refused"):
        pytest.skip("this git has no safe.bareRepository")


@either_runner
@pytest.mark.parametrize("layout", LAYOUTS)
def test_git_folder_of_a_trusted_checkout_is_used_under_both_safe_settings(sh, tmp_path, monkeypatch, read, layout):
    script, top, common = LAYOUTS[layout]
    sh(f"{START}{script}; git config --global safe.directory '{tmp_path / top}'")
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    main = repos.find_repository(str(tmp_path / top)).main
    assert main.branch == "main"
    assert repos.find_common_git_folder(main.path) == str(tmp_path / common)
    assert read(str(tmp_path / common), "log", "--format=%s") == "first"


@either_runner
@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.guard
def test_git_folder_of_a_distrusted_checkout_is_refused(sh, tmp_path, monkeypatch, read, layout):
    script, _, common = LAYOUTS[layout]
    sh(f"{START}{script}; git config --global safe.bareRepository all")
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    with pytest.raises(SotError, match="dubious ownership"):
        read(str(tmp_path / common), "log")


@pytest.mark.guard
def test_bare_repository_that_only_claims_a_trusted_worktree_is_refused(sh, tmp_path):
    sh(f"{START} git -C shop worktree add -q ../tree; git clone -q --bare shop tree/embedded")
    sh("cp -R shop/.git/worktrees tree/embedded/")
    assert "cannot use bare repository" in runner.run_git(str(tmp_path / "tree/embedded"), "log").error


def test_own_bare_repository_is_still_used_after_its_last_worktree_is_removed(sh, tmp_path):
    sh(START + BARE)
    common = str(tmp_path / "api.git")
    runner.read_git(common, "worktree", "remove", str(tmp_path / "tree"))
    assert runner.read_git(common, "log", "--format=%s") == "first"


@pytest.mark.guard
def test_trust_in_a_bare_repository_of_another_user_ends_with_its_setting(sh, tmp_path, monkeypatch):
    sh(f"{START}{BARE}; git config --global safe.directory '{tmp_path}/tree'")
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    assert runner.run_git(str(tmp_path / "api.git"), "log").ok
    sh("git config --global --unset safe.directory")
    assert not runner.run_git(str(tmp_path / "api.git"), "log").ok


@pytest.mark.parametrize("layout", LAYOUTS)
def test_git_folder_is_not_taken_for_a_checkout(sh, tmp_path, layout):
    script, top, common = LAYOUTS[layout]
    sh(START + script)
    repos.find_repository(str(tmp_path / top))
    with pytest.raises(checkout.NoRepositoryError):
        checkout.find_checkout(str(tmp_path / common))


def test_separate_git_folder_does_not_become_its_own_work_tree(sh, tmp_path):
    sh(START + LAYOUTS["separate"][0])
    main = repos.find_repository(str(tmp_path / "api")).main
    assert "must be run in a work tree" in runner.run_git(main.path, "status").error
