"""The pass through finished tasks, on a real engine and real worktrees."""

import json
import os
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.git.reviews.comments import move_comment
from sot_tui.git.reviews.values import ReviewComment
from sot_tui.screens.list import accepted
from tests.reviews.repos import CODE, commit, open_review, wait_for_texts, worktree
from tests.support.screens.real_engine import joined_dashboard, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]


@asynccontextmanager
async def open_tasks(comm_home, count):
    async with joined_dashboard(comm_home, (120, 40), reads_git=True) as opened:
        state = opened.app.machine_state
        state.dashboard.marks_file = UserPreferencesFile(opened.home, os.environ)
        state.dashboard.sync_agent_marks_with_disk()
        await opened.until(
            lambda: sum(line.has_result for line in state.dashboard.all_agents.entries.values()) == count
        )
        yield opened


def list_accepted(opened):
    return [line.name for line in accepted.list_accepted(opened.app.dashboard)]


@pytest.mark.slow
@over_socket_in_gate
async def test_acceptance_of_tasks_survives_a_restart_and_lapses_with_a_change(comm_home, repo):
    folders = {name: worktree(repo, name) for name in "abc"}
    for name, folder in folders.items():
        commit(folder, **{name: f"work_of_{name} = 1\n"})

    async def change(opened, name, value):
        folder = str(folders[name])
        # After a restart, accepted tasks are listed before their folders have been read.
        opened.nav.select(name)
        await opened.until(lambda: folder in opened.fleet.git)
        before = opened.fleet.git[folder].work
        commit(folders[name], **{name: f"work_of_{name} = {value}\n"})
        opened.nav.select("b")
        opened.nav.select(name)
        await opened.until(lambda: opened.fleet.git[folder].work != before)
        opened.nav.refresh_on_clock_tick()

    put_entries(comm_home, **{name: {"root": str(folder), "state": "idle"} for name, folder in folders.items()})
    async with open_tasks(comm_home, 3) as opened:
        opened.nav.select("a")
        for key, *texts in (
            ("f", "work_of_a", "1 of 3"),
            ("a", "work_of_b", "2 of 3", "1 accepted"),
            ("space", "work_of_c", "3 of 3", "1 accepted"),
            ("a", "2 tasks to merge", "Press M to merge"),
        ):
            await opened.pilot.press(key)
            await wait_for_texts(opened, *texts)
        await opened.pilot.press("escape", "escape")
        await opened.until(lambda: len(opened.fleet.decisions) == 2 and not opened.app.dashboard.marks.by_key)
        assert (list_accepted(opened), opened.nav.selection.marked_entries) == (["a", "c"], [])
    async with open_tasks(comm_home, 3) as opened:
        await opened.until(lambda: list_accepted(opened) == ["a", "c"])
        assert [line.name for line in opened.nav.selection.entries_to_merge] == ["a", "c"]
        await change(opened, "c", 2)
        await opened.until(lambda: list_accepted(opened) == ["a"])
        await change(opened, "a", 3)
        await opened.until(lambda: list_accepted(opened) == [])


@pytest.mark.slow
@over_socket_in_gate
async def test_comment_is_sent_with_its_new_line_number_after_lines_are_added_above_it(comm_home, repo):
    changed = CODE.replace("= 20\n", "= twenty()\n")
    commit(repo, cart=changed)
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "twenty()")
        await opened.pilot.press("j", "c", *"Why", "enter")
        await wait_for_texts(opened, "line 20 · Not sent yet")
    commit(repo, cart=f"one = 1\ntwo = 2\n{changed}")
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "cart.py, line 22")
        await opened.pilot.press("ctrl+s")
        await wait_for_texts(opened, "Delivered")
        assert "cart.py:22\n" in json.loads(Path(opened.home.inbox_path("shop")).read_text())["msg"]


@pytest.mark.parametrize(
    ("earlier", "lines", "moved"),
    [("a}b}c", "x}ya}b}c", (7, 7)), ("a}b}c", "a}c", (2, 2)), ("", "xxxxx}", (6, 6)), ("", "x", None)],
    ids=["a line that repeats", "a removed line", "by its quote", "not found"],
)
def test_comment_follows_its_line_when_the_file_changes(earlier, lines, moved):
    assert move_comment(ReviewComment(first=4, last=4, quote="+}"), earlier, lines) == moved
