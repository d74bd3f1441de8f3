"""What is read of real repositories, and that reading leaves them alone."""

import json
import os
import shutil
import subprocess
import tempfile
import time

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git import changes, checkout, diff, earlier_changes, new_worktree, summary
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.earlier_changes import EarlierChanges
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.values import DiffRange
from sot_tui.git.status import NO_BASE, ChangedFile, GitStatus
from tests.reviews.repos import CODE, commit, file_stats, files_below, git, repository, review_folder
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.screens.real_engine import put_entries
from tests.system.e2e.test_json import asked
from tests.worktrees.conftest import shop

__all__ = ["shop"]


def test_changes_of_every_kind_are_listed_and_the_repository_is_untouched(tmp_path):
    repo = repository(tmp_path / 'a: "b\\\nc')
    commit(repo, gone="gone\n", run="run\n", link="link\n", folder="folder\n")
    git(repo, "branch", "-f", "main")
    commit(repo, done="a\nb\n")
    (repo / "cart.py").rename(repo / "basket.py")
    for name in ("gone.py", "link.py", "folder.py"):
        (repo / name).unlink()
    (repo / "link.py").symlink_to("nowhere")
    (repo / "folder.py").mkdir()
    (repo / "folder.py/in").write_text("x")
    (repo / "run.py").chmod(0o755)
    (repo / "logo").write_bytes(b"\0\1")
    (repo / "dump").touch()
    os.truncate(repo / "dump", changes.MAX_FILE_BYTES + 1)
    (repo / ":(top)*\t\n\x1b").write_bytes(b"diff --git a b\n@@ -1 +1 @@\n\xff\x0c\rx\n")
    git(repo, "init", "inner")
    os.utime(repo / "done.py", (1, 1))  # git would like to refresh its index
    before = files_below(repo / ".git")
    found = review_folder(repo)
    assert file_stats(found) == {
        ":(top)*\t\n\x1b": ("added", "", 3, 0),
        "basket.py": ("renamed", "", 0, 0),
        "done.py": ("added", "", 2, 0),
        "dump": ("added", "too large", None, None),
        "folder.py": ("deleted", "", 0, 1),
        "folder.py/in": ("added", "", 1, 0),
        "gone.py": ("deleted", "", 0, 1),
        "inner": ("added", "repository", None, None),
        "link.py": ("modified", "link", 1, 1),
        "logo": ("added", "binary", None, None),
        "run.py": ("modified", "mode +x", 0, 0),
    }
    for one in found.files:
        signs = [row.sign for row in found.rows[one.path]]
        assert (signs.count("+"), signs.count("-")) == (one.added or 0, one.removed or 0)
    assert (found.snapshot.base, found.snapshot.ahead, found.snapshot.behind, found.snapshot.clean) == (
        "main",
        1,
        0,
        False,
    )
    assert "done.py" not in file_stats(review_folder(repo, DiffRange.UNCOMMITTED))
    assert files_below(repo / ".git") == before


@pytest.mark.parametrize(
    ("steps", "folder", "notes", "ahead"),
    [
        ([], "..", ("no repository",), None),
        ([], "nowhere", ("folder is gone",), None),
        (["checkout --detach"], "", ("detached",), 1),
        (["checkout main"], "", ("no base",), None),
        (["branch master"], "", ("no base",), None),
        (["rebase -x false main"], "", ("rebase under way",), 1),
        (["init new"], "new", ("no commits", "no base"), None),
        (["checkout --orphan other", "commit -m Other"], "", ("no common history",), None),
        (["clone --no-local --depth 1 . flat"], "flat", ("shallow",), 0),
        (["submodule add ./ sub"], "sub", ("submodule",), 0),
    ],
)
def test_unusual_checkout_is_labelled(repo, steps, folder, notes, ahead):
    commit(repo, more="x\n")
    for step in steps:
        git(repo, *step.split(), check=False)
    facts = changes.read_git_snapshot(str(repo / folder))
    assert (facts.notes, facts.ahead) == (notes, ahead)


def test_conflict_and_submodule_are_both_shown(repo):
    git(repo, "checkout", "main")
    commit(repo, cart="theirs\n")
    git(repo, "checkout", "work")
    git(repo, "submodule", "add", "./", "sub")
    commit(repo, cart="ours\n")
    git(repo, "merge", "main", check=False)
    (repo / "sub/cart.py").write_text("dirty")
    found = review_folder(repo, DiffRange.UNCOMMITTED)
    assert found.snapshot.notes == ("merge under way",)
    assert file_stats(found) == {"cart.py": ("modified", "", 4, 0), "sub": ("modified", "submodule", None, None)}


def test_nothing_is_guessed_when_git_hangs(repo, gh):
    shutil.copy(gh.folder / "gh", gh.folder / "git")
    gh.set_script("sleep 1000")
    facts = changes.read_git_snapshot(str(repo), 0.1)
    assert (facts.notes, facts.files, facts.clean) == (("changes not known: git took too long",), None, None)


@pytest.mark.slow
def test_diff_since_the_last_look_shows_only_the_new_lines_of_the_agent(repo):
    (repo / "new.py").write_text("one\n")
    assert (
        file_stats(review_folder(repo, writes=False))
        == file_stats(review_folder(repo))
        == {"new.py": ("added", "", 1, 0)}
    )
    commit(repo, new="one\ntwo\n")
    git(repo, "checkout", "main")
    commit(repo, others="x\n")
    git(repo, "rebase", "main", "work")
    assert (
        file_stats(review_folder(repo, writes=False))
        == file_stats(review_folder(repo))
        == {"new.py": ("modified", "", 1, 0)}
    )
    assert not review_folder(repo).files
    git(repo, "commit", "--amend", "-m", "Other words")
    git(repo, "update-ref", "-d", "ORIG_HEAD")
    git(repo, "reflog", "expire", "--expire=now", "--all")
    git(repo, "gc", "--prune=now")
    found = review_folder(repo)
    assert "no longer stored" in found.note
    assert file_stats(found) == {"new.py": ("added", "", 2, 0)}


def test_review_closed_while_git_still_writes_ends_cleanly_and_leaves_nothing(repo, tmp_path, monkeypatch):
    """A read-only dashboard that was left just then ended with "Directory not empty"."""
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    kept = ReviewDiffReader(os.environ, writes=False)
    rmdir = os.rmdir
    kept.take_snapshot(str(repo))

    def too_late(folder, **how):
        os.mkdir(f"{folder}/2b")
        rmdir(folder, **how)

    with monkeypatch.context() as patch:
        patch.setattr(os, "rmdir", too_late)
        kept.close()
    kept.take_snapshot(str(repo))
    assert not list(scratch.iterdir())


def test_opening_all_folds_shows_both_versions_in_full(repo):
    new = CODE.replace("= 10\n", "= 10\nmore\n").replace("value_30 = 30\n", "")
    commit(repo, cart=new)
    rows = review_folder(repo).rows["cart.py"]
    hidden = {row: new.splitlines()[row.new - 1 :][: row.hidden_count or None] for row in rows}
    rows = [
        one
        for row in rows
        for one in (diff.expand_collapsed_lines(row, hidden[row]) if row.sign == diff.FOLD else [row])
    ]
    assert [(row.old, row.text) for row in rows if row.old] == list(enumerate(CODE.splitlines(), 1))
    assert [(row.new, row.text) for row in rows if row.new] == list(enumerate(new.splitlines(), 1))


def test_small_files_are_still_shown_when_a_diff_is_too_long(repo):
    commit(repo, huge="x\n" * (diff.MAX_LINES + 1), small="y\r\n")
    rows = review_folder(repo).rows
    assert [row.text for row in rows["huge.py"] + rows["small.py"]] == ["Too many lines to show here", "y"]


def test_only_the_new_words_are_marked_in_similar_lines():
    assert diff.mark_changed_words("f(a, new)", "f(a, old)") == [sign == "^" for sign in "     ^^^ "]
    assert not diff.mark_changed_words("return total", "import os")


def test_command_and_list_show_the_changes_of_an_agent_that_is_not_running(repo, tmp_path, comm_home):
    tree = tmp_path / new_worktree.create_worktree(str(repo), "fix").path
    commit(tree, fix="a\n")
    commit(repo, other="b\n")
    box = CliSandbox(tmp_path)
    put_entries(
        comm_home, fix={"root": str(tree)}, plain={"root": str(box.work)}, far={"root": "/nowhere", "host": "far"}
    )
    said = asked(box, "changes", "@fix")
    assert [said[key] for key in ("branch", "base", "ahead", "behind", "clean")] == ["wt/fix", "work", 1, 1, True]
    assert [(one["path"], one["added"], one["removed"]) for one in said["files"]] == [("fix.py", 1, 0)]
    listed = {one["handle"]: one["git"] for one in asked(box, "list")["agents"]}
    assert (listed["fix"]["files"], listed["plain"]["notes"], listed["far"]) == (said["files"], ["no repository"], None)
    assert (
        "wt/fix · 1 file changed +1 · 1 ahead, 1 behind work · all committed" in box.run("changes", "fix")[1].decode()
    )
    for name, why in {"plain": b"no repository", "far": b"is on far", "fox": b"perhaps @fix"}.items():
        code, out, err = box.run("changes", name)
        assert (code, out, why in err) == (1, b"", True)
    assert json.loads(box.run("changes", "plain", "--json")[1])["files"] is None
    assert box.run("changes")[0] == 2


@pytest.mark.parametrize(
    "work",
    [
        "echo x >a/b/c; git add a; echo y >a/d; git mv cart.py ':[e]*'; mkdir -p n/e; echo >n/e/w; git add -N n",
        "rm -r a cart.py; echo x >a; mkdir cart.py; echo x >cart.py/in",
        "git rm -r --cached a; rm a/b/c; echo x >new; git add new; rm new",
        "rm -r ./*",
        "mkdir $(seq 201); for n in $(seq 201); do echo >$n/x; done; echo x >a/d",
        "git config core.fileMode false; git config core.autocrlf input; chmod +x a/d; printf 'x\\r\\n' >>a/d",
        (
            "git config status.showStash true; git config status.branch true; git config diff.suppressBlankEmpty true;"
            "git update-ref --create-reflog refs/stash HEAD; echo x >>a/b/c"
        ),
        "git sparse-checkout init --cone; echo x >cart.py",
    ],
    ids=["staged", "swapped", "unstaged", "emptied", "many folders", "modes", "settings", "sparse"],
)
def test_tree_written_from_only_the_changed_folders_equals_what_git_would_commit(repo, work):
    start = "mkdir -p a/b ':[e]*'; echo >a/b/c; printf 'd\\r\\n' >a/d; echo >':[e]*/f'"
    subprocess.run(["sh", "-ec", start], cwd=repo, check=True)
    commit(repo)
    subprocess.run(["sh", "-ec", work], cwd=repo, check=True)
    found = review_folder(repo, DiffRange.UNCOMMITTED)
    git(repo, "add", "-A")
    assert found.snapshot.tree == git(repo, "write-tree")


@pytest.mark.slow
def test_snapshot_is_outdated_if_the_agent_commits_during_the_base_lookup(repo, monkeypatch):
    add_base_branch_and_status_notes = checkout.add_base_branch_and_status_notes

    def commit_first(located, reader):
        commit(repo, late="late\n")
        return add_base_branch_and_status_notes(located, reader)

    assert not changes.read_git_snapshot(str(repo)).is_outdated()
    monkeypatch.setattr(checkout, "add_base_branch_and_status_notes", commit_first)
    assert changes.read_git_snapshot(str(repo)).is_outdated()


def test_snapshot_knows_the_branch_but_not_the_changes_if_only_git_status_fails(repo):
    (repo / git(repo, "rev-parse", "--git-path", "index").strip()).write_bytes(b"no index")
    snapshot = changes.read_git_snapshot(str(repo))
    assert (snapshot.base, snapshot.clean, snapshot.files) == ("main", None, None)
    assert snapshot.notes[-1].startswith("changes not known: ")


@pytest.mark.parametrize(("top", "notes"), [("/src/shop", []), ("/src/cart", ["no base branch"])])
def test_only_a_worktree_gets_a_note_about_a_missing_base(top, notes):
    status = GitStatus(top=top, common="/src/shop/.git", notes=(NO_BASE,))
    assert summary.list_git_status_notes_for_display(status) == notes


@pytest.mark.guard
def test_earlier_changes_are_the_recorded_files_while_they_are_untouched(shop):
    top = str(shop.top)
    shop.sh("echo 1 >a; echo 1 >b")
    earlier_changes.record_earlier_changes(top)
    shop.sh("echo 22 >b; echo 1 >c")
    assert earlier_changes.find_earlier_changes(top, "abc") == EarlierChanges(("a",), ("b",))
    shop.sh("rm a b c")
    earlier_changes.record_earlier_changes(top)
    assert earlier_changes.find_earlier_changes(top, "abc") == EarlierChanges((), ())
    assert earlier_changes.find_earlier_changes(top, ["one"], time.time() + 3600).untouched == ("one",)
    shop.sh("git worktree add -q ../linked; echo 1 >../linked/a")
    earlier_changes.record_earlier_changes(linked := f"{shop.parent}/linked")
    assert earlier_changes.find_earlier_changes(linked, "a") == EarlierChanges((), ())


@pytest.mark.guard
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


@pytest.mark.guard
def test_worktree_counts_as_merged_only_if_all_its_own_work_has_landed(shop):
    def take(last=None):
        return changes.read_git_snapshot(f"{shop.parent}/a", last=last)

    shop.sh("git worktree add -qb wt/a ../a")
    empty = take()
    assert not empty.has_landed
    shop.sh("save a 1", at="a")
    assert ((unmerged := take(empty)).ahead, unmerged.has_landed) == (1, False)
    assert unmerged.replace(has_landed=True, files=()).to_git_status_summary().is_merged
    assert not unmerged.replace(has_landed=True).to_git_status_summary().is_merged
    shop.sh('git reset -q "$(git commit-tree -m Other HEAD^{tree})"', at="a")
    assert "no common history" in take().notes


@pytest.mark.guard
def test_summary_claims_nothing_that_is_unknown_and_shows_its_age():
    assert summary.build_git_summary_parts(GitSnapshot(0).to_git_status_summary(), 0) == []
    assert summary.build_git_summary_parts(GitSnapshot(0, files=()).to_git_status_summary(), 120) == [
        "no changes (2m ago)"
    ]


@pytest.mark.guard
def test_diff_reveals_invisible_changes_and_refuses_a_malformed_patch():
    assert diff.reveal_hidden_characters("é\u200b\udcfc") == "é<U+200B><FC>"
    file = ChangedFile("a", "modified", "", 1, 1)
    assert [line.text for line in diff.parse_patches(file, ("@@ -1 +1 @@\n-a\n+a\r\n",))] == ["a", "a\r"]
    with pytest.raises(UnreadableError):
        diff.parse_patches(file, ("@@ -1,5 +1,5 @@\n-a\n",))


@pytest.mark.guard
def test_patch_that_is_too_long_to_send_is_left_out(monkeypatch):
    class Reader:
        def read_output_bytes(self, *_):
            return b"diff --git a b\nindex 1..2\n@@ -1 +1 @@\n-a\n+b\n"

    file = ChangedFile("a", "modified", "", 1, 1, "", ("1", "2"))
    assert diff.read_patches(Reader(), "", "", (file,))["a"]
    monkeypatch.setattr(diff, "MAX_PATCH_CHARS", 5)
    assert diff.read_patches(Reader(), "", "", (file,)) == {"a": ()}


@pytest.mark.guard
def test_snapshot_leaves_out_own_worktrees_and_is_outdated_if_the_head_moves_meanwhile(shop, monkeypatch):
    shop.sh("git worktree add -q inner")
    locate = changes.checkout.locate_checkout
    monkeypatch.setattr(
        changes.checkout, "locate_checkout", lambda *args: (locate(*args), shop.sh("git commit -qm B --allow-empty"))[0]
    )
    snapshot = changes.read_git_snapshot(str(shop.top))
    assert (snapshot.clean, snapshot.is_outdated()) == (True, True)
