"""A box's link to its hub: the real duty and a real process in the place of ssh; the hub is the test.

RT2-06: an offer is filed only for a handle registered to this box. Any other gets `not_here` and goes no further.
"""

import asyncio
import gc
import json
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Self

import pytest

from sot_tui.client.links import LinkStatus
from sot_tui.comm import inbox_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
from sot_tui.engine.mail import hub_link
from sot_tui.engine.mail.hub_link import HubLink
from tests.protocol.contract.test_daemon_sentences import boxes, home_at, live
from tests.support.control_client import request_like_script
from tests.support.fake_system import STALE_MOUNT, MountedDisk
from tests.support.in_process_daemon import daemon
from tests.support.mailbox import MachineWithId
from tests.support.polling import eventually
from tests.support.programs import build_shebang

DEADLINE_S = 60.0
HUB = """\
hub = "hub"
[host.hub]
daemon = true
[host.atlas]
daemon = true
frontend = true
"""
SSH = f"""{build_shebang("-I")}
import os, select, socket, subprocess, sys
with open(os.environ["SAID"], "a") as file:
    file.write(" ".join(sys.argv[1:]) + "\\n")
child = subprocess.Popen(["sleep", "600"], stdout=2)
with open(os.environ["SAID"] + ".pids", "a") as file:
    file.write(f"{{os.getpid()}} {{child.pid}}\\n")
far = socket.socket(socket.AF_UNIX)
far.connect(os.environ["PEER"])
while True:
    for one in select.select([0, far], [], [])[0]:
        data = os.read(0, 65536) if one == 0 else far.recv(65536)
        if not data:
            child.kill()
            sys.exit(0)
        far.sendall(data) if one == 0 else os.write(1, data)
"""
"""What stands in the place of ssh: it carries bytes to the test's own socket, and has a child."""
WELCOME = {"session_id": "6f0c", "revision": 12, "host": "hub", "protocol": 3}
NOT_HERE = {"error": "no box knows that handle: far", "code": "not_here"}
MAIL = {"from": "web-hub", "to": "h", "text": "build is green", "broadcast": False, "forwarded": True}


class Hub:
    """The hub, as the link sees it: one connection after the other, and what the test says on each."""

    def __init__(self) -> None:
        self.connections: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = asyncio.Queue()
        self.welcome: object = WELCOME
        self.greeting = b""
        self.writers: list[asyncio.StreamWriter] = []

    async def __aenter__(self) -> Self:
        self.path = f"{os.environ['XDG_RUNTIME_DIR']}/hub.sock"
        self.server = await asyncio.start_unix_server(self._came, self.path, limit=4 << 20)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.server.close()
        for writer in self.writers:
            writer.transport.abort()
        await asyncio.sleep(0)

    async def _came(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        await self.connections.put((reader, writer))

    async def meet(self) -> dict[str, Any]:
        """Take the next connection, answer its hello, and return it."""
        async with asyncio.timeout(DEADLINE_S):
            self.reader, self.writer = await self.connections.get()
        hello = await self.frame()
        self.writer.write(self.greeting)
        if self.welcome is not None:
            self.say("res", "hello", self.welcome, 1)
        return hello

    def say(self, kind: str, op: str, payload: object, number: int) -> None:
        body = json.dumps(payload, ensure_ascii=False, separators=(",", ":"))
        self.writer.write(f'{{"v":1,"id":{number},"kind":"{kind}","op":"{op}","payload":{body}}}\n'.encode())

    async def frame(self) -> dict[str, Any]:
        async with asyncio.timeout(DEADLINE_S):
            found: dict[str, Any] = json.loads(await self.reader.readline())
        return found

    async def answer(self) -> dict[str, Any]:
        """Return the next answer; the pings between are answered."""
        while (found := await self.frame())["kind"] == "req":
            self.say("res", found["op"], {"ok": True}, found["id"])
        return found

    async def offer(self, **more: object) -> Any:
        self.say("req", "comm.file", {**MAIL, **more}, 41)
        found = await self.answer()
        assert (found["id"], found["op"]) == (41, "comm.file")
        return found["payload"]


class Kept:
    """A link that is kept, and what it has told."""

    def __init__(self, home: CommHome, host: str = "atlas") -> None:
        self.log: list[tuple[str, bool]] = []
        self.faults: list[str] = []
        self.well = 0
        self.link = HubLink(
            home, dict(os.environ), host, lambda words, good: self.log.append((words, good)), self.faults.append
        )

    def count(self) -> None:
        self.well += 1


@asynccontextmanager
async def kept(home: CommHome, host: str = "atlas") -> AsyncIterator[Kept]:
    found = Kept(home, host)
    task = asyncio.create_task(found.link.maintain_link(found.count))
    try:
        yield found
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        found.link.close()


def put_in_the_place_of_ssh(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Have what a link starts be the script above, and a lost link be tried again soon."""
    folder.mkdir()
    (folder / "ssh").write_text(SSH)
    (folder / "ssh").chmod(0o700)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    monkeypatch.setenv("SAID", str(folder / "said"))
    monkeypatch.setattr("sot_tui.client.links.FIRST_PAUSE_SECS", 0.01)


@pytest.fixture
async def hub(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Hub]:
    boxes(HUB)
    put_in_the_place_of_ssh(comm_home.parent / "bin", monkeypatch)
    async with Hub() as found:
        monkeypatch.setenv("PEER", found.path)
        yield found


def ssh_is(hub: Hub, script: str) -> None:
    del hub
    Path(os.environ["SAID"]).with_name("ssh").write_text(f"#!/bin/sh\n{script}\n")


def is_gone(pid: int) -> bool:
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii") as file:
            return file.read().rpartition(")")[2].split()[0] == "Z"
    except FileNotFoundError, ProcessLookupError:  # gone before it was opened, or while it was read
        return True


# -- the connection ---------------------------------------------------------------------------------------------------


async def test_frontend_identifies_itself_over_one_ssh_connection_of_its_own(comm_home: Path, hub: Hub) -> None:
    """The link reaches the hub over ssh and says hello with the role `link` (docs/reference/socket.md)."""
    async with kept(home_at(comm_home)) as one:
        said = (await hub.meet())["payload"]
        assert said["client_id"] == f"sotd-hub-link-{os.getpid()}"
        assert (said["name"], said["role"], said["host"], said["protocol"]) == ("sotd-atlas", "link", "atlas", 3)
        assert said["os_user"] == f"uid:{os.geteuid()}"
        await eventually(lambda: one.link.status().up)
        words = Path(os.environ["SAID"]).read_text().splitlines()
        assert len(words) == 1
        assert "-o BatchMode=yes" in words[0]
        assert "-o ControlMaster=no -o ControlPath=none -- hub sh -c " in words[0]
        assert words[0].endswith(" sh sotd stdio-bridge")
        assert one.link.status() == LinkStatus("hub", up=True)
        assert one.log == [("the link to hub stands", True)]
        assert (one.well, one.faults) == (1, [])


@pytest.mark.parametrize(
    ("text", "host"),
    [("", "atlas"), (HUB, "hub"), (HUB, "moon"), (HUB.replace("frontend = true", ""), "atlas"), ("hub =", "atlas")],
    ids=["no list", "the hub", "not listed", "no frontend", "unreadable"],
)
async def test_no_ssh_is_started_on_a_machine_that_holds_no_link(
    comm_home: Path, hub: Hub, text: str, host: str
) -> None:
    """Only a listed box that is not the hub and relays over ssh opens a link. This is decided at startup."""
    file = Path(os.environ["XDG_CONFIG_HOME"], "sot", "hosts.toml")
    file.unlink()
    if text:
        boxes(text)
    async with kept(home_at(comm_home), host) as one:
        await eventually(lambda: one.link._decided)
        boxes(HUB)
        await asyncio.sleep(0.1)
        assert one.link.status() == LinkStatus()
    assert hub.connections.empty()
    assert not Path(os.environ["SAID"]).exists()


async def test_restarted_link_service_keeps_the_decision_made_at_the_start(comm_home: Path, hub: Hub) -> None:
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        boxes("hub =")
        again = asyncio.create_task(one.link.maintain_link(one.count))
        try:
            await hub.meet()
        finally:
            again.cancel()
            await asyncio.gather(again, return_exceptions=True)


async def test_link_skips_a_login_greeting_before_the_hub(comm_home: Path, hub: Hub) -> None:
    hub.greeting = b"Welcome to hub!\n\n\xff\xfe{\n"
    async with kept(home_at(comm_home, h=live())) as one:
        await hub.meet()
        hub.say("evt", "workspace.changed", {}, 0)
        assert await hub.offer() == {"ok": True}
        assert one.link.status().up


async def test_link_gives_the_hubs_reason_for_a_refused_hello(comm_home: Path, hub: Hub) -> None:
    """An error in reply to the hello is treated as a failure to connect."""
    hub.welcome = {"error": "this host has said hello as two OS accounts", "code": "os_user_conflict"}
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        words = "hello refused: this host has said hello as two OS accounts"
        await eventually(lambda: one.faults)
        assert one.faults[0] == f"the link to hub failed: {words}"
        assert one.link.status().replace(since_s=0, next_try_s=0) == LinkStatus("hub", why=words)
        assert not one.well
        hub.welcome = WELCOME
        await hub.meet()
        await eventually(lambda: one.link.status().up)
        assert one.link.status().why == ""


async def test_link_gives_the_escaped_last_output_of_a_failed_ssh_as_the_reason(comm_home: Path, hub: Hub) -> None:
    ssh_is(hub, "echo a warning >&2; printf 'me@hub: Permission \\033[31mdenied (publickey).\\r\\n\\n' >&2; exit 255")
    async with kept(home_at(comm_home)) as one:
        await eventually(lambda: len(one.faults) > 1)
        assert set(one.faults) == {"the link to hub failed: me@hub: Permission ␛[31mdenied (publickey)."}
        ssh_is(hub, "printf '%0300000d' 0 >&2; exit 255")
        await eventually(lambda: one.faults[-1].endswith("0…"))
        assert len(one.link.status().why) == 300
        ssh_is(hub, "exit 0")
        await eventually(lambda: one.faults[-1].endswith(": it ended without a word"))


async def test_link_reports_a_missing_ssh(comm_home: Path, hub: Hub, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(comm_home.parent / "home"))
    async with kept(home_at(comm_home)) as one:
        await eventually(lambda: one.faults)
        assert one.faults[0] == "the link to hub failed: ssh could not be started: No such file or directory"
    assert hub.connections.empty()


def passes(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    """Put the loop's clock forward, so that a time is over when the test says so and not before."""
    loop = asyncio.get_running_loop()
    before = loop.time
    monkeypatch.setattr(loop, "time", lambda: before() + seconds)


async def test_link_to_a_silent_hub_is_dropped_and_retried(
    comm_home: Path, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hub_link, "GREETING_SECS", 600)
    hub.welcome = None
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        passes(monkeypatch, 600)
        await eventually(lambda: one.faults)
        assert one.faults[0] == "the link to hub failed: the hub did not answer within 600 s"
        await hub.meet()


@pytest.mark.slow
async def test_link_ends_and_is_retried_if_a_line_from_the_hub_is_not_a_frame(comm_home: Path, hub: Hub) -> None:
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        await eventually(lambda: one.link.status().up)
        hub.writer.write(b"what?\n")
        await eventually(lambda: one.faults)
        assert one.faults == ["the link to hub failed: a line is no envelope"]
        await hub.meet()
        await eventually(lambda: one.link.status().up)


@pytest.mark.parametrize(
    "garbage",
    [
        b"\x00\xff\n",
        b'{"v":1,"id":-1,"kind":"req","op":"ping","payload":{}}\n',
        b'{"v":1,"id":1e999,"kind":"req","op":"comm.file","payload":{}}\n',
        b'{"v":1,"id":4,"kind":"req","op":"comm.file","payload":' + b"[" * 5000 + b"\n",
        b'{"v":1,"id":4,"kind":"evt","op":"x","payload":{"blob":{"len":5}}}\nab',
        b"x" * ((1 << 20) + 1) + b"\n",
        b'{"v":1,"id":4,"kind":"req","op":"comm.fi',
    ],
    ids=["bytes", "a negative number", "no number", "depth", "half a blob", "length", "half a line"],
)
async def test_link_is_retried_and_files_nothing_if_the_hub_sends_garbage_and_ends(
    comm_home: Path, hub: Hub, garbage: bytes
) -> None:
    home = home_at(comm_home, h=live())
    async with kept(home) as one:
        await hub.meet()
        await eventually(lambda: one.link.status().up)
        hub.writer.write(garbage)
        hub.writer.write_eof()
        await eventually(lambda: one.faults)
        await hub.meet()
        assert not Path(home.inbox_path("h")).exists()
        assert await hub.offer() == {"ok": True}


@pytest.mark.parametrize(
    "frame",
    [
        ("res", "hello", {"error": "no"}, 1),
        ("res", "comm.file", {"ok": True}, 41),
        ("res", "ping", None, 2),
        ("evt", "agent.message", {"from": "a", "to": "", "text": "x"}, 0),
        ("req", "hello", {"client_id": "hub"}, 3),
        ("req", "tui.do", {"command": "send"}, 3),
        ("req", "comm.file", {"from": 1, "to": [], "text": None}, 3),
    ],
    ids=lambda frame: f"{frame[0]} {frame[1]}",
)
@pytest.mark.slow
async def test_link_stays_up_if_the_hub_sends_an_irrelevant_frame(
    comm_home: Path, hub: Hub, frame: tuple[str, str, object, int]
) -> None:
    home = home_at(comm_home, h=live())
    async with kept(home) as one:
        await hub.meet()
        hub.say(*frame)
        if frame[0] == "req":
            found = await hub.answer()
            assert (found["id"], found["op"]) == (3, frame[1])
            assert found["payload"]["error"]
        assert await hub.offer() == {"ok": True}
        assert not one.faults


async def test_link_is_retried_if_the_hub_answers_no_ping(
    comm_home: Path, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hub_link, "PING_SECS", 600)
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        for _ in range(3):
            asked = await hub.frame()
            assert (asked["kind"], asked["op"]) == ("req", "ping")
            hub.say("res", "ping", {"ok": True}, asked["id"])
            await hub.offer()  # with its answer, what was said before has been heard
            passes(monkeypatch, 600)
        assert not one.faults
        hub.say("res", "ping", {"ok": True}, (await hub.frame())["id"] + 1)  # of a ping that was not sent
        await hub.offer()
        passes(monkeypatch, 600)
        await eventually(lambda: one.faults)
        assert one.faults == ["the link to hub failed: the hub answered no ping within 600 s"]
        async with asyncio.timeout(DEADLINE_S):
            assert await hub.reader.read() == b"", "it went on after a ping that was not answered"
        await hub.meet()


async def test_nothing_that_ssh_started_is_left_after_the_service_ends(comm_home: Path, hub: Hub) -> None:
    async with kept(home_at(comm_home)) as one:
        await hub.meet()
        await eventually(lambda: one.link.status().up)
        pids = [int(word) for word in Path(f"{os.environ['SAID']}.pids").read_text().split()]
        assert len(pids) == 2
        assert not any(is_gone(pid) for pid in pids)
    await eventually(lambda: all(is_gone(pid) for pid in pids))


async def test_ssh_that_will_not_end_is_killed(comm_home: Path, hub: Hub) -> None:
    ssh_is(hub, "trap '' TERM; echo $$ >\"$SAID\"; while :; do sleep 1; done")
    said = Path(os.environ["SAID"])
    async with kept(home_at(comm_home)):
        await eventually(lambda: said.exists() and said.read_text().strip())
    await eventually(lambda: is_gone(int(said.read_text())))


@pytest.mark.slow
async def test_link_closes_its_pipes_even_with_unread_data(comm_home: Path, hub: Hub) -> None:
    """A pipe that outlived the loop ended the daemon with a traceback; until then each try left three behind."""
    ssh_is(hub, "while :; do printf '%0100000d' 0; printf '%01000d' 0 >&2; done")
    gc.collect()
    gc.disable()
    try:
        before = pipes()
        async with kept(home_at(comm_home)) as one:
            await eventually(lambda: len(one.faults) >= 3)
        await eventually(lambda: pipes() <= before)
    finally:
        gc.enable()


async def test_nothing_is_left_if_the_service_ends_while_ssh_is_being_started(comm_home, hub, monkeypatch):
    ssh_is(hub, 'sleep 600 & echo $! >"$SAID"; wait')  # like a ProxyCommand, the child holds the pipes too
    said = Path(os.environ["SAID"])
    loop = asyncio.get_running_loop()
    connect_pipe = loop.connect_read_pipe
    cancelled = asyncio.Event()

    async def connect_pipe_late(*args):
        await cancelled.wait()
        return await connect_pipe(*args)

    monkeypatch.setattr(loop, "connect_read_pipe", connect_pipe_late)
    before = pipes()
    async with kept(home_at(comm_home)):
        await eventually(lambda: said.exists() and said.read_text().strip())
        loop.call_soon(cancelled.set)
    await eventually(lambda: is_gone(int(said.read_text())) and pipes() <= before)


async def test_nothing_is_left_if_the_service_ends_while_waiting_for_a_lost_ssh(
    comm_home: Path, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever ends the duty cancels that patience, too: the ssh went on without anybody who knew of it."""
    monkeypatch.setattr(hub_link, "EXIT_WAIT_SECS", 20.0)
    ssh_is(
        hub,
        'trap \'\' TERM; echo $$ >"$SAID"; exec 3<&0; (cat <&3 >/dev/null; echo eof >>"$SAID") & '
        "printf '%01200000d' 0; while :; do sleep 1; done",
    )
    said = Path(os.environ["SAID"])
    async with kept(home_at(comm_home)):
        await eventually(lambda: said.exists() and "eof" in said.read_text())
        assert not is_gone(int(said.read_text().split()[0]))
    with pytest.raises(ProcessLookupError):  # at once, and no zombie either
        os.kill(int(said.read_text().split()[0]), 0)


def pipes() -> set[str]:
    """Return the pipes that this process has open."""
    found = set()
    for name in os.listdir("/proc/self/fd"):
        with suppress(FileNotFoundError):
            found.add(os.readlink(f"/proc/self/fd/{name}"))
    return {name for name in found if name.startswith(("pipe:", "socket:"))}


# -- offers -----------------------------------------------------------------------------------------------------------


async def test_offer_for_a_handle_of_this_machine_is_filed_once(comm_home: Path, hub: Hub) -> None:
    home = home_at(comm_home, h=live(host="Atlas"))
    async with kept(home):
        await hub.meet()
        assert await hub.offer(text="grün\n😀") == {"ok": True}
    lines = Path(home.inbox_path("h")).read_bytes().splitlines()
    assert [json.loads(line)["msg"] for line in lines] == ["grün\n😀"]
    assert json.loads(lines[0])["from"] == "web-hub"


@pytest.mark.parametrize("entry", [live(host="moon"), live(host=""), None], ids=["another box's", "no box's", "none"])
@pytest.mark.slow
async def test_offer_gets_not_here_if_the_handle_is_not_listed_under_this_machine(
    comm_home: Path, hub: Hub, entry: dict[str, object] | None
) -> None:
    agents: Any = {"far": entry} if entry else {}
    home = home_at(comm_home, **agents)
    async with kept(home):
        await hub.meet()
        assert await hub.offer(to="far") == NOT_HERE
        Path(home.registry_path).unlink()
        assert await hub.offer(to="far") == NOT_HERE
    assert not Path(home.inbox_path("far")).exists()


async def test_offer_for_another_machine_of_the_folder_is_filed_only_as_a_guests_forward(
    comm_home: Path, hub: Hub
) -> None:
    """An offer has a mark of its own: a guest's forward is for any handle of the folder."""
    home = home_at(comm_home, far=live(host="moon"))
    async with kept(home):
        await hub.meet()
        assert await hub.offer(to="far") == NOT_HERE
    async with daemon(home) as served:
        assert await request_like_script(served.path, "comm.file", {**MAIL, "to": "far"}) == {"ok": True}


async def test_offer_refused_by_the_folder_uses_the_wording_of_route_1(comm_home: Path, hub: Hub) -> None:
    home = home_at(comm_home, h=live(), stale=live(last_seen="2026-01-01T00:00:00Z"))
    async with kept(home):
        await hub.meet()
        assert await hub.offer(to="stale") == {
            "error": "no live session holds @stale",
            "code": "no_live_session",
        }
        assert (await hub.offer(to="../h"))["code"] == "bad_handle"
        Path(home.registry_path).write_text("{")
        words = "the registry could not be read, so @far is unverified; nothing was filed"
        assert await hub.offer(to="far") == {"error": words, "code": "file_failed"}


async def test_offer_is_refused_and_never_forwarded_if_this_daemon_may_not_append(comm_home: Path, hub: Hub) -> None:
    """RT2-06: an offer is never passed on to another box."""
    home = home_at(comm_home, disk=MountedDisk(STALE_MOUNT), procs=MachineWithId("m9"), h=live())
    (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm2\n")
    async with kept(home):
        await hub.meet()
        for marked in (True, False):
            assert await hub.offer(forwarded=marked) == {
                "error": "a forwarded frame reached a daemon that is not its folder's hub (atlas)",
                "code": "file_failed",
            }
    assert len(Path(os.environ["SAID"]).read_text().splitlines()) == 1
    assert not Path(home.inbox_path("h")).exists()


@pytest.mark.slow
async def test_offer_for_a_locked_inbox_delays_no_other_answer(
    comm_home: Path, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RT2-07: a locked inbox does not hold up offers for other inboxes."""
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "2")
    home = home_at(comm_home, h=live(), other=live())
    held = inbox_lock.acquire_inbox_lock(home, "h", LockMode.WRITER, "none@m1", 0)
    assert isinstance(held, HeldInboxLock)
    async with kept(home):
        await hub.meet()
        for number in range(20):
            hub.say("req", "comm.file", MAIL, 100 + number)
        hub.say("req", "comm.file", {**MAIL, "to": "other"}, 7)
        first = await hub.answer()
        assert (first["id"], first["payload"]) == (7, {"ok": True})
        answers = [await hub.answer() for _ in range(20)]
        said = {"error": "the inbox lock for @h was held for 2s — nothing was appended", "code": "file_failed"}
        late = said | {"error": "this daemon was busy for 1s — nothing was appended"}  # read after the wait had begun
        assert answers[0]["payload"] == said
        assert all(one["payload"] in (said, late) for one in answers)
        assert sorted(one["id"] for one in answers) == list(range(100, 120))
    inbox_lock.release_inbox_lock(home, held)
    assert not Path(home.inbox_path("h")).exists()


async def test_unsupported_request_is_refused_and_the_link_stays_up(comm_home: Path, hub: Hub) -> None:
    async with kept(home_at(comm_home, h=live())) as one:
        await hub.meet()
        for op, payload, said in (
            ("ping", {}, {"ok": True}),
            ("workspace.list", {}, {"error": "unknown op: workspace.list"}),
            ("comm.file", [], {"error": "comm.file payload: it is no object", "code": "handler_error"}),
            ("comm.file", {}, {"error": "comm.file payload: missing field `from`", "code": "handler_error"}),
        ):
            hub.say("req", op, payload, 5)
            found = await hub.answer()
            assert (found["id"], found["op"], found["payload"]) == (5, op, said)
        assert one.link.status().up


async def test_offer_in_progress_is_answered_before_the_service_ends(comm_home: Path, hub: Hub) -> None:
    home = home_at(comm_home, h=live())
    held = inbox_lock.acquire_inbox_lock(home, "h", LockMode.WRITER, "none@m1", 0)
    assert isinstance(held, HeldInboxLock)
    async with kept(home) as one:
        await hub.meet()
        hub.say("req", "comm.file", MAIL, 9)
        await eventually(lambda: one.link._filing)
        ending = asyncio.get_running_loop().call_later(0.2, inbox_lock.release_inbox_lock, home, held)
    assert ending.when()
    found = await hub.answer()
    assert (found["id"], found["payload"]) == (9, {"ok": True})
    assert len(Path(home.inbox_path("h")).read_bytes().splitlines()) == 1
