"""The page's HTTP routes. textual-serve provides the terminal script, its font and the web socket to a dashboard."""

import asyncio
import os
from pathlib import Path
from string import Template

from aiohttp import web
from textual_serve.server import Server

from sot_tui.base.config import load_config
from sot_tui.web.key_bar import render_key_bar

_FOLDER = Path(__file__).parent


def create_page_app(command: str) -> web.Application:
    """Return the web application that runs `command` once for each open page. It does no authentication."""
    server = Server(command)
    template = Template((_FOLDER / "index.html").read_text("utf-8"))

    async def serve_page(_: web.Request) -> web.Response:
        config = await asyncio.to_thread(load_config, os.environ)
        page = template.substitute(key_bar=render_key_bar(config))
        return web.Response(text=page, content_type="text/html", headers={"Cache-Control": "no-store"})

    app = web.Application()
    app.router.add_get("/", serve_page)
    app.router.add_get("/ws", server.handle_websocket)
    app.router.add_static("/static", server.statics_path)
    app.router.add_static("/assets", _FOLDER / "assets")
    return app
