"""A list of changes hides nothing that would land, and says what it does not know."""

import os
import time

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.base.git.status import ChangedFile
from sot_tui.work import changes, diff, earlier_changes, summary
from sot_tui.work.changes import GitSnapshot
from tests.worktrees.conftest import shop

__all__ = ["shop"]
pytestmark = pytest.mark.guard


def test_earlier_changes_are_the_recorded_files_while_they_are_untouched(shop):
    top = str(shop.top)
    shop.sh("echo 1 >a; echo 1 >b")
    earlier_changes.record_earlier_changes(top)
    shop.sh("echo 22 >b; echo 1 >c")
    assert earlier_changes.find_earlier_changes(top, "abc") == (("a",), ("b",))
    shop.sh("rm a b c")
    earlier_changes.record_earlier_changes(top)
    assert earlier_changes.find_earlier_changes(top, "abc") == ((), ())
    assert earlier_changes.find_earlier_changes(top, ["one"], time.time() + 3600).untouched == ("one",)
    shop.sh("git worktree add -q ../linked; echo 1 >../linked/a")
    earlier_changes.record_earlier_changes(linked := f"{shop.parent}/linked")
    assert earlier_changes.find_earlier_changes(linked, "a") == ((), ())


def test_snapshot_shows_committed_work_in_an_earlier_file_and_names_what_it_did_not_read(shop, monkeypatch):
    shop.sh("git switch -qc work; save one 2; echo 3 >one")
    earlier_changes.record_earlier_changes(str(shop.top))
    shop.sh("echo 1 >a; echo 1 >z; echo 1 >locked")
    monkeypatch.setattr(changes, "MAX_FILES", 3)
    access = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: not str(path).endswith("/locked") and access(path, mode))
    shop.sh("echo 1 >zz")
    files = changes.read_git_snapshot(str(shop.top)).files
    assert {file.path: file.note for file in files} == {
        "a": "",
        "locked": "unreadable",
        "one": "",
        "z": "",
        "zz": "not read",
    }


def test_worktree_counts_as_merged_only_if_all_its_own_work_has_landed(shop):
    def take(last=None):
        return changes.read_git_snapshot(f"{shop.parent}/a", last=last)

    shop.sh("git worktree add -qb wt/a ../a")
    assert not (empty := take()).has_landed
    shop.sh("save a 1", at="a")
    assert ((unmerged := take(empty)).ahead, unmerged.has_landed) == (1, False)
    assert unmerged._replace(has_landed=True, files=()).to_git_status_summary().is_merged
    assert not unmerged._replace(has_landed=True).to_git_status_summary().is_merged
    shop.sh('git reset -q "$(git commit-tree -m Other HEAD^{tree})"')
    assert "no common history" in take().notes


def test_summary_claims_nothing_that_is_unknown_and_shows_its_age():
    assert summary.build_git_summary_parts(GitSnapshot(0).to_git_status_summary(), 0) == []
    assert summary.build_git_summary_parts(GitSnapshot(0, files=()).to_git_status_summary(), 120) == [
        "no changes (2m ago)"
    ]


def test_diff_reveals_invisible_changes_and_refuses_a_malformed_patch():
    assert diff.reveal_hidden_characters("é\u200b\udcfc") == "é<U+200B><FC>"
    file = ChangedFile("a", "modified", "", 1, 1)
    assert [line.text for line in diff.parse_patches(file, ("@@ -1 +1 @@\n-a\n+a\r\n",))] == ["a", "a\r"]
    with pytest.raises(UnreadableError):
        diff.parse_patches(file, ("@@ -1,5 +1,5 @@\n-a\n",))


def test_patch_when_too_long_to_send_then_it_is_left_out(monkeypatch):
    class Reader:
        def read_output_bytes(self, *_):
            return b"diff --git a b\nindex 1..2\n@@ -1 +1 @@\n-a\n+b\n"

    file = ChangedFile("a", "modified", "", 1, 1, "", ("1", "2"))
    assert diff.read_patches(Reader(), "", "", (file,))["a"]
    monkeypatch.setattr(diff, "MAX_PATCH_CHARS", 5)
    assert diff.read_patches(Reader(), "", "", (file,)) == {"a": ()}


def test_snapshot_leaves_out_own_worktrees_and_is_outdated_if_the_head_moves_meanwhile(shop, monkeypatch):
    shop.sh("git worktree add -q inner")
    locate = changes.checkout.locate_checkout
    monkeypatch.setattr(
        changes.checkout, "locate_checkout", lambda *args: (locate(*args), shop.sh("git commit -qm B --allow-empty"))[0]
    )
    snapshot = changes.read_git_snapshot(str(shop.top))
    assert (snapshot.clean, snapshot.is_outdated()) == (True, True)
