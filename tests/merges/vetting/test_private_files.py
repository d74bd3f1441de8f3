"""A file that we copied into a worktree, and a link into this machine, never land."""

import pytest

from sot_tui.git import ignored_files
from sot_tui.git.merges import planning, wording
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.plan import MergeOptions
from tests.merges.prepared import build_task

pytestmark = pytest.mark.guard

KEY = "PAY_KEY=walrus\n"


@pytest.fixture
def copied(repo):
    """The worktree `a` has a copy of `.env`, and its `.gitignore` no longer covers that."""
    repo.write(repo.main, {".env": KEY})
    repo.configure(copy=".env")
    assert ignored_files.copy_project_files(str(repo.main), str(repo.a)) == ()
    repo.write(repo.a, {".gitignore": "dist/\n"})


def land(repo, name="a", method="merge", **options):
    (result,) = repo.land(build_task(repo.plan(repo.tree(name)), method, **options))
    return result


@pytest.mark.usefixtures("copied")
@pytest.mark.parametrize("is_original_gone", [False, True])
def test_committed_copy_is_named_and_sent_back(repo, is_original_gone):
    repo.commit(repo.a, {".env": f"{KEY}PORT=1\n"})
    if is_original_gone:
        (repo.main / ".env").unlink()
    result = land(repo)
    assert result.message == "wt/a adds .env, a copy of your ignored file. That never lands"
    assert "- .env, a copy of my ignored file" in result.fix_prompt
    assert repo.tip() == repo.base


@pytest.mark.usefixtures("copied")
@pytest.mark.parametrize("is_taken_out", [False, True])
def test_original_is_not_in_the_way_of_a_committed_copy_while_other_files_are_uncommitted(repo, is_taken_out):
    repo.commit(repo.a, {}, "Set up the build")
    repo.write(repo.a, {"loose": "\n"})
    if is_taken_out:
        repo.write(repo.a, {".gitignore": ".env\n"})
        repo.git("rm", "--cached", ".env", at=repo.a)
    result = land(repo, commit_message="Rest")
    assert result.failure is (None if is_taken_out else MergeFailureReason.UNFIT)
    assert "walrus" not in repo.git("log", "--patch", "main")


@pytest.mark.usefixtures("copied")
def test_plan_names_an_edited_copy_before_it_is_committed(repo):
    repo.write(repo.a, {".env": f"{KEY}PORT=1\n"})
    plan = planning.foresee_refusals(repo.plan(repo.a), ())
    assert ".env" in wording.describe_merge_blocker(plan, MergeOptions("merge", commit_message="Rest"))


@pytest.mark.usefixtures("copied")
@pytest.mark.parametrize("method", ["merge", "rebase"])
def test_copy_that_a_later_commit_takes_out_is_in_no_commit_of_the_target(repo, method):
    repo.commit(repo.a, {}, "Set up the build")
    repo.commit(repo.a, {".env": None})
    assert land(repo, method=method).ok
    assert "walrus" not in repo.git("log", "--patch", "main")


@pytest.mark.usefixtures("copied")
def test_copy_that_only_a_merge_commit_has_added_is_found(repo):
    repo.commit(repo.main, {"m": "m\n"})
    repo.git("merge", "--no-commit", "main", at=repo.a)
    repo.commit(repo.a, {}, "Merge main")
    repo.commit(repo.a, {".env": None})
    assert land(repo).ok
    assert "walrus" not in repo.git("log", "--patch", "-m", "main")


def test_copy_that_the_agent_has_made_itself_is_refused(repo):
    repo.write(repo.main, {".env": KEY})
    repo.configure(copy=".env")
    repo.commit(repo.a, {".gitignore": "", ".env": KEY})
    assert land(repo).failure is MergeFailureReason.UNFIT


@pytest.mark.usefixtures("copied")
def test_copy_under_another_name_is_refused_unless_the_target_has_that_text(repo):
    repo.commit(repo.a, {".gitignore": ".env\n", ".env.example": KEY})
    assert ".env.example, a copy of your .env" in land(repo).message
    repo.commit(repo.main, {"defaults": KEY})
    assert land(repo).ok


def test_empty_copy_does_not_forbid_empty_files(repo):
    repo.write(repo.main, {".env": ""})
    repo.configure(copy=".env")
    ignored_files.copy_project_files(str(repo.main), str(repo.a))
    repo.commit(repo.a, {"__init__.py": ""})
    assert land(repo).ok


@pytest.mark.parametrize("place", ["{main}/node_modules", "~/gone", "../../alpha/one", "./../one"])
def test_link_out_of_the_repository_is_named_in_place_of_the_file_in_its_way(repo, monkeypatch, place):
    monkeypatch.setenv("HOME", str(repo.root / "home"))
    repo.write(repo.main, {"node_modules/pad": ""})
    (repo.a / "node_modules").symlink_to(place.format(main=repo.main).replace("~", str(repo.root / "home")))
    result = land(repo, commit_message="Rest")
    assert result.message.startswith("wt/a adds node_modules, a link to ")
    assert "git rm --cached" in result.fix_prompt
    assert repo.tip() == repo.base


def test_links_that_lead_to_nothing_of_this_machine_land(repo):
    places = {"inside": "one", "masked": "/dev/null", "container": "/no/such/app", "built": "dist/app"}
    for name, place in places.items():
        (repo.a / name).symlink_to(place)
    repo.commit(repo.a, {}, "Link")
    assert land(repo).ok


def test_projects_own_link_may_be_moved(repo):
    (repo.main / "shell").symlink_to("/bin/sh")
    repo.commit(repo.main, {}, "Link")
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    repo.git("mv", "shell", "interpreter", at=repo.a)
    repo.commit(repo.a, {}, "Move")
    assert land(repo).ok
