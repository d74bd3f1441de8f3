"""Spoiled requests by the thousand: a daemon answers each with one of three lines."""

import random
import select
import socket
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from msgspec.structs import asdict

from sot_tui.notify import decide, server as servers, socket_lines as frames
from sot_tui.notify.claims import FinishedTurnKey, make_finished_turn_key
from sot_tui.notify.event import NotifyEvent
from tests.notify.notifyd_process import ACCEPTED, ANSWERS, DUPLICATE, REJECTED, Notifyd, read_reply, send_bytes
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, STOP, fields, line
from tests.notify.test_server import Daemon

pytestmark = pytest.mark.bytes

LINES = [line(fields(event)) for event in (PI_TURN, STOP, PERMISSION_REQUEST, IDLE)] + [line(fields(dry_run=True))]
PIECES = [
    b"\xff", b"\x00", b"\\ud800", b"null", b"{}", b"[", b'"', b"\n", b",", b"1e9", b"true", b'"version":1,',
    b"\xed\xa0\x80", b" ",
]  # fmt: skip
FLAT_KB = 8 * 1024
"""What a daemon may grow by after its first tenth: ten thousand claims are some megabytes."""


def spoiled(chance: random.Random, whole: bytes = b"") -> bytes:
    data = bytearray(whole or chance.choice(LINES))
    for _ in range(chance.randint(1, 3)):
        at = chance.randrange(len(data))
        data[at : at + chance.choice([0, 1, 9])] = chance.choice([*PIECES, bytes([chance.randrange(256)])])
    return bytes(data)


# -- around the limits ------------------------------------------------------------------------------------------------

LIMITS = {
    "session_id": 256,
    "completion_id": 256,
    "agent_id": 256,
    "agent_type": 256,
    "cwd": 4096,
    "source_event": 128,
    "notification_type": 128,
    "message": 160,
}
"""Limits in bytes (NFR-19, NFR-20)."""


def around(limit: int, name: str) -> Iterator[tuple[bytes, bytes]]:
    """Yield requests whose field is of every length around its limit, in letters of each size, and their answers."""
    for letter in "xé完😀":
        size = len(letter.encode())
        for length in range(limit - 5, limit + 6):
            value = letter * (length // size) + "x" * (length % size)
            event = {"completion_id": PI_TURN}.get(name, IDLE)
            answer = ACCEPTED if length <= limit else REJECTED
            if name == "workspace":
                yield line(fields(IDLE, value)), answer
            else:
                yield line({**fields(), "event": {**asdict(event), name: value}}), answer


def test_daemon_accepts_each_field_up_to_its_length_limit(topic: ScriptedNtfy) -> None:
    """NFR-19, NFR-20: each field is accepted up to its byte limit and rejected beyond it."""
    daemon = Notifyd(topic.url)
    try:
        for name, limit in {**LIMITS, "workspace": 256}.items():
            for data, wanted in around(limit, name):
                assert daemon.answer(data) == wanted, (name, len(data))
    finally:
        daemon.kill()


def test_daemon_makes_the_texts_share_their_budget_at_every_length(topic: ScriptedNtfy) -> None:
    """NFR-17: the two texts together must fit in 8192 bytes."""
    daemon = Notifyd(topic.url)
    try:
        for user in (0, 1, 4095, 4096, 4097, 8191, 8192):
            for over in range(-3, 4):
                said = "完" * ((8192 - user + over) // 3)
                said += "x" * (8192 - user + over - len(said.encode()))
                if user + len(said.encode()) != 8192 + over:
                    continue  # there is no text of less than no bytes
                event = PI_TURN.replace(user="x" * user, assistant=said, agent_id="silent")
                assert daemon.answer(line(fields(event))) == (ACCEPTED if over <= 0 else REJECTED), (user, over)
    finally:
        daemon.kill()


def test_daemon_accepts_a_line_up_to_its_length_limit(topic: ScriptedNtfy) -> None:
    """NFR-02: the 64 KiB limit on a request counts its newline."""
    daemon = Notifyd(topic.url)
    bare = line(fields(IDLE)).rstrip(b"\n")
    try:
        for length in range(frames.LINE_BYTES - 20, frames.LINE_BYTES + 21):
            padding = b" " * (length - len(bare) - 1)
            wanted = ACCEPTED if length <= frames.LINE_BYTES else REJECTED
            assert daemon.answer(bare + padding + b"\n") == wanted, length
            assert daemon.answer(padding + bare + b"\n") == wanted, length
            # Without a newline it is none, and from the limit on nobody waits for one.
            if length >= frames.LINE_BYTES:
                assert daemon.answer(bare + padding + b" ") == REJECTED, length
    finally:
        daemon.kill()


# -- in pieces, slowly, and by halves ---------------------------------------------------------------------------------


def test_line_split_at_any_byte_is_one_request(topic: ScriptedNtfy) -> None:
    """NFR-03: the newline ends a request, even if the connection stays open."""
    daemon = Notifyd(topic.url)
    whole = line(fields(IDLE.replace(cwd="/é/完/😀")))
    try:
        for first in range(1, len(whole), 100):
            with ExitStack() as stack:
                places = range(first, min(first + 100, len(whole)))
                peers = [stack.enter_context(daemon.connect()) for _ in places]
                # All first parts, then all second ones: by then the first have been read.
                for peer, at in zip(peers, places, strict=True):
                    peer.sendall(whole[:at])
                for peer, at in zip(peers, places, strict=True):
                    peer.sendall(whole[at:])
                assert {read_reply(peer) for peer in peers} == {ACCEPTED}
    finally:
        daemon.kill()


def test_line_sent_one_byte_at_a_time_is_one_request(topic: ScriptedNtfy) -> None:
    daemon = Notifyd(topic.url)
    whole = line(fields(PI_TURN))
    try:
        with daemon.connect() as peer:
            for at in range(len(whole)):
                peer.sendall(whole[at : at + 1])
            assert read_reply(peer) == ACCEPTED
        assert daemon.end() == 0
    finally:
        daemon.kill()
    assert topic.bodies == ["assistant"]


def test_half_close_is_rejected_before_the_end_of_the_line_and_accepted_after_it(
    topic: ScriptedNtfy,
) -> None:
    """NAK-06: an unfinished line is rejected, so nothing is done with it."""
    daemon = Notifyd(topic.url)
    whole = line(fields(PI_TURN))
    try:
        for at in range(len(whole) + 1):
            with daemon.connect() as peer:
                peer.sendall(whole[:at])
                peer.shutdown(socket.SHUT_WR)
                assert read_reply(peer) == (ACCEPTED if at == len(whole) else REJECTED), at
    finally:
        daemon.kill()
    assert topic.bodies == ["assistant"]


def test_client_that_trickles_forever_is_rejected_at_the_read_deadline(short_tmp_path: Path) -> None:
    """NFR-04: a client that stalls in mid-line is timed out."""
    served = Daemon(short_tmp_path, read_secs=0.3)
    try:
        with served.connect(b'{"event":') as peer:
            send_bytes(peer, b" ")
            while not select.select([peer], [], [], 0.01)[0]:  # the pace of the drip
                send_bytes(peer, b" ")
            assert read_reply(peer) == REJECTED
    finally:
        served.end()
    assert served.logged == ['msg="notify frame rejected" reason=read_deadline']


def test_slow_clients_beyond_the_limit_wait_and_the_daemon_holds_no_more(
    topic: ScriptedNtfy,
) -> None:
    daemon = Notifyd(topic.url)
    at_rest = min(daemon.open_files() for _ in range(20_000))  # its start may still have a file open
    dawdling = []
    try:
        for _ in range(servers.MAX_CONNECTIONS):
            peer = daemon.connect()
            peer.sendall(b"{")
            dawdling.append(peer)
        while daemon.open_files() < at_rest + servers.MAX_CONNECTIONS:
            assert daemon.process.poll() is None
        with daemon.connect() as late:
            late.sendall(line(fields(PI_TURN)))
            assert not select.select([late], [], [], 0.2)[0]
            assert daemon.open_files() == at_rest + servers.MAX_CONNECTIONS
            dawdling.pop().close()
            assert read_reply(late) == ACCEPTED
    finally:
        for peer in dawdling:
            peer.close()
        daemon.kill()
    assert topic.bodies == ["assistant"]


def test_daemon_keeps_serving_when_clients_disconnect_at_any_byte(topic: ScriptedNtfy) -> None:
    daemon = Notifyd(topic.url)
    whole = line(fields(PI_TURN))
    try:
        for at in range(len(whole)):
            with daemon.connect() as peer:
                peer.sendall(whole[:at])
        assert daemon.answer(whole) == ACCEPTED
    finally:
        daemon.kill()
    assert topic.bodies == ["assistant"]


# -- a daemon among them ----------------------------------------------------------------------------------------------

SECRET_CWD = "/SECRET-FOLDER" + "/deep" * 8 + "/project"
"""So deep that no few spoiled bytes make its secret part the last one, which a title shows."""


class Fuzz:
    """Clients of every manner at one daemon, and what must come of all that they said."""

    AT_ONCE = 32
    """Clients that have spoken before the first of them listens: a busy machine changes between processes slowly."""

    def __init__(self, daemon: Notifyd, seed: int) -> None:
        self.daemon = daemon
        self.chance = random.Random(seed)
        self.number = 0
        self.claimed: set[FinishedTurnKey] = set()
        self.due: Counter[str] = Counter()
        """The bodies that must be pushed, and how often."""
        self.spoken: list[tuple[socket.socket, bytes, bytes]] = []
        """Clients that are owed an answer: what they said, and what it deserves."""
        self.slow: dict[socket.socket, tuple[bytes, int]] = {}
        self.manners: Counter[str] = Counter()
        self.answers: Counter[bytes] = Counter()

    def event(self) -> NotifyEvent:
        """Return the next event, which says what no log may hold, and a body that is like no other."""
        self.number += 1
        event = self.chance.choice([PI_TURN, PI_TURN, STOP, STOP, PERMISSION_REQUEST, IDLE])
        event = event.replace(cwd=SECRET_CWD)
        if event.kind == "completion":
            body = f"said {self.number}"
            return event.replace(completion_id=f"c{self.number}", user="SECRET-PROMPT " * 3, assistant=body)
        return event.replace(message=f"asked {self.number}")

    def whole(self) -> bytes:
        return line(fields(self.event(), **({"dry_run": True} if self.chance.random() < 0.1 else {})))

    def run(self, count: int) -> None:
        """Send so many requests, then wait for the end of each event."""
        for _ in range(count):
            self.one()
            self.feed()
            if len(self.spoken) >= self.AT_ONCE:
                self.hear()
        while self.slow:
            self.feed()
        self.hear()

    def one(self) -> None:
        chance = self.chance
        data = self.whole()
        is_valid = chance.random() < 0.02
        if not is_valid:
            data = spoiled(chance, data)
        if chance.random() < 0.002:
            data = data.rstrip(b"\n") + b" " * chance.randint(frames.LINE_BYTES - 400, frames.LINE_BYTES) + b"\n"
        manner = chance.choice(["whole", "whole", "split", "half-closed", "gone"])
        if is_valid and chance.random() < 0.3:
            manner = "slow"
        self.manners[manner] += 1
        peer = self.daemon.connect()
        if manner == "slow":
            self.slow[peer] = (data, 0)
            return
        if manner == "split":
            at = chance.randrange(len(data))
            send_bytes(peer, data[:at])
            data_left = data[at:]
        else:
            data_left = data
        send_bytes(peer, data_left)
        if manner == "gone":
            peer.close()
            self.deserved(data)
            return
        # A line that never ends is ended by its client; nobody waits for the read deadline here.
        if manner == "half-closed" or not line_of(data):
            with suppress(OSError):  # it may be gone
                peer.shutdown(socket.SHUT_WR)
        wanted = self.deserved(data)
        self.spoken.append((peer, data, wanted))
        if is_valid and wanted == ACCEPTED and chance.random() < 0.3:
            again = self.daemon.connect()
            send_bytes(again, data)
            self.spoken.append((again, data, self.deserved(data)))

    def feed(self) -> None:
        """Let each slow client say its next byte, and hear what is said to those that are done."""
        for peer, (data, at) in list(self.slow.items()):
            if at < len(data):
                send_bytes(peer, data[at : at + 1])
                self.slow[peer] = (data, at + 1)
                continue
            del self.slow[peer]
            with peer:
                said = read_reply(peer)
                if said != REJECTED:  # else it took more than five seconds, on a machine at its limit
                    assert said == self.deserved(data), data

    def hear(self) -> None:
        """Hold each answer against what the request deserves, and wait for the end of what was accepted."""
        for peer, data, wanted in self.spoken:
            with peer:
                said = read_reply(peer)
            assert said in ANSWERS, data
            assert said == wanted, data
            self.answers[said] += 1
        self.spoken.clear()

    def deserved(self, data: bytes) -> bytes:
        """Return the answer that a request deserves now, and note the push that must come of it."""
        try:
            frame = frames.decode_request_frame(line_of(data))
        except frames.InvalidNotifyRequest:
            return REJECTED
        event = frame.event
        if frame.dry_run:
            return ACCEPTED
        if decide.can_deduplicate_event(event):
            if make_finished_turn_key(event) in self.claimed:
                return DUPLICATE
            self.claimed.add(make_finished_turn_key(event))
        decision = decide.decide_push(event)
        if decision.outcome == decide.SEND:
            self.due[decide.build_push_for_hook_event(event, decision.urgency, frame.workspace, "").body] += 1
        return ACCEPTED


def line_of(data: bytes) -> bytes:
    """Return the line that a daemon takes the bytes for; empty for none."""
    end = data.find(b"\n", 0, frames.LINE_BYTES) + 1
    return data[:end]


def besiege(topic: ScriptedNtfy, short_tmp_path: Path, count: int, seed: int) -> None:
    daemon = Notifyd(topic.url)
    try:
        siege = Fuzz(daemon, seed)
        siege.run(count // 10)
        before = daemon.resident_kb()
        siege.run(count - count // 10)
        grown = daemon.resident_kb() - before
        assert daemon.end() == 0
    finally:
        daemon.kill()
    assert Counter(topic.bodies) == siege.due
    assert not daemon.unexpected_lines
    assert not daemon.leaked_lines
    assert grown < FLAT_KB, grown
    kept = (short_tmp_path / "state" / "steward" / "notify").glob("notify-decisions*")
    assert not [path for path in kept if b"SECRET" in path.read_bytes()]
    assert set(siege.answers) == ANSWERS


@pytest.mark.stress
def test_two_thousand_mutated_requests_each_get_an_answer_and_each_push_goes_once(
    topic: ScriptedNtfy, short_tmp_path: Path
) -> None:
    """NAK-02, NAK-05, NFA-09: there are only three answers, and a duplicate is neither composed nor pushed."""
    besiege(topic, short_tmp_path, 2_000, 10)


@pytest.mark.torture
@pytest.mark.timeout(3600)
def test_a_million_mutated_requests_each_get_an_answer_and_each_push_goes_once(
    topic: ScriptedNtfy, short_tmp_path: Path
) -> None:
    besiege(topic, short_tmp_path, 1_000_000, 11)
