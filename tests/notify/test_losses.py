"""Daemon shutdown, and the losses and duplicates that NFA-03 to NFA-05 allow, with real processes.

No others may occur: a daemon that is told to stop finishes the work it has accepted.
"""

import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Event as Flag, Thread

import pytest

from tests.notify.notifyd_process import (
    ACCEPTED,
    DEADLINE_SECS,
    DUPLICATE,
    LONG_TIMEOUT_COMMAND,
    REJECTED,
    Notifyd,
    read_reply,
    send_bytes,
)
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PI_TURN, fields, line
from tests.notify.test_server import Daemon
from tests.support.polling import read_json_lines

pytestmark = pytest.mark.stress

DELIVERIES = 50


def turn(number: int) -> bytes:
    return line(fields(PI_TURN.replace(completion_id=str(number), assistant=f"said {number}")))


def decisions(short_tmp_path: Path) -> list[dict[str, str]]:
    path = short_tmp_path / "state" / "steward" / "notify" / "notify-decisions.jsonl"
    assert path.exists()
    return read_json_lines(path)


@contextmanager
def delivering(daemon: Notifyd, count: int) -> Iterator[list[socket.socket]]:
    """Have so many events accepted, whose ends nobody has heard."""
    peers = []
    try:
        for number in range(count):
            peer = daemon.connect()
            peers.append(peer)
            peer.sendall(turn(number))
            assert read_reply(peer, b"\n") == ACCEPTED
        yield peers
    finally:
        for peer in peers:
            peer.close()
        daemon.kill()


# -- the end ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("waits_for_the_topic", [True, False])
def test_sigterm_finishes_fifty_running_pushes_and_accepts_no_new_client(
    topic: ScriptedNtfy, short_tmp_path: Path, *, waits_for_the_topic: bool
) -> None:
    """NAK-03: a graceful shutdown gives accepted events a limited time to finish."""
    topic.replies_allowed.clear()
    daemon = Notifyd(topic.url)
    with delivering(daemon, DELIVERIES) as peers:
        while waits_for_the_topic and len(topic.requests) < DELIVERIES:
            assert daemon.process.poll() is None
        daemon.process.send_signal(signal.SIGTERM)
        # It serves whom it has, and takes nobody else: a hook that comes now delivers by itself.
        with daemon.connect() as late:
            send_bytes(late, turn(DELIVERIES))
            topic.replies_allowed.set()
            assert daemon.process.wait(DEADLINE_SECS) == 0
            assert [read_reply(peer) for peer in peers] == [b""] * DELIVERIES
            assert read_reply(late) in {b"", ACCEPTED}  # accepted only if it was there before the signal was
    said = {f"said {number}" for number in range(DELIVERIES)}
    assert said <= set(topic.bodies)
    assert not [entry for entry in decisions(short_tmp_path) if "send failed" in entry["reason"]]
    assert not os.path.exists(daemon.path)


@pytest.mark.guard
def test_stop_waits_for_the_rest_of_a_partial_line_and_pushes_its_event(
    short_tmp_path: Path,
) -> None:
    """An accepted connection is served to the end, within its read deadline."""
    draining = Flag()
    served = Daemon(short_tmp_path, cancel=draining.set)
    whole = turn(0)
    with served.connect(whole[:100]) as peer, served.connect(b"") as silent:
        # The one after them is answered: by then both were accepted.
        assert served.answer(b"\n") == REJECTED
        served.server.stop()
        assert draining.wait(DEADLINE_SECS)
        peer.sendall(whole[100:])
        assert read_reply(peer) == ACCEPTED
        silent.shutdown(socket.SHUT_WR)
        assert read_reply(silent) == REJECTED
        served.end()
    assert [notice.body for notice in served.sent] == ["said 0"]


def test_sigterm_amid_constant_hooks_pushes_exactly_what_was_accepted(
    topic: ScriptedNtfy, short_tmp_path: Path
) -> None:
    """NAK-03: answering `accepted` commits the daemon to handling the event."""
    daemon = Notifyd(topic.url)
    taken: set[str] = set()
    refused: set[str] = set()
    enough = Flag()
    over = Flag()

    def come(first: int) -> None:
        number = first
        while not over.is_set():
            number += 8
            said = b""
            try:
                with daemon.connect() as peer:
                    send_bytes(peer, turn(number))
                    said = read_reply(peer, b"\n")
            except FileNotFoundError, ConnectionRefusedError, TimeoutError:
                over.set()
            (taken if said == ACCEPTED else refused).add(f"said {number}")
            if len(taken) > DELIVERIES:
                enough.set()

    hooks = [Thread(target=come, args=(first,)) for first in range(8)]
    try:
        for hook in hooks:
            hook.start()
        assert enough.wait(DEADLINE_SECS)
        assert daemon.end() == 0
    finally:
        daemon.kill()
        over.set()
        for hook in hooks:
            hook.join()
    assert set(topic.bodies) == taken
    assert refused
    assert not [entry for entry in decisions(short_tmp_path) if "send failed" in entry["reason"]]


def test_sigterm_ends_the_daemon_and_reports_failures_if_the_topic_never_answers(
    topic: ScriptedNtfy, short_tmp_path: Path
) -> None:
    """NFA-06: a stuck handler cannot delay shutdown indefinitely."""
    topic.script = [-1] * 2 * DELIVERIES
    daemon = Notifyd(topic.url)
    with delivering(daemon, DELIVERIES):
        assert daemon.end() == 0
    reasons = [entry["reason"] for entry in decisions(short_tmp_path)]
    assert len([reason for reason in reasons if reason.endswith(" (send failed)")]) == DELIVERIES
    assert not daemon.unexpected_lines


# -- what the protocol allows, and each of it alone -------------------------------------------------------------------


def test_kill_between_ack_and_push_loses_only_that_push_and_a_retry_is_accepted(
    topic: ScriptedNtfy,
) -> None:
    """NFA-04: a crash between `accepted` and the push loses it, because the client has already handed it over."""
    with socket.create_server(("127.0.0.1", 0)) as nobody:  # takes a request, and no one ever reads it
        daemon = Notifyd(f"http://127.0.0.1:{nobody.getsockname()[1]}/topic")
        with delivering(daemon, 1) as (peer,):
            daemon.kill()
            assert read_reply(peer) == b""
    daemon = Notifyd(topic.url)
    try:
        assert daemon.answer(turn(1)) == ACCEPTED
        assert topic.bodies == ["said 1"]
        assert daemon.answer(turn(0)) == ACCEPTED
    finally:
        daemon.kill()
    assert topic.bodies == ["said 1", "said 0"]


def test_new_daemon_accepts_an_already_delivered_event_only_once(
    topic: ScriptedNtfy,
) -> None:
    """NFA-05: a restarted daemon has forgotten its claims, so a repeated event is pushed again."""
    for number in (signal.SIGKILL, signal.SIGTERM):
        daemon = Notifyd(topic.url)
        try:
            assert [daemon.answer(turn(0)), daemon.answer(turn(0))] == [ACCEPTED, DUPLICATE]
            daemon.end(number)
        finally:
            daemon.kill()
    assert topic.bodies == ["said 0"] * 2


def test_hook_and_daemon_both_push_if_the_ack_is_lost(topic: ScriptedNtfy, short_tmp_path: Path) -> None:
    """NFA-03: a client that misses the `accepted` answer pushes too, so the push may arrive twice."""
    daemon = Notifyd(topic.url, XDG_STATE_HOME=str(short_tmp_path / "other"))
    os.rename(daemon.path, f"{daemon.path}.there")
    answers: list[bytes] = []
    with socket.socket(socket.AF_UNIX) as between:
        between.bind(daemon.path)
        between.listen()

        def swallow() -> None:
            hook, _ = between.accept()
            with hook:
                request = read_reply(hook, b"\n")
                with socket.socket(socket.AF_UNIX) as peer:
                    peer.connect(f"{daemon.path}.there")
                    peer.sendall(request)
                    answers.append(read_reply(peer))

        thread = Thread(target=swallow)
        thread.start()
        said = {"hook_event_name": "Stop", "session_id": "s", "cwd": "/w/project", "last_assistant_message": "said"}
        environ = {**os.environ, "STEWARD_NTFY_URL": topic.url, "TMUX_PANE": ""}
        try:
            subprocess.run(
                [*LONG_TIMEOUT_COMMAND, "notify"],
                input=json.dumps(said).encode(),
                env=environ,
                timeout=DEADLINE_SECS,
                check=True,
            )
            thread.join()
        finally:
            daemon.kill()
    assert answers == [ACCEPTED]
    assert topic.bodies == ["said"] * 2
    assert len(decisions(short_tmp_path)) == 1  # the hook's own; the daemon's lies elsewhere
