"""Conflicts in changelogs and lock files are settled without an agent. The others go back to the agents."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git import changes, tree_edits
from sot_tui.git.branches import base_branch
from sot_tui.git.conflicts import mechanical, send_back
from sot_tui.git.conflicts.mechanical import LockConflict
from sot_tui.git.merges import dry_run, relocking
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.workbench import Workbench
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.runner import GitReader
from tests.merges.prepared import catch_stop

pytestmark = pytest.mark.guard

ENTRIES = ("- Old\n", "- Old\n- Ours\n", "- Old\n- Theirs\n")
SQUASH = MergeOptions("squash")


def commit_sides(repo, files):
    """Commit the common, our and their version of each file, and return the three commits."""
    return tuple(repo.commit(repo.main, {name: texts[at] for name, texts in files.items()}, "Side") for at in range(3))


def test_conflict_stays_unless_the_file_is_clearly_a_changelog(repo):
    repo.write(repo.main, {"bin/history": "", ".git/info/attributes": "NEWS merge=binary\n"})
    (repo.main / "bin/history").chmod(0o755)
    staying = dict.fromkeys(("bin/history", "NEWS", "list.md"), ENTRIES) | {
        "CHANGES": tuple(f"- \0\n{text}" for text in ENTRIES),
        "RELEASES": (ENTRIES[0], None, ENTRIES[2]),
        "HISTORY": (*ENTRIES[:2], "- Edited\n"),
    }
    sides = commit_sides(repo, {"CHANGELOG": ENTRIES, **staying})
    by_git = mechanical.MergedTree(sides[1], ("CHANGELOG", *staying))
    merged = mechanical.resolve(reader := GitReader(str(repo.main)), sides, by_git, ())
    assert (merged.changelogs, merged.conflicts) == (("CHANGELOG",), tuple(staying))
    with pytest.raises(UnreadableError):
        mechanical.read_blobs(reader, ["1" * 40])


def test_wrongly_merged_changelog_conflicts_if_the_right_place_is_unknown(repo):
    old = "## 1.1\n\n- Old\n"
    sides = commit_sides(repo, {"CHANGELOG": (old, f"## 1.2\n\n- A\n\n{old}", f"{old}- B\n")})
    merged = mechanical.resolve(GitReader(str(repo.main)), sides, mechanical.MergedTree(sides[1]), ["CHANGELOG"])
    assert merged.conflicts == ("CHANGELOG",)


def test_lock_file_stays_a_conflict_if_no_setup_runs_its_tool_or_other_files_conflict(repo):
    def resolve(*conflicts):
        merged = mechanical.resolve(GitReader(str(repo.main)), sides, mechanical.MergedTree(sides[1], conflicts), ())
        return merged.conflicts, len(merged.lock_files)

    sides = commit_sides(repo, {"uv.lock": ENTRIES})
    assert resolve("uv.lock") == (("uv.lock",), 0)
    repo.configure(setup="uv sync")
    assert (resolve("uv.lock"), resolve("uv.lock", "one")) == (((), 1), (("uv.lock", "one"), 0))
    assert dry_run.compute_trial_merge(str(repo.main), sides[1], repo.create_commit(sides[2], sides[0]), ()).lock_files


def write_lock(**versions):
    return "version = 1\n" + "".join(f'\n[[package]]\nname = "{n}"\nversion = "{v}"\n' for n, v in versions.items())


def test_conflicting_lock_file_lands_only_if_its_tool_succeeds_and_keeps_both_sides(repo):
    sides = write_lock(z="9.0"), write_lock(z="9.1", b="2.0"), write_lock(z="9.0", c="3.0")
    repo.write(repo.root, dict(zip("012", sides, strict=True)))
    blobs = tuple(repo.git("hash-object", "-w", *(repo.root / name for name in "012")).split())
    merged = write_lock(z="9.1", b="2.0", c="3.0")
    plan = repo.planned()

    def build(command):
        result = plan.result.replace(lock_files=(LockConflict("uv.lock", command, blobs),), differs_from_git=True)
        return bench.build(plan.replace(result=result), SQUASH, None)

    assert relocking.merge_package_tables(*sides) == merged
    with Workbench(repo.context) as bench:
        commit = build("test -e a && echo edited >one").commit
        assert repo.git("show", f"{commit}:uv.lock", f"{commit}:one") == f"{merged}one"
        assert "failed (exit 1)" in catch_stop(build, "false").message
        assert "would not keep the versions" in catch_stop(build, ": >uv.lock").message


def test_follower_that_is_sent_back_keeps_its_failure_and_gets_its_base(repo, monkeypatch):
    for tree in (repo.a, repo.b):
        repo.write(tree, {"one": f"{tree.name}\n"})
    tasks = [send_back.ReturningTask(str(tree), "Fix the test", is_conflict=False) for tree in (repo.a, repo.b)]
    prompt, after = send_back.prepare_round(os.environ, tasks, "merge")[1]
    assert (after, "git merge wt/a" in prompt, "Fix the test" in prompt) == (0, True, True)
    assert not ReviewStore(os.environ, str(repo.a)).load_last_reviewed_version().tree, "nobody has seen its work"
    assert base_branch.read_worktree_origin(repo.planned("b").work_tree.git_folder).builds_on == "wt/a"
    steps = send_back.prepare_round(os.environ, [tasks[0], tasks[1].replace(is_conflict=True)], "merge")
    assert [(position, after) for position, (_, after) in steps.items()] == [(1, None), (0, 1)]
    unread = changes.GitSnapshot(0, ("git took too long",))
    monkeypatch.setattr(send_back.ReviewDiffReader, "take_snapshot", lambda *_: unread)
    with pytest.raises(UnreadableError, match="took too long"):
        send_back.prepare_round(os.environ, tasks, "merge")


def test_tree_drops_a_folder_whose_last_file_is_removed(repo):
    commit = repo.commit(repo.main, {"folder/file": ""})
    tree = tree_edits.replace_files_in_tree(GitReader(str(repo.main)), commit, {"folder/file": ""})
    assert tree == repo.tip(f"{repo.base}^{{tree}}")
    with pytest.raises(UnreadableError, match="no result"):
        tree_edits.merge_trees(SimpleNamespace(environ={}, read_output_text=lambda *_: ""), "", "", "")
