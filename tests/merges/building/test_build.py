"""Building the result of a merge from the planned commits, by each method and with git's hooks."""

import pytest
from msgspec.structs import astuple

from sot_tui.git.merges import hooks
from sot_tui.git.merges.build import is_plain_fast_forward
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.workbench import Workbench
from tests.merges.prepared import catch_stop, with_commits

pytestmark = pytest.mark.guard

CONFLICT = MergeFailureReason.CONFLICT
REJECTED = MergeFailureReason.REJECTED


@pytest.fixture
def bench(repo):
    with Workbench(repo.context) as bench:
        yield bench


def build(bench, plan, method="merge", **options):
    return bench.build(plan, MergeOptions(method, **options), None)


def list_parents(repo, commit):
    return repo.tip(f"{commit}^@").split()


def test_merge_is_built_instead_of_fast_forwarded_if_anything_could_change_the_result(repo):
    plan = repo.planned()
    merge = MergeOptions("merge")
    assert is_plain_fast_forward(plan, merge)
    assert not is_plain_fast_forward(plan, MergeOptions("rebase"))
    assert not is_plain_fast_forward(plan, merge.replace(message="Mine"))
    for other in (
        with_commits(plan, behind=1),
        with_commits(plan, earlier_tips=("1",), has_borrowed=True),
        plan.replace(config={"merge.verifysignatures": "true"}),
        plan.replace(config={"merge.ff": "false"}),
        plan.replace(source=plan.repo.main),
    ):
        assert not is_plain_fast_forward(other, merge)
    assert plan.replace(config={"branch.main.mergeoptions": "--no-ff"}).will_create_merge_or_squash_commit(merge)


def test_planned_commit_is_merged_even_if_the_branch_has_moved_or_a_tag_has_its_name(repo, bench):
    main = repo.commit(repo.main, {"m": "m\n"})
    plan = repo.replan(head=repo.head())
    other = with_commits(repo.planned("b"), start=main, behind=1).replace(onto=main)
    for name in "ab":
        repo.commit(repo.tree(name), {"later": name})
        repo.git("tag", f"wt/{name}", f"refs/heads/wt/{name}")
    for method, parents in (("merge", [main, repo.head()]), ("rebase", [main])):
        built = build(bench, plan, method)
        assert (repo.files(built.commit), list_parents(repo, built.commit)) == (["a", "m"], parents)
    assert repo.files(build(bench, other, "squash").commit) == ["b", "m"]


def test_build_error_gives_the_cause_when_git_refuses(repo, bench, monkeypatch):
    repo.configure("merge", verifySignatures="true")
    repo.configure("rerere", enabled="true")
    assert "signature" in catch_stop(build, bench, repo.planned()).message
    repo.configure("merge", verifySignatures="false")
    repo.configure("user", useConfigOnly="true")
    monkeypatch.delenv("GIT_COMMITTER_EMAIL")
    assert "does not know who you are" in catch_stop(build, bench, repo.planned(), "squash").message


def test_no_merge_method_brings_back_work_that_the_branch_has_dropped(repo, bench):
    repo.commit(repo.a, {"own": "own\n"})
    plan = repo.replan(dropped=(repo.head(),))
    for method, parents in (("merge", 2), ("squash", 1)):
        commit = build(bench, plan, method, message="Mine").commit
        assert (repo.files(commit), len(list_parents(repo, commit))) == (["own"], parents)
        assert repo.head() not in repo.git("rev-list", commit)


def test_rebase_stops_and_a_copying_merge_squashes_if_only_single_commits_conflict(repo, bench):
    repo.commit(repo.a, {"one": "theirs\n"})
    repo.commit(repo.a, {"one": "one\n"}, "Back")
    main = repo.commit(repo.main, {"one": "ours\n"})
    plan = repo.replan()
    result = catch_stop(build, bench, plan, "rebase")
    assert (result.failure, "one by one" in result.message) == (CONFLICT, True)
    built = build(bench, with_commits(plan, has_borrowed=True))
    assert (built.tree, list_parents(repo, built.commit)) == (plan.result.tree, [main])


def test_conflicting_files_land_only_with_a_recorded_resolution_that_is_disclosed(repo, bench):
    repo.commit(repo.a, {"one": "theirs\n"})
    repo.commit(repo.main, {"one": "ours\n"})
    plan = repo.replan()
    assert astuple(plan.result)[:2] == ("", ("one",))
    for method in ("merge", "rebase"):
        assert catch_stop(build, bench, plan, method).message == "wt/a conflicts with main in one"
    repo.configure("rerere", enabled="true")
    plan = plan.replace(config={**plan.config, "rerere.enabled": "true"})
    assert catch_stop(build, bench, plan).failure is CONFLICT
    (recorded,) = (repo.git_folder / "rr-cache").iterdir()
    repo.write(recorded, {"postimage": "both\n"})
    built = build(bench, plan)
    assert (built.used_rerere, repo.git("show", f"{built.commit}:one")) == (True, "both")


def test_target_does_not_move_if_it_already_has_the_changes(repo, bench):
    plan = with_commits(repo.planned(), start=repo.create_commit("wt/a", "main"), behind=1)
    assert build(bench, plan, "squash").commit == repo.base
    assert build(bench, with_commits(plan, has_borrowed=True), message="Merge").commit == repo.base


def test_rebase_is_refused_if_a_merge_commit_has_changes_of_its_own(repo, bench):
    repo.git("merge", "--no-commit", repo.commit(repo.main, {"m": "m\n"}), at=repo.a)
    repo.commit(repo.a, {"fix": "fix\n"})
    repo.commit(repo.main, {"n": "n\n"})
    assert "would drop changes" in catch_stop(build, bench, repo.replan(), "rebase").message


def write_changelog(unreleased, released=""):
    return {"CHANGELOG.md": f"## Unreleased\n\n{unreleased}" + f"## 1.1\n\n{released}" * bool(released)}


def start_from_changelog(repo, entries):
    repo.git("reset", "--hard", repo.commit(repo.main, write_changelog(entries)), at=repo.a)


def test_every_method_keeps_an_entry_unreleased_that_git_would_put_under_a_release(repo, bench):
    start_from_changelog(repo, "- Old\n- Older\n")
    repo.commit(repo.a, write_changelog("- Old\n- Older\n- New\n"))
    repo.commit(repo.main, write_changelog("", "- Old\n- Older\n"))
    plan = repo.replan()
    for method in ("merge", "rebase"):
        text = repo.git("show", f"{build(bench, plan, method).commit}:CHANGELOG.md")
        assert text.index("- New") < text.index("## 1.1")


def test_rebase_continues_past_a_changelog_conflict_unless_git_cannot_commit(repo, bench):
    start_from_changelog(repo, "- Old\n")
    repo.commit(repo.a, write_changelog("- Old\n- Theirs\n"))
    repo.commit(repo.main, write_changelog("- Old\n- Ours\n"))
    plan = repo.replan()
    text = repo.git("show", f"{build(bench, plan, 'rebase').commit}:CHANGELOG.md")
    assert text.endswith("- Old\n- Ours\n- Theirs")
    repo.configure("commit", gpgSign="true")
    repo.configure("gpg", program="false")
    plan = plan.replace(config={**plan.config, "rerere.enabled": "true"})
    assert catch_stop(build, bench, plan, "rebase").failure is REJECTED


def test_hook_with_spaces_in_its_path_can_still_refuse(repo):
    repo.install_hook("my hook", "exit 1")
    folder = f"{repo.root}/my wrappers"
    hooks.write_hook_wrappers(folder, [hooks.GitHook("pre-commit", f"{repo.git_folder}/hooks/my hook")])
    repo.git("-c", f"core.hooksPath={folder}", "commit", "--allow-empty", "-m", "x", check=False)
    assert hooks.read_failed_hook_name(folder) == "pre-commit"
