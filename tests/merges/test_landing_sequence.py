"""The course of a landing, with builds and checks stood in for: what lands, which task is blamed, and what is told."""

import fcntl

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git.branches import stacked
from sot_tui.git.checks.results import PassEvidence
from sot_tui.git.conflicts.mechanical import LockConflict
from sot_tui.git.merges import landing, passed_trees, records, uncommitted
from sot_tui.git.merges.build import BuiltMergeCommit
from sot_tui.git.merges.context import MergeFailureReason, MergeStoppedError
from sot_tui.git.runner import GitReader
from tests.merges.prepared import MARKERS, build_task, raising, with_commits

pytestmark = pytest.mark.guard

CHECK = MergeFailureReason.CHECK
PROJECT = MergeFailureReason.PROJECT
CANCELLED = MergeFailureReason.CANCELLED
CHANGED = MergeFailureReason.BRANCH_CHANGED


class TreeBench:
    """Commits the predicted tree without a scratch worktree. `judge` gets the files to check, and the base."""

    def __init__(self, repo):
        self._repo = repo
        self.checked = []
        self.built = []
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

    def commit_files(self, plan, options):
        return uncommitted.create_preview_commit(plan.source, plan.uncommitted_files, options.commit_message)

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


def test_failure_of_the_later_task_is_not_blamed_on_the_base_and_both_results_are_logged(repo, bench):
    bench.judge = lambda files, base: "b" in files and (PROJECT if base else CHECK)
    assert (list_failures(land_both(repo)), repo.files()) == ([None, CHECK], ["a"])
    assert [good for _, good in repo.events] == [True, False]


def test_all_tasks_land_and_the_user_is_told_if_the_check_fails_only_once(repo, bench):
    bench.judge = lambda *_: len(bench.checked) == 1 and CHECK
    results = land_both(repo)
    assert (repo.files(), bench.checked) == (["a", "b"], ["ab", "a", "ab"])
    assert results[0].message.startswith("Merged wt/a into main. The check passed only at its second run")


@pytest.mark.parametrize("reason", [CANCELLED, PROJECT])
def test_no_task_lands_if_the_check_is_cancelled_or_the_base_fails(repo, bench, reason):
    bench.judge = lambda _files, base: reason if base or reason is CANCELLED else CHECK
    assert (list_failures(land_both(repo)), repo.tip()) == ([reason] * 2, repo.base)


@pytest.mark.parametrize(
    ("error", "failures"),
    [
        (OSError("The disk is full"), [MergeFailureReason.ERROR, None]),
        (MergeStoppedError(CANCELLED, "Cancelled"), [CANCELLED, CANCELLED]),
        (MergeStoppedError(PROJECT, "The set-up fails on main too"), [PROJECT, PROJECT]),
    ],
)
def test_other_tasks_land_if_one_cannot_be_built_unless_its_error_stops_all(repo, bench, error, failures):
    bench.before_build = lambda plan: plan.source.branch == "wt/a" and raising(error)()
    assert list_failures(land_both(repo)) == failures


def test_task_lands_if_it_conflicted_only_with_one_that_failed(repo, bench):
    bench.before_build = lambda plan: plan.onto != repo.base and raising(RefusedError("Conflict"))()
    bench.judge = lambda files, _: "a" in files and CHECK
    assert (list_failures(land_both(repo)), repo.files()) == ([CHECK, None], ["b"])
    assert [good for _, good in repo.events] == [True, False]


def test_landing_is_checked_again_and_commits_the_files_once_if_the_target_moves(repo, bench):
    repo.write(repo.a, {"l": "loose\n"})
    bench.judge = lambda *_: len(bench.checked) == 1 and not repo.commit(repo.main, {"m": "m\n"})
    (result,) = repo.land(build_task(repo.plan(repo.a), commit_message="Rest"), builds=2)
    assert (result.ok, bench.checked, repo.files()) == (True, ["al", "alm"], ["a", "l", "m"])
    assert repo.tip("wt/a^") == repo.head()


def test_nothing_is_built_if_the_new_commit_is_unfit_or_the_branch_has_changed(repo, bench):
    repo.write(repo.a, {"loose": MARKERS})
    task = build_task(repo.plan(repo.a), commit_message="Rest")
    repo.git("commit", "--allow-empty", "-m", "Unseen", at=repo.a)
    assert (list_failures(repo.land(task)), repo.files("wt/a")) == ([CHANGED], ["a"])
    repo.git("reset", "--soft", repo.head(), at=repo.a)
    assert (list_failures(repo.land(task)), bench.built) == ([MergeFailureReason.UNFIT], [])


@pytest.mark.parametrize(("method", "has_passed"), [("squash", True), ("rebase", False)])
def test_originals_of_copied_commits_are_saved_and_count_as_landed(repo, bench, method, has_passed):
    plan = repo.planned()
    if has_passed:
        passed_trees.record_pass(plan, plan.result.tree)
    (result,) = repo.land(build_task(plan, method, check=has_passed))
    assert (bench.checked, "already checked" in result.message) == ([], has_passed)
    assert ("skipping the check" in repo.events[0][0], repo.a.exists()) == (not has_passed, True)
    assert stacked.read_records(GitReader(str(repo.main)), [repo.head()]).landings == {repo.head(): result.commit}
    assert repo.tip(f"refs/sot-tui/merged/wt/a/{repo.head()}") == repo.head()


def test_task_that_changes_nothing_says_so_and_is_recorded_only_along_with_others(repo, bench):
    def list_recorded():
        return [record.branch for record in records.read_merge_records(repo.home, str(repo.git_folder))]

    bench.before_build = lambda plan: plan.source.branch == "wt/b" and BuiltMergeCommit(plan.onto, "", ())
    repo.install_hook("reference-transaction", f"grep refs/heads/main >>{repo.log}; true")
    repo.install_hook("post-merge", f"echo merged >>{repo.log}")
    (result,) = repo.land(build_task(repo.planned("b")))
    assert (result.message, list_recorded(), repo.read_log()) == ("main already has the changes of wt/b", [], [])
    land_both(repo)
    assert list_recorded() == ["wt/b", "wt/a"]


def test_rehearsal_runs_no_unapproved_command_and_changes_nothing(repo, bench):
    repo.configure(setup="make tools")
    repo.install_hook("pre-commit", "make lint")
    repo.write(repo.a, {"loose": ""})
    before = repo.git("for-each-ref")
    task = build_task(repo.plan(repo.a), commit_message="Rest")
    (result,) = landing.rehearse_tasks(repo.context, [task], run_commands=False)
    assert (repo.files(result.commit), repo.git("for-each-ref")) == (["a", "loose"], before)
    plan = repo.planned()
    plan = plan.replace(result=plan.result.replace(lock_files=(LockConflict("uv.lock", "uv lock", ("", "", "")),)))
    repo.write(repo.main, {"a": "mine\n"})
    (result,) = landing.rehearse_tasks(repo.context, [build_task(plan)], run_commands=False)
    assert "would overwrite a" in result.message
    assert (bench.checked, [plan.hooks + plan.result.lock_files for plan in bench.built]) == ([], [(), ()])


@pytest.mark.parametrize("run", [landing.land_tasks, landing.rehearse_tasks])
def test_landing_waits_while_another_holds_the_lock(repo, bench, run):
    repo.write(repo.git_folder, {"sot-tui/merge-lock": ""})
    context = repo.context.replace(is_cancelled=lambda: bool(repo.home.clock.slept))
    with (repo.git_folder / "sot-tui/merge-lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert (list_failures(run(context, [build_task(repo.planned())])), bench.built) == ([CANCELLED], [])


def test_each_target_gets_its_own_landing_and_files_of_the_main_checkout_go_first(repo):
    plan = repo.planned()
    groups = []
    others = ({}, {"target": "next"}, {"common": "/other"}, {}, {"source": plan.repo.main})
    tasks = [build_task(plan.replace(**facts), message=str(at)) for at, facts in enumerate(others)]
    assert landing._run_for_each_target(tasks, lambda group: groups.append(group) or group) == tasks
    assert ["".join(task.options.message for task in group) for group in groups] == ["4", "03", "1", "2"]


def test_landing_starts_from_a_newer_commit_only_if_the_tasks_agree_on_it(repo):
    def choose_start(*starts, onto=repo.base):
        tasks = [build_task(with_commits(repo.planned().replace(onto=onto), start=start)) for start in starts]
        return landing._Landing(repo.context, tasks)._choose_start(repo.base)

    assert choose_start(repo.base, repo.head()) == repo.head()
    assert choose_start(repo.head(), repo.head("b")) == repo.base
    assert choose_start(repo.head(), repo.head(), onto=repo.head()) == repo.base  # the target was reset since
