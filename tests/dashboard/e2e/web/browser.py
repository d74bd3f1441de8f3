"""Headless Chromium for the tests of `sot-tui web`, and a port forwarder like that of `ssh -L`."""

import asyncio
import base64
import json
import re
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import aiohttp
import pyte

from tests.support.e2e.terminal import CLICK_GAP_SECS
from tests.support.polling import eventually
from tests.support.programs import require_program

DEADLINE_S = 60.0
TAP_ATTEMPTS = 8


class Browser:
    """A headless Chromium page, driven over the DevTools protocol. `screen` mirrors the terminal that it shows."""

    def __init__(self, websocket: aiohttp.ClientWebSocketResponse) -> None:
        self.websocket = websocket
        self.last_id = 0
        self.requested_urls: list[str] = []
        self.load_errors: list[str] = []
        self.results: dict[int, Any] = {}
        self.screen = pyte.Screen(80, 24)
        self.stream = pyte.ByteStream(self.screen)

    async def read_events(self) -> None:
        async for message in self.websocket:
            event = json.loads(message.data)
            if "id" in event:
                self.results[event["id"]] = event.get("result")
            elif event["method"] == "Network.requestWillBeSent":
                self.requested_urls.append(event["params"]["request"]["url"])
            elif event["method"] == "Network.loadingFailed":
                self.load_errors.append(event["params"]["errorText"])
            elif event["method"] == "Network.webSocketFrameReceived":
                frame = event["params"]["response"]
                data = base64.b64decode(frame["payloadData"]) if frame["opcode"] == 2 else b""
                self.stream.feed(data)
            elif event["method"] == "Network.webSocketFrameSent":
                match = re.search(
                    r'\["resize",\{"width":(\d+),"height":(\d+)', event["params"]["response"]["payloadData"]
                )
                if match:
                    self.screen.resize(int(match[2]), int(match[1]))

    async def call_devtools(self, method: str, **params: object) -> Any:
        self.last_id += 1
        number = self.last_id
        await self.websocket.send_json({"id": number, "method": method, "params": params})
        await self.until(lambda: number in self.results, method)
        return self.results[number]

    async def until(self, condition: Callable[[], object], description: str) -> None:
        await eventually(condition, lambda: "\n".join([description, *self.screen.display]), pause=0.2)

    def row_of(self, text: str) -> int:
        return next((index for index, line in enumerate(self.screen.display) if text in line), -1)

    async def click(self, text: str, condition: Callable[[], object]) -> None:
        """Click a line until `condition` is true. A line may move while the page loads, and then ignores clicks."""
        async with asyncio.timeout(DEADLINE_S):
            while not condition():
                await self._click(self.row_of(text))
                await asyncio.sleep(CLICK_GAP_SECS)

    async def evaluate(self, expression: str) -> Any:
        return (await self.call_devtools("Runtime.evaluate", expression=expression, returnByValue=True))["result"].get(
            "value"
        )

    async def until_true(self, expression: str) -> None:
        """Wait until a JavaScript expression is truthy."""
        await eventually(lambda: self.evaluate(f"Boolean({expression})"), expression, pause=0.2)

    async def wait_for_text(self, text: str) -> None:
        await self.until(lambda: self.row_of(text) >= 0, text)

    async def emulate_phone(self, height: int = 750) -> None:
        """Emulate a touch screen that is 390 px wide. An on-screen keyboard makes it shorter."""
        await self.call_devtools("Emulation.setTouchEmulationEnabled", enabled=True)
        await self.call_devtools(
            "Emulation.setDeviceMetricsOverride", width=390, height=height, deviceScaleFactor=1, mobile=True
        )

    async def bounding_box(self, element: str) -> dict[str, float]:
        return await self.evaluate(f"{element}.getBoundingClientRect().toJSON()")

    async def locate(self, text: str) -> dict[str, float]:
        """Return the page coordinates of the middle of `text` in the terminal."""
        await self.wait_for_text(text)
        box = await self.bounding_box("document.querySelector('.xterm-screen')")
        row = self.row_of(text)
        column = self.screen.display[row].index(text) + len(text) / 2
        return {
            "x": box["left"] + column * box["width"] / self.screen.columns,
            "y": box["top"] + (row + 0.5) * box["height"] / self.screen.lines,
        }

    async def touch(self, start: dict[str, float], *moves: dict[str, float]) -> None:
        """Put a finger down, move it and lift it. All events are sent at once, to avoid a long press."""
        steps = [("touchStart", [start]), *(("touchMove", [move]) for move in moves), ("touchEnd", [])]
        now = time.time()
        await asyncio.gather(
            *(
                self.call_devtools("Input.dispatchTouchEvent", type=kind, touchPoints=points, timestamp=now)
                for kind, points in steps
            )
        )

    async def select(self, text: str) -> None:
        """Tap a list entry until it is selected, because an entry that has just moved ignores taps."""
        for _ in range(TAP_ATTEMPTS):
            await asyncio.sleep(CLICK_GAP_SECS)
            await self.touch(await self.locate(text))
            with suppress(TimeoutError):
                async with asyncio.timeout(DEADLINE_S / TAP_ATTEMPTS):
                    return await self.wait_for_text(f"▌{text}")
        return await self.wait_for_text(f"▌{text}")

    async def tap_button(self, label: str) -> None:
        """Tap a button and wait for its click event."""
        button = f"[...document.querySelectorAll('button')].find(one => one.firstChild.data == '{label}')"
        await self.evaluate(f"window.clicked = false; {button}.addEventListener('click', () => clicked = true)")
        box = await self.bounding_box(button)
        await self.touch({"x": box["left"] + box["width"] / 2, "y": box["top"] + box["height"] / 2})
        await self.until_true("window.clicked !== false")

    async def compose(self, *stages: str) -> None:
        """Change the word being composed, as Android's keyboards do, without any key event."""
        for text in stages:
            await self.call_devtools(
                "Input.imeSetComposition", text=text, selectionStart=len(text), selectionEnd=len(text)
            )

    async def _click(self, row: int) -> None:
        box = "JSON.stringify(document.querySelector('.xterm-screen').getBoundingClientRect())"
        bounds = json.loads((await self.call_devtools("Runtime.evaluate", expression=box))["result"]["value"])
        x = bounds["left"] + 100
        y = bounds["top"] + (row + 0.5) * bounds["height"] / self.screen.lines
        for kind in ("mousePressed", "mouseReleased"):
            await self.call_devtools("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)


@asynccontextmanager
async def browser(address: str, folder: Path, *, phone: bool = False) -> AsyncIterator[Browser]:
    """Start Chromium and open `address` in a new page."""
    chromium = require_program("chromium", "chromium-browser", "google-chrome")
    flags = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--remote-debugging-port=0"]
    process = await asyncio.create_subprocess_exec(
        chromium,
        *flags,
        f"--user-data-dir={folder}",
        "--no-startup-window",
        "--disable-3d-apis",  # WebGL in software is slow, and the terminal draws on a 2D canvas anyway
        "--no-proxy-server",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
        "--disable-background-networking",
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        assert process.stderr is not None
        async with asyncio.timeout(DEADLINE_S):
            while not (match := re.search(rb"ws://(127\.0\.0\.1:\d+)/", await process.stderr.readline())):
                pass
        async with aiohttp.ClientSession() as session:
            # Its first page may not be listed yet.
            page = await (await session.put(f"http://{match[1].decode()}/json/new")).json()
            async with session.ws_connect(page["webSocketDebuggerUrl"], max_msg_size=0) as websocket:
                opened = Browser(websocket)
                event_reader = asyncio.create_task(opened.read_events())
                await opened.call_devtools("Network.enable")
                if phone:
                    await opened.call_devtools("Emulation.setFocusEmulationEnabled", enabled=True)
                    await opened.emulate_phone()
                await opened.call_devtools("Page.navigate", url=address)
                yield opened
                event_reader.cancel()
    finally:
        process.kill()
        await process.communicate()


@asynccontextmanager
async def tunnel(address: str) -> AsyncIterator[str]:
    """Forward another loopback port to the server, and return the address as it is opened there, on `localhost`."""
    target = urlsplit(address)
    connections = set()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with suppress(OSError):
                while data := await reader.read(1 << 16):
                    writer.write(data)
        finally:
            writer.close()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.add(asyncio.current_task())
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            far_reader, far_writer = await asyncio.open_connection(target.hostname, target.port)
            await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))

    listener = await asyncio.start_server(forward, "127.0.0.1", 0)
    try:
        yield target._replace(netloc=f"localhost:{listener.sockets[0].getsockname()[1]}").geturl()
    finally:
        listener.close()
        for connection in connections:
            connection.cancel()
        await asyncio.gather(*connections)
