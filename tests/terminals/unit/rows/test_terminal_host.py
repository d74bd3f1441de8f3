"""The process that hosts a terminal types only what is allowed, survives its clients, and records the agent's end."""

import base64
import json
import os
import selectors
import socket
from contextlib import ExitStack, suppress
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import REPORT
from sot_tui.agents.terminal_status import NO_TERMINAL_STATUS
from sot_tui.base import paths, peers, processes
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import (
    agent_run,
    capsule_loop,
    capsule_protocol,
    capsule_requests,
    capsule_server,
    emulation,
    foreground,
)
from sot_tui.engine.terminals.capsule.agent_process import AgentExitStatus
from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, AsciicastRecorder
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard


ENGINE = 11
USER = 12
IN_A_ROW = 13
PASTE_START = b"\x1b[200~"
PASTE_END = b"\x1b[201~"
EXITED = AgentExitStatus(0, None)


def ignore(*_):
    pass


class Child:
    """Stands for the agent's process, which prints `output` and records what it is given."""

    pid = 1 << 30
    fd = -1
    exit_status = None
    unread_input_byte_count = 0
    pending_input = b""
    send_terminal_query_reply = close = staticmethod(ignore)

    def __init__(self):
        self.output = b""
        self.typed = b""
        self.sizes = []

    def read_available_output(self, **_):
        output = self.output
        self.output = b""
        return output

    def queue_input(self, data):
        self.typed += data
        return True

    def is_reading_terminal(self):
        return True

    def resize(self, *size):
        self.sizes.append(size)

    def reap_children(self):
        return self.exit_status


class Host:
    def __init__(self, folder):
        self.clock = JumpingClock()
        self.child = Child()
        self.records = []
        self.is_full = False
        self.disk = Disk()
        self.row = f"{folder}/rows/api"
        self.save_screen = ignore
        os.makedirs(self.row)
        (folder / "daemon.lock").write_text(f"{ENGINE}\n")
        recorder = AsciicastRecorder(self.disk, self.clock, "", 20, 4)
        record = AgentRunRecord("1", ("sh",), "/", 0)
        screen = emulation.QueuedEmulator(20, 4)
        self.run = agent_run.AgentRun(self.clock, self.child, screen, recorder, self, record, (20, 4))
        self.handler = capsule_requests.CapsuleRequestHandler(
            self.run, capsule_requests.CapsuleIdentity(self.row, 1, "")
        )
        self.client = self.connect(USER)
        self.show(b"\x1b[?2004h")

    def write_record(self, record):
        self.records.append(record)
        if self.is_full:
            raise OSError(28, "No space left on device")

    def connect(self, pid):
        client = capsule_server.CapsuleClientConnection(SimpleNamespace(fileno=lambda: 3), pid)
        self.ask("hello", client, lane=capsule_protocol.PROTOCOL_VERSION)
        return client

    def ask(self, op, client=None, **fields):
        """Return the code of the refusal, or "" if the request was served."""
        lines = self.handler.handle_line(client or self.client, json.dumps({"id": 1, "op": op, **fields}).encode())
        return json.loads(lines[0]).get("code", "")

    def type(self, data, client=None, **fields):
        return self.ask("type", client, data_b64=base64.b64encode(data).decode(), **fields)

    def show(self, output):
        self.child.output = output
        self.run.read_output()
        self.tick()

    def tick(self, secs=0):
        self.clock.advance(secs)
        self.run.feed_emulator_and_check_exit()


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setattr(processes, "find_row_id_of_process", lambda pid: "" if pid == USER else "docs")
    return Host(tmp_path)


@pytest.mark.parametrize(("pid", "code"), [(USER, ""), (ENGINE, ""), (IN_A_ROW, "not_a_person")])
def test_another_agent_may_only_view_and_not_send_input(host, pid, code):
    client = host.connect(pid)
    assert [host.ask("snapshot", client), host.type(b"y", client)] == ["", code]
    assert host.child.typed == (b"" if code else b"y")


@pytest.mark.parametrize("op", ["keys", "mouse", "paste", "resize", "end", "copies", "viewed"])
def test_another_agent_may_not_act_or_read_the_clipboard(host, op):
    assert host.ask(op, host.connect(IN_A_ROW)) == "not_a_person"


@pytest.mark.parametrize(
    "change",
    [
        None,
        lambda host: setattr(host.child, "output", b"echo"),
        lambda host: host.run.emulation.enqueue_output(b"\0" * (emulation.BATCH_BYTES + 1)),
        lambda host: host.show(b"\x1b[?2026h"),
        lambda host: setattr(host.child, "unread_input_byte_count", 1),
        lambda host: host.type(b"a"),
    ],
    ids=["unchanged", "unread output", "queued output", "mid-frame", "unread input", "the user typed"],
)
def test_wake_types_nothing_if_the_terminal_changed_since_it_was_read(host, change):
    revision = host.run.get_screen_snapshot().revision
    if change:
        change(host)
    assert host.type(b"wake", revision=revision, inputs=0) == ("moved" if change else "")
    assert (b"wake" in host.child.typed) is (change is None)


def test_open_paste_takes_in_no_wake_and_is_closed_once(host):
    def wake():
        return host.type(b"wake", revision=host.run.get_screen_snapshot().revision, inputs=host.run.inputs)

    host.ask("paste", part="first", text="a")
    host.clock.advance(capsule_requests.PASTE_TIMEOUT_SECS)
    assert [wake(), host.type(b"1")] == ["moved", ""]
    host.ask("paste", part="first", text="b")
    host.ask("paste", part="drop", text="")
    assert [wake(), host.type(b"2")] == ["moved", ""]
    assert host.child.typed == PASTE_START + b"a" + PASTE_END + b"1" + PASTE_START + b"b" + PASTE_END + b"2"


def test_agent_is_continued_after_ctrl_z(host, monkeypatch):
    monkeypatch.setattr(os, "tcgetpgrp", lambda _: Child.pid)
    host.type(b"\x1a")
    assert host.run.suspend_guard.next_sigcont_time is not None


def test_ended_agent_is_not_typed_to_resized_or_said_to_be_stopped(host):
    host.ask("resize", cols=20, lines=4)
    host.child.exit_status = EXITED
    host.ask("end", reason="too late")
    assert host.type(b"y") == "ended"
    host.tick()
    host.tick(1)
    host.ask("resize", cols=30, lines=9)
    assert (host.child.typed, host.child.sizes, [record.reason for record in host.records]) == (b"", [], [""])


def test_repeated_stop_keeps_the_first_reason_and_deadline(host):
    host.ask("end", reason="first")
    due = host.run.next_work_due_at()
    host.clock.advance(0.1)
    host.ask("end", reason="second")
    assert (host.run.record.reason, host.run.next_work_due_at()) == ("first", due)


def test_host_stays_on_a_full_disk_until_the_exit_is_recorded(host):
    host.is_full = True
    host.child.exit_status = EXITED
    host.tick()
    host.tick(agent_run.RETRY_SECS / 2)
    assert (host.run.is_exited_and_recorded, len(host.records)) == (False, 1)
    host.is_full = False
    host.tick(agent_run.RETRY_SECS)
    assert host.run.is_exited_and_recorded


def test_last_output_is_read_even_if_reading_was_paused(host, monkeypatch):
    host.child.exit_status = EXITED
    with monkeypatch.context() as patch:
        patch.setattr(emulation.QueuedEmulator, "has_queue_space", False)
        host.tick()
        host.tick(2 * agent_run.DRAIN_SECS)
    assert host.run.should_read_output


def test_bug_in_the_host_is_reported_and_does_not_end_it(host):
    def fail(*_):
        host.child.exit_status = EXITED
        host.tick(1)
        raise KeyError("bug")

    host.child.resize = fail
    loop = SimpleNamespace(_run=host.run, _wait_and_handle_events=fail, _set_terminal_selector_events=ignore)
    loop._server = SimpleNamespace(shut_down=ignore)
    assert host.ask("resize", cols=9, lines=9) == "internal"
    capsule_loop.CapsuleLoop.serve_until_exit(loop)
    assert "bug" in host.run.last_error


def test_status_no_longer_applies_once_its_program_leaves_the_foreground(monkeypatch):
    def poll(job, *reports):
        monkeypatch.setattr(os, "tcgetpgrp", lambda _: job)
        tracker.record_terminal_activity()
        clock.advance(2)
        tracker.update_foreground_status([(REPORT, f"state={state}") for state in reports])
        return tracker.signs.report.state

    programs = {1: ["bash"], 2: ["make"], 3: ["vi"], 4: ["wrapper"], 5: ["claude"]}
    clock = JumpingClock()
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda pid: programs.get(pid, []))
    monkeypatch.setattr(processes, "list_children", lambda pid: [5] * (pid == 4))
    tracker = foreground.ForegroundJobTracker(clock, SimpleNamespace(pid=1, fd=-1), ["bash"])
    assert [poll(1, "working"), poll(1), poll(2), poll(2, "working"), poll(3)] == ["", "", "", "working", ""]
    assert poll(4, "working") == "working"
    del programs[5]
    assert not poll(4)


def test_no_socket_is_opened_in_a_folder_that_is_not_private(private_folder, monkeypatch):
    def refusal():
        return capsule_server.create_listening_socket(Disk(), "row").reason

    folder = private_folder / "own/lanes"
    monkeypatch.setattr(paths, "capsule_socket_path", lambda _: f"{folder}/s")
    with socket.socket(socket.AF_UNIX) as listener, monkeypatch.context() as patch:
        patch.setattr(socket, "socket", lambda *_: listener)
        assert "No such file" in refusal()
    monkeypatch.setattr(paths, "fallback_socket_folder", lambda: str(folder))
    folder.mkdir(0o700, parents=True)
    folder.parent.chmod(0o750)
    assert "not private" in refusal()
    folder.parent.chmod(0o700)
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: folder.stat().st_uid + 1)
        assert "not private" in refusal()
    listener, path = capsule_server.create_listening_socket(Disk(), "row")
    listener.close()
    assert os.stat(path).st_mode & 0o077 == 0


class Server:
    """A real server on a socket of its own. It answers `big` with more than a socket holds, and drops `bad`."""

    def __init__(self, stack, path):
        self.stack = stack
        self.path = str(path)
        self.clock = JumpingClock()
        self.viewers = []
        self.selector = stack.enter_context(selectors.DefaultSelector())
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(self.path)
        listener.listen()
        self.server = capsule_server.CapsuleServer(self.selector, listener, self.handle, self.clock.monotonic)
        stack.callback(self.server.shut_down, {})

    def handle(self, viewer, line):
        self.viewers.append(viewer)
        viewer.connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 14)
        return {b"bad": None, b"big": [bytes(1 << 18)]}.get(line, [])

    def connect(self, request):
        client = self.stack.enter_context(socket.socket(socket.AF_UNIX))
        client.connect(self.path)
        client.setblocking(False)
        client.send(request)
        self.tick()
        return client

    def tick(self, secs=0):
        self.clock.advance(secs)
        for _ in range(3):
            for key, events in self.selector.select(0):
                key.data(events)
        self.server.resume_accepting_and_serve_clients(self.clock.monotonic())

    def read(self, client):
        """Return all that the server has for a client, or None if it has been disconnected."""
        data = b""
        with suppress(BlockingIOError):
            with suppress(ConnectionResetError):
                while chunk := client.recv(1 << 20):
                    data += chunk
                    self.tick()
            return None
        return data


@pytest.fixture
def server(private_folder):
    with ExitStack() as stack:
        yield Server(stack, private_folder / "s")


@pytest.mark.shorten(capsule_protocol, LINE_LIMIT=100)
@pytest.mark.parametrize(("sent", "stays"), [(b"hi\n", True), (b"bad\n", False), (b"x" * 101, False)])
def test_client_with_a_malformed_or_endless_request_is_dropped(server, sent, stays):
    assert (server.read(server.connect(sent)) is not None) is stays


@pytest.mark.parametrize("read_uid", [lambda _: os.geteuid() + 1, lambda _: os.close(-1)], ids=["other", "unknown"])
def test_client_not_known_to_be_the_same_user_is_closed_unread(server, monkeypatch, read_uid):
    monkeypatch.setattr(peers, "get_peer_uid", read_uid)
    assert (server.read(server.connect(b"hi\n")), server.viewers) == (None, [])


@pytest.mark.shorten(capsule_protocol, LINE_LIMIT=100)
def test_client_that_stops_reading_is_dropped_and_nothing_piles_up(server):
    slow, stalled, other = (server.connect(request) for request in (b"big\n", b"big\nbig\n", b"hi\n"))
    assert len(server.viewers) == 3
    server.viewers[0].wants_copies = True
    server.viewers[0].signs = NO_TERMINAL_STATUS
    server.server.broadcast_clipboard("secret")
    server.server.broadcast_status(NO_TERMINAL_STATUS.replace(title="new"))
    assert (len(server.read(slow)), server.read(other)) == (1 << 18, b"")
    server.tick(capsule_server.STALL_SECS)
    assert (server.read(slow), server.read(stalled)) == (b"", None)


def test_users_key_ends_the_typists_long_paste_instead_of_waiting(host):
    engine = host.connect(ENGINE)
    assert host.ask("paste", engine, part="first", text="long", by_user=False) == ""
    assert host.type(b"x") == ""
    assert host.ask("paste", engine, part="last", text="rest", by_user=False) == "no_paste"
    assert host.child.typed == PASTE_START + b"long" + PASTE_END + b"x"
