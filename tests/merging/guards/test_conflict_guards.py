"""Only changelogs and lock files are settled without an agent, and what git cannot tell is never taken for fine."""

import os
import subprocess
import tempfile
from types import SimpleNamespace

import pytest

from sot_tui.base import processes
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.work import changes, checkout, conflict_forecast, git, tree_edits, worktree_journal
from sot_tui.work.branches import base_branch
from sot_tui.work.conflicts import changelog, mechanical, send_back
from sot_tui.work.merge import dry_run
from sot_tui.work.review.store import ReviewStore
from sot_tui.work.timed_process import GitReader
from sot_tui.work.worktrees import Worktree
from tests.merging.guards.prepared import raising, repo

pytestmark = pytest.mark.guard
__all__ = ["repo"]

ENTRIES = ("- Old\n", "- Old\n- Ours\n", "- Old\n- Theirs\n")


def commit_sides(repo, files):
    """Commit the common, our and their version of each file, and return the three commits."""
    return tuple(repo.commit(repo.main, {name: texts[at] for name, texts in files.items()}, "Side") for at in range(3))


def test_conflicts_when_a_file_is_not_plainly_a_changelog_then_it_stays_a_conflict(repo):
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


def test_changelog_when_git_merged_it_wrongly_and_the_right_place_is_unknown_then_it_conflicts(repo):
    old = "## 1.1\n\n- Old\n"
    sides = commit_sides(repo, {"CHANGELOG": (old, f"## 1.2\n\n- A\n\n{old}", f"{old}- B\n")})
    merged = mechanical.resolve(GitReader(str(repo.main)), sides, mechanical.MergedTree(sides[1]), ["CHANGELOG"])
    assert merged.conflicts == ("CHANGELOG",)


@pytest.mark.parametrize(
    "sides",
    [
        ("- Nothing yet\n", "- Nothing yet\n- A\n", "- B\n"),
        ("- Old\n", "- Ours\n", "- Theirs\n"),
        ("## 1.1\n\n- New\n\n## 1.0\n\n- Old\n", "## 1.1\n\n- New\n", "## 1.1\n\n- New\n\n## 1.0\n\n- Old\n- B\n"),
    ],
)
def test_changelog_when_a_side_removes_what_the_other_needs_then_it_takes_judgement(sides):
    assert changelog.merge_changelog(*sides, None) is None


def test_lock_file_when_no_setup_runs_its_tool_or_more_conflicts_then_it_stays_a_conflict(repo):
    def resolve(*conflicts):
        merged = mechanical.resolve(GitReader(str(repo.main)), sides, mechanical.MergedTree(sides[1], conflicts), ())
        return merged.conflicts, len(merged.lock_files)

    sides = commit_sides(repo, {"uv.lock": ENTRIES})
    assert resolve("uv.lock") == (("uv.lock",), 0)
    repo.configure(setup="uv sync")
    assert (resolve("uv.lock"), resolve("uv.lock", "one")) == (((), 1), (("uv.lock", "one"), 0))
    assert dry_run.compute_trial_merge(str(repo.main), sides[1], repo.create_commit(sides[2], sides[0]), ()).lock_files


def test_round_when_tasks_go_back_then_the_follower_keeps_its_failure_and_gets_its_base(repo, monkeypatch):
    for tree in (repo.a, repo.b):
        repo.write(tree, {"one": f"{tree.name}\n"})
    saved = []
    monkeypatch.setattr(ReviewStore, "save_last_reviewed_version", lambda _, version: saved.append(version.branch))
    tasks = [send_back.ReturningTask(str(tree), "Fix the test", is_conflict=False) for tree in (repo.a, repo.b)]
    prompt, after = send_back.prepare_round(os.environ, tasks, "merge")[1]
    assert (after, "git merge wt/a" in prompt, "Fix the test" in prompt, saved) == (0, True, True, ["wt/a", "wt/b"])
    assert base_branch.read_worktree_origin(repo.planned("b").work_tree.git_folder).builds_on == "wt/a"
    steps = send_back.prepare_round(os.environ, [tasks[0], tasks[1]._replace(is_conflict=True)], "merge")
    assert [(position, after) for position, (_, after) in steps.items()] == [(1, None), (0, 1)]
    unread = changes.GitSnapshot(0, ("git took too long",))
    monkeypatch.setattr(send_back.ReviewDiffReader, "take_snapshot", lambda *_: unread)
    with pytest.raises(UnreadableError, match="took too long"):
        send_back.prepare_round(os.environ, tasks, "merge")


def test_forecast_when_uncommitted_files_conflict_then_it_says_so_or_unknown_and_writes_nothing(repo, monkeypatch):
    def predict(*snapshots):
        return conflict_forecast.ConflictForecaster().predict_conflicts(snapshots)[str(repo.a)]

    if "--write-tree" not in repo.git("merge-tree", "-h", check=False):
        pytest.skip(tree_edits.NEEDS_NEWER_GIT)
    repo.commit(repo.main, {"one": "ours\n"})
    repo.write(repo.a, {"one": "theirs\n", "two": "a\n"})
    repo.write(repo.b, {"two": "b\n"})
    one, other = (changes.read_git_snapshot(str(tree)) for tree in (repo.a, repo.b))
    before = set(repo.git_folder.glob("objects/*/*"))
    monkeypatch.setattr(tempfile, "tempdir", str(repo.root))
    assert [(item.branch, item.paths) for item in predict(one, other).conflicts] == [
        ("main", ("one",)), ("wt/b", ("two",)),
    ]  # fmt: skip
    assert (set(repo.git_folder.glob("objects/*/*")), list(repo.root.glob("sot-conflicts-*"))) == (before, [])
    elsewhere = other._replace(base_commit="", work_tree=other.work_tree._replace(base="next"))
    assert predict(one._replace(base_commit=""), elsewhere) == ((), "")
    monkeypatch.setattr(changes, "read_git_snapshot", lambda *_, **__: changes.GitSnapshot(0, ("took too long",)))
    assert predict(one) == ((), "took too long")


def test_forecast_when_one_side_has_a_file_where_the_other_has_a_folder_then_they_overlap():
    file, folder = map(conflict_forecast._collect_files_and_parent_folders, (["shop"], ["shop/cart.py"]))
    assert (file.overlaps(folder), folder.overlaps(file)) == (True, True)


def test_tree_when_a_folders_last_file_is_removed_then_the_folder_goes_too(repo):
    commit = repo.commit(repo.main, {"folder/file": ""})
    tree = tree_edits.replace_files_in_tree(GitReader(str(repo.main)), commit, {"folder/file": ""})
    assert tree == repo.tip(f"{repo.base}^{{tree}}")
    with pytest.raises(UnreadableError, match="no result"):
        tree_edits.merge_trees(SimpleNamespace(environ={}, read_output_text=lambda *_: ""), "", "", "")


def test_checkout_when_the_folder_is_unsound_or_unreadable_then_no_other_repository_is_used(repo, monkeypatch):
    monkeypatch.chdir(repo.main)
    with pytest.raises(RefusedError, match=checkout.NO_FOLDER):
        checkout.find_checkout(".")
    repo.write(repo.git_folder, {f"{worktree_journal.JOURNAL_FOLDER}/a": ""})
    (repo.a / ".git").unlink()
    with pytest.raises(RefusedError, match="removal not finished"):
        checkout.find_checkout(str(repo.a))
    with pytest.raises(UnreadableError, match="took too long"):
        checkout.find_checkout(str(repo.b), SimpleNamespace(read_output_text=raising(UnreadableError("took too long"))))
    with pytest.raises(UnreadableError):
        checkout.add_base_branch_and_status_notes(repo.planned().work_tree._replace(git_folder="/gone"), None)


def test_git_when_run_from_a_hook_then_it_uses_the_folders_repository_detached_and_without_locks(repo, monkeypatch):
    monkeypatch.setenv("GIT_DIR", str(repo.git_folder))
    assert git.read_output(str(repo.a), "symbolic-ref", "HEAD") == git.to_full_ref_name("wt/a") == "refs/heads/wt/a"
    alias = 'alias.x=!kill -s 0 -- "-$PPID" && echo "$GIT_OPTIONAL_LOCKS $GIT_TERMINAL_PROMPT"'
    assert git.read_output(str(repo.a), "-c", alias, "x") == "0 0"


def test_git_when_it_is_missing_or_fails_then_the_answer_is_unknown(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert git.count_files_hidden_from_status(str(tmp_path)) is None
    with pytest.raises(RefusedError, match="git could not be run"):
        git.find_repository(str(tmp_path))
    with pytest.raises(UnreadableError):
        git.find_path_merge_would_overwrite(str(tmp_path), "main")
    assert git._flag_worktree_if_locked_or_missing(Worktree(str(tmp_path))).missing


@pytest.mark.parametrize("detached", [False, True])
def test_git_when_it_hangs_then_it_is_asked_to_end_with_its_children(monkeypatch, detached):
    def communicate(*_, **__):
        if not signalled:
            raise subprocess.TimeoutExpired("git", 1)

    signalled = []
    hung = SimpleNamespace(pid=0, communicate=communicate, terminate=lambda: signalled.append("git"))
    monkeypatch.setattr(subprocess, "Popen", lambda *_, **__: hung)
    monkeypatch.setattr(git.runner, "signal_process_group", lambda *_: signalled.append("children"))
    assert (git.run("/", "fetch", detached=detached).ok, signalled) == (False, ["git", "children"][: 1 + detached])


def test_worktree_when_files_are_hidden_or_ignored_then_they_are_still_noticed(repo):
    repo.git("update-index", "--skip-worktree", "one")
    assert git.count_files_hidden_from_status(str(repo.main)) == 1
    repo.commit(repo.a, {"folder/file": ""})
    for mine, collision in (("a/notes.o", "a"), ("folder", "folder")):
        repo.write(repo.b, {mine: ""})
        assert git.find_path_merge_would_overwrite(str(repo.b), "wt/a") == collision
        repo.write(repo.b, {mine: None})


@pytest.mark.parametrize(
    ("program", "environ", "options", "blocks"),
    [
        ("git", {}, {}, True),
        ("git", {"GIT_OPTIONAL_LOCKS": "0"}, {}, False),
        ("vim", {"GIT_OPTIONAL_LOCKS": "0"}, {}, True),
        ("vim", processes.UNKNOWN, {}, True),
        ("vim", {}, {"ignore_setup": True}, True),
        ("node", {git.SETUP_VARIABLE: "1"}, {}, True),
        ("node", {git.SETUP_VARIABLE: "1"}, {"ignore_setup": True}, False),
        ("claude", {processes.ROW_VARIABLE: "r"}, {"ignored_rows": ["r"]}, False),
    ],
)
def test_process_when_it_works_in_a_worktree_then_it_counts_unless_known_to_be_ours(
    monkeypatch, program, environ, options, blocks
):
    def read_variables(_, names):
        return environ if environ is processes.UNKNOWN else {name: environ[name] for name in names if name in environ}

    monkeypatch.setattr(processes, "read_selected_env_vars", read_variables)
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda pid: [program if pid == -7 else "pytest"])
    monkeypatch.setattr(processes, "find_row_id_of_process", lambda _: "")
    monkeypatch.setattr(processes, "find_processes_in_folder", lambda _: [-7])
    assert git.find_process_in_folder("/src/a", **options) == "-7" * blocks
    monkeypatch.setattr(processes, "find_processes_in_folder", lambda _: processes.UNKNOWN)
    assert git.find_process_in_folder("/src/a", **options) == git.UNKNOWN_PROCESS
