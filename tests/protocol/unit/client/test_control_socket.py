"""The daemon's control socket: a fault affects only its own request or connection."""

import asyncio
import errno
import os
import socket
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base import peers
from sot_tui.base.errors import RefusedError
from sot_tui.client import rpc
from sot_tui.engine.control_socket import acceptor, dispatcher, listener
from sot_tui.engine.control_socket.ops.admission import ClientHello, HandshakeValidator
from sot_tui.engine.control_socket.ops.request import OpReply
from tests.protocol.unit.client.stand_ins import SlowHandler, home
from tests.support.control_client import ControlClient, hello, request, request_like_script
from tests.support.in_process_daemon import daemon

__all__ = ["home"]

pytestmark = pytest.mark.guard


def test_hello_tells_a_dashboard_that_is_too_old_to_reopen():
    def validate(**fields):
        frame = rpc.decode_frame(hello(client_id="sot-tui", name="dashboard-1", **fields))
        return HandshakeValidator("9.9", "atlas", "/comm").validate(frame)

    assert isinstance(validate(app_version="9.9"), ClientHello)
    assert validate(app_version="9.8").code == "outdated_window"


def test_socket_path_that_cannot_be_inspected_is_refused(home):
    with pytest.raises(RefusedError, match="could not be looked at"):
        listener.probe_socket(home, f"{home.lock_manager_file_path}/sock")


async def test_socket_is_removed_if_the_start_is_cancelled_while_it_opens(home):
    opening = asyncio.get_running_loop().create_future()
    starting = asyncio.create_task(listener.await_listener_or_close_on_cancel(home, opening))
    await asyncio.sleep(0)
    starting.cancel()
    opening.set_result(bound := listener.open_control_socket(home, f"{home.path}/sock"))
    with bound.socket:
        await asyncio.gather(starting, return_exceptions=True)
        assert not os.path.lexists(bound.path)


async def test_server_survives_a_missing_registry_or_a_failed_connection_or_handler(home, monkeypatch):
    ops = {**dispatcher.build_op_table(), "crash": AsyncMock(side_effect=KeyError("bug"))}
    monkeypatch.setattr(dispatcher, "build_op_table", lambda: ops)
    async with daemon(home, why_not_user=Mock(side_effect=KeyError("bug"))) as running:
        async with ControlClient(running.path) as client:
            client.send(hello(role="link"))
            assert not await client.read_to_eof()
        assert (await request_like_script(running.path, "crash", {}))["code"] == "handler_error"
        assert "error" not in await request_like_script(running.path, "ping", {})


async def test_requests_beyond_the_connections_limit_wait_and_a_refusal_keeps_its_text(home, monkeypatch):
    monkeypatch.setattr("sot_tui.engine.control_socket.ops.connection.PENDING_LIMIT", 1)
    ops = {"slow": SlowHandler(OpReply({})), "refused": AsyncMock(side_effect=RefusedError("not now"))}
    monkeypatch.setattr(dispatcher, "build_op_table", lambda: ops)
    async with daemon(home) as running, ControlClient(running.path) as client:
        client.send(hello() + request("slow", {}) * 2)
        assert (await client.ask("refused", {}))["error"] == "refused payload: not now"
    assert ops["slow"].most_running == 1


async def test_next_client_is_served_after_an_accept_or_a_peer_check_fails(home, monkeypatch):
    accept = listener.accept_connection
    failures = [OSError(errno.EMFILE, "Too many open files")]

    async def accept_after_failure(bound):
        if failures:
            raise failures.pop()
        return await accept(bound)

    monkeypatch.setattr(acceptor, "ACCEPT_PAUSE_SECS", 0)
    monkeypatch.setattr(listener, "accept_connection", accept_after_failure)
    monkeypatch.setattr(peers, "get_peer_pid", Mock(side_effect=[OSError, os.getpid()]))
    async with daemon(home) as running:
        async with ControlClient(running.path) as client:
            assert not await client.read_to_eof()
        assert "error" not in await request_like_script(running.path, "ping", {})


def test_socket_path_that_is_too_long_or_holds_another_kind_of_socket_is_refused(home):
    with pytest.raises(RefusedError, match="could not listen"):
        listener.open_control_socket(home, f"{home.path}/{'x' * 120}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
        other.bind(path := f"{home.path}/sock")
        with pytest.raises(RefusedError, match="could not be looked at"):
            listener.open_control_socket(home, path)
    assert os.path.lexists(path)
