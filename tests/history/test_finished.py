"""Finished work, from recorded conversations and real repositories."""

import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest
from msgspec.structs import astuple

from bench.shared.transcripts import RECORDINGS_FOLDER, write_transcript
from sot_tui.agents.transcripts.events import MAIL, USER
from sot_tui.base.clock import SystemClock
from sot_tui.comm.home import CommHome
from sot_tui.git import new_worktree
from sot_tui.git.branches import landed
from sot_tui.history import finished
from sot_tui.history.files import TranscriptArchive
from sot_tui.history.merge_status import MERGED, NOT_COMMITTED, NOT_MERGED, UNKNOWN, BranchMergeHistory
from tests.history.transcripts import open_archive
from tests.planned.stand_ins import commit, git, make_repository

NOON = time.mktime((2025, 6, 11, 12, 0, 0, 0, 0, -1))
"""Of a Wednesday."""
DAY = 86400
COMMIT = "git add . && git commit -qm notes"
REMOVE = "git worktree remove --force ../worktrees/* && git branch -qD wt/x"
SQUASH = 'git merge --squash wt/x && git commit -m all -m "Squashed-from: $(git rev-parse wt/x)"'
KEEP = "git update-ref refs/sot-tui/merged/wt/x/$(git rev-parse wt/x) wt/x"


class Afternoon(SystemClock):
    def now(self):
        return NOON + 3600


def groups():
    return finished.list_finished_turns(TranscriptArchive(CommHome("/none", clock=Afternoon()), os.environ))


def sh(folder, script, at=NOON + 600):
    who = {"NAME": "A", "EMAIL": "a@example.com", "DATE": f"{int(at)} +0000"}
    more = {f"GIT_{role}_{key}": value for role in ("AUTHOR", "COMMITTER") for key, value in who.items()}
    subprocess.run(["sh", "-ec", script], cwd=folder, env=os.environ | more, check=True, capture_output=True)


@pytest.fixture
def repo(home):
    sh(home, "git init Api; cd Api; git checkout -b main; git commit --allow-empty -m start", NOON - DAY)
    return home / "Api"


@pytest.mark.parametrize("agent", ["claude", "codex"])
@pytest.mark.guard
def test_finished_turns_of_several_days_are_grouped_by_period_and_project(home, agent):
    for folder, days in (("/b", 0), ("/a", 0), ("/a", 2), ("/a", 3)):
        os.utime(write_transcript(home, agent, folder, f"task {folder}", NOON - days * DAY, answered=f"done {folder}"))
    found = groups()
    assert [(*astuple(one)[:2], len(one.turns)) for one in found] == [
        ("Today", "/a", 2), ("Today", "/b", 2), ("Earlier this week", "/a", 2),
    ]  # fmt: skip
    second, first = found[0].turns
    assert (first.hit.text, first.answer, first.files) == ("task /a", "done /a", ("notes.md",))
    assert first.secs == first.ended - first.hit.at > 0
    assert (second.hit.text, second.files) == ("Second\nMailed", ())


def test_turn_that_a_message_began_is_not_put_down_to_the_user(home):
    log = write_transcript(home, "claude", "/a", "task", NOON)
    log.write_text(log.read_text().replace("Second", "[sot-comm] you have mail"))
    second, first = groups()[0].turns
    assert [(turn.hit.role, turn.hit.text) for turn in (first, second)] == [(USER, "task"), (MAIL, "Mailed")]


@pytest.mark.guard
def test_turn_that_still_runs_or_is_a_copy_in_a_fork_is_not_listed_as_finished(home):
    running = write_transcript(home, "codex", "/a", "x", NOON)
    fork = write_transcript(home, "claude", "/a", "x", NOON)
    running.write_text(running.read_text().partition("task_complete")[0])
    fork.write_text(fork.read_text().replace('"madeBy"', '"requestSessionId":"other","madeBy"'))
    assert groups() == []


@pytest.mark.parametrize(
    ("there", "here", "state"),
    [
        (":", ":", "not committed"),
        (COMMIT, ":", "not merged"),
        (COMMIT, "git merge wt/x", "merged"),
        (COMMIT, f"git merge wt/x; cd ../worktrees/*; echo more >notes.md; {COMMIT}", "merged"),
        (COMMIT, f"git merge wt/x; {REMOVE}", "merged"),
        (COMMIT, f"git merge --no-ff --no-edit wt/x; {REMOVE}; rm -r .git/logs", "merged"),
        (COMMIT, f"GIT_REFLOG_ACTION='merge wt/x' git merge --ff-only $(git rev-parse wt/x); {REMOVE}", "merged"),
        (COMMIT, SQUASH, "merged"),
        (COMMIT, f"{SQUASH}; {KEEP}; {REMOVE}", "merged"),
        (COMMIT, "git merge --squash wt/x; git commit -m all", "merged"),
        (COMMIT, f"{SQUASH}; {KEEP}; git reset --hard HEAD~", "not merged"),
        (COMMIT, f"{SQUASH}; {KEEP}; {REMOVE}; git revert --no-edit HEAD", "not merged"),
        (COMMIT, f"git merge wt/x; {REMOVE}; git reset --hard HEAD~", "not merged"),
        (COMMIT, f"git merge wt/x; {REMOVE}; git revert --no-edit HEAD", "not merged"),
        (COMMIT, "git merge wt/x; git revert --no-edit HEAD", "not merged"),
        (COMMIT, f"{REMOVE}; echo other >notes.md; {COMMIT}", "not known"),
        (f"mv notes.md other; {COMMIT}", f"git merge wt/x; {REMOVE}", "not known"),
    ],
)
def test_git_says_what_became_of_finished_work_in_a_worktree(home, repo, there, here, state):
    tree = Path(new_worktree.create_worktree(str(repo), "x").path)
    write_transcript(home, "claude", tree, "task", NOON, branch="wt/x")
    sh(tree, f"echo a >notes.md; {there}")
    sh(repo, here, NOON + 700)
    (group,) = groups()
    assert (group.project, group.turns[1].files, group.turns[1].state) == (str(repo), ("notes.md",), state)


def test_files_that_a_command_committed_during_the_turn_count_as_its_work(home, repo):
    write_transcript(home, "codex", repo, "task", NOON)
    sh(repo, f"touch notes.md 'by shell'; {COMMIT}", NOON + 15)
    sh(repo, f"touch later; {COMMIT}")
    assert [(one.files, one.state) for one in groups()[0].turns] == [((), ""), (("by shell", "notes.md"), "committed")]


def test_command_prints_each_turn_and_the_documented_keys(home, run):
    assert run("finished") == "nothing was finished this week\n"
    write_transcript(home, "claude", home, "task \x1b[2J", time.time() + DAY)  # still to be listed after midnight
    assert "Asked     task ␛[2J\n    Answered  Answered\n    Changed   notes.md\n" in run("finished", "--today")
    page = (RECORDINGS_FOLDER.parents[2] / "docs/reference/json.md").read_text()
    assert [key for key in run("finished", "--json")["turns"][0] if f"`{key}`" not in page] == []
    run("finished", "x", code=2)


@pytest.mark.parametrize("update", ["rebase -X theirs", "merge --no-edit -X ours"])
def test_change_by_the_base_to_the_same_file_is_not_counted_as_work_of_the_turn(home, repo, update):
    tree = Path(new_worktree.create_worktree(str(repo), "x").path)
    write_transcript(home, "claude", tree, "task", NOON, branch="wt/x")
    sh(repo, f"echo theirs >notes.md; {COMMIT}", NOON + 300)
    sh(tree, f"echo mine >notes.md; {COMMIT}; git {update} main")
    assert groups()[0].turns[1].state == "not merged"
    sh(repo, "git merge wt/x")
    assert groups()[0].turns[1].state == "merged"


@pytest.mark.guard
def test_finished_work_whose_id_could_pass_for_an_option_is_not_listed(home):
    for name in ("--yolo", "abc"):
        write_transcript(home, "claude", home, name, session=name)
    groups = finished.list_finished_turns(open_archive(), period_starts=(0, 0))
    assert {turn.hit.file.id for group in groups for turn in group.turns} == {"abc"}


@pytest.mark.guard
def test_turn_is_called_merged_only_when_its_files_are(tmp_path):
    def read_states(folder, *names):
        history = BranchMergeHistory(str(folder), "wt/tax", 1e9)
        # The turn ends before any commit, so it has no file but the one named.
        return [history.get_turn_files_and_merge_status((name,), 1, 2)[1] for name in names]

    main = make_repository(tmp_path / "shop")
    tree = tmp_path / "worktrees/shop-wt-tax"
    git(main, "worktree", "add", "-qb", "wt/tax", str(tree))
    commit(tree, {"tax.py": "1\n"})
    tip = git(tree, "rev-parse", "HEAD")
    (tree / "new.py").touch()
    assert read_states(tree, "tax.py", "new.py", "other.py") == [NOT_MERGED, NOT_COMMITTED, NOT_MERGED]
    shutil.rmtree(tree)
    Path(main, ".git/refs/heads/wt/tax").unlink()
    git(main, "update-ref", f"{landed.DISCARDED_REFS}/wt/tax/1", tip)
    assert read_states(tree, "tax.py") == [NOT_MERGED]
    git(main, "update-ref", "-m", "merge wt/tax: Fast-forward", "refs/heads/main", tip)
    assert read_states(tree, "tax.py", "other.py") == [MERGED, UNKNOWN]
    git(main, "reset", "-q", "--hard", "HEAD~")
    assert read_states(tree, "other.py") == [NOT_MERGED]
    (main / ".git/index").write_text("damaged")
    unreadable = BranchMergeHistory(str(main), "main", 1e9)
    assert unreadable.get_turn_files_and_merge_status((), 1, 2) == ((), UNKNOWN)
