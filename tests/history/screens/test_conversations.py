"""Finding, reading, taking up and forking on the screen, with a real engine and a script that notes how it starts."""

import asyncio
import os
import subprocess
import time

import pytest

from bench.shared.transcripts import write_transcript
from sot_tui.agents import conversations
from sot_tui.agents.conversations import PastConversation
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import CreateRow, GetResumeCommand, StopAgentTerminal
from sot_tui.fleet.terminals import describe_how_program_ended
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.app import SotApp
from tests.support.machine import machine
from tests.support.screens.fleets import FakeClient, fleet
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries

__all__ = ["machine"]


async def sees(opened, words):
    await opened.until(lambda: words in opened.screen_text(), words)


async def look_for(opened, word):
    await opened.pilot.press("h", *word, "enter")
    await sees(opened, "1 found")


@pytest.fixture
def starts(machine):
    log = machine.write("starts", "")
    script = f'#!/bin/sh\nprintf "%s\\n" "$PWD [$CLAUDE_CONFIG_DIR] $*" >>{log}; exec cat'
    machine.write(".local/bin/claude", script).chmod(0o700)
    commit = "git -c user.name=A -c user.email=a@example.com commit -q --allow-empty -m start"
    subprocess.run(commit.split(), cwd=machine.project, check=True)
    return lambda: log.read_text().splitlines()


async def test_resuming_forking_and_replacing_a_conversation_each_start_with_the_right_id(machine, comm_home, starts):
    write_transcript(machine.home, "claude", machine.project, "ox", session="one")
    write_transcript(machine.folder, "claude", f"{machine.folder}/worktrees/Api-wt-gone", "yak", session="two")
    (machine.home / ".claude-auth").mkdir()
    account = (machine.folder / ".claude").rename(machine.home / ".claude-auth/work")
    await asyncio.to_thread(subprocess.run, ["git", "branch", "wt/ox"], cwd=machine.project, check=True)
    put_entries(comm_home, Api_box={"root": str(machine.project)})
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.engine.rows)
        await look_for(opened, "ox")
        await opened.click_list_line(opened.app.screen.result_list, "1", times=2)
        await opened.until(lambda: starts() and opened.app.screen is opened.nav)
        assert starts()[0].startswith(f"{machine.project} [] --permission-mode acceptEdits --resume one ")
        (row,) = opened.fleet.rows

        await look_for(opened, "ox")
        await opened.pilot.press("F")
        await sees(opened, "is already running in this folder")
        await opened.pilot.press("enter")
        await opened.until(lambda: starts()[1:] and opened.app.screen is opened.nav)
        assert "Api-wt-ox-2 " in starts()[1]
        assert "--resume one --fork-session" in starts()[1]
        (fork,) = opened.fleet.rows.keys() - {row}
        fork_id = starts()[1].partition("--session-id ")[2].split()[0]
        assert (
            f"--fork-session --session-id {fork_id}" in (await opened.engine.run_command(GetResumeCommand(fork))).text
        )

        for wrong in ("deleted", "*"):
            past = PastConversation(wrong, str(account))
            assert not (
                await opened.engine.run_command(CreateRow("", str(machine.project), past=past, instead_of=row))
            ).succeeded
            assert not opened.engine.rows.find_terminal(row).ended

        await look_for(opened, "yak")
        await opened.click_key("resume")
        await sees(opened, "Its worktree was removed")
        await opened.pilot.press("enter")
        await sees(opened, "is already running in this folder")
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: starts()[2:] and opened.app.screen is opened.nav)
        assert starts()[2].startswith(f"{machine.project} [{account}] --permission-mode acceptEdits --resume two ")
        assert "--resume two" in (await opened.engine.run_command(GetResumeCommand(row))).text

        await look_for(opened, "ox")
        await opened.pilot.press("enter")
        await sees(opened, "Share (3)")
        await opened.pilot.press("right", "right", "enter")
        await opened.until(lambda: starts()[3:] and opened.app.screen is opened.nav)
        assert starts()[3].startswith(f"{machine.project} [] --permission-mode acceptEdits --resume one ")
        assert [other.end_reason for other in opened.fleet.rows.values()] == ["", "", ""]


@pytest.mark.stress
async def test_conversation_resumes_with_its_arguments_where_another_agent_has_ended(machine, comm_home, starts):
    write_transcript(machine.home, "claude", machine.project, "ox", session="one")
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.engine.rows)
        wish = CreateRow("", str(machine.project), arguments=("--model", "opus", "--session-id", "one"))
        first = (await opened.engine.run_command(wish)).row
        await opened.until(starts)
        conversations.store_reported_conversation_id(
            get_current_comm_home(), paths.row_folder(os.environ, first), "claude", "one"
        )
        await opened.engine.run_command(StopAgentTerminal(first, remove=False))
        second = (await opened.engine.run_command(CreateRow("", str(machine.project), "none", command=("true",)))).row
        await opened.until(lambda: describe_how_program_ended(opened.fleet.rows.get(second)))
        await look_for(opened, "ox")
        await opened.pilot.press("enter")
        await opened.until(lambda: starts()[1:] and opened.app.screen is opened.nav)
        assert "[] --model opus --permission-mode acceptEdits --resume one " in starts()[1]
        assert opened.fleet.rows.keys().isdisjoint({first, second})


async def test_column_grows_for_a_long_worktree_name(comm_home):
    write_transcript(comm_home.parent / "home", "claude", "/worktrees/shop-wt-fix-the-tests", "ox")
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(120, 40)) as pilot:
        opened = OpenDashboard(None, app.machine_state.client, app, pilot)
        await look_for(opened, "ox")
        await sees(opened, " shop/fix-the-tests  ox")


async def test_read_only_screens_show_everything_at_the_right_place_and_start_nothing(comm_home):
    long = "line\n" * 90
    write_transcript(
        comm_home.parent / "home", "codex", "/[b]p", long, time.time() + 86400, second=f"{long}[b]ox\x1b here\n{long}"
    )
    app = SotApp(FakeClient(fleet(role=EngineRole.READ_ONLY, read_only_reason="It is read-only")))
    async with app.run_test(size=(50, 20)) as pilot:
        opened = OpenDashboard(None, app.machine_state.client, app, pilot)
        await look_for(opened, "ox")
        await sees(opened, "\n   [b]ox␛ here")
        await pilot.press("F")
        await sees(opened, "It is read-only")
        await pilot.press("W")
        await sees(opened, "Today · [b]p  2 tasks")
        await pilot.press("slash", "o", "x")
        await sees(opened, "1 today")
        await pilot.press("escape")
        await opened.until(lambda: app.screen is opened.nav)


async def test_resuming_a_conversation_that_is_open_in_another_terminal_asks_first(comm_home):
    write_transcript(comm_home.parent / "home", "claude", "/p", "ox", session="one")
    app = SotApp(FakeClient(fleet(sessions={"x": Session("claude", "one", "/moved", pid=7, terminal="pts/3")})))
    async with app.run_test(size=(80, 24)) as pilot:
        opened = OpenDashboard(None, app.machine_state.client, app, pilot)
        await look_for(opened, "ox")
        await opened.until(lambda: opened.widget_text("#letter-head") == "Claude Code · open now one\n/moved")
        await pilot.press("enter")
        await sees(opened, "still open elsewhere")
        assert "pts/3" in opened.screen_text()


async def test_conversation_begun_where_no_terminal_can_run_gets_a_folder(machine, comm_home, starts):
    write_transcript(
        machine.home, "claude", machine.folder, "ox", session="one"
    )  # it holds the state root, as ~ usually does
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.engine.rows)
        await look_for(opened, "ox")
        await opened.pilot.press("enter")
        await sees(opened, "~/conversations/")
        assert not (machine.home / "conversations").exists()
        await opened.pilot.press("enter")
        await opened.until(lambda: starts() and opened.app.screen is opened.nav)
        assert starts()[0].startswith(
            f"{machine.home}/conversations/one [] --permission-mode acceptEdits --resume one "
        )


@pytest.mark.usefixtures("starts")
async def test_resume_says_that_an_agent_in_another_terminal_has_given_up_its_name(machine, comm_home):
    write_transcript(machine.home, "claude", machine.project, "ox", session="one")
    put_entries(comm_home, Api_term_box={"root": str(machine.project)})
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.engine.rows)
        await look_for(opened, "ox")
        await opened.pilot.press("enter")
        await opened.until(lambda: "Resumed" in opened.widget_text("#message"))
        assert ". The other Api is now " in opened.app.dashboard.last_outcome.message
