"""A hook gets only the answer to what the user saw, and its request is listed only while it is open."""

import asyncio
import json
import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents.channels import signal_files
from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.client.hook_to_engine import ANSWER_CONFIRMED
from sot_tui.engine.answers import dialog_labels, hook_requests, hook_socket
from sot_tui.engine.answers.pending import NOT_CONFIRMED, TOO_LATE, PendingRequests
from sot_tui.engine.client import AnswerAgentRequest
from sot_tui.fleet import needs
from sot_tui.hooks.hook_input import HookInput
from tests.answers.request_scene import SESSION, core, draw_screen, returning, show_session
from tests.support.simulated_engine import run_inline

__all__ = ["core"]


SESSION_ID = "0f8fad5b-d9cb-469f-a165-70867728950e"
MAKE = {"tool_name": "Bash", "tool_input": {"command": "make"}}
FORM = {"hook_event_name": "Elicitation", "message": "Card number?"}
HEADING = f"{'─' * 80}\n Bash command\n\n   make\n\n Do you want to proceed?\n"
DIALOG = HEADING + " ❯ 1. Yes\n   2. Yes, and switch to auto mode\n   3. No"


async def test_answer_is_not_written_after_the_hook_has_ended(core):
    writer = Mock()
    message = HookInput({"since": "2026-01-01T00:00:00Z", "event": {"tool_name": "Bash"}})
    request = hook_requests._HookRequest(core, Mock(), AsyncMock(), message, Session("claude", "id"))
    request._pending = Mock(id="id")
    request._finished.set()
    assert await request._send_reply(writer, Mock(data={})) == TOO_LATE
    writer.write.assert_not_called()


class Hook:
    """The hook's end of the connection."""

    def __init__(self):
        self.reader = asyncio.StreamReader()
        self.received = b""
        self.task = None

    def write(self, data):
        self.received += data


class Agent:
    """An agent with a dialog, and the engine's handler for its hooks."""

    def __init__(self, core):
        self.core = core
        self.requests = PendingRequests(core)
        self.report = SESSION.report
        self.is_call_finished = False
        self.screen = DIALOG
        self.session = SESSION.replace(id=SESSION_ID)
        self.handler = hook_requests.HookRequestHandler(core, self.requests, self, lambda: self)
        core.home.procs.machine.start(SESSION.pid)

    async def rescan_and_wait(self):
        show_session(self.core, self.session)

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
    monkeypatch.setattr(hook_requests.processes, "iter_ancestors", lambda _: iter([SESSION.pid]))
    agent = Agent(core)
    monkeypatch.setattr(hook_requests, "get_adapter", lambda _: agent)
    return agent


@pytest.fixture
def edit(tmp_path):
    file = tmp_path / "rates.txt"
    file.write_text("old\n")
    return file, {"tool_name": "Write", "tool_input": {"file_path": str(file), "content": "new\n"}}


@pytest.mark.guard
@pytest.mark.parametrize(("reply", "error"), [(ANSWER_CONFIRMED, ""), (b"", TOO_LATE), (None, NOT_CONFIRMED)])
async def test_answer_succeeds_only_if_the_hook_confirms_it(agent, core, reply, error):
    hook = await agent.ask()
    answering = await agent.answer()
    assert json.loads(hook.received)["hookSpecificOutput"]["decision"] == {"behavior": "allow"}
    if reply is not None:
        hook.reader.feed_data(reply)
        hook.reader.feed_eof()
    await core.advance(hook_requests.CONFIRM_SECS * (reply is None))
    assert answering.result().succeeded == (not error)
    assert error in answering.result().message


@pytest.mark.guard
async def test_request_is_no_longer_listed_after_its_hook_exits(agent, core):
    hook = await agent.ask()
    assert len(agent.listed) == 1
    hook.reader.feed_eof()
    await core.advance()
    assert not agent.listed


@pytest.mark.guard
async def test_yes_is_refused_if_the_file_changed_after_the_diff_was_shown(agent, edit):
    file, event = edit
    hook = await agent.ask(event)
    file.write_text("precious\n")
    with pytest.raises(RefusedError, match="the file has changed"):
        raise agent.core.take_error(await agent.answer())
    assert not hook.received
    assert "-precious" in agent.listed[0].lines
    await agent.answer()
    assert b'"allow"' in hook.received


@pytest.mark.guard
async def test_old_id_approves_nothing_if_the_file_changes_while_the_edit_waits(agent, core, edit):
    file, event = edit
    hook = await agent.ask(event)
    old_id = agent.listed[0].id
    file.write_text("precious\n")
    await core.advance(hook_requests.FILE_POLL_SECS)
    assert "-precious" in agent.listed[0].lines
    assert "the file has changed" in (await agent.requests.answer(AnswerAgentRequest(old_id, (1,)))).message
    assert not hook.received


@pytest.mark.guard
async def test_edit_applied_before_the_hook_confirms_is_not_reported_as_changed(agent, core, edit):
    file, event = edit
    await agent.ask(event)
    command = AnswerAgentRequest(agent.listed[0].id, (1,))
    await agent.answer()
    file.write_text("new\n")
    await core.advance(hook_requests.FILE_POLL_SECS)
    assert "already answered" in (await agent.requests.answer(command)).message


@pytest.mark.guard
async def test_subagent_request_takes_no_answer_after_its_call_has_finished(agent):
    hook = await agent.ask({**MAKE, "agent_id": "a1"})
    agent.is_call_finished = True
    assert TOO_LATE in (await agent.answer()).result().message
    assert not hook.received


@pytest.mark.guard
async def test_subagent_request_is_no_longer_listed_after_its_call_has_finished(agent, core):
    before = asyncio.all_tasks()
    await agent.ask({**MAKE, "agent_id": "a1"})
    agent.is_call_finished = True
    await core.advance(hook_requests.DIALOG_POLL_SECS)
    assert not agent.listed
    assert asyncio.all_tasks() == before


@pytest.mark.guard
async def test_hook_whose_input_is_not_a_request_is_ignored(agent):
    assert (await agent.ask({"tool_name": 7})).task.result() is None


@pytest.mark.guard
async def test_repeated_or_excess_hooks_are_released(agent, monkeypatch):
    monkeypatch.setattr(hook_requests, "MAX_REQUESTS_PER_AGENT", 2)
    assert [(await agent.ask(pid=pid)).task.done() for pid in (1, 1, 2, 3)] == [False, True, False, True]


@pytest.mark.guard
async def test_hook_that_hides_its_dialog_is_released_when_the_user_is_back(agent, core):
    agent.session = agent.session.replace(agent="codex")
    core.update_fleet(is_away=True)
    hook = await agent.ask(hidden=True)
    assert len(agent.listed) == 1
    core.update_fleet(is_away=False)
    await core.advance()
    assert hook.task.done()
    assert (await agent.ask(hidden=True)).task.done()
    assert not agent.listed


@pytest.mark.guard
async def test_answer_still_counts_if_the_user_is_back_before_the_hook_confirms(agent, core):
    core.update_fleet(is_away=True)
    hook = await agent.ask(hidden=True)
    answering = await agent.answer()
    core.update_fleet(is_away=False)
    await core.advance()
    hook.reader.feed_data(ANSWER_CONFIRMED)
    await core.advance()
    assert answering.result().succeeded


@pytest.mark.guard
@pytest.mark.parametrize("end", ["works on", "exits", "has run the tool", "asks anew", "ends the call"])
async def test_form_that_only_its_terminal_can_answer_is_listed_until_the_dialog_ends(agent, core, end):
    core.update_fleet(is_away=True)
    signal = signal_files.get_signal_file(core.home, core.environ, SESSION_ID)
    signal.create(SESSION.pid)
    signal.create_flag_file("c0ffee")
    hook = await agent.ask({**FORM, "agent_id": "a1"}, hidden=True, mark="c0ffee")
    assert hook.received == b"\n"
    assert [request.channel for request in agent.listed] == [needs.TERMINAL]
    if end == "works on":
        agent.report = StatusReport("working")
    elif end == "asks anew":
        agent.report = agent.report.replace(since=agent.report.since + 1)
    elif end == "ends the call":
        agent.is_call_finished = True
    elif end == "exits":
        core.home.procs.machine.end(SESSION.pid)
    else:
        signal.delete_flag_file("c0ffee")
    await core.advance(hook_requests.DIALOG_POLL_SECS)
    assert not agent.listed


@pytest.mark.guard
async def test_form_is_never_listed_if_its_dialog_never_appears(agent, core):
    agent.report = StatusReport("working")
    seen = []
    hook = await agent.ask(FORM, hidden=True)
    core.subscribe_to_changes(lambda: seen.extend(agent.listed))
    await core.advance(hook_requests.APPEAR_SECS)
    assert hook.task.done()
    assert not seen


@pytest.mark.guard
async def test_form_mark_that_is_a_path_is_ignored(agent):
    await agent.ask(FORM, hidden=True, mark="/../x")
    assert len(agent.listed) == 1


@pytest.mark.guard
async def test_second_request_does_not_get_the_options_of_the_first_one_on_screen(agent):
    agent.session = agent.session.replace(row="shop")
    await agent.ask()
    await agent.ask(pid=2)
    assert [len(request.options) for request in agent.listed] == [3, 2]


@pytest.mark.guard
async def test_dialog_is_left_to_the_keys_if_no_hook_output_matches_an_option(agent):
    agent.session = agent.session.replace(row="shop")
    agent.screen = DIALOG.replace("switch to auto mode", "fly")
    assert (await agent.ask()).received == b"\n"
    assert [request.channel for request in agent.listed] == [needs.TERMINAL]


@pytest.mark.guard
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
async def test_labels_are_read_only_from_the_complete_dialog_of_their_own_request(
    agent, monkeypatch, screen, subject, count
):
    monkeypatch.setattr(dialog_labels, "MAX_READS", 1)
    monkeypatch.setattr(dialog_labels, "PAUSE_SECS", 0)
    agent.screen = screen
    reader = dialog_labels.DialogLabelReader({}, lambda: agent, run_inline)
    assert len(await reader.read_option_labels(SESSION.replace(row="shop"), subject)) == count


@pytest.mark.guard
async def test_socket_tells_a_hook_that_there_is_no_answer_and_is_removed_at_the_end(agent, core):
    core.environ = dict(os.environ)
    ready = asyncio.Event()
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


@pytest.mark.guard
async def test_socket_is_not_opened_in_a_shared_folder_that_is_not_private(agent, core, tmp_path, monkeypatch):
    tmp_path.chmod(0o755)
    monkeypatch.setattr(paths, "fallback_socket_folder", lambda: f"{tmp_path}/lanes")
    monkeypatch.setattr(paths, "answer_socket_path", lambda _: f"{tmp_path}/lanes/door")
    serving = await core.start(hook_socket.HookSocketServer(core, agent.handler, None).run(lambda: None))
    with pytest.raises(RefusedError, match="is not private"):
        raise core.take_error(serving)


@pytest.mark.guard
async def test_waiting_hook_is_disconnected_when_the_engine_stops(agent, core):
    core.environ = dict(os.environ)
    ready = asyncio.Event()
    listed = asyncio.Event()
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
