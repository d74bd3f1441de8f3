"""A task that cannot land says so on a real dashboard, and a key leads on."""

import asyncio
import subprocess

import pytest

from sot_tui.fleet.lifecycle.phases import Cause
from tests.merges.decisions.people import list_files, start_chain
from tests.merges.project import LONG_AGO
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.merging import accept_tasks
from tests.support.screens.real_engine import joined_dashboard, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]
pytestmark = pytest.mark.usefixtures("forked_subprocesses")


def open_on_idle_agents(project, comm_home):
    for name in "abc":
        if project.tree(name).exists():
            project.register_agent(name)
    return joined_dashboard(comm_home, (80, 24), reads_git=True)


async def see(opened, text):
    await opened.until(lambda: text in " ".join(opened.screen_text().replace("│", " ").split()))


async def wait_for_cause(opened, name, cause):
    def has_cause():
        line = opened.app.machine_state.find_agent_list_entry(name)
        return line and line.task_status and line.task_status.cause is cause and not line.mark.accepted

    await opened.until(has_cause)


async def press_on(opened, name, key):
    await wait_for_cause(opened, name, Cause.NO_CHECK)
    opened.nav.select(name)
    await opened.pilot.press(key)


@pytest.mark.stress
@over_socket_in_gate
async def test_middle_of_a_chain_is_rejected_and_the_others_land_in_seven_keys(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    start_chain(project, "abc", commits=False)
    async with open_on_idle_agents(project, comm_home) as opened:
        await see(opened, "3 to review")
        await press_on(opened, "a", "f")
        for text, key in (
            ("1 of 3", "a"),
            ("2 of 3", "x"),
            ("It builds on wt/b, which you rejected. Press E to move", "E"),
            ("Moved its own change onto wt/a", ""),
            ("No new changes since you last looked", "a"),  # its page has been read again
            ("2 tasks to merge", "M"),
            ("(y)", "y"),
        ):
            await see(opened, text)
            await opened.pilot.press(*key)
        await see(opened, "2 merged")
    assert list_files(project) == ["a", "c"]


@pytest.mark.stress
async def test_dialog_names_a_late_file_and_opens_the_review(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    folder = project.agent("a")
    async with open_on_idle_agents(project, comm_home) as opened:
        await accept_tasks(opened, "a")
        await wait_for_cause(opened, "a", Cause.ACCEPTED)
        project.register_agent("a", last_seen=LONG_AGO)
        project.write(folder, {"scratch.txt": "tried by hand\n"})
        await opened.pilot.press("M")
        await see(opened, "has changed since you accepted it: scratch.txt")
        await opened.pilot.press("r")
        await see(opened, "Its files are no longer those that you accepted")
        await see(opened, "tried by hand")
        await opened.pilot.press("a")
        await see(opened, "1 task to merge")


@over_socket_in_gate
async def test_conflict_and_then_an_unfinished_merge_need_the_user_and_go_back_with_one_key(project, comm_home):
    folder = project.agent("a")
    async with open_on_idle_agents(project, comm_home) as opened:
        await accept_tasks(opened, "a")
        await wait_for_cause(opened, "a", Cause.ACCEPTED)
        project.save(project.work, {"a": "theirs\n"})
        await see(opened, "It conflicts with main in a")
        await opened.pilot.press("E")
        await opened.until(lambda: "git merge main" in str(read_inbox(comm_home, "a")))

        await asyncio.to_thread(subprocess.run, ["git", "merge", "-q", "main"], cwd=folder, check=False)
        await wait_for_cause(opened, "a", Cause.UNFINISHED_MERGE)
        await opened.pilot.press("M")
        await see(opened, "Send back")
        await opened.pilot.press("r")
        await opened.until(lambda: "while a merge is under way" in str(read_inbox(comm_home, "a")))


async def test_marked_work_is_neither_accepted_nor_merged_in_place_of_the_selected_task(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    for name in "ab":
        project.agent(name)
    async with open_on_idle_agents(project, comm_home) as opened:
        await press_on(opened, "a", "plus")
        await see(opened, "1 marked")
        await press_on(opened, "b", "M")
        await see(opened, "Merge wt/b into main")
        await see(opened, "(y)")
        await opened.pilot.press("y")
        await see(opened, "Merged wt/b")
        assert not opened.fleet.decisions
    assert list_files(project) == ["b"]


async def test_merge_key_commits_the_selected_agents_files_in_the_main_checkout_while_a_task_is_accepted(
    project, comm_home
):
    project.git("config", "sot-tui.check", "true")
    project.agent("a")
    put_entries(comm_home, desk={"root": str(project.work), "state": "idle"})
    project.write(project.work, {"notes": "mine\n"})
    async with open_on_idle_agents(project, comm_home) as opened:
        await accept_tasks(opened, "a")
        await wait_for_cause(opened, "a", Cause.ACCEPTED)
        opened.nav.select(opened.id_of("desk"))
        await see(opened, "M commit")
        await opened.pilot.press("M")
        await see(opened, "Commit 1 file")


async def test_page_opens_at_what_a_resolution_has_changed_until_that_is_accepted(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    project.save(project.work, {"fruit": "figs\n"})
    folder = project.agent("a", {"fruit": "figs\npears\n", "own": "read already\n"})
    async with open_on_idle_agents(project, comm_home) as opened:
        await accept_tasks(opened, "a")
        await wait_for_cause(opened, "a", Cause.ACCEPTED)
        project.save(project.work, {"fruit": "figs\napples\n"})
        project.git("merge", "--strategy=ours", "--no-edit", "main", at=folder)
        project.save(folder, {"extra": "nobody asked\n"})
        await opened.pilot.resize_terminal(100, 24)
        for _ in range(2):  # looking at the change does not settle it
            await press_on(opened, "a", "f")
            for text in ("Since I accepted", "- apples", "+ nobody asked"):
                await see(opened, text)
            assert "read already" not in opened.screen_text()
            await opened.pilot.press("escape")
        await press_on(opened, "a", "f")
        await see(opened, "- apples")
        await opened.pilot.press("a", "M")
        await see(opened, "(y)")
        await opened.pilot.press("y")
        await see(opened, "Merged wt/a")
    assert list_files(project) == ["extra", "fruit", "own"]


async def test_rejecting_a_sent_task_says_that_the_request_still_has_it(project, comm_home, colleague):
    project.git("config", "sot-tui.check", "true")
    for name in "ab":
        project.agent(name)
    project.merge("a", "@b", "--together")
    async with open_on_idle_agents(project, comm_home) as opened:
        await wait_for_cause(opened, "a", Cause.PULL_REQUEST)
        opened.nav.select("a")
        await opened.pilot.press("f")
        await see(opened, "Pull request")
        await opened.pilot.press("x")
        await see(opened, "Its pull request still has it")
        await opened.pilot.press("M")
        await see(opened, "Takes out Write a")
        await opened.pilot.press("y")
        await opened.until(lambda: list_files(project, f"origin/{colleague.branch}") == ["b"])
