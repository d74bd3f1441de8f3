"""`sot-tui web` admits only the user's own browser, once, and is read-only unless asked."""

import asyncio
import os
import signal

import aiohttp
import pytest
from aiohttp.test_utils import make_mocked_request
from yarl import URL

from sot_tui.base.process_backends import procfs
from sot_tui.web import server

pytestmark = pytest.mark.guard


@pytest.fixture
async def address(monkeypatch):
    """Serve a page that shows the command that a dashboard would run, and return the printed address."""

    def create_page_app(command):
        async def show_command(_request):
            return aiohttp.web.Response(text=command)

        app = aiohttp.web.Application()
        app.router.add_get("/", show_command)
        return app

    loop = asyncio.get_running_loop()
    printed = loop.create_future()
    handlers = {}
    monkeypatch.setattr(server, "create_page_app", create_page_app)
    monkeypatch.setattr(server, "write_stdout", printed.set_result)
    monkeypatch.setattr(loop, "add_signal_handler", handlers.__setitem__)
    monkeypatch.setattr(procfs, "find_tcp_socket_owners", lambda *_: {0})
    serving = asyncio.create_task(server._serve_dashboard(0, writes=False))
    yield URL((await printed).strip())
    handlers[signal.SIGTERM]()
    await serving


async def test_page_is_refused_to_anything_but_the_first_browser(address, monkeypatch):
    async def get(url, **headers):
        async with browser.get(url, headers=headers, allow_redirects=False) as response:
            await response.read()
            return response

    assert address.host == "127.0.0.1"
    async with aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar()) as browser:
        assert (await get(address.with_query(token="guess"))).status == 403
        admitted = await get(address)
        assert (await get(address)).status == 403
        cookie = admitted.cookies["sot-pass"]
        page = address.with_path(admitted.headers["Location"])
        assert (cookie["httponly"], cookie["samesite"], cookie["path"]) == (True, "Strict", page.path)
        own = {"Cookie": f"sot-pass={cookie.value}"}
        shown = await get(page, **own)
        assert (await shown.text()).endswith("--readonly")
        assert "frame-ancestors 'none'" in shown.headers["Content-Security-Policy"]
        for headers in ({}, own | {"Host": "example.org"}, own | {"Origin": "http://127.0.0.1:1"}):
            assert (await get(page, **headers)).status == 403, headers
        monkeypatch.setattr(procfs, "find_tcp_socket_owners", lambda *_: {os.geteuid() + 1})
        assert (await get(page, **own)).status == 403


async def test_request_from_an_unknown_sender_counts_as_coming_from_another_user(monkeypatch):
    monkeypatch.setattr(procfs, "find_tcp_socket_owners", lambda *_: set())
    request = make_mocked_request("GET", "/")
    request.transport.get_extra_info.side_effect = lambda *_: None
    assert server._is_from_another_os_user(request)
