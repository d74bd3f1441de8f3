"""Codex's threads, read from its files and its server, and what is sent to that server."""

from collections import deque
from types import SimpleNamespace

import pytest

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.channels import server_forms
from sot_tui.agents.channels.request_form import ReplyToAgentRequest
from sot_tui.agents.sessions import codex_files, codex_server
from sot_tui.agents.sessions.discovery import THREAD_CLOSE_SECS
from sot_tui.agents.sessions.session import INTERRUPTED, CachedFileReader, Session
from sot_tui.base.errors import RefusedError
from tests.support.fake_system import EPOCH, JumpingClock
from tests.support.state_scene import NOW, scene, stamp

__all__ = ["scene"]

pytestmark = pytest.mark.guard


SOCKET = ".codex/app-server-control/app-server-control.sock"
WAITING = {"type": "active", "activeFlags": ["waitingOnApproval"]}
YES = ReplyToAgentRequest({"decision": "accept"})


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
def test_log_gives_the_state_of_the_current_run(scene, records, state, is_unsure):
    open_thread(scene, *records)
    report = scene.scan()[0].report
    assert (report.state, report.unsure) == (state, is_unsure)


def test_subagent_thread_is_not_listed(scene):
    open_thread(scene, source={"subagent": {}})
    assert scene.scan() == []


def test_scan_reports_that_thread_holders_are_unknown(scene):
    open_thread(scene)
    scene.processes.lock_holders = None
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        assert "does not tell" in scanner.error


def test_limit_for_one_model_is_not_a_plan_limit(scene):
    limits = ({"limit_id": name, "primary": {"used_percent": used}} for name, used in (("codex", 10), ("mini", 100)))
    open_thread(scene, *(event("token_count", rate_limits=limit) for limit in limits))
    assert [window.used for window in scene.scan()[0].usage.windows] == [10]


def test_session_is_in_doubt_if_its_terminal_holds_two_threads(scene):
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
def test_plan_is_not_offered_if_its_menu_may_be_closed(scene, fields, screen, is_offered):
    log = open_thread(scene, event("item_completed", item={"type": "Plan", "text": "Step 1"}))
    scene.write_program("tmux", f"echo '{screen}'")
    session = Session("codex", "t1", transcript=str(log), finished=NOW, tmux_socket=screen and f"{scene.folder}/tmux")
    plan = codex_files.find_pending_plan(CachedFileReader(scene.home.disk), session.replace(**fields), scene.environ)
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
def test_queue_command_is_not_run_with_a_doubtful_program(scene, name, code, hidden, runs, is_queued):
    scene.processes.add(500, scene.write_program(name, f": > {scene.folder}/ran; exit {code}"), hidden=hidden)
    assert get_adapter("codex").queue_message(Session("codex", "t1", pid=500), "hi") == is_queued
    assert (scene.folder / "ran").exists() == runs


class ScriptedServer:
    """Stands in for the connection to a Codex server, and answers each call at once."""

    def __init__(self):
        self.threads = {}
        self.turns = []
        self.refused = set()
        self.changes = []
        self.sent = []
        self.params = {}
        self.error = "no"
        self._outbox = deque()
        self.socket = SimpleNamespace(close=lambda: self.sent.append("close"))
        self.connect = self.set_deadline = lambda _: None
        self.is_readable = lambda: bool(self._outbox)
        self.receive = self._outbox.popleft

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


def test_only_user_threads_of_the_server_are_shown_and_only_waiting_ones_are_held_open(server, client):
    server.set_thread("idle")
    server.set_thread("asks", WAITING)
    server.set_thread("closed", {"type": "notLoaded"})
    server.set_thread("title", ephemeral=True)
    server.set_thread("sub", parentThreadId="idle")
    states = {session.id: session.report.state for session in client.list_sessions(track_requests=True)}
    assert states == {"idle": "idle", "asks": "blocked"}
    assert server.sent.count("thread/resume") == 1
    assert server.params["thread/resume"] == {"threadId": "asks", "excludeTurns": True}, "more would change settings"


def test_answered_request_is_neither_answered_nor_offered_again(server, client):
    request = ask(server, client)
    assert [client.answer_request(request, YES) for _ in range(2)] == [True, False]
    assert server.sent.count("answer") == 1
    assert ask(server, client) is None


def test_nothing_is_sent_for_a_request_just_answered_in_the_terminal(server, client):
    request = ask(server, client)
    server.tell("serverRequest/resolved", requestId="q")
    assert not client.answer_request(request, YES)
    assert "answer" not in server.sent


def test_request_resolved_while_its_form_is_built_is_not_offered(server, client):
    server.set_thread(status=WAITING)
    client.list_sessions(track_requests=True)
    send = server.send
    server.send = lambda **message: (server.tell("serverRequest/resolved", requestId="q"), send(**message))
    server.tell(server_forms.EDIT, "q", threadId="t1", itemId="i")
    client.list_sessions(track_requests=True)
    assert client.requests == {}


def test_request_is_dropped_and_its_thread_released_when_the_thread_goes_on(server, client):
    assert ask(server, client)
    server.set_thread()
    client.list_sessions(track_requests=True)
    assert client.requests == {}
    assert "thread/unsubscribe" in server.sent
    assert ask(server, client), "a server may use the same number again"


@pytest.mark.parametrize("is_closed", [True, False])
def test_refused_notice_is_an_error_until_it_works_or_the_thread_closes(server, client, is_closed):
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


def test_slash_command_that_has_a_server_call_is_not_sent_as_text(server, client):
    assert client.start_turn_if_idle("t1", "/compact", "m1")
    assert server.sent == ["thread/read", "thread/compact/start"]


def test_answer_is_not_sent_without_its_text_if_the_text_is_refused(server, client):
    request = ask(server, client)
    server.refused.add("turn/steer")
    with pytest.raises(RefusedError):
        client.answer_request(request, YES.replace(words="only in src"))
    assert "answer" not in server.sent
    assert server.params["turn/steer"]["expectedTurnId"] == "u"


@pytest.mark.parametrize(("name", "shown"), [("notes.txt", "my notes"), (".", "not shown")])
def test_request_shows_that_a_new_file_overwrites_something(server, client, tmp_path, name, shown):
    (tmp_path / "notes.txt").write_text("my notes\n")
    server.changes = [{"path": str(tmp_path / name), "kind": {"type": "add"}, "diff": "new\n"}]
    assert shown in "\n".join(ask(server, client, server_forms.EDIT).form.lines)


def test_prompt_is_not_sent_during_a_turn_and_its_delivery_stays_undecided(server, client):
    server.set_thread(status={"type": "active"})
    assert not client.start_turn_if_idle("t1", "go", "m1")
    assert "turn/start" not in server.sent
    assert (client.was_message_delivered("t1", "m1"), client.fetch_latest_turns("t1")) == (None, None)


def test_prompt_of_a_finished_turn_counts_as_delivered_and_nothing_is_interrupted(server, client):
    server.set_thread()
    server.turns = [{"id": "u", "status": "completed", "items": [{"type": "userMessage", "clientId": "m1"}]}]
    assert [client.was_message_delivered("t1", name) for name in ("m1", "m2")] == [True, False]
    assert not client.interrupt_turn("t1")
    assert "turn/interrupt" not in server.sent


@pytest.mark.parametrize("status", ["inProgress", "interrupted"])
def test_turn_that_is_starting_in_an_idle_thread_is_not_over_and_its_prompt_is_undecided(server, client, status):
    server.set_thread()
    server.turns = [{"id": "u", "status": status, "startedAt": EPOCH - 1, "completedAt": None, "items": []}]
    assert client.fetch_latest_turns("t1") is None
    assert client.was_message_delivered("t1", "m1") is None


@pytest.mark.parametrize(
    "times",
    [
        pytest.param({"startedAt": EPOCH - 1, "completedAt": EPOCH}, id="stopped with Esc"),
        pytest.param({"startedAt": EPOCH - 60, "completedAt": None}, id="killed"),
        pytest.param({}, id="no times"),
    ],
)
def test_turn_that_was_really_interrupted_is_over(server, client, times):
    server.set_thread()
    server.turns = [{"id": "u", "status": "interrupted", **times}]
    assert [turn.status for turn in client.fetch_latest_turns("t1")] == ["interrupted"]


def test_refused_or_impossible_call_is_not_taken_for_a_result(server, client):
    server.set_thread(preview="go")
    server.refused |= {"turn/start", "thread/turns/list"}
    for text in ("go", "/model"):
        with pytest.raises(RefusedError):
            client.start_turn_if_idle("t1", text, "m1")
    with pytest.raises(RefusedError):
        client.was_message_delivered("t1", "m1")


def test_scan_reports_that_the_server_refuses_to_list(scene, server):
    scene.write(SOCKET)
    server.refused.add("thread/loaded/list")
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        assert "refused thread/loaded/list" in scanner.error


def test_connection_is_closed_when_the_config_folder_of_the_server_is_no_longer_used(scene, server):
    scene.processes.add(500, "codex", CODEX_HOME=str(scene.write(f"work/{SOCKET}").parents[1]))
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        scene.processes.end(500)
        scanner.request_process_scan()
        scanner.scan_sessions()
        assert "close" in server.sent


def test_scan_drops_a_hung_server_and_leaves_it_alone_for_a_while(scene, server):
    def hang(_path):
        raise TimeoutError

    scene.write(SOCKET)
    server.connect = hang
    with scene.open_scanner() as scanner:
        for _ in range(2):
            scanner.scan_sessions()
        assert (scanner.servers, server.sent) == ({}, ["close"])


def test_newest_served_thread_gets_the_one_free_terminal_in_its_folder(scene, server):
    scene.write(SOCKET)
    server.set_thread("old", updatedAt=NOW - 9)
    server.set_thread("new", updatedAt=NOW)
    open_thread(scene)
    for pid, folder in ((500, "/p"), (600, "/p"), (601, "/other")):
        scene.processes.add(pid, "codex", terminal=f"pts/{pid}", cwd=folder)
    scene.processes.add(602, "codex", "--remote", f"unix://{scene.folder}/private", terminal="pts/602")
    scene.processes.add(603, "codex", "--no-daemon", terminal="pts/603")
    assert {session.id: session.pid for session in scene.scan()} == {"t1": 500, "old": 0, "new": 600}


def test_logged_turn_is_not_finished_if_the_served_thread_works_again(scene, server):
    scene.write(SOCKET)
    server.set_thread(status={"type": "active"})
    open_thread(scene, event("task_complete"), argv=("codex", "app-server"))
    assert [session.finished for session in scene.scan()] == [0]


def test_command_of_a_waiting_served_thread_is_taken_from_its_log(scene, server):
    scene.write(SOCKET)
    server.set_thread(status=WAITING)
    open_thread(scene, event("function_call", name="shell", arguments='{"cmd": "ls"}'), argv=("codex", "app-server"))
    assert [session.report.summary for session in scene.scan()] == ["approve: ls"]


def test_thread_that_closes_while_it_is_read_is_not_an_error(server, client):
    server.set_thread()
    server.refused = {"thread/read"}
    server.error = "thread not loaded"
    assert (client.list_sessions(), client.errors) == ([], {})


def test_scan_reads_the_threads_of_a_dead_server_from_files(scene):
    scene.write(SOCKET)
    open_thread(scene)
    assert [session.id for session in scene.scan()] == ["t1"]


@pytest.mark.parametrize(("clients", "pid"), [([600], 600), ([600, 601], 0)])
def test_no_terminal_is_guessed_if_several_may_show_a_served_thread(scene, server, clients, pid):
    scene.write(SOCKET)
    server.set_thread()
    for number in clients:
        scene.processes.add(number, "codex", terminal=f"pts/{number}")
    assert [session.pid for session in scene.scan()] == [pid]


def test_served_thread_keeps_the_interrupt_that_its_log_shows(scene, server):
    scene.write(SOCKET)
    server.set_thread()
    open_thread(scene, event("turn_aborted"), argv=("codex", "app-server"))
    assert [session.report.kind for session in scene.scan()] == [INTERRUPTED]


ACTIVE = {"type": "active", "activeFlags": []}
FIRST_TURN = (event("task_started", turn_id="u1"), {"type": "turn_context", "payload": {"turn_id": "u1"}})
MAIL_NOTICE = event("message", role="developer", content="[sot-comm] You have new mail.")


@pytest.mark.parametrize(
    ("status", "records", "turn"),
    [
        (ACTIVE, FIRST_TURN, "u1"),
        (WAITING, FIRST_TURN, "u1"),
        (None, FIRST_TURN, None),
        (ACTIVE, (*FIRST_TURN, event("task_complete"), event("task_started", turn_id="review")), None),
        (ACTIVE, (), None),
    ],
)
def test_only_an_ordinary_running_turn_can_take_a_notice(scene, server, client, status, records, turn):
    log = open_thread(scene, *records)
    server.set_thread(status=status)
    assert client.find_running_turn(Session("codex", "t1", transcript=str(log))) == turn


def test_notice_joins_a_turn_as_no_message_of_the_user(server, client):
    assert client.add_notice_to_turn("t1", "hi")
    assert [item["role"] for item in server.params["thread/inject_items"]["items"]] == ["developer"]
    server.refused.add("thread/inject_items")
    assert not client.add_notice_to_turn("t1", "hi")


def test_turn_stays_the_users_after_a_notice_between_its_steps(scene):
    call = (event("function_call", call_id="1", name="shell"), event("function_call_output", call_id="1"))
    prompt = event("message", role="user", content="Rename it")
    plan = event("message", role="assistant", content="I will look first.")
    end = event("task_complete", -40, last_agent_message="Renamed.")
    open_thread(scene, event("task_started", -60), prompt, plan, *call, MAIL_NOTICE, end)
    (session,) = scene.scan()
    assert (session.title, session.is_mail_turn, session.prompted_at) == ("Rename it", False, NOW - 60)


@pytest.mark.parametrize("question", ["Shall I go on?", "SITREP-QUESTION: which branch?"])
def test_question_stays_open_if_a_notice_makes_its_turn_go_on(scene, question):
    answer = event("message", role="assistant", content=question)
    end = event("task_complete", -40, last_agent_message="I have read it.")
    open_thread(scene, event("task_started", -60), answer, MAIL_NOTICE, end)
    (session,) = scene.scan()
    assert (session.answer_end, session.prompted_at) == (question, NOW - 60)


def open_served_thread(scene, server, name, method="thread/started"):
    scene.clock.advance(1)
    server.threads.setdefault(name, {"id": name, "cwd": "/p", "status": {"type": "idle"}, "updatedAt": NOW - 9})
    server.tell(method, threadId=name)


def list_certain_threads(scanner):
    return [session.id for session in scanner.scan_sessions() if not session.maybe_left]


def test_thread_that_a_terminal_has_just_opened_on_its_own_server_is_not_in_doubt(scene, server):
    scene.processes.add(500, "codex", "app-server", "--listen", f"unix://{scene.write('own.sock')}")
    with scene.open_scanner() as scanner:
        open_served_thread(scene, server, "old")
        assert list_certain_threads(scanner) == ["old"]
        open_served_thread(scene, server, "new")
        assert list_certain_threads(scanner) == ["new"]
        open_served_thread(scene, server, "old", "thread/goal/cleared")
        assert list_certain_threads(scanner) == ["old"]


def test_thread_of_a_terminal_that_has_closed_stays_in_doubt_although_it_was_opened_last(scene, server):
    scene.write(SOCKET)
    with scene.open_scanner() as scanner:
        for pid, name in ((600, "first"), (601, "second")):
            scene.processes.add(pid, "codex", terminal=f"pts/{pid}", cwd="/p")
            scanner.request_process_scan()
            scanner.scan_sessions()
            open_served_thread(scene, server, name)
        assert list_certain_threads(scanner) == ["first", "second"]
        scene.processes.end(601)
        scanner.request_process_scan()
        assert list_certain_threads(scanner) == []
        open_served_thread(scene, server, "third")
        assert list_certain_threads(scanner) == ["third"]


def test_own_subscription_does_not_count_as_opening_a_thread(server, client):
    ask(server, client)
    server.tell("thread/goal/cleared", threadId="t1")
    client.list_sessions(track_requests=True)
    assert client.opened_at == {}
