"""What a landing decides, records and reports for each of its tasks, with real builds and checks."""

import os

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.git import copies, ignored_files
from sot_tui.git.decisions import recording
from sot_tui.git.decisions.clearance import Clearance
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.values import Decision
from sot_tui.git.merges import landing, planning, records, steps, uncommitted, wording
from sot_tui.git.merges.context import MergeFailureReason, MergeResult, MergeStage
from sot_tui.git.merges.plan import MergeOptions, find_repository
from sot_tui.git.merges.upstream import Upstream
from sot_tui.git.outcomes.task_records import Outcome, read_task_records
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.values import CombinedRequest, CombinedTask, ReturnedTask
from tests.merges.prepared import build_task, with_commits

pytestmark = pytest.mark.guard

SENT = MergeResult(ok=True, message="Sent")


def plan_tasks(repo, names, *, clean=False, **plan_options):
    return [build_task(repo.plan(repo.tree(name), clean=clean, **plan_options), clean=clean) for name in names]


def add_task(repo, name, files, base="main"):
    repo.git("worktree", "add", "--quiet", "-b", f"wt/{name}", repo.tree(name), base)
    repo.set_origin(name, base, repo.tip(base))
    if files:
        repo.commit(repo.tree(name), files)


def into_main(task):
    return task.replace(plan=task.plan.replace(target="main"))


def build_request(repo, *tasks):
    return CombinedRequest(str(repo.main), "main", "origin", "refs/remotes/origin/main", "origin", "tasks/x", "", tasks)


def return_from_request(repo, name):
    """Record that a task's pull request was closed, and return a function that tells whether that still stands."""
    cache = PullRequestCache(repo.home, os.environ)
    common = str(repo.git_folder)
    folder = str(repo.tree(name))
    cache.store_combined_request(common, build_request(repo), None)
    cache.forget_combined_request(common, "tasks/x", [ReturnedTask(folder, folder, "closed", repo.home.clock.now())])

    def is_returned():
        cached = cache.read().repositories.get(common)
        return bool(cached and cached.returned)

    assert is_returned()
    return is_returned


@pytest.mark.parametrize("for_request", [False, True])
def test_conflict_names_the_other_task_and_is_reported_before_the_rest_goes_on(repo, for_request):
    for folder in (repo.a, repo.b):
        repo.commit(folder, {"one": f"{folder.name}\n"})
    is_returned = return_from_request(repo, "a")
    staying = {}
    context = repo.context.replace(on_staying=staying.update)
    tasks = plan_tasks(repo, "ab", for_request=for_request)
    first, second = (
        landing.deliver_tasks(context, tasks, lambda _: SENT) if for_request else landing.land_tasks(context, tasks)
    )
    assert first.ok
    assert second.message.startswith("wt/b conflicts with wt/a in one")
    assert bool(second.fix_prompt) is not for_request  # merging the target would resolve nothing
    assert staying == {str(repo.b): second}
    assert not is_returned()


def test_task_that_was_rejected_since_its_plan_stays(repo):
    tasks = plan_tasks(repo, "ab")
    snapshot = recording.take_snapshot(os.environ, str(repo.a))
    work = recording.describe_work(snapshot, is_rejected=True)
    DECISION_FILE.save(
        repo.home.disk, os.environ, {"a": Decision(rejected_version=snapshot.require_version(), work=work)}
    )
    assert "was rejected" in repo.land(*tasks)[0].message
    assert repo.files() == ["b"]


def test_check_that_has_changed_since_the_plan_does_not_run(repo):
    tasks = plan_tasks(repo, "a")
    repo.configure(check=f"echo ran >>{repo.log}")
    assert repo.land(*tasks)[0].failure is MergeFailureReason.BRANCH_CHANGED
    assert repo.read_log() == []


def test_follower_stays_with_a_task_that_fails(repo):
    add_task(repo, "c", {"c": "c\n"}, "wt/a")
    repo.configure(check="test ! -e a")
    stages = []
    tasks = map(into_main, plan_tasks(repo, "bac"))
    results = landing.land_tasks(repo.context.replace(on_stage=stages.append), list(tasks))
    assert results[2].follows == "wt/a"
    assert repo.files() == ["b"]
    assert stages.index(MergeStage.CHECK) < stages.index(MergeStage.HALVING)


def test_task_that_repairs_the_target_lands_first_with_the_task_that_it_follows(repo):
    add_task(repo, "c", {"c": "c\n"}, "wt/b")
    add_task(repo, "d", {"d": "d\n"})
    repo.configure(check="test -e c && test ! -e a")
    results = repo.land(*map(into_main, plan_tasks(repo, "abcd")))
    assert [result.ok for result in results] == [False, True, True, True]
    assert repo.files() == ["b", "c", "d"]
    assert repo.git("rev-list", "--count", "--first-parent", f"{repo.base}..main") == "3"


def test_edits_of_a_formatter_are_checked_even_if_the_tasks_have_passed_without_them(repo):
    repo.install_hook("pre-commit", "test -e b || { echo formatted >>a; git add a; }")
    repo.configure(check="test ! -e b && ! grep -q formatted a")
    assert [result.ok for result in repo.land(*plan_tasks(repo, "ab"))] == [False, False]
    assert repo.tip() == repo.base


def test_landing_records_its_tasks_and_clears_one_that_changed_nothing(repo):
    add_task(repo, "idle", {})
    turn = TurnMark(7)
    repo.occupants.append(AgentOrShellInFolder("a", str(repo.a), row="r", at_rest=True, turn=turn))
    stages = []
    tasks = plan_tasks(repo, ["a", "idle"], clean=True)
    results = landing.land_tasks(repo.context.replace(on_stage=stages.append), tasks)
    assert [result.commit for result in results] == [repo.tip()] * 2
    assert MergeStage.CLEANUP in stages
    merges = records.read_merge_records(repo.home, str(repo.git_folder))
    assert [(merge.method, merge.turn) for merge in merges] == [(records.CLEAN_UP, None), ("merge", turn)]
    outcomes = {
        record.branch: (record.outcome, record.is_own_landing) for record in read_task_records(str(repo.git_folder))
    }
    assert outcomes == {"wt/a": (Outcome.LANDED, True), "wt/idle": (Outcome.NO_CHANGE, True)}


@pytest.mark.parametrize("is_pushed", [False, True])
def test_result_says_what_the_upstream_lacks(repo, is_pushed):
    upstream = Upstream("refs/remotes/origin/main", "origin", repo.head() if is_pushed else repo.base)
    (result,) = repo.land(build_task(repo.planned().replace(upstream=upstream)))
    assert result.message.endswith("main is 1 commit ahead of origin/main") is not is_pushed


def test_copy_on_a_server_offers_the_work_for_one_target_at_a_time(repo):
    repo.git("branch", "next")
    copies.write_copy(
        str(repo.git_folder), copies.ProjectCopy("laptop", "/shop", {"main": repo.base, "next": repo.base})
    )
    first, second = repo.land(*plan_tasks(repo, "a"), *plan_tasks(repo, "b", into="next"))
    assert first.is_offered
    assert "Merge it once the work for main is fetched" in second.message


def test_files_are_not_committed_if_they_change_while_a_hook_reads_the_message(repo):
    repo.write(repo.a, {"loose": "shown\n"})
    repo.install_hook("commit-msg", f"echo hook >>{repo.log}; echo later >>{repo.a}/loose")
    task = build_task(repo.plan(repo.a), commit_message="Rest")
    for _ in range(2):  # the second time they have changed already, and no hook runs
        assert repo.land(task)[0].failure is MergeFailureReason.BRANCH_CHANGED
    assert repo.read_log() == ["hook"]
    assert repo.tip("wt/a") == repo.head()


def test_commit_of_uncommitted_files_is_signed_if_the_user_signs(repo):
    repo.write(repo.a, {"loose": "\n"})
    repo.configure("commit", gpgSign="true")
    repo.configure("gpg", program="false")
    (result,) = repo.land(build_task(repo.plan(repo.a), commit_message="Rest"))
    assert result.failure is MergeFailureReason.REJECTED
    assert repo.tip("wt/a") == repo.head()


def test_landed_worktree_stays_if_it_has_a_new_commit_since_its_plan(repo):
    repo.git("merge", "--quiet", "wt/a")
    plan = repo.plan(repo.a, clean=True)
    repo.commit(repo.a, {"later": "\n"})
    assert "has changed since you looked" in steps.clean_up_landed_merge(repo.context, plan, MergeOptions("merge"))


def test_files_are_replaced_although_git_has_not_seen_them_since_they_were_touched(repo):
    new = repo.commit(repo.b, {"one": "new\n"})
    os.utime(repo.a / "one", (1, 1))
    uncommitted.replace_files(str(repo.a), (), repo.head(), new)
    assert (repo.a / "one").read_text() == "new\n"


def test_late_change_stops_all_but_a_clean_up_and_an_update_that_sends_nothing_new(repo):
    plan = repo.planned().replace(clearance=Clearance(late_change="Changed"))
    squash = MergeOptions("squash")
    assert plan.explain_refusal(squash) == "Changed"
    assert with_commits(plan, own=()).explain_refusal(squash) is None
    sent = CombinedTask(str(repo.a), str(repo.a), "wt/a", repo.head(), "A")
    in_request = plan.replace(combined_request=build_request(repo, sent), uncommitted_files=("late",))
    update = in_request.replace(for_request=True)
    assert in_request.explain_refusal(squash) == "Changed"
    assert update.explain_refusal(squash) is None
    assert update.explain_refusal(squash.replace(commit_message="Rest")) == "Changed"


def test_default_method_is_the_projects_unless_the_work_is_in_a_request_or_there_is_none(repo):
    plan = repo.planned(method="squash")
    assert plan.default_method == "squash"
    assert plan.replace(combined_request=build_request(repo)).default_method == "pr"
    assert with_commits(plan, own=()).default_method == "merge"


def test_only_a_method_that_writes_a_commit_needs_an_identity(repo):
    plan = repo.planned().replace(lacks_identity=True)
    assert wording.describe_merge_blocker(plan, MergeOptions("merge")) == ""
    assert wording.describe_merge_blocker(plan, MergeOptions("squash")) == wording.NO_IDENTITY


def test_main_checkout_of_a_submodule_is_its_folder_and_not_its_git_folder(repo):
    repo.git("-c", "protocol.file.allow=always", "submodule", "--quiet", "add", repo.b, "lib")
    assert find_repository(str(repo.main / "lib")).main.path == str(repo.main / "lib")
    repo.git("worktree", "add", "--quiet", "--detach", repo.root / "task", at=repo.main / "lib")
    assert ignored_files.find_source_checkout(str(repo.root / "task")) == str(repo.main / "lib")


def test_plan_for_a_later_commit_knows_what_the_branch_has_from_the_remote(repo):
    repo.git("update-ref", "refs/remotes/origin/main", repo.head())
    work_tree = repo.planned().work_tree.replace(head=repo.commit(repo.a, {"own": "\n"}))
    plan = planning.plan_merge_of_committed_work(work_tree, (), repo.create_commit("wt/b", repo.head("b")))
    assert plan.commit_subjects == ("Write own",)
    assert plan.commits_behind_target == 2
