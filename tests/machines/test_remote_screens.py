"""The conversation, the history, the start form and the set-up dialogs, for a machine with a real daemon."""

import asyncio
import json
import shlex
import time
from pathlib import Path

import pytest

from bench.shared.transcripts import write_transcript
from sot_tui.base.user_input import RemoteEnvironmentVariables
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import CreateFolderForResume, FolderSuggestions, ReadConversationPage
from sot_tui.screens.dialogs import set_up
from sot_tui.screens.start_form.form import StartAgentForm
from tests.history.screens.conversation.logs import answer, append, turns
from tests.machines.test_one_list import dashboard
from tests.notify import ntfy

pytestmark = pytest.mark.e2e


async def sees(opened, words):
    await opened.until(lambda: words in opened.screen_text(), words)


async def connected(opened):
    machines = opened.app.dashboard.machines
    await opened.until(lambda: "atlas" in machines and not machines["atlas"].outage, "the connection")
    return machines["atlas"]


@pytest.fixture
def starts(atlas):
    """Install a `claude` that only the login shell on atlas finds. Return a function that lists how it was started."""
    home = atlas.folder / "home"
    (home / "tools").mkdir()
    (home / "tools/claude").write_text(f'#!/bin/sh\necho "$PWD $*" >>{home}/starts; exec cat\n')
    (home / "tools/pi").write_text("#!/bin/sh\n")
    for program in (home / "tools").iterdir():
        program.chmod(0o700)
    (home / ".profile").write_text(f"PATH={home}/tools:{shlex.quote(atlas.env['PATH'])}\n")
    (home / "starts").touch()
    atlas.set_login(SSH_CONNECTION="10.0.0.1 1 10.0.0.2 22")
    return lambda: (home / "starts").read_text().splitlines()


async def test_conversation_of_a_remote_agent_is_shown_and_followed(comm_home, atlas, claude):
    log = write_transcript(atlas.folder / "home", "claude", atlas.project, "the first question", session=claude.id)
    append(log, turns(200))
    async with dashboard(comm_home) as opened:
        remote = await connected(opened)
        await opened.until(lambda: any(session.transcript for session in remote.fleet.sessions.values()), "its log")
        opened.nav.select(remote.prefix_key_with_machine(next(iter(remote.fleet.sessions))))
        await sees(opened, "reply 199.")
        assert opened.nav.pane.conversation._remote, "both machines share this disk, so the path would open here too"
        claude.set_status("busy")
        append(log, answer("still at it"))
        await sees(opened, "still at it")
        opened.nav.pane.conversation.search("first question")
        await sees(opened, "  the first question")


async def test_engine_opens_and_creates_only_what_belongs_to_a_conversation(atlas):
    (atlas.project / "notes.jsonl").write_bytes(answer("private"))
    async with atlas.client() as client:
        page = await client.run_command(ReadConversationPage("claude", f"{atlas.project}/notes.jsonl", "x"))
        outcome = await client.run_command(CreateFolderForResume(f"{atlas.project}/new"))
    assert (page.entries, outcome.succeeded, (atlas.project / "new").exists()) == ((), False, False)
    assert "not a listed agent's conversation" in page.error


@pytest.mark.as_user
async def test_history_of_another_machine_is_searched_previewed_and_resumed_there(comm_home, atlas, starts):
    write_transcript(atlas.folder / "home", "claude", atlas.project, "an ox there", time.time() + 86400, session="one")
    write_transcript(Path.home(), "claude", "/p", "an ox here", session="two")
    async with dashboard(comm_home) as opened:
        await connected(opened)
        await opened.pilot.press("h", *"ox", "enter")
        await sees(opened, "Conversations on this machine  1 found")
        await opened.pilot.press("at")
        await sees(opened, "Conversations on atlas  1 found")
        await opened.until(lambda: "an ox there" in opened.app.screen.preview_pane.visible_text, "the preview")
        assert opened.app.screen.preview_pane._remote
        assert "~/api" in opened.screen_text()
        assert "ox here" not in opened.screen_text()
        await opened.pilot.press("enter", "W")
        await sees(opened, "Finished work on atlas  2 today")
        await opened.pilot.press("enter")
        await opened.until(lambda: starts() and opened.app.screen is opened.nav, "it is resumed")
        assert starts()[0].startswith(f"{atlas.project} ")
        assert "--resume one" in starts()[0]
        assert opened.nav.selection.selected_entry.machine == "atlas"

        atlas.disconnect()
        await sees(opened, "atlas offline")
        opened.nav.opening.action_history()
        await sees(opened, "Conversations on atlas  not available")


async def test_start_form_completes_and_starts_on_the_chosen_machine_and_keeps_typed_text(comm_home, atlas, starts):
    (Path.home() / "apple").mkdir()
    async with dashboard(comm_home) as opened:
        await connected(opened)
        await opened.pilot.press("n")
        await sees(opened, "on this machine")
        form = opened.app.dashboard.form
        await opened.pilot.press(*"hi", "shift+tab", "shift+tab", "right")
        await sees(opened, "○ pi")
        assert (form.task, form.folder) == ("hi", "~/")
        await opened.pilot.press("tab", "end", "ctrl+u", *"~/ap", "tab")
        await opened.until(lambda: form.folder == f"{atlas.project}/", "the completion")
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen is opened.nav, "the form has closed")
        await opened.pilot.press("n")
        await sees(opened, "@atlas (from your draft)")
        opened.app.screen.query_one("#spawn-task").clear()
        await opened.until(lambda: not form.task)
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: starts() and opened.app.screen is opened.nav, "it has started")
        assert starts()[0].startswith(f"{atlas.project} ")
        await opened.until(lambda: opened.nav.selection.selected_entry.machine == "atlas", "it is selected")
        assert not opened.fleet.rows
        opened.app.dashboard.machines["atlas"].show_error("Run sot-tui doctor")
        await sees(opened, "On atlas: Run sot-tui doctor")
        await opened.pilot.press("n")
        await sees(opened, "on atlas ·")


@pytest.mark.parametrize(
    ("typed", "root"),
    [("~/a", "/far/a"), ("$HOME/a", "/far/a"), ("a\\ b", "/far/a b"), ("/$PATH", "/$PATH"), ("~root", "/far/~root")],
)
def test_typed_folder_for_another_machine_is_expanded_with_nothing_from_this_one(typed, root):
    form = StartAgentForm(typed, "command", command="ls ~/x $PATH")
    request = form.build_request(FolderSuggestions(), RemoteEnvironmentVariables(HOME="/far"))
    assert (request.root, request.command) == (root, ("ls", "/far/x", "$PATH"))


async def test_hooks_and_pushes_are_set_up_on_the_selected_agents_machine_only(comm_home, atlas, monkeypatch):
    there = atlas.folder / "home/.claude"
    here = Path.home() / ".claude"
    there.mkdir()
    here.mkdir()
    await asyncio.to_thread(atlas.run, "join", "--name", "api")
    with ntfy.serving() as server:
        monkeypatch.setattr(set_up, "SERVER", server.url)
        async with dashboard(comm_home) as opened:
            opened.app.dashboard.home = get_current_comm_home()
            await opened.until(
                lambda: "@atlas/api" in opened.lines.line_keys and "offline" not in opened.widget_text("#top")
            )
            opened.nav.select("@atlas/api")
            await opened.pilot.press("H")
            await sees(opened, "Set up your other terminals on atlas?")
            (atlas.folder / "home/.codex").mkdir()
            await opened.pilot.press("right", "enter")
            await sees(opened, "have changed since you were asked")
            assert not list(there.iterdir())
            await opened.pilot.press("H")
            await sees(opened, "~/.codex")
            await opened.pilot.press("right", "enter")
            await sees(opened, "atlas: Setup done for Claude Code")
            await opened.pilot.press("P")
            await sees(opened, "Send notifications from atlas to your phone?")
            await opened.pilot.press("right", "enter")
            await sees(opened, "atlas: Notifications are on")
        assert "A push for a test." in server.bodies
    assert json.loads((there / "settings.json").read_text())["hooks"]
    assert not list(here.iterdir())
