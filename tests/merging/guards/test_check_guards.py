"""Only a clean run on exactly the built commit is a pass, and a run leaves nothing behind."""

import os

import pytest

from sot_tui.work.conflicts.mechanical import LockConflict
from sot_tui.work.merge import passed_trees, relocking, workbench
from sot_tui.work.merge.context import MergeFailureReason, MergeStage
from sot_tui.work.merge.plan import MergeOptions
from sot_tui.work.merge.scratch import ScratchWorktree
from sot_tui.work.merge.workbench import Workbench
from sot_tui.work.remove_worktree import RemovalConsent
from tests.merging.guards.prepared import catch_stop, raising, repo, with_commits

pytestmark = pytest.mark.guard
__all__ = ["repo"]

SETUP, CHECK, PROJECT = MergeFailureReason.SETUP, MergeFailureReason.CHECK, MergeFailureReason.PROJECT
SQUASH = MergeOptions("squash")


def plan_with(repo, name="a", **commands):
    """Return a plan whose commands also write their names to the log."""
    logged = {step: f"echo {step} >>{repo.log}; {command}" for step, command in commands.items()}
    return repo.planned(name, **logged)._replace(consent=RemovalConsent(teardown=logged.get("teardown", "")))


def check(repo, plan, *, with_base=False, once=False, **callbacks):
    with Workbench(repo.context._replace(**callbacks)) as bench:
        base = ("main", repo.base) if with_base else None
        return bench.check(plan, plan.source.head, plan.result.tree, base, once=once)


def fail_once(repo):
    return f"test -e {repo.root}/ran || {{ touch {repo.root}/ran; false; }}"


def test_check_when_it_passes_then_the_teardown_has_run_once_and_copied_secrets_are_gone(repo):
    repo.write(repo.main, {".env": "DATABASE_URL=postgres://localhost/shop\n"})
    repo.configure(copy=".env")
    plan = plan_with(repo, setup=":", check='test -e .env && test "$CI" = true', teardown="exit 3")
    assert check(repo, plan).first_failure == ""
    assert repo.read_log() == ["setup", "check", "teardown"]
    printed = b"".join(repo.printed).decode()
    assert ("your own database" in printed, "teardown failed" in printed) == (True, True)
    assert not os.path.exists(f"{ScratchWorktree(repo.context, plan).path}/.env")


def test_check_when_only_its_leftovers_would_let_it_pass_then_the_work_is_blamed_and_not_the_base(repo):
    notice = f"test ! -e left || echo left >>{repo.log}"  # a teardown may need the files of its run
    plan = plan_with(repo, check="test ! -e a || test -e left || { touch left; false; }", teardown=notice)
    result = catch_stop(check, repo, plan._replace(uncommitted_files=("loose",)), with_base=True)
    assert (result.failure, repo.read_log()) == (CHECK, ["check", "teardown", "left"] * 2 + ["check", "teardown"])
    assert (result.ran_without_files, "without 1 uncommitted file: loose" in result.message) == (True, True)


def test_check_when_it_fails_on_the_base_too_then_the_agent_is_not_asked_to_fix_it(repo):
    plan = plan_with(repo, check="false", teardown=":")._replace(consent=RemovalConsent())
    result = catch_stop(check, repo, plan, with_base=True, once=True)
    assert (result.failure, result.fix_prompt) == (PROJECT, "")
    assert repo.read_log() == ["check", "check"]  # and the teardown is not approved


def test_check_when_it_rewrites_a_tracked_file_then_it_fails_without_a_second_run(repo):
    result = catch_stop(check, repo, plan_with(repo, check="echo new >one"))
    assert (result.message, repo.read_log()) == ("The check rewrote the tracked one", ["check"])


def test_check_when_the_setup_of_its_second_run_fails_then_it_has_not_passed(repo):
    plan = plan_with(repo, setup=f"test ! -e {repo.root}/ran", check=fail_once(repo))
    assert catch_stop(check, repo, plan).failure is CHECK


def test_check_before_a_push_when_it_passes_only_at_its_second_run_then_the_user_is_told(repo):
    workbench.run_project_check_on_commit(repo.context, plan_with(repo, check=fail_once(repo)), repo.head())
    assert b"passed only at its second run" in b"".join(repo.printed)


def test_check_at_a_turns_end_when_the_target_has_moved_then_it_sees_the_merged_files(repo):
    plan = plan_with(repo, check="test -e b")
    workbench.check_predicted_result(repo.context, plan._replace(result=repo.planned("b").result))
    assert repo.read_log() == ["check"]


def test_setup_when_it_fails_then_no_check_runs_and_its_servers_are_stopped(repo):
    os.mkfifo(pipe := repo.root / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as server:
        plan = plan_with(repo, setup=f"exec 3>{pipe}; sleep 600 & exit 1", check=":")
        assert (catch_stop(check, repo, plan).failure, repo.read_log()) == (SETUP, ["setup"])
        os.set_blocking(server.fileno(), True)
        assert server.read() == b""


def test_setup_when_only_an_old_build_cache_makes_it_fail_then_it_runs_again_without_that(repo):
    plan = plan_with(repo, setup="mkdir out && touch out/file", check=":", teardown=":")
    plan = plan._replace(settings=plan.settings._replace(generated=("out",)))
    for _ in range(2):
        check(repo, plan)
    assert repo.read_log()[3:] == ["setup", "teardown", "setup", "check", "teardown"]


def test_check_when_it_runs_out_of_time_or_is_cancelled_then_it_has_not_passed(repo):
    plan, stages = plan_with(repo, check=":"), []
    late = catch_stop(check, repo, plan, time_limit=5, on_output=lambda _: repo.home.clock.advance(6))
    assert (late.failure, "did not finish" in late.message) == (CHECK, True)
    cancelled = catch_stop(check, repo, plan, on_stage=stages.append, is_cancelled=lambda: MergeStage.CHECK in stages)
    assert cancelled.failure is MergeFailureReason.CANCELLED


def test_command_when_it_would_reach_into_the_users_checkout_then_it_is_refused(repo):
    repo.write(repo.root, {"link": f"mkdir node_modules && ln -s {repo.main} node_modules/own"})
    for commands, log in (
        ({"check": f"cat {repo.main}/one"}, []),
        ({"check": ": ln -s ../node_modules; : npm ci", "teardown": ":"}, []),
        ({"check": f"sh {repo.root}/link"}, ["check"]),
    ):
        assert (catch_stop(check, repo, plan_with(repo, **commands)).failure, repo.read_log()) == (PROJECT, log)


def test_trial_of_other_tests_when_run_then_it_follows_the_rules_of_a_check(repo):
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


def test_check_when_a_hook_left_files_then_it_sees_only_the_commit(repo):
    repo.install_hook("pre-commit", "touch left; echo edited >one")
    plan = plan_with(repo, check="test ! -e left && grep -q one one")
    with Workbench(repo.context) as bench:
        built = bench.build(plan, SQUASH, None)
        bench.check(plan, built.commit, built.tree, None, once=True)
    assert repo.read_log() == ["check"]


def test_check_when_a_later_task_was_built_or_checked_then_it_sees_only_its_own_commit(repo):
    commands = {"check": "test -e a && test ! -e b && test ! -e left && touch left", "teardown": ":"}
    plan, later = (plan_with(repo, name, **commands) for name in "ab")
    with Workbench(repo.context) as bench:
        bench.build(with_commits(later, start=repo.head())._replace(onto=repo.head()), SQUASH, None)
        for _ in range(2):
            bench.check(plan, repo.head(), plan.result.tree, None, once=True)
        assert repo.read_log() == ["check", "teardown"] * 2


def test_build_when_it_ends_in_an_error_after_the_setup_then_the_teardown_runs_at_once(repo, monkeypatch):
    repo.install_hook("pre-merge-commit", ":")
    monkeypatch.setattr(ScratchWorktree, "copy_objects_to_repository", raising(OSError("The disk is full")))
    with Workbench(repo.context) as bench:
        with pytest.raises(OSError, match="disk is full"):
            bench.build(plan_with(repo, setup=":", teardown=":"), MergeOptions("merge", message="Mine"), None)
        assert repo.read_log() == ["setup", "teardown"]


def test_hook_when_it_needs_what_the_setup_of_its_branch_installs_then_it_finds_that(repo):
    repo.install_hook("pre-commit", "for name in a b; do test ! -e $name || test -e $name.o || exit 1; done")
    setup = "for name in a b; do test ! -e $name || touch $name.o; done"
    with Workbench(repo.context) as bench:
        for name in "ab":
            assert repo.files(bench.build(plan_with(repo, name, setup=setup), SQUASH, None).commit) == [name]
    repo.install_hook("pre-commit", "exit 1")
    with Workbench(repo.context) as bench:
        assert catch_stop(bench.build, plan_with(repo, setup=":"), SQUASH, None).failure is MergeFailureReason.REJECTED
    assert repo.read_log() == ["setup"] * 3


def test_build_when_cancelled_while_git_runs_or_before_then_it_stops(repo):
    repo.install_hook("pre-commit", f"echo hook >>{repo.log}")
    with Workbench(repo.context._replace(is_cancelled=repo.log.exists)) as bench:
        assert catch_stop(bench.build, repo.planned(), SQUASH, None).failure is MergeFailureReason.CANCELLED


def write_lock(**versions):
    return "version = 1\n" + "".join(f'\n[[package]]\nname = "{n}"\nversion = "{v}"\n' for n, v in versions.items())


def test_lock_file_when_it_conflicts_then_it_lands_only_if_its_tool_succeeds_and_keeps_both_sides(repo):
    sides = write_lock(z="9.0"), write_lock(z="9.1", b="2.0"), write_lock(z="9.0", c="3.0")
    repo.write(repo.root, dict(zip("012", sides, strict=True)))
    blobs = tuple(repo.git("hash-object", "-w", *(repo.root / name for name in "012")).split())
    merged, plan = write_lock(z="9.1", b="2.0", c="3.0"), repo.planned()

    def build(command):
        result = plan.result._replace(lock_files=(LockConflict("uv.lock", command, blobs),), differs_from_git=True)
        return bench.build(plan._replace(result=result), SQUASH, None)

    assert relocking.merge_package_tables(*sides) == merged
    with Workbench(repo.context) as bench:
        commit = build("test -e a && echo edited >one").commit
        assert repo.git("show", f"{commit}:uv.lock", f"{commit}:one") == f"{merged}one"
        assert "failed (exit 1)" in catch_stop(build, "false").message
        assert "would not keep the versions" in catch_stop(build, ": >uv.lock").message


def test_pass_when_it_is_withdrawn_expired_or_for_other_commands_then_it_does_not_count(repo):
    plan = repo.planned(check="make")
    for tree in ("old", "withdrawn"):
        passed_trees.record_pass(plan, tree)
    os.utime(old := passed_trees._get_path(plan, "old"), (0, 0))
    passed_trees.record_pass(plan, "new")
    passed_trees.forget_pass(plan, "withdrawn")
    assert [passed_trees.has_passed(plan, tree) for tree in ("new", "withdrawn")] == [True, False]
    others = (repo.planned(check="make all"), repo.planned(check="make", setup="x"), plan._replace(common="/other"))
    assert not any(passed_trees.has_passed(other, "new") for other in others)
    assert not os.path.exists(old)
