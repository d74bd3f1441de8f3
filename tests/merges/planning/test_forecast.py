"""The order of a landing, and the forecast of its conflicts."""

import tempfile

import pytest
from msgspec.structs import astuple

from sot_tui.git import changes, conflict_forecast
from sot_tui.git.conflict_forecast import ConflictForecast
from sot_tui.git.merges import order, planning
from sot_tui.git.merges.plan import MergeOptions
from tests.support.programs import skip_for_missing

pytestmark = pytest.mark.guard


def forecast(tasks):
    return order.LandingForecaster(tasks).forecast(dict.fromkeys(tasks, MergeOptions("merge", commit_message="Rest")))


def test_forecast_for_uncommitted_files_reports_a_conflict_or_unknown_and_writes_nothing(repo, monkeypatch):
    def predict(*snapshots):
        return conflict_forecast.ConflictForecaster().predict_conflicts(snapshots)[str(repo.a)]

    if "--write-tree" not in repo.git("merge-tree", "-h", check=False):
        skip_for_missing("git 2.38 or newer")
    repo.commit(repo.main, {"one": "ours\n"})
    repo.write(repo.a, {"one": "theirs\n", "two": "a\n"})
    repo.write(repo.b, {"two": "b\n"})
    one, other = (changes.read_git_snapshot(str(tree)) for tree in (repo.a, repo.b))
    before = set(repo.git_folder.glob("objects/*/*"))
    monkeypatch.setattr(tempfile, "tempdir", str(repo.root))
    assert [(item.branch, item.paths) for item in predict(one, other).conflicts] == [
        ("main", ("one",)), ("wt/b", ("two",)),
    ]  # fmt: skip
    assert (set(repo.git_folder.glob("objects/*/*")), list(repo.root.glob("sot-conflicts-*"))) == (before, [])
    elsewhere = other.replace(base_commit="", work_tree=other.work_tree.replace(base="next"))
    assert predict(one.replace(base_commit=""), elsewhere) == ConflictForecast((), "")
    monkeypatch.setattr(changes, "read_git_snapshot", lambda *_, **__: changes.GitSnapshot(0, ("took too long",)))
    assert predict(one) == ConflictForecast((), "took too long")


def test_forecast_finds_an_overlap_between_a_file_and_a_folder_of_the_same_name():
    file, folder = map(conflict_forecast._collect_files_and_parent_folders, (["shop"], ["shop/cart.py"]))
    assert (file.overlaps(folder), folder.overlaps(file)) == (True, True)


def test_follower_is_ordered_after_its_predecessor_and_gets_its_target(repo):
    base = repo.planned()
    follower = repo.planned("b").replace(own_base="wt/a", target="wt/a")

    def list_order(*tasks):
        return [(position, plan.target) for position, plan in order.order_plans(tasks).items()]

    assert list_order(follower, base) == [(1, "main"), (0, "main")]
    assert list_order(follower.replace(target="next"), base) == [(1, "main"), (0, "next")]
    assert len(list_order(follower, base.replace(own_base="wt/b"))) == 2
    assert order.is_left_behind(follower.replace(target="wt/c"), [base])
    assert not order.is_left_behind(follower.replace(target="next"), [base])


def test_lone_follower_is_left_behind_only_if_it_has_work_for_the_worktree_of_a_task(repo):
    follower = repo.planned("b").replace(target="wt/a", target_folder=str(repo.a))
    tasks = [str(repo.a), str(repo.main)]
    assert order.is_left_behind(follower, [follower], tasks)
    assert not order.is_left_behind(follower, [follower], [str(repo.b)])
    idle = follower.replace(commits=follower.commits.replace(own=()))
    assert not order.is_left_behind(idle, [idle], tasks)
    assert not order.is_left_behind(repo.planned(), [repo.planned()], tasks)  # a task works in the main checkout


def test_any_worktree_may_be_a_tasks_while_the_tasks_are_unknown(repo):
    follower = repo.planned("b").replace(target="wt/a", target_folder=str(repo.a))
    assert order.is_left_behind(follower, [follower], None)
    assert not order.is_left_behind(repo.planned(), [repo.planned()], None)


def test_forecast_says_that_a_task_will_not_land_or_cannot_be_tried(repo):
    repo.write(repo.b, {"a": "other\n"})
    first = repo.planned()
    second = planning.foresee_refusals(repo.plan(repo.b), ())
    tasks = {
        "first": first,
        "conflicting": second,
        "follower": first.replace(own_base="wt/b"),
        "unreadable": first.replace(own_base="", checkout=str(repo.root / "gone")),
        "blocked": first.replace(target_blocker="Busy"),
    }
    _, conflicting, follower, unreadable, blocked = forecast(tasks).values()
    assert (astuple(conflicting)[:2], follower.follows, blocked.problem) == (
        (("a",), ("first",)),
        "conflicting",
        "Busy",
    )
    assert unreadable.untried


def test_forecast_names_only_the_conflicting_tasks_among_those_that_changed_a_file(repo):
    def plan_edit(line, text, start):
        repo.git("reset", "--hard", start, at=repo.a)
        repo.commit(repo.a, {"one": lines.replace(line, text)})
        return repo.replan()

    lines = "top\n\n\n\nmiddle\n\n\n\nend\n"
    start = repo.commit(repo.main, {"one": lines})
    repo.commit(repo.main, {"one": lines.replace("end", "main's end")})
    edits = {"apart": "top", "same": "middle", "late": "middle", "behind": "end"}
    tasks = {name: plan_edit(line, name, start) for name, line in edits.items()}
    forecasts = forecast(tasks)
    assert [item.conflicts_with for item in forecasts.values()] == [(), (), ("same",), ("main",)]
