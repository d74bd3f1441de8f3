"""Only a task's own change lands after the user has amended, rebased or reset its target."""

import re

import pytest

from sot_tui.git import changes, conflict_forecast
from sot_tui.git.branches import base_branch, kept_reflog
from sot_tui.git.branches.ref_storage import has_ref_files
from sot_tui.git.checkout import find_checkout
from sot_tui.git.merges import landing, planning, undo, wording
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.worktrees import WorktreeOrigin
from tests.merges.prepared import build_task
from tests.support.programs import skip_for_missing

pytestmark = pytest.mark.guard


@pytest.fixture
def tax(repo):
    """Return the folder of a task that began at main's last commit, which has a key file."""
    start = repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    return start_task(repo, "tax", start)


def start_task(repo, name, start):
    repo.git("worktree", "add", "--quiet", "-b", f"wt/{name}", repo.tree(name), start)
    repo.set_origin(name, start=start)
    repo.commit(repo.tree(name), {name: "1\n"})
    return repo.tree(name)


def take_keys_out(repo):
    repo.git("rm", "--quiet", "keys")
    repo.git("commit", "--quiet", "--amend", "--no-edit")


def land(repo, folder, method="merge", **options):
    [result] = repo.land(build_task(repo.plan(folder, clean=options.get("clean", False)), method, **options))
    return result


def list_diff(folder):
    return [file.path for file in changes.read_git_snapshot(str(folder)).files]


def assert_only_tax_lands(repo, tax, method="merge"):
    assert list_diff(tax) == ["tax"]
    result = land(repo, tax, method)
    assert result.ok, result.message
    assert repo.files() == ["rates", "tax"]
    assert repo.git("log", "--oneline", "main", "--", "keys") == ""


@pytest.mark.parametrize("method", ["merge", "squash", "rebase"])
def test_amended_commit_stays_out_and_the_plan_names_it(repo, tax, method):
    take_keys_out(repo)
    details = wording.list_merge_plan_details(repo.plan(tax), MergeOptions(method, clean=False))
    assert ("Left out", "The old form of 1 commit that main has amended or rebased: Add rates") in details
    assert_only_tax_lands(repo, tax, method)


def test_amend_between_the_plan_and_the_landing(repo, tax):
    task = build_task(repo.plan(tax))
    take_keys_out(repo)
    assert repo.land(task)[0].ok
    assert repo.files() == ["rates", "tax"]


def test_rebased_commits_are_in_main_once(repo, tax):
    repo.git("rebase", "--quiet", repo.create_commit("wt/b", repo.base, message="Pulled"))
    assert land(repo, tax).ok
    assert repo.git("log", "--format=%s", f"{repo.base}..main").splitlines() == ["Write tax", "Add rates", "Pulled"]


def test_start_stands_in_for_expired_reflogs(repo, tax):
    take_keys_out(repo)
    repo.git("commit", "--quiet", "--amend", "--message=Add only the rates")
    repo.git("reflog", "expire", "--expire=now", "--all")
    assert_only_tax_lands(repo, tax)


def test_merge_of_main_stands_in_for_expired_reflogs(repo):
    tax = start_task(repo, "tax", repo.base)
    repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    repo.git("merge", "--quiet", "--no-edit", "main", at=tax)
    take_keys_out(repo)
    repo.git("reflog", "expire", "--expire=now", "--all")
    assert_only_tax_lands(repo, tax)


def purge(repo):
    repo.git("reflog", "expire", "--expire=now", "--all")
    repo.git("gc", "--quiet", "--prune=now")


@pytest.mark.parametrize("is_reworded", [True, False])
@pytest.mark.parametrize("catching_up", ["rebase", "fast-forward"])
def test_commit_that_a_task_caught_up_with_stays_out_after_a_purge(repo, catching_up, is_reworded):
    tax = repo.tree("tax")
    repo.git("worktree", "add", "--quiet", "-b", "wt/tax", tax, "main")
    origin = WorktreeOrigin("main", repo.base)
    base_branch.write_worktree_origin(str(repo.git_folder / "worktrees/alpha-wt-tax"), origin)
    repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    if catching_up == "fast-forward":
        repo.git("merge", "--quiet", "main", at=tax)
    repo.commit(tax, {"tax": "1\n"})
    repo.git("rebase", "--quiet", "main", at=tax)
    if not has_ref_files(repo.git_folder):  # reftable has no file to link, so the reflog must have been seen
        list_diff(tax)
    take_keys_out(repo)
    if is_reworded:
        repo.git("commit", "--quiet", "--amend", "--message=Add only the rates")
    purge(repo)
    assert_only_tax_lands(repo, tax)


def test_with_reftable_a_commit_that_was_seen_to_be_taken_stays_out_after_a_purge(repo):
    git_folder = repo.git_folder / "worktrees/alpha-wt-tax"
    tax = start_task(repo, "tax", repo.base)
    lost = repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    repo.git("rebase", "--quiet", "main", at=tax)
    (git_folder / "reftable").mkdir(exist_ok=True)  # git ignores it unless its settings ask for reftable
    list_diff(tax)
    assert list((git_folder / kept_reflog.FOLDER).glob(f"{lost}-*"))
    take_keys_out(repo)
    repo.git("commit", "--quiet", "--amend", "--message=Add only the rates")
    purge(repo)
    assert_only_tax_lands(repo, tax)


def test_reflog_is_kept_again_after_git_has_replaced_it(repo):
    tax = start_task(repo, "tax", repo.base)
    list_diff(tax)
    repo.git("reflog", "expire", "--all")
    list_diff(tax)
    repo.commit(repo.main, {"keys": "live\n"})
    repo.git("rebase", "--quiet", "main", at=tax)
    if not has_ref_files(repo.git_folder):
        list_diff(tax)
    repo.git("reset", "--quiet", "--hard", repo.base)
    purge(repo)
    assert list_diff(tax) == ["tax"]


def test_commit_that_main_had_only_merged_stays_out_of_a_worktree_that_was_made_by_hand(repo):
    tax = repo.tree("tax")
    repo.git("worktree", "add", "--quiet", "-b", "wt/tax", tax, "main")
    repo.git("merge", "--quiet", "wt/b")
    repo.git("merge", "--quiet", "main", at=tax)
    repo.commit(tax, {"tax": "1\n"})
    repo.git("reset", "--quiet", "--hard", repo.base)
    assert list_diff(tax) == ["tax"]


def test_work_of_a_task_whose_squash_was_purged_stays_out_of_one_that_had_merged_it(repo):
    repo.git("merge", "--quiet", "--no-edit", "wt/b", at=repo.a)
    assert land(repo, repo.b, "squash").ok
    repo.git("reset", "--quiet", "--hard", repo.base)
    repo.git("reflog", "expire", "--expire=now", "refs/heads/main")
    assert list_diff(repo.a) == ["a"]


def test_tasks_own_squash_is_not_dropped_when_its_landing_is_reset_away(repo):
    assert land(repo, repo.a, "squash", message="Other words").ok
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    repo.git("reset", "--quiet", "--hard", repo.base)
    assert find_checkout(str(repo.a)).dropped == ()


def test_commits_that_a_removed_base_had_dropped_stay_dropped_unless_they_are_the_tasks_own(repo):
    repo.git("merge", "--quiet", "--no-edit", "wt/b", at=repo.a)
    repo.set_origin("a", dropped=(repo.head("b"), repo.head("a")))
    assert find_checkout(str(repo.a)).dropped == (repo.head("b"),)


def test_amended_commit_is_known_by_its_new_form_if_nothing_was_kept(repo):
    tax = start_task(repo, "tax", repo.base)
    (repo.git_folder / "worktrees/alpha-wt-tax/sot-tui-worktree").unlink()
    repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    repo.git("rebase", "--quiet", "main", at=tax)
    take_keys_out(repo)
    purge(repo)
    assert_only_tax_lands(repo, tax)


def test_own_commits_all_land_after_a_purge(repo):
    tax = start_task(repo, "tax", repo.base)
    repo.commit(tax, {"more": "1\n"})
    repo.git("reset", "--quiet", "--hard", "HEAD", at=tax)
    repo.commit(repo.main, {"rates": "2\n"})
    repo.git("rebase", "--quiet", "main", at=tax)
    list_diff(tax)
    purge(repo)
    assert land(repo, tax).ok
    assert repo.files() == ["more", "rates", "tax"]


def test_worktree_that_was_made_by_hand(repo, tax):
    (repo.git_folder / "worktrees/alpha-wt-tax/sot-tui-worktree").unlink()
    take_keys_out(repo)
    assert_only_tax_lands(repo, tax)


@pytest.mark.parametrize("command", ["merge", "rebase"])
@pytest.mark.parametrize("is_before_amend", [True, False])
def test_task_that_has_caught_up_with_main(repo, command, is_before_amend):
    tax = start_task(repo, "tax", repo.base) if is_before_amend else None
    start = repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    if is_before_amend:
        repo.git(command, "--quiet", "main", at=tax)
        take_keys_out(repo)
    else:
        tax = start_task(repo, "tax", start)
        take_keys_out(repo)
        repo.git(command, "--quiet", "main", at=tax)
    assert (tax / "keys").exists()
    assert_only_tax_lands(repo, tax)


def test_amended_commit_that_the_remote_still_has(repo, tax):
    repo.git("update-ref", "refs/remotes/origin/main", "main")
    take_keys_out(repo)
    assert_only_tax_lands(repo, tax)


def test_commit_that_a_forced_push_took_from_the_remote(repo):
    pushed = repo.create_commit("wt/b", repo.base)
    repo.git("update-ref", "refs/remotes/origin/main", pushed)
    tax = start_task(repo, "tax", pushed)
    repo.git("update-ref", "refs/remotes/origin/main", repo.base)
    assert land(repo, tax).ok
    assert repo.files() == ["tax"]


@pytest.mark.parametrize("method", ["merge", "squash"])
def test_first_commit_of_the_project_is_amended(repo, method):
    repo.git("rm", "--quiet", "two")
    repo.git("commit", "--quiet", "--amend", "--no-edit")
    assert list_diff(repo.a) == ["a"]
    assert land(repo, repo.a, method).ok
    assert repo.git("ls-tree", "--name-only", "main").split() == [".gitignore", "a", "one"]


def test_change_that_needs_the_dropped_commit_conflicts_and_its_prompt_leads_on(repo, tax):
    repo.commit(tax, {"keys": "test\n"})
    take_keys_out(repo)
    result = land(repo, tax)
    assert (result.failure, result.message) == (MergeFailureReason.CONFLICT, "wt/tax conflicts with main in keys")
    [command] = re.findall(r"`git (rebase .*?)`", result.fix_prompt)
    repo.git(*command.split(), at=tax, check=False)
    repo.git("rebase", "--skip", at=tax)
    assert_only_tax_lands(repo, tax)


def test_plan_warns_if_the_agent_has_kept_a_file_that_was_taken_out(repo, tax):
    take_keys_out(repo)
    repo.git("reset", "--quiet", "main", at=tax)
    plan = planning.foresee_refusals(repo.plan(tax), ())
    details = wording.list_merge_plan_details(plan, MergeOptions("merge", clean=False, commit_message="Add tax"))
    assert ("Restores", "keys, which main has taken out since the task began") in details


def test_dropped_commit_between_the_tasks_own_stops_the_landing(repo):
    repo.commit(repo.main, {"rates": "2\n", "keys": "live\n"}, "Add rates")
    repo.git("merge", "--quiet", "main", at=repo.a)
    take_keys_out(repo)
    repo.git("rebase", "--quiet", "main", at=repo.a)
    result = land(repo, repo.a)
    assert "Between its own commits, wt/a has 1 commit that main no longer has: Add rates" in result.message
    assert "only your own commits remain" in result.fix_prompt
    assert repo.files() == ["rates"]


@pytest.mark.parametrize("method", ["merge", "squash", "rebase"])
def test_undone_landing_drops_nothing_of_the_task(repo, method):
    """The restored branch has no reflog, and one of its commits was made on another branch."""
    repo.git("merge", "--quiet", "--no-edit", repo.create_commit("wt/b", repo.base), at=repo.a)
    assert "Removed its worktree" in land(repo, repo.a, method, clean=True).message
    assert undo.execute_undo(repo.context, undo.plan_undo(repo.home, str(repo.main), ())).ok
    assert list_diff(repo.a) == ["a", "b"]
    assert land(repo, repo.a).ok
    assert repo.files() == ["a", "b"]


def test_undone_commit_is_not_taken_for_another_tasks_with_the_same_time_and_subject(repo):
    for name in "ab":
        repo.commit(repo.tree(name), {f"notes-{name}": "1\n"}, "Update notes")
    assert all(result.ok for result in repo.land(build_task(repo.plan(repo.a)), build_task(repo.plan(repo.b))))
    repo.git("reset", "--quiet", "--hard", repo.base)
    assert land(repo, repo.a).ok
    assert land(repo, repo.b).ok
    assert repo.files() == ["a", "b", "notes-a", "notes-b"]


def test_line_that_the_user_took_out_of_landed_work_does_not_land_again(repo):
    repo.commit(repo.a, {"rates": "2\n", "keys": "live\n"})
    repo.configure("merge", ff="only")
    assert land(repo, repo.a).ok
    take_keys_out(repo)
    repo.commit(repo.a, {"tax": "1\n"})
    assert land(repo, repo.a, "rebase").ok
    assert repo.files() == ["a", "rates", "tax"]


def test_forecast_counts_only_each_tasks_own_change(repo):
    if "--write-tree" not in repo.git("merge-tree", "-h", check=False):
        skip_for_missing("git 2.38 or newer")

    def predict(*folders):
        snapshots = [changes.read_git_snapshot(str(folder)) for folder in folders]
        forecast = conflict_forecast.ConflictForecaster().predict_conflicts(snapshots)[str(folders[0])]
        return [(conflict.branch, conflict.paths) for conflict in forecast.conflicts]

    lines = "".join(f"{number}\n" for number in range(20))
    early = start_task(repo, "early", repo.commit(repo.main, {"long": lines + "live\n"}))
    repo.write(early, {"long": f"top\n{lines}live\n"})
    repo.write(repo.main, {"long": lines + "test\n"})
    repo.git("commit", "--quiet", "--all", "--amend", "--no-edit")
    late = start_task(repo, "late", repo.tip())
    repo.write(late, {"long": lines.replace("10", "ten") + "test\n"})
    assert predict(early, late) == []
    repo.git("reset", "--quiet", "--hard", repo.base)
    assert predict(early) == [("main", ("long",))]


def test_pull_request_is_not_built_on_a_commit_that_was_dropped_since_its_plan(repo, tax):
    task = build_task(repo.plan(tax, for_request=True))
    take_keys_out(repo)
    [result] = landing.deliver_tasks(repo.context, [task], pytest.fail)
    assert result.message == "main has been rewritten since you looked. Look again"


def test_diff_that_a_rebase_prompt_names_shows_what_was_taken_out_after_a_merge_of_main(repo, tax):
    take_keys_out(repo)
    repo.git("merge", "--quiet", "--no-edit", "main", at=tax)
    assert repo.git("diff", "--name-only", repo.plan(tax).commits.boundary, "main") == "keys"
