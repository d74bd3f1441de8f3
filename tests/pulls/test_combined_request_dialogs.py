"""Sending marked tasks by pull request from the dashboard, on a real engine."""

import pytest

from sot_tui.fleet.lifecycle.phases import Phase
from tests.pulls.local_github import job_log, let_a_minute_pass
from tests.pulls.test_combined_request import CHANGELOG, add_tasks
from tests.pulls.test_pull_request_dialogs import Dashboard
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.merging import accept_tasks
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


@pytest.fixture
def two_tasks(github, project):
    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    github.publish(project.work)
    add_tasks(project, "ab")
    for name in "ab":
        project.register_agent(name)
    project.git("config", "sot-tui.method", "pr")
    return project


async def plan_both(opened):
    screen = Dashboard(opened)
    await accept_tasks(opened, "a", "b")
    await screen.press("M")
    await screen.wait_for_text("Send 2 tasks as one pull request into main?")
    await screen.wait_for_text("Yes, push")
    return screen


def list_phases(opened):
    lines = map(opened.app.machine_state.find_agent_list_entry, "ab")
    return [line.task_status and line.task_status.phase for line in lines]


async def test_accepted_tasks_go_out_as_one_request_that_is_corrected_and_withdrawn(two_tasks, github, comm_home):
    main = two_tasks.tip("main")
    async with joined_dashboard(comm_home, (80, 24), reads_git=True) as opened:
        screen = await plan_both(opened)
        await screen.press("y")
        await screen.wait_for_text("2 in a pull request")
        await screen.wait_for_text("http://github.localhost/acme/shop/pull/1")
        await screen.press("escape")
        await opened.until(lambda: list_phases(opened) == [Phase.LANDING] * 2)
        (pull,) = github.pulls

        github.report_check(pull, "tests", "FAILURE", job_log("make test", ["FAILED test_b"]))
        let_a_minute_pass()
        await opened.until(lambda: list_phases(opened) == [Phase.NEEDS_YOU, Phase.LANDING])
        opened.nav.select("b")
        await screen.press("E")
        await screen.wait_for_text("Send this to b?")
        await screen.confirm("Sent the feedback on #1")
        assert "FAILED test_b" in read_inbox(comm_home, "b")[0]["msg"]
        await opened.until(lambda: list_phases(opened)[0] is Phase.LANDING)

        two_tasks.save(two_tasks.tree("b"), {"b": "fixed\n"})
        await opened.until(lambda: list_phases(opened)[1] is Phase.TO_REVIEW)
        await accept_tasks(opened, "b")
        await screen.press("M")
        await screen.wait_for_text("New work Write b CHANGELOG.md")
        await screen.wait_for_text("Yes, push")
        await screen.press("y")
        await screen.wait_for_text("Updated the pull request")
        assert two_tasks.git("show", f"{github.tip(pull.branch)}:b") == "fixed\n"

        await screen.press("backspace")
        await screen.wait_for_text("Returns Its 2 tasks")
        await screen.press("y")
        await screen.wait_for_text("Its pull request was withdrawn")
        await opened.until(lambda: Phase.LANDING not in list_phases(opened))
    assert (two_tasks.tip("main"), github.pulls) == (main, [pull])


@pytest.mark.stress
@pytest.mark.usefixtures("two_tasks")
async def test_one_request_for_each_task_is_a_choice_that_warns_of_conflicts(github, comm_home):
    async with joined_dashboard(comm_home, (120, 40), reads_git=True) as opened:
        screen = await plan_both(opened)
        await screen.press("M")
        await screen.wait_for_text("2 tasks conflict with each other in CHANGELOG.md")
        await screen.wait_for_text("Yes, go on")
        await screen.press("y")
        for name in "ab":
            await screen.wait_for_text(f"Title Write {name}")
            await screen.press("ctrl+s")
        await opened.until(lambda: [pull.branch for pull in github.pulls] == ["wt/a", "wt/b"])
