"""The server, with a real socket, real threads and a real topic."""

import os
import select
import socket
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event as Flag, Thread

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import listening_socket, socket_lines as frames
from sot_tui.notify.decide import GeneratedPushText, PushNotification
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.delivery import PushDeliveryContext
from sot_tui.notify.event import NotifyEvent
from sot_tui.notify.listening_socket import NotifySocketOpenError
from sot_tui.notify.server import NotifyServer
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.notify.notifyd_process import send_bytes
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, SESSION_END, STOP, fields, line
from tests.support.fake_system import JumpingClock

ACCEPTED, DUPLICATE, REJECTED = (frames.encode_ack(word) for word in ("accepted", "duplicate", "rejected"))
DEADLINE_SECS = 60


class Daemon:
    """A server in this process, with everything that it says and sends."""

    def __init__(
        self, folder: Path, words: Callable[[NotifyEvent], GeneratedPushText] | None = None, **more: object
    ) -> None:
        self.path = f"{folder}/run/steward/notifyd.sock"
        self.home = get_current_comm_home()
        self.logged: list[str] = []
        self.sent: list[PushNotification] = []
        self.delivers = True
        self.while_sending: Callable[[], object] = bool
        self.base = folder / "base"
        self.server = NotifyServer(
            PushDeliveryContext(
                self.home, str(self.base), "earth", self.send, self.logged.append, self.logged.append, words
            ),
            self.logged.append,
            **more,  # type: ignore[arg-type]
        )
        self.listening = listening_socket.open_notify_socket(self.home, {}, self.path)
        self.fault = "not served"
        self.thread = Thread(target=self.serve, daemon=True)  # a test that fails lets the others run
        self.thread.start()

    def serve(self) -> None:
        self.fault = self.server.serve(self.listening.listener)

    def send(self, notice: PushNotification) -> PushSendResult:
        self.while_sending()
        self.sent.append(notice)
        return PushSendResult(self.delivers)

    def end(self) -> None:
        self.server.stop()
        self.thread.join(DEADLINE_SECS)
        assert not self.thread.is_alive()
        listening_socket.close_notify_socket(self.home, self.listening)

    @contextmanager
    def connect(self, data: bytes) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_UNIX) as peer:
            peer.connect(self.path)  # without a time of its own, which would refuse to wait for a full queue
            peer.settimeout(DEADLINE_SECS)
            send_bytes(peer, data)
            yield peer

    def answer(self, data: bytes) -> bytes:
        """Return all that the daemon says until it hangs up, which it does when the event is at its end."""
        with self.connect(data) as peer:
            return heard(peer)

    def tell(self, event: NotifyEvent, **top: object) -> bytes:
        return self.answer(line(fields(event, **top)))


def heard(peer: socket.socket) -> bytes:
    said = b""
    while part := peer.recv(4096):
        said += part
    return said


@pytest.fixture
def daemon(short_tmp_path: Path) -> Iterator[Daemon]:
    served = Daemon(short_tmp_path)
    yield served
    served.end()


# -- while nothing happens --------------------------------------------------------------------------------------------


def test_idle_server_waits_without_a_timeout(daemon: Daemon) -> None:
    """A daemon that nobody asks anything takes nothing of a core: it wakes for a connection, and for nothing else."""
    for event in (PI_TURN, SESSION_END):
        assert daemon.tell(event) == ACCEPTED
    assert daemon.answer(b"\n") == REJECTED
    end = time.monotonic() + DEADLINE_SECS
    while daemon.server._compute_poll_timeout_ms(None) is not None:  # what was served last ends in another thread
        assert time.monotonic() < end
        time.sleep(0.01)
    turns = 0
    turn = daemon.server._poll_sockets_and_ack_requests

    def counted(end: float | None = None) -> set[int]:
        nonlocal turns
        turns += 1
        return turn(end)

    daemon.server._poll_sockets_and_ack_requests = counted  # type: ignore[method-assign]
    assert daemon.answer(b"\n") == REJECTED  # this one wakes it once, for itself and for its end
    assert turns <= 4


# -- the socket -------------------------------------------------------------------------------------------------------


def test_listen_replaces_a_stale_file_and_makes_the_folder_and_socket_private(short_tmp_path: Path) -> None:
    """NFY-01: only the owner can reach the notifier's socket."""
    folder = short_tmp_path / "run" / "steward"
    folder.mkdir(mode=0o700)
    (folder / "notifyd.sock").write_text("stale")
    listening = listening_socket.open_notify_socket(get_current_comm_home(), {}, f"{folder}/notifyd.sock")
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert stat.S_IMODE((folder / "notifyd.sock").stat().st_mode) == 0o600
    listening_socket.close_notify_socket(get_current_comm_home(), listening)
    assert not (folder / "notifyd.sock").exists()


@pytest.mark.parametrize("spoil", ["mode", "link"])
def test_listen_refuses_a_folder_that_is_not_private_and_leaves_it_unchanged(short_tmp_path: Path, spoil: str) -> None:
    folder = short_tmp_path / "run" / "steward"
    if spoil == "mode":
        folder.mkdir()
        folder.chmod(0o777)
    else:
        folder.symlink_to(short_tmp_path / "home")
    with pytest.raises(NotifySocketOpenError):
        listening_socket.open_notify_socket(get_current_comm_home(), {}, f"{folder}/notifyd.sock")
    assert os.listdir(folder) == []


def test_d6_listen_is_refused_while_a_daemon_runs_and_its_socket_stays(daemon: Daemon) -> None:
    with pytest.raises(NotifySocketOpenError, match="another notifyd is running"):
        listening_socket.open_notify_socket(get_current_comm_home(), {}, daemon.path)
    os.unlink(f"{daemon.path}.lock")
    with pytest.raises(NotifySocketOpenError, match="another notifyd listens there"):
        listening_socket.open_notify_socket(get_current_comm_home(), {}, daemon.path)
    assert daemon.tell(IDLE) == ACCEPTED


def test_d6_close_leaves_another_socket_at_the_same_path(short_tmp_path: Path) -> None:
    served = Daemon(short_tmp_path)
    os.unlink(served.path)
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(served.path)
        served.end()
        assert os.path.exists(served.path)


def test_endless_line_is_rejected_at_the_read_deadline(short_tmp_path: Path) -> None:
    """NFR-04: a client that stalls in mid-line is timed out."""
    served = Daemon(short_tmp_path, read_secs=0.1)
    assert served.answer(b'{"event":') == REJECTED
    assert served.logged == ['msg="notify frame rejected" reason=read_deadline']
    served.end()


@pytest.mark.parametrize(("ahead", "told"), [(4.9, "frame accepted"), (5.1, "frame rejected")])
def test_read_deadline_is_five_seconds_in_total_from_the_accept(short_tmp_path: Path, ahead: float, told: str) -> None:
    class Later(JumpingClock):
        """A clock that stands for the accept, and is `ahead` of that ever after."""

        def monotonic(self) -> float:
            now = self.mono
            self.mono = 1000.0 + ahead
            return now

    home = CommHome(get_current_comm_home().path, clock=Later())
    logged: list[str] = []
    served = NotifyServer(
        PushDeliveryContext(home, str(short_tmp_path / "base"), "", None, print, print), logged.append
    )
    listening = listening_socket.open_notify_socket(
        get_current_comm_home(), {}, f"{short_tmp_path}/run/steward/notifyd.sock"
    )
    with socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(DEADLINE_SECS)
        peer.connect(listening.path)
        peer.sendall(line(fields(IDLE)))
        thread = Thread(target=served.serve, args=(listening.listener,))
        thread.start()  # only now, so that the line is there already
        with suppress(ConnectionResetError):  # what is late is not even read
            heard(peer)
        served.stop()
        thread.join(DEADLINE_SECS)
    listening_socket.close_notify_socket(get_current_comm_home(), listening)
    assert told in logged[0]
    assert len(logged) == 1


def test_malformed_line_is_rejected_and_none_of_it_is_logged(daemon: Daemon) -> None:
    """NFA-09: the log is free of payloads, prompts, secrets and unfiltered error text."""
    assert daemon.answer(b"SECRET-MALFORMED\n") == REJECTED
    assert daemon.answer(line({"event": None, "workspace": ""})) == REJECTED
    assert daemon.answer(b"x" * frames.LINE_BYTES) == REJECTED
    assert daemon.logged == ['msg="notify frame rejected" reason=invalid_frame'] * 3
    assert not daemon.base.exists()


def test_line_is_answered_at_its_newline_even_if_the_write_side_stays_open(daemon: Daemon) -> None:
    """NFR-03: the newline ends a request, even if the connection stays open."""
    with daemon.connect(line(fields(IDLE)) + b"more that is never looked at") as peer:
        assert heard(peer) == ACCEPTED


@pytest.mark.parametrize("at", [1, 40, 150, 310])
def test_line_that_comes_in_pieces_is_one_request(daemon: Daemon, at: int) -> None:
    whole = line(fields(IDLE))
    with daemon.connect(whole[:at]) as peer:
        peer.sendall(whole[at:])
        assert heard(peer) == ACCEPTED


def test_server_says_why_it_can_accept_no_more() -> None:
    listener, other = socket.socketpair()  # takes no connections
    with listener, other:
        other.close()
        served = NotifyServer(PushDeliveryContext(get_current_comm_home(), "/nowhere", "", None, print, print), print)
        assert served.serve(listener).startswith("accept failed: ")
        served.stop()
        assert listener.fileno() >= 0  # whoever opened it closes it, once


# -- one event, one push ----------------------------------------------------------------------------------------------


def test_repeated_completion_is_a_duplicate_and_does_nothing(daemon: Daemon) -> None:
    """NAK-05, NCL-03: a duplicate is neither composed nor pushed."""
    assert daemon.tell(PI_TURN) == ACCEPTED
    assert daemon.tell(PI_TURN.replace(assistant="else")) == DUPLICATE
    assert [notice.body for notice in daemon.sent] == ["assistant"]
    assert len((daemon.base / "notify-decisions.jsonl").read_text().splitlines()) == 1
    told = (
        'harness="pi" session_id="session-1" kind="completion" completion_id="completion-1" source_event="TurnComplete"'
    )
    assert daemon.logged == [f'msg="notify frame accepted" {told}', f'msg="notify frame duplicate" {told}']


def test_ack_comes_before_a_slow_push_and_a_retry_is_a_duplicate(daemon: Daemon) -> None:
    """NAK-01, NAK-04, NCL-03: the client gets its answer first; composing and pushing come afterwards."""
    go = Flag()
    daemon.while_sending = lambda: go.wait(DEADLINE_SECS)
    with daemon.connect(line(fields(PI_TURN))) as peer:
        assert peer.recv(100) == ACCEPTED
        assert daemon.tell(PI_TURN) == DUPLICATE
        assert not daemon.sent
        go.set()
        assert heard(peer) == b""
    assert len(daemon.sent) == 1


def test_claim_is_released_if_the_push_fails(daemon: Daemon) -> None:
    """NCL-09: a failed delivery frees the claim, so the event can be submitted again."""
    daemon.delivers = False
    assert daemon.tell(PI_TURN) == ACCEPTED
    assert daemon.logged[-1].startswith('msg="notify send failed" harness="pi"')
    daemon.delivers = True
    assert daemon.tell(PI_TURN) == ACCEPTED
    assert daemon.tell(PI_TURN) == DUPLICATE
    assert len(daemon.sent) == 2


def test_claim_stays_after_the_session_ends(daemon: Daemon) -> None:
    """NCL-10: claims outlive the session they came from."""
    assert daemon.tell(STOP) == ACCEPTED
    assert daemon.tell(SESSION_END) == ACCEPTED
    assert daemon.tell(STOP) == DUPLICATE


def test_new_daemon_starts_without_claims(short_tmp_path: Path) -> None:
    """NCL-11: claims do not survive a restart."""
    for _ in range(2):
        served = Daemon(short_tmp_path)
        assert served.tell(PI_TURN) == ACCEPTED
        served.end()
        assert len(served.sent) == 1


def test_completion_with_an_incomplete_identity_is_never_a_duplicate(daemon: Daemon) -> None:
    """NFR-22: events without an id are never duplicates of each other."""
    for changed in (PI_TURN.replace(session_id=""), PI_TURN.replace(completion_id="")):
        assert daemon.tell(changed) == ACCEPTED
        assert daemon.tell(changed) == ACCEPTED
    assert len(daemon.sent) == 4
    assert daemon.logged[0].startswith('msg="notify frame accepted degraded"')


def test_repeated_input_event_is_pushed_twice(daemon: Daemon) -> None:
    assert [daemon.tell(PERMISSION_REQUEST), daemon.tell(PERMISSION_REQUEST)] == [ACCEPTED, ACCEPTED]
    assert [notice.urgency for notice in daemon.sent] == ["blocked", "blocked"]


def test_silent_event_is_accepted_logged_once_and_not_sent(daemon: Daemon) -> None:
    silent = (SESSION_END, IDLE, IDLE.replace(notification_type="agent_completed"), STOP.replace(agent_id="a"))
    assert {daemon.tell(event) for event in silent} == {ACCEPTED}
    assert not daemon.sent
    assert len((daemon.base / "notify-decisions.jsonl").read_text().splitlines()) == 4


def test_dry_run_frame_claims_and_sends_nothing(daemon: Daemon) -> None:
    """NCL-01: dry runs and ineligible events take no claim."""
    assert daemon.tell(PI_TURN, dry_run=True) == ACCEPTED
    assert daemon.tell(PI_TURN, dry_run=True) == ACCEPTED
    assert not daemon.sent
    assert daemon.tell(PI_TURN) == ACCEPTED
    assert len(daemon.sent) == 1


def test_rejected_frame_is_neither_claimed_nor_pushed(daemon: Daemon) -> None:
    assert daemon.tell(PI_TURN.replace(version=2)) == REJECTED
    assert not daemon.sent
    assert daemon.tell(PI_TURN) == ACCEPTED


def test_stop_finishes_every_accepted_push(short_tmp_path: Path) -> None:
    """NFA-06: a stuck handler cannot delay shutdown indefinitely."""
    served = Daemon(short_tmp_path)
    go = Flag()
    served.while_sending = lambda: go.wait(DEADLINE_SECS)
    peers = []
    for number in range(50):
        peer = socket.socket(socket.AF_UNIX)
        peer.settimeout(DEADLINE_SECS)
        peer.connect(served.path)
        peer.sendall(line(fields(PI_TURN.replace(completion_id=str(number)))))
        assert peer.recv(100) == ACCEPTED
        peers.append(peer)
    served.server.stop()
    go.set()
    served.end()
    for peer in peers:
        peer.close()
    assert len(served.sent) == 50
    assert served.fault == ""


def test_stop_ends_within_its_bound_if_a_push_hangs(short_tmp_path: Path) -> None:
    served = Daemon(short_tmp_path, drain_secs=0.05)
    go = Flag()
    served.while_sending = lambda: go.wait(DEADLINE_SECS)
    with served.connect(line(fields(PI_TURN))) as peer:
        assert peer.recv(100) == ACCEPTED
        served.end()
        assert not served.sent
        go.set()
        heard(peer)


def test_push_is_sent_even_if_nobody_reads_the_ack(daemon: Daemon) -> None:
    """NFA-03: a client that misses the `accepted` answer pushes too, so the push may arrive twice."""
    go = Flag()
    daemon.while_sending = lambda: go.set()  # noqa: PLW0108  (whatever it returns is not what a push answers)
    with daemon.connect(line(fields(PI_TURN))):
        pass  # gone before the answer
    assert go.wait(DEADLINE_SECS)
    assert daemon.tell(PI_TURN) == DUPLICATE


def test_claim_stays_if_composing_failed_but_the_push_was_sent(short_tmp_path: Path) -> None:
    """NCL-08: the claim stands if the composer fails but the plain push goes out."""
    served = Daemon(short_tmp_path, words=lambda _: GeneratedPushText(error="helper timed out"))
    assert served.tell(PI_TURN) == ACCEPTED
    assert served.tell(PI_TURN) == DUPLICATE
    served.end()
    assert [notice.body for notice in served.sent] == ["assistant"]


@pytest.mark.slow
def test_two_hundred_concurrent_clients_are_each_answered_and_pushed_once(daemon: Daemon) -> None:
    answers: list[bytes] = []

    def come(number: int) -> None:
        answers.append(daemon.tell(PI_TURN.replace(completion_id=str(number % 100))))

    threads = [Thread(target=come, args=(number,)) for number in range(200)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert (answers.count(ACCEPTED), answers.count(DUPLICATE)) == (100, 100)
    assert len(daemon.sent) == 100


# -- the client -------------------------------------------------------------------------------------------------------


@contextmanager
def answering(path: Path, reply: bytes | None, before: Callable[[], object] = bool) -> Iterator[str]:
    """Play a daemon that answers one client so, after doing something else first.

    It never hangs up by itself unless it says nothing; None keeps it mute.
    """
    over = Flag()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path / "n.sock"))
        listener.listen()

        def play() -> None:
            while not select.select([listener], [], [], 0.05)[0]:
                if over.is_set():  # the client's time was over before it dialled
                    return
            peer, _ = listener.accept()
            with peer:
                peer.recv(1 << 17)
                before()
                if reply is not None:
                    send_bytes(peer, reply)
                if reply != b"":
                    over.wait(DEADLINE_SECS)

        thread = Thread(target=play)
        thread.start()
        yield str(path / "n.sock")
        over.set()
        thread.join()


@pytest.mark.parametrize("reply", [ACCEPTED, DUPLICATE])
def test_accepted_hand_over_returns_at_once_even_if_the_daemon_stays_connected(
    short_tmp_path: Path, reply: bytes
) -> None:
    """NAK-08: the client must deliver the event itself unless it hears `accepted` or `duplicate`."""
    with answering(short_tmp_path, reply) as path:
        assert frames.submit_to_notify_daemon(
            NotifyRequestFrame(PI_TURN, ""), path, SystemClock(), budget=DEADLINE_SECS
        )


@pytest.mark.parametrize(
    "reply", [REJECTED, b"bad\n", ACCEPTED[:-1], b'{"version":1,"status":"done"}\n', b"", None, b"x" * 257, b" " * 300]
)
def test_hand_over_fails_on_any_other_reply(short_tmp_path: Path, reply: bytes | None) -> None:
    """NAK-08, NAK-09: an invalid answer or a dropped connection leaves delivery to the client."""
    with answering(short_tmp_path, reply) as path:
        assert not frames.submit_to_notify_daemon(NotifyRequestFrame(PI_TURN, ""), path, JumpingClock(), budget=0.1)


def test_hand_over_uses_the_callers_deadline_if_it_is_shorter(short_tmp_path: Path) -> None:
    """NAK-07: the caller's deadline applies if it is less than 250 ms away."""
    clock = SystemClock()
    with answering(short_tmp_path, None) as path:
        end = clock.monotonic() + 0.02
        assert not frames.submit_to_notify_daemon(
            NotifyRequestFrame(PI_TURN, ""), path, clock, budget=DEADLINE_SECS, deadline=end
        )
        assert clock.monotonic() < end + DEADLINE_SECS / 2
    assert frames.BUDGET_SECS == 0.25


def test_hand_over_fails_without_a_socket_or_an_event(short_tmp_path: Path, daemon: Daemon) -> None:
    """NFA-02: with no daemon to reach, the hook sends the push itself, once."""
    clock = SystemClock()
    assert not frames.submit_to_notify_daemon(NotifyRequestFrame(PI_TURN, ""), f"{short_tmp_path}/absent", clock)
    assert not frames.submit_to_notify_daemon(NotifyRequestFrame(PI_TURN, ""), "/" + "x" * 300, clock)
    assert not frames.submit_to_notify_daemon(NotifyRequestFrame(PI_TURN.replace(version=2), ""), daemon.path, clock)
    assert not daemon.logged
    assert frames.submit_to_notify_daemon(
        NotifyRequestFrame(PI_TURN, "earth:3"), daemon.path, clock, budget=DEADLINE_SECS
    )
