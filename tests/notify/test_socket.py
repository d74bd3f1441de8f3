"""The notifier's socket: whose it is, who may connect, and what happens when it fails."""

import os
import socket
from contextlib import contextmanager
from threading import Thread
from types import SimpleNamespace

import pytest

from sot_tui.base import peers
from sot_tui.notify import listening_socket, server, socket_lines
from tests.notify.stand_ins import home, make_channel

__all__ = ["home"]

pytestmark = pytest.mark.guard


def test_socket_in_another_users_folder_is_not_opened(home, private_folder, monkeypatch):
    uid = os.getuid()
    monkeypatch.setattr(os, "getuid", lambda: uid + 1)
    with pytest.raises(listening_socket.NotifySocketOpenError, match="no private folder"):
        listening_socket.close_notify_socket(
            home, listening_socket.open_notify_socket(home, {}, f"{private_folder}/run/n.sock")
        )


def test_socket_activation_meant_for_another_process_is_ignored(home):
    is_activated = [
        listening_socket._is_systemd_socket_activated(
            home, {"LISTEN_FDS": "1", "LISTEN_PID": str(os.getpid() + offset)}
        )
        for offset in (0, 1)
    ]
    assert is_activated == [True, False]


@contextmanager
def serving(home, path, log):
    listening = listening_socket.open_notify_socket(home, {}, path)
    daemon = server.NotifyServer(make_channel(home, []), log, drain_secs=0)
    thread = Thread(target=daemon.serve, args=[listening.listener])
    thread.start()
    try:
        yield
    finally:
        daemon.stop()
        thread.join()
        listening_socket.close_notify_socket(home, listening)


def send_line(path, line=b"not json\n"):
    with socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(60)
        peer.connect(path)
        try:
            peer.sendall(line)
            return peer.recv(100)
        except ConnectionError:
            return b""


def test_server_does_not_serve_a_client_of_another_user(home, private_folder, monkeypatch):
    monkeypatch.setattr(peers, "get_peer_uid", lambda _: os.geteuid() + 1)
    with serving(home, path := f"{private_folder}/run/n.sock", print):
        assert send_line(path) == b""


def test_server_logs_no_text_for_a_failed_request_and_serves_the_next(home, private_folder):
    lines = []

    def log(line):
        lines.append(line)
        if len(lines) == 1:
            raise ValueError("secret")

    with serving(home, path := f"{private_folder}/run/n.sock", log):
        assert send_line(path) == send_line(path) == socket_lines.encode_ack(socket_lines.REJECTED)
    assert lines[1] == 'msg="notify handler failed" kind=ValueError'


def test_failed_bind_or_replaced_socket_is_noticed_and_frees_the_lock(home, private_folder):
    path = private_folder / "run/n.sock"
    path.mkdir()
    with pytest.raises(listening_socket.NotifySocketOpenError):
        listening_socket.open_notify_socket(home, {}, str(path))
    path.rmdir()
    listening = listening_socket.open_notify_socket(home, {}, str(path))
    try:
        path.rename(path.with_name("moved"))
        path.touch()
        assert not listening_socket.is_socket_file_unchanged(home, listening)
    finally:
        listening_socket.close_notify_socket(home, listening)


def test_server_accepts_no_more_clients_at_its_connection_limit(home, private_folder, monkeypatch):
    listening = listening_socket.open_notify_socket(home, {}, path := f"{private_folder}/run/n.sock")
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 1)
    daemon = server.NotifyServer(make_channel(home, []), print, drain_secs=0)
    with socket.socket(socket.AF_UNIX) as first, socket.socket(socket.AF_UNIX) as second:
        try:
            first.connect(path)
            second.connect(path)
            daemon._accept_connections(listening.listener)
            listening.listener.accept()[0].close()
        finally:
            daemon.stop()
            daemon.serve(listening.listener)
            listening_socket.close_notify_socket(home, listening)


def test_inherited_socket_that_is_not_listening_is_refused(home, monkeypatch):
    with socket.socket(socket.AF_UNIX) as idle:
        monkeypatch.setattr(listening_socket, "socket", SimpleNamespace(**{**vars(socket), "socket": lambda **_: idle}))
        with pytest.raises(listening_socket.NotifySocketOpenError, match="does not listen"):
            listening_socket.open_notify_socket(home, {"LISTEN_FDS": "1"}, "")
