"""Running the set-up, the check and the teardown on a built commit: what counts as a pass, and what is left behind."""

import os

import pytest

from sot_tui.git.merges import workbench
from sot_tui.git.merges.context import MergeFailureReason, MergeStage
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.scratch import ScratchWorktree
from sot_tui.git.merges.vetting.hook_verdict import WholeChange
from sot_tui.git.merges.workbench import Workbench
from sot_tui.git.remove_worktree import RemovalConsent
from tests.merges.prepared import build_task, catch_stop, raising, with_commits

pytestmark = pytest.mark.guard

SETUP = MergeFailureReason.SETUP
CHECK = MergeFailureReason.CHECK
PROJECT = MergeFailureReason.PROJECT
SQUASH = MergeOptions("squash")


def plan_with(repo, name="a", **commands):
    """Return a plan whose commands also write their names to the log."""
    logged = {step: f"echo {step} >>{repo.log}; {command}" for step, command in commands.items()}
    return repo.planned(name, **logged).replace(consent=RemovalConsent(teardown=logged.get("teardown", "")))


def check(repo, plan, *, with_base=False, once=False, **callbacks):
    with Workbench(repo.context.replace(**callbacks)) as bench:
        base = ("main", repo.base) if with_base else None
        return bench.check(plan, plan.source.head, plan.result.tree, base, once=once)


def fail_once(repo):
    return f"test -e {repo.root}/ran || {{ touch {repo.root}/ran; false; }}"


def test_passing_check_runs_the_teardown_once_and_removes_copied_secrets(repo):
    repo.write(repo.main, {".env": "DATABASE_URL=postgres://localhost/shop\n"})
    repo.configure(copy=".env")
    plan = plan_with(repo, setup=":", check='test -e .env && test "$CI" = true', teardown="exit 3")
    assert check(repo, plan).first_failure == ""
    assert repo.read_log() == ["setup", "check", "teardown"]
    printed = b"".join(repo.printed).decode()
    assert ("your own database" in printed, "teardown failed" in printed) == (True, True)
    assert not os.path.exists(f"{ScratchWorktree(repo.context, plan).path}/.env")


def test_work_and_not_the_base_is_blamed_if_only_leftovers_would_let_the_check_pass(repo):
    notice = f"test ! -e left || echo left >>{repo.log}"  # a teardown may need the files of its run
    plan = plan_with(repo, check="test ! -e a || test -e left || { touch left; false; }", teardown=notice)
    result = catch_stop(check, repo, plan.replace(uncommitted_files=("loose",)), with_base=True)
    assert (result.failure, repo.read_log()) == (CHECK, ["check", "teardown", "left"] * 2 + ["check", "teardown"])
    assert (result.ran_without_files, "without 1 uncommitted file: loose" in result.message) == (True, True)


def test_agent_is_not_asked_to_fix_a_check_that_also_fails_on_the_base(repo):
    plan = plan_with(repo, check="false", teardown=":").replace(consent=RemovalConsent())
    result = catch_stop(check, repo, plan, with_base=True, once=True)
    assert (result.failure, result.fix_prompt) == (PROJECT, "")
    assert repo.read_log() == ["check", "check"]  # and the teardown is not approved


def test_check_that_rewrites_a_tracked_file_fails_without_a_second_run(repo):
    result = catch_stop(check, repo, plan_with(repo, check="echo new >one"))
    assert (result.message, repo.read_log()) == ("The check rewrote the tracked one", ["check"])


def test_check_does_not_pass_if_the_setup_of_its_second_run_fails(repo):
    plan = plan_with(repo, setup=f"test ! -e {repo.root}/ran", check=fail_once(repo))
    assert catch_stop(check, repo, plan).failure is CHECK


def test_user_is_told_if_a_check_before_a_push_passes_only_on_its_second_run(repo):
    change = WholeChange(repo.base, repo.head(), "wt/a", hook_names=())
    workbench.try_branch_before_push(repo.context, plan_with(repo, check=fail_once(repo)), change, runs_check=True)
    assert b"passed only at its second run" in b"".join(repo.printed)


def test_check_at_the_end_of_a_turn_sees_the_merged_files_if_the_target_has_moved(repo):
    plan = plan_with(repo, check="test -e b")
    workbench.check_predicted_result(repo.context, plan.replace(result=repo.planned("b").result))
    assert repo.read_log() == ["check"]


def test_failed_setup_runs_no_check_and_its_servers_are_stopped(repo):
    os.mkfifo(pipe := repo.root / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as server:
        plan = plan_with(repo, setup=f"exec 3>{pipe}; sleep 600 & exit 1", check=":")
        assert (catch_stop(check, repo, plan).failure, repo.read_log()) == (SETUP, ["setup"])
        os.set_blocking(server.fileno(), True)
        assert server.read() == b""


def test_setup_that_fails_only_because_of_an_old_build_cache_runs_again_without_it(repo):
    plan = plan_with(repo, setup="mkdir out && touch out/file", check=":", teardown=":")
    plan = plan.replace(settings=plan.settings.replace(generated=("out",)))
    for _ in range(2):
        check(repo, plan)
    assert repo.read_log()[3:] == ["setup", "teardown", "setup", "check", "teardown"]


def test_check_that_times_out_or_is_cancelled_does_not_pass(repo):
    plan = plan_with(repo, check=":")
    stages = []
    late = catch_stop(check, repo, plan, time_limit=5, on_output=lambda _: repo.home.clock.advance(6))
    assert (late.failure, "did not finish" in late.message) == (CHECK, True)
    cancelled = catch_stop(check, repo, plan, on_stage=stages.append, is_cancelled=lambda: MergeStage.CHECK in stages)
    assert cancelled.failure is MergeFailureReason.CANCELLED


def test_command_that_would_reach_into_the_checkout_of_the_user_is_refused(repo):
    repo.write(repo.root, {"link": f"mkdir node_modules && ln -s {repo.main} node_modules/own"})
    for commands, log in (
        ({"check": f"cat {repo.main}/one"}, []),
        ({"check": ": ln -s ../node_modules; : npm ci", "teardown": ":"}, []),
        ({"check": f"sh {repo.root}/link"}, ["check"]),
    ):
        assert (catch_stop(check, repo, plan_with(repo, **commands)).failure, repo.read_log()) == (PROJECT, log)


def test_trial_run_of_other_tests_follows_the_rules_of_a_check(repo):
    def run_tests(swapped="", **commands):
        plan = plan_with(repo, **commands)
        return bench.run_tests(plan, plan.result.tree, swapped)

    with Workbench(repo.context) as bench:
        assert run_tests("wt/b", check="test -e b", teardown=":").failure == ""
    assert repo.read_log() == ["check", "teardown"]
    with Workbench(repo.context) as bench:
        assert run_tests(setup="false", check=":").failure
    with Workbench(repo.context) as bench:
        assert catch_stop(run_tests, check=f"cat {repo.main}/one").failure is PROJECT


def test_check_sees_only_the_commit_and_not_files_that_a_hook_left(repo):
    repo.install_hook("pre-commit", "touch left; echo edited >one")
    plan = plan_with(repo, check="test ! -e left && grep -q one one")
    with Workbench(repo.context) as bench:
        built = bench.build(plan, SQUASH, None)
        bench.check(plan, built.commit, built.tree, None, once=True)
    assert repo.read_log() == ["check"]


def test_check_sees_only_its_own_commit_after_a_later_task_was_built_or_checked(repo):
    commands = {"check": "test -e a && test ! -e b && test ! -e left && touch left", "teardown": ":"}
    plan, later = (plan_with(repo, name, **commands) for name in "ab")
    with Workbench(repo.context) as bench:
        bench.build(with_commits(later, start=repo.head()).replace(onto=repo.head()), SQUASH, None)
        for _ in range(2):
            bench.check(plan, repo.head(), plan.result.tree, None, once=True)
        assert repo.read_log() == ["check", "teardown"] * 2


def test_teardown_runs_at_once_if_the_build_fails_after_the_setup(repo, monkeypatch):
    repo.install_hook("commit-msg", ":")
    monkeypatch.setattr(ScratchWorktree, "copy_objects_to_repository", raising(OSError("The disk is full")))
    with Workbench(repo.context) as bench:
        with pytest.raises(OSError, match="disk is full"):
            bench.build(plan_with(repo, setup=":", teardown=":"), MergeOptions("merge", message="Mine"), None)
        assert repo.read_log() == ["setup", "teardown"]


def test_hook_and_check_share_one_setup_of_all_the_tasks(repo):
    repo.install_hook("pre-commit", "test -e a.o && test -e b.o")
    setup = "for name in a b; do test ! -e $name || touch $name.o; done"
    repo.configure(setup=f"echo setup >>{repo.log}; {setup}", check=f"echo check >>{repo.log}")
    assert all(result.ok for result in repo.land(*(build_task(repo.planned(name)) for name in "ab")))
    assert repo.read_log() == ["setup", "check"]


def test_build_stops_if_cancelled_before_or_while_git_runs(repo):
    repo.install_hook("commit-msg", f"echo hook >>{repo.log}")
    with Workbench(repo.context.replace(is_cancelled=repo.log.exists)) as bench:
        assert catch_stop(bench.build, repo.planned(), SQUASH, None).failure is MergeFailureReason.CANCELLED
