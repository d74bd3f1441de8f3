"""`sot-tui web`: serve the dashboard to a local browser. Requires the `sot-tui[web]` extra.

Anyone who opens the page acts as the user. So the server listens only on loopback, admits only the browser that
presents the one-time token, and checks Host and Origin to keep other sites out. It is read-only without `--write`. Each
page runs its own dashboard process, connected to the same engine.

Browsers send a host's cookies to all its ports, so the page and its cookie are under a secret path (decision 0042).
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
from sot_tui.base.errors import ExitCode
from sot_tui.verbs.shared.console import print_stderr, report_usage_error, write_stdout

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
_EXTERNAL_FONT = re.compile(r'<link\b[^>]*"https://[^>]*>')
_BUNDLED_FONT = (
    '<style>@font-face {font-family: "Roboto Mono"; src: url(static/fonts/RobotoMono-VariableFont_wght.ttf)}</style>'
)


def main(argv: list[str]) -> int:
    """Serve until a signal arrives. Exit codes: 0, 1 (extra missing, or cannot listen), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    values, operands, usage_error = args.values, args.positionals, args.error
    port = values.get("--port", "0")
    if usage_error or operands or not port.isdecimal() or int(port) not in _PORTS:
        return report_usage_error(USAGE, f"sot-tui web: {usage_error or 'say --write, or --port and a number'}")
    try:
        return asyncio.run(_serve_dashboard(int(port), writes=args.has("--write")))
    except ImportError:
        print_stderr(
            "sot-tui web: the extra is not installed; install again with it, as in pipx install --force '.[web]'"
        )
    except OSError as error:
        print_stderr(f"sot-tui web: {_HOST}:{port}: {error.strerror or error}")
    return ExitCode.FAILED


async def _serve_dashboard(port: int, *, writes: bool) -> int:
    from aiohttp import web  # noqa: PLC0415  (the extra may be missing)
    from textual_serve.server import Server  # noqa: PLC0415  (as above)

    command = f"{shlex.quote(sys.executable)} -m sot_tui{'' if writes else ' --readonly'}"
    server = Server(command, host=_HOST, port=port, title="sot")
    auth = _BrowserAuthenticator()
    page = await server._make_app()  # noqa: SLF001  (its public runner logs every URL, including tokens)
    page.on_startup.clear()
    app = web.Application(middlewares=[auth.create_middleware()])
    app.on_response_prepare.append(auth.add_security_headers)
    app.add_subapp(auth.path, page)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    stopped = asyncio.Event()
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(signum, stopped.set)
    try:
        await web.TCPSite(runner, _HOST, port).start()
        address = f"{_HOST}:{runner.addresses[0][1]}"
        server.public_url = auth.origin = f"http://{address}"
        write_stdout(f"{auth.origin}/?token={auth.token}\n")
        print_stderr(f"sot-tui web: it {'does all that a dashboard does' if writes else 'looks only'}; Ctrl+C ends it")
        await stopped.wait()
    finally:
        await runner.cleanup()
    return ExitCode.OK


class _BrowserAuthenticator:
    """Admits only same-origin requests from the first browser that presented the one-time token."""

    def __init__(self) -> None:
        self.token = secrets.token_urlsafe(32)
        self.origin = ""
        self.path = f"/{secrets.token_urlsafe(32)}/"
        self._cookie = secrets.token_urlsafe(32)
        self._token_used = False

    def create_middleware(self) -> Middleware:
        """Return the middleware that authenticates every request."""
        from aiohttp import web  # noqa: PLC0415  (the extra may be missing)

        @web.middleware
        async def authenticate_request(request: web.Request, handler: Handler) -> web.StreamResponse:
            if self._is_same_origin(request) and not _is_from_another_os_user(request):
                credentials = request.path[: len(self.path)] + request.cookies.get("sot-pass", "")
                if hmac.compare_digest(credentials.encode(errors="replace"), (self.path + self._cookie).encode()):
                    response = await handler(request)
                    if request.path == self.path and isinstance(response, web.Response):
                        response.text = _EXTERNAL_FONT.sub(_BUNDLED_FONT, response.text or "")
                    return response
                token = request.query.get("token", "")
                if (
                    not self._token_used
                    and request.path == "/"
                    and hmac.compare_digest(token.encode(), self.token.encode())
                ):
                    self._token_used = True
                    redirect = web.HTTPSeeOther(self.path)
                    redirect.set_cookie("sot-pass", self._cookie, httponly=True, samesite="Strict", path=self.path)
                    return redirect
            return web.Response(status=403, text="This page is opened once, by the address that sot-tui web printed.\n")

        return authenticate_request

    async def add_security_headers(self, _: web.Request, response: web.StreamResponse) -> None:
        """Add headers that forbid external resources and framing, and keep the secret path out of referrers."""
        response.headers["Content-Security-Policy"] = (
            f"default-src 'self' 'unsafe-inline' data:; connect-src ws{self.origin.removeprefix('http')}; "
            "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        )
        response.headers["Referrer-Policy"] = "same-origin"
        response.headers["Cross-Origin-Opener-Policy"] = "same-origin"

    def _is_same_origin(self, request: web.Request) -> bool:
        """Return whether the Host header, and the Origin header if present, name this server."""
        origin = request.headers.get("Origin")
        return request.host == self.origin.removeprefix("http://") and origin in {None, self.origin}


def _is_from_another_os_user(request: web.Request) -> bool:
    """Return whether another OS user sent the request.

    The token alone cannot rule that out, because any user can read it in the browser's command line.
    """
    caller, listener = request.get_extra_info("peername"), request.get_extra_info("sockname")
    return not caller or peers.is_other_user_on_loopback(caller, listener)
