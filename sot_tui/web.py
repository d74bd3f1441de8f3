"""`sot-tui web`: the same dashboard in a browser of this machine, by the optional extra `sot-tui[web]`.

Whoever opens the page is the person, so it is served on the loopback alone, to the one browser that came with the
one-time token, and only to a page of its own: another site cannot reach it by a name of its own or by the socket. It
looks only, unless it is asked to do more. Each page is a dashboard process of its own, at the one engine.

A browser gives a cookie to every port of a host, so the page and its cookie lie below a secret path (decision 0042).
"""

from __future__ import annotations

import asyncio
import hmac
import re
import secrets
import shlex
import signal
import sys
from typing import TYPE_CHECKING

from sot_tui.base import options, peers
from sot_tui.base.errors import Exit
from sot_tui.verbs.shared.console import misused, say, tell

if TYPE_CHECKING:
    from aiohttp import web
    from aiohttp.typedefs import Handler, Middleware

USAGE = """\
Examples:
  sot-tui web                   serve a read-only dashboard to a browser on this machine; open the address it prints
  sot-tui web --write           the same, with every action enabled
  sot-tui web --port 8123       on a port of your choice

Usage: sot-tui web [--write] [--port N]

Needs the extra: add [web] to the wheel or folder that you install from, as in pipx install --force '.[web]'.
It listens only on 127.0.0.1, and its address works once, in one browser.
"""
_HOST = "127.0.0.1"
_PORTS = range(1 << 16)
_OUTSIDE_FONT = re.compile(r'<link\b[^>]*"https://[^>]*>')
_OWN_FONT = (
    '<style>@font-face {font-family: "Roboto Mono"; src: url(static/fonts/RobotoMono-VariableFont_wght.ttf)}</style>'
)


def main(argv: list[str]) -> int:
    """Serve until a signal; the exit code is 0, 1 (the extra is missing, or nothing could listen) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    said = values.get("--port", "0")
    if wrong or words or not said.isdecimal() or int(said) not in _PORTS:
        return misused(USAGE, f"sot-tui web: {wrong or 'say --write, or --port and a number'}")
    try:
        return asyncio.run(_serve(int(said), writes=given.has("--write")))
    except ImportError:
        tell("sot-tui web: the extra is not installed; install again with it, as in pipx install --force '.[web]'")
    except OSError as error:
        tell(f"sot-tui web: {_HOST}:{said}: {error.strerror or error}")
    return Exit.FAILED


async def _serve(port: int, *, writes: bool) -> int:
    from aiohttp import web  # noqa: PLC0415  (the extra may be missing)
    from textual_serve.server import Server  # noqa: PLC0415  (as above)

    command = f"{shlex.quote(sys.executable)} -m sot_tui{'' if writes else ' --readonly'}"
    server = Server(command, host=_HOST, port=port, title="sot")
    door = _Door()
    page = await server._make_app()  # noqa: SLF001  (its own way to run says every address, tokens included, in a log)
    page.on_startup.clear()
    app = web.Application(middlewares=[door.guard()])
    app.on_response_prepare.append(door.confine)
    app.add_subapp(door.path, page)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    ended = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, ended.set)
    try:
        await web.TCPSite(runner, _HOST, port).start()
        place = f"{_HOST}:{runner.addresses[0][1]}"
        server.public_url = door.origin = f"http://{place}"
        say(f"{door.origin}/?token={door.token}\n")
        tell(f"sot-tui web: it {'does all that a dashboard does' if writes else 'looks only'}; Ctrl+C ends it")
        await ended.wait()
    finally:
        await runner.cleanup()
    return Exit.OK


class _Door:
    """Who is let in: the browser that came first with the token, on a page of ours."""

    def __init__(self) -> None:
        self.token = secrets.token_urlsafe(32)
        self.origin = ""
        self.path = f"/{secrets.token_urlsafe(32)}/"
        self._pass = secrets.token_urlsafe(32)
        self._spent = False

    def guard(self) -> Middleware:
        """Return what every request goes through."""
        from aiohttp import web  # noqa: PLC0415  (the extra may be missing)

        @web.middleware
        async def let_in(request: web.Request, handler: Handler) -> web.StreamResponse:
            if self._is_of_a_page_of_ours(request) and not _is_of_another_account(request):
                shown = request.path[: len(self.path)] + request.cookies.get("sot-pass", "")
                if hmac.compare_digest(shown.encode(errors="replace"), (self.path + self._pass).encode()):
                    answer = await handler(request)
                    if request.path == self.path and isinstance(answer, web.Response):
                        answer.text = _OUTSIDE_FONT.sub(_OWN_FONT, answer.text or "")
                    return answer
                said = request.query.get("token", "")
                if not self._spent and request.path == "/" and hmac.compare_digest(said.encode(), self.token.encode()):
                    self._spent = True
                    opened = web.HTTPSeeOther(self.path)
                    opened.set_cookie("sot-pass", self._pass, httponly=True, samesite="Strict", path=self.path)
                    return opened
            return web.Response(status=403, text="This page is opened once, by the address that sot-tui web printed.\n")

        return let_in

    async def confine(self, _: web.Request, answer: web.StreamResponse) -> None:
        """Let the page load nothing from elsewhere, stand in no frame, and tell nobody its path."""
        answer.headers["Content-Security-Policy"] = (
            f"default-src 'self' 'unsafe-inline' data:; connect-src ws{self.origin.removeprefix('http')}; "
            "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        )
        answer.headers["Referrer-Policy"] = "same-origin"
        answer.headers["Cross-Origin-Opener-Policy"] = "same-origin"

    def _is_of_a_page_of_ours(self, request: web.Request) -> bool:
        """Tell whether it names this very server, and comes from no other site's page."""
        origin = request.headers.get("Origin")
        return request.host == self.origin.removeprefix("http://") and origin in {None, self.origin}


def _is_of_another_account(request: web.Request) -> bool:
    """Tell whether somebody else calls: every account can read the token in a browser's command line."""
    caller, listener = request.get_extra_info("peername"), request.get_extra_info("sockname")
    return not caller or peers.is_foreign_on_loopback(caller, listener)
