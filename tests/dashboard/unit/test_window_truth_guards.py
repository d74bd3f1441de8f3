"""The window says what it cannot know, shows outside text harmlessly, and loses no mark or draft."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from textual.worker import WorkerState

from sot_tui.base.git.status import GitStatus
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import SaveDraft, SendMessage
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.fleet.values import InboxSummary, MailCountStatus, RegistryReadResult, RegistryReadStatus
from sot_tui.screens import show
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.list import entry_text, headings, wording
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.machines.outage import describe_machines_with_stale_data, format_no_waiting_agents_text
from sot_tui.screens.messages.drafts import Draft
from sot_tui.screens.widgets.lines import fit_span
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, make_read_only
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, agents, entry, fleet, inbox_message
from tests.support.screens.scenes import Scene

__all__ = ["clock"]
pytestmark = pytest.mark.guard

HOSTILE = "a\x1b[2Jb"
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE, NOW)


@pytest.mark.parametrize(
    ("prepare", "problem"),
    [
        (lambda atlas: setattr(atlas, "outage", OUTAGE), "atlas offline for 4m"),
        (lambda atlas: setattr(atlas, "machine_list_error", "damaged"), "list of machines unreadable"),
        (lambda atlas: change(atlas.client, registry=UNREADABLE), "atlas: address book unreadable"),
        (lambda atlas: change(atlas.client, lock=DEAD_HOLDER_LOCK), "atlas: locked"),
        (lambda atlas: make_read_only(atlas.client), "atlas: read-only"),
    ],
)
async def test_needs_when_a_machine_cannot_be_seen_then_they_are_said_to_be_unknown(prepare, problem):
    state = Window({}, atlas=Scene({})).state
    assert not describe_machines_with_stale_data(state)
    prepare(state.machines["atlas"])
    assert describe_machines_with_stale_data(state) == [problem]
    assert format_no_waiting_agents_text(state) == "No known needs"
    assert problem in wording.format_empty_list_text(state.fleet, [problem]).plain


def test_list_when_the_address_book_is_unreadable_or_newer_then_it_is_not_presented_as_complete():
    assert "cannot be listed" in wording.format_empty_list_text(fleet(registry=UNREADABLE)).plain
    newer = RegistryReadResult(RegistryReadStatus.PRESENT, NOW, version=2)
    assert "version 2" in wording.format_registry_problem_banner(fleet(registry=newer), NOW).plain


async def test_inbox_when_it_is_unreadable_then_its_line_is_listed_and_says_so():
    window = Window({"api": "o"})
    change(window.scene, mail={"operator-box": InboxSummary(MailCountStatus.FAULT)})
    window.refresh()
    assert "operator-box" in window.selection.lines.line_keys
    assert "inbox unreadable" in str(entry_text.collect_entry_text(window.state, window.entry("operator-box")))


@pytest.mark.parametrize(
    "prepare", [lambda w: setattr(w.state, "outage", OUTAGE), lambda w: change(w.scene, registry=UNREADABLE)]
)
async def test_line_when_its_state_is_only_the_last_known_then_it_is_dim(prepare):
    window = Window({"api": "? make"})
    lines = window.selection.lines
    lines._slots = lines._ordered[:1]
    prepare(window)
    _, spans = lines._get_line_key_and_spans_at_row(0, 80)
    assert {span.part for span in spans} == {"dim"}


async def test_line_when_its_machine_is_offline_then_it_shows_the_age_of_its_state_and_time_stands_still():
    window = Window({"api": "* Working"})
    window.state.outage = OUTAGE
    assert "as of 4m ago" in str(entry_text.collect_entry_text(window.state, window.entry("api")))
    assert window.state.now() == OUTAGE.since_there


async def test_line_when_a_working_agent_has_long_been_silent_then_it_is_doubted():
    window = Window({})
    change(window.scene, agents=agents({"slow": entry(at=840, state="working", floor="user")}))
    assert wording.format_agent_summary(window.scene.fleet, window.entry("slow"), NOW).startswith("Working?")


@pytest.mark.parametrize(
    "render",
    [
        show.sanitize,
        lambda text: show.sanitize(text * 100),
        show.sanitize_long_line,
        show.sanitize_for_editing,
        lambda text: fit_span(text, 40).text,
        lambda text: show.format_with_hanging_indent("Task", text, 60, 6).plain,
        lambda text: show.fill_markup_template("[b]$name[/]", name=text).plain,
        lambda text: wording.format_recent_messages([inbox_message(1, text, text, 5)], NOW, 90).plain,
    ],
)
def test_text_when_it_holds_an_escape_then_that_is_shown_as_a_symbol(render):
    show._sanitize_cached.cache_clear()
    assert "␛" in render(HOSTILE)
    assert "\x1b" not in render(HOSTILE)


async def test_line_when_its_title_project_branch_or_summary_holds_an_escape_then_none_is_drawn():
    window = Window({"api": "o", "web": "o", "zoo": "o"})
    change(window.scene, git={"/src/api": GitStatus(NOW, "/src/api", base=HOSTILE, is_merged=True)})
    change_row(window.scene, "web", phase="ended_no_respawn", error=HOSTILE)
    for name in ("api", "web"):
        assert "␛" in entry_text.collect_entry_text(window.state, window.entry(name)).summary
    change_row(window.scene, "api", label=HOSTILE, root=f"/src/{HOSTILE}", handle="")
    line = next(line for line in window.state.all_agents.entries.values() if HOSTILE in line.name)
    titled = line._replace(label=line.label._replace(title=HOSTILE, place=HOSTILE))
    twin = titled._replace(identity="twin", label=titled.label._replace(place="tmux"))
    projects = headings.name_projects([line, window.entry("zoo")])
    untitled = line._replace(label=line.label._replace(name=f"{HOSTILE}/branch", title=""))
    for lines in ([untitled], [titled, twin]):
        drawn = repr(headings.build_headings([(one.sort_key[0], one) for one in lines], projects, 200))
        assert "␛" in drawn
        assert "x1b" not in drawn


@pytest.fixture
def window(comm_home):
    window = Window({"api": "o", "web": "o"}, atlas=Scene({"far": "o"}))
    window.state.marks_file = UserPreferencesFile(CommHome(str(comm_home)), os.environ)
    return window


async def pin(window, name):
    window.state.update_agent_marks(window.entry(name).identity, pinned=True)
    await window.state.save_before_exit()


async def test_marks_when_their_file_is_damaged_then_they_are_kept_and_saved_once_it_is_removed(window):
    state, path = window.state, Path(window.state.marks_file.path)
    await pin(window, "api")
    path.write_text("{")
    state.sync_agent_marks_with_disk()
    await state.save_before_exit()
    assert window.entry("api").mark.pinned
    await pin(window, "web")
    assert "Not saved" in window.message
    path.unlink()
    state.sync_agent_marks_with_disk()
    await state.save_before_exit()
    assert state.marks_file.read().by_key
    assert window.entry("web").mark.pinned


async def test_marks_when_the_window_is_read_only_then_no_file_is_written(window):
    make_read_only(window.scene)
    await pin(window, "api")
    assert not os.path.exists(window.state.marks_file.path)


async def test_drafts_when_two_machines_have_the_same_address_then_each_is_kept_and_saved_on_exit(window):
    for machine in window.state.machines.values():
        machine.get_or_add_machine_draft(Draft("api-box", "api-box", f"for {machine.machine}"))
    await window.state.save_before_exit()
    assert len(window.scene.commands_of_type(SaveDraft)) == 2


async def test_message_when_its_machine_is_offline_then_it_stays_a_draft(window):
    atlas = window.state.machines["atlas"]
    atlas.outage = OUTAGE
    assert not await atlas.drafts.send_draft(atlas.get_or_add_machine_draft(Draft("far-box", "far-box", "hello")))
    assert not atlas.client.commands_of_type(SendMessage)


async def test_machine_when_it_is_removed_then_its_agents_are_unmarked(window):
    window.state.marked |= {window.entry("api").identity, window.entry("far").identity}
    window.state.remove_machine("atlas")
    assert window.state.marked == {window.entry("api").identity}


async def test_result_when_it_comes_from_another_machine_then_that_machine_is_named(window):
    window.state.machines["atlas"].show_error("The disk is full")
    assert window.message == "On atlas: The disk is full"


async def test_question_when_it_follows_an_answered_one_then_it_is_not_shown_as_answered(window):
    def block(question):
        change(window.scene, agents=agents({"peer": entry(state="blocked", question=question, summary=question)}))
        return window.entry("peer").agent

    window.state.record_user_answered_agent("web-box")
    assert window.state.get_time_user_answered_agent(window.entry("web").agent) is None
    first = block("Which port?")
    window.state.record_user_answered_agent("peer")
    assert window.state.get_time_user_answered_agent(first) == NOW
    assert window.state.get_time_user_answered_agent(block("Delete it?")) is None


async def test_action_when_the_selected_agents_machine_is_read_only_then_it_is_refused(window):
    screen = AgentListScreen(window.state, None)
    screen.selection.identity = window.entry("far").identity
    make_read_only(window.state.machines["atlas"].client)
    assert screen.explain_why_action_unavailable("reply") == "atlas: it is read-only"


async def test_worker_when_it_fails_then_the_error_is_shown(window):
    event = SimpleNamespace(state=WorkerState.ERROR, worker=SimpleNamespace(error=OSError("disk full")))
    BaseScreen.on_worker_state_changed(window.screen, event)
    assert "disk full" in window.message
