"""The dashboard in a browser: let in by the token once and by nothing else, and the same to look at and to click."""

import asyncio
import os
import re
import select
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import test_utils, web

from sot_tui.base.config import load_config
from sot_tui.screens.terminals.question import READ_SECS
from sot_tui.web.key_bar import render_key_bar
from tests.dashboard.e2e.web.browser import DEADLINE_S, browser, tunnel
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.screens.real_engine import entry, put_entries

pytestmark = pytest.mark.e2e

SOT_TUI = str(Path(sys.executable).with_name("sot-tui"))
DONE: dict[str, object] = {"state": "done", "done": True, "summary": "built"}


@pytest.fixture
def serve(comm_home: Path) -> Iterator[Callable[..., str]]:
    """Return what serves the page of a comm home, and returns its address."""
    put_entries(comm_home, ready=DONE)
    started: list[subprocess.Popen[str]] = []

    def start(*words: str) -> str:
        environ = {**os.environ, "SOT_SELF_HOST": "box"}
        pipe = subprocess.PIPE
        one = subprocess.Popen([SOT_TUI, "web", *words], env=environ, stdout=pipe, stderr=pipe, text=True)
        started.append(one)
        assert one.stdout is not None
        assert select.select([one.stdout], [], [], DEADLINE_S)[0], "it said no address"
        return one.stdout.readline().strip()

    yield start
    for one in started:
        one.send_signal(signal.SIGTERM)
        assert one.communicate(timeout=DEADLINE_S) is not None
        assert one.returncode == 0


def status(address: str, **headers: str) -> tuple[int, str]:
    """Ask without following, and return the status and the cookie."""

    class Stay(urllib.request.HTTPRedirectHandler):
        def redirect_request(self, *_: Any) -> None:
            return None

    try:
        asked = urllib.request.Request(address, headers=headers)
        with urllib.request.build_opener(Stay).open(asked, timeout=DEADLINE_S) as answer:
            return answer.status, answer.headers.get("Set-Cookie", "")
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.headers.get("Set-Cookie", "")


def test_only_the_first_request_with_the_token_is_admitted(serve: Callable[..., str]) -> None:
    address = serve()
    place = address.partition("/?token=")[0]
    assert re.fullmatch(r"http://127\.0\.0\.1:\d+/\?token=[\w-]{43}", address)
    for other in (f"{place}/", f"{place}/?token=x", f"{place}/ws?width=80&height=24", f"{place}/static/js/textual.js"):
        assert status(other)[0] == 403, other
    assert status(address, Host="evil.example")[0] == 403
    assert status(address, Origin="http://evil.example")[0] == 403
    code, cookie = status(address)
    assert code == 303
    assert "HttpOnly" in cookie
    assert "SameSite=Strict" in cookie
    assert status(address)[0] == 403, "the token is spent"
    mine = cookie.partition(";")[0]
    page = place + cookie.partition("Path=")[2].partition(";")[0]
    assert status(page, Cookie=mine)[0] == 200
    assert status(page)[0] == status(f"{place}/", Cookie=mine)[0] == 403, "neither opens it alone"
    assert status(f"{page}ws", Cookie=mine, Origin="http://evil.example")[0] == 403


def test_only_loopback_names_and_the_same_origin_pass_when_a_tunnel_changes_the_port(serve) -> None:
    address = serve()
    place = address.partition("/?token=")[0]
    rebound = ("evil.example:9000", "localhost.evil.example", "127.0.0.1.evil.example:9000", "localhost:9000@evil", "")
    for host in rebound:
        assert status(address, Host=host)[0] == 403, host
    code, cookie = status(address, Host="localhost:9000")
    assert code == 303, "the refusals have not spent the token"
    page = place + cookie.partition("Path=")[2].partition(";")[0]
    mine = cookie.partition(";")[0]
    for host in ("localhost:9000", "127.0.0.1:9000", "[::1]:9000", "localhost"):
        assert status(page, Cookie=mine, Host=host, Origin=f"http://{host}")[0] == 200, host
    for host in rebound:
        assert status(page, Cookie=mine, Host=host, Origin=f"http://{host}")[0] == 403, host
    for origin in ("http://localhost:3000", "http://localhost", "https://localhost:9000", place, "null", ""):
        assert status(f"{page}ws", Cookie=mine, Host="localhost:9000", Origin=origin)[0] == 403, origin
    for asset in ("assets/page.js", "static/js/textual.js"):
        assert [status(page + asset, Cookie=given)[0] for given in (mine, "")] == [200, 403]


def test_key_bar_buttons_send_the_rebound_keys() -> None:
    settings = Path(os.environ["XDG_CONFIG_HOME"], "sot/tui.toml")
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text('leave_key = "ctrl+g"\nnext_need_key = ""\n[keys]\ncommand_palette = "f2"\n')
    buttons = re.findall(r'sends="(.*?)">(.*?)<small>(\w+)', render_key_bar(load_config(os.environ)))
    assert buttons == [("%07", "^g", "leave"), ("%1BOQ", "F2", "menu")]


@pytest.mark.root
def test_token_from_another_account_is_refused_and_not_spent(serve: Callable[..., str]) -> None:
    address = serve()
    place, _, path = address.removeprefix("http://").partition("/")
    code = (
        "import os, http.client, encodings.idna; os.setuid(65534); "
        f"one = http.client.HTTPConnection('{place}'); one.request('GET', '/{path}'); print(one.getresponse().status)"
    )
    assert subprocess.check_output([sys.executable, "-ISc", code]) == b"403\n"
    assert status(address)[0] == 303


@pytest.mark.parametrize("words", [("--port", "x"), ("--port", "65536"), ("now",)])
def test_web_command_prints_the_usage_for_invalid_arguments(words: tuple[str, ...]) -> None:
    assert subprocess.run([SOT_TUI, "web", *words], capture_output=True, check=False).returncode == 2


# -- in a browser -----------------------------------------------------------------------------------------------------


@pytest.mark.stress
async def test_writable_page_shows_the_list_and_a_click_clears_done(
    serve: Callable[..., str], comm_home: Path, tmp_path: Path
) -> None:
    home = put_entries(comm_home)
    async with browser(await asyncio.to_thread(serve, "--write"), tmp_path) as page:
        await page.until(lambda: page.row_of("ready") >= 0 and page.row_of("d mark seen") >= 0, "the nav")
        await page.click("ready", lambda: "done" not in entry(home, "ready"))


async def test_read_only_page_clears_nothing_and_a_page_on_another_port_cannot_read_or_frame_it(
    serve: Callable[..., str], comm_home: Path, tmp_path: Path
) -> None:
    home = put_entries(comm_home)
    address = await asyncio.to_thread(serve)
    got = []

    async def frame(request: web.BaseRequest) -> web.Response:
        got.append(request.headers)
        return web.Response(text=f'<iframe src="{page.requested_urls[1]}"></iframe>', content_type="text/html")

    async with test_utils.RawTestServer(frame) as other, browser(address, tmp_path) as page:
        await page.until(lambda: page.row_of("ready") >= 0 and page.row_of("read-only") >= 0, "the nav")
        await page.click("ready", lambda: page.row_of("nothing was written") >= 0)
        assert entry(home, "ready")["done"] is True

        outside = [url for url in page.requested_urls if not url.startswith((address.partition("?")[0], "data:"))]
        await page.call_devtools("Runtime.evaluate", expression=f"location = '{other.make_url('/')}'")
        await page.until(lambda: got, "the other server is asked")
        assert (outside, got[0].get("Cookie"), got[0].get("Referer")) == ([], None, None)
        await page.until(lambda: "net::ERR_BLOCKED_BY_RESPONSE" in page.load_errors, "the frame is refused")


AGENT = r"""
stty -icanon -echo min 1
printf 'Allow Bash?\n\n  rm -r build\n\n❯ 1. Yes\n  2. Not now\n'
printf '\033[2J\033[Hchose %s\n' "$(dd bs=1 count=1 2>/dev/null)"
stty icanon
while read -r line; do printf '%s\n' "$line" | cat -v; done
"""


async def test_phone_answers_by_touch_and_types_by_keyboard_through_a_tunnel(
    machine, serve, comm_home: Path, tmp_path: Path
) -> None:
    machine.write("../config/sot/tui.toml", 'on_leave = "never"\n')
    command = ["sh", str(machine.write("agent", AGENT))]
    async with (
        tunnel(await asyncio.to_thread(serve, "--write")) as address,
        browser(address, tmp_path, phone=True) as page,
    ):
        await page.wait_for_text("▌✓ ready")
        await page.until_true("document.title == 'sot box: 1 needs you'")
        assert [url for url in page.requested_urls if not url.startswith((address.partition("?")[0], "data:"))] == []
        terminal = await page.bounding_box("document.querySelector('.xterm-screen')")
        key_bar = await page.bounding_box("document.querySelector('#key-bar')")
        assert 50 <= page.screen.columns <= 56, "the text is as large as the narrowest layout allows"
        assert terminal["right"] <= key_bar["right"] == 390
        assert terminal["bottom"] <= key_bar["top"] < key_bar["bottom"] == 750

        await asyncio.to_thread(until, lambda: machine.ask("ping"))
        made = await asyncio.to_thread(
            machine.run_engine_command, "create_row", label="", root=str(machine.project), agent="none", command=command
        )
        api = {"workspace_id": made["row"], "state": "blocked", "summary": "Allow Bash?", "dialog": "Allow Bash?"}
        await asyncio.to_thread(AgentInRow(machine, made["row"]).wait_for_text, "Not now")
        put_entries(comm_home, Api_box=api)
        await page.select("◆ Api")
        await page.wait_for_text("1 show question")
        await page.tap_button("1")
        await page.wait_for_text("1 2 answer")
        await asyncio.sleep(READ_SECS)
        await page.tap_button("2")
        await asyncio.to_thread(AgentInRow(machine, made["row"]).wait_for_text, "chose 2")
        put_entries(comm_home, Api_box={"workspace_id": made["row"], "state": "working", "summary": "cleaning"})
        await page.wait_for_text("▌● Api")  # no other question is open, so it stays selected

        await type_and_scroll(page)


async def type_and_scroll(page):
    await page.tap_button("Enter")
    await page.wait_for_text("back to the list")
    await page.tap_button("Keyboard")
    await page.emulate_phone(height=420)
    await page.until(lambda: page.screen.lines < 20 and page.row_of("back to the list") > 0, "a shorter dashboard")
    await page.compose("junk")
    await page.tap_button("Ctrl")
    await page.compose("u", "t", "teh", "the")  # Ctrl+U erases the line, and the keyboard corrects a word
    for label in ("Tab", "↑"):
        await page.tap_button(label)
    await page.until_true("document.activeElement.id == 'typing'")
    await page.call_devtools("Input.insertText", text="\n")
    await page.wait_for_text("^[[A")
    assert page.screen.display[page.row_of("^[[A")].split() == ["the", "^[[A"]
    await page.tap_button("F12")
    await page.wait_for_text("▌● Api")

    await page.compose("?")
    await page.wait_for_text("Keys in the list")
    await page.tap_button("Tab")
    await page.until(lambda: page.row_of("Show all keys") < 0, "all keys are shown")
    start = await page.locate("Keys in the list")
    await page.touch({**start, "y": 250}, {**start, "y": 200}, {**start, "y": 60})
    await page.until(lambda: page.row_of("Keys in the list") < 0 <= page.row_of("Help"), "the swipe scrolls")
    await page.tap_button("Esc")
    await page.until(lambda: page.row_of("Help") < 0, "Esc closes the help")
