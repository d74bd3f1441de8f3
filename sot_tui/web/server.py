"""`sot-tui web`: serve the dashboard to a local browser. Requires the `sot-tui[web]` extra.

Anyone who opens the page acts as the user. So the server listens only on loopback, admits only the browser that
presents the one-time token, and checks Host and Origin to keep other sites out. It is read-only without `--write`. Each
page runs its own dashboard process, connected to the same engine.

Browsers send a host's cookies to all its ports, so the page and its cookie are under a secret path.
Behind an ssh tunnel the browser sees another port, so the page has only relative URLs.
"""

import asyncio
import hmac
import re
import secrets
import shlex
import signal
import sys

lazy from aiohttp import web
lazy from aiohttp.typedefs import Handler, Middleware

from sot_tui.base import options, peers
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_stderr, write_stdout
lazy from sot_tui.web.routes import create_page_app

USAGE = """\
Examples:
  sot-tui web                   serve a read-only dashboard to a browser on this machine; open the address it prints
  sot-tui web --write           the same, with every action enabled
  sot-tui web --port 8123       on a port of your choice, as an ssh tunnel needs

Usage: sot-tui web [--write] [--port N]

Needs the extra: add [web] to the wheel or folder that you install from, as in pipx install --force '.[web]'.
It listens only on 127.0.0.1, and its address works once, in one browser.
From another machine or a phone, run ssh -L 9000:127.0.0.1:8123 HOST and open the address with 9000 as its port.
"""
_HOST = "127.0.0.1"
_PORTS = range(1 << 16)
_LOOPBACK_HOST = re.compile(r"(?:127\.0\.0\.1|localhost|\[::1\])(?::[0-9]{1,5})?")
"""The accepted Host headers. A tunnel may change the port; any other name could be a site that rebinds its DNS."""
_SHUTDOWN_SECS = 2.0
_SECURITY_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "same-origin",
    "Cross-Origin-Opener-Policy": "same-origin",
}
_WRONG_HOST = "Open this page as 127.0.0.1 or localhost. From another machine, use an ssh tunnel.\n"
_NOT_ADMITTED = "This page is opened once, by the address that sot-tui web printed.\n"


def main(argv: list[str]) -> int:
    """Run `sot-tui web`: serve the dashboard to a browser until a signal arrives.

    Exit codes: 0, 1 (the `web` extra is not installed, or the port cannot be opened), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands = args.positionals
    port = values.get("--port", "0")
    if operands or not port.isdecimal() or int(port) not in _PORTS:
        raise options.CommandLineError("say --write, or --port and a number")
    try:
        return asyncio.run(_serve_dashboard(int(port), writes=args.has_option("--write")))
    except ImportError:
        print_stderr(
            "sot-tui web: the extra is not installed; install again with it, as in pipx install --force '.[web]'"
        )
    except OSError as error:
        print_stderr(f"sot-tui web: {_HOST}:{port}: {error.strerror or error}")
    return ExitCode.FAILED


async def _serve_dashboard(port: int, *, writes: bool) -> int:
    auth = _BrowserAuthenticator()
    app = web.Application(middlewares=[auth.create_middleware()])
    app.on_response_prepare.append(auth.add_security_headers)
    app.add_subapp(
        auth.path, create_page_app(f"{shlex.quote(sys.executable)} -P -m sot_tui{'' if writes else ' --readonly'}")
    )
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=_SHUTDOWN_SECS)  # a log would hold the token
    await runner.setup()
    stopped = asyncio.Event()
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(signum, stopped.set)
    try:
        await web.TCPSite(runner, _HOST, port).start()
        _, bound_port, *_ = runner.addresses[0]
        address = f"{_HOST}:{bound_port}"
        write_stdout(f"http://{address}/?token={auth.token}\n")
        print_stderr(f"sot-tui web: {'every action is enabled' if writes else 'read-only'}. Ctrl+C stops it")
        print_stderr(f"From another machine: ssh -L 9000:{address} HOST, then open the address with 9000 as its port")
        await stopped.wait()
    finally:
        await runner.cleanup()
    return ExitCode.OK


class _BrowserAuthenticator:
    """Admits only same-origin requests from the first browser that presented the one-time token."""

    def __init__(self) -> None:
        self.token = secrets.token_urlsafe(32)
        self.path = f"/{secrets.token_urlsafe(32)}/"
        self._cookie = secrets.token_urlsafe(32)
        self._token_used = False

    def create_middleware(self) -> Middleware:
        """Return the middleware that authenticates every request."""

        @web.middleware
        async def authenticate_request(request: web.Request, handler: Handler) -> web.StreamResponse:
            if not _LOOPBACK_HOST.fullmatch(request.headers.get("Host", "")):
                return web.Response(status=403, text=_WRONG_HOST)
            if self._is_same_origin(request) and not _is_from_another_os_user(request):
                # Both secrets are compared at once and in constant time, so that neither can be guessed alone.
                credentials = request.path[: len(self.path)] + request.cookies.get("sot-pass", "")
                if hmac.compare_digest(credentials.encode(errors="replace"), (self.path + self._cookie).encode()):
                    return await handler(request)
                token = request.query.get("token", "")
                if (
                    not self._token_used
                    and request.path == "/"
                    and hmac.compare_digest(token.encode(), self.token.encode())
                ):
                    self._token_used = True
                    redirect = web.Response(status=303, headers={"Location": self.path})
                    redirect.set_cookie("sot-pass", self._cookie, httponly=True, samesite="Strict", path=self.path)
                    return redirect
            return web.Response(status=403, text=_NOT_ADMITTED)

        return authenticate_request

    async def add_security_headers(self, _: web.Request, response: web.StreamResponse) -> None:
        """Add headers that forbid external resources and framing, and keep the secret path out of referrers."""
        response.headers.update(_SECURITY_HEADERS)

    def _is_same_origin(self, request: web.Request) -> bool:
        """Return whether the Origin header, if present, is the address that was requested, including its port."""
        return request.headers.get("Origin") in {None, f"http://{request.host}"}


def _is_from_another_os_user(request: web.Request) -> bool:
    """Return whether another OS user sent the HTTP request.

    Checking the login token is not enough, because any user can read it in the browser's command line.
    """
    caller = request.get_extra_info("peername")
    listener = request.get_extra_info("sockname")
    return not caller or peers.is_loopback_peer_other_user(caller, listener)
