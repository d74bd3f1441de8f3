"""A night on a server, from the plan to the landing, in a real terminal."""

import json
import time

import pytest

from sot_tui.screens.terminals.question import READ_SECS
from tests.planned.night import git
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]


@pytest.fixture
def window(pair, open_dashboard, monkeypatch):
    monkeypatch.chdir(pair.project)
    for home, project in ((pair.night.machine.home, pair.project), (pair.atlas.home, pair.copy)):
        trusted = {"hasSeenAutoDefaultNudge": True, "projects": {str(project): {"hasTrustDialogAccepted": True}}}
        (home / ".claude.json").write_text(json.dumps(trusted))
    return open_dashboard(80, 24)


def reply(window, question, key):
    """A dialog ignores a key that comes before it could be read."""
    window.wait_for_text(question)
    time.sleep(READ_SECS)
    window.press(key)


def open_plan(pair, window):
    pair.write_list("one", "two")
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.type("TODO.md")
    window.press("C-s")
    window.wait_for_text("Plan 2 tasks in shop?")
    window.wait_for_text("this one; press @")


def test_plan_asks_for_the_folder_the_secrets_and_the_commands_and_then_runs_on_the_server(pair, window):
    pair.commit("unpushed")
    open_plan(pair, window)
    window.press("@")
    reply(window, "Send shop to this folder on atlas?", "y")
    window.wait_for_text("Also send these secrets to atlas?")
    assert not (pair.copy / ".env").exists()
    reply(window, "Also send these secrets to atlas?", "y")
    reply(window, "Set up shop like this?", "y")
    reply(window, "atlas: Plan 2 tasks in shop?", "y")
    pair.there.wait_for(**{"touch-one": "passed", "touch-two": "passed"})
    assert {"unpushed", ".env", "one"} <= {
        path.name for path in (pair.atlas.home / "worktrees/shop-wt-touch-one").iterdir()
    }
    assert not (pair.project.parent / "worktrees").exists()

    pair.write_list("one", "two", "three")
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.type("TODO.md")
    window.press("C-s")
    window.wait_for_text("atlas: Plan 1 task in shop?")


@pytest.mark.guard
def test_plan_offers_the_projects_stricter_settings_to_a_server_that_has_its_own(pair, window):
    pair.send_project()
    lax = {"check": "true", "setup": "touch installed"}
    assert pair.atlas.run_engine_command("save_project_settings", folder=str(pair.copy), answer=lax)["good"]
    open_plan(pair, window)
    window.press("@")
    reply(window, "Also send these secrets to atlas?", "y")
    window.wait_for_text("The check on atlas differs")
    reply(window, "use yours there", "s")
    reply(window, "Yours replaces `true`", "y")
    window.wait_for_text("atlas: Plan 2 tasks in shop?")
    window.wait_for_text_gone("differs")
    assert git(pair.copy, "config", "sot-tui.check") == git(pair.project, "config", "sot-tui.check")


@pytest.mark.guard
def test_plan_cannot_start_here_while_the_server_is_being_asked(pair, window):
    open_plan(pair, window)
    gate = pair.atlas.folder / "open"
    pair.atlas.set_login(f'sh -c \'until [ -e {gate} ]; do sleep 0.1; done; exec sh -c "$0"\' "$1"')
    window.press("@")
    window.wait_for_text("atlas, once it has answered")
    reply(window, "Asking atlas", "y")
    gate.touch()
    reply(window, "Send shop to this folder on atlas?", "n")
    window.wait_for_text("this one; press @")
    assert pair.night.states() == {}
    assert not pair.copy.exists()


def test_work_waits_to_be_fetched_and_lands_again_after_the_branch_has_moved(pair, window):
    pair.finish_night("one")
    window.click_line("touch one", "merge")
    window.press("M")
    window.wait_for_text("It is checked there")
    window.confirm_merge()
    reply(window, "Land the work from atlas on main?", "Escape")
    window.wait_for_text_gone("Land the work")
    window.wait_for_text("M fetch ")
    assert "1 to fetch" in window.text().splitlines()[0]
    assert (pair.list_files(), pair.list_worktrees()) == (set(), ["touch-one"])

    pair.commit("meanwhile")
    window.press("M")
    window.until(lambda: "│ main has moved since" in window.text(), "the reason, inside the dialog")
    window.confirm_merge()
    reply(window, "Land the work from atlas on main?", "B")
    window.wait_for_text("which new branch?")
    window.type("tonight")
    window.press("Enter")
    reply(window, "on the new branch tonight?", "y")
    until(lambda: pair.list_worktrees() == [])
    assert (pair.list_files(), pair.list_files("tonight")) == ({"meanwhile"}, {"meanwhile", "one"})
    assert git(pair.project, "branch", "--show-current") == "main\n"
