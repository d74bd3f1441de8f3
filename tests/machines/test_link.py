"""A dashboard's link to another machine: who may act there, commands run once, and replies are untrusted."""

import asyncio
import json
import os
from types import SimpleNamespace

import pytest
from msgspec.structs import asdict

from sot_tui.base import about, json_values
from sot_tui.client import rpc
from sot_tui.client.machines import untrusted
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import CommandOutcome, KeyPress, SendPrompt, SendPromptResult, SetAwayMode
from sot_tui.engine.machines import client as machine_client, decoding, ssh_connection
from sot_tui.engine.machines.remote_terminal import RemoteTerminal
from sot_tui.engine.machines.ssh_connection import SshDaemonConnection
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.engine.window.window_client import CollectedReply, RequestNotSent
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.identity import ancestry, user_check
from sot_tui.wake.intake import TAKEN_IN
from sot_tui.wake.terminal import TerminalEmulator

pytestmark = [pytest.mark.guard, pytest.mark.shorten(machine_client, RECONNECT_PAUSES=(0,), FATE_WAIT_SECS=600)]

ATLAS = RemoteMachine("atlas", "atlas")
HOSTILE = "a\u202eb"
GOOD = {"json": json.dumps({"good": True})}
PROMPT = SendPrompt("row:api", "go on")


class FarDaemon:
    """Replies to each op from `replies`. None breaks the link, and the daemon then has `next_session`."""

    def __init__(self):
        self.replies = {"tui.do": GOOD}
        self.requests = []
        self.links = []
        self.session = self.next_session = "first"
        self.accepting = asyncio.Lock()

    def list_requests(self, op):
        return [payload for name, payload in self.requests if name == op]

    def receive(self, link, frame):
        self.requests.append((frame.op, frame.payload))
        hello = {"app_version": about.RELEASE, "session_id": self.session}
        reply = hello if frame.op == "hello" else self.replies.get(frame.op, {"ok": True})
        if reply is None:
            self.session = self.next_session
            asyncio.get_running_loop().call_soon(link.abort, "cut off")
        elif frame.kind == "req":
            link.feed(rpc.encode_frame(frame.number, "res", frame.op, reply))
        if frame.op == "tui.follow":
            link.feed(rpc.encode_frame(0, "evt", "tui.delta", {"json": "{}", "now": 1.0}))


class Link(SshDaemonConnection):
    """A connection whose ssh process is replaced by a `FarDaemon`."""

    def __init__(self, daemon, listeners=None):
        process = SimpleNamespace(kill=int, poll=int, returncode=0, stdin=None, stdout=None, stderr=None)
        super().__init__(get_current_comm_home(), ATLAS, process, listeners, asyncio.to_thread)
        self.feed = self._reader.feed_data
        self.backlog = 0
        self._input = SimpleNamespace(
            write=lambda data: daemon.receive(self, rpc.decode_frame(data)),
            get_write_buffer_size=lambda: self.backlog,
            is_closing=self.lost.is_set,
        )
        self._tasks = [asyncio.create_task(self._read_until_lost())]
        daemon.links.append(self)


@pytest.fixture
def far(monkeypatch):
    daemon = FarDaemon()

    async def open_link(_home, _environ, _machine, listeners, _in_thread):
        async with daemon.accepting:
            return Link(daemon, listeners)

    monkeypatch.setattr(SshDaemonConnection, "open", open_link)
    monkeypatch.setattr(ancestry, "explain_why_process_is_not_user", lambda *_: "")
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "")
    return daemon


@pytest.fixture
async def link(far):
    link = Link(far)
    yield link
    await link.close()


def connect(**options):
    return machine_client.RemoteEngineClient(get_current_comm_home(), os.environ, ATLAS, **options)


@pytest.mark.parametrize("options", [{"readonly": True}, {"why_not_user": lambda *_: "it runs below an agent"}])
async def test_read_only_or_agent_run_dashboard_changes_and_types_nothing_remotely(far, options):
    async with connect(**options) as client:
        assert not (await client.run_command(SetAwayMode(True))).succeeded
        viewer = await client.open_viewer("api")
        refusals = [await viewer.send_keys([KeyPress("y")]), await viewer.paste("y")]
        await viewer.close()
        assert all(refusals)
        assert (client.fleet.role is EngineRole.READ_ONLY) == ("readonly" in options)
    assert not far.list_requests("tui.do") + far.list_requests("tui.window")


async def test_prompt_is_not_sent_if_only_the_strict_check_finds_an_agent(far, monkeypatch):
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "it runs below Aider")
    async with connect() as client:
        assert "Aider" in (await client.run_command(PROMPT)).message
    assert not far.list_requests("tui.do")


@pytest.mark.parametrize(
    ("fate", "session", "words"),
    [
        ("not_run", "first", "before this reached"),
        ("not_run", "second", "check whether"),
        ("unknown", "first", "check"),
    ],
)
async def test_only_the_same_daemon_can_say_that_a_command_with_a_lost_reply_did_not_run(far, fate, session, words):
    far.replies = {"tui.do": None, "tui.fate": {"fate": fate}}
    far.next_session = session
    async with connect() as client:
        assert words in (await client.run_command(SetAwayMode(True))).message
    (command,) = far.list_requests("tui.do")
    (question,) = far.list_requests("tui.fate")
    assert command["once"] == question["once"]


async def test_text_of_a_refusal_or_a_late_result_is_sanitized(far, monkeypatch):
    monkeypatch.setattr(machine_client, "FATE_WAIT_SECS", 0)
    late = json.dumps(json_values.encode_value(SendPromptResult(succeeded=True, message=HOSTILE)))
    far.replies = {"tui.do": {"error": HOSTILE}, "tui.fate": {"fate": "ran", "json": late}}
    async with connect() as client:
        assert await client.run_command(SetAwayMode(True)) == CommandOutcome.failure("atlas: a\ufffdb")
        far.replies["tui.do"] = None
        notices = asyncio.Queue()
        client.subscribe_to_late_command_results(notices.put_nowait)
        async with far.accepting:
            assert not (await client.run_command(PROMPT)).succeeded
        assert (await notices.get()).text.endswith("had arrived: a\ufffdb")


async def test_broken_link_closes_the_terminal_and_the_machine_is_not_shown_as_live(far):
    async with connect() as client:
        viewer = await client.open_viewer("api")
        stances = []
        changed = asyncio.Event()
        client.subscribe_to_changes(lambda: (stances.append(client.fleet.role), changed.set()))
        far.links[0].abort(HOSTILE)
        await changed.wait()
        was_closed = viewer.closed.is_set()
        await viewer.close()
    assert (was_closed, stances[0]) == (True, EngineRole.VIEWER)
    assert far.links[0].error.message == "a\ufffdb"


async def test_link_is_dropped_if_the_login_prints_endlessly(link):
    link.feed(b"x" * untrusted.BANNER_BYTES + b"\n")
    with pytest.raises(MachineUnreachable, match="not a frame"):
        await link.request("ping", {})


async def test_link_queues_nothing_more_if_the_other_side_does_not_read(link):
    link.backlog = untrusted.REPLY_CHARS + 1
    with pytest.raises(RequestNotSent):
        link.send_event("ping", {})


async def test_reply_with_too_many_parts_drops_the_link(link):
    link._max_reply_chars = 1
    with pytest.raises(MachineUnreachable, match="too long"):
        await link.request_and_collect_reply("tui.do", {})


def encode_screen():
    terminal = TerminalEmulator(8, 2)
    terminal.feed(b"\x1b]8;;file:///etc/passwd\x07a\x1b]8;;https://example.org\x07b\x1b]8;;\x07", 0)
    return last_screen.serialize_screen(terminal.snapshot(0))


def list_links(screen):
    return [url for url in ("file:", "https:") if url in last_screen.serialize_screen(screen)]


def test_last_screen_keeps_web_links_but_not_links_to_remote_files():
    stopped = decoding.decode_stopped_terminal(CollectedReply(rpc.DaemonResponse({"reason": HOSTILE}), encode_screen()))
    assert (stopped.message, list_links(stopped.screen)) == ("a\ufffdb", ["https:"])


async def feed_terminal(terminal, messages):
    terminal.handle_daemon_event({"data": "".join(json.dumps(message) + "\n" for message in messages), "closed": True})
    await terminal.closed.wait()
    await terminal.close()


def push_screen():
    fields = json.loads(encode_screen())
    snapshot = TerminalSnapshot(None, "\x1b[2J", lag=0, synchronizing=False)
    state = json.loads(capsule_protocol.encode_line(asdict(snapshot) | {"intake": asdict(TAKEN_IN)}))
    return {**fields, **fields.pop("parts")[0], "id": 0, **state}


async def test_escapes_and_file_links_are_removed_from_a_live_screen(link):
    terminal = RemoteTerminal(link, 1, None)
    terminal.handle_daemon_event({"data": json.dumps(push_screen()) + "\n"})
    snapshot = await terminal.fetch_screen_snapshot()
    await terminal.close()
    assert list_links(snapshot.screen) == ["https:"]
    assert "\x1b" not in snapshot.phase
    with pytest.raises(CapsuleUnreachable):
        await terminal.fetch_screen_snapshot()


@pytest.mark.parametrize(
    ("message", "count", "reason"),
    [
        (push_screen, 17, "more than was asked"),
        (lambda: {"id": 0, "more": True}, 201, "more than was asked"),
        (lambda: {"id": 1, "more": True}, 202, "too long"),
    ],
)
async def test_flooded_terminal_is_closed(link, message, count, reason):
    terminal = RemoteTerminal(link, 1, None)
    asking = asyncio.create_task(terminal.fetch_terminal_status())
    await asyncio.sleep(0)
    await feed_terminal(terminal, [message()] * count)
    await asyncio.gather(asking, return_exceptions=True)
    assert reason in terminal.close_reason


async def test_link_that_stays_silent_counts_as_lost(link, monkeypatch):
    rounds = iter(range(100))

    async def time_out(event, _seconds):
        return event.is_set() or next(rounds, None) is None

    monkeypatch.setattr(ssh_connection, "wait_for_event", time_out)
    await link._ping_and_abort_on_timeout()
    assert "no answer" in link.error.message
