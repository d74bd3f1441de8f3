"""One dashboard over two machines, each with a real engine."""

import asyncio
import os
from contextlib import asynccontextmanager

import pytest

from sot_tui.client.machines import stored
from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.copy_values import Secrets
from sot_tui.screens.machines.connections import MachineConnections
from sot_tui.screens.terminal_tab import build_terminal_tab_title_and_status
from sot_tui.servers import links
from tests.support.screens.real_engine import joined_dashboard, put_entries

pytestmark = pytest.mark.e2e


@asynccontextmanager
async def dashboard(comm_home, *, only="", **local_agents):
    put_entries(comm_home, **local_agents)
    async with joined_dashboard(comm_home, (120, 30)) as opened:
        state = opened.app.machine_state
        connections = opened.app.nav.agents.connections = MachineConnections(
            state, get_current_comm_home(), os.environ, opened.app.post_fleet_changed, why_not_user=lambda *_: ""
        )
        if only:
            connections.show_only_one_machine(only)
        following = asyncio.create_task(connections.keep_in_sync_with_machine_list(opened.app.shown))
        opened.app.shown.set()
        try:
            yield opened
        finally:
            following.cancel()
            await asyncio.wait([following])


async def run(machine, *words):
    return await asyncio.to_thread(machine.run, *words)


async def ask_on(machine, question):
    await asyncio.to_thread(machine.start)
    await run(machine, "join", "--name", "api")
    await run(machine, "status", "blocked", question)


def inbox(folder):
    path = folder / "inbox/api.jsonl"
    return path.read_text() if path.exists() else ""


async def test_agents_with_one_address_on_two_machines_are_listed_apart_and_get_their_own_mail(comm_home, atlas):
    await ask_on(atlas, "which branch?")
    async with dashboard(comm_home, api={"state": "working"}) as opened:
        await opened.until(lambda: opened.lines.line_keys[:2] == ("@atlas/api", "api"), "the remote need comes first")
        await opened.until(lambda: "1 asks" in opened.widget_text("#top"))
        assert "api@atlas" in opened.screen_text()
        tab = build_terminal_tab_title_and_status(opened.app.machine_state)
        assert (tab.title, tab.status.state) == ("sot box: 1 needs you, 1 working", "blocked")
        opened.nav.select("@atlas/api")
        await opened.pilot.press("r")
        await opened.until(lambda: "@api on atlas" in opened.screen_text(), "the reply")
        await opened.pilot.press(*"main", "ctrl+s")
        await opened.until(lambda: 'main"' in inbox(atlas.folder / "comm"), "it is delivered there")
        assert not inbox(comm_home)


@pytest.mark.as_user
async def test_remote_terminal_is_live_and_is_typed_into_again_after_an_outage(comm_home, atlas):
    row = await asyncio.to_thread(atlas.start_row, "cat")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: f"@atlas/row:{row}" in opened.lines.line_keys, "the remote terminal")
        opened.nav.select(f"@atlas/row:{row}")
        await opened.until(lambda: opened.nav.pane.view.is_live, "it is live")
        await opened.pilot.press("enter", *"ping", "enter")
        await opened.until(lambda: opened.screen_text().count("ping") == 2, "the echo")
        atlas.disconnect()
        await opened.until(lambda: not opened.nav.is_typing_into_agent_terminal, "typing stops")
        atlas.reconnect()
        await opened.until(
            lambda: opened.nav.pane.view.is_live and "offline" not in opened.widget_text("#top"), "it is back"
        )
        opened.nav.terminal.enter_terminal()
        await opened.pilot.press(*"pong", "enter")
        await opened.until(lambda: opened.screen_text().count("pong") == 2, "the echo")


async def test_lost_machine_is_never_a_calm_and_takes_no_input_and_its_draft_is_kept_here(comm_home, atlas):
    await run(atlas, "join", "--name", "api")
    async with dashboard(comm_home) as opened:
        await opened.until(
            lambda: "@atlas/api" in opened.lines.line_keys and "Nobody needs you" in opened.widget_text("#top")
        )
        opened.nav.select("@atlas/api")
        await opened.pilot.press("r")
        await opened.until(lambda: opened.app.screen is not opened.nav, "the dialog")
        atlas.disconnect()
        await opened.until(lambda: "atlas offline for" in opened.widget_text("#top"), "the top bar names it")
        await opened.pilot.press(*"keep me", "ctrl+s")
        assert "atlas offline" in opened.widget_text("#compose-live")
        await opened.pilot.press("escape")
        await opened.until(
            lambda: opened.app.screen is opened.nav and "1 draft" in opened.widget_text("#top"), "the list"
        )
        assert "Nobody" not in opened.widget_text("#top")
        assert "nobody" not in opened.app.title
        assert " as of " in opened.line_of("@atlas/api")
        assert build_terminal_tab_title_and_status(opened.app.machine_state).status.state != "idle"
        await opened.pilot.press("x")
        await opened.until(lambda: "Nothing was sent" in opened.widget_text("#message"), "the refusal")
        assert opened.app.screen is opened.nav

        drafts = opened.app.dashboard.drafts
        await opened.until(lambda: drafts.list_unsent()[0].stored, "it is on this machine's disk")
        atlas.reconnect()
        await opened.until(lambda: "offline" not in opened.widget_text("#top"), "it reconnects by itself")
        assert await drafts.send_draft(drafts.list_unsent()[0])
        assert inbox(atlas.folder / "comm").count("keep me") == 1


async def test_x_removes_the_marked_agents_of_both_machines(comm_home, atlas):
    row = await asyncio.to_thread(atlas.start_row, "cat")
    async with dashboard(comm_home, gone={"last_seen": "2020-01-01T00:00:00Z"}) as opened:
        for key in (f"@atlas/row:{row}", "gone"):
            await opened.until(lambda key=key: key in opened.lines.line_keys, key)
            opened.nav.select(key)
            await opened.pilot.press("plus")
        await opened.pilot.press("x")
        await opened.until(lambda: "on atlas" in opened.widget_text("#confirm-lines"), "the confirmation")
        await opened.pilot.press("left", "enter")
        await opened.until(lambda: opened.widget_text("#message") == "Removed 2 agents", "the result")
        await opened.until(lambda: not {f"@atlas/row:{row}", "gone"} & set(opened.lines.line_keys), "both are gone")


async def test_machine_is_added_and_removed_in_the_dashboard(comm_home, other_machines):
    await ask_on(other_machines.add("atlas", listed=False), "which branch?")
    async with dashboard(comm_home) as opened:
        await opened.pilot.press("at")
        await opened.until(lambda: "Press n to add" in opened.screen_text(), "the dialog")
        await opened.pilot.press("n")
        await opened.until(lambda: "Add a machine" in opened.screen_text(), "the field")
        await opened.pilot.press(*"atlas", "enter")
        await opened.until(lambda: "connected · 1 agent" in opened.screen_text(), "it is added")
        await opened.until(lambda: not opened.app.screen.explain_why_action_unavailable("remove"))
        await opened.pilot.press("x")
        await opened.until(lambda: "Remove atlas?" in opened.screen_text(), "the question")
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: "@atlas/api" not in opened.lines.line_keys, "its agents are gone")
        assert not stored.list_machines(get_current_comm_home(), os.environ)


@pytest.mark.usefixtures("atlas")
async def test_dashboard_names_the_secrets_that_it_cannot_take_back_before_it_removes_a_machine(comm_home):
    links.save_link(os.environ, links.Link("/gone/shop", "atlas", "/srv/shop", declined_secrets=Secrets()))
    async with dashboard(comm_home) as opened:
        await opened.pilot.press("at")
        await opened.until(lambda: "connected" in opened.screen_text(), "the dialog")
        await opened.pilot.press("x")
        await opened.until(lambda: "Remove atlas?" in opened.screen_text(), "the question")
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: "Any secrets that you sent, for /srv/shop" in opened.screen_text(), "what remains")
        assert stored.list_machines(get_current_comm_home(), os.environ)
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: not stored.list_machines(get_current_comm_home(), os.environ), "it is removed")


async def test_window_on_one_machine_lists_no_local_agent_and_acts_there(comm_home, atlas):
    async with dashboard(comm_home, only="atlas", shop={"state": "blocked"}) as opened:
        await opened.until(lambda: not opened.lines.line_keys and "Nobody needs you" in opened.widget_text("#top"))
        assert opened.nav.selection.selected_agent_machine_state.name == "atlas"
        await ask_on(atlas, "which branch?")
        await opened.until(lambda: opened.lines.line_keys == ("@atlas/api",))


async def test_key_from_another_machine_never_resolves_to_a_third_one(comm_home, other_machines):
    await ask_on(other_machines.add("atlas"), "which branch?")
    other_machines.add("borg")
    async with dashboard(comm_home, api={"state": "working"}) as opened:
        await opened.until(lambda: "@atlas/api" in opened.lines.line_keys)
        borg = opened.app.dashboard.machines["borg"]
        assert borg.find_agent_list_entry("@atlas/api") is None
        assert borg.find_agent_list_entry("api") is None
        assert borg.prefix_key_with_machine("@atlas/api") == "@borg/@atlas/api"
