"""Finishing work in the main checkout: the chosen files are checked and committed, and the user's own stay."""

import json

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.work import earlier_changes
from sot_tui.work.merges import landing, moving, records
from sot_tui.work.merges.context import MergeFailureReason
from sot_tui.work.merges.plan import MergeOptions
from sot_tui.work.merges.planning import plan_merge
from tests.merges.prepared import MARKERS, build_task, catch_stop
from tests.merges.project import land_in_process
from tests.support.screens.real_engine import joined_dashboard

USERS_OWN = ["MM one", "?? notes"]


@pytest.fixture
def shop(project):
    project.save(project.work, {"old": "old"})
    project.write(project.work, {"one": "staged"})
    project.git("add", "one")
    project.write(project.work, {"one": "edited", "notes": "mine"})
    earlier_changes.record_earlier_changes(str(project.work))
    project.register_agent("a", root=str(project.work))
    project.write(project.work, {"-n*": "work\n"})
    (project.work / "old").unlink()
    return project


def status(project):
    return project.git("status", "--porcelain").splitlines()


@pytest.mark.e2e
def test_only_the_files_of_the_agent_land_after_the_check_fails_and_later_passes(shop):
    assert [file["path"] for file in json.loads(shop.run("changes", "@a", "--json")[0])["files"]] == ["-n*", "old"]
    before = shop.snapshot()
    assert "--commit commits it" in shop.merge("a", code=1)
    shop.git("config", "sot-tui.check", "test -e old")
    assert "The check failed (exit 1). It ran without 2 uncommitted files" in shop.merge("a", "--commit", code=1)
    shop.git("config", "sot-tui.check", "test ! -e notes")
    shop.merge("a", "--commit", "--dry-run", "--check")
    assert shop.snapshot() == before
    assert "Committed 2 files to main" in shop.merge("a", "--commit-message", "Do the work")
    assert shop.git("show", "--format=%s", "--name-status").split("\n") == ["Do the work", "", "A\t-n*", "D\told", ""]
    assert (status(shop), shop.git("show", ":one")) == (USERS_OWN, "staged")


@pytest.mark.e2e
def test_reformatting_by_a_hook_is_checked_and_reaches_the_files(shop):
    shop.write(shop.work, {".git/hooks/pre-commit": "#!/bin/sh\necho formatted >'./-n*'; git add .\n"})
    (shop.work / ".git/hooks/pre-commit").chmod(0o755)
    shop.git("config", "sot-tui.check", "grep formatted './-n*'")
    shop.merge("a", "--commit")
    assert (status(shop), (shop.work / "-n*").read_text()) == (USERS_OWN, "formatted\n")


@pytest.mark.guard
def test_nothing_lands_from_the_main_checkout_if_a_file_is_edited_during_the_check(project, tmp_path):
    project.write(project.work, {"one": "shown\n"})
    (tmp_path / "edit").write_text(f"echo later > {project.work}/one")
    project.git("config", "sot-tui.check", f"sh {tmp_path}/edit")
    shown = plan_merge(get_current_comm_home(), str(project.work), [], chosen=["one"])
    before = project.tip("main")
    task = landing.MergeTask(shown, MergeOptions("merge", clean=False, commit_message="Edit"), 0)
    assert (land_in_process(task), project.tip("main")) == ([MergeFailureReason.BRANCH_CHANGED], before)


@pytest.mark.guard
def test_commit_in_place_keeps_other_files_and_staged_versions_when_a_hook_formats(repo):
    repo.write(repo.main, {"one": "staged\n", "two": "mine\n"})
    repo.git("add", "one", "two")
    repo.write(repo.main, {"one": "chosen\n"})
    repo.install_hook("pre-commit", "echo formatted | tee -a one >>two; rm .gitignore; git add --update")
    repo.install_hook("post-commit", f"pwd >>{repo.log}")
    (result,) = repo.land(build_task(repo.plan(repo.main, chosen=["one"]), clean=True, commit_message="Edit"))
    assert (result.message, repo.read_log()) == ("Committed 1 file to main", [str(repo.main)])
    assert repo.git("show", "main:one", "main:two").split() == ["chosen", "formatted", "two", "formatted"]
    assert [(repo.main / name).read_text() for name in ("one", "two")] == ["chosen\nformatted\n", "mine\n"]
    saved = repo.git("for-each-ref", "--format=%(objectname)", "refs/sot-tui/reflog")
    assert repo.git("show", f"{saved}:one", ":one").split() == ["staged", "chosen", "formatted"]
    assert records.read_merge_records(repo.home, str(repo.git_folder)) == []


@pytest.mark.guard
def test_commit_in_place_is_refused_if_a_file_has_markers_or_has_changed(repo):
    repo.write(repo.main, {"one": MARKERS})
    plan = repo.plan(repo.main)
    assert catch_stop(moving.predict_commit, plan).failure is MergeFailureReason.UNFIT
    repo.write(repo.main, {"one": "not shown\n"})
    assert catch_stop(moving.predict_commit, plan).failure is MergeFailureReason.BRANCH_CHANGED


@pytest.mark.e2e
def test_file_with_earlier_edits_is_listed_if_a_branch_has_commits_to_it(shop):
    shop.git("switch", "-qc", "feature")
    shop.git("commit", "-qm", "Commit what was staged")
    assert "one" in [file["path"] for file in json.loads(shop.run("changes", "@a", "--json")[0])["files"]]


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_earlier_file_that_is_ticked_in_the_dialog_is_committed_too(shop, comm_home):
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await opened.until(lambda: "[ ] notes  changed before the agent started" in opened.screen_text())
        await opened.pilot.press("up", *"Mine", "up", "down", "down", "space")
        await opened.until(lambda: "Commit 3 files to main" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
    assert (status(shop), shop.git("log", "-1", "--format=%s")) == (["MM one"], "Mine\n")
