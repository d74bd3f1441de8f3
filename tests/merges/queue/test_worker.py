"""The worker runs a queued merge only as it was confirmed, and a retry after a kill lands and commits nothing twice."""

import fcntl
from copy import replace
from types import SimpleNamespace

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import ConfirmedMergeRequest, UndoMerge, UserConfirmedMergePlan, UserMergeOptions
from sot_tui.engine.merges import execution, worker
from sot_tui.engine.merges.store import MergeJob
from sot_tui.engine.merges.worker_jobs import LandMerges
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.git.merges import landing, planning, records, uncommitted
from sot_tui.git.merges.context import MergeResult
from tests.merges.prepared import raising, with_commits

pytestmark = pytest.mark.guard

LANDED = MergeResult(ok=True, message="Landed now")


@pytest.fixture
def landed(monkeypatch):
    """The tasks that were passed on to be landed."""
    tasks = []
    monkeypatch.setattr(landing, "land_tasks", lambda _, given, __: tasks.extend(given) or [LANDED] * len(given))
    return tasks


@pytest.fixture
def current(repo, monkeypatch):
    """Stands in for planning: `current.plan` is what a new plan of `a` would be."""
    current = SimpleNamespace(plan=repo.planned().replace(keep_reason="", keep_reason_if_committed=""))

    def plan_merge(_home, _folder, _occupants, into, *, consent, chosen, **_):
        current.asked = into, consent.ignored, chosen
        return current.plan

    monkeypatch.setattr(planning, "plan_merge", plan_merge)
    return current


def build_job(repo, choices=None, *, started=False, leftovers="", **facts):
    shown = UserConfirmedMergePlan("row:a", "a", str(repo.a), str(repo.main), "wt/a", repo.head(), "main", 1)
    request = ConfirmedMergeRequest(replace(shown, **facts), UserMergeOptions("merge", **choices or {}))
    return MergeJob(MergeQueueEntry("job", "row:a", "a", "wt/a", "main"), request, "you", 0.0, started, leftovers)


def run(repo, job, store=print):
    return execution.land_jobs(repo.context, [job], store)[0]


def record(repo, merge_id="job", new=""):
    new = new or repo.head()
    merge = records.MergeRecord(merge_id, "", "", "merge", "wt/a", repo.head(), "", "main", repo.base, new)
    records.add_merge_records(repo.home, str(repo.git_folder), [merge])


def add_loose_file(repo, current):
    repo.write(repo.a, {"loose": "shown\n"})
    fingerprint = uncommitted.fingerprint_files(str(repo.a), ["loose"])
    current.plan = current.plan.replace(uncommitted_files=("loose",), uncommitted_fingerprint=fingerprint)
    return fingerprint


def test_only_the_job_whose_plan_is_no_longer_the_confirmed_one_is_refused(repo, current, landed):
    add_loose_file(repo, current)
    jobs = [
        build_job(repo, head=repo.base),
        build_job(repo, branch="wt/other"),
        build_job(repo, {"commit_message": "Rest"}, uncommitted="earlier"),
        build_job(repo, check="make test"),
        build_job(repo, setup="make"),
        build_job(repo),
    ]
    results = execution.land_jobs(repo.context, jobs, print)
    assert ["Look again" in result.message for result in results] == [True] * 5 + [False]
    assert [task.options.merge_id for task in landed] == ["job"]


@pytest.mark.parametrize("removal_shown", [False, True])
def test_job_ends_and_removes_only_what_was_shown(repo, current, landed, removal_shown):
    rows = tuple(AgentOrShellInFolder(name, str(repo.a), row=name) for name in ("shown", "new"))
    current.plan = current.plan.replace(rows=rows)
    run(repo, build_job(repo, {"removal_shown": removal_shown}, rows=("shown",), ignored=(".env",), files=("one",)))
    assert current.asked == ("main", (".env",), ("one",))
    (plan,) = (task.plan for task in landed)
    assert (plan.rows, not plan.keep_reason, not plan.keep_reason_if_committed) == (rows[:1], *[removal_shown] * 2)


def test_retry_continues_from_the_commit_that_the_first_attempt_made(repo, current, landed):
    trees = {}
    shown = {"uncommitted": add_loose_file(repo, current)}
    run(repo, build_job(repo, {"commit_message": "Rest"}, **shown), trees.update)
    job = build_job(repo, {"commit_message": "Rest"}, started=True, leftovers=trees["job"], **shown)

    def retry(tree):
        repo.git("update-ref", "refs/heads/wt/a", head := repo.create_commit(tree, repo.head()))
        current.plan = current.plan.replace(source=current.plan.source.replace(head=head))
        return run(repo, job)

    assert "has changed since you looked" in retry(repo.base).message
    assert (retry(trees["job"]), landed[-1].options.commit_message, landed[-1].commit_count) == (LANDED, "", 2)
    assert repo.git("status", "--porcelain", at=repo.a) == ""
    repo.write(repo.a, {"loose": "staged since\n"})
    repo.git("add", "loose", at=repo.a)
    run(repo, job)
    assert repo.git("show", ":loose", at=repo.a) == "staged since"
    in_place = job.replace(request=replace(job.request, shown=replace(job.request.shown, target="wt/a")))
    assert run(repo, in_place).message == "Committed the files to wt/a"


@pytest.mark.usefixtures("landed")
def test_tree_edited_after_planning_is_not_taken_for_the_confirmed_one(repo, current):
    trees = {}
    job = build_job(repo, {"commit_message": "Rest"}, uncommitted=add_loose_file(repo, current))
    repo.write(repo.a, {"loose": "not shown\n"})
    run(repo, job, trees.update)
    assert trees == {}


@pytest.mark.usefixtures("current")
def test_retry_does_not_land_again_if_the_first_attempt_landed_or_was_undone(repo, landed):
    job = build_job(repo, {"clean": False}, started=True)
    record(repo)
    record(repo, "other", repo.base)
    assert (run(repo, job), len(landed)) == (LANDED, 1)
    with (repo.git_folder / "sot-tui/merge-lock").open("a") as lock:  # the first worker is still running
        fcntl.flock(lock, fcntl.LOCK_EX)
        repo.home.clock.on_sleep = lambda _: (repo.git("update-ref", "refs/heads/main", repo.head()), lock.close())
        assert run(repo, job) == MergeResult(ok=True, message="Merged wt/a into main", commit=repo.head())
    repo.git("update-ref", "refs/heads/main", repo.base)
    assert ("has been moved back" in run(repo, job).message, len(landed)) == (True, 1)


def test_retry_of_only_the_cleanup_keeps_a_changed_worktree(repo, current, monkeypatch):
    def retry(**facts):
        result = run(repo, build_job(repo, {"removal_shown": True}, started=True, **facts))
        assert result.ok
        return result.message

    record(repo)
    repo.git("update-ref", "refs/heads/main", repo.head())
    monkeypatch.setattr(execution.steps, "clean_up_landed_merge", lambda *_: "Removed")
    assert retry().endswith("wt/a has changed since")
    plan = with_commits(current.plan, own=())
    current.plan = plan.replace(source=plan.source.replace(head=repo.base))
    assert retry().endswith("wt/a has changed since")
    monkeypatch.setattr(planning, "plan_merge", raising(RefusedError("Its head is detached")))
    assert retry().endswith("Its folder stays: Its head is detached")
    assert "Removed its worktree" in retry(folder=str(repo.root / "gone"))


def test_undo_is_refused_if_it_is_blocked_or_another_merge_was_confirmed(repo):
    record(repo)
    repo.git("merge", "wt/a")
    for commit, words in ((repo.head("b"), "another one now"), (repo.head(), "wt/a is built on")):
        with pytest.raises(RefusedError, match=words):
            execution.undo_confirmed_merge(repo.context, UndoMerge(str(repo.main), commit))


def test_worker_sends_the_engine_the_trees_first_and_the_output_last(repo, monkeypatch):
    def land_jobs(context, _, store_leftovers):
        store_leftovers({"job": "tree"})
        context.on_output(b"2 passed\n")
        return [LANDED]

    calls = []
    engine = SimpleNamespace(call_engine_function=lambda *call: calls.append(call), list_agents_with_folders=tuple)
    monkeypatch.setattr(execution, "land_jobs", land_jobs)
    engine.home = repo.home
    assert worker._run_job(engine, LandMerges((build_job(repo),))) == [LANDED]
    assert calls == [("leftovers", {"job": "tree"}), ("progress", {"step": "Starting", "output": ["2 passed"]})]
