"""Control socket ops for the daemon's status, its frontends and its accounts (docs/reference/socket.md)."""

from __future__ import annotations

import hashlib
import os
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.engine.control.admission import Role
from sot_tui.engine.ops.request import Asked, BadPayload, Control, Reply
from sot_tui.engine.rows import launch
from sot_tui.engine.rows.lane_wire import LANE
from sot_tui.wire.client import PROTOCOL

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.ops.request import Peer

TOPOLOGY_BYTES = 1 << 20
"""How many bytes of hosts.toml are hashed."""
SESSIONS_LIMIT = 1000
"""The most sessions that a frontend may report."""
_LOGIN = ".credentials.json"
"""The file that holds Claude Code's login credentials."""
_SESSION_KEYS = ("handle", "state", "summary", "status_at")


async def ping(_context: Control, _request: Asked) -> Reply:
    return Reply({"ok": True})


async def version(context: Control, _request: Asked) -> Reply:
    """Return the daemon's version and uptime, its connected clients, and its links to other machines."""
    now = context.home.clock.monotonic()
    about = {
        "app_version": context.version,
        "protocol": PROTOCOL,
        "lane_build": context.version,
        "lane_proto": LANE,
        "host": context.host,
        "hosts_toml_hash": await context.in_thread(lambda: topology_hash(context.home, context.environ)),
        "uptime_s": int(now - context.begun),
        "comm_home": context.home.path,
        "program": "sot-tui",
        "row_arguments": True,
    }
    disconnected = [{"identity": identity, "since_s": int(seconds)} for identity, seconds in context.roster.gone()]
    return Reply(
        {
            "daemon": about,
            "clients": [_client(peer) for peer in context.roster.peers()],
            "disconnected": disconnected,
            "links": (await context.roster.links())._asdict(),
        }
    )


def _client(peer: Peer) -> dict[str, object]:
    hello = peer.hello
    return {
        "client_id": hello.client_id,
        "app_version": hello.app_version,
        "protocol": hello.protocol,
        "host": hello.host,
        "role": hello.role.value,
        "instance": hello.instance,
        "name": hello.name,
        "active": peer.active,
        **({"sessions": peer.sessions} if peer.sessions else {}),
    }


def topology_hash(home: Home, environ: Mapping[str, str]) -> str:
    """Return the SHA-256 of hosts.toml, or "" if it is missing or unreadable."""
    try:
        return hashlib.sha256(home.disk.read_up_to(paths.topology_file(environ), TOPOLOGY_BYTES)).hexdigest()
    except OSError:
        return ""


async def accounts(context: Control, _request: Asked) -> Reply:
    """List the Claude Code accounts on this machine, the default one first."""
    return Reply({"accounts": await context.in_thread(lambda: _accounts(context.environ))})


def _accounts(environ: Mapping[str, str]) -> list[dict[str, object]]:
    return [
        {"name": name, "kinds": ["claude"], "logged_in": {"claude": os.path.isfile(f"{folder}/{_LOGIN}")}}
        for name, folder in launch.accounts(environ)
    ]


async def command(context: Control, request: Asked) -> Reply:
    """Broadcast a command to the frontends, and reply with how many of them it targets."""
    payload = request.record()
    target = request.text("target", "")
    frontends = [peer for peer in context.roster.peers() if peer.hello.role is Role.FE]
    targeted = [peer for peer in frontends if target in {"", peer.hello.name, peer.hello.instance}]
    target_field = {"target": target} if target else {}
    context.roster.publish(
        "fe.command", {"v": 1, "cmd": request.text("cmd"), "args": payload.get("args"), **target_field}
    )
    resolved = {"resolved_target": targeted[0].hello.name} if target and targeted else {}
    return Reply({"ok": True, **resolved, "delivered_to": len(targeted)})


async def presence(_context: Control, request: Asked) -> Reply:
    """Record that the user is active at this frontend."""
    request.peer.active = True
    return Reply({"ok": True})


async def sessions(_context: Control, request: Asked) -> Reply:
    """Record which sessions this frontend shows."""
    request.peer.sessions = _sessions(request.record().get("sessions"))
    return Reply({"ok": True})


def _sessions(value: object) -> Sequence[Mapping[str, str]]:
    if not isinstance(value, list) or len(value) > SESSIONS_LIMIT:
        raise BadPayload(f"`sessions` is no list of up to {SESSIONS_LIMIT}")
    parsed = []
    for session in value:
        if not isinstance(session, dict) or not all(isinstance(session.get(key, ""), str) for key in _SESSION_KEYS):
            raise BadPayload("`sessions` holds what is no session")
        parsed.append({key: session.get(key, "") for key in _SESSION_KEYS})
    return parsed
