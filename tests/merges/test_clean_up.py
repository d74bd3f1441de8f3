"""The clean-up after a merge: when agents are ended and the worktree is removed, and when it stays."""

import os
from pathlib import Path

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import remove_worktree, repos, worktrees
from sot_tui.git.decisions import recording
from sot_tui.git.merges import cleanup, steps
from sot_tui.git.merges.cleanup import find_reason_to_keep_worktree
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from tests.merges.prepared import build_task, raising, with_commits
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.guard


def agent(repo, **facts):
    return AgentOrShellInFolder("api", str(repo.a), **{"handle": "api", "row": "r", "at_rest": True, **facts})


def predict(repo, *present, committed=False, consent=NO_CONSENT, tree=None):
    plan = repo.planned()
    return cleanup.predict_reason_to_keep_worktree(
        repo.home, plan.repo, tree or plan.source, "main", present, committed=committed, consent=consent
    )


def test_copies_of_reviewed_files_go_with_their_worktree(repo):
    def list_copies():
        return {path.parent.name + path.name for path in Path(os.environ["XDG_STATE_HOME"]).rglob("objects/??/*")}

    blobs = {}
    for name in "ab":
        repo.write(repo.tree(name), {"sub/key": f"walrus {name}\n"})
        recording.take_snapshot(os.environ, str(repo.tree(name) / "sub"))
        blobs[name] = repo.git("hash-object", "sub/key", at=repo.tree(name))
        repo.write(repo.tree(name), {"sub/key": None})
    assert list_copies() >= set(blobs.values())
    assert "Removed its worktree" in repo.land(build_task(repo.plan(repo.a, clean=True), clean=True))[0].message
    assert list_copies() & set(blobs.values()) == {blobs["b"]}


def test_cleanup_prediction_ends_only_an_idle_agent_in_our_terminal(repo, comm_home):
    put_entries(comm_home, api={"root": str(repo.a), "last_seen": format_timestamp(repo.home.clock.now())})
    assert "has not finished its turn" in predict(repo, agent(repo, in_turn=True))
    assert "may still be busy" in predict(repo, agent(repo, at_rest=False))
    assert "is running npm run dev" in predict(repo, agent(repo, at_rest=False).replace(command="npm run dev"))
    assert "@api is running there" in predict(repo, agent(repo, row=""))
    assert predict(repo, agent(repo)) == ""


def test_cleanup_prediction_keeps_the_worktree_if_anything_would_be_lost_or_is_unknown(repo, monkeypatch):
    assert "main folder" in predict(repo, tree=repo.planned().repo.main)
    repo.write(repo.a, {"loose": "", "notes.o": ""})
    consent = RemovalConsent(("notes.o",))
    assert predict(repo, consent=consent) == "1 file is not committed"
    assert "exist only there: notes.o" in predict(repo, committed=True)
    repo.configure(teardown="make down")
    assert "teardown command is not approved" in predict(repo, committed=True, consent=consent)
    repo.set_origin("a", "wt/gone", fallbacks=("next",))
    repo.git("branch", "next")
    repo.set_origin("b", "wt/a")
    assert "alpha-wt-b is based on it" in predict(repo, committed=True, consent=consent)
    monkeypatch.setattr(registry, "read_registry", lambda _: registry.RegistryReadFailed(missing=False, why="damaged"))
    assert "registry could not be read" in predict(repo)


def test_merged_worktree_is_kept_for_edits_that_git_does_not_show(project):
    def find_reason():
        repo = repos.find_repository(str(tree))
        return find_reason_to_keep_worktree(get_current_comm_home(), repo, repo.linked[0], "main")

    tree = project.agent("a")
    project.git("merge", "-q", "wt/a")
    assert find_reason() == ""
    project.git("update-index", "--assume-unchanged", "a", at=tree)
    project.write(tree, {"a": "edited\n"})
    assert "told not to look at 1 of its files" in find_reason()
    project.write(project.work, {".git/info/exclude": "notes.txt\n"})
    project.write(tree, {"notes.txt": "mine\n"})
    assert "ignored files that exist only there: notes.txt" in find_reason()


def test_no_ignored_file_is_offered_for_deletion_in_a_worktree_that_is_not_ours(repo):
    repo.write(repo.a, {"notes.o": ""})
    assert cleanup.list_ignored_files_to_lose(str(repo.a)) == ("notes.o",)
    (repo.git_folder / "worktrees/alpha-wt-a" / worktrees.ORIGIN_FILE).unlink()
    assert cleanup.list_ignored_files_to_lose(str(repo.a)) == ()


def clean_up(repo, *confirmed, context=None, **facts):
    plan = repo.planned().replace(**{"keep_reason": "", "rows": confirmed, **facts})
    return steps.clean_up_after_merge(context or repo.context, plan, MergeOptions("merge"), repo.head())


def test_cleanup_ends_no_agent_if_the_worktree_must_stay(repo):
    idle = agent(repo)
    assert "1 commit is not in main" in clean_up(repo)
    repo.git("merge", "wt/a")
    assert clean_up(repo, idle, keep_reason="the plan kept it") == "Its folder stays: the plan kept it"
    for changed in (idle.replace(in_turn=True), idle.replace(at_rest=False), idle.replace(row="new")):
        repo.occupants[:] = [changed]
        assert "api has started working there" in clean_up(repo, idle)
    repo.occupants[:] = [idle]
    stuck = repo.context.replace(end_row=raising(RefusedError("It would not end")))
    assert "It would not end" in clean_up(repo, idle, context=stuck)
    repo.write(repo.a, {"loose": ""})
    assert "1 file is not committed" in clean_up(repo, idle)
    assert (repo.ended, repo.a.exists()) == ([], True)


def test_cleanup_keeps_a_branch_that_is_not_as_shown(repo):
    repo.git("merge", repo.commit(repo.a, {"later": ""}))
    assert "wt/a has changed since" in clean_up(repo)
    shown = with_commits(repo.planned(), own=()).replace(keep_reason="")
    assert "since you looked" in steps.clean_up_landed_merge(repo.context, shown, MergeOptions("merge"))
    assert repo.a.exists()


def test_safe_cleanup_ends_the_agents_runs_the_teardown_and_removes_the_worktree(repo, monkeypatch):
    def end_row(row):
        repo.ended.append(row)
        if row == "shell":
            raise RefusedError("It ended with its agent")

    def find_process(*_, **__):  # the agent takes a moment to leave
        return "7" if repo.ended and not repo.home.clock.slept else ""

    monkeypatch.setattr(remove_worktree, "find_process_in_folder", find_process)
    repo.git("merge", "wt/a")
    repo.set_origin("a", start=repo.head())  # a worktree without commits goes too
    repo.configure(teardown=(teardown := f"echo down >{repo.log}"))
    context = repo.context.replace(end_row=end_row)
    consent = RemovalConsent(teardown=teardown)
    message = clean_up(repo, agent(repo), agent(repo, row="shell"), context=context, consent=consent)
    assert (message, repo.ended, repo.read_log()) == ("Removed its worktree and branch", ["r", "shell"], ["down"])


def test_cleanup_also_saves_commits_that_were_all_squashed_earlier(repo):
    plan = with_commits(repo.planned(), own=(), earlier_tips=(repo.head(),))
    assert steps.clean_up_after_merge(repo.context, plan, MergeOptions("merge", clean=False), repo.base) == ""
    assert repo.tip(f"{remove_worktree.SQUASHED_REFS}/wt/a/{repo.head()}") == repo.head()
