"""The conversation in the pane, on the wall and in the history."""

import time
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from rich.style import Style
from textual.events import MouseScrollDown, MouseScrollUp
from textual.geometry import Size

from bench.shared.transcripts import write_transcript
from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.reading.entries import NOTE, TranscriptEntry
from sot_tui.engine.client import AnswerAgentRequest
from sot_tui.fleet.agent_keys import make_conversation_key, make_terminal_agent_id
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.screens.conversation import document, values, view
from sot_tui.screens.terminals import question
from tests.answers.screens.test_requests import ASKED
from tests.dashboard.unit.list_window import ignore
from tests.history.screens.conversation.logs import answer, append, call, prompt, turns
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.fleets import NOW, fleet
from tests.support.screens.pictures import assert_snapshot, open_fleet
from tests.support.screens.real_engine import OpenDashboard
from tests.support.sweeps import sweep

ANSWER = "Limits now apply **per API key**.\n\n- Anonymous calls share one bucket\n- Should they get `401` instead?"
ROW = RowSnapshot("ws-api", "api", "api", "/src/api", "claude", "ready", is_agent=True, foreground_agent="claude")
OPTIONS = values.RenderOptions(60, 10, dict.fromkeys(view._ROLES, Style()))


@pytest.fixture
def log(tmp_path):
    path = tmp_path / "log"
    path.write_bytes(turns(30) + prompt("Limit by key") + call("Bash", "4 passed", command="pytest") + answer(ANSWER))
    return path


def session(log, state="idle", name="s", **more):
    report = StatusReport(state, "", "session file", NOW - 9)
    return Session("claude", name, "/src/api", "", report, 4242, transcript=str(log), **more)


def outside(*sessions, **more):
    return fleet(registry_entries={}, mail={}, sessions={make_conversation_key(one): one for one in sessions}, **more)


def ours(log, state="idle"):
    sessions = {make_terminal_agent_id(ROW.id): session(log, state, row=ROW.id)}
    return fleet(registry_entries={}, mail={}, rows={ROW.id: ROW}, sessions=sessions)


class Dashboard(OpenDashboard):
    async def sees(self, words):
        await self.until(lambda: words in self.screen_text(), words)

    async def hides(self, words):
        await self.until(lambda: words not in self.screen_text(), f"no {words}")

    async def wheel(self, event, times=1):
        for _ in range(times):
            self.nav.pane.visible_terminal_or_conversation.post_message(event(None, 1, 1, 0, 0, 0, False, False, False))
            await self.pilot.pause()


@asynccontextmanager
async def dashboard(shown, *keys, size=(120, 40), terminal=b"", theme="sot-dark"):
    def lay_out(client):
        client.viewers[ROW.id] = FakeViewer(terminal)

    async with open_fleet(size, shown, *keys, theme=theme, prepare_client=lay_out) as pilot:
        yield Dashboard(None, pilot.app.machine_state.client, pilot.app, pilot)


async def test_conversation_of_a_selected_session_in_another_terminal_is_followed(log):
    async with dashboard(outside(session(log, "working"))) as screen:
        await screen.sees("Limits now apply per API key.")
        assert "4 passed" not in screen.screen_text()
        await screen.pilot.press("O")
        await screen.sees("4 passed")
        append(log, answer("One more thing"))
        await screen.sees("One more thing")
        await screen.wheel(MouseScrollUp)
        await screen.sees("more below")
        await screen.pilot.press("escape")
        await screen.sees("One more thing")


@pytest.mark.parametrize(
    "size",
    [pytest.param((120, 40), marks=pytest.mark.stress), pytest.param((80, 24), marks=pytest.mark.stress), (50, 20)],
    ids="{0[0]}x{0[1]}".format,
)
async def test_focus_returns_to_the_list_after_searching_and_copying_in_the_reader(log, size):
    async with dashboard(outside(session(log)), "v", size=size) as screen:
        await screen.sees("Anonymous calls")
        await screen.pilot.press("y")
        assert screen.app.clipboard == ANSWER
        await screen.pilot.press("slash", *"reply", "space", "3", "full_stop")
        await screen.sees("question 3.")
        await screen.pilot.press("escape", "g")
        await screen.sees("question 0.")
        await screen.pilot.press("escape")
        await screen.sees("Anonymous calls")
        await screen.pilot.press("escape")
        assert screen.app.focused is screen.lines


@pytest.mark.usefixtures("one_time_zone")
@pytest.mark.parametrize(("size", "theme"), [((120, 40), "sot-dark"), ((50, 20), "sot-mono")], ids=["dark", "mono"])
async def test_picture_of_a_search_in_a_conversation(log, size, theme, svg, txt):
    append(log, call("Read", file_path="/src/api/limits.py") + call("Bash", failed=True, command="make"))
    append(log, answer("```python\nif not key:  # anonymous\n    return 401\n```"))
    shown = outside(session(log, place="tmux 2:api"))
    async with dashboard(shown, "v", "slash", *"401", size=size, theme=theme) as screen:
        view = screen.nav.pane.conversation
        await screen.until(
            lambda: view.frame.search_terms == ("401",) and view.frame.match_line == view.size.height - 1
        )
        assert_snapshot(screen.pilot, svg, txt)


async def test_click_unfolds_calls_and_drag_copies_text(log):
    async with dashboard(outside(session(log))) as screen:
        await screen.sees("▸ Ran pytest")
        view = screen.nav.pane.conversation
        y = view.visible_text.split("\n").index("  ▸ Ran pytest")
        await screen.pilot.click(view, offset=(4, y))
        await screen.sees("4 passed")
        await screen.pilot.mouse_down(view, offset=(6, y + 2))
        await screen.pilot.hover(view, offset=(20, y + 2))
        await screen.pilot.mouse_up(view, offset=(20, y + 2))
        await screen.until(lambda: screen.app.clipboard == "4 passed")


@pytest.mark.parametrize("size", [(120, 40), (80, 24)], ids="{0[0]}x{0[1]}".format)
async def test_open_request_appears_under_the_conversation_and_a_number_answers_it(log, size, monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0.0)
    async with dashboard(outside(session(log, "blocked"), requests={ASKED.id: ASKED}), size=size) as screen:
        await screen.sees("Should they get 401")
        await screen.until(lambda: screen.nav.pane.shown_question.fully_visible)
        assert screen.screen_text().index("Should they get") < screen.screen_text().index("command: make clean")
        await screen.pilot.press("2")
        await screen.until(
            lambda: screen.engine.commands_of_type(AnswerAgentRequest) == [AnswerAgentRequest(ASKED.id, (2,))]
        )


async def test_our_terminal_can_switch_to_its_conversation_until_it_is_typed_into(log):
    async with dashboard(ours(log), terminal=b"its own screen") as screen:
        await screen.sees("its own screen")
        await screen.pilot.press("t")
        await screen.sees("▸ Ran pytest")
        await screen.pilot.press("enter", "x")
        await screen.sees("its own screen")
        await screen.until(lambda: "x" in str(screen.engine.viewers[ROW.id].typed))
        await screen.pilot.press("f12")
        await screen.sees("▸ Ran pytest")
        screen.engine.show(ours(log, "blocked"))
        await screen.sees("its own screen")  # a dialog is read where it is answered


async def test_scrolling_a_terminal_without_scrollback_shows_the_conversation_instead(log):
    async with dashboard(ours(log), terminal=b"\x1b[?1049hits own screen") as screen:
        await screen.sees("its own screen")
        await screen.wheel(MouseScrollUp)
        await screen.sees("more below")
        await screen.wheel(MouseScrollDown)
        await screen.sees("Should they get 401")
        await screen.wheel(MouseScrollDown)
        await screen.sees("its own screen")
        await screen.pilot.press("v", "pageup", "g")
        await screen.sees("question 0.")
        await screen.pilot.press("escape")
        await screen.sees("its own screen")
        assert screen.app.focused is screen.nav.pane.view


async def test_wall_shows_the_conversations_of_sessions_in_other_terminals(log, tmp_path):
    (tmp_path / "other").write_bytes(answer("Of the other one"))
    shown = outside(session(log, "working"), session(tmp_path / "other", "working", "t"))
    async with dashboard(shown, "w") as screen:
        await screen.sees("Of the other one")
        await screen.sees("Should they get 401")
        await screen.pilot.press("enter")
        await screen.sees("/ search")
        await screen.pilot.press("escape")
        await screen.sees("enter read")


@pytest.mark.parametrize(
    ("where", "words"),
    [
        ({"place": "pts/3"}, "runs in pts/3"),
        ({"place": "the background", "attach": "claude attach 7f"}, "To attach: claude attach 7f"),
        ({"place": "pts/3", "pane": "%1; kill-server", "tmux_socket": "/none"}, "runs in pts/3"),
    ],
)
async def test_enter_says_where_the_session_runs_if_there_is_no_pane_to_go_to(log, where, words):
    async with dashboard(outside(session(log, **where)), "enter") as screen:
        await screen.sees(words)


@sweep(key=["h", "W"], in_gate=[("h",)])
@pytest.mark.parametrize(
    ("agent", "usual", "headless"),
    [("claude", '"entrypoint":"cli"', '"entrypoint":"sdk-cli"'), ("codex", '"source":"vscode"', '"source":"exec"')],
)
async def test_history_hides_scripted_agent_runs_until_they_are_requested(comm_home, key, agent, usual, headless):
    home = comm_home.parent / "home"
    soon = time.time() + 86400
    write_transcript(home, agent, "/p", "my own work", soon)
    run = write_transcript(home, agent, "/p", "observer run", soon + 100)
    run.write_text(run.read_text().replace(usual, headless))
    async with dashboard(fleet(), key) as screen:
        await screen.sees("1 script run hidden")
        await screen.sees("my own work")
        assert "observer run" not in screen.screen_text()
        await screen.pilot.press(*["enter"] * (key == "h"), "full_stop")
        await screen.sees("observer run")


@pytest.mark.shorten(document, SLICE_SECS=600)
@pytest.mark.guard
async def test_view_shows_nothing_of_the_previous_conversation_after_a_switch(monkeypatch):
    class Unmounted(view.ConversationView):
        size = Size(60, 10)
        _apply_queued_commands_and_redraw = staticmethod(ignore)

    async def render_and_switch(function, *args):
        if args[1] is first:
            widget.show_transcript(second)
        else:
            shown.append(widget.visible_text)
        return function(*args)

    widget = Unmounted()
    shown = []
    first, second = (values.Transcript("", excerpt=(TranscriptEntry(NOTE, text),)) for text in ("first", "second"))
    widget._role_styles = OPTIONS.styles
    monkeypatch.setattr(view, "asyncio", SimpleNamespace(to_thread=render_and_switch))
    widget.show_transcript(first)
    widget.frame = document.ConversationDocument(first, OPTIONS).render_frame()
    await view.ConversationView._apply_queued_commands_and_redraw.__wrapped__(widget)
    assert (shown, widget.visible_text.strip()) == ([""], "second")
