"""The previews that the engine makes for the merge dialog."""

from copy import replace
from types import SimpleNamespace

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import MergePreview, PreviewMerges, UserMergeOptions
from sot_tui.engine.merges import previews
from sot_tui.fleet.checks import merge_warnings
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkCheck
from sot_tui.git.merges import planning
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.inspection import MergeResultDefects
from tests.merges.prepared import raising
from tests.merges.queue.without_worker import FAILED, build_job, build_request, engine
from tests.support.screens.fleets import agents, entry

__all__ = ["engine"]
pytestmark = pytest.mark.guard


async def preview(engine, **facts):
    engine.answer((MergePreview("row:a", "a", shown=build_request("a", **facts).shown),))
    engine.tasks.clear()
    return (await engine.run_command(PreviewMerges(("row:a",)))).previews[0]


async def test_preview_plans_no_local_folder_for_an_unknown_or_remote_agent(engine):
    engine.core.update_fleet(
        registry_entries={**engine.core.fleet.registry_entries, **agents({"far": entry("atlas", root="/src/a")})}
    )
    engine.answer(())
    await engine.run_command(PreviewMerges(("row:a", "far", "nobody")))
    assert [agent.folder for agent in engine.tasks[0].agents] == ["/src/a", "", ""]


async def test_preview_names_the_doubts_left_by_a_check_or_review(engine, monkeypatch):
    passed = WorkCheck(CheckState.PASSED)
    engine.core.fleet = engine.core.fleet.replace(reviews={"/src/a": SimpleNamespace(open_findings=2)})
    for check, words in (
        (WorkCheck(CheckState.FAILED), "Its last check failed. "),
        (passed.replace(turn_end=TurnEnd(has_question=True)), "It asks a question. "),
        (passed.replace(changed_tests=("test_a",)), "It passed with changed tests. Changed test_a. "),
        (passed.replace(doubts=passed.doubts.replace(lost_tests=("test_b",))), "Tests lost in test_b. "),
        (passed, ""),
    ):
        monkeypatch.setattr(merge_warnings, "get_current_check", lambda *_, check=check: check)
        task = TaskStatus(Phase.NEEDS_YOU, Cause.QUESTION) if check.turn_end.has_question else None
        monkeypatch.setattr(merge_warnings, "get_task_status", lambda *_, task=task: task)
        assert (await preview(engine)).doubts == f"{words}Its review has 2 open findings"


async def test_preview_includes_uncommitted_files_only_if_a_check_passed_with_them(engine):
    for has_passed, files in ((True, "shown"), (False, "shown"), (True, "earlier")):
        details = SimpleNamespace(has_passed=has_passed, inputs=SimpleNamespace(files=files))
        engine.core.get(CheckStore).records["row:a"] = SimpleNamespace(details=details)
        found = await preview(engine, uncommitted="shown")
        assert found.passed_with_uncommitted_files == (has_passed and files == "shown")


@pytest.mark.parametrize(
    ("failure", "message", "now", "is_fix"),
    [
        (MergeFailureReason.CHECK, "", {"uncommitted": "new"}, True),
        (MergeFailureReason.CHECK, "", {"uncommitted": ""}, False),
        (MergeFailureReason.CHECK, "", {"uncommitted": "old"}, False),
        (MergeFailureReason.CHECK, "", {"uncommitted": "new", "head": "other"}, False),
        (MergeFailureReason.CHECK, "Rest", {"uncommitted": "new"}, False),
        (MergeFailureReason.CONFLICT, "", {"uncommitted": "new"}, False),
    ],
)
async def test_preview_of_a_failed_merge_counts_only_edits_since_its_check_as_the_fix(
    engine, failure, message, now, is_fix
):
    request = replace(build_request("a", uncommitted="old"), choices=UserMergeOptions("merge", commit_message=message))
    await engine.load(build_job("a", FAILED, job={"failure": failure, "request": request}))
    assert (await preview(engine, **now)).has_edits_since_failed_check == is_fix


def preview_plans(repo, monkeypatch, planned, **request):
    """Preview agents whose plans are given. `None` is an agent without a folder."""

    def plan_merge(_, folder, *__, consent, **___):
        plan = by_folder[folder]
        return raising(plan)() if isinstance(plan, Exception) else plan.replace(consent=consent)

    folders = dict(zip(planned, map(str, (repo.a, repo.b, repo.main, repo.root)), strict=False))
    by_folder = {folders[name]: plan for name, plan in planned.items()}
    monkeypatch.setattr(planning, "plan_merge", plan_merge)
    agents = [previews.AgentToMerge(name, name, folders[name] if plan else "") for name, plan in planned.items()]
    return {item.agent: item for item in previews.preview_merges(repo.home, agents, (), PreviewMerges((), **request))}


def test_previews_give_a_reason_for_each_agent_that_cannot_be_merged(repo, monkeypatch):
    plan = repo.planned()
    found = preview_plans(
        repo, monkeypatch, {"a": plan, "twin": plan, "broken": RefusedError("No base"), "remote": None}
    )
    assert {name: item.error for name, item in found.items()} == {
        "a": "", "twin": "It works on the same branch as a", "broken": "No base",
        "remote": "That agent has no folder on this machine",
    }  # fmt: skip
    monkeypatch.setattr(planning, "list_target_branches", raising(RefusedError("Git failed")))
    found = preview_plans(repo, monkeypatch, {"a": plan, "follower": repo.planned("b").replace(target="wt/c")})
    assert [item.error for item in found.values()] == ["Git failed", "It follows wt/c, which is not in this landing"]


def test_uncommitted_and_ignored_files_are_part_of_what_a_preview_confirms(repo, monkeypatch):
    repo.write(repo.a, {"notes.o": ""})
    repo.write(repo.main, {"a": "mine\n"})
    plan = repo.planned()
    loose = {"uncommitted_files": ("a",), "uncommitted_fingerprint": "1"}
    found = preview_plans(
        repo, monkeypatch, {"a": plan, "b": None, "main": plan.replace(source=plan.repo.main, **loose)}
    )
    assert (found["a"].ignored_files, found["a"].shown.ignored) == (("notes.o",), ())
    assert (found["main"].shown.files, found["main"].shown.uncommitted) == (("a",), "1")
    assert found["main"].forecast_if_committed != found["main"].forecast
    idle = AgentOrShellInFolder("api", str(repo.a), row="r")
    plan = plan.replace(keep_reason="", rows=(idle,), defects=MergeResultDefects(("a",)))
    (item,) = preview_plans(repo, monkeypatch, {"a": plan}, delete_ignored=True).values()
    variant = item.descriptions[0]
    assert (item.shown.ignored, variant.has_conflicts, variant.digest.ends) == (("notes.o",), True, "api")
