"""The scratch worktree borrows a repository's objects and settings, so each kind of repository is merged and undone."""

import subprocess

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.merges import plan as plans, planning, undo
from sot_tui.git.merges.context import MergeContext
from tests.merges.project import merge_one
from tests.worktrees.e2e.test_worktrees import PERSON

SCRIPT = """
git init -qb main {init} main; cd main; mkdir d e; echo 1 >d/a; echo 1 >e/b; git add .; git commit -qm one
git commit -q --allow-empty -m two; git config uploadpack.allowFilter true; url="file://$PWD"; {clone}
git worktree add -qb work ../work main; (unset GIT_DIR; cd ../work; echo n >n; git add n; git commit -qm new)
git config sot-tui.check 'cat n d/a e/b'; {then}
"""
MOVE_ON = "git commit -q --allow-empty -m three"
KINDS = {
    "sha256": {"init": "--object-format=sha256"},
    "bare": {
        "clone": 'git clone -q --bare "$url" ../clone.git; cd ../clone.git; export GIT_DIR=.',
        "then": "git config merge.ff false",
    },
    "shallow": {"clone": 'git clone -q --depth 1 "$url" ../clone; cd ../clone'},
    "partial": {"clone": 'git clone -q --filter=blob:none "$url" ../clone; cd ../clone'},
    "sparse": {"then": f"git sparse-checkout init --cone; git sparse-checkout set d; {MOVE_ON}"},
}


@pytest.mark.parametrize("kind", KINDS)
def test_merge_in_an_unusual_repository_is_checked_landed_and_undone(kind, tmp_path, monkeypatch):
    def git(*words):
        return subprocess.check_output(["git", *words], cwd=folder / "work", text=True)

    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    folder = tmp_path / "a \"b' ä#;$x"
    folder.mkdir()
    script = SCRIPT.format(**{"init": "", "clone": ":", "then": MOVE_ON} | KINDS[kind])
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True)
    home = get_current_comm_home()
    output = []
    before = git("rev-parse", "main")
    context = MergeContext(home, list, lambda _: None, output.append)
    plan = planning.plan_merge(home, f"{folder}/work", [], "main", clean=False)
    assert merge_one(context, plan, plans.MergeOptions("merge", clean=False)).ok
    assert (b"".join(output), git("show", "main:n")) == (b"n\n1\n1\n", "n\n")
    git("fsck", "--connectivity-only")
    assert undo.execute_undo(context, undo.plan_undo(home, f"{folder}/work", [])).ok
    assert git("rev-parse", "main") == before
