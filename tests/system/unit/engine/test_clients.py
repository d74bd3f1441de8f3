"""One protocol, one suite for both clients: whatever a screen asks for, it cannot tell where the engine is."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox
from sot_tui.comm.home import CommHome
from sot_tui.engine import commands, fleet_events
from sot_tui.engine.client import (
    ClearStaleRegistryLock,
    CommandOrigin,
    CommandOriginChannel,
    CommandOutcome,
    CreateTempFileForEditor,
    DeleteDraft,
    EngineClient,
    EventTopic,
    InspectAllLocks,
    InspectRegistryLock,
    ListFolders,
    LoadDrafts,
    LockRecoveryStatus,
    MarkMessageBatchRead,
    MarkTurnSeen,
    ReadAndDeleteEditorFile,
    ReadEventLog,
    ReadInbox,
    ReadMessage,
    RemoveStaleAddress,
    ResumeRow,
    SavedDraft,
    SaveDraft,
    SearchMail,
    SendBroadcast,
    SendMessage,
    SetAwayMode,
    SnoozeWaitingAgent,
    TerminalUnavailable,
)
from sot_tui.engine.control_socket.ops import window_ops
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.service import Engine
from sot_tui.engine.window import socket_client
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from tests.support.control_client import request_like_script
from tests.support.polling import eventually
from tests.support.screens.real_engine import DEADLINE_SECS, entry, hold_lock, kill, put_entries

DONE: dict[str, object] = {"state": "done", "done": True, "summary": "built"}
STALE: dict[str, object] = {"state": "idle", "last_seen": "2001-01-01T00:00:00Z"}
ODD = 'zwölf \U0001f600 \u202e \x1b[31m \\u0041 "quoted" end'


def environ() -> dict[str, str]:
    return {**os.environ, "SOT_SELF_HOST": "box", "SHELL": "/bin/sh"}


class At(NamedTuple):
    """An engine, and a client of it."""

    home: CommHome
    engine: Engine
    client: EngineClient


async def served(home: CommHome, engine: Engine, pool: GrowingThreadPool) -> socket_client.EngineSocketClient:
    async with asyncio.timeout(DEADLINE_SECS):
        await engine.serving.wait()
    assert engine.server is not None
    found = await socket_client.connect_to_engine(home, environ(), engine.server.config.path, pool.run)
    assert isinstance(found, socket_client.EngineSocketClient), found
    return found


def engine_at(home: CommHome, *, window: bool = True) -> Engine:
    # The test itself may run below an agent; who is a person is tested by processes of their own.
    return Engine(home, environ(), window=window, tick_s=0.1, why_not_user=lambda _home, _pid: "")


@pytest.fixture
def pool() -> GrowingThreadPool:
    return GrowingThreadPool("test", 4)


@asynccontextmanager
async def client_of(kind: str, home: CommHome, pool: GrowingThreadPool) -> AsyncIterator[At]:
    async with engine_at(home) as engine:
        client = engine if kind == "local" else await served(home, engine, pool)
        await eventually(engine.serving.is_set, "the socket")
        await eventually(lambda: client.fleet.operator in client.fleet.registry_entries, "the join")
        await eventually(lambda: set(client.fleet.mail) == set(client.fleet.registry_entries), "the counts")
        try:
            yield At(home, engine, client)
        finally:
            if isinstance(client, socket_client.EngineSocketClient):
                await client.close()
                pool.close()


@pytest.fixture(params=["local", "socket"])
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.mark.slow
async def test_client_is_notified_of_changes_and_its_fleet_equals_the_engines(
    comm_home: Path, kind: str, pool: GrowingThreadPool
) -> None:
    home = put_entries(comm_home, anna={"state": "working", "summary": ODD})
    async with client_of(kind, home, pool) as at:
        told: list[int] = []
        unheard = at.client.subscribe_to_changes(lambda: told.append(at.client.fleet.revision))
        assert at.client.fleet.registry.status is RegistryReadStatus.PRESENT
        put_entries(comm_home, bob=DONE, anna=None)
        await eventually(lambda: "bob" in at.client.fleet.registry_entries, "the newcomer")
        await eventually(
            lambda: (
                fleet_events._strip_fields_changing_every_poll(at.client.fleet)
                == fleet_events._strip_fields_changing_every_poll(at.engine.fleet)
            ),
            "the very same",
        )
        assert list(at.client.fleet.registry_entries) == list(at.engine.fleet.registry_entries)
        assert "anna" not in at.client.fleet.registry_entries
        assert told == sorted(told) != []
        unheard()
        count = len(told)
        put_entries(comm_home, carl=DONE)
        await eventually(lambda: "carl" in at.client.fleet.registry_entries, "another one")
        assert len(told) == count


@pytest.mark.local_disk
async def test_each_command_returns_its_own_outcome_type(comm_home: Path, kind: str, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home, anna=DONE, gone=STALE)
    async with client_of(kind, home, pool) as at:
        do = at.client.run_command
        assert await do(SendMessage("anna", ODD)) == CommandOutcome(succeeded=True, message="filed -> @anna")
        assert not (await do(SendMessage("nobody", "x"))).succeeded
        broadcast = await do(SendBroadcast("to all"))
        assert (broadcast.succeeded, broadcast.message) == (False, "Broadcast to 1 of 2 agent(s).")
        assert broadcast.left == ("gone",)
        assert await do(MarkTurnSeen("anna")) == CommandOutcome(succeeded=True, message="marked @anna as seen")
        assert "done" not in entry(home, "anna")
        assert (await do(RemoveStaleAddress("gone"))).succeeded
        assert (await do(InspectRegistryLock())).phase is RegistryLockPhase.FREE
        locks = await do(InspectAllLocks())
        assert (locks.registry.phase, locks.markers.chain) == (RegistryLockPhase.FREE, ())
        assert (await do(ClearStaleRegistryLock("nothing"))).outcome is LockRecoveryStatus.ANOTHER
        assert not (await do(SnoozeWaitingAgent("anna"))).succeeded
        assert not (await do(ResumeRow("none"))).succeeded
        assert (await do(ListFolders(f"{comm_home}/in"))).names == (f"{comm_home}/inbox",)
        events = await do(ReadEventLog())
        assert {EventTopic.ENGINE, EventTopic.OPERATOR, EventTopic.MAIL, EventTopic.DONE} <= {
            line.topic for line in events.lines
        }
        page = await do(ReadInbox("anna"))
        assert [letter.text for letter in page.messages] == [ODD, "to all"]
        assert (await do(ReadMessage(page.messages[0]))).text == ODD
        found = await do(SearchMail(("zwölf",)))
        assert [letter.text for letter in found.messages] == [ODD]
        assert isinstance(await at.engine.open_viewer("ws-none-1"), TerminalUnavailable)


@pytest.mark.slow
async def test_cursor_moves_once_the_users_mail_is_polled_and_listed(
    comm_home: Path, kind: str, pool: GrowingThreadPool
) -> None:
    home = put_entries(comm_home)
    async with client_of(kind, home, pool) as at:
        line = frames.encode_frame("anna", "operator-box", "r", "hello", format_timestamp(home.clock.now()))
        assert isinstance(inbox.append_lines(home, "operator-box", line), inbox.MessagesAppended)
        await eventually(lambda: at.client.fleet.get_mail("operator-box").unread == 1, "the count")
        polled = await at.client.run_command(ReadInbox("operator-box", poll=True))
        assert [letter.text for letter in polled.messages] == ["hello"]
        assert (await at.client.run_command(MarkMessageBatchRead(polled.batch))).succeeded
        assert (comm_home / "read" / "operator-box.cursor").exists()
        await eventually(lambda: at.client.fleet.get_mail("operator-box").unread == 0, "it is read")


@pytest.mark.slow
async def test_page_larger_than_a_frame_arrives_whole(comm_home: Path, kind: str, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home, anna=DONE)
    text = 'ä"\\' * 1300
    line = frames.encode_frame("bob", "anna", "r", text, format_timestamp(home.clock.now()))
    (comm_home / "inbox" / "anna.jsonl").write_bytes(line * 450)
    async with client_of(kind, home, pool) as at:
        page = await at.client.run_command(ReadInbox("anna"))
        assert [letter.text for letter in page.messages] == [text] * 450


@pytest.mark.slow
async def test_saved_drafts_and_editor_files_come_back(comm_home: Path, kind: str, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home)
    async with client_of(kind, home, pool) as at:
        draft = SavedDraft("to:anna", "anna", "two\nlines", left=("a", "b"), to_all=True)
        assert (await at.client.run_command(SaveDraft(draft))).succeeded
        (kept,) = (await at.client.run_command(LoadDrafts())).drafts
        assert (kept.text, kept.left, kept.to_all) == (draft.text, draft.left, True)
        assert (await at.client.run_command(DeleteDraft("to:anna"))).succeeded
        sheet = await at.client.run_command(CreateTempFileForEditor("text"))
        assert not sheet.error
        assert (await at.client.run_command(ReadAndDeleteEditorFile(sheet))).text == "text"


@pytest.mark.slow
async def test_lock_of_a_dead_holder_is_recovered(comm_home: Path, kind: str, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home)
    async with client_of(kind, home, pool) as at:
        holder = hold_lock(home)
        kill(holder)
        seen = await at.client.run_command(InspectRegistryLock())
        done = await at.client.run_command(ClearStaleRegistryLock(seen.record))
        assert done.outcome in {LockRecoveryStatus.CLEARED, LockRecoveryStatus.REFUSED}
        assert done.message


@pytest.mark.slow
async def test_time_of_the_last_read_advances_even_if_the_fleet_is_unchanged(
    comm_home: Path, kind: str, pool: GrowingThreadPool
) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with client_of(kind, home, pool) as at:
        first = at.client.fleet.registry.read_at
        assert first is not None
        await eventually(lambda: (at.client.fleet.registry.read_at or 0) > first, "a later look")


# -- what only a client in another process meets -----------------------------------------------------------------------


@pytest.mark.slow
async def test_concurrent_commands_on_the_socket_each_get_their_own_answer(
    comm_home: Path, pool: GrowingThreadPool
) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with client_of("socket", home, pool) as at:
        handles = [f"nobody-{number}" for number in range(100)]
        done = await asyncio.gather(*(at.client.run_command(SendMessage(handle, "x")) for handle in handles))
        for handle, outcome in zip(handles, done, strict=True):
            assert outcome.message.startswith(f"FAILED -> @{handle}: ")


@pytest.mark.local_disk
async def test_command_longer_than_a_frame_is_never_sent(comm_home: Path, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with client_of("socket", home, pool) as at:
        said = await at.client.run_command(SendMessage("anna", "x" * (1 << 20)))
        assert not said.succeeded
        assert said.message.startswith("FAILED -> @anna: frame envelope is ")
        assert said.message.endswith("; cap is 1048576; nothing was sent")
        assert (await at.client.run_command(SendMessage("anna", "y"))).succeeded


@pytest.mark.slow
async def test_fleet_outlasts_its_engine_and_no_command_is_sent_twice(comm_home: Path, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home, anna=DONE)
    engine = engine_at(home)
    async with engine:
        client = await served(home, engine, pool)
        assert client.fleet.role is EngineRole.HOST
    await eventually(client.lost.is_set, "it is told")
    assert "anna" in client.fleet.registry_entries
    gone = "the background service is gone"
    refused = await client.run_command(SendMessage("anna", "x"))
    assert refused == CommandOutcome(succeeded=False, message=f"FAILED -> @anna: {gone}; nothing was sent")
    assert (await client.run_command(ReadInbox("anna"))).error == gone
    await client.close()
    pool.close()


async def test_operator_is_present_while_a_window_of_another_process_is_open(
    comm_home: Path, pool: GrowingThreadPool
) -> None:
    """The person is live while a dashboard is open, wherever the engine runs."""
    home = put_entries(comm_home)
    async with engine_at(home, window=False) as engine:
        client = await served(home, engine, pool)
        await eventually(lambda: client.fleet.operator in client.fleet.registry_entries, "the join")
        assert engine.windows == 1
        other = await served(home, engine, pool)
        assert engine.windows == 2
        for one in (client, other):
            await one.close()
        await eventually(lambda: engine.windows == 0, "both are gone")
    pool.close()


async def test_fleet_of_many_frames_arrives_whole(comm_home, pool, monkeypatch):
    monkeypatch.setattr(window_ops, "PART_CHARS", 200)
    async with client_of("socket", put_entries(comm_home), pool) as at:
        put_entries(comm_home, bob=DONE)
        await eventually(lambda: "bob" in at.client.fleet.registry_entries, "the newcomer")


async def test_window_reports_a_malformed_first_fleet(comm_home, pool, monkeypatch):
    monkeypatch.setattr(window_ops, "_encode_fleet_delta", lambda *_: '{"agents":3}')
    async with engine_at(home := put_entries(comm_home)) as engine:
        await eventually(engine.serving.is_set, "the socket")
        failure = await socket_client.connect_to_engine(home, environ(), engine.server.config.path, pool.run)
    assert failure.reason.endswith("its fleet is not understood: it is no change of a mapping")
    pool.close()


@pytest.mark.slow
async def test_updates_wait_until_a_suspended_window_continues(comm_home, pool, monkeypatch):
    async with client_of("socket", put_entries(comm_home), pool) as at:
        looks = []
        with monkeypatch.context() as patch:  # this process is the window, and cannot stop itself
            patch.setattr(window_ops.processes, "is_stopped_by_signal", lambda pid: not looks.append(pid))
            await eventually(lambda: looks, "the first look")
            await at.engine.run_command(SetAwayMode(away=True))
            looks.clear()
            await eventually(lambda: len(looks) > 2, "further looks")
            assert not at.client.fleet.is_away
        await eventually(lambda: at.client.fleet.is_away, "the change")


@pytest.mark.slow
async def test_window_warns_until_a_silent_engine_answers(comm_home, pool, monkeypatch):
    monkeypatch.setattr(socket_client, "LATE_SECS", 1)
    async with client_of("socket", put_entries(comm_home), pool) as at:
        at.client._writer.transport.pause_reading()
        await eventually(lambda: at.client.fleet.waiting_for, "the warning")
        at.client._writer.transport.resume_reading()
        await eventually(lambda: not at.client.fleet.waiting_for, "its end")


@pytest.mark.as_user
async def test_fleet_shows_each_command_when_its_reply_is_returned(comm_home, pool):
    async with client_of("socket", put_entries(comm_home), pool) as at:
        stale = 0
        for is_away in (True, False) * 100:
            assert (await at.client.run_command(SetAwayMode(is_away))).succeeded
            stale += at.client.fleet.is_away != is_away
        assert stale == 0


async def test_window_whose_process_is_not_the_users_is_refused(comm_home: Path, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home)
    async with Engine(home, environ(), why_not_user=lambda _home, _pid: "it runs below claude, an agent") as engine:
        async with asyncio.timeout(DEADLINE_SECS):
            await engine.serving.wait()
        assert engine.server is not None
        said = await socket_client.connect_to_engine(home, environ(), engine.server.config.path, pool.run)
        assert isinstance(said, socket_client.EngineConnectFailure)
        assert "it runs below claude, an agent; only a person's own process may ask for it" in said.reason
        assert engine.windows == 0
        other = await socket_client.connect_to_engine(
            CommHome(f"{comm_home}-other"), environ(), engine.server.config.path, pool.run
        )
        assert isinstance(other, socket_client.EngineConnectFailure)
        assert other.reason.startswith(
            f"this daemon serves the comm home {comm_home}, and you are on {comm_home}-other"
        )
    nobody = await socket_client.connect_to_engine(home, environ(), engine._hosting.path, pool.run)
    assert nobody == socket_client.EngineConnectFailure(
        f"nobody answers at {engine._hosting.path}", may_start_soon=True
    )
    pool.close()


async def test_window_is_refused_by_an_engine_of_another_build(comm_home: Path, pool: GrowingThreadPool) -> None:
    home = put_entries(comm_home)
    path = f"{os.environ['XDG_RUNTIME_DIR']}/foreign.sock"
    says: list[bytes] = []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(b"".join(says))
        await reader.read()
        writer.close()

    async with await asyncio.start_unix_server(answer, path):
        for line, why in (
            (b'{"v":1,"id":1,"kind":"res","op":"hello","payload":{"protocol":3}}\n', "it is another daemon, which"),
            (b'{"v":1,"id":1,"kind":"res","op":"hello","payload":{"error":"no","code":"x"}}\n', "no"),
            (b"login: \n", "what it says is not understood: what it says is no frame"),
        ):
            says[:] = [line]
            said = await socket_client.connect_to_engine(home, environ(), path, pool.run)
            assert isinstance(said, socket_client.EngineConnectFailure)
            assert said.reason.startswith(why), said
            assert not said.may_start_soon
    pool.close()


@pytest.mark.slow
async def test_handler_knows_the_transport_and_process_that_a_command_came_from(comm_home, kind, pool, monkeypatch):
    origins = []

    async def record(context, _command):
        origins.append(context.origin)
        return CommandOutcome(succeeded=True)

    monkeypatch.setitem(commands.HANDLERS, DeleteDraft, commands.CommandHandler(record, None, rescan=False))
    async with client_of(kind, put_entries(comm_home), pool) as at:
        await at.client.run_command(DeleteDraft("slot"))
        await request_like_script(
            at.engine.server.config.path, "tui.do", {"command": "drop_draft", "fields": {"slot": "slot"}}
        )
    window = (
        CommandOrigin(CommandOriginChannel.HOST)
        if kind == "local"
        else CommandOrigin(CommandOriginChannel.WINDOW, os.getpid())
    )
    assert [origin.replace(terminal="") for origin in origins] == [
        window,
        CommandOrigin(CommandOriginChannel.SOCKET, os.getpid()),
    ]


async def test_refused_caller_is_named_in_the_log_and_nothing_is_done(comm_home):
    async with Engine(
        put_entries(comm_home), environ(), tick_s=0.1, why_not_user=lambda *_: "it runs below claude"
    ) as engine:
        await eventually(engine.serving.is_set, "the socket")
        request = {"command": SetAwayMode.spec.name, "fields": {"away": True}}
        assert (await request_like_script(engine.server.config.path, "tui.do", request))["code"] == "not_a_person"
        (line,) = (
            line
            for line in (await engine.run_command(ReadEventLog())).lines
            if line.topic is EventTopic.WIRE and not line.succeeded
        )
        assert str(os.getpid()) in line.text
        assert not engine.fleet.is_away
