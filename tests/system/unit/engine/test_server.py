"""The control socket's frames, connections and bounds, spoken to in hand-written bytes over a real socket."""

import asyncio
import gc
import json
import os
import socket
import stat
import sys
from collections.abc import AsyncIterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import CommHome
from sot_tui.engine.control_socket import acceptor, dispatcher, file_changes, listener, replay, server
from sot_tui.engine.control_socket.ops import connection
from sot_tui.engine.terminals.row import TerminalPhase
from tests.support.control_client import ControlClient, hello, request, request_like_script
from tests.support.fake_system import MountedDisk
from tests.support.in_process_daemon import InProcessDaemon, daemon
from tests.support.mailbox import mail_home
from tests.support.polling import eventually

MIB = 1 << 20


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    found = mail_home(comm_home)
    (comm_home / "registry.json").write_text('{"protocol_version":1,"agents":{}}')
    return found


@pytest.fixture
async def one(home: CommHome) -> AsyncIterator[InProcessDaemon]:
    async with daemon(home) as found:
        yield found


# -- frames -----------------------------------------------------------------------------------------------------------


async def test_hello_and_request_with_the_same_id_are_answered_compactly_and_in_order(
    one: InProcessDaemon,
) -> None:
    async with ControlClient(one.path) as caller:
        caller.send(hello() + request("ping", {}))
        first = await caller.line()
        second = await caller.line()
    assert first.startswith(b'{"v":1,"id":1,"kind":"res","op":"hello","rev":0,"payload":{"session_id":"')
    assert second == b'{"v":1,"id":1,"kind":"res","op":"ping","payload":{"ok":true}}\n'
    assert json.loads(first)["payload"] == {
        "session_id": json.loads(first)["payload"]["session_id"],
        "revision": 0,
        "snapshot_pending": False,
        "host": "atlas",
        "project_root": os.environ["HOME"],
        "label": "sot",
        "clients_connected": 1,
        "protocol": 3,
        "app_version": "9.9",
        "proxy": False,
        "comm_home": one.home.path,
    }


async def test_frames_that_come_byte_by_byte_are_each_answered(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        for byte in hello() + request("ping", {}, 3):
            caller.send(bytes([byte]))
            await caller.writer.drain()
        assert (await caller.frame("ping"))["id"] == 3


async def test_largest_id_is_echoed(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        assert await caller.ask("ping", {}, (1 << 64) - 1) == {"ok": True}


async def test_slow_answer_does_not_delay_the_others(one: InProcessDaemon) -> None:
    row = one.rows.add("web")
    one.rows.hold = asyncio.Event()
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("pty.input", {"workspace_id": row.id, "data_b64": "aGk="}, 2))
        assert await caller.ask("ping", {}, 3) == {"ok": True}
        one.rows.hold.set()
        assert (await caller.frame("pty.input"))["id"] == 2


async def test_blob_after_a_frame_is_skipped(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("ping", {"blob": {"len": 300_000}}, 2) + b"\n{" * 150_000 + request("ping", {}, 3))
        assert [(await caller.frame("ping"))["id"] for _ in range(2)] == [2, 3]


async def test_line_of_a_mebibyte_is_served_and_one_byte_more_ends_the_connection(
    one: InProcessDaemon,
) -> None:
    room = MIB - len(request("ping", {"text": ""}, 2)) + 1
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        assert await caller.ask("ping", {"text": "x" * room}, 2) == {"ok": True}
        caller.send(request("ping", {"text": "x" * (room + 1)}, 2))
        assert await caller.read_to_eof() == b""


@pytest.mark.parametrize(
    "line",
    [
        b"",
        b"hello",
        b"[]",
        b"null",
        b"\xff\xfe",
        b'{"v":2,"id":2,"kind":"req","op":"ping","payload":{}}',
        b'{"v":1,"id":-2,"kind":"req","op":"ping","payload":{}}',
        b'{"v":1,"id":true,"kind":"req","op":"ping","payload":{}}',
        b'{"v":1,"id":"2","kind":"req","op":"ping","payload":{}}',
        b'{"v":1,"kind":"req","op":"ping","payload":{}}',
        b'{"v":1,"id":2,"kind":"ask","op":"ping","payload":{}}',
        b'{"v":1,"id":2,"kind":"req","op":"ping"}',
        b'{"v":1,"id":2,"kind":"req","op":"ping","payload":NaN}',
        b'{"v":1,"id":2,"kind":"req","op":"ping","payload":' + b"[" * 200 + b"]" * 200 + b"}",
    ],
)
async def test_line_that_is_not_an_envelope_ends_the_connection_but_not_the_daemon(
    one: InProcessDaemon, line: bytes
) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(line + b"\n" + request("ping", {}))
        assert await caller.read_to_eof() == b""
    assert await request_like_script(one.path, "ping", {}) == {"ok": True}


async def test_oversized_answer_is_replaced_by_a_refusal(one: InProcessDaemon) -> None:
    for number in range(6):
        one.rows.add(f"row{number}", task="x" * 200_000)
    answer = await request_like_script(one.path, "workspace.list", {})
    size = int(answer["error"].split()[3])
    assert answer == {"error": f"frame envelope is {size} bytes; cap is 1048576", "code": "envelope_too_large"}
    assert size > MIB


@pytest.mark.parametrize(
    ("payload", "words"),
    [
        ([], "it is no object"),
        ({}, "missing field `label`"),
        ({"label": 1}, "`label` is not a text"),
        ({"label": "a", "project_root": "/a", "autostart_claude": 1}, "`autostart_claude` is not true or false"),
    ],
)
async def test_unparsable_payload_gives_a_handler_error_and_the_connection_stays(
    one: InProcessDaemon, payload: object, words: str
) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        answer = await caller.ask("workspace.create", payload)
        assert answer == {"error": f"workspace.create payload: {words}", "code": "handler_error"}
        assert await caller.ask("ping", {}) == {"ok": True}


async def test_unknown_op_is_refused_with_its_name_and_no_code(one: InProcessDaemon) -> None:
    assert await request_like_script(one.path, "workspace.reauth", {}) == {"error": "unknown op: workspace.reauth"}


async def test_frames_that_are_not_requests_are_ignored(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        for kind in ("evt", "res"):
            caller.send(request("ping", {}, 2).replace(b'"kind":"req"', f'"kind":"{kind}"'.encode()))
        assert await caller.ask("ping", {}, 3) == {"ok": True}
        assert len(caller.lines) == 2


async def test_many_concurrent_requests_are_each_answered_once(one: InProcessDaemon) -> None:
    many = 10 * connection.PENDING_LIMIT
    async with ControlClient(one.path) as caller:
        caller.send(hello() + b"".join(request("ping", {}, number) for number in range(many)))
        found = [(await caller.frame("ping"))["id"] for _ in range(many)]
    assert sorted(found) == list(range(many))


@pytest.mark.slow
async def test_request_over_the_concurrency_limit_waits_for_an_answer(one: InProcessDaemon) -> None:
    one.rows.hold = asyncio.Event()
    rows = [one.rows.add(f"r{number}") for number in range(connection.PENDING_LIMIT + 5)]
    async with ControlClient(one.path) as many, ControlClient(one.path) as other:
        await other.send_hello()
        asked = [request("pty.input", {"workspace_id": row.id, "data_b64": "aGk="}, 2) for row in rows]
        many.send(hello() + b"".join(asked))
        await eventually(lambda: len(one.rows.typed) == connection.PENDING_LIMIT)
        assert await other.ask("ping", {}) == {"ok": True}
        assert len(one.rows.typed) == connection.PENDING_LIMIT
        one.rows.hold.set()
        for _ in rows:
            await many.frame("pty.input")
    assert len(one.rows.typed) == len(rows)


async def test_process_that_spreads_requests_over_connections_gets_only_its_share(one, monkeypatch):
    monkeypatch.setattr(dispatcher, "REQUESTS_PER_PROCESS", 1)
    one.rows.hold = asyncio.Event()
    async with ControlClient(one.path) as first, ControlClient(one.path) as second:
        for name, caller in (("a", first), ("b", second)):
            caller.send(hello() + request("pty.input", {"workspace_id": one.rows.add(name).id, "data_b64": "aGk="}, 2))
            await caller.frame("hello")
        await eventually(lambda: one.rows.typed)
        await asyncio.sleep(0.3)  # that the second does not begin can only be waited for
        assert len(one.rows.typed) == 1
        one.rows.hold.set()
        await eventually(lambda: len(one.rows.typed) == 2)


async def test_client_that_has_closed_its_write_side_still_gets_its_answer(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        caller.send(hello() + request("version.query", {}))
        caller.writer.write_eof()
        assert (await caller.frame("version.query"))["payload"]["daemon"]["host"] == "atlas"
        assert await caller.read_to_eof() == b""


# -- connections ------------------------------------------------------------------------------------------------------


@pytest.mark.slow
async def test_two_hundred_concurrent_clients_each_get_their_answer(one: InProcessDaemon) -> None:
    answers = await asyncio.gather(*(request_like_script(one.path, "ping", {}) for _ in range(200)))
    assert answers == [{"ok": True}] * 200
    await eventually(lambda: not one.server.roster.list_clients())


async def test_client_over_the_limit_is_closed_at_once(one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acceptor, "CONNECTIONS_LIMIT", 2)
    async with ControlClient(one.path) as first, ControlClient(one.path) as second, ControlClient(one.path) as third:
        await first.send_hello()
        await second.send_hello()
        assert await third.read_to_eof() == b""
        async with ControlClient(one.path) as fourth:
            assert await fourth.read_to_eof() == b""
        assert await first.ask("ping", {}) == {"ok": True}
    assert one.log == [("there are 2 connections; one more was turned away", False)], "told once a minute"


async def test_burst_of_clients_does_not_exceed_the_limit(
    one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Up to 512 connections (docs/reference/socket.md) wait in the listener's queue and are accepted in turn."""
    monkeypatch.setattr(acceptor, "CONNECTIONS_LIMIT", 2)
    with ExitStack() as stack:
        knocking = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(6)]
        for each in knocking:
            each.connect(one.path)  # blocking: the loop accepts none of them meanwhile

        def shut() -> int:
            return sum(_is_shut(each) for each in knocking)

        await eventually(lambda: shut() >= 4)
        assert shut() == 4
        async with ControlClient(one.path) as late:
            assert await late.read_to_eof() == b""
    await eventually(lambda: not one.server._acceptor._connection_tasks)
    async with ControlClient(one.path) as late:
        await late.send_hello()


def _is_shut(one: socket.socket) -> bool:
    try:
        return one.recv(1, socket.MSG_DONTWAIT) == b""
    except BlockingIOError:
        return False


async def test_client_that_reads_no_events_is_dropped_and_delays_nobody(one: InProcessDaemon) -> None:
    text = "x" * 500_000
    async with ControlClient(one.path) as slow, ControlClient(one.path) as other:
        await slow.send_hello(role="fe", name="fe@desk")
        slow.reader._transport.pause_reading()  # type: ignore[attr-defined]  # its kernel buffer fills, and stays full
        await other.send_hello()
        for _ in range(2 * connection.EVENTS_BYTES // len(text)):
            assert (await other.ask("agent.send", {"from": "a", "to": "", "text": text}))["ok"] is True
        await eventually(lambda: len(one.server.roster.list_clients()) == 1)
        assert ("the connection of fe@desk was dropped: it does not take its events", False) in one.log
        assert await other.ask("ping", {}) == {"ok": True}


async def test_client_that_does_not_read_its_answer_in_time_is_dropped(
    one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "WRITE_SECS", 0.1)
    one.rows.add("web", task="x" * 900_000)
    async with ControlClient(one.path) as slow:
        await slow.send_hello(role="fe", name="fe@desk")
        slow.reader._transport.pause_reading()  # type: ignore[attr-defined]  # as above
        for number in range(4):
            slow.send(request("workspace.list", {}, number))
        await eventually(lambda: not one.server.roster.list_clients())
    assert one.log == [("the connection of fe@desk was dropped: it did not take a frame within 0.1 s", False)]


async def test_frontend_that_stops_pinging_is_dropped_and_one_that_never_pinged_stays(
    one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "SILENCE_SECS", 0.05)
    async with ControlClient(one.path) as pings, ControlClient(one.path) as quiet, ControlClient(one.path) as script:
        await quiet.send_hello(role="fe", name="fe@quiet")
        await script.send_hello()
        await script.ask("ping", {})
        await pings.send_hello(role="fe", name="fe@pings")
        await pings.ask("ping", {})
        assert await pings.read_to_eof() == b""
        said = await script.ask("version.query", {})
        assert [client["name"] for client in said["clients"]] == ["fe@quiet", ""]
        assert [gone["identity"] for gone in said["disconnected"]] == ["fe@pings"]


async def test_disconnected_frontend_is_remembered_with_the_reason_and_a_script_is_not(
    one: InProcessDaemon,
) -> None:
    async with ControlClient(one.path) as front, ControlClient(one.path) as script:
        await front.send_hello(role="fe", name="fe@desk")
        await script.send_hello(name="web")
        for caller in (front, script):
            caller.send(request("ping", {})[:-5])
            caller.writer.write_eof()
            assert await caller.read_to_eof() == b""
    said = await request_like_script(one.path, "version.query", {})
    assert [gone["identity"] for gone in said["disconnected"]] == ["fe@desk"]
    assert one.log == [("the connection of fe@desk was dropped: it ended within a frame", False)]


async def test_second_hello_ends_the_connection_unanswered(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(hello())
        assert await caller.read_to_eof() == b""


async def test_connection_without_a_first_frame_is_closed_with_nothing_sent(
    one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "HELLO_SECS", 0.05)
    async with ControlClient(one.path) as caller:
        caller.send(hello()[:-1])
        assert await caller.read_to_eof() == b""


async def test_handoff_for_something_that_is_not_served_is_answered_and_closed(one: InProcessDaemon) -> None:
    for op, answer in (
        ("lane.connect", {"error": "unknown op: lane.connect"}),
        ("ping", {"error": "a handoff connection cannot ask for ping", "code": "bad_request"}),
    ):
        async with ControlClient(one.path) as caller:
            await caller.send_hello(role="handoff")
            assert await caller.ask(op, {}) == answer
            assert await caller.read_to_eof() == b""


# -- events -----------------------------------------------------------------------------------------------------------


async def test_every_connection_is_told_when_a_row_changes(one: InProcessDaemon) -> None:
    async with ControlClient(one.path) as first, ControlClient(one.path) as second:
        await first.send_hello()
        await second.send_hello(role="agent")
        row = one.rows.add("web")
        one.rows.notify_listeners("created", row)
        one.rows.notify_listeners("run_changed", row)
        one.rows.notify_listeners("destroyed", row)
        for caller in (first, second):
            for action in ("created", "destroyed"):
                assert await caller.event("workspace.changed") == {
                    "action": action,
                    "slug": "web",
                    "workspace_id": "ws-web-1",
                }
        assert first.lines[1].startswith(b'{"v":1,"id":0,"kind":"evt","op":"workspace.changed","rev":1,"payload":{')


async def test_resume_replays_missed_events_from_the_ring_and_none_twice(
    one: InProcessDaemon,
) -> None:
    async with ControlClient(one.path) as first:
        session = (await first.send_hello())["payload"]["session_id"]
    for slug in "abc":
        one.rows.notify_listeners("created", one.rows.add(slug))
    async with ControlClient(one.path) as again:
        answer = await again.send_hello(session_id=session, last_seen_revision=1)
        assert (answer["rev"], answer["payload"]["snapshot_pending"]) == (3, False)
        assert [(await again.event("workspace.changed"))["slug"] for _ in range(2)] == ["b", "c"]
        assert await again.ask("ping", {}) == {"ok": True}


@pytest.mark.parametrize(("session", "seen"), [("another", 0), ("", 9), (None, 0)])
async def test_resume_needs_a_snapshot_if_the_events_cannot_be_replayed(
    one: InProcessDaemon, session: str | None, seen: int
) -> None:
    async with ControlClient(one.path) as first:
        known = (await first.send_hello())["payload"]["session_id"]
    for _ in range(replay.REPLAY_EVENTS + 1):
        one.rows.notify_listeners("created", one.rows.add("a"))
    async with ControlClient(one.path) as again:
        session = known if session is None else session
        answer = await again.send_hello(session_id=session or None, last_seen_revision=seen)
        assert answer["payload"]["snapshot_pending"] is bool(session)
        assert await again.ask("ping", {}) == {"ok": True}
        assert len(again.lines) == 2


class Counting(MountedDisk):
    """A disk that counts the looks at the registry."""

    looks = 0

    def read_with_size_limit(self, path: str, limit: int) -> bytes:
        found = super().read_with_size_limit(path, limit)
        self.looks += path.endswith("registry.json")
        return found


async def test_visible_registry_change_gives_one_event_and_a_stamp_gives_none(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A change to `state`, `summary`, `status_at` or `host` raises an event; one to `last_seen` does not."""
    monkeypatch.setattr(file_changes, "POLL_SECS", 0.01)
    disk = Counting()
    home = mail_home(comm_home, disk=disk)
    file = Path(home.registry_path)

    async def put(text: str) -> None:
        draft = file.with_suffix(".tmp")
        draft.write_text(text)
        draft.rename(file)
        seen = disk.looks
        await eventually(lambda: disk.looks >= seen + 2)

    def entry(**said: object) -> str:
        return json.dumps({"agents": {"h": {"host": "atlas", **said}}})

    file.write_text(entry(state="idle", last_seen="a"))
    async with daemon(home) as one, ControlClient(one.path) as caller:
        await caller.send_hello()
        for text, told in (
            (entry(state="idle", last_seen="b"), 0),
            ("no registry", 0),
            (entry(state="idle", last_seen="c"), 0),
            (entry(state="working", last_seen="c"), 1),
            (entry(state="working", summary="at it", last_seen="c"), 1),
        ):
            await put(text)
            before = len(caller.lines)
            assert await caller.ask("ping", {}) == {"ok": True}
            events = [line for line in caller.lines[before:] if b'"kind":"evt"' in line]
            assert len(events) == told, text
            for line in events:
                said = json.loads(line)["payload"]
                assert said == {"action": "agent_state", "slug": "", "workspace_id": ""}


async def test_registry_is_not_read_without_clients_and_a_new_client_is_told_once(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An idle daemon costs nothing: its looks rest with the last connection and begin anew with the next."""
    monkeypatch.setattr(file_changes, "POLL_SECS", 0.01)
    disk = Counting()
    home = mail_home(comm_home, disk=disk)
    file = Path(home.registry_path)
    file.write_text('{"agents": {"h": {"host": "atlas", "state": "idle"}}}')
    async with daemon(home) as one:
        async with ControlClient(one.path) as caller:
            await caller.send_hello()
            seen = disk.looks
            await eventually(lambda: disk.looks >= seen + 2)
        await eventually(lambda: not one.server.roster.list_clients())
        for _ in range(30):  # what was under way ends; one long sleep could pass while this process stands still
            await asyncio.sleep(0.01)
        seen = disk.looks
        file.write_text('{"agents": {"h": {"host": "atlas", "state": "working"}}}')
        await asyncio.sleep(0.3)
        assert disk.looks == seen
        async with ControlClient(one.path) as caller:
            await caller.send_hello()
            assert (await caller.event("workspace.changed"))["action"] == "agent_state"
            seen = disk.looks
            await eventually(lambda: disk.looks >= seen + 2)
            assert len([line for line in caller.lines if b'"kind":"evt"' in line]) == 1


# -- the socket -------------------------------------------------------------------------------------------------------


async def test_socket_and_its_folders_are_private_to_this_account(one: InProcessDaemon) -> None:
    path = Path(one.path)
    assert [stat.S_IMODE(each.stat().st_mode) for each in (path, path.parent, path.parent.parent)] == [
        0o600,
        0o700,
        0o700,
    ]


class Late(MountedDisk):
    """A disk on which a mode is never changed afterwards, as when another process looks first."""

    def chmod(self, path: str, mode: int) -> None:
        del path, mode


@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere a socket has its mode from its folder alone")
def test_socket_is_private_from_the_start_even_with_an_open_umask(tmp_path: Path) -> None:
    folder = tmp_path / "d"
    folder.mkdir(mode=0o700)
    was = os.umask(0)
    try:
        made = listener.open_control_socket(CommHome(str(tmp_path), Late()), str(folder / "s"))
    finally:
        os.umask(was)
    assert stat.S_IMODE(os.stat(made.path).st_mode) == 0o600
    listener.close_control_socket(CommHome(str(tmp_path)), made)


async def test_socket_of_a_live_daemon_is_never_taken(one: InProcessDaemon, home: CommHome) -> None:
    with pytest.raises(RefusedError) as refused:
        async with daemon(home):
            raise AssertionError
    assert refused.value.message == (
        f"another daemon is already listening on {one.path}; refusing to start on its socket (stop that daemon first, "
        "or pass a different --socket)"
    )
    assert await request_like_script(one.path, "ping", {}) == {"ok": True}


async def test_socket_whose_daemon_has_a_full_queue_counts_as_live(home: CommHome, tmp_path: Path) -> None:
    folder = tmp_path / "d"
    folder.mkdir(mode=0o700)
    path = str(folder / "s")
    with socket.socket(socket.AF_UNIX) as busy, socket.socket(socket.AF_UNIX) as waiting:
        busy.bind(path)
        busy.listen(0)
        waiting.connect(path)
        assert listener.probe_socket(home, path) is listener.ControlSocketState.LIVE
    assert listener.probe_socket(home, path) is listener.ControlSocketState.STALE


async def test_socket_of_a_dead_daemon_is_recreated(home: CommHome, comm_home: Path) -> None:
    folder = comm_home.parent / "run" / "sot" / "sessions"
    folder.mkdir(mode=0o700, parents=True)
    folder.parent.chmod(0o700)
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(folder / "sot.sock"))
    async with daemon(home) as one:
        assert await request_like_script(one.path, "ping", {}) == {"ok": True}
    assert not (folder / "sot.sock").exists()


@pytest.mark.parametrize("what", ["open folder", "link", "file at the socket's place"])
async def test_nothing_starts_if_the_sockets_folder_is_not_private(home: CommHome, comm_home: Path, what: str) -> None:
    sot = comm_home.parent / "run" / "sot"
    (comm_home.parent / "elsewhere").mkdir(mode=0o700)
    if what == "link":
        sot.symlink_to(comm_home.parent / "elsewhere")
    else:
        sot.mkdir(mode=0o755 if what == "open folder" else 0o700)
    if what.startswith("file"):
        (sot / "sessions").mkdir(mode=0o700)
        (sot / "sessions" / "sot.sock").write_text("mine")
    with pytest.raises(RefusedError):
        async with daemon(home):
            raise AssertionError
    if what.startswith("file"):
        assert (sot / "sessions" / "sot.sock").read_text() == "mine"


async def test_daemon_reports_its_removed_socket_file_and_takes_no_other_daemons(
    home: CommHome, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "SOCKET_CHECK_SECS", 0.01)
    async with daemon(home) as one:
        os.unlink(one.path)
        with socket.socket(socket.AF_UNIX) as other:
            other.bind(one.path)
            await eventually(lambda: not one.server.ready.is_set())
            assert os.path.exists(one.path)


@pytest.mark.parametrize("rounds", range(8))
async def test_daemon_that_ends_just_as_a_client_connects_leaves_no_connection_open(home, rounds):
    with socket.socket(socket.AF_UNIX) as caller:
        async with daemon(home) as one:
            caller.connect(one.path)
            for _ in range(rounds):
                await asyncio.sleep(0)
        gc.collect(0)  # a socket that is only dropped warns, and a warning fails the test
        with suppress(ConnectionResetError):
            assert caller.recv(1, socket.MSG_DONTWAIT) == b""


async def test_drain_answers_the_running_request_and_starts_no_other(
    one: InProcessDaemon,
) -> None:
    row = one.rows.add("web", phase=TerminalPhase.READY)
    one.rows.hold = asyncio.Event()
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("pty.input", {"workspace_id": row.id, "data_b64": "aGk="}, 2))
        await eventually(lambda: one.rows.typed)
        draining = asyncio.create_task(one.server.drain())
        await eventually(lambda: not os.path.exists(one.path))
        caller.send(request("ping", {}, 3))
        one.rows.hold.set()
        await draining
        came = await caller.read_to_eof()
    assert b'"id":2,"kind":"res","op":"pty.input","payload":{"ok":true' in came
    assert b'"id":3' not in came


async def test_drain_does_not_wait_for_a_request_that_never_ends(one: InProcessDaemon) -> None:
    row = one.rows.add("web", phase=TerminalPhase.READY)
    one.rows.hold = asyncio.Event()
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("pty.input", {"workspace_id": row.id, "data_b64": "aGk="}, 2))
        await eventually(lambda: one.rows.typed)
        await one.server.drain(0.05)
        assert await caller.read_to_eof() == b""
