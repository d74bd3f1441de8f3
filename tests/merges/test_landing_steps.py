"""The steps before a task is built: planning it again, and committing its uncommitted files."""

from types import SimpleNamespace

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.git.merges import fast_forward, plan as plans, planning, steps, uncommitted
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.workbench import Workbench
from tests.merges.prepared import catch_stop

pytestmark = pytest.mark.guard

CANCELLED = MergeFailureReason.CANCELLED
CHANGED = MergeFailureReason.BRANCH_CHANGED


@pytest.fixture
def fresh(repo, monkeypatch):
    """What a new plan would be."""
    fresh = SimpleNamespace(plan=repo.planned().replace(shortstat="fresh"))
    monkeypatch.setattr(planning, "plan_merge_of_committed_work", lambda *_, **__: fresh.plan)
    return fresh


@pytest.mark.usefixtures("fresh")
def test_plan_is_made_again_if_anything_that_it_depends_on_may_have_changed(repo):
    def update(onto=repo.base, replaced=(), **facts):
        return steps.update_plan(repo.context, repo.planned().replace(**facts), onto, replaced, repair=False)

    assert update().shortstat != "fresh"
    repo.occupants.append(AgentOrShellInFolder("api", str(repo.a), in_turn=True))
    for reason in (
        {"onto": "1"}, {"replaced": ["1"]}, {"target": "next"}, {"target_blocker": "Busy"}, {"interrupted": True},
        {"config": {}},
    ):  # fmt: skip
        plan = update(**reason)
        assert (plan.shortstat, plan.working_agent) == ("fresh", "api"), reason


def test_interrupted_merge_is_repaired_only_by_a_real_merge_into_an_idle_folder(repo, fresh):
    repo.write(repo.main, {"a": "a\n", f".git/{fast_forward.JOURNAL_FILE}": f"{repo.base} {repo.head()} 1"})
    for repair, blocker, is_kept in ((False, "", True), (True, "Busy", True), (True, "", False)):
        fresh.plan = fresh.plan.replace(interrupted=True, target_blocker=blocker)
        steps.update_plan(repo.context, fresh.plan, repo.base, (), repair=repair)
        assert (repo.main / "a").exists() == is_kept


def test_plan_is_refused_if_committing_has_changed_the_project_commands(repo, fresh):
    fresh.plan = repo.planned(check="true")
    assert catch_stop(steps.replan_with_commit, repo.context, repo.planned(), repo.head(), ()).failure is CHANGED


def commit_files(repo, plan, context=None, **options):
    options = plans.MergeOptions("merge", commit_message="Rest", **options)
    with Workbench(repo.context) as bench:
        return steps.commit_uncommitted_files(context or repo.context, bench, plan, options)


def with_files(plan, *names):
    fingerprint = uncommitted.fingerprint_files(plan.source.path, names)
    return plan.replace(uncommitted_files=names, uncommitted_fingerprint=fingerprint)


def test_nothing_is_committed_if_cancelled_or_if_the_worktree_is_not_as_shown(repo):
    repo.write(repo.a, {"loose": ""})
    plan = with_files(repo.planned(), "loose")
    cancelled = repo.context.replace(is_cancelled=lambda: True)
    assert catch_stop(commit_files, repo, plan, cancelled).failure is CANCELLED
    for name in ("unseen", f"{plan.work_tree.git_folder}/BISECT_LOG"):
        repo.write(repo.a, {name: ""})
        assert catch_stop(commit_files, repo, plan).failure is CHANGED
        repo.write(repo.a, {name: None})
    (repo.a / "loose").rename(repo.a / "renamed")
    assert (catch_stop(commit_files, repo, plan).failure, repo.tip("wt/a")) == (CHANGED, repo.head())


def test_commit_keeps_the_index_if_a_hook_refuses_and_otherwise_saves_staged_versions(repo):
    repo.write(repo.a, {"one": "staged\n"})
    repo.git("add", "one", at=repo.a)
    repo.write(repo.a, {"one": "on disk\n", "two": None, "new": "", "__pycache__/x.pyc": ""})
    repo.install_hook("commit-msg", "exit 1")
    repo.install_hook("post-commit", f"echo committed >>{repo.log}")
    plan = with_files(repo.planned(), "one", "two", "new")
    before = repo.git("status", "--porcelain", at=repo.a)
    assert catch_stop(commit_files, repo, plan).failure is MergeFailureReason.REJECTED
    assert repo.git("status", "--porcelain", at=repo.a) == before
    commit_files(repo, plan, hooks=False)
    assert (repo.git("status", "--porcelain", at=repo.a), repo.read_log()) == ("?? __pycache__/", [])
    saved = repo.git("for-each-ref", "--format=%(objectname)", "refs/sot-tui/reflog")
    assert repo.git("show", f"{saved}:one") == "staged"


def test_commit_in_the_main_checkout_leaves_other_staged_files_staged(repo):
    repo.write(repo.main, {"one": "chosen\n", "mine": ""})
    repo.git("add", "mine")
    plan = repo.planned()
    assert repo.files(commit_files(repo, with_files(plan.replace(source=plan.repo.main), "one"))) == []
    uncommitted.reset_index(str(repo.main), "HEAD", ())
    assert repo.git("status", "--porcelain") == "A  mine"
