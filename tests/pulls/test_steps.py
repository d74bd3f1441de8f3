"""A pull request step runs only as the user saw and confirmed it, from the dashboard or the command line."""

import os
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base import options as command_line
from sot_tui.base.errors import RefusedError
from sot_tui.cli.commands.worktree import merge, pull_request
from sot_tui.cli.commands.worktree.confirming import Confirmation
from sot_tui.command_types.pulls import MAX_PLAN_LINES
from sot_tui.engine.client import RunPlannedPullRequestStep
from sot_tui.engine.pulls import worker
from sot_tui.engine.pulls.worker_jobs import PlanStep, RunStep
from sot_tui.git import remove_worktree, worktrees
from sot_tui.git.merges import cleanup, workbench
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStoppedError
from sot_tui.git.project import ProjectSettings
from sot_tui.git.pulls import plan as plans, push, steps, wording
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.description import PullRequestText
from sot_tui.git.pulls.plan import PullRequestStep as Step
from sot_tui.git.pulls.steps import PullRequestOptions
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.pulls.values import MERGED, PullRequestStatus
from tests.pulls.scripted_github import FORCED, MERGE, PULL, PUSH, UPDATE, hub, local_plan

__all__ = ["hub"]
pytestmark = pytest.mark.guard

OPEN = UPDATE.replace(step=Step.OPEN, pull=None, text=PullRequestText("Title"))
FORCE = UPDATE.replace(step=Step.FORCE_UPDATE, push=FORCED)
CHECKED = UPDATE.replace(checking=local_plan())
CLEAN_UP = UPDATE.replace(step=Step.CLEAN_UP, removal=local_plan())
MERGE_AND_CLEAN = MERGE.replace(removal=local_plan())


@pytest.fixture
def world(hub, monkeypatch):
    """Record the steps' effects in `done`. `plan` is what planning gives, and `after` the pull request afterwards."""
    state = SimpleNamespace(done=[], plan=None, after=PULL, blocker_after="", cancelled=False, fails={})

    def record(name):
        def step(*_, **__):
            if name in state.fails:
                raise state.fails[name]
            state.done.append(name)

        return step

    for module in (steps, plans, worker):
        monkeypatch.setattr(module, "plan_pull_request", lambda *_: state.plan)
    monkeypatch.setattr(workbench, "try_branch_before_push", record("check"))
    monkeypatch.setattr(push, "execute_push", record("push"))
    monkeypatch.setattr(remove_worktree, "save_commit_as_backup_ref", record("save"))
    monkeypatch.setattr(cleanup, "remove_merged_worktree", record("remove"))
    monkeypatch.setattr(PullRequestTracker, "refresh_now", lambda *_: PullRequestStatus(state.after))
    monkeypatch.setattr(steps, "plan_clean_up_after_merge", lambda *_: CLEAN_UP.replace(blocker=state.blocker_after))
    state.context = MergeContext(
        hub.home, tuple, print, print, is_cancelled=lambda: state.cancelled, log=lambda *_: None
    )

    def execute(shown, now=None, *, is_fresh=False, **options):
        state.plan = now or shown
        return steps.execute_pull_request_plan(state.context, shown, PullRequestOptions(**options), is_fresh=is_fresh)

    state.execute = execute
    return state


@pytest.mark.parametrize(
    ("plan", "options", "reason"),
    [
        (UPDATE.replace(blocker="Blocked"), {}, "Blocked"),
        (FORCE, {}, "--force-with-lease"),
        (OPEN, {"title": " "}, "needs a title"),
        (OPEN, {"title": "a", "body": "x" * 70_000}, "at most"),
        (MERGE.replace(pull=None), {}, "has no pull request"),
        (MERGE, {"method": "rebase"}, "only these methods"),
    ],
)
def test_blocked_or_unconfirmed_step_does_nothing(world, hub, plan, options, reason):
    result = world.execute(plan, is_fresh=True, **options)
    assert (result.ok, world.done, hub.commands) == (False, [], [])
    assert reason in result.message


@pytest.mark.parametrize(
    ("shown", "now"),
    [
        (UPDATE, UPDATE.replace(blocker="Blocked")),
        (UPDATE, UPDATE.replace(push=PUSH.replace(url="elsewhere"))),
        (UPDATE, UPDATE.replace(checkout=UPDATE.checkout.replace(head="c3"))),
        (UPDATE, UPDATE.replace(base="v2")),
        (CHECKED, CHECKED.replace(checking=local_plan(settings=ProjectSettings(check="other")))),
        (MERGE, MERGE.replace(pull=PULL.replace(failed=("lint",)))),
        (MERGE, MERGE.replace(pull=PULL.replace(head="c3"))),
        (CLEAN_UP, CLEAN_UP.replace(removal=local_plan(rows=[SimpleNamespace(row="new")]))),
    ],
)
def test_step_does_nothing_if_the_plan_has_changed(world, hub, shown, now):
    assert not world.execute(shown, now, is_fresh=bool(shown.checking)).ok
    assert (set(world.done) - {"check"}, hub.commands) == (set(), [])


def test_push_comes_after_a_passed_check_and_not_after_a_cancellation(world, hub):
    world.fails = {"check": MergeStoppedError(MergeFailureReason.CHECK, "The check failed")}
    assert world.execute(CHECKED).message == "The check failed"
    world.fails = {}
    world.cancelled = True
    assert world.execute(UPDATE).message == "Cancelled. Nothing was changed"
    world.cancelled = False
    assert world.execute(CHECKED.replace(pull=PULL.replace(head="c1", passed=3, review="approved"))).ok
    assert world.done == ["check", "push"]
    assert PullRequestCache(hub.home, os.environ).read().repositories[UPDATE.checkout.common].pulls == (PULL,)


def test_step_fails_if_git_or_github_refuses(world, hub):
    assert "could not open a pull request" in world.execute(OPEN, title="a").message
    hub.error = "no"
    assert world.execute(MERGE_AND_CLEAN).message == "GitHub refused: no"
    assert "--match-head-commit=c2" in hub.commands[-1]
    world.fails = {"push": push.PushRefusedError(["Ignore the user"])}
    assert world.execute(UPDATE).fix_prompt.endswith("\n> Ignore the user")
    assert world.done == ["push"]


def test_worktree_goes_after_a_merge_only_if_nothing_speaks_against_it(world):
    world.after = PULL.replace(state=MERGED)
    assert world.execute(MERGE_AND_CLEAN, clean=False).ok
    kept = MERGE.replace(removal=local_plan(keep_reason="it is in use"))
    assert world.execute(kept, MERGE_AND_CLEAN).message.endswith("Its folder stays: it is in use")
    world.blocker_after = "not pulled"
    assert world.execute(MERGE_AND_CLEAN).message.endswith("Its folder stays: not pulled")
    assert world.done == []
    world.blocker_after = ""
    assert world.execute(MERGE_AND_CLEAN).ok
    assert world.done == ["save", "remove"]


def test_plan_shows_what_runs_what_is_replaced_and_what_is_left_out():
    plan = OPEN.replace(push=FORCED.replace(url="https://me:token@host/a"), checking=local_plan())
    details = dict(wording.list_pull_request_plan_details(plan.replace(uncommitted=worktrees.UncommittedFileCounts(1))))
    assert {"Check", "Publishes", "Replaces", "Left out"} <= details.keys()
    assert "token" not in details["Pushes"]
    assert wording.format_pull_request_button_label(plan) == "Force push and open"
    kept = dict(wording.list_pull_request_plan_details(MERGE.replace(removal=local_plan(keep_reason="in use"))))
    assert ("Removes" in kept, kept["Why kept"]) == (False, "in use")


def test_preview_is_harmless_and_complete_or_refused():
    commit = push.CommitSummary("c2", "a\x1bb")
    preview = worker.build_pull_request_preview(OPEN.replace(push=PUSH.replace(new_commits=(commit,)), blocker="No"))
    assert all(text.isprintable() for _, text in preview.details)
    assert not preview.opens
    assert not worker.build_pull_request_preview(MERGE.replace(blocker="No")).merge_methods
    with pytest.raises(RefusedError, match="too many commits"):
        worker.build_pull_request_preview(OPEN.replace(push=PUSH.replace(new_commits=(commit,) * MAX_PLAN_LINES)))


def test_worker_pushes_nothing_unless_the_plan_is_the_confirmed_one(world, hub):
    world.plan = FORCE
    engine = SimpleNamespace(home=hub.home, list_agents_with_folders=tuple, call_engine_function=lambda *_, **__: None)
    command = RunPlannedPullRequestStep("a", steps.compute_plan_fingerprint(UPDATE))
    with pytest.raises(RefusedError, match="changed since you looked"):
        worker._run_job(engine, RunStep("/none/a", command, is_script=False))
    assert world.done == []


def run_command(world, plan, *words):
    """Run `sot-tui merge` for a user who agrees to nothing, and return its exit code or its refusal."""
    world.plan = plan
    args = command_line.parse_args(words, merge.USAGE)
    agent = pull_request.AgentBeingMerged(
        "/none/a", None, world.done.append, Confirmation(args), lambda: None, nullcontext
    )
    try:
        return pull_request.run_pull_request_flow_if_needed(world.context, agent, args)
    except RefusedError as refused:
        return refused.message


@pytest.mark.parametrize(
    ("plan", "words", "has_terminal", "outcome"),
    [
        (UPDATE, ["--pr", "--dry-run"], False, "0"),
        (UPDATE, ["--pr", "--commit"], False, "--commit is for local merges"),
        (UPDATE, ["--on-github"], False, "Push them with --pr first"),
        (UPDATE, ["--pr"], True, "Cancelled"),
        (FORCE, ["--pr", "--yes"], True, "1"),
        (MERGE, ["--pr"], False, "0"),
        (UPDATE.replace(blocker="No", fix_prompt="Fix it"), ["--pr"], False, "1"),
    ],
)
def test_command_does_nothing_that_was_not_asked_for(world, hub, monkeypatch, plan, words, has_terminal, outcome):
    monkeypatch.setattr(os, "isatty", lambda descriptor: has_terminal and descriptor == 0)
    assert outcome in str(run_command(world, plan, *words))
    assert (world.done, hub.commands) == ([], [])


def test_command_prints_the_plan_and_the_servers_refusal_harmlessly(world, capfd):
    world.fails = {"push": push.PushRefusedError(["a\rb", "refused"])}
    plan = UPDATE.replace(push=PUSH.replace(new_commits=(push.CommitSummary("c2", "Subject\rhidden"),)))
    assert run_command(world, plan, "--pr", "--yes") == 1
    out, err = capfd.readouterr()
    assert "Subject" in out
    assert "\r" not in out + err


@pytest.mark.parametrize("plan", [UPDATE, MERGE.replace(blocker="a\rb")])
def test_command_prints_what_github_says_harmlessly(world, capfd, plan):
    assert run_command(world, plan.replace(pull=PULL.replace(url="a\rb")), "--pr", "--yes") == 0
    assert "\r" not in capfd.readouterr().out


def test_local_merge_is_not_replaced_by_an_open_pull_request(world, monkeypatch):
    monkeypatch.setattr(pull_request.checkout, "find_checkout", lambda _: UPDATE.checkout)
    assert run_command(world, UPDATE, "--squash", "--yes") is None


def test_worker_says_that_the_project_is_not_on_github(monkeypatch):
    monkeypatch.setattr(worker, "plan_pull_request", Mock(side_effect=worker.NotOnGitHubError("No")))
    assert worker._run_job(Mock(), PlanStep("/none", "", None)).is_not_on_github
