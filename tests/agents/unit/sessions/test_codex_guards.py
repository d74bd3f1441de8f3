"""Codex's threads, read from its files and its server, and what is sent to that server."""

import os
import socket
from collections import deque
from contextlib import closing
from types import SimpleNamespace

import pytest

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.doors import server_forms
from sot_tui.agents.doors.request_form import ReplyToAgentRequest
from sot_tui.agents.sessions import codex_files, codex_server
from sot_tui.agents.sessions.discovery import THREAD_CLOSE_SECS
from sot_tui.agents.sessions.session import INTERRUPTED, CachedFileReader, Session
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base import peers
from sot_tui.base.errors import RefusedError
from tests.support.fake_system import JumpingClock
from tests.support.state_scene import NOW, StateScene, stamp

SOCKET = ".codex/app-server-control/app-server-control.sock"
WAITING = {"type": "active", "activeFlags": ["waitingOnApproval"]}
YES = ReplyToAgentRequest({"decision": "accept"})

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


# -- files ------------------------------------------------------------------------------------------------------------


def event(kind, at=-50, **payload):
    return {"type": "event_msg", "timestamp": stamp(at), "payload": {"type": kind, **payload}}


def open_thread(scene, *records, thread="t1", argv=("codex",), **header):
    scene.processes.add(500, *argv)
    scene.processes.lock_holders[str(scene.write(f".codex/thread-writer-locks/{thread}.lock", at=-500))] = 500
    head = {"type": "session_meta", "payload": {"cwd": "/p", **header}}
    return scene.write(f".codex/sessions/2026/01/01/rollout-x-{thread}.jsonl", head, *records)


FAILED = event("task_complete", error={"message": "boom"})


@pytest.mark.parametrize(
    ("records", "state", "is_unsure"),
    [
        ([event("task_started")], "working", False),
        ([event("task_started", -900)], "idle", False),
        ([event("function_call", call_id="1", name="shell")], "working", True),
        ([FAILED], "error", False),
        ([FAILED, event("message", role="assistant", content="late")], "error", False),
    ],
)
def test_log_when_read_then_it_gives_the_state_of_this_run(scene, records, state, is_unsure):
    open_thread(scene, *records)
    report = scene.scan()[0].report
    assert (report.state, report.unsure) == (state, is_unsure)


def test_thread_when_a_subagents_then_it_is_not_listed(scene):
    open_thread(scene, source={"subagent": {}})
    assert scene.scan() == []


def test_threads_when_their_holders_are_unknown_then_the_scan_says_so(scene):
    open_thread(scene)
    scene.processes.lock_holders = None
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        assert "does not tell" in scanner.error


def test_limit_when_for_one_model_only_then_it_is_not_the_plans(scene):
    limits = ({"limit_id": name, "primary": {"used_percent": used}} for name, used in (("codex", 10), ("mini", 100)))
    open_thread(scene, *(event("token_count", rate_limits=limit) for limit in limits))
    assert [window.used for window in scene.scan()[0].usage.windows] == [10]


def test_terminal_when_it_holds_two_threads_then_its_session_is_in_doubt(scene):
    open_thread(scene)
    assert not scene.scan()[0].maybe_left
    open_thread(scene, thread="t2")
    with scene.open_scanner() as scanner:
        assert [session.maybe_left for session in scanner.scan_sessions()] == [True]
        scene.clock.advance(THREAD_CLOSE_SECS)
        assert [session.maybe_left for session in scanner.scan_sessions()] == [False]


@pytest.mark.parametrize(
    ("fields", "screen", "is_offered"),
    [
        ({}, codex_files.QUESTION, True),
        ({}, "Ask Codex anything", False),
        ({"finished": 0.0}, "", False),
        ({"transcript": ""}, "", False),
        ({"maybe_left": True}, "", False),
    ],
)
def test_plan_when_its_menu_may_be_closed_then_it_is_not_offered(scene, fields, screen, is_offered):
    log = open_thread(scene, event("item_completed", item={"type": "Plan", "text": "Step 1"}))
    scene.write_program("tmux", f"echo '{screen}'")
    session = Session("codex", "t1", transcript=str(log), finished=NOW, tmux_socket=screen and f"{scene.folder}/tmux")
    plan = codex_files.find_pending_plan(CachedFileReader(scene.home.disk), session._replace(**fields), scene.environ)
    assert bool(plan) == is_offered


@pytest.mark.parametrize(
    ("name", "code", "hidden", "runs", "is_queued"),
    [
        ("codex", 0, False, True, True),
        ("codex", 1, False, True, False),
        ("other", 0, False, False, False),
        ("codex", 0, True, False, False),
    ],
)
def test_queue_command_when_the_program_is_doubtful_then_it_is_not_run(scene, name, code, hidden, runs, is_queued):
    scene.processes.add(500, scene.write_program(name, f": > {scene.folder}/ran; exit {code}"), hidden=hidden)
    assert get_adapter("codex").queue_message(Session("codex", "t1", pid=500), "hi") == is_queued
    assert (scene.folder / "ran").exists() == runs


# -- the server -------------------------------------------------------------------------------------------------------


class ScriptedServer:
    """Stands in for the connection to a Codex server, and answers each call at once."""

    def __init__(self):
        self.threads, self.turns, self.refused, self.changes = {}, [], set(), []
        self.sent, self.params, self.error, self._outbox = [], {}, "no", deque()
        self.socket = SimpleNamespace(close=lambda: self.sent.append("close"))
        self.connect = self.set_deadline = lambda _: None
        self.is_readable, self.receive = lambda: bool(self._outbox), self._outbox.popleft

    def set_thread(self, name="t1", status=None, **fields):
        self.threads[name] = {"id": name, "cwd": "/p", "status": status or {"type": "idle"}, **fields}
        self.tell("thread/status/changed", threadId=name)

    def tell(self, method, number=None, **params):
        self._outbox.append({"method": method, "params": params} | ({"id": number} if number else {}))

    def send(self, **message):
        self.sent.append(message.get("method", "answer"))
        if "params" in message:
            self.params[message["method"]] = message["params"]
            results = {
                "thread/loaded/list": {"data": list(self.threads)},
                "thread/read": {"thread": self.threads.get(message["params"].get("threadId"))},
                "thread/turns/list": {"data": self.turns},
                "thread/resume": {
                    "initialTurnsPage": {"data": [{"items": [{"id": "earlier"}, {"id": "i", "changes": self.changes}]}]}
                },
            }
            is_refused = message["method"] in self.refused
            reply = {"error": {"message": self.error}} if is_refused else {"result": results.get(message["method"], {})}
            self._outbox.extend([{"id": "an abandoned call"}, {"id": message["id"], **reply}])


@pytest.fixture
def server(monkeypatch):
    scripted = ScriptedServer()
    monkeypatch.setattr(codex_server, "WebSocket", lambda _: scripted)
    return scripted


@pytest.fixture
def client(server):  # noqa: ARG001  (it connects to that server)
    return codex_server.CodexClient(JumpingClock())


def ask(server, client, method=server_forms.COMMAND):
    server.set_thread(status=WAITING)
    client.list_sessions(track_requests=True)
    server.tell(
        method,
        "q",
        threadId="t1",
        turnId="u",
        itemId="i",
        **{"command": "ls"} if method == server_forms.COMMAND else {},
    )
    client.list_sessions(track_requests=True)
    return client.requests.get("q")


def test_server_threads_when_listed_then_only_the_users_are_shown_and_only_waiting_ones_held_open(server, client):
    server.set_thread("idle")
    server.set_thread("asks", WAITING)
    server.set_thread("closed", {"type": "notLoaded"})
    server.set_thread("title", ephemeral=True)
    server.set_thread("sub", parentThreadId="idle")
    states = {session.id: session.report.state for session in client.list_sessions(track_requests=True)}
    assert states == {"idle": "idle", "asks": "blocked"}
    assert server.sent.count("thread/resume") == 1
    assert server.params["thread/resume"] == {"threadId": "asks", "excludeTurns": True}, "more would change settings"


def test_request_when_answered_then_it_is_neither_answered_nor_offered_again(server, client):
    request = ask(server, client)
    assert [client.answer_request(request, YES) for _ in range(2)] == [True, False]
    assert server.sent.count("answer") == 1
    assert ask(server, client) is None


def test_request_when_just_answered_in_the_terminal_then_nothing_is_sent(server, client):
    request = ask(server, client)
    server.tell("serverRequest/resolved", requestId="q")
    assert not client.answer_request(request, YES)
    assert "answer" not in server.sent


def test_request_when_resolved_while_its_form_is_built_then_it_is_not_offered(server, client):
    server.set_thread(status=WAITING)
    client.list_sessions(track_requests=True)
    send = server.send
    server.send = lambda **message: (server.tell("serverRequest/resolved", requestId="q"), send(**message))
    server.tell(server_forms.EDIT, "q", threadId="t1", itemId="i")
    client.list_sessions(track_requests=True)
    assert client.requests == {}


def test_request_when_its_thread_goes_on_then_it_is_dropped_and_the_thread_released(server, client):
    assert ask(server, client)
    server.set_thread()
    client.list_sessions(track_requests=True)
    assert client.requests == {}
    assert "thread/unsubscribe" in server.sent
    assert ask(server, client), "a server may use the same number again"


@pytest.mark.parametrize("is_closed", [True, False])
def test_notice_when_refused_then_that_is_an_error_until_it_works_or_the_thread_closes(server, client, is_closed):
    server.refused.add("thread/queue/add")
    assert not client.queue_message("t1", "hi")
    assert client.errors
    server.refused.clear()
    if is_closed:
        server.tell("thread/closed", threadId="t1")
        client.list_sessions()
    else:
        assert client.queue_message("t1", "hi")
    assert (client.errors, client.has_thread("t1")) == ({}, False)


def test_slash_command_when_the_server_has_a_call_for_it_then_it_is_not_sent_as_text(server, client):
    assert client.start_turn_if_idle("t1", "/compact", "m1")
    assert server.sent == ["thread/read", "thread/compact/start"]


def test_answer_when_its_words_are_refused_then_it_is_not_sent_without_them(server, client):
    request = ask(server, client)
    server.refused.add("turn/steer")
    with pytest.raises(RefusedError):
        client.answer_request(request, YES._replace(words="only in src"))
    assert "answer" not in server.sent
    assert server.params["turn/steer"]["expectedTurnId"] == "u"


@pytest.mark.parametrize(("name", "shown"), [("notes.txt", "my notes"), (".", "not shown")])
def test_new_file_when_it_overwrites_something_then_the_request_shows_that(server, client, tmp_path, name, shown):
    (tmp_path / "notes.txt").write_text("my notes\n")
    server.changes = [{"path": str(tmp_path / name), "kind": {"type": "add"}, "diff": "new\n"}]
    assert shown in "\n".join(ask(server, client, server_forms.EDIT).form.lines)


def test_prompt_when_a_turn_runs_then_it_is_not_sent_and_its_delivery_is_undecided(server, client):
    server.set_thread(status={"type": "active"})
    assert not client.start_turn_if_idle("t1", "go", "m1")
    assert "turn/start" not in server.sent
    assert (client.was_message_delivered("t1", "m1"), client.fetch_latest_turns("t1")) == (None, None)


def test_turn_when_it_is_over_then_its_prompt_counts_as_delivered_and_nothing_is_interrupted(server, client):
    server.set_thread()
    server.turns = [{"id": "u", "status": "completed", "items": [{"type": "userMessage", "clientId": "m1"}]}]
    assert [client.was_message_delivered("t1", name) for name in ("m1", "m2")] == [True, False]
    assert not client.interrupt_turn("t1")
    assert "turn/interrupt" not in server.sent


def test_turn_when_listed_as_running_in_an_idle_thread_then_it_is_not_over(server, client):
    server.set_thread()
    server.turns = [{"id": "u", "status": "inProgress"}]
    assert client.fetch_latest_turns("t1") is None


def test_call_when_refused_or_impossible_then_it_does_not_pass_for_a_result(server, client):
    server.set_thread(preview="go")
    server.refused |= {"turn/start", "thread/turns/list"}
    for text in ("go", "/model"):
        with pytest.raises(RefusedError):
            client.start_turn_if_idle("t1", text, "m1")
    with pytest.raises(RefusedError):
        client.was_message_delivered("t1", "m1")


def test_scan_when_the_server_refuses_to_list_then_it_says_so(scene, server):
    scene.write(SOCKET)
    server.refused.add("thread/loaded/list")
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        assert "refused thread/loaded/list" in scanner.error


def test_server_when_its_config_folder_is_no_longer_used_then_the_connection_is_closed(scene, server):
    scene.processes.add(500, "codex", CODEX_HOME=str(scene.write(f"work/{SOCKET}").parents[1]))
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        scene.processes.end(500)
        scanner.request_process_scan()
        scanner.scan_sessions()
        assert "close" in server.sent


def test_scan_when_the_server_hangs_then_it_is_dropped_and_left_alone_for_a_while(scene, server):
    def hang(_path):
        raise TimeoutError

    scene.write(SOCKET)
    server.connect = hang
    with scene.open_scanner() as scanner:
        for _ in range(2):
            scanner.scan_sessions()
        assert (scanner.servers, server.sent) == ({}, ["close"])


def test_served_threads_when_one_terminal_is_free_in_their_folder_then_the_newest_gets_it(scene, server):
    scene.write(SOCKET)
    server.set_thread("old", updatedAt=NOW - 9)
    server.set_thread("new", updatedAt=NOW)
    open_thread(scene)
    for pid, folder in ((500, "/p"), (600, "/p"), (601, "/other")):
        scene.processes.add(pid, "codex", terminal=f"pts/{pid}", cwd=folder)
    scene.processes.add(602, "codex", "--remote", f"unix://{scene.folder}/private", terminal="pts/602")
    assert {session.id: session.pid for session in scene.scan()} == {"t1": 500, "old": 0, "new": 600}


def test_served_thread_when_it_works_again_then_its_logged_turn_is_not_finished(scene, server):
    scene.write(SOCKET)
    server.set_thread(status={"type": "active"})
    open_thread(scene, event("task_complete"), argv=("codex", "app-server"))
    assert [session.finished for session in scene.scan()] == [0]


def test_served_thread_when_it_waits_then_its_log_names_the_command(scene, server):
    scene.write(SOCKET)
    server.set_thread(status=WAITING)
    open_thread(scene, event("function_call", name="shell", arguments='{"cmd": "ls"}'), argv=("codex", "app-server"))
    assert [session.report.says for session in scene.scan()] == ["approve: ls"]


def test_thread_when_it_closes_while_it_is_read_then_that_is_no_error(server, client):
    server.set_thread()
    server.refused, server.error = {"thread/read"}, "thread not loaded"
    assert (client.list_sessions(), client.errors) == ([], {})


def test_scan_when_the_server_is_dead_then_its_threads_come_from_files(scene):
    scene.write(SOCKET)
    open_thread(scene)
    assert [session.id for session in scene.scan()] == ["t1"]


@pytest.mark.parametrize(("clients", "pid"), [([600], 600), ([600, 601], 0)])
def test_served_thread_when_several_terminals_may_show_it_then_none_is_guessed(scene, server, clients, pid):
    scene.write(SOCKET)
    server.set_thread()
    for number in clients:
        scene.processes.add(number, "codex", terminal=f"pts/{number}")
    assert [session.pid for session in scene.scan()] == [pid]


def test_served_thread_when_its_log_shows_an_interrupt_then_that_is_kept(scene, server):
    scene.write(SOCKET)
    server.set_thread()
    open_thread(scene, event("turn_aborted"), argv=("codex", "app-server"))
    assert [session.report.kind for session in scene.scan()] == [INTERRUPTED]


# -- the connection ---------------------------------------------------------------------------------------------------


class ConnectedSocket(socket.socket):
    def connect(self, _address):
        pass


@pytest.fixture
def link():
    """Return a WebSocket, its clock and the server's end of its socket."""
    clock = JumpingClock()
    websocket, (near, far) = WebSocket(clock), socket.socketpair()
    websocket.socket.close()
    websocket.socket = ConnectedSocket(fileno=near.detach())
    websocket.set_deadline(60)
    with closing(websocket.socket), far:
        yield websocket, clock, far


def test_connection_when_another_user_listens_then_nothing_is_sent(link, monkeypatch):
    websocket, _, far = link
    far.sendall(b"HTTP/1.1 101 OK\r\n\r\n")
    monkeypatch.setattr(peers, "get_peer_uid", lambda _: os.geteuid() + 1)
    with pytest.raises(peers.OtherUserError):
        websocket.connect("/unused")
    with pytest.raises(BlockingIOError):
        far.recv(1, socket.MSG_DONTWAIT)


def test_connection_when_the_handshake_is_refused_then_it_fails(link):
    websocket, _, far = link
    far.sendall(b"HTTP/1.1 403 No\r\n\r\n")
    with pytest.raises(ConnectionError):
        websocket.connect("/unused")


@pytest.mark.parametrize(
    ("data", "secs", "error", "message"),
    [
        (b"\x88\x00", 0, ConnectionError, "closed"),
        (b"\x81\x7f" + (1 << 25).to_bytes(8), 0, ConnectionError, "too much"),
        (b"\x81\x05{", 0, ConnectionError, "closed"),
        (b"\x81\x02{}", 60, TimeoutError, None),
    ],
)
def test_message_when_closing_huge_cut_or_late_then_receiving_fails(link, data, secs, error, message):
    websocket, clock, far = link
    far.sendall(data)
    far.shutdown(socket.SHUT_WR)
    clock.advance(secs)
    with pytest.raises(error, match=message):
        websocket.receive()


def test_ping_when_received_then_it_is_answered(link):
    websocket, _, far = link
    far.sendall(b"\x89\x00")
    websocket.receive()
    assert far.recv(1, socket.MSG_DONTWAIT) == b"\x8a"
