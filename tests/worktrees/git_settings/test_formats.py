"""Repositories whose refs are in a reftable, and whose objects have SHA-256 ids."""

import pytest

from sot_tui.base import about
from sot_tui.git import runner
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.branches.resets import read_resets
from sot_tui.git.copies import ProjectCopy
from sot_tui.git.runner import GitReader
from sot_tui.servers.creating import create_copy
from tests.merges.prepared import raising

pytestmark = pytest.mark.usefixtures("with_git_3")

HISTORY = """
git init -qb main --ref-format={ref_format} shop; cd shop
for text in 1 2 3; do echo $text >file; git add file; git commit -qm $text; done
git worktree add -q ../tree
"""
either_format = pytest.mark.parametrize("ref_format", ["files", "reftable"])


@either_format
@pytest.mark.parametrize("folder", ["shop", "tree"])
@pytest.mark.parametrize("command", ["cherry-pick", "revert"])
@pytest.mark.guard
def test_operation_that_has_stopped_at_a_conflict_is_noticed(sh, tmp_path, ref_format, folder, command):
    sh(HISTORY.format(ref_format=ref_format))
    assert read_operation(str(tmp_path / folder)) == ""
    sh(f"! git -C {folder} {command} HEAD~ 2>&1")
    assert read_operation(str(tmp_path / folder)) == f"a {command}"


@either_format
def test_reset_is_found_also_after_the_branch_is_renamed(sh, tmp_path, ref_format):
    sh(HISTORY.format(ref_format=ref_format))
    common = str(tmp_path / "shop/.git")
    assert read_resets(common, "main") == ("main", ())
    old = sh("cd shop; git rev-parse HEAD; git reset -q --hard; git reset -q --hard HEAD~")
    assert [reset.old for reset in read_resets(common, "main").resets] == [old]
    sh("git -C shop branch -m trunk")
    branch, resets = read_resets(common, "main")
    assert (branch, [reset.old for reset in resets]) == ("trunk", [old])


def test_reflog_of_an_unchanged_reftable_is_read_once(sh, tmp_path, monkeypatch):
    sh(HISTORY.format(ref_format="reftable"))
    first = read_resets(str(tmp_path / "shop/.git"), "main")
    monkeypatch.setattr(GitReader, "read_output_bytes", raising(AssertionError("git was started")))
    assert read_resets(str(tmp_path / "shop/.git"), "main") == first


def test_git_waits_longer_for_the_lock_that_all_refs_share(tmp_path):
    assert runner.read_git(str(tmp_path), "config", "reftable.lockTimeout") == "5000"


def test_version_names_the_commit_of_a_clone_with_a_reftable(sh, tmp_path):
    sh(HISTORY.format(ref_format="reftable") + "mkdir sot_tui; echo '$Format:%H$' >sot_tui/COMMIT")
    assert about.read_build_commit(str(tmp_path / "shop")) == sh("git -C shop rev-parse HEAD")[:7]


@pytest.mark.parametrize("object_format", ["sha1", "sha256"])
def test_copy_on_a_server_has_the_projects_object_format(sh, tmp_path, object_format):
    create_copy(str(tmp_path / "copy"), ProjectCopy("home", "/src/shop"), object_format)
    assert sh("git -C copy rev-parse --show-object-format") == object_format
