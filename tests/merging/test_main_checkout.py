"""Finishing work in the main checkout: the chosen files are checked and committed, and the user's own stay."""

import json
import time

import pytest

from sot_tui.work import earlier_changes
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.e2e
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


def test_commit_when_the_check_fails_and_then_passes_then_only_the_agents_files_land(shop):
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


def test_commit_when_a_hook_reformats_then_that_is_checked_and_reaches_the_files(shop):
    shop.write(shop.work, {".git/hooks/pre-commit": "#!/bin/sh\necho formatted >'./-n*'; git add .\n"})
    (shop.work / ".git/hooks/pre-commit").chmod(0o755)
    shop.git("config", "sot-tui.check", "grep formatted './-n*'")
    shop.merge("a", "--commit")
    assert (status(shop), (shop.work / "-n*").read_text()) == (USERS_OWN, "formatted\n")


def test_commit_when_a_file_is_edited_during_the_check_then_nothing_is_committed(shop):
    tip = shop.tip("main")
    shop.git("config", "sot-tui.check", f"echo more >>{shop.work}/.git/$(echo ..)/'-n*'")
    assert "changed since you looked" in shop.merge("a", "--commit", code=1)
    assert shop.tip("main") == tip


def test_changes_when_a_branch_has_commits_to_a_file_with_earlier_edits_then_it_is_listed(shop):
    shop.git("switch", "-qc", "feature")
    shop.git("commit", "-qm", "Commit what was staged")
    assert "one" in [file["path"] for file in json.loads(shop.run("changes", "@a", "--json")[0])["files"]]


def test_earlier_changes_when_there_is_no_record_then_the_agents_start_decides(project):
    project.write(project.work, {"notes": "mine"})
    found = [earlier_changes.find_earlier_changes(str(project.work), ["notes"], time.time() + at) for at in (-600, 600)]
    assert [item.untouched for item in found] == [(), ("notes",)]


@pytest.mark.usefixtures("forked_subprocesses")
async def test_dialog_when_an_earlier_file_is_ticked_then_it_is_committed_too(shop, comm_home):
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await opened.until(lambda: "[ ] notes  changed before the agent started" in opened.screen_text())
        await opened.pilot.press("up", *"Mine", "up", "down", "down", "space")
        await opened.until(lambda: "Commit 3 files to main" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
    assert (status(shop), shop.git("log", "-1", "--format=%s")) == (["MM one"], "Mine\n")
