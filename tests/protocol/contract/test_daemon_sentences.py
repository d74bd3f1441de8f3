"""Every op and refusal of the daemon, checked byte for byte over a real socket (docs/reference/socket.md)."""

import asyncio
import base64
import json
import os
import threading
from collections import Counter
from collections.abc import AsyncIterator, Callable
from copy import replace
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.client import rpc
from sot_tui.client.rpc import NOT_LISTENING
from sot_tui.comm import inbox_lock, mounts
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
from sot_tui.engine.control_socket.ops import admission
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliveryFailure, InboxDeliverySuccess
from sot_tui.engine.terminals.row import TerminalPhase, TerminalRequestRefused
from tests.support.control_client import ControlClient, hello, request, request_like_script
from tests.support.fake_system import STALE_MOUNT, JumpingClock, MountedDisk
from tests.support.in_process_daemon import InProcessDaemon, daemon
from tests.support.mailbox import MACHINE_WITHOUT_ID, MachineWithId, mail_home
from tests.support.scripted_daemon import ScriptedDaemon

MAIL = {"from": "web-desk", "to": "h", "text": "build is green", "broadcast": False}
TWO_BOXES = """\
hub = "hub"
[host.hub]
daemon = true
[host.atlas]
daemon = true
"""


def home_at(
    path: Path, *, disk: Disk | None = None, procs: SystemProcessInfo | None = None, **agents: object
) -> CommHome:
    home = mail_home(path, disk=disk, procs=procs)
    (path / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
    return home


def live(**more: object) -> dict[str, object]:
    return {"host": "atlas", "last_seen": format_timestamp(SystemClock().now() - 60), **more}


def boxes(text: str) -> None:
    file = Path(os.environ["XDG_CONFIG_HOME"], "sot", "hosts.toml")
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)


class Late(SystemClock):
    """A clock by which, in a thread that asks, all that is waited for comes `at` seconds after it began to ask.

    It looks twice for that: whether it is too late to ask, and when it asked.
    """

    def __init__(self, at: float) -> None:
        self.at = at
        self.looks: Counter[int] = Counter()

    def monotonic(self) -> float:
        thread = threading.get_ident()
        if thread == threading.main_thread().ident:
            return super().monotonic()
        self.looks[thread] += 1
        return 0.0 if self.looks[thread] <= 2 else self.at


@pytest.fixture
async def one(comm_home: Path) -> AsyncIterator[InProcessDaemon]:
    async with daemon(home_at(comm_home, h=live())) as found:
        yield found


async def file(one: InProcessDaemon, **more: object) -> Any:
    return await request_like_script(one.path, "comm.file", {**MAIL, **more})


# -- admission --------------------------------------------------------------------------------------------------------


async def denied(one: InProcessDaemon, first: bytes) -> Any:
    """Return the one refusal; nothing else is served and the connection ends."""
    async with ControlClient(one.path) as caller:
        caller.send(first + request("ping", {}))
        found = json.loads(await caller.line())
        assert (found["kind"], found["op"]) == ("res", "hello")
        assert await caller.read_to_eof() == b""
    return found["payload"]


async def test_hello_with_another_protocol_is_refused_with_both_versions(one: InProcessDaemon) -> None:
    """The refusal gives both sides' versions and asks for the older one to be updated."""
    assert await denied(one, hello(protocol=2, app_version="0.6.1")) == {
        "error": "protocol mismatch: backend 9.9 (protocol 3) vs frontend 0.6.1 (protocol 2) — update the older side",
        "code": "protocol_mismatch",
        "backend_protocol": 3,
        "frontend_protocol": 2,
        "backend_version": "9.9",
        "frontend_version": "0.6.1",
    }
    older = await denied(one, hello(protocol=None, app_version=None, host=""))
    assert older["error"] == (
        "protocol mismatch: backend 9.9 (protocol 3) vs frontend <pre-versioning> (protocol 0) — update the older side"
    )


@pytest.mark.parametrize("missing", ["host", "os_user"])
@pytest.mark.parametrize("value", [None, ""])
async def test_hello_without_an_identity_is_refused(one: InProcessDaemon, missing: str, value: str | None) -> None:
    said = await denied(one, hello(**{missing: value}))  # type: ignore[arg-type]  # that is what is tested
    assert said == {"error": f"this hello does not say its {missing}", "code": "identity_missing"}


async def test_host_that_names_two_accounts_shuts_nobody_out(
    one: InProcessDaemon,
) -> None:
    """RES-03: our daemon never gives this reason, for the kernel has proved the account."""
    async with ControlClient(one.path) as early:
        await early.send_hello(os_user="uid:1000")
        for user in ("uid:1001", "uid:1000", "uid:1002"):
            assert await request_like_script(one.path, "ping", {}, os_user=user) == {"ok": True}
        assert await early.ask("ping", {}) == {"ok": True}
    assert await request_like_script(one.path, "ping", {}, host="desk", os_user="uid:1001") == {"ok": True}


@pytest.mark.parametrize(
    "first",
    [
        request("ping", {}),
        hello().replace(b'"kind":"req"', b'"kind":"evt"'),
        hello(client_id=None),
        hello(role="nobody"),
        hello(protocol="3"),
        hello(blob={"len": 3}),
        hello(name="x" * 2000),
        request("hello", "me"),
    ],
)
async def test_first_frame_that_is_not_a_hello_is_unauthenticated(one: InProcessDaemon, first: bytes) -> None:
    """A connection must open with a valid hello that announces no blob."""
    assert (await denied(one, first))["code"] == "unauthenticated"


def test_hello_recognises_a_comm_home_whose_path_has_non_text_bytes() -> None:
    frame = rpc.decode_frame(hello(host="atlas", comm_home="/home/latin\ufffd"))
    assert isinstance(frame, rpc.DaemonFrame)
    assert isinstance(
        admission.HandshakeValidator("9.9", "atlas", "/home/latin\udcfc").validate(frame), admission.ClientHello
    )


async def test_hello_from_another_comm_home_is_told_which_is_served_and_how_to_separate_them(
    one: InProcessDaemon,
) -> None:
    said = await denied(one, hello(comm_home="/elsewhere"))
    assert said == {
        "error": f"this daemon serves the comm home {one.home.path}, and you are on /elsewhere: set SOT_COMM_HOME to "
        "the same folder on both sides, or give the other one a daemon of its own (its own XDG_STATE_HOME and "
        "XDG_RUNTIME_DIR)",
        "code": "comm_home_mismatch",
        "comm_home": one.home.path,
    }
    assert await request_like_script(one.path, "ping", {}, comm_home=one.home.path) == {"ok": True}
    # Another box has a comm home of its own.
    assert await request_like_script(one.path, "ping", {}, host="desk", comm_home="/elsewhere") == {"ok": True}


# -- comm.file --------------------------------------------------------------------------------------------------------


async def test_file_answers_ok_once_the_line_is_in_the_inbox_of_a_live_handle(one: InProcessDaemon) -> None:
    """RT2-02: for a registered, live handle the daemon takes the inbox lock, appends, and replies `ok`."""
    before = format_timestamp(SystemClock().now())
    assert await file(one, text="grün\n\t😀 \x00") == {"ok": True}
    line = Path(one.home.inbox_path("h")).read_bytes()
    found = json.loads(line)
    assert list(found) == ["from", "to", "repo", "msg", "ts"]
    assert (found["from"], found["to"], found["repo"], found["msg"]) == ("web-desk", "h", "daemon", "grün\n\t😀 \x00")
    assert before <= found["ts"] <= format_timestamp(SystemClock().now())
    assert b'"msg":"gr\xc3\xbcn' in line
    assert line.endswith(b"\n")
    assert os.stat(one.home.inbox_path("h")).st_mode & 0o777 == 0o600
    assert await file(one, broadcast=True) == {"ok": True}
    assert json.loads(Path(one.home.inbox_path("h")).read_bytes().split(b"\n")[1])["to"] == ""


@pytest.mark.parametrize("to", ["", "a b", "../h", ".", "x" * 65, 'say "hi"\n'])
async def test_file_refuses_and_quotes_a_receiver_that_is_not_a_handle(one: InProcessDaemon, to: str) -> None:
    """RES-03: `not a handle: …` shows the bad name as an escaped string literal."""
    said = await file(one, to=to)
    assert said == {"error": f"not a handle: {json.dumps(to)}", "code": "bad_handle"}


async def test_file_answers_not_here_if_no_machine_knows_the_handle(one: InProcessDaemon) -> None:
    """RT2-05: a handle that is registered nowhere gets `no box knows that handle: <h>`."""
    said = {"error": "no box knows that handle: nobody", "code": "not_here"}
    assert await file(one, to="nobody") == said
    Path(one.home.registry_path).write_text('{"agents":{"nobody":{"host":""}}}')
    assert await file(one, to="nobody") == said
    Path(one.home.registry_path).unlink()
    assert await file(one, to="nobody") == said


async def test_file_passes_on_the_verdict_of_the_links_and_a_forwarded_one_asks_nobody(
    comm_home: Path,
) -> None:
    """RT2-08: the hub does not pass a forwarded request on to its links."""
    asked: list[DeliveryRequest] = []

    async def offers(request: DeliveryRequest) -> InboxDeliverySuccess | InboxDeliveryFailure:
        asked.append(request)
        return (
            InboxDeliveryFailure("no_live_session", "no live session holds @far")
            if len(asked) > 1
            else InboxDeliverySuccess()
        )

    async with daemon(home_at(comm_home), offers=offers) as one:
        assert await file(one, to="far") == {"ok": True}
        assert await file(one, to="far") == {"error": "no live session holds @far", "code": "no_live_session"}
        assert await file(one, to="far", forwarded=True) == {
            "error": "no box knows that handle: far",
            "code": "not_here",
        }
    assert asked == [DeliveryRequest("web-desk", "far", "build is green")] * 2


@pytest.mark.parametrize(
    "seen",
    [format_timestamp(SystemClock().now() - 601), "2026-01-01", None, "9999-01-01T00:00:00+00:00", 12],
    ids=["old", "a day", "none", "of another shape", "a number"],
)
async def test_file_refuses_and_adds_nothing_if_no_live_session_holds_the_handle(comm_home: Path, seen: object) -> None:
    """LVC-02: the daemon checks liveness too, so mail to a stale handle is never reported as filed."""
    async with daemon(home_at(comm_home, h={"host": "atlas", "last_seen": seen})) as one:
        assert await file(one) == {"error": "no live session holds @h", "code": "no_live_session"}
        assert not Path(one.home.inbox_path("h")).exists()
        assert not Path(one.home.inbox_lock_path("h")).exists()


async def test_file_answers_unverified_and_files_nothing_if_the_registry_is_unreadable(one: InProcessDaemon) -> None:
    """Without a readable registry the receiver cannot be checked, so the daemon refuses and logs it."""
    Path(one.home.registry_path).write_text("{")
    said = {"error": "the registry could not be read, so @h is unverified; nothing was filed", "code": "file_failed"}
    assert await file(one) == said
    assert (f"mail to @h was not filed: {said['error']}", False) in one.log


async def test_file_refuses_a_locked_inbox_with_the_wait_named_and_blocks_nobody_else(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """WAI-05, RT2-07: a filing gives up on a locked inbox, and other requests are served meanwhile."""
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "0.2")
    home = home_at(comm_home, h=live(), other=live())
    held = inbox_lock.acquire_inbox_lock(home, "h", LockMode.WRITER, "none@m1", 0)
    assert isinstance(held, HeldInboxLock)
    async with daemon(home) as one, ControlClient(one.path) as caller:
        await caller.send_hello()
        for number in range(20):
            caller.send(request("comm.file", MAIL, number))
        assert (await request_like_script(one.path, "comm.file", {**MAIL, "to": "other"})) == {"ok": True}
        assert await caller.ask("ping", {}) == {"ok": True}
        assert len(caller.lines) == 2, "one of the held ones was answered first"
        said = {"error": "the inbox lock for @h was held for 0.2s — nothing was appended", "code": "file_failed"}
        assert [(await caller.frame("comm.file"))["payload"] for _ in range(20)] == [said] * 20
    inbox_lock.release_inbox_lock(home, held)
    assert not Path(home.inbox_path("h")).exists()


async def test_file_appends_nothing_if_its_turn_comes_too_late_for_the_sender(comm_home: Path) -> None:
    """RES-07: the sender gives up after 5 s, so filing any later would duplicate the message on a retry."""
    home = home_at(comm_home, h=live()).replace(clock=JumpingClock(SystemClock().now()))
    waits: list[float] = []

    async def busy[T](function: Callable[[], T]) -> T:
        home.clock.sleep(waits.pop())
        return function()

    filer = InboxDeliverer(home, os.environ, "atlas", busy, lambda _words, _good: None)
    waits.append(2.6)
    late = InboxDeliveryFailure("file_failed", "this daemon was busy for 2.5s — nothing was appended")
    assert await filer.deliver_message(DeliveryRequest("a", "h", "x")) == late
    assert not Path(home.inbox_path("h")).exists()
    waits.append(2.4)
    assert await filer.deliver_message(DeliveryRequest("a", "h", "x")) == InboxDeliverySuccess()


@pytest.mark.parametrize("offered", [False, True])
async def test_forwarded_file_appends_nothing_if_its_turn_comes_after_a_second(
    comm_home: Path, *, offered: bool
) -> None:
    """RES-08: forwards and offers time out one second after the lock wait, so filing must start before then."""
    home = home_at(comm_home, h=live()).replace(clock=JumpingClock(SystemClock().now()))
    waits: list[float] = []

    async def busy[T](function: Callable[[], T]) -> T:
        home.clock.sleep(waits.pop())
        return function()

    filer = InboxDeliverer(home, os.environ, "atlas", busy, lambda _words, _good: None)
    passed_on = DeliveryRequest("a", "h", "x", forwarded=True, offered=offered)
    waits.append(1.1)
    assert await filer.deliver_message(passed_on) == InboxDeliveryFailure(
        "file_failed", "this daemon was busy for 1s — nothing was appended"
    )
    assert not Path(home.inbox_path("h")).exists()
    waits.append(0.9)
    assert await filer.deliver_message(passed_on) == InboxDeliverySuccess()


@pytest.mark.parametrize("guest", [False, True])
async def test_file_asks_no_other_daemon_if_it_is_too_late_to_forward(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch, *, guest: bool
) -> None:
    """What is offered or forwarded now would be filed behind its sender's five seconds."""
    monkeypatch.setattr("sot_tui.client.topology.default_runtime_dir", lambda: str(comm_home.parent))
    home = home_at(comm_home)
    if guest:
        boxes(TWO_BOXES)
        home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), procs=MachineWithId("m9"), h=live())
        (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm2\n")
    home = home.replace(clock=JumpingClock(SystemClock().now()))
    asked: list[DeliveryRequest] = []

    async def offers(request: DeliveryRequest) -> InboxDeliverySuccess:
        asked.append(request)
        return InboxDeliverySuccess()

    async def busy[T](function: Callable[[], T]) -> T:
        home.clock.sleep(1.1)
        return function()

    filer = InboxDeliverer(home, os.environ, "atlas", busy, lambda _words, _good: None, offers)
    with ScriptedDaemon(comm_home.parent / "sot-relay.sock", {"comm.file": {"ok": True}}) as hub:
        said = await filer.deliver_message(DeliveryRequest("a", "h" if guest else "far", "x"))
    assert said == InboxDeliveryFailure("file_failed", "this daemon was busy for 1s — nothing was appended")
    assert not asked
    assert not hub.requests


async def test_file_cuts_back_and_logs_the_partial_line_of_a_dead_writer(one: InProcessDaemon) -> None:
    """RT1-04: a torn last line is removed, and the log says how many bytes were cut from which file."""
    inbox = Path(one.home.inbox_path("h"))
    inbox.write_bytes(b'{"to":"h"}\n{"to":')
    assert await file(one) == {"ok": True}
    assert [json.loads(line)["to"] for line in inbox.read_bytes().splitlines()] == ["h", "h"]
    assert one.log == [(f"cut 6 bytes of an unterminated line a dead writer left in {inbox}", True)]


async def test_failed_append_gives_the_systems_own_reason(one: InProcessDaemon) -> None:
    """RES-02: the refusal is `the append failed: <os error>`."""
    Path(one.home.inbox_path("h")).mkdir()
    said = await file(one)
    assert said == {"error": "the append failed: Is a directory", "code": "file_failed"}


# -- who may append: the lock manager's record ------------------------------------------------------------------------


async def test_file_on_a_hub_without_a_machine_id_says_how_to_give_it_one(comm_home: Path) -> None:
    """RT1-22: a daemon without a machine id refuses to file and explains how to get one."""
    home = home_at(comm_home, procs=MACHINE_WITHOUT_ID, h=live())
    record = comm_home / "inbox-lock-manager"
    for text in ("", "none\n", "none@m1\n"):
        record.write_text(text)
        async with daemon(home) as one:
            assert await file(one) == {
                "error": f"this hub has no machine id, so it cannot own the inbox lock record at {record}: give this "
                "machine a machine id (/etc/machine-id on Linux), then restart the daemon",
                "code": "file_failed",
            }


async def test_file_names_the_recovery_if_the_record_is_not_the_hubs(comm_home: Path) -> None:
    """RT1-22, RT1-23: a hub that does not match the record refuses, and its advice depends on who wrote the record."""
    home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), h=live())
    record = comm_home / "inbox-lock-manager"
    another = (
        f"a different lock manager from this hub's none@m1: stop every daemon on this comm folder, delete {record}, "
    )
    sentences = {
        "local m1\nm1\n": "this hub's inbox lock is now none@m1 but its record says local m1: restart this daemon to "
        "re-record it after the remount",
        "local m2\nm2\n": f"the inbox lock record names local m2, written by machine m2, {another}then start the hub",
        "local m2\n": "the inbox lock record names local m2, written by an unknown machine, "
        f"{another}then start the hub",
        None: f"no inbox lock record at {record}: restart this daemon to write it",
    }
    async with daemon(home) as one:
        for text, sentence in sentences.items():
            record.unlink() if text is None else record.write_text(text)
            assert await file(one) == {"error": sentence, "code": "file_failed"}
            assert (f"mail to @h was not filed: {sentence}", False) in one.log
        record.write_text("none@m1\n")
        assert await file(one) == {"ok": True}, "every route compares line 1 only, at each filing"


async def test_guest_that_may_not_append_forwards_once_and_passes_on_the_hubs_verdict(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RT1-23: a guest that may not append asks the hub once, with `forwarded` set, and relays the reply."""
    monkeypatch.setattr("sot_tui.client.topology.default_runtime_dir", lambda: str(comm_home.parent))
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "0")
    boxes(TWO_BOXES)
    home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), procs=MachineWithId("m9"), h=live())
    (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm2\n")
    path = comm_home.parent / "sot-relay.sock"
    async with daemon(home) as one:
        unheard = await file(one)
        assert unheard["code"] == "file_failed"
        assert unheard["error"] == f"the hub did not answer at unix:{path}: {path}: {NOT_LISTENING}"
        with ScriptedDaemon(path, {"comm.file": {"ok": True}}) as hub:
            assert await file(one) == {"ok": True}
            assert hub.requests == [("comm.file", {**MAIL, "forwarded": True})]
            for said in (
                {"error": "no live session holds @h", "code": "no_live_session"},
                {"error": "no box knows that handle: h", "code": "not_here"},
            ):
                hub.answers["comm.file"] = said
                assert await file(one) == said
            hub.answers["comm.file"] = {"ok": 1}
            assert (await file(one))["error"] == 'the hub answered neither ok nor a refusal: {"ok":1}'
            asked = len(hub.requests)
            assert await file(one, forwarded=True) == {
                "error": "a forwarded frame reached a daemon that is not its folder's hub (atlas)",
                "code": "file_failed",
            }
            assert len(hub.requests) == asked
    assert not Path(home.inbox_path("h")).exists()


async def test_daemon_with_the_folder_on_its_own_disk_is_a_hub_whatever_the_machine_list_says(
    comm_home: Path,
) -> None:
    """RT1-12: keeping the comm home on a local disk is enough to make a daemon its hub."""
    boxes(TWO_BOXES)
    home = home_at(comm_home, h=live())
    (comm_home / "inbox-lock-manager").unlink()
    async with daemon(home) as one:
        assert await file(one) == {
            "error": f"no inbox lock record at {home.lock_manager_file_path}: restart this daemon to write it",
            "code": "file_failed",
        }


async def test_nfs_3_hub_that_recorded_itself_serves_other_machines_over_the_wire(
    comm_home: Path,
) -> None:
    """RT1-17: on NFSv3 the record is `none@<machine>`, so other hosts must file through the hub."""
    boxes(TWO_BOXES.replace('hub = "hub"', 'hub = "atlas"'))
    nfs3 = b"27 1 0:40 / / rw,relatime - nfs server:/export rw,vers=3,local_lock=none\n"
    home = home_at(comm_home, disk=MountedDisk(nfs3), h=live(host="hub"))
    record = comm_home / "inbox-lock-manager"
    record.unlink()
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True).error == ""
    assert record.read_text() == "none@m1\nm1\n"
    async with daemon(home) as one:
        assert await request_like_script(one.path, "comm.file", {**MAIL, "forwarded": True}, host="hub") == {"ok": True}
    assert len(Path(home.inbox_path("h")).read_bytes().splitlines()) == 1


@pytest.mark.parametrize(("at", "heard"), [(2.9, True), (3.1, False)])
async def test_guest_waits_for_a_slow_hub_for_the_lock_wait_plus_a_second(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch, at: float, *, heard: bool
) -> None:
    """RES-08: a guest waits for the hub one second longer than the lock wait."""
    monkeypatch.setattr("sot_tui.client.topology.default_runtime_dir", lambda: str(comm_home.parent))
    boxes(TWO_BOXES)
    home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), procs=MachineWithId("m9"), h=live())
    (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm2\n")
    path = comm_home.parent / "sot-relay.sock"
    async with daemon(home.replace(clock=Late(at))) as one:
        with ScriptedDaemon(path, {"comm.file": {"ok": True}}):
            said = await file(one)
    assert said == (
        {"ok": True} if heard else {"error": f"the hub did not answer at unix:{path}", "code": "file_failed"}
    )


async def test_unreadable_machine_list_names_no_hub(comm_home: Path) -> None:
    """RT1-13: if `hosts.toml` cannot be read, it makes nobody the hub."""
    boxes("hub = 3\n")
    home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), procs=MachineWithId("m9"), h=live())
    (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm2\n")
    async with daemon(home) as one:
        said = await file(one)
        assert said["error"].startswith("this box's hosts.toml cannot be read, so it names no hub: ")
        assert said["code"] == "file_failed"
        (comm_home / "inbox-lock-manager").write_text("none@m9\n")
        assert await file(one) == {"ok": True}, "a guest appends where line 1 is its own"


# -- agent.send -------------------------------------------------------------------------------------------------------


async def test_agent_send_without_a_receiver_is_published_to_all_and_says_who_is_connected(
    one: InProcessDaemon,
) -> None:
    """RES-10: an `agent.send` addressed to nobody reaches all clients as an `agent.message` event."""
    async with ControlClient(one.path) as front, ControlClient(one.path) as sender:
        await front.send_hello(role="fe", name="fe@desk")
        await sender.send_hello(name="web-atlas")
        said = await sender.ask("agent.send", {"from": "web-atlas", "to": "", "text": "hi", "id": "n1"})
        assert said == {"ok": True, "receivers": ["fe@desk"], "id": "n1"}
        event = await front.event("agent.message")
        assert {**event, "ts": ""} == {"from": "web-atlas", "to": "", "text": "hi", "ts": "", "id": "n1"}
        assert len(event["ts"]) == 20
        assert any(b"agent.message" in line for line in sender.lines), "the sender's connection is told, too"


async def test_agent_send_to_a_handle_is_refused_and_publishes_nothing(one: InProcessDaemon) -> None:
    """RES-10: an `agent.send` addressed to a handle gets `mail_requires_comm_file` and causes no event."""
    async with ControlClient(one.path) as front:
        await front.send_hello(role="fe", name="fe@desk")
        said = await request_like_script(one.path, "agent.send", {"from": "a", "to": "h", "text": "hi"})
        assert said["code"] == "mail_requires_comm_file"
        assert "error" in said
        assert await front.ask("ping", {}) == {"ok": True}
        assert len(front.lines) == 2
    assert not Path(one.home.inbox_path("h")).exists()


# -- rows -------------------------------------------------------------------------------------------------------------


async def test_row_that_declares_a_handle_is_its_only_holder_and_all_are_told(one: InProcessDaemon) -> None:
    """DEL-06: a handle belongs to whichever row declared it last."""
    old = one.rows.add("old", agent_handle="web")
    new = one.rows.add("new")
    async with ControlClient(one.path) as caller:
        await caller.send_hello(role="agent", name="web")
        assert await caller.ask("agent.join", {"workspace_id": new.id, "handle": "web"}) == {"ok": True}
        assert caller.lines[1].count(b'"action":"agent_joined"') == 1
    assert (one.rows.rows[old.id].agent_handle, one.rows.rows[new.id].agent_handle) == ("", "web")
    said = await request_like_script(one.path, "agent.join", {"workspace_id": "ws-x", "handle": "web"})
    assert said == {"error": 'unknown workspace: "ws-x"', "code": "unknown_workspace"}
    said = await request_like_script(one.path, "agent.join", {"workspace_id": new.id, "handle": "a b"})
    assert said == {"error": 'invalid handle: "a b"', "code": "bad_handle"}
    one.rows.refusal = TerminalRequestRefused("persist_failed", "No space left on device")
    said = await request_like_script(one.path, "agent.join", {"workspace_id": new.id, "handle": "web"})
    assert said == {"error": "No space left on device", "code": "persist_failed"}


@pytest.mark.parametrize("phase", list(TerminalPhase))
async def test_handle_of_a_row_is_held_unless_the_row_was_seen_to_end(
    one: InProcessDaemon, phase: TerminalPhase
) -> None:
    """HLD-09: a row keeps its handle in every phase until the daemon has seen it end. Asking changes nothing."""
    row = one.rows.add("web", agent_handle="web-atlas", phase=phase)
    said = await request_like_script(one.path, "agent.join", {"workspace_id": "", "handle": "web-atlas"})
    held = {"error": "@web-atlas is held by a row", "code": "held_by_row", "held_by_row": row.id, "row": row.id}
    assert said == ({"ok": True} if phase in {TerminalPhase.TERMINAL, TerminalPhase.ENDED} else held)
    assert await request_like_script(one.path, "agent.join", {"workspace_id": "", "handle": "free"}) == {"ok": True}
    said = await request_like_script(one.path, "agent.join", {"workspace_id": "", "handle": "../x"})
    assert said == {"error": 'invalid handle: "../x"', "code": "bad_handle"}
    assert one.rows.rows == {row.id: row}


async def test_list_gives_each_row_with_the_registry_entry_of_its_handle(one: InProcessDaemon) -> None:
    """LIV-09, WRK-19: `workspace.list` reports each row's work state from the registry entry of its handle."""
    said = {"state": "working", "summary": "at it", "status_at": "2026-01-01T00:00:00Z"}
    agents = {"web": live(**said, host="ATLAS"), "far": live(**said, host="desk")}
    Path(one.home.registry_path).write_text(json.dumps({"agents": agents}))
    row = one.rows.add("web", agent_name="stored", agent_handle="web", agent="claude", task="build")
    one.rows.add("b", agent_name="far", phase=TerminalPhase.TERMINAL, activation_error="claude not found")
    answer = await request_like_script(one.path, "workspace.list", {})
    first, second = answer["workspaces"]
    assert first["slug"] == "b"
    assert (first["agent_state"], first["agent_summary"], first["agent_status_at"]) == ("", "", "")
    assert (first["phase"], first["activation_error"]) == ("terminal", "claude not found")
    assert second == {
        "workspace_id": row.id,
        "slug": "web",
        "label": "web",
        "project_root": "/src/web",
        "session_name": "sot-be-web",
        "kernel_running": False,
        "is_default": False,
        "autostart_claude": True,
        "agent": "claude",
        "agent_name": "web",
        "agent_handle": "web",
        "task": "build",
        "agent_state": "working",
        "agent_summary": "at it",
        "agent_status_at": "2026-01-01T00:00:00Z",
        "repl_state": "not_started",
        "runtime": "capsule",
        "state_dir": f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/{row.id}",
        "phase": "ready",
        "account": "",
    }


async def test_create_returns_the_id_and_slug_at_the_top_level_and_all_are_told(
    one: InProcessDaemon, tmp_path: Path
) -> None:
    """`workspace.create` returns the new row's id and slug as top-level keys and announces the change."""
    wanted = {
        "label": "My.Repo",
        "project_root": str(tmp_path),
        "autostart_claude": True,
        "agent": "claude",
        "agent_name": "api-atlas",
        "task": "",
        "boot": True,
    }
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("workspace.create", wanted, 5))
        found = await caller.frame("workspace.create")
        assert found["rev"] == 1
        assert found["payload"] == {
            "workspace_id": "ws-my_repo-1",
            "slug": "my_repo",
            "label": "My.Repo",
            "project_root": str(tmp_path),
            "session_name": "sot-be-my_repo",
        }
        assert b'"action":"created"' in caller.lines[1]
    assert one.rows.list_rows()[0].agent == "claude"


async def test_refused_create_has_no_id_at_the_top_level(one: InProcessDaemon) -> None:
    """Clients take a top-level `workspace_id` for success, so a refusal must not have one."""
    wanted = {"label": "a", "project_root": "/nowhere", "autostart_claude": False, "agent": "none"}
    said = await request_like_script(one.path, "workspace.create", wanted)
    assert said == {"error": "project_root does not exist: /nowhere", "code": "no_such_path"}
    existing = {"workspace_id": "ws-a-1", "slug": "a", "label": "a"}
    one.rows.refusal = TerminalRequestRefused(
        "duplicate_root", "project_root is already registered", (("existing", existing),)
    )
    said = await request_like_script(one.path, "workspace.create", wanted)
    assert said == {"error": "project_root is already registered", "code": "duplicate_root", "existing": existing}


@pytest.mark.parametrize("key", ["ws-web-1", "web"])
async def test_destroy_returns_the_id_and_what_was_removed(one: InProcessDaemon, key: str) -> None:
    """`workspace.destroy` reports what it removed; a second call finds no such row."""
    one.rows.add("web")
    assert await request_like_script(one.path, "workspace.destroy", {"workspace_id": key}) == {
        "workspace_id": "ws-web-1",
        "slug": "web",
        "label": "web",
        "tmux_killed": False,
        "toml_removed": True,
    }
    said = await request_like_script(one.path, "workspace.destroy", {"workspace_id": key})
    assert said == {"error": f"unknown workspace: {key}", "code": "unknown_workspace"}


async def test_destroy_keeps_the_row_unless_the_run_is_proved_to_have_ended(one: InProcessDaemon) -> None:
    words = "capsule workspace could not be safely deleted: its capsule is there, and does not end"
    one.rows.add("web")
    one.rows.refusal = TerminalRequestRefused("capsule_end_not_reached", words)
    said = await request_like_script(one.path, "workspace.destroy", {"workspace_id": "web"})
    assert said == {"error": words, "code": "capsule_end_not_reached"}
    assert one.rows.find_terminal("web")


async def test_activate_marks_a_row_as_viewed_only_if_the_user_moves_there(one: InProcessDaemon) -> None:
    """WRK-18: a row counts as viewed only when it is activated with `read:true`."""
    row = one.rows.add("web")
    for asked, answer in (
        ({"workspace_id": "web", "read": False}, {"workspace_id": row.id}),
        ({"workspace_id": row.id}, {"workspace_id": row.id}),
        ({"workspace_id": None, "read": True}, {}),
        ({"workspace_id": "other", "read": True}, {}),
    ):
        assert await request_like_script(one.path, "workspace.activate", asked) == answer
    assert not one.rows.seen
    assert await request_like_script(one.path, "workspace.activate", {"workspace_id": "web", "read": True}) == {
        "workspace_id": row.id
    }
    assert one.rows.seen == [row.id]


def typing(key: str, text: bytes, **more: object) -> dict[str, object]:
    return {"workspace_id": key, "data_b64": base64.b64encode(text).decode(), **more}


async def test_input_reports_its_bytes_and_what_happened_to_enter(one: InProcessDaemon) -> None:
    """`pty.input` reports how many bytes it typed and whether Enter followed."""
    row = one.rows.add("web")
    said = await request_like_script(one.path, "pty.input", typing("web", b"echo \xff", enter=True, origin="probe"))
    assert said == {"ok": True, "runtime": "capsule", "bytes": 6, "enter": "sent"}
    said = await request_like_script(one.path, "pty.input", typing(row.id, b"ls"))
    assert said == {"ok": True, "runtime": "capsule", "bytes": 2, "enter": "not_sent"}
    assert one.rows.typed == [(row.id, b"echo \xff", False), (row.id, b"\r", True), (row.id, b"ls", False)]


async def test_two_inputs_for_one_row_are_never_interleaved(one: InProcessDaemon) -> None:
    row = one.rows.add("web")
    one.rows.hold = asyncio.Event()
    async with ControlClient(one.path) as first, ControlClient(one.path) as second:
        for caller, text in ((first, b"one"), (second, b"two")):
            await caller.send_hello()
            caller.send(request("pty.input", typing(row.id, text, enter=True)))
            await caller.ask("ping", {})
        one.rows.hold.set()
        for caller in (first, second):
            await caller.frame("pty.input")
    assert [data for _, data, _ in one.rows.typed] == [b"one", b"\r", b"two", b"\r"]


async def test_each_reason_for_refusing_input_has_its_own_code(one: InProcessDaemon) -> None:
    """`pty.input` tells apart an unknown row, bad base64, a bad origin and a row that is not ready."""
    row = one.rows.add("web", phase=TerminalPhase.ENDING)
    said = await request_like_script(one.path, "pty.input", typing("other", b"x"))
    assert said == {"error": "unknown workspace: other", "code": "unknown_workspace"}
    for bad in ("a", "a b=", "é", "YQ==\n"):
        said = await request_like_script(one.path, "pty.input", {"workspace_id": "web", "data_b64": bad})
        assert said["code"] == "bad_request"
    assert (await request_like_script(one.path, "pty.input", typing("web", b"x", origin="é" * 65)))[
        "code"
    ] == "bad_origin"
    said = await request_like_script(one.path, "pty.input", typing(row.id, b"x", origin="o" * 128))
    assert said == {
        "error": "capsule row not ready (phase: ending)",
        "code": "capsule_not_ready",
        "phase": "ending",
    }
    said = await request_like_script(one.path, "pty.input", typing("web", b""))
    assert said == {"ok": True, "runtime": "capsule", "bytes": 0, "enter": "not_sent"}


@pytest.mark.parametrize("phase", [TerminalPhase.STOPPED, TerminalPhase.ENDED, TerminalPhase.TERMINAL])
async def test_input_starts_a_stopped_row_but_not_an_ended_one(one: InProcessDaemon, phase: TerminalPhase) -> None:
    """Input resumes a row that has lost its capsule, but does not revive one that has ended."""
    one.rows.add("web", phase=phase)
    said = await request_like_script(one.path, "pty.input", typing("web", b"x"))
    assert said.get("ok", False) is (phase is TerminalPhase.STOPPED)
    assert said.get("code", "capsule_not_ready") == "capsule_not_ready"


async def test_input_waits_for_a_row_that_is_not_checked_yet_and_starts_nothing(
    one: InProcessDaemon,
) -> None:
    """A daemon that has just started reports `stopped` even for a row whose capsule is alive."""
    row = one.rows.add("web", phase=TerminalPhase.STOPPED)
    one.rows.has_finished_startup_checks = False
    one.rows.refusal = TerminalRequestRefused("capsule_not_ready", "its capsule lives")
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        caller.send(request("pty.input", typing("web", b"x"), 2))
        assert await caller.ask("ping", {}, 3) == {"ok": True}
        one.rows.rows[row.id] = replace(row, phase=TerminalPhase.READY)
        one.rows.has_finished_startup_checks = True
        assert (await caller.frame("pty.input"))["payload"]["ok"] is True


async def test_screen_returns_its_lines_without_trailing_blanks(one: InProcessDaemon) -> None:
    """`pty.screen` returns the size, the cursor and the lines, stripped of trailing blanks."""
    one.rows.add("web")
    assert await request_like_script(one.path, "pty.screen", {"workspace_id": "web"}) == {
        "runtime": "capsule",
        "cols": 6,
        "rows": 2,
        "lines": ["❯ hi", "日"],
        "cursor": {"row": 1, "col": 2},
    }
    said = await request_like_script(one.path, "pty.screen", {"workspace_id": "other"})
    assert said == {"error": "unknown workspace: other", "code": "unknown_workspace"}


# -- about the daemon, and the frontends ------------------------------------------------------------------------------


async def test_version_names_the_daemon_and_who_is_connected(one: InProcessDaemon) -> None:
    """`version.query` describes the daemon and its clients."""
    async with ControlClient(one.path) as front:
        await front.send_hello(role="fe", name="fe@desk", instance="i1", client_id="fe-1")
        one_session = {"handle": "h", "state": "working", "summary": "s", "status_at": ""}
        assert await front.ask("fe.sessions", {"sessions": [{**one_session, "more": 1}]}) == {"ok": True}
        assert await front.ask("fe.presence", {}) == {"ok": True}
        said = await request_like_script(one.path, "version.query", {})
    assert {**said["daemon"], "uptime_s": 0} == {
        "app_version": "9.9",
        "protocol": 3,
        "lane_build": "9.9",
        "lane_proto": 1,
        "host": "atlas",
        "hosts_toml_hash": "",
        "uptime_s": 0,
        "comm_home": one.home.path,
        "program": "sot-tui",
        "row_arguments": True,
    }
    assert said["clients"][0] == {
        "client_id": "fe-1",
        "app_version": "comm",
        "protocol": 3,
        "host": "atlas",
        "role": "fe",
        "instance": "i1",
        "name": "fe@desk",
        "active": True,
        "sessions": [one_session],
    }
    assert said["disconnected"] == []


@pytest.mark.parametrize("sessions", [None, {}, [1], [{"handle": 1}], [{}] * 1001])
async def test_invalid_sessions_give_a_handler_error(one: InProcessDaemon, sessions: object) -> None:
    assert (await request_like_script(one.path, "fe.sessions", {"sessions": sessions}))["code"] == "handler_error"


async def test_accounts_lists_the_default_first_and_who_is_logged_in(one: InProcessDaemon) -> None:
    """`accounts.list` starts with the default account and skips folders with invalid names."""
    home = Path(os.environ["HOME"])
    for folder, logged_in in ((".claude", False), (".claude-auth/work", True), (".claude-auth/b c", True)):
        (home / folder).mkdir(parents=True)
        if logged_in:
            (home / folder / ".credentials.json").write_text("{}")
    assert await request_like_script(one.path, "accounts.list", {}) == {
        "accounts": [
            {"name": "default", "kinds": ["claude"], "logged_in": {"claude": False}},
            {"name": "work", "kinds": ["claude"], "logged_in": {"claude": True}},
        ]
    }


async def test_command_for_the_frontends_is_published_and_counted(one: InProcessDaemon) -> None:
    """`fe.command.send` publishes an `fe.command` event and counts the frontends it was meant for."""
    asked = {"cmd": "open-url", "args": {"url": "x"}}
    assert await request_like_script(one.path, "fe.command.send", asked) == {"ok": True, "delivered_to": 0}
    async with ControlClient(one.path) as front, ControlClient(one.path) as other:
        await front.send_hello(role="fe", name="fe@desk")
        await other.send_hello(role="fe", name="fe@lap")
        assert await request_like_script(one.path, "fe.command.send", asked) == {"ok": True, "delivered_to": 2}
        assert await front.event("fe.command") == {"v": 1, **asked}
        said = await request_like_script(one.path, "fe.command.send", {**asked, "target": "fe@lap"})
        assert said == {"ok": True, "resolved_target": "fe@lap", "delivered_to": 1}
        assert await front.event("fe.command") == {"v": 1, **asked, "target": "fe@lap"}
        said = await request_like_script(one.path, "fe.command.send", {**asked, "target": "fe@gone"})
        assert said == {"ok": True, "delivered_to": 0}


async def test_all_are_told_when_the_machine_list_changes(one: InProcessDaemon) -> None:
    """`topology.changed` carries the same hash of `hosts.toml` as `version.query`."""
    async with ControlClient(one.path) as caller:
        await caller.send_hello()
        boxes(TWO_BOXES)
        said = await caller.event("topology.changed")
        assert (await caller.ask("version.query", {}))["daemon"]["hosts_toml_hash"] == said["hash"] != ""


# -- another account --------------------------------------------------------------------------------------------------


@pytest.mark.root
async def test_another_account_cannot_connect_read_or_write(
    one: InProcessDaemon,
) -> None:
    """The daemon closes a connection from another account without reading from it (docs/reference/socket.md)."""
    for folder in (Path(one.path).parent, Path(one.path).parent.parent, Path(os.environ["XDG_RUNTIME_DIR"])):
        # Opened for the other account, so that the kernel's word on the peer is what turns it away.
        assert folder.stat().st_mode & 0o077 == 0
    tried = await asyncio.to_thread(_as_another_account, one.path)
    assert tried == "PermissionError"
    for opened in (one.path, *map(str, Path(one.path).parents[:4])):
        os.chmod(opened, 0o777)
    assert await asyncio.to_thread(_as_another_account, one.path) == "b''"
    assert ("a process of another account was turned away from the control socket", False) in one.log


def _as_another_account(path: str) -> str:
    """Connect as nobody in a process of its own; return what came of it."""
    import subprocess
    import sys

    program = (
        "import os, socket, sys\n"
        "os.setgid(65534); os.setuid(65534)\n"
        "one = socket.socket(socket.AF_UNIX); one.settimeout(60)\n"
        "try:\n"
        "    one.connect(sys.argv[1]); one.sendall(sys.argv[2].encode()); print(one.recv(100))\n"
        "except (ConnectionResetError, BrokenPipeError): print(b'')\n"
        "except OSError as error: print(type(error).__name__)\n"
    )
    words = [sys.executable, "-I", "-c", program, path, (hello() + request("ping", {})).decode()]
    ran = subprocess.run(words, capture_output=True, text=True, check=False, timeout=60)
    assert not ran.stderr
    return ran.stdout.strip()
