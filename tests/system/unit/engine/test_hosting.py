"""Who hosts the duties that write: the first engine of a state root; every other one only looks until that one ends."""

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from sot_tui.base import about, paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.base.processes import UNKNOWN
from sot_tui.comm import frames, inbox, registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine import client
from sot_tui.engine.client import (
    BroadcastResult,
    ClearStaleRegistryLock,
    CommandOutcome,
    CreateTempFileForEditor,
    DeleteDraft,
    EditorTempFile,
    EventTopic,
    LockRecoveryResult,
    LockRecoveryStatus,
    MarkMessageBatchRead,
    MarkTurnSeen,
    ReadEventLog,
    ReadInbox,
    RemoveStaleAddress,
    SavedDraft,
    SaveDraft,
    SendBroadcast,
    SendMessage,
    SnoozeWaitingAgent,
)
from sot_tui.engine.daemon import hosting
from sot_tui.engine.service import Engine
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.mail import MailCountStatus
from sot_tui.fleet.values.registry import RegistryReadStatus
from tests.support.fake_system import MountedDisk
from tests.support.polling import eventually
from tests.support.screens.real_engine import DEADLINE_SECS, hold_lock, kill, put_entries
from tests.support.scripted_daemon import ScriptedDaemon

WHY = "this dashboard was opened read-only (--readonly)"
DONE: dict[str, object] = {"state": "done", "done": True, "summary": "built"}
STALE: dict[str, object] = {"state": "idle", "last_seen": "2001-01-01T00:00:00Z"}


def environ() -> dict[str, str]:
    return {**os.environ, "SOT_SELF_HOST": "box"}


def engine(home: CommHome, only_look: str = "") -> Engine:
    return Engine(home, environ(), read_only_reason=only_look, tick_s=0.1)


def joined(one: Engine) -> Callable[[], bool]:
    return lambda: one.fleet.operator in one.fleet.registry_entries


def everything(*folders: Path) -> dict[str, tuple[int, int, bytes]]:
    """Return every file of these folders, with its inode, time and bytes."""
    found: dict[str, tuple[int, int, bytes]] = {}
    for folder in folders:
        for path in sorted(folder.rglob("*")):
            status = path.stat()
            found[str(path)] = (status.st_ino, status.st_mtime_ns, path.read_bytes() if path.is_file() else b"")
    return found


async def looked(one: Engine) -> None:
    await eventually(lambda: one.fleet.registry.status is not RegistryReadStatus.NOT_YET, "a look")
    await eventually(lambda: set(one.fleet.mail) == set(one.fleet.registry_entries), "the counts")


async def test_first_engine_hosts_and_its_lock_is_under_the_state_root(comm_home: Path) -> None:
    home = CommHome(str(comm_home))
    async with engine(home) as first:
        assert (first.fleet.role, first.fleet.read_only_reason) == (EngineRole.HOST, "")
        await eventually(joined(first), "the join")
        assert os.path.exists(paths.daemon_lock_path(environ()))
        assert not (comm_home / "daemon.lock").exists()


@pytest.mark.slow
async def test_second_engine_is_read_only_and_takes_over_when_the_host_ends(comm_home: Path) -> None:
    """A second dashboard opens as a live viewer and can take over the duties within three seconds."""
    home = put_entries(comm_home, anna=DONE)
    why = f"the dashboard of pid {os.getpid()} hosts; this one is read-only until it ends"
    async with AsyncExitStack() as stack:
        first = await stack.enter_async_context(engine(home))
        await eventually(joined(first), "the join")
        async with engine(home) as second:
            assert (second.fleet.role, second.fleet.read_only_reason) == (EngineRole.VIEWER, why)
            assert second.fleet.operator == "operator-box"
            put_entries(comm_home, bob={"state": "working"})
            await eventually(lambda: "bob" in second.fleet.registry_entries, "it is live")
            refused = await second.run_command(MarkTurnSeen("anna"))
            assert refused == CommandOutcome(succeeded=False, message=f"{why}; nothing was written")
            await stack.aclose()
            await eventually(lambda: second.fleet.role is EngineRole.HOST, "it takes over")
            assert (await second.run_command(MarkTurnSeen("anna"))).succeeded
            await eventually(lambda: not second.fleet.registry_entries["anna"].is_done, "it writes")
            lines = [
                line.text
                for line in (await second.run_command(ReadEventLog())).lines
                if line.topic is EventTopic.ENGINE
            ]
            assert lines == [why, f"started, watching {comm_home}"]


@pytest.mark.slow
async def test_engine_takes_over_from_a_killed_host(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    words = (
        "import os, sys; from sot_tui.client import daemon_lock; from sot_tui.comm.home import get_current_comm_home; "
        "print(type(daemon_lock.try_acquire_daemon_lock(get_current_comm_home(), os.environ)).__name__, flush=True); "
        "sys.stdin.read()"
    )
    holder = await asyncio.create_subprocess_exec(
        sys.executable, "-c", words, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert holder.stdout is not None
    assert (await holder.stdout.readline()).strip() == b"HeldDaemonLock"
    async with engine(home) as second:
        assert f"pid {holder.pid} hosts" in second.fleet.read_only_reason
        holder.kill()
        await holder.communicate()
        await eventually(lambda: second.fleet.role is EngineRole.HOST, "it takes over")
        await eventually(joined(second), "the join")


async def test_only_one_of_two_dashboards_polls_the_operators_mail(comm_home: Path) -> None:
    home = put_entries(comm_home)
    cursor = comm_home / "read" / "operator-box.cursor"
    async with engine(home) as first, engine(home) as second:
        await eventually(joined(first), "the join")
        await eventually(joined(second), "the second sees it")
        line = frames.encode_frame("anna", "operator-box", "r", "hello", format_timestamp(home.clock.now()))
        assert isinstance(inbox.append_lines(home, "operator-box", line), inbox.MessagesAppended)
        seen = await second.run_command(ReadInbox("operator-box", poll=True))
        assert ([letter.text for letter in seen.messages], seen.batch, seen.error) == (["hello"], 0, "")
        assert not cursor.exists()
        polled = await first.run_command(ReadInbox("operator-box", poll=True))
        assert polled.batch
        await first.run_command(MarkMessageBatchRead(polled.batch))
        assert cursor.exists()


async def test_read_only_engine_changes_no_byte_anywhere(comm_home: Path) -> None:
    """`sot-tui --readonly` hosts nothing, joins nobody, writes nothing."""
    home = put_entries(comm_home, anna=DONE, gone=STALE)
    line = frames.encode_frame("anna", "gone", "r", "hello", format_timestamp(home.clock.now()))
    (comm_home / "inbox" / "gone.jsonl").write_bytes(line)
    root = comm_home.parent
    before = everything(root)
    async with engine(home, WHY) as one:
        await looked(one)
        assert (one.fleet.role, one.fleet.read_only_reason) == (EngineRole.READ_ONLY, WHY)
        assert one.fleet.get_mail("gone").unread == 1
        for command in (
            MarkTurnSeen("anna"),
            RemoveStaleAddress("gone"),
            SnoozeWaitingAgent("anna"),
            SendMessage("anna", "x"),
        ):
            assert not (await one.run_command(command)).succeeded
        await one.run_command(ReadInbox("gone"))
        await one.run_command(ReadInbox("operator-box", poll=True))
        still_open = everything(root)
    assert still_open == before
    assert everything(root) == before


async def test_read_only_engine_reports_a_missing_comm_home_and_creates_none(comm_home: Path) -> None:
    async with engine(CommHome(str(comm_home)), WHY) as one:
        await eventually(lambda: one.fleet.registry.status is RegistryReadStatus.UNREADABLE, "a look")
        assert one.fleet.registry.missing
        assert one.fleet.registry.error == f"there is no message folder at {comm_home}"
        assert one.fleet.service_failures == ()
        assert not comm_home.exists()
        ensure_comm_home(CommHome(str(comm_home)))
        await eventually(lambda: one.fleet.registry.status is RegistryReadStatus.PRESENT, "somebody made one")
    assert os.listdir(comm_home.parent / "state") == []


async def test_engine_with_an_unusable_state_root_is_read_only_and_says_what_to_change(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=DONE)
    (comm_home.parent / "state" / "sot").write_text("in the way")
    async with engine(home) as one:
        assert one.fleet.role is EngineRole.READ_ONLY
        path = paths.daemon_lock_path(environ())
        assert one.fleet.read_only_reason == f"this dashboard is read-only: {path} could not be opened: Not a directory"
        await looked(one)
        assert "operator-box" not in one.fleet.registry_entries


@pytest.mark.parametrize(
    ("command", "answer"),
    [
        (SendMessage("anna", "x"), CommandOutcome(succeeded=False, message="FAILED -> @anna: why; nothing was sent")),
        (
            SendBroadcast("x", ("a",)),
            BroadcastResult(False, "FAILED -> --broadcast: why; nothing was sent", left=("a",)),
        ),
        (MarkTurnSeen("anna"), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (RemoveStaleAddress("anna"), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (SnoozeWaitingAgent("anna"), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (SaveDraft(SavedDraft("s", "anna", "x")), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (DeleteDraft("s"), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (
            ClearStaleRegistryLock("r"),
            LockRecoveryResult(LockRecoveryStatus.REFUSED, "why; the lock was left as it is"),
        ),
        (CreateTempFileForEditor("x"), EditorTempFile(error="why; no file was made")),
        (
            client.SendPrompt("anna", "x"),
            client.SendPromptResult(succeeded=False, message="Not sent: why", refusal="why"),
        ),
        (client.RemovePrompt("p"), CommandOutcome(succeeded=False, message="why; nothing was written")),
        (MarkMessageBatchRead(1), CommandOutcome(succeeded=True)),
        (ReadInbox("anna"), None),
        (ReadEventLog(), None),
    ],
)
def test_command_is_refused_with_the_reason_if_nothing_may_be_written(command: object, answer: object) -> None:
    assert (command.build_refusal("why") if command.needs_write_access() else None) == answer


# -- below an agent ---------------------------------------------------------------------------------------------------

_BELOW = (
    "import sys; from sot_tui.comm.home import get_current_comm_home; from sot_tui.engine.daemon import hosting; "
    "print(hosting.get_read_only_reason(get_current_comm_home(), requested=False))"
)


@pytest.mark.slow
def test_dashboard_started_under_an_agent_is_read_only_and_says_so(tmp_path: Path) -> None:
    """A dashboard with an agent among its ancestors opens read-only and says so."""
    agent = tmp_path / "claude"
    agent.symlink_to(sys.executable)
    start = f"import subprocess, sys; subprocess.run([{sys.executable!r}, '-c', {_BELOW!r}], check=True)"
    ran = subprocess.run([str(agent), "-c", start], capture_output=True, text=True, check=True)
    assert ran.stdout.strip() == "this dashboard was started by claude, an agent, so it is read-only"


def test_dashboard_says_that_read_only_mode_was_requested() -> None:
    assert hosting.get_read_only_reason(CommHome("/nowhere"), requested=True) == WHY


def test_dashboard_is_read_only_if_its_ancestors_cannot_be_read() -> None:
    class Hidden(SystemProcessInfo):
        def read_process_status(self, _pid):
            return UNKNOWN

    words = hosting.get_read_only_reason(CommHome("/nowhere", procs=Hidden()), requested=False)
    assert words == "it is not clear who started this dashboard, so it is read-only"


# -- what a host does and tells ---------------------------------------------------------------------------------------


@pytest.mark.local_disk
async def test_each_event_is_kept_in_memory_and_in_the_file(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE, gone=STALE)
    path = comm_home.parent / "state" / "sot" / "tui" / "events.log"
    async with engine(home) as one:
        await eventually(joined(one), "the join")
        await one.run_command(MarkTurnSeen("anna"))
        await one.run_command(SendMessage("anna", "hello"))
        await one.run_command(SendMessage("nobody", "hello"))
        await eventually(lambda: one.fleet.get_mail("anna").unread == 1, "the count")
        await one.run_command(RemoveStaleAddress("gone"))
        lines = (await one.run_command(ReadEventLog())).lines
        told = [(line.topic, line.text.split(":")[0], line.succeeded) for line in lines]
        assert told[:2] == [
            (EventTopic.ENGINE, f"started, watching {comm_home}", True),
            (EventTopic.OPERATOR, "joined as @operator-box", True),
        ]
        assert told[2:] == [
            (EventTopic.DONE, "marked @anna as seen", True),
            (EventTopic.MAIL, "filed -> @anna", True),
            (EventTopic.MAIL, "FAILED -> @nobody", False),
            (
                EventTopic.REGISTRY,
                "Removed @gone from the registry (row only; comm-despawn.sh does full teardown).",
                True,
            ),
        ]
        assert one.fleet.event_count == lines[-1].number == len(lines)
        assert (await one.run_command(ReadEventLog(lines[-2].number))).lines == lines[-1:]
        await eventually(lambda: path.exists() and "Removed @gone" in path.read_text(encoding="utf-8"), "the file")
    written = path.read_text(encoding="utf-8").splitlines()
    assert [text.split(" ", 2)[2] for text in written] == [*(line.text for line in lines), "stopped"]


async def test_stamp_missed_because_of_a_held_lock_is_reported(comm_home: Path) -> None:
    home = put_entries(comm_home)
    async with Engine(home, environ(), tick_s=0.1, stamp_s=0.1) as one:
        await eventually(joined(one), "the join")
        holder = hold_lock(home)
        try:
            found: list[str] = []

            async def missed() -> bool:
                found[:] = [line.text for line in (await one.run_command(ReadEventLog())).lines if not line.succeeded]
                return any(text.startswith("your stamp was missed: ERROR: registry lock ") for text in found)

            loop = asyncio.get_running_loop()
            deadline = loop.time() + DEADLINE_SECS
            while not await missed():
                assert loop.time() < deadline, found
                await asyncio.sleep(0.05)
        finally:
            kill(holder)


async def test_watch_reports_that_it_restarted_for_a_replaced_folder(comm_home: Path) -> None:
    home = put_entries(comm_home)
    async with engine(home) as one:
        await eventually(joined(one), "the join")
        (comm_home / "inbox").rename(comm_home / "aside")
        (comm_home / "inbox").mkdir(mode=0o700)
        wanted = "watch: a watched folder is another one than it was; it is watched anew"
        loop = asyncio.get_running_loop()
        deadline = loop.time() + DEADLINE_SECS
        while wanted not in [line.text for line in (await one.run_command(ReadEventLog())).lines]:
            assert loop.time() < deadline
            await asyncio.sleep(0.05)


async def test_log_lines_are_written_later_if_the_file_cannot_be_written(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    own = comm_home.parent / "state" / "sot" / "tui"
    own.parent.mkdir(mode=0o700)
    own.write_text("in the way")
    async with engine(home) as one:
        await eventually(
            lambda: [fault for fault in one.fleet.service_failures if fault.service == "log"], "the fault is shown"
        )
        await one.run_command(MarkTurnSeen("anna"))
        own.unlink()
        await eventually(
            lambda: not [fault for fault in one.fleet.service_failures if fault.service == "log"], "it works again"
        )
        text = (own / "events.log").read_text(encoding="utf-8")
        assert f"started, watching {comm_home}" in text
        assert "marked @anna as seen" in text


# -- set aside, leave --------------------------------------------------------------------------------------------------


async def test_snoozed_need_stays_snoozed_across_a_restart_until_something_changes(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE, bob=DONE)
    async with engine(home) as one:
        await looked(one)
        outcome = await one.run_command(SnoozeWaitingAgent("anna"))
        assert outcome == CommandOutcome(succeeded=True, message="set @anna aside until something changes")
        assert dict(one.fleet.snoozes) == {
            "anna": AgentStateWhenSnoozed("done", one.fleet.registry_entries["anna"].status_at, 0, "")
        }
        assert await one.run_command(SnoozeWaitingAgent("nobody")) == CommandOutcome(
            succeeded=False, message="@nobody does not need you"
        )
        assert await one.run_command(SnoozeWaitingAgent("anna")) == CommandOutcome(
            succeeded=False, message="@anna does not need you"
        )
    async with engine(home) as one:
        assert list(one.fleet.snoozes) == ["anna"]
        await looked(one)
        put_entries(comm_home, anna={"state": "blocked", "dialog": "Bash?"})
        await eventually(lambda: one.fleet.registry_entries["anna"].fact == "dialog", "the change")
        # A mark of what is no longer so goes with the next one that is set.
        await one.run_command(SnoozeWaitingAgent("bob"))
        assert list(one.fleet.snoozes) == ["bob"]
        assert (await one.run_command(SnoozeWaitingAgent("bob", snoozed=False))).message == "@bob needs you again"
        assert dict(one.fleet.snoozes) == {}
    async with engine(home) as one:
        assert dict(one.fleet.snoozes) == {}


@pytest.mark.local_disk
async def test_need_is_not_snoozed_and_says_why_if_its_file_cannot_be_written(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    path = comm_home.parent / "state" / "sot" / "tui" / "aside.json"
    path.parent.mkdir(mode=0o700, parents=True)
    path.write_text("{")
    async with engine(home) as one:
        await looked(one)
        assert [fault.service for fault in one.fleet.service_failures] == ["aside"]
        outcome = await one.run_command(SnoozeWaitingAgent("anna"))
        assert not outcome.succeeded
        assert outcome.message.startswith(f"@anna was not snoozed: {path} could not be read: ")
        assert dict(one.fleet.snoozes) == {}
        assert path.read_text() == "{"


@pytest.mark.local_disk
async def test_send_waits_for_a_join_that_is_listed_but_unfinished_and_is_then_filed(comm_home):
    sent = threading.Event()

    class SlowSelfFile(Disk):
        def replace(self, draft, path, *more, **how):
            if "/self/" in path:
                sent.wait(DEADLINE_SECS)
            return super().replace(draft, path, *more, **how)

    async with engine(put_entries(comm_home, anna=DONE).replace(disk=SlowSelfFile())) as one:
        await eventually(lambda: "operator-box" in one.fleet.registry_entries, "the entry")
        asyncio.get_running_loop().call_later(0.2, sent.set)
        assert (await one.run_command(SendMessage("anna", "hello"))).message == "filed -> @anna"


async def test_leave_removes_the_entry_of_a_stale_handle_and_keeps_its_mail(comm_home: Path) -> None:
    home = put_entries(comm_home, gone=STALE, anna=DONE, row={"workspace_id": "ws-1", "host": "desk", **STALE})
    (comm_home / "inbox" / "gone.jsonl").write_text("x\n")
    (comm_home / "read" / "gone.cursor").write_text("0")
    async with engine(home) as one:
        await eventually(joined(one), "the join")
        outcome = await one.run_command(RemoveStaleAddress("gone"))
        words = "Removed @gone from the registry (row only; comm-despawn.sh does full teardown)."
        assert outcome == CommandOutcome(succeeded=True, message=words)
        book = registry.read_registry(home)
        assert not isinstance(book, registry.RegistryReadFailed)
        assert set(book.entries_by_handle) == {"anna", "row", "operator-box"}
        assert (comm_home / "inbox" / "gone.jsonl").read_text() == "x\n"
        assert (comm_home / "read" / "gone.cursor").exists()
        assert await one.run_command(RemoveStaleAddress("anna")) == CommandOutcome(
            False, "@anna is live again; nothing was removed"
        )
        assert await one.run_command(RemoveStaleAddress("operator-box")) == CommandOutcome(
            False, "this is you; nothing was removed"
        )
        assert (await one.run_command(RemoveStaleAddress("row"))).message == (
            "comm-leave.sh: REFUSING to remove @row: it is held by a row (row ws-1)"
        )


@pytest.mark.local_disk
async def test_counting_in_a_read_only_engine_creates_no_lock_file(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    line = frames.encode_frame("bob", "anna", "r", "hello", format_timestamp(home.clock.now()))
    (comm_home / "inbox" / "anna.jsonl").write_bytes(line)
    async with engine(home):  # the hub's record, without which nobody locks an inbox here
        await eventually((comm_home / "inbox-lock-manager").exists, "the record")
    for lock in (comm_home / "inbox").glob("*.lock"):
        lock.unlink()
    async with engine(home, WHY) as one:
        await looked(one)
        assert one.fleet.get_mail("anna") == one.fleet.get_mail("anna").replace(
            count_status=MailCountStatus.COUNTED, unread=1
        )
        assert list((comm_home / "inbox").glob("*.lock")) == []


# -- a daemon that is not ours ----------------------------------------------------------------------------------------


@pytest.mark.slow
async def test_engine_hosts_nothing_until_another_daemon_on_the_socket_ends(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home)
    path = Path(os.environ["XDG_RUNTIME_DIR"], "sot", "sessions", "sot.sock")
    path.parent.mkdir(mode=0o700, parents=True)
    path.parent.parent.chmod(0o700)
    said = {"daemon": {"app_version": "0.6.6", "protocol": 3, "host": "box"}}
    async with AsyncExitStack() as stack:
        peer = stack.enter_context(ScriptedDaemon(path, {"version.query": said}))
        async with engine(home) as one:
            assert one.fleet.role is EngineRole.VIEWER
            words = f"another daemon (sotd 0.6.6) serves {path}; this one is read-only until it ends"
            assert one.fleet.read_only_reason == words
            assert (
                await one.run_command(SendMessage("anna", "x"))
            ).message == f"FAILED -> @anna: {words}; nothing was sent"
            # A read-only engine lists the daemon's terminals in the background, at times of its own.
            assert set(peer.ops()) - {"tui.rows", "workspace.list"} == {"version.query"}
            await stack.aclose()
            path.unlink()
            await eventually(lambda: one.fleet.role is EngineRole.HOST, "the duties are taken over")
            await eventually(one.serving.is_set, "it is asked at the socket")


async def test_engine_says_how_to_separate_from_one_of_another_state_root_on_its_socket(
    comm_home: Path, tmp_path: Path
) -> None:
    home = put_entries(comm_home)
    other = put_entries(tmp_path / "other")
    async with engine(other) as first:
        await eventually(first.serving.is_set, "it is asked at the socket")
        apart = {**environ(), "XDG_STATE_HOME": str(tmp_path)}
        async with Engine(home, apart, tick_s=0.1) as second:
            assert second.fleet.role is EngineRole.VIEWER
            assert second.fleet.read_only_reason == (
                f"another daemon (sot-tui {about.get_package_version()}) serves "
                f"{first.server.config.path if first.server else ''} "
                f"for the message folder {other.path} (give this one an XDG_STATE_HOME and an XDG_RUNTIME_DIR "
                "of its own); this one is read-only until it ends"
            )


@pytest.mark.parametrize("what", ["dashboard", "daemon"])
def test_nobody_hosts_a_state_root_shared_by_machines_and_the_hint_says_what_to_set(comm_home: Path, what: str) -> None:
    """`daemon.lock` belongs in the state root and must not be on a network mount."""
    nfs = MountedDisk(b"27 1 0:40 / / rw,relatime - nfs4 server:/export rw\n")
    found = hosting.EngineWriteLock(
        CommHome(str(comm_home), nfs), environ(), "", process_kind=what
    ).try_lock_and_decide_role()
    assert found.role is EngineRole.READ_ONLY
    only = "" if what == "daemon" else "this dashboard is read-only: "
    assert found.reason == (
        f"{only}{paths.daemon_state_folder(environ())} is on nfs4, where no lock shows whether another "
        "dashboard runs; set "
        "XDG_STATE_HOME to a folder on this machine's own disk"
    )
