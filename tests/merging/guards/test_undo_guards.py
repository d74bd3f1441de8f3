"""An undo takes back only the landing that was shown and loses nothing, and nor does the clean-up after a merge."""

import fcntl
import shutil

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.work import ignored_files, remove_worktree, worktrees
from sot_tui.work.branches import base_branch
from sot_tui.work.merge import cleanup, fast_forward, records, steps, undo
from sot_tui.work.merge.plan import MergeOptions
from sot_tui.work.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.work.working_copy import setup_command
from tests.merging.guards.prepared import build_task, raising, repo, with_commits
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.guard
__all__ = ["repo"]


def record(repo, name="a", **facts):
    """Record the fast-forward of a worktree's branch, as a landing does."""
    tip, origin = repo.head(name), f"base=main\nstart={repo.base}\n"
    merge = records.MergeRecord(
        name, "", "the user", "merge", f"wt/{name}", tip, str(repo.tree(name)), "main", repo.base, tip, origin,
        f"refs/heads/wt/{name}",
    )._replace(**facts)  # fmt: skip
    records.add_merge_records(repo.home, str(repo.git_folder), [merge])
    return merge


def land(repo, *, squash=False, **facts):
    new = repo.create_commit("wt/a", "main") if squash else repo.head()
    repo.git("merge", "--ff-only", new)
    return record(repo, new=new, **facts)


def remove(repo, name="a"):
    shutil.rmtree(repo.tree(name))
    shutil.rmtree(repo.git_folder / f"worktrees/alpha-wt-{name}")
    repo.git("update-ref", "-d", f"refs/heads/wt/{name}")


def plan_undo(repo):
    return undo.plan_undo(repo.home, str(repo.main), repo.occupants)


def test_undo_when_the_worktree_was_removed_then_it_is_back_and_no_work_is_lost(repo):
    new = land(repo, squash=True).new
    record(repo, "b")  # was killed before it landed
    remove_worktree.save_commit_as_backup_ref(str(repo.main), remove_worktree.SQUASHED_REFS, "wt/a", repo.head())
    for name in "ab":
        remove(repo, name)
    repo.configure(setup="make")
    repo.write(repo.main, {"one": "mine\n"})
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    assert dict(map(str.split, repo.git("for-each-ref", "--format=%(refname) %(objectname)").split("\n"))) == {
        "refs/heads/main": repo.base, "refs/heads/wt/a": repo.head(), f"{undo.UNDONE_REFS}/main/{new}": new,
    }  # fmt: skip
    assert (repo.git("status", "--porcelain"), (repo.a / "a").exists(), len(repo.events)) == (" M one", True, 1)
    for name in (worktrees.ORIGIN_FILE, setup_command.PENDING_FILE):
        assert (repo.git_folder / "worktrees/alpha-wt-a" / name).exists()
    with pytest.raises(RefusedError, match="no merge to undo"):
        plan_undo(repo)


@pytest.mark.parametrize(("start", "base"), [("", "wt/a"), ("1" * 40, "main")])
def test_undo_when_a_follower_lost_its_base_then_it_has_it_again_unless_its_name_was_reused(repo, start, base):
    repo.set_origin("b", "wt/a")
    assert repo.land(build_task(repo.planned()))[0].ok
    remove(repo)
    repo.set_origin("b", "main", start, builds_on="wt/c")
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    origin = base_branch.read_worktree_origin(repo.planned("b").work_tree.git_folder)
    assert (origin.base, origin.builds_on) == (base, "wt/c")


def test_undo_when_the_branchs_name_was_reused_then_that_branch_and_the_saved_commits_stay(repo):
    new = land(repo, squash=True).new
    remove_worktree.save_commit_as_backup_ref(str(repo.main), remove_worktree.SQUASHED_REFS, "wt/a", repo.head())
    repo.git("update-ref", "refs/heads/wt/a", repo.head("b"))
    repo.git("switch", "--detach", repo.base)
    result = undo.execute_undo(repo.context, plan_undo(repo))
    assert f"The undone work is in {undo.UNDONE_REFS}/main/{new}" in result.message
    saved = f"{remove_worktree.SQUASHED_REFS}/wt/a/{repo.head()}"
    assert repo.git("rev-parse", "main", "wt/a", saved).split() == [repo.base, repo.head("b"), repo.head()]


@pytest.mark.parametrize("obstacle", ["not ours", "folder taken", "still registered", "copying fails"])
def test_undo_when_the_worktree_cannot_come_back_then_the_branch_does_and_the_result_says_so(
    repo, monkeypatch, obstacle
):
    land(repo, **{"origin": ""} if obstacle == "not ours" else {})
    if obstacle == "still registered":
        shutil.rmtree(repo.a)
        repo.git("update-ref", "-d", "refs/heads/wt/a")
    else:
        remove(repo)
    if obstacle == "folder taken":
        repo.write(repo.a, {"mine": ""})
    monkeypatch.setattr(ignored_files, "copy_project_files", lambda *_: (".env is unreadable",))
    result = undo.execute_undo(repo.context, plan_undo(repo))
    words = {"still registered": "already registered", "copying fails": "failed: .env is unreadable"}
    assert (result.ok, repo.tip("wt/a"), "failed" in result.message) == (True, repo.head(), obstacle in words)
    assert words.get(obstacle, "Its branch is back") in result.message


def test_undo_when_things_have_changed_since_it_was_shown_then_nothing_moves(repo):
    merge = land(repo)
    shown = plan_undo(repo)
    other = undo.execute_undo(repo.context, shown._replace(landing=(merge._replace(id="earlier"),)))
    assert "another one now" in other.message
    unknown = repo.context._replace(list_occupants=raising(RefusedError("It is not known who is working")))
    assert "not known who" in undo.execute_undo(unknown, shown).message
    repo.write(repo.main, {"a": None, f".git/{fast_forward.JOURNAL_FILE}": f"{repo.head()} {repo.base} 2"})
    repo.git("switch", "--detach", "main", at=repo.b)
    assert f"{repo.b} is built on the merge" in undo.execute_undo(repo.context, shown).message
    assert (repo.tip(), (repo.main / "a").exists()) == (repo.head(), False)


def test_undo_when_an_earlier_one_was_killed_then_the_files_are_repaired_and_examined_first(repo):
    new = repo.commit(repo.main, {"one": "merged\n"})
    record(repo, new=new)
    repo.write(repo.main, {"one": "one\n", f".git/{fast_forward.JOURNAL_FILE}": f"{new} {repo.base} 2"})
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    assert (repo.tip(), repo.git("status", "--porcelain")) == (repo.base, "")


@pytest.mark.parametrize("squash", [False, True])
def test_undo_when_the_agents_branch_was_pushed_then_that_blocks_only_if_it_has_a_commit_of_the_merge(repo, squash):
    repo.git("update-ref", "refs/remotes/origin/wt/a", land(repo, squash=squash).new)
    assert ("has been pushed" in plan_undo(repo).blocker) == squash


def test_undo_when_the_checkout_cannot_be_read_then_it_is_refused(repo, monkeypatch):
    land(repo)
    monkeypatch.setattr(undo.targets, "inspect_target_checkout", raising(PermissionError(13, "Permission denied")))
    with pytest.raises(RefusedError, match="Permission denied"):
        plan_undo(repo)


def agent(repo, **facts):
    return AgentOrShellInFolder("api", str(repo.a), **{"handle": "api", "row": "r", "at_rest": True, **facts})


def predict(repo, *present, committed=False, consent=NO_CONSENT, tree=None):
    plan = repo.planned()
    return cleanup.predict_reason_to_keep_worktree(
        repo.home, plan.repo, tree or plan.source, "main", present, committed=committed, consent=consent
    )


def test_prediction_when_an_agent_is_there_then_only_an_idle_one_in_our_terminal_may_be_ended(repo, comm_home):
    put_entries(comm_home, api={"root": str(repo.a), "last_seen": format_timestamp(repo.home.clock.now())})
    assert "has not finished its turn" in predict(repo, agent(repo, in_turn=True))
    assert "may still be busy" in predict(repo, agent(repo, at_rest=False))
    assert "@api is running there" in predict(repo, agent(repo, row=""))
    assert predict(repo, agent(repo)) == ""


def test_prediction_when_anything_would_be_lost_or_is_unknown_then_the_worktree_stays(repo, monkeypatch):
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


def test_ignored_files_when_the_worktree_is_not_ours_then_none_is_offered_for_deletion(repo):
    repo.write(repo.a, {"notes.o": ""})
    assert cleanup.list_ignored_files_to_lose(str(repo.a)) == ("notes.o",)
    (repo.git_folder / "worktrees/alpha-wt-a" / worktrees.ORIGIN_FILE).unlink()
    assert cleanup.list_ignored_files_to_lose(str(repo.a)) == ()


def clean_up(repo, *confirmed, context=None, **facts):
    plan = repo.planned()._replace(**{"keep_reason": "", "rows": confirmed, **facts})
    return steps.clean_up_after_merge(context or repo.context, plan, MergeOptions("merge"), repo.head())


def test_clean_up_when_the_worktree_must_stay_then_no_agent_is_ended(repo):
    idle = agent(repo)
    assert "1 commit is not in main" in clean_up(repo)
    repo.git("merge", "wt/a")
    assert clean_up(repo, idle, keep_reason="the plan kept it") == "Its folder stays: the plan kept it"
    for changed in (idle._replace(in_turn=True), idle._replace(at_rest=False), idle._replace(row="new")):
        repo.occupants[:] = [changed]
        assert "api has started working there" in clean_up(repo, idle)
    repo.occupants[:] = [idle]
    stuck = repo.context._replace(end_row=raising(RefusedError("It would not end")))
    assert "It would not end" in clean_up(repo, idle, context=stuck)
    repo.write(repo.a, {"loose": ""})
    assert "1 file is not committed" in clean_up(repo, idle)
    assert (repo.ended, repo.a.exists()) == ([], True)


def test_clean_up_when_the_branch_is_not_as_shown_then_it_stays(repo):
    repo.git("merge", repo.commit(repo.a, {"later": ""}))
    assert "wt/a has changed since" in clean_up(repo)
    shown = with_commits(repo.planned(), own=())._replace(keep_reason="")
    assert "since you looked" in steps.clean_up_landed_merge(repo.context, shown, MergeOptions("merge"))
    assert repo.a.exists()


def test_clean_up_when_nothing_is_lost_then_agents_end_the_teardown_runs_and_the_worktree_goes(repo, monkeypatch):
    def end_row(row):
        repo.ended.append(row)
        if row == "shell":
            raise RefusedError("It ended with its agent")

    def find_process(*_, **__):  # the agent takes a moment to leave
        return "7" if repo.ended and not repo.home.clock.slept else ""

    monkeypatch.setattr(cleanup.git, "find_process_in_folder", find_process)
    repo.git("merge", "wt/a")
    repo.set_origin("a", start=repo.head())  # a worktree without commits goes too
    repo.configure(teardown=(teardown := f"echo down >{repo.log}"))
    context, consent = repo.context._replace(end_row=end_row), RemovalConsent(teardown=teardown)
    message = clean_up(repo, agent(repo), agent(repo, row="shell"), context=context, consent=consent)
    assert (message, repo.ended, repo.read_log()) == ("Removed its worktree and branch", ["r", "shell"], ["down"])


def test_clean_up_when_all_commits_were_squashed_before_then_they_are_saved_too(repo):
    plan = with_commits(repo.planned(), own=(), earlier_tips=(repo.head(),))
    assert steps.clean_up_after_merge(repo.context, plan, MergeOptions("merge", clean=False), repo.base) == ""
    assert repo.tip(f"{remove_worktree.SQUASHED_REFS}/wt/a/{repo.head()}") == repo.head()


def test_undo_when_a_merge_holds_the_lock_then_it_waits_and_sees_the_newer_commit(repo):
    def finish_merge(_):
        repo.git("update-ref", "refs/heads/main", repo.create_commit("main", "main"))
        lock.close()

    land(repo)
    repo.home.clock.on_sleep = finish_merge
    with (repo.git_folder / "sot-tui/merge-lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "main has newer commits" in undo.execute_undo(repo.context, plan_undo(repo)).message
