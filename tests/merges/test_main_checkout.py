"""Finishing work in the main checkout: the chosen files are checked and committed, and the user's own stay."""

import json
import os
import re
from types import SimpleNamespace

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.task_text import make_commit_subject
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.labels import list_current_topics
from sot_tui.git import earlier_changes
from sot_tui.git.left_out_files import LeftOutFiles
from sot_tui.git.merges import landing, moving, records
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.planning import plan_merge
from sot_tui.screens.merges import opening
from tests.merges.prepared import MARKERS, build_task, catch_stop
from tests.merges.project import land_in_process
from tests.support.screens.real_engine import joined_dashboard, put_entries
from tests.support.sweeps import sweep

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
    assert (result.message, repo.read_log()) == (
        "Committed 1 file to main. Your pre-commit hook edited one",
        [str(repo.main)],
    )
    assert repo.git("show", "main:one", "main:two").split() == ["chosen", "formatted", "two"]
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


async def open_commit(opened, title):
    opened.nav.select("a")
    await opened.pilot.press("M")
    await opened.until(lambda: title in opened.screen_text())


async def wait_for_list(opened):
    await opened.until(lambda: opened.app.screen is opened.nav)


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_dialog_commits_exactly_the_ticked_files_and_the_message_that_it_shows(shop, comm_home):
    shop.git("config", "commit.cleanup", "strip")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "[ ] notes  changed before the agent started")
        await opened.pilot.press("tab", *"Mine", "enter", "enter", *"#12")
        await opened.pilot.press("shift+tab", "down", "down", "space", "ctrl+s")
        await wait_for_list(opened)
        await opened.until(lambda: not list(comm_home.parent.rglob("drafts/*.json")), "the used draft to go")
    assert (status(shop), shop.git("log", "-1", "--format=%B")) == (["MM one"], "Mine\n\n#12\n\n")


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_left_out_file_stays_out_after_quitting_and_for_the_next_commit(shop, comm_home):
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "Commit 2 of 4 files")
        await opened.pilot.press("space", "tab", *"Kept")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "Commit 1 of 4 files to main (from your draft)")
        await opened.pilot.press("ctrl+s")
        await wait_for_list(opened)
        shop.write(shop.work, {"-n*": "more\n", "next": "work\n"})
        await open_commit(opened, "[x] next")
        assert "[ ] -n*" in opened.screen_text()
        assert "Kept" not in opened.screen_text()
    assert shop.git("show", "--format=%s", "--name-only").split() == ["Kept", "old"]


@pytest.mark.stress
@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_refusing_hook_shows_its_last_words_and_nothing_speaks_of_a_merge(shop, comm_home):
    shop.write(shop.work, {".git/hooks/pre-commit": "#!/bin/sh\nseq 30; echo bad price; exit 1\n"})
    (shop.work / ".git/hooks/pre-commit").chmod(0o755)
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "Yes, commit")
        steps = {
            "question_mark": "Keys when you commit",
            "escape": "Yes, commit",
            "ctrl+s": "in a clean copy",
            "down": "bad price",
            "n": "1 not committed",
        }
        for key, text in steps.items():
            await opened.pilot.press(key)
            await opened.until(lambda text=text: text in opened.screen_text(), text)
            assert not re.search("(?i)merg|worktree", opened.screen_text())


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_dialog_names_both_agents_and_waits_for_the_turn_of_the_other(shop, comm_home):
    put_entries(comm_home, second={"root": str(shop.work), "state": "working", "floor": "user"})
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "second has not finished its turn")
        assert re.search(r"In use by @?a\b.*, @?second", opened.screen_text())
        assert opened.app.screen.explain_why_action_unavailable("confirm")
        put_entries(comm_home, second={"root": str(shop.work), "state": "idle"})
        await opened.until(lambda: "Yes, commit" in opened.screen_text())


async def wait_for_hint(opened, label):
    opened.nav.select("a")
    await opened.until(lambda: f"M {label}" in opened.screen_text(), label)


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_feature_branch_is_committed_to_and_then_merged_although_files_are_left_out(shop, comm_home):
    shop.git("switch", "-qc", "feat")
    before = shop.tip("main")
    async with joined_dashboard(comm_home, (160, 30), reads_git=True) as opened:
        await wait_for_hint(opened, "commit")
        await opened.pilot.press("ctrl+p", *"commit")
        await opened.until(lambda: "commit or merge" in opened.screen_text())
        await opened.pilot.press("escape")
        await open_commit(opened, "Commit 2 of 4 files to feat")
        assert not re.search("(?i)merg|worktree", opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await wait_for_list(opened)
        await wait_for_hint(opened, "merge")
        await open_commit(opened, "feat into main")
    assert (shop.tip("main"), shop.tip("feat~"), status(shop)) == (before, before, USERS_OWN)


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
@sweep(keys=[["M"], ["B", *"main", "enter"]], in_gate=[(["B", *"main", "enter"],)])
async def test_commit_dialog_of_a_feature_branch_leads_to_its_merge(shop, comm_home, keys):
    shop.git("switch", "-qc", "feat")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await open_commit(opened, "files to feat")
        await opened.pilot.press(*keys)
        await opened.until(lambda: "feat into main" in opened.screen_text())


@pytest.mark.stress
@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.e2e
async def test_right_dialog_opens_although_the_list_has_an_old_git_status(shop, comm_home, monkeypatch):
    async def open_and_close(title):
        await open_commit(opened, title)
        await opened.pilot.press("escape")

    shop.git("switch", "-qc", "feat")
    async with joined_dashboard(comm_home, (160, 30), reads_git=True) as opened:
        await wait_for_hint(opened, "commit")
        old = opened.app.machine_state.fleet.git[str(shop.work)]
        monkeypatch.setattr(opening, "find_git_status", lambda *_: old)
        shop.git("switch", "-qc", "other")
        await open_and_close("files to other")
        shop.git("switch", "-q", "feat")
        shop.git("add", ".")
        shop.git("commit", "-qm", "Commit by hand")
        await open_and_close("feat into main")
        old = old.replace(has_files_to_commit=False)
        shop.write(shop.work, {"next": "work"})
        await open_and_close("Commit 1 file to feat")


@pytest.mark.parametrize(
    ("title", "subject"),
    [("Add coupons", "Add coupons"), ("", ""), ("Fix the…", "Fix the tax"), ("Fix the tax It is low", "Fix the tax")],
)
def test_first_prompt_is_suggested_only_in_its_own_conversation(title, subject):
    row = SimpleNamespace(title="", task_first_line="Fix the tax")
    agent = SimpleNamespace(row=row, session=SimpleNamespace(title=title, transcript="/log"))
    assert make_commit_subject(*list_current_topics(agent)) == subject


def test_command_does_not_commit_a_file_that_the_user_has_unticked(shop):
    shop.write(shop.work, {"keys.txt": "secret\n"})
    LeftOutFiles(Disk(), os.environ, str(shop.work)).replace(["keys.txt"])
    shop.merge("a", "--commit-message", "Work")
    assert shop.git("show", "--format=", "--name-only").split() == ["-n*", "old"]
