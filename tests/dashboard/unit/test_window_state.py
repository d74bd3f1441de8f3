"""The window's state across machines: no mark or draft is lost, and each result names its machine."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from textual.worker import WorkerState

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import SaveDraft, SendMessage
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.mail.drafts import Draft
from tests.dashboard.unit.list_window import OUTAGE, Window, change, clock, make_read_only
from tests.support.screens.fleets import NOW, agents, entry
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


@pytest.fixture
def window(comm_home):
    window = Window({"api": "o", "web": "o"}, atlas=Scene({"far": "o"}))
    window.state.dashboard.marks_file = UserPreferencesFile(CommHome(str(comm_home)), os.environ)
    return window


async def pin(window, name):
    window.state.update_agent_marks(window.entry(name).identity, pinned=True)
    await window.state.dashboard.save_before_exit()


async def test_marks_are_kept_while_their_file_is_damaged_and_saved_once_it_is_removed(window):
    state = window.state
    path = Path(window.state.dashboard.marks_file.path)
    await pin(window, "api")
    path.write_text("{")
    state.dashboard.sync_agent_marks_with_disk()
    await state.dashboard.save_before_exit()
    assert window.entry("api").mark.pinned
    await pin(window, "web")
    assert "Not saved" in window.message
    path.unlink()
    state.dashboard.sync_agent_marks_with_disk()
    await state.dashboard.save_before_exit()
    assert state.dashboard.marks_file.read().by_key
    assert window.entry("web").mark.pinned


async def test_read_only_window_writes_no_marks_file(window):
    make_read_only(window.scene)
    await pin(window, "api")
    assert not os.path.exists(window.state.dashboard.marks_file.path)


async def test_drafts_for_the_same_address_on_two_machines_are_both_kept_and_saved_on_exit(window):
    for machine in window.state.dashboard.machines.values():
        machine.get_or_add_machine_draft(Draft("api-box", "api-box", f"for {machine.name}"))
    await window.state.dashboard.save_before_exit()
    assert len(window.scene.commands_of_type(SaveDraft)) == 2


async def test_message_to_an_offline_machine_stays_a_draft(window):
    atlas = window.state.dashboard.machines["atlas"]
    atlas.outage = OUTAGE
    assert not await atlas.dashboard.drafts.send_draft(
        atlas.get_or_add_machine_draft(Draft("far-box", "far-box", "hello"))
    )
    assert not atlas.client.commands_of_type(SendMessage)


async def test_removing_a_machine_unmarks_its_agents(window):
    window.state.dashboard.marked |= {window.entry("api").identity, window.entry("far").identity}
    window.state.dashboard.remove_machine("atlas")
    assert window.state.dashboard.marked == {window.entry("api").identity}


async def test_result_from_another_machine_names_that_machine(window):
    window.state.dashboard.machines["atlas"].show_error("The disk is full")
    assert window.message == "On atlas: The disk is full"


async def test_question_that_follows_an_answered_one_is_not_shown_as_answered(window):
    def block(question):
        change(
            window.scene, registry_entries=agents({"peer": entry(state="blocked", question=question, summary=question)})
        )
        return window.entry("peer").agent

    window.state.record_user_answered_agent("web-box")
    assert window.state.get_time_user_answered_agent(window.entry("web").agent) is None
    first = block("Which port?")
    window.state.record_user_answered_agent("peer")
    assert window.state.get_time_user_answered_agent(first) == NOW
    assert window.state.get_time_user_answered_agent(block("Delete it?")) is None


async def test_action_is_refused_if_the_machine_of_the_selected_agent_is_read_only(window):
    screen = AgentListScreen(window.state, None)
    screen.selection.identity = window.entry("far").identity
    make_read_only(window.state.dashboard.machines["atlas"].client)
    assert screen.explain_why_action_unavailable("reply") == "atlas: it is read-only"


async def test_error_of_a_failed_worker_is_shown(window):
    event = SimpleNamespace(state=WorkerState.ERROR, worker=SimpleNamespace(error=OSError("disk full")))
    BaseScreen.on_worker_state_changed(window.screen, event)
    assert "disk full" in window.message
