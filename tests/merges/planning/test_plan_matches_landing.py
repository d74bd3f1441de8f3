"""A plan names every task that its landing refuses, with the same reason. Each test plans, and then really lands."""

import pytest

from sot_tui.engine.client import PreviewMerges
from sot_tui.engine.merges import previews
from sot_tui.git.merges import order
from sot_tui.screens.merges.model import MergeDialogModel
from tests.merges.prepared import MARKERS, build_task

pytestmark = pytest.mark.guard


def propose(repo, *folders, method="merge"):
    """Return the merge dialog's model, with "commit first" chosen."""
    agents = [previews.AgentToMerge(folder.name, folder.name, str(folder)) for folder in folders]
    model = MergeDialogModel()
    model.set_merge_previews(tuple(previews.preview_merges(repo.home, agents, (), PreviewMerges(()))))
    model.choose_method(method)
    model.commits_leftovers = True
    return model


def land(repo, *folders, method="merge"):
    plans = order.order_plans([repo.plan(folder) for folder in folders]).values()
    return repo.land(*(build_task(plan, method, commit_message="Rest") for plan in plans))


def list_left_out(repo, *folders, method="merge"):
    """Return why each task stays, after checking that the landing agrees with the plan."""
    forecasts = list(propose(repo, *folders, method=method).forecasts.values())
    results = land(repo, *folders, method=method)
    assert [forecast.stays for forecast in forecasts] == [not result.ok for result in results]
    assert all(item.problem in result.message for item, result in zip(forecasts, results, strict=True))
    return [forecast.explain_why_it_stays({}) for forecast in forecasts]


def copy_untracked_file(repo):
    for folder in (repo.main, repo.b):
        repo.write(folder, {"vectors": "1\n"})


def edit_the_same_file(repo):
    for folder in (repo.main, repo.b):
        repo.write(folder, {"one": f"{folder.name}\n"})


def put_a_folder_where_a_file_is(repo):
    repo.write(repo.main, {"docs": ""})
    repo.write(repo.b, {"docs/index": ""})


def conflict_with_main(repo):
    repo.commit(repo.main, {"one": "ours\n"})
    repo.write(repo.b, {"one": "theirs\n"})


def leave_markers(repo):
    repo.write(repo.b, {"one": MARKERS})


def nest_a_repository(repo):
    repo.git("init", "--quiet", "inner", at=repo.b)
    repo.commit(repo.b / "inner", {"file": ""})


OBSTACLES = pytest.mark.parametrize(
    ("prepare", "words"),
    [
        (copy_untracked_file, "would overwrite vectors"),
        (edit_the_same_file, "has uncommitted changes to one"),
        (put_a_folder_where_a_file_is, "would overwrite docs"),
        (conflict_with_main, "conflicts with main in one"),
        (leave_markers, "adds conflict markers to one"),
        (nest_a_repository, "points the submodule inner"),
    ],
)


@OBSTACLES
def test_plan_of_one_task_gives_the_refusal_of_its_uncommitted_files(repo, prepare, words):
    prepare(repo)
    model = propose(repo, repo.b)
    reason = model.reason_no_merge_can_start
    assert words in reason
    assert repo.tip("wt/b") == repo.head("b")
    model.commits_leftovers = False
    assert not model.reason_no_merge_can_start
    assert [result.message for result in land(repo, repo.b)] == [reason]


@OBSTACLES
def test_plan_of_a_landing_leaves_out_the_task_whose_uncommitted_files_are_refused(repo, prepare, words):
    prepare(repo)
    first, second = list_left_out(repo, repo.a, repo.b)
    assert not first
    assert words in second


@pytest.mark.parametrize("is_committed", [True, False])
def test_followers_file_is_judged_by_the_checkout_in_which_it_lands(repo, is_committed):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    repo.set_origin("b", base="wt/a", start=repo.head("a"))
    copy_untracked_file(repo)
    if is_committed:
        repo.commit(repo.b, {})
    assert "would overwrite vectors" in list_left_out(repo, repo.a, repo.b)[1]


def test_file_in_the_predecessors_folder_is_not_in_the_followers_way(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    repo.set_origin("b", base="wt/a", start=repo.head("a"))
    for folder in (repo.a, repo.b):
        repo.write(folder, {"vectors": "1\n"})
    assert list_left_out(repo, repo.a, repo.b) == ["", ""]


def test_task_that_is_left_out_causes_no_conflict_for_a_later_one(repo):
    repo.write(repo.a, {"one": MARKERS})
    repo.write(repo.b, {"one": "b\n"})
    assert list_left_out(repo, repo.a, repo.b) == [": wt/a adds conflict markers to one", ""]


@pytest.mark.parametrize(("method", "staying"), [("merge", 1), ("squash", 0), ("rebase", 0)])
def test_only_the_first_task_can_be_fast_forwarded(repo, method, staying):
    repo.configure("merge", ff="only")
    assert sum(map(bool, list_left_out(repo, repo.a, repo.b, method=method))) == staying


def test_uncommitted_file_that_ends_a_conflict_is_seen_to_do_so(repo):
    repo.commit(repo.main, {"b": "main\n"})
    repo.write(repo.b, {"b": "main\n", "more": ""})
    (merge,) = propose(repo, repo.b).planned_merges
    assert (merge.description.has_conflicts, dict(merge.description.facts)["Conflicts"]) == (False, "None")
    assert land(repo, repo.b)[0].ok


def test_commit_in_the_main_checkout_is_refused_for_markers_before_it_is_confirmed(repo):
    repo.write(repo.main, {"one": MARKERS})
    reason = propose(repo, repo.main).reason_no_merge_can_start
    assert [result.message for result in land(repo, repo.main)] == [reason]


def test_plan_says_so_if_the_uncommitted_files_were_not_tried(repo, monkeypatch):
    monkeypatch.setattr("sot_tui.git.merges.uncommitted.MAX_FILE_BYTES", 1)
    leave_markers(repo)
    (merge,) = propose(repo, repo.b).planned_merges
    assert dict(merge.description.facts)["Not tried"] == "The uncommitted files: one is too large"
    assert propose(repo, repo.a, repo.b).forecasts[repo.b.name].untried == "one is too large"


def rewrite_a_line_twice(repo):
    """Give `b` a commit that conflicts with main, and then one that takes the conflict away."""
    repo.commit(repo.b, {"one": "first try\n"})
    repo.write(repo.b, {"one": "one\n"})


@pytest.mark.parametrize("is_committed", [True, False])
def test_rebase_is_refused_for_a_commit_that_conflicts_by_itself(repo, is_committed):
    repo.commit(repo.main, {"one": "main\n"})
    rewrite_a_line_twice(repo)
    if is_committed:
        repo.commit(repo.b, {})
    assert not propose(repo, repo.b).reason_no_merge_can_start
    reason = propose(repo, repo.b, method="rebase").reason_no_merge_can_start
    assert [result.message for result in land(repo, repo.b, method="rebase")] == [reason]


def test_rebase_leaves_out_a_task_with_a_commit_that_conflicts_with_an_earlier_task(repo):
    repo.commit(repo.a, {"one": "a\n"})
    rewrite_a_line_twice(repo)
    assert not any(forecast.stays for forecast in propose(repo, repo.a, repo.b).forecasts.values())
    assert "one by one" in list_left_out(repo, repo.a, repo.b, method="rebase")[1]


def test_rebase_is_refused_for_a_change_in_a_merge_commit(repo):
    repo.commit(repo.main, {"one": "main\n"})
    repo.git("merge", "--no-commit", "main", at=repo.b)
    repo.commit(repo.b, {"two": "only in the merge\n"})
    reason = propose(repo, repo.b, method="rebase").reason_no_merge_can_start
    assert [result.message for result in land(repo, repo.b, method="rebase")] == [reason]


def test_rebase_of_several_commits_to_a_file_that_main_changed_elsewhere_is_not_refused(repo):
    lines = "top\n\n\n\nmiddle\n\n\n\nend\n"
    repo.git("reset", "--hard", repo.commit(repo.main, {"one": lines}), at=repo.b)
    repo.commit(repo.main, {"one": lines.replace("end", "main")})
    repo.commit(repo.b, {"one": lines.replace("top", "first")})
    repo.commit(repo.b, {"one": lines.replace("top", "second")})
    assert list_left_out(repo, repo.a, repo.b, method="rebase") == ["", ""]


def test_plan_knows_that_git_cannot_commit_without_a_name(repo, monkeypatch):
    for name in ("GIT_COMMITTER_NAME", "GIT_COMMITTER_EMAIL", "EMAIL"):
        monkeypatch.delenv(name, raising=False)
    repo.configure("user", useConfigOnly="true")
    reason = propose(repo, repo.b, method="squash").reason_no_merge_can_start
    assert [result.message for result in land(repo, repo.b, method="squash")] == [reason]
    assert "who you are" in list_left_out(repo, repo.a, repo.b)[1]  # the first is a fast-forward
