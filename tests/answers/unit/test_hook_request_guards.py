"""A hook gets only the answer to what the user saw, and its request is listed only while it is open."""

import asyncio
import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.doors import mail_signals
from sot_tui.agents.report import StatusReport
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.engine.answers import dialog_labels, hook_requests, hook_socket
from sot_tui.engine.client import AnswerAgentRequest
from sot_tui.engine.requests.pending import NOT_CONFIRMED, TOO_LATE, PendingRequests
from sot_tui.fleet import needs
from sot_tui.hooks.hook_input import HookInput
from sot_tui.wire.hook_to_engine import ANSWER_CONFIRMED
from tests.answers.inline_engine import SESSION, InlineExecutor, draw_screen, inline_core, returning

__all__ = ["inline_core"]
pytestmark = pytest.mark.guard

SESSION_ID = "0f8fad5b-d9cb-469f-a165-70867728950e"
MAKE = {"tool_name": "Bash", "tool_input": {"command": "make"}}
FORM = {"hook_event_name": "Elicitation", "message": "Card number?"}
HEADING = f"{'─' * 80}\n Bash command\n\n   make\n\n Do you want to proceed?\n"
DIALOG = HEADING + " ❯ 1. Yes\n   2. Yes, and switch to auto mode\n   3. No"


class Hook:
    """The hook's end of the connection."""

    def __init__(self):
        self.reader, self.received, self.task = asyncio.StreamReader(), b"", None

    def write(self, data):
        self.received += data


class Agent:
    """An agent with a dialog, and the engine's handler for its hooks."""

    def __init__(self, core):
        self.core, self.requests = core, PendingRequests(core)
        self.report, self.is_call_finished, self.screen = SESSION.report, False, DIALOG
        self.session = SESSION._replace(id=SESSION_ID)
        self.handler = hook_requests.HookRequestHandler(core, self.requests, self, lambda: self)
        core.machine.start(SESSION.pid)

    async def rescan_and_wait(self):
        self.core.show_session(self.session)

    def read_status(self, *_):
        return self.report

    def has_subagent_call_finished(self, *_):
        return self.is_call_finished

    def get_capsule_client(self, _row):
        return SimpleNamespace(fetch_screen_snapshot=returning(SimpleNamespace(screen=draw_screen(self.screen))))

    async def ask(self, event=MAKE, pid=1, **fields):
        hook = Hook()
        message = HookInput({"agent": self.session.agent, "event": {"session_id": SESSION_ID, **event}, **fields})
        hook.task = await self.core.start(self.handler.serve_hook_request(message, pid, hook.reader, hook))
        return hook

    @property
    def listed(self):
        return list(self.core.fleet.requests.values())

    async def answer(self, number=1):
        return await self.core.start(self.requests.answer(AnswerAgentRequest(self.listed[0].id, (number,))))


@pytest.fixture
def agent(core, monkeypatch):
    monkeypatch.setattr(hook_requests, "GrowingThreadPool", InlineExecutor)
    monkeypatch.setattr(hook_requests.processes, "iter_ancestors", lambda _: iter([SESSION.pid]))
    agent = Agent(core)
    monkeypatch.setattr(hook_requests, "get_adapter", lambda _: agent)
    return agent


@pytest.fixture
def edit(tmp_path):
    file = tmp_path / "rates.txt"
    file.write_text("old\n")
    return file, {"tool_name": "Write", "tool_input": {"file_path": str(file), "content": "new\n"}}


@pytest.mark.parametrize(("reply", "error"), [(ANSWER_CONFIRMED, ""), (b"", TOO_LATE), (None, NOT_CONFIRMED)])
async def test_answer_when_sent_then_it_succeeds_only_if_the_hook_confirms(agent, core, reply, error):
    hook = await agent.ask()
    answering = await agent.answer()
    assert json.loads(hook.received)["hookSpecificOutput"]["decision"] == {"behavior": "allow"}
    if reply is not None:
        hook.reader.feed_data(reply)
        hook.reader.feed_eof()
    await core.advance(hook_requests.CONFIRM_SECS * (reply is None))
    assert answering.result().good == (not error)
    assert error in answering.result().sentence


async def test_request_when_its_hook_exits_then_it_is_no_longer_listed(agent, core):
    hook = await agent.ask()
    assert len(agent.listed) == 1
    hook.reader.feed_eof()
    await core.advance()
    assert not agent.listed


async def test_edit_when_the_file_changed_after_the_diff_was_shown_then_yes_is_refused(agent, edit):
    file, event = edit
    hook = await agent.ask(event)
    file.write_text("precious\n")
    with pytest.raises(RefusedError, match="the file has changed"):
        (await agent.answer()).result()
    assert not hook.received
    assert "-precious" in agent.listed[0].lines
    await agent.answer()
    assert b'"allow"' in hook.received


async def test_edit_when_the_file_changes_while_it_waits_then_the_old_id_approves_nothing(agent, core, edit):
    file, event = edit
    hook = await agent.ask(event)
    old_id = agent.listed[0].id
    file.write_text("precious\n")
    await core.advance(hook_requests.FILE_POLL_SECS)
    assert "-precious" in agent.listed[0].lines
    assert "the file has changed" in (await agent.requests.answer(AnswerAgentRequest(old_id, (1,)))).sentence
    assert not hook.received


async def test_edit_when_it_is_applied_before_the_hook_confirms_then_it_is_not_called_changed(agent, core, edit):
    file, event = edit
    await agent.ask(event)
    command = AnswerAgentRequest(agent.listed[0].id, (1,))
    await agent.answer()
    file.write_text("new\n")
    await core.advance(hook_requests.FILE_POLL_SECS)
    assert "already answered" in (await agent.requests.answer(command)).sentence


async def test_subagent_request_when_its_call_has_finished_then_it_takes_no_answer(agent):
    hook = await agent.ask({**MAKE, "agent_id": "a1"})
    agent.is_call_finished = True
    assert TOO_LATE in (await agent.answer()).result().sentence
    assert not hook.received


async def test_subagent_request_when_its_call_has_finished_then_it_is_no_longer_listed(agent, core):
    before = asyncio.all_tasks()
    await agent.ask({**MAKE, "agent_id": "a1"})
    agent.is_call_finished = True
    await core.advance(hook_requests.DIALOG_POLL_SECS)
    assert not agent.listed
    assert asyncio.all_tasks() == before


async def test_hook_when_its_input_is_no_request_then_it_is_ignored(agent):
    assert (await agent.ask({"tool_name": 7})).task.result() is None


async def test_hooks_when_repeated_or_too_many_then_the_extra_ones_are_let_go(agent, monkeypatch):
    monkeypatch.setattr(hook_requests, "MAX_REQUESTS_PER_AGENT", 2)
    assert [(await agent.ask(pid=pid)).task.done() for pid in (1, 1, 2, 3)] == [False, True, False, True]


async def test_hook_that_hides_its_dialog_when_the_user_is_back_then_it_is_let_go(agent, core):
    agent.session = agent.session._replace(agent="codex")
    core.update_fleet(away=True)
    hook = await agent.ask(hidden=True)
    assert len(agent.listed) == 1
    core.update_fleet(away=False)
    await core.advance()
    assert hook.task.done()
    assert (await agent.ask(hidden=True)).task.done()
    assert not agent.listed


async def test_answer_when_the_user_is_back_before_the_hook_confirms_then_it_still_counts(agent, core):
    core.update_fleet(away=True)
    hook = await agent.ask(hidden=True)
    answering = await agent.answer()
    core.update_fleet(away=False)
    await core.advance()
    hook.reader.feed_data(ANSWER_CONFIRMED)
    await core.advance()
    assert answering.result().good


@pytest.mark.parametrize("end", ["works on", "exits", "has run the tool", "asks anew", "ends the call"])
async def test_form_when_only_its_terminal_can_answer_then_it_is_listed_until_the_dialog_ends(agent, core, end):
    core.update_fleet(away=True)
    signal = mail_signals.get_mail_signal_file(core.home, core.environ, SESSION_ID)
    signal.create(SESSION.pid)
    signal.create_flag_file("c0ffee")
    hook = await agent.ask({**FORM, "agent_id": "a1"}, hidden=True, mark="c0ffee")
    assert hook.received == b"\n"
    assert [request.door for request in agent.listed] == [needs.TERMINAL]
    if end == "works on":
        agent.report = StatusReport("working")
    elif end == "asks anew":
        agent.report = agent.report._replace(since=agent.report.since + 1)
    elif end == "ends the call":
        agent.is_call_finished = True
    elif end == "exits":
        core.machine.end(SESSION.pid)
    else:
        signal.delete_flag_file("c0ffee")
    await core.advance(hook_requests.DIALOG_POLL_SECS)
    assert not agent.listed


async def test_form_when_its_dialog_never_appears_then_it_is_never_listed(agent, core):
    agent.report, seen = StatusReport("working"), []
    hook = await agent.ask(FORM, hidden=True)
    core.subscribe_to_changes(lambda: seen.extend(agent.listed))
    await core.advance(hook_requests.APPEAR_SECS)
    assert hook.task.done()
    assert not seen


async def test_form_when_its_mark_is_a_path_then_the_mark_is_ignored(agent):
    await agent.ask(FORM, hidden=True, mark="/../x")
    assert len(agent.listed) == 1


async def test_second_request_when_the_first_is_on_screen_then_it_does_not_get_those_options(agent):
    agent.session = agent.session._replace(row="shop")
    await agent.ask()
    await agent.ask(pid=2)
    assert [len(request.options) for request in agent.listed] == [3, 2]


async def test_dialog_when_no_hook_output_matches_an_option_then_it_is_left_to_the_keys(agent):
    agent.session, agent.screen = agent.session._replace(row="shop"), DIALOG.replace("switch to auto mode", "fly")
    assert (await agent.ask()).received == b"\n"
    assert [request.door for request in agent.listed] == [needs.TERMINAL]


@pytest.mark.parametrize(
    ("screen", "subject", "count"),
    [
        (DIALOG, "make", 3),
        (DIALOG, "git push", 0),
        (DIALOG.removesuffix("\n   3. No"), "make", 0),
        (HEADING + "\n ❯ Yes, I trust this folder\n   No, exit\n\n Enter to confirm · Esc to cancel", "make", 0),
    ],
    ids=["its own", "another command", "half drawn", "without numbers"],
)
async def test_labels_when_read_then_only_from_its_own_whole_dialog(agent, monkeypatch, screen, subject, count):
    monkeypatch.setattr(dialog_labels, "MAX_READS", 1)
    monkeypatch.setattr(dialog_labels, "PAUSE_SECS", 0)
    agent.screen = screen
    reader = dialog_labels.DialogLabelReader({}, lambda: agent, InlineExecutor().run)
    assert len(await reader.read_option_labels(SESSION._replace(row="shop"), subject)) == count


async def test_socket_when_a_hook_gets_no_answer_then_it_is_told_so_and_the_file_goes_at_the_end(agent, core):
    core.environ, ready = dict(os.environ), asyncio.Event()
    path = paths.answer_socket_path(paths.tui_state_folder(core.environ))
    await core.start(hook_socket.HookSocketServer(core, agent.handler, None).run(ready.set))
    await ready.wait()
    reader, writer = await asyncio.open_unix_connection(path)
    try:
        writer.write(b'{"agent": "claude"}\n')
        assert await reader.read() == b"\n"
    finally:
        writer.close()
        await writer.wait_closed()
    await core.stop_tasks()
    assert not Path(path).exists()


async def test_socket_when_its_shared_folder_is_not_private_then_it_is_not_opened(agent, core, tmp_path, monkeypatch):
    tmp_path.chmod(0o755)
    monkeypatch.setattr(paths, "fallback_socket_folder", lambda: f"{tmp_path}/lanes")
    monkeypatch.setattr(paths, "answer_socket_path", lambda _: f"{tmp_path}/lanes/door")
    serving = await core.start(hook_socket.HookSocketServer(core, agent.handler, None).run(lambda: None))
    with pytest.raises(RefusedError, match="is not private"):
        serving.result()


async def test_socket_when_the_engine_stops_then_a_waiting_hook_is_disconnected(agent, core):
    core.environ, ready, listed = dict(os.environ), asyncio.Event(), asyncio.Event()
    await core.start(hook_socket.HookSocketServer(core, agent.handler, None).run(ready.set))
    await ready.wait()
    core.subscribe_to_changes(lambda: agent.listed and listed.set())
    _, writer = await asyncio.open_unix_connection(paths.answer_socket_path(paths.tui_state_folder(core.environ)))
    try:
        writer.write(json.dumps({"agent": "claude", "event": {"session_id": SESSION_ID, **MAKE}}).encode() + b"\n")
        await listed.wait()
        await core.stop_tasks()
        assert not agent.listed
    finally:
        writer.close()
        await writer.wait_closed()
