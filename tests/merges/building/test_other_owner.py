"""The scratch worktree of a project that another user owns."""

import subprocess

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import side_folders
from sot_tui.git.merges import plan as plans, planning
from sot_tui.git.merges.context import MergeContext
from tests.merges.project import merge_one
from tests.support import git_3
from tests.worktrees.e2e.test_worktrees import PERSON

SCRIPT = """
git init -qb main lib; (cd lib; touch code; git add code; git commit -qm code)
git init -qb main shop; cd shop; git -c protocol.file.allow=always submodule -q add ../lib; git commit -qm lib
git worktree add -qb work ../work; (cd ../work; touch new; git add new; git commit -qm new)
git config sot-tui.check 'test -e lib/code'
for folder; do git config --global --add safe.directory "$folder"; done
"""


@pytest.mark.parametrize("is_trusted", [True, False])
@pytest.mark.guard
def test_submodule_is_checked_out_only_if_git_trusts_its_checkout(tmp_path, monkeypatch, is_trusted):
    git_3.use_or_skip(monkeypatch)
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    scratch = side_folders.get_path(side_folders.SCRATCH, f"{tmp_path}/shop/.git")
    trusted = [tmp_path / "shop", tmp_path / "work", f"{scratch}/*"]
    if is_trusted:
        trusted.append(tmp_path / "shop/lib")
    subprocess.run(["sh", "-ec", SCRIPT, "sh", *trusted], cwd=tmp_path, check=True)
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    home = get_current_comm_home()
    context = MergeContext(home, list, lambda _: None, lambda _: None)
    plan = planning.plan_merge(home, f"{tmp_path}/work", [], "main", clean=False)
    result = merge_one(context, plan, plans.MergeOptions("merge", clean=False))
    assert result.ok == is_trusted, result.message
    assert is_trusted or "dubious ownership" in result.message
