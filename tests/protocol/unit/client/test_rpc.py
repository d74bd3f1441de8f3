"""One question to a daemon: the bytes that leave, and which of the bytes that come are the answer."""

import json
import os
import socket
import stat
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.base.clock import SystemClock
from sot_tui.base.errors import UsageError
from sot_tui.client import rpc
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.client.rpc import NOT_LISTENING, ClientIdentity, DaemonResponse, NoResponse
from sot_tui.engine.control_socket import listener
from tests.protocol.unit.client.stand_ins import home
from tests.support.fake_system import JumpingClock
from tests.support.programs import build_shebang
from tests.support.scripted_daemon import EVENT, MISMATCH, TWO_ACCOUNTS, ScriptedDaemon, line

__all__ = ["home"]

ME = ClientIdentity("atlas", "web-atlas", "cli")
OK = {"ok": True}
WRONG = line("res", "ping", {"ok": False})
SOON_S = 0.15
"""A window that is meant to pass."""


@pytest.fixture
def peer(comm_home: Path) -> Iterator[ScriptedDaemon]:
    with ScriptedDaemon(comm_home.parent / "d.sock", {"ping": OK}) as found:
        yield found


def ask(peer: ScriptedDaemon, op: str = "ping", seconds: float = 60.0) -> DaemonResponse | NoResponse:
    return rpc.send_request(SystemClock(), peer.endpoint, ME, op, {}, seconds)


def test_hello_and_request_are_sent_in_one_burst_and_both_have_id_1(peer: ScriptedDaemon) -> None:
    payload = {"from": "web-desk", "to": "api-atlas", "text": "grün \x7f\n", "broadcast": False}
    peer.answers["comm.file"] = OK
    assert rpc.send_request(SystemClock(), peer.endpoint, ME, "comm.file", payload, 60.0) == DaemonResponse(OK)
    hello = (
        '{"v":1,"id":1,"kind":"req","op":"hello","payload":{"client_id":"sot-comm","last_seen_revision":0,'
        f'"protocol":3,"app_version":"comm","host":"atlas","os_user":"uid:{os.geteuid()}","role":"cli",'
        '"name":"web-atlas"}}\n'
    )
    request = (
        '{"v":1,"id":1,"kind":"req","op":"comm.file","payload":{"from":"web-desk","to":"api-atlas",'
        '"text":"grün \x7f\\n","broadcast":false}}\n'
    )
    assert peer.received_bytes == [(hello + request).encode()]


def test_encode_replaces_invalid_text() -> None:
    encoded = rpc.encode_frame(1, "req", "x", {"t": "a\ud800b\udcff"})
    assert json.loads(encoded)["payload"]["t"].strip("ab\ufffd") == ""


@pytest.mark.parametrize(
    "noise",
    [
        line("evt", "workspace.changed", EVENT, number=0),
        line("evt", "ping", OK | {"ok": False}, number=0),
        line("res", "other", OK),
        line("res", "ping", "no object"),
        b"Welcome to atlas!\n",
        b'{"v":1}\n\xff\n\n[]\n7\n',
        line("res", "ping", {"ok": False}).replace(b'"v":1', b'"v":2'),
        line("evt", "screen", {"blob": {"len": len(WRONG) + 2}}, number=0) + b"x\n" + WRONG,
        line("evt", "x", {"pad": "y" * 200_000}, number=0),
    ],
    ids=[
        "event",
        "event-of-the-op",
        "another-answer",
        "no-payload",
        "greeting",
        "no-frames",
        "version",
        "blob",
        "long",
    ],
)
@pytest.mark.parametrize("where", ["first", "between"])
def test_answer_is_found_among_other_frames(peer: ScriptedDaemon, noise: bytes, where: str) -> None:
    setattr(peer, where, noise)
    assert ask(peer) == DaemonResponse(OK)


def test_answer_that_comes_in_single_bytes_is_read_whole(peer: ScriptedDaemon) -> None:
    peer.answers["ping"] = {"ok": True, "text": "é" * 50_000}
    found = ask(peer)
    assert isinstance(found, DaemonResponse)
    assert len(found.payload["text"]) == 50_000


def test_refusal_has_the_daemons_message_and_code(peer: ScriptedDaemon) -> None:
    peer.answers["ping"] = {"error": "no box knows that handle: x", "code": "not_here"}
    found = ask(peer)
    assert isinstance(found, DaemonResponse)
    assert (found.error_message, found.error_code) == ("no box knows that handle: x", "not_here")


@pytest.mark.parametrize(
    ("said", "shown"), [({"a": 1}, '{"a":1}'), ("", '""'), (False, "false"), (None, ""), ("x", "x")]
)
def test_error_of_another_type_is_still_an_error(said: object, shown: str) -> None:
    assert DaemonResponse({"error": said, "code": 7}).error_message == shown
    assert not DaemonResponse({"error": said, "code": 7}).error_code


@pytest.mark.parametrize("closes", [False, True])
def test_request_stops_at_once_if_the_hello_is_refused(peer: ScriptedDaemon, closes: bool) -> None:
    peer.hello = TWO_ACCOUNTS
    peer.closes_at_hello = closes
    peer.hold = threading.Event()  # an answer that would come is not waited for
    assert ask(peer) == NoResponse("hello refused: this host has said hello as two OS accounts", hello_refused=True)


def test_answer_counts_if_an_older_daemon_refuses_the_hello_but_still_serves(peer: ScriptedDaemon) -> None:
    peer.hello = MISMATCH
    assert ask(peer) == DaemonResponse(OK)


@pytest.mark.parametrize("closes", [False, True])
@pytest.mark.slow
def test_refused_protocol_with_nothing_after_it_is_a_refused_hello(peer: ScriptedDaemon, closes: bool) -> None:
    peer.hello = MISMATCH
    peer.closes_at_hello = closes
    peer.answers["ping"] = None
    assert ask(peer, seconds=60.0 if closes else 4.0) == NoResponse(
        f"hello refused: {MISMATCH['error']}", hello_refused=True
    )


def test_request_times_out_if_nothing_comes(peer: ScriptedDaemon) -> None:
    peer.answers["ping"] = None
    assert ask(peer, seconds=SOON_S) == NoResponse(f"the daemon did not answer at {peer.endpoint}")


def test_half_an_answer_counts_as_no_answer(peer: ScriptedDaemon) -> None:
    peer.reply_byte_limit = 30
    assert ask(peer) == NoResponse(f"the daemon did not answer at {peer.endpoint}")


def test_reading_stops_at_a_line_that_does_not_end_within_the_limit(peer: ScriptedDaemon) -> None:
    peer.between_replies = b"x" * (rpc.FRAME_LIMIT + 1) + b"\n"
    assert ask(peer) == NoResponse(f"the daemon did not answer at {peer.endpoint}")


def test_request_longer_than_a_frame_is_never_sent(peer: ScriptedDaemon) -> None:
    found = rpc.send_request(SystemClock(), peer.endpoint, ME, "comm.file", {"text": "x" * rpc.FRAME_LIMIT}, 60.0)
    length = rpc.FRAME_LIMIT + len('{"v":1,"id":1,"kind":"req","op":"comm.file","payload":{"text":""}}')
    assert found == NoResponse(f"frame envelope is {length} bytes; cap is 1048576", unsent=True)
    assert not peer.received_bytes


def test_request_as_long_as_a_frame_is_answered(peer: ScriptedDaemon) -> None:
    room = rpc.FRAME_LIMIT - len(rpc.encode_frame(1, "req", "ping", {"text": ""})) + 1
    assert rpc.send_request(SystemClock(), peer.endpoint, ME, "ping", {"text": "x" * room}, 60.0) == DaemonResponse(OK)
    assert len(peer.received_bytes[0].splitlines()[1]) == rpc.FRAME_LIMIT


def test_request_says_where_and_why_if_nobody_listens(comm_home: Path) -> None:
    path = comm_home.parent / "d.sock"
    gone = rpc.send_request(SystemClock(), f"unix:{path}", ME, "ping", {}, 60.0)
    why = f"the daemon did not answer at unix:{path}: {path}"
    assert gone == NoResponse(f"{why}: {NOT_LISTENING}", unsent=True)
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(path))
    refused = rpc.send_request(SystemClock(), f"unix:{path}", ME, "ping", {}, 60.0)
    assert refused == NoResponse(f"{why}: {NOT_LISTENING}", unsent=True)
    long = rpc.send_request(SystemClock(), f"unix:/{'x' * 200}", ME, "ping", {}, 60.0)
    assert isinstance(long, NoResponse)
    assert "too long" in long.reason


def test_request_waits_for_room_in_a_full_queue_only_until_its_timeout(comm_home: Path) -> None:
    class Emptying(SystemClock):
        """A clock by which the queue gets room while one waits for it."""

        waits = 0

        def monotonic(self) -> float:
            return self.waits * SOON_S / 10

        def sleep(self, seconds: float) -> None:
            assert seconds < SOON_S
            self.waits += 1
            if self.waits == 3:
                listener.accept()[0].close()

    path = comm_home.parent / "d.sock"
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as other:
        listener.bind(str(path))
        listener.listen(0)
        other.connect(str(path))
        full = rpc.send_request(SystemClock(), f"unix:{path}", ME, "ping", {}, SOON_S)
        assert isinstance(full, NoResponse)
        assert full.unsent
        clock = Emptying()
        sent = rpc.send_request(clock, f"unix:{path}", ME, "ping", {}, SOON_S)
        assert isinstance(sent, NoResponse)
        assert (sent.unsent, clock.waits) == (False, 3)


def test_no_byte_is_sent_if_another_account_listens(peer: ScriptedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    """No test can be two accounts, so the account that this process takes for its own is another one here."""
    monkeypatch.setattr(os, "geteuid", lambda: 4_000_000)
    found = ask(peer)
    assert found == NoResponse(
        f"the daemon did not answer at {peer.endpoint}: {peer.path}: not connecting: another OS account listens on "
        "this socket",
        unsent=True,
        other_user=True,
    )
    assert not peer.received_bytes


@pytest.mark.parametrize("endpoint", ["tcp:1.2.3.4:9", "pipe:x", "", "unix:relative", "ssh:-oProxyCommand=x"])
def test_nobody_is_asked_if_the_endpoint_cannot_be_dialled(endpoint: str) -> None:
    found = rpc.send_request(SystemClock(), endpoint, ME, "ping", {}, 60.0)
    assert found == NoResponse(f"the daemon did not answer at {endpoint}: this version cannot dial it", unsent=True)


@pytest.mark.parametrize(
    ("said", "seconds"),
    [({}, 10.0), ({"SEND_TIMEOUT": "3"}, 3.0), ({"SOT_SEND_TIMEOUT": "4", "SEND_TIMEOUT": "3"}, 4.0)],
)
def test_variable_sets_the_request_timeout(said: dict[str, str], seconds: float) -> None:
    assert rpc.read_response_timeout(said) == seconds
    with pytest.raises(UsageError, match="SOT_SEND_TIMEOUT"):
        rpc.read_response_timeout({"SOT_SEND_TIMEOUT": "soon"})


@pytest.mark.parametrize(("environ", "role"), [({}, "cli"), ({"SOT_WORKSPACE": "api"}, "agent")])
def test_caller_in_a_row_identifies_as_an_agent(environ: dict[str, str], role: str) -> None:
    assert rpc.build_client_identity(environ, "atlas", "h") == ClientIdentity("atlas", "h", role)


# -- over ssh ---------------------------------------------------------------------------------------------------------


def test_bridge_command_matches_the_wire_specification() -> None:
    command = rpc.build_ssh_bridge_command(SshEndpoint("hub", ""), shared=())
    options = "ssh -T -o BatchMode=yes -o ServerAliveInterval=15 -o ServerAliveCountMax=3"
    assert " ".join(command[:8]) == options
    assert command[8:10] == ["--", "hub"], "no name of a box is read as an option"
    assert command[10].endswith(" sh sotd stdio-bridge")
    assert rpc.build_ssh_bridge_command(SshEndpoint("hub", "desk"), shared=("-o", "X"))[8:12] == [
        "-o",
        "X",
        "--",
        "hub",
    ]
    assert rpc.build_ssh_bridge_command(SshEndpoint("hub", "desk"), shared=())[10].endswith(
        " sh sotd stdio-bridge --host desk"
    )


BRIDGE = f"""{build_shebang("-I")}
import os, select, socket, sys
if "-G" in sys.argv:
    sys.exit(0)
with open(os.environ["SAID"], "w") as file:
    file.write(" ".join(sys.argv[1:]))
print("ssh: a word about nothing", file=sys.stderr, flush=True)
if "PEER" not in os.environ:
    sys.exit(255)
if not os.environ["PEER"]:
    select.select([], [], [], 60)
far = socket.socket(socket.AF_UNIX)
far.connect(os.environ["PEER"])
while True:
    for one in select.select([0, far], [], [])[0]:
        data = os.read(0, 65536) if one == 0 else far.recv(65536)
        if not data:
            sys.exit(0)
        far.sendall(data) if one == 0 else os.write(1, data)
"""


@pytest.fixture
def ssh(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Put a program in the place of ssh that carries bytes to a socket here."""
    folder = comm_home.parent / "bin"
    folder.mkdir()
    program = folder / "ssh"
    program.write_text(BRIDGE)
    program.chmod(stat.S_IRWXU)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    monkeypatch.setenv("SAID", str(folder / "said"))
    return folder / "said"


def test_answer_comes_over_ssh_and_its_stderr_is_not_read(
    peer: ScriptedDaemon, ssh: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PEER", str(peer.path))
    peer.answers["ping"] = {"ok": True, "text": "x" * 300_000}
    found = rpc.send_request(SystemClock(), "ssh:hub/desk", ME, "ping", {"text": "y" * 300_000}, 30.0)
    assert isinstance(found, DaemonResponse)
    assert ssh.read_text().endswith("sotd stdio-bridge --host desk")
    assert f"ControlPath={os.environ['XDG_RUNTIME_DIR']}/sot-comm-ssh-%C" in ssh.read_text()


@pytest.mark.shorten(rpc, RESPONSE_TIMEOUT_SECS=0.1)
def test_ssh_is_run_without_sharing_if_reading_its_config_hangs(ssh: Path) -> None:
    ssh.with_name("ssh").write_text(BRIDGE.replace("sys.exit(0)", "select.select([], [], [], 60); sys.exit(0)", 1))
    rpc.send_request(SystemClock(), "ssh:hub", ME, "ping", {}, 30.0)
    assert "ControlPath" not in ssh.read_text()


def test_stderr_of_ssh_is_added_to_the_reason_if_no_answer_comes(ssh: Path) -> None:
    found = rpc.send_request(SystemClock(), "ssh:hub", ME, "ping", {}, 30.0)
    assert found == NoResponse("the daemon did not answer at ssh:hub: ssh: a word about nothing")
    assert ssh.exists()


@pytest.mark.usefixtures("ssh")
def test_request_times_out_if_ssh_reads_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PEER", "")
    found = rpc.send_request(SystemClock(), "ssh:hub", ME, "ping", {"text": "y" * 300_000}, 0.5)
    assert isinstance(found, NoResponse)
    assert found.reason.startswith("the daemon did not answer at ssh:hub")


def test_request_reports_a_missing_ssh(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    found = rpc.send_request(SystemClock(), "ssh:hub", ME, "ping", {}, 30.0)
    assert found == NoResponse(
        "the daemon did not answer at ssh:hub: ssh could not be started: No such file or directory", unsent=True
    )


# -- frames, and the ways they go --------------------------------------------------------------------------------------


def test_encode_includes_a_revision_only_if_there_is_one() -> None:
    assert rpc.encode_frame(1, "evt", "x", {}, 0) == b'{"v":1,"id":1,"kind":"evt","op":"x","rev":0,"payload":{}}\n'
    assert rpc.encode_frame(1, "evt", "x", {}) == b'{"v":1,"id":1,"kind":"evt","op":"x","payload":{}}\n'


@pytest.mark.parametrize(
    ("number", "read"), [("0", 0), (str(2**64 - 1), 2**64 - 1), (str(2**64), -1), ("-1", -1), ("true", -1), ("1.0", -1)]
)
def test_decode_accepts_only_a_64_bit_request_number(number: str, read: int) -> None:
    frame = rpc.decode_frame(f'{{"v":1,"id":{number},"kind":"req","op":"x","payload":{{}}}}'.encode())
    assert frame is not None
    assert frame.number == read


@pytest.mark.parametrize(("length", "bytes_"), [(7, 7), (1, 1), (0, 0), (-1, 0), (True, 0), ("7", 0), (None, 0)])
def test_length_of_a_blob_after_a_frame_is_a_whole_number_of_bytes(length: object, bytes_: int) -> None:
    assert rpc.DaemonFrame("evt", "x", {"blob": {"len": length}}).blob_size == bytes_


def test_hello_names_the_comm_home_only_to_this_machines_daemon(peer: ScriptedDaemon) -> None:
    """Another box's daemon has another comm home, by another path or by the same."""
    me = ME.replace(comm_home="/h/comm")
    assert rpc.send_request(SystemClock(), peer.endpoint, me, "ping", {}, 60.0) == DaemonResponse(OK)
    assert b'"comm_home":"/h/comm"' in peer.received_bytes[0]
    assert b"comm_home" not in rpc.encode_hello(ME)
    assert b"comm_home" not in rpc._encode_hello_for_endpoint(me, "ssh:hub")


class Given:
    """A way on which these bytes come, and then nothing more."""

    def __init__(self, *parts: bytes) -> None:
        self.parts = list(parts)

    def send(self, data: bytes, seconds: float) -> None:
        raise AssertionError(f"nothing is sent here: {len(data)} bytes in {seconds} s")

    def receive(self, seconds: float) -> bytes:
        assert seconds > 0
        return self.parts.pop(0) if self.parts else b""

    def close(self) -> str:
        return ""


@pytest.mark.parametrize(("longer", "frames"), [(0, 2), (1, 0)])
def test_line_of_the_maximum_length_is_a_frame_and_a_longer_one_ends_the_stream(longer: int, frames: int) -> None:
    """A frame may be up to 1 MiB long, excluding its newline (docs/reference/socket.md)."""
    bare = len(rpc.encode_frame(1, "res", "x", {"t": ""})) - 1
    long = rpc.encode_frame(1, "res", "x", {"t": "y" * (rpc.FRAME_LIMIT - bare + longer)})
    got = rpc._read_frames(SystemClock(), Given(long, line("res", "ping", OK)), SystemClock().monotonic() + 60)
    assert len(list(got)) == frames


def test_payload_is_shown_whole_up_to_the_quote_limit_and_cut_beyond_it() -> None:
    assert rpc.format_payload_for_error("x" * 198) == '"' + "x" * 198 + '"'
    assert rpc.format_payload_for_error("x" * 199) == '"' + "x" * 199 + "…"


def test_socket_send_and_receive_each_respect_their_timeout() -> None:
    here, there = socket.socketpair()
    with here, there:
        here.settimeout(60)
        way = rpc._SocketTransport(here)
        way.send(b"x", 5.0)
        assert here.gettimeout() == 5.0
        there.sendall(b"y")
        assert way.receive(7.0) == b"y"
        assert here.gettimeout() == 7.0
        with pytest.raises(TimeoutError):
            way.receive(0.01)


def test_connect_stops_waiting_for_a_full_queue_after_the_timeout(comm_home: Path) -> None:
    path = comm_home.parent / "d.sock"
    clock = JumpingClock()
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as other:
        listener.bind(str(path))
        listener.listen(0)
        other.connect(str(path))
        assert isinstance(rpc.connect_unix_socket(clock, str(path), clock.monotonic()), NoResponse)
        assert clock.slept == []


def test_silent_bridge_is_waited_for_only_until_the_timeout(ssh: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ssh.parent.joinpath("ssh").write_text("#!/bin/sh\nexec sleep 5\n")
    monkeypatch.delenv("XDG_RUNTIME_DIR")
    bridge = rpc._SshTransport(SystemClock(), SshEndpoint("hub", ""))
    try:
        with pytest.raises(TimeoutError):
            bridge.receive(0.01)
    finally:
        bridge.close()


def ping(peer):
    return rpc.send_request(JumpingClock(), peer.endpoint, rpc.ClientIdentity("box", "", "cli"), "ping", {}, 60)


@pytest.mark.guard
def test_earlier_event_with_the_same_name_is_not_taken_for_the_response(private_folder):
    with ScriptedDaemon(private_folder / "sock", {"ping": {"error": "no"}}) as peer:
        peer.between_replies = line("evt", "ping", {"ok": True})
        assert rpc.describe_response_error(ping(peer)) == "no"


@pytest.mark.guard
def test_request_to_a_suspended_daemon_is_not_left_to_run_later(home, monkeypatch):
    monkeypatch.setattr(processes, "is_stopped_by_signal", lambda _: True)
    bound = listener.open_control_socket(home, path := f"{home.path}/sock")
    try:
        identity = rpc.ClientIdentity("box", "", "cli")
        answer = rpc.send_request(JumpingClock(), f"unix:{path}", identity, "ping", {}, 1)
    finally:
        listener.close_control_socket(home, bound)
    assert answer.unsent
    assert "kill -CONT" in answer.reason
