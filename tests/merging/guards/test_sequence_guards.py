"""A landing moves the target only to what passed, blames the right task, and tells what happened to each."""

import fcntl
from types import SimpleNamespace

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import PassEvidence
from sot_tui.work.branches import stacked
from sot_tui.work.conflicts.mechanical import LockConflict
from sot_tui.work.merge import fast_forward, landing, order, passed_trees, plan as plans, records, steps, uncommitted
from sot_tui.work.merge.build import BuiltMergeCommit
from sot_tui.work.merge.context import MergeFailureReason, MergeStoppedError
from sot_tui.work.timed_process import GitReader
from tests.merging.guards.prepared import MARKERS, build_task, catch_stop, raising, repo, with_commits

pytestmark = pytest.mark.guard
__all__ = ["repo"]

CHECK, PROJECT, CANCELLED = MergeFailureReason.CHECK, MergeFailureReason.PROJECT, MergeFailureReason.CANCELLED
CHANGED = MergeFailureReason.BRANCH_CHANGED


class TreeBench:
    """Commits the predicted tree without a scratch worktree. `judge` gets the files to check, and the base."""

    def __init__(self, repo):
        self._repo, self.checked, self.built = repo, [], []
        self.judge = self.before_build = lambda *_: None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def build(self, plan, options, _):
        self.built.append(plan)
        if built := self.before_build(plan):
            return built
        parents = [plan.commits.start, *[plan.source.head] * (options.method == "merge")]
        return BuiltMergeCommit(self._repo.create_commit(plan.result.tree, *parents), plan.result.tree, plan.changes)

    def check(self, _, commit, _tree, base, **__):
        self.checked.append(files := "".join(self._repo.files(commit)))
        if failure := self.judge(files, base):
            raise MergeStoppedError(failure, "The check failed")
        return PassEvidence()


@pytest.fixture
def bench(repo, monkeypatch):
    bench = TreeBench(repo)
    monkeypatch.setattr(landing, "Workbench", lambda *_: bench)
    repo.configure(check="make test")
    return bench


def land_both(repo):
    return repo.land(*(build_task(repo.planned(name)) for name in "ab"))


def list_failures(results):
    return [result.failure for result in results]


def test_landing_when_the_later_task_fails_then_the_base_is_not_blamed_and_both_results_are_logged(repo, bench):
    bench.judge = lambda files, base: "b" in files and (PROJECT if base else CHECK)
    assert (list_failures(land_both(repo)), repo.files()) == ([None, CHECK], ["a"])
    assert [good for _, good in repo.events] == [True, False]


def test_landing_when_the_check_fails_only_once_then_all_land_and_the_user_is_told(repo, bench):
    bench.judge = lambda *_: len(bench.checked) == 1 and CHECK
    results = land_both(repo)
    assert (repo.files(), bench.checked) == (["a", "b"], ["ab", "a", "ab"])
    assert results[0].message.startswith("Merged wt/a into main. The check passed only at its second run")


@pytest.mark.parametrize("reason", [CANCELLED, PROJECT])
def test_landing_when_the_check_is_cancelled_or_the_base_fails_then_no_task_lands(repo, bench, reason):
    bench.judge = lambda files, base: "a" in files and (reason if base or reason is CANCELLED else CHECK)
    assert (list_failures(land_both(repo)), repo.tip()) == ([reason] * 2, repo.base)


@pytest.mark.parametrize(
    ("error", "failures"),
    [
        (OSError("The disk is full"), [MergeFailureReason.ERROR, None]),
        (MergeStoppedError(CANCELLED, "Cancelled"), [CANCELLED, CANCELLED]),
        (MergeStoppedError(PROJECT, "The set-up fails on main too"), [PROJECT, PROJECT]),
    ],
)
def test_landing_when_one_cannot_be_built_then_the_others_land_unless_that_stops_all(repo, bench, error, failures):
    bench.before_build = lambda plan: plan.source.branch == "wt/a" and raising(error)()
    assert list_failures(land_both(repo)) == failures


def test_landing_when_a_task_conflicted_only_with_one_that_failed_then_it_lands(repo, bench):
    bench.before_build = lambda plan: plan.onto != repo.base and raising(RefusedError("Conflict"))()
    bench.judge = lambda files, _: "a" in files and CHECK
    assert (list_failures(land_both(repo)), repo.files()) == ([CHECK, None], ["b"])
    assert [good for _, good in repo.events] == [True, False]


def test_landing_when_the_target_moves_then_it_is_checked_again_and_commits_the_files_once(repo, bench):
    repo.write(repo.a, {"l": "loose\n"})
    bench.judge = lambda *_: len(bench.checked) == 1 and not repo.commit(repo.main, {"m": "m\n"})
    (result,) = repo.land(build_task(repo.plan(repo.a), commit_message="Rest"), builds=2)
    assert (result.ok, bench.checked, repo.files()) == (True, ["al", "alm"], ["a", "l", "m"])
    assert repo.tip("wt/a^") == repo.head()


def test_landing_when_the_new_commit_is_unfit_or_the_branch_has_changed_then_nothing_is_built(repo, bench):
    repo.write(repo.a, {"loose": MARKERS})
    task = build_task(repo.plan(repo.a), commit_message="Rest")
    repo.git("commit", "--allow-empty", "-m", "Unseen", at=repo.a)
    assert (list_failures(repo.land(task)), repo.files("wt/a")) == ([CHANGED], ["a"])
    repo.git("reset", "--soft", repo.head(), at=repo.a)
    assert (list_failures(repo.land(task)), bench.built) == ([MergeFailureReason.UNFIT], [])


@pytest.mark.parametrize(("method", "has_passed"), [("squash", True), ("rebase", False)])
def test_landing_when_commits_are_copied_then_the_originals_are_saved_and_count_as_landed(
    repo, bench, method, has_passed
):
    plan = repo.planned()
    if has_passed:
        passed_trees.record_pass(plan, plan.result.tree)
    (result,) = repo.land(build_task(plan, method, check=has_passed))
    assert (bench.checked, "already checked" in result.message) == ([], has_passed)
    assert ("skipping the check" in repo.events[0][0], repo.a.exists()) == (not has_passed, True)
    assert stacked.read_records(GitReader(str(repo.main)), [repo.head()]).landings == {repo.head(): result.commit}
    assert repo.tip(f"refs/sot-tui/merged/wt/a/{repo.head()}") == repo.head()


def test_landing_when_a_task_changes_nothing_then_it_says_so_and_is_recorded_only_with_others(repo, bench):
    def list_recorded():
        return [record.branch for record in records.read_merge_records(repo.home, str(repo.git_folder))]

    bench.before_build = lambda plan: plan.source.branch == "wt/b" and BuiltMergeCommit(plan.onto, "", ())
    repo.install_hook("reference-transaction", f"grep refs/heads/main >>{repo.log}; true")
    repo.install_hook("post-merge", f"echo merged >>{repo.log}")
    (result,) = repo.land(build_task(repo.planned("b")))
    assert (result.message, list_recorded(), repo.read_log()) == ("main already has the changes of wt/b", [], [])
    land_both(repo)
    assert list_recorded() == ["wt/a", "wt/b"]


def test_rehearsal_when_commands_are_not_agreed_to_then_none_runs_and_nothing_changes(repo, bench):
    repo.configure(setup="make tools")
    repo.install_hook("pre-commit", "make lint")
    repo.write(repo.a, {"loose": ""})
    before, task = repo.git("for-each-ref"), build_task(repo.plan(repo.a), commit_message="Rest")
    (result,) = landing.rehearse_tasks(repo.context, [task], run_commands=False)
    assert (repo.files(result.commit), repo.git("for-each-ref")) == (["a", "loose"], before)
    plan = repo.planned()
    plan = plan._replace(result=plan.result._replace(lock_files=(LockConflict("uv.lock", "uv lock", ("", "", "")),)))
    repo.write(repo.main, {"a": "mine\n"})
    (result,) = landing.rehearse_tasks(repo.context, [build_task(plan)], run_commands=False)
    assert "would overwrite a" in result.message
    assert (bench.checked, [plan.hooks + plan.result.lock_files for plan in bench.built]) == ([], [(), ()])


@pytest.mark.parametrize("run", [landing.land_tasks, landing.rehearse_tasks])
def test_landing_when_another_holds_the_lock_then_it_waits(repo, bench, run):
    repo.write(repo.git_folder, {"sot-tui/merge-lock": ""})
    context = repo.context._replace(is_cancelled=lambda: bool(repo.home.clock.slept))
    with (repo.git_folder / "sot-tui/merge-lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert (list_failures(run(context, [build_task(repo.planned())])), bench.built) == ([CANCELLED], [])


def test_landing_when_targets_differ_then_each_has_its_own_and_the_main_checkouts_files_go_first(repo):
    plan, groups = repo.planned(), []
    others = ({}, {"target": "next"}, {"common": "/other"}, {}, {"source": plan.repo.main})
    tasks = [build_task(plan._replace(**facts), message=str(at)) for at, facts in enumerate(others)]
    assert landing._run_for_each_target(tasks, lambda group: groups.append(group) or group) == tasks
    assert ["".join(task.options.message for task in group) for group in groups] == ["4", "03", "1", "2"]


def test_start_when_tasks_are_built_on_newer_commits_then_only_an_undisputed_one_is_taken(repo):
    def choose_start(*starts, onto=repo.base):
        tasks = [build_task(with_commits(repo.planned()._replace(onto=onto), start=start)) for start in starts]
        return landing._Landing(repo.context, tasks)._choose_start(repo.base)

    assert choose_start(repo.base, repo.head()) == repo.head()
    assert choose_start(repo.head(), repo.head("b")) == repo.base
    assert choose_start(repo.head(), repo.head(), onto=repo.head()) == repo.base  # the target was reset since


@pytest.fixture
def fresh(repo, monkeypatch):
    """What a new plan would be."""
    fresh = SimpleNamespace(plan=repo.planned()._replace(shortstat="fresh"))
    monkeypatch.setattr(plans, "plan_merge_of_committed_work", lambda *_: fresh.plan)
    return fresh


@pytest.mark.usefixtures("fresh")
def test_plan_when_anything_it_rests_on_may_have_changed_then_it_is_made_again(repo):
    def update(onto=repo.base, replaced=(), **facts):
        return steps.update_plan(repo.context, repo.planned()._replace(**facts), onto, replaced, repair=False)

    assert update().shortstat != "fresh"
    repo.occupants.append(AgentOrShellInFolder("api", str(repo.a), in_turn=True))
    for reason in (
        {"onto": "1"}, {"replaced": ["1"]}, {"target": "next"}, {"target_blocker": "Busy"}, {"interrupted": True},
        {"config": {}},
    ):  # fmt: skip
        plan = update(**reason)
        assert (plan.shortstat, plan.working_agent) == ("fresh", "api"), reason


def test_plan_when_a_merge_was_interrupted_then_only_a_real_merge_into_an_idle_folder_repairs_it(repo, fresh):
    repo.write(repo.main, {"a": "a\n", f".git/{fast_forward.JOURNAL_FILE}": f"{repo.base} {repo.head()} 1"})
    for repair, blocker, is_kept in ((False, "", True), (True, "Busy", True), (True, "", False)):
        fresh.plan = fresh.plan._replace(interrupted=True, target_blocker=blocker)
        steps.update_plan(repo.context, fresh.plan, repo.base, (), repair=repair)
        assert (repo.main / "a").exists() == is_kept


def test_plan_when_committing_has_changed_the_projects_commands_then_it_is_refused(repo, fresh):
    fresh.plan = repo.planned(check="true")
    assert catch_stop(steps.replan_with_commit, repo.context, repo.planned(), repo.head(), ()).failure is CHANGED


def commit_files(repo, plan, context=None, **options):
    options = plans.MergeOptions("merge", commit_message="Rest", **options)
    return steps.commit_uncommitted_files(context or repo.context, plan, options)


def with_files(plan, *names):
    fingerprint = uncommitted.fingerprint_files(plan.source.path, names)
    return plan._replace(uncommitted_files=names, uncommitted_fingerprint=fingerprint)


def test_commit_when_cancelled_or_the_worktree_is_not_as_shown_then_nothing_is_committed(repo):
    repo.write(repo.a, {"loose": ""})
    plan, cancelled = with_files(repo.planned(), "loose"), repo.context._replace(is_cancelled=lambda: True)
    assert catch_stop(commit_files, repo, plan, cancelled).failure is CANCELLED
    for name in ("unseen", f"{plan.work_tree.git_folder}/BISECT_LOG"):
        repo.write(repo.a, {name: ""})
        assert catch_stop(commit_files, repo, plan).failure is CHANGED
        repo.write(repo.a, {name: None})
    (repo.a / "loose").rename(repo.a / "renamed")
    assert (catch_stop(commit_files, repo, plan).failure, repo.tip("wt/a")) == (CHANGED, repo.head())


def test_commit_when_a_hook_refuses_then_the_index_stays_and_otherwise_staged_versions_are_saved(repo):
    repo.write(repo.a, {"one": "staged\n"})
    repo.git("add", "one", at=repo.a)
    repo.write(repo.a, {"one": "on disk\n", "two": None, "new": "", "__pycache__/x.pyc": ""})
    repo.install_hook("pre-commit", "exit 1")
    repo.install_hook("post-commit", f"echo committed >>{repo.log}")
    plan, before = with_files(repo.planned(), "one", "two", "new"), repo.git("status", "--porcelain", at=repo.a)
    assert catch_stop(commit_files, repo, plan).failure is MergeFailureReason.REJECTED
    assert repo.git("status", "--porcelain", at=repo.a) == before
    commit_files(repo, plan, hooks=False)
    assert (repo.git("status", "--porcelain", at=repo.a), repo.read_log()) == ("?? __pycache__/", ["committed"])
    saved = repo.git("for-each-ref", "--format=%(objectname)", "refs/sot-tui/reflog")
    assert repo.git("show", f"{saved}:one") == "staged"


def test_commit_in_the_main_checkout_when_other_files_are_staged_then_they_stay_staged(repo):
    repo.write(repo.main, {"one": "chosen\n", "mine": ""})
    repo.git("add", "mine")
    plan = repo.planned()
    assert repo.files(commit_files(repo, with_files(plan._replace(source=plan.repo.main), "one"))) == []
    uncommitted.reset_index(str(repo.main), "HEAD", ())
    assert repo.git("status", "--porcelain") == "A  mine"


def test_order_when_a_task_follows_another_then_it_comes_after_it_and_gets_its_target(repo):
    base, follower = repo.planned(), repo.planned("b")._replace(own_base="wt/a", target="wt/a")

    def list_order(*tasks):
        return [(position, plan.target) for position, plan in order.order_plans(tasks).items()]

    assert list_order(follower, base) == [(1, "main"), (0, "main")]
    assert list_order(follower._replace(target="next"), base) == [(1, "main"), (0, "next")]
    assert len(list_order(follower, base._replace(own_base="wt/b"))) == 2
    assert order.is_left_behind(follower._replace(target="wt/c"), [base])
    assert not order.is_left_behind(follower._replace(target="next"), [base])


def test_forecast_when_a_task_will_not_land_or_cannot_be_tried_then_it_says_so(repo, monkeypatch):
    repo.write(repo.b, {"a": "other\n"})
    first, second = repo.planned(), repo.planned("b")._replace(uncommitted_files=("a",))
    tasks = {
        "first": first,
        "conflicting": second,
        "follower": first._replace(own_base="wt/b"),
        "unreadable": first._replace(own_base="", checkout=str(repo.root / "gone")),
        "blocked": first._replace(target_blocker="Busy"),
    }
    _, conflicting, follower, unreadable, blocked = order.forecast_landing(tasks, commits_first=True).values()
    assert (conflicting[:2], follower.follows, blocked.problem) == ((("a",), ("first",)), "conflicting", "Busy")
    assert unreadable.untried
    monkeypatch.setattr(order.changes, "MAX_FILE_BYTES", 1)
    assert "too large" in order.forecast_landing({"b": second}, commits_first=True)["b"].untried


def test_forecast_when_several_changed_the_file_then_it_names_only_those_that_conflict(repo):
    def plan_edit(line, text, start):
        repo.git("reset", "--hard", start, at=repo.a)
        repo.commit(repo.a, {"one": lines.replace(line, text)})
        return repo.replan()

    lines = "top\n\n\n\nmiddle\n\n\n\nend\n"
    start = repo.commit(repo.main, {"one": lines})
    repo.commit(repo.main, {"one": lines.replace("end", "main's end")})
    edits = {"apart": "top", "same": "middle", "late": "middle", "behind": "end"}
    tasks = {name: plan_edit(line, name, start) for name, line in edits.items()}
    forecasts = order.forecast_landing(tasks, commits_first=False)
    assert [item.conflicts_with for item in forecasts.values()] == [(), (), ("same",), ("main",)]
