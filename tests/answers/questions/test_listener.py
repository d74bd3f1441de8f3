"""Taps over HTTPS, directly and through a proxy."""

import os
import select
import socket
import ssl
import subprocess
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

import pytest

from sot_tui.notify.phone.listener import PhoneTapListener, check_topic_is_readable
from sot_tui.notify.settings import PushTarget
from tests.answers.questions.ntfy_server import TOPIC, request
from tests.support.polling import until

HOST = "127.1"
"""This machine, spelled so that it is not exempt from proxies."""


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("by_proxy", [False, True])
@pytest.mark.slow
def test_https_listener_verifies_receives_resumes_and_stops(server, tmp_path, monkeypatch, by_proxy):
    class Front(BaseRequestHandler):
        def handle(self):
            if by_proxy:
                with self.request.makefile("rb") as lines:
                    while lines.readline().strip():
                        pass
                self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            with (
                suppress(OSError),
                tls.wrap_socket(self.request, server_side=True) as near,
                socket.create_connection(server.server_address) as far,
            ):
                while data := (ready := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                    (far if ready is near else near).sendall(data)

    make = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=test -addext"
    subprocess.run([*make.split(), f"subjectAltName=DNS:{HOST}"], cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    heard = []
    tls.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with ThreadingTCPServer(("127.0.0.1", 0), Front) as front:
        Thread(target=front.serve_forever, args=(0.05,), daemon=True).start()
        address = f"{HOST}:{front.server_address[1]}"
        monkeypatch.setenv("https_proxy", address * by_proxy)
        topic = PushTarget(f"https://{address}/{TOPIC}", "")
        listener = PhoneTapListener(topic, lambda _, code: heard.append(code), str)
        try:
            assert check_topic_is_readable(topic).failure_description == "the server's certificate is not trusted"
            monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
            listener.start()
            for code in "ab":
                server.hang_up()
                request("POST", server.url, code)
                until(lambda code=code: code in heard)
        finally:
            listener.stop()
            front.shutdown()
    until(lambda: not listener.is_alive())
    assert heard == ["a", "b"]
