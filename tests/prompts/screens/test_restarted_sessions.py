"""Agents in the user's own terminals: what follows them through a restart, and the advice on setting them up."""

import os
from pathlib import Path

import pytest

from sot_tui.agents.report import BLOCKED, FILE, IDLE, StatusReport
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, RESTART, SET_UP, Session
from sot_tui.cli.commands.setup import setup
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import SendPrompt
from sot_tui.fleet.agent_keys import make_conversation_key
from sot_tui.setup import missing_steps
from tests.support.screens.fleets import NOW, agents, entry
from tests.support.screens.scenes import open_scene, press

FIRST = Session("claude", "aaaa", "/src/notes", report=StatusReport(IDLE, "", FILE, NOW), pid=4101, terminal="pts/3")
SECOND = FIRST.replace(id="bbbb", pid=4102, terminal="pts/4")
ASKING = FIRST.replace(report=StatusReport(BLOCKED, "approve: make", FILE, NOW), place="tmux 2:notes")
ADDRESS = "notes-term-box"
NEXT_ADDRESS = "notes-term2-box"


async def show(one, *sessions, joined=None):
    """List exactly these sessions; `joined` gives further ones by their addresses."""
    joined = joined or {}
    entries = {"operator-box": entry(at=None)} | {name: entry(state="idle", root="/src/notes") for name in joined}
    listed = {make_conversation_key(session): session for session in sessions} | joined
    one.engine.show(one.engine.fleet.replace(registry_entries=agents(entries), sessions=listed))
    await one.until(lambda: set(one.lines.line_keys) == set(listed))


def pinned(one):
    return [key for key, line in one.app.machine_state.agents_on_this_machine.entries.items() if line.mark.pinned]


@pytest.mark.parametrize("change", [{"pid": 5000}, {"id": "cccc"}], ids=["restarted", "cleared"])
async def test_draft_reaches_its_agent_after_a_restart_or_clear(change):
    async with open_scene({}) as one:
        await show(one, FIRST, SECOND)
        one.nav.select(make_conversation_key(FIRST))
        await press(one, "r", *"go on", "escape")
        await show(one, SECOND, joined={ADDRESS: FIRST.replace(**change)})
        await press(one, "u")
        assert "Prompt for Claude Code (pts3) in notes" in one.screen_text()
        assert "no agent" not in one.screen_text()
        await press(one, "escape")
        one.nav.select(make_conversation_key(SECOND))
        await press(one, "r")
        assert one.nav.prompt_bar.draft_being_edited.text == ""
        await press(one, "escape")
        one.nav.select(ADDRESS)
        await press(one, "r", "enter")
        await one.until(lambda: one.engine.commands_of_type(SendPrompt))
        assert [(sent.to, sent.text) for sent in one.engine.commands_of_type(SendPrompt)] == [(ADDRESS, "go on")]


async def test_agent_that_returns_while_its_prompt_is_open_is_selected_again():
    async with open_scene({}) as one:
        await show(one, FIRST, SECOND)
        one.nav.select(make_conversation_key(FIRST))
        await press(one, "r", *"go on")
        await show(one, SECOND)
        await one.until(lambda: "it has left the list" in one.screen_text())
        await show(one, SECOND, joined={ADDRESS: FIRST.replace(pid=5000)})
        await one.until(lambda: "it has left the list" not in one.screen_text())
        assert one.lines.selected_key == ADDRESS
        await press(one, "!")
        assert one.nav.prompt_bar.draft_being_edited.text == "go on!"


async def test_prompt_box_says_on_opening_that_the_agent_predates_setup():
    async with open_scene({}, (50, 20)) as one:
        await show(one, FIRST)
        one.nav.select(make_conversation_key(FIRST))
        await press(one, "r", *"go")
        await one.until(lambda: "started before setup? Restart it first" in one.screen_text())
        await show(one, FIRST.replace(channel=BY_SIGNAL_FILE))
        await one.until(lambda: "before setup" not in one.screen_text())
        assert one.nav.prompt_bar.draft_being_edited.text == "go"


async def test_pin_name_and_selection_follow_a_session_that_gets_an_address():
    async with open_scene({}) as one:
        await show(one, FIRST, SECOND)
        one.nav.select(make_conversation_key(SECOND))
        await press(one, "p", "N", *"mine", "enter")
        await show(one, FIRST, joined={ADDRESS: SECOND.replace(pid=5000)})
        assert (pinned(one), one.lines.selected_key) == ([ADDRESS], ADDRESS)
        await press(one, "N", "end", "2", "enter", "p")
        assert (pinned(one), one.nav.selection.selected_entry.label.title) == ([], "mine2")


async def test_pin_stays_with_its_conversation_when_two_sessions_swap_addresses():
    async with open_scene({}) as one:
        await show(one, joined={ADDRESS: FIRST, NEXT_ADDRESS: SECOND})
        one.nav.select(ADDRESS)
        await press(one, "p")
        await show(one, joined={ADDRESS: FIRST.replace(id="cleared"), NEXT_ADDRESS: SECOND})
        assert pinned(one) == [ADDRESS]
        await show(one, joined={ADDRESS: SECOND, NEXT_ADDRESS: FIRST})
        assert pinned(one) == [NEXT_ADDRESS]


@pytest.mark.parametrize(
    ("step", "advice"),
    [
        (SET_UP, "To answer here next time, press H"),
        (RESTART, "If you cannot answer its next question here either, restart it"),
    ],
)
async def test_answering_names_only_the_setup_step_that_is_missing(step, advice):
    async with open_scene({}) as one:
        await show(one, ASKING.replace(missing_step=step))
        one.nav.select(make_conversation_key(ASKING))
        await press(one, "1")
        expected = f"Answer in its own terminal (tmux 2:notes). {advice}"
        assert one.app.dashboard.last_outcome.message == expected


def test_setup_and_restart_are_no_longer_named_once_each_is_done():
    def step(session):
        return missing_steps.annotate_with_missing_setup_step(get_current_comm_home(), os.environ, session).missing_step

    (Path.home() / ".claude").mkdir()
    unknown_account = ASKING.replace(account=str(Path.home() / "other"))
    assert [step(one) for one in (ASKING, FIRST, ASKING.replace(row="ws-1"), unknown_account)] == [SET_UP, "", "", ""]
    assert setup.main(["--yes"]) == 0
    assert [step(ASKING), step(ASKING.replace(channel=BY_SIGNAL_FILE))] == [RESTART, ""]


@pytest.mark.guard
async def test_prompt_box_names_the_one_of_several_agents_that_predates_setup_before_sending():
    async with open_scene({}, (80, 24)) as one:
        await show(one, FIRST, SECOND.replace(channel=BY_SIGNAL_FILE))
        await press(one, "g", "plus", "j", "plus", "r")
        await one.until(lambda: "May not reach Claude Code (pts3) in notes: started before setup?" in one.screen_text())
