"""Control socket requests about the daemon's status, connected UIs and agent accounts (docs/reference/socket.md)."""

import hashlib
import os
from collections.abc import Mapping, Sequence

from msgspec.structs import asdict

from sot_tui.base import paths
from sot_tui.client.rpc import PROTOCOL
from sot_tui.engine.control_socket.ops.admission import ClientRole
from sot_tui.engine.control_socket.ops.request import InvalidRequestPayload, OpContext, OpReply, OpRequest
from sot_tui.engine.terminals.capsule.capsule_protocol import PROTOCOL_VERSION
from sot_tui.engine.terminals.environment import agent_accounts
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.control_socket.ops.connection import PeerConnection

TOPOLOGY_BYTES = 1 << 20
"""How many bytes of hosts.toml are hashed."""
SESSIONS_LIMIT = 1000
"""The most sessions that a frontend may report."""
_CREDENTIALS_FILE = ".credentials.json"
"""The file that holds Claude Code's login credentials."""
_SESSION_KEYS = ("handle", "state", "summary", "status_at")


async def handle_ping(_context: OpContext, _request: OpRequest) -> OpReply:
    return OpReply({"ok": True})


async def get_daemon_info(context: OpContext, _request: OpRequest) -> OpReply:
    """Return the daemon's version and uptime, its connected clients, and its links to other machines."""
    now = context.home.clock.monotonic()
    about = {
        "app_version": context.version,
        "protocol": PROTOCOL,
        "lane_build": context.version,
        "lane_proto": PROTOCOL_VERSION,
        "host": context.host,
        "hosts_toml_hash": await context.in_thread(lambda: hash_hosts_file(context.home, context.environ)),
        "uptime_s": int(now - context.started_at),
        "comm_home": context.home.path,
        "program": "sot-tui",
        "row_arguments": True,
    }
    disconnected = [
        {"identity": identity, "since_s": int(seconds)}
        for identity, seconds in context.roster.list_disconnected_clients()
    ]
    return OpReply(
        {
            "daemon": about,
            "clients": [_serialize_client_info(peer) for peer in context.roster.list_clients()],
            "disconnected": disconnected,
            "links": asdict(await context.roster.get_hub_link_status()),
        }
    )


def _serialize_client_info(peer: PeerConnection) -> dict[str, object]:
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


def hash_hosts_file(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return the SHA-256 of hosts.toml, or "" if it is missing or unreadable."""
    try:
        return hashlib.sha256(
            home.disk.read_with_size_limit(paths.hosts_file_path(environ), TOPOLOGY_BYTES)
        ).hexdigest()
    except OSError:
        return ""


async def list_accounts(context: OpContext, _request: OpRequest) -> OpReply:
    """List the Claude Code accounts on this machine, the default one first."""
    return OpReply({"accounts": await context.in_thread(lambda: _list_accounts_with_login_status(context.environ))})


def _list_accounts_with_login_status(environ: Mapping[str, str]) -> list[dict[str, object]]:
    return [
        {"name": name, "kinds": ["claude"], "logged_in": {"claude": os.path.isfile(f"{folder}/{_CREDENTIALS_FILE}")}}
        for name, folder in agent_accounts.list_accounts(environ)
    ]


async def broadcast_command_to_frontends(context: OpContext, request: OpRequest) -> OpReply:
    """Broadcast a command to the connected UIs. Reply with how many match the request's `target` name."""
    payload = request.as_dict()
    target = request.get_string("target", "")
    frontends = [peer for peer in context.roster.list_clients() if peer.hello.role is ClientRole.FE]
    targeted = [peer for peer in frontends if target in {"", peer.hello.name, peer.hello.instance}]
    target_field = {"target": target} if target else {}
    context.roster.broadcast_event(
        "fe.command", {"v": 1, "cmd": request.get_string("cmd"), "args": payload.get("args"), **target_field}
    )
    resolved = {"resolved_target": targeted[0].hello.name} if target and targeted else {}
    return OpReply({"ok": True, **resolved, "delivered_to": len(targeted)})


async def record_user_presence(_context: OpContext, request: OpRequest) -> OpReply:
    """Record that the user is active in the calling client, a user interface."""
    request.peer.active = True
    return OpReply({"ok": True})


async def record_displayed_sessions(_context: OpContext, request: OpRequest) -> OpReply:
    """Record which agent sessions the calling client is showing to the user."""
    request.peer.sessions = _parse_displayed_sessions(request.as_dict().get("sessions"))
    return OpReply({"ok": True})


def _parse_displayed_sessions(value: object) -> Sequence[Mapping[str, str]]:
    if not isinstance(value, list) or len(value) > SESSIONS_LIMIT:
        raise InvalidRequestPayload(f"`sessions` is no list of up to {SESSIONS_LIMIT}")
    parsed = []
    for session in value:
        if not isinstance(session, dict) or not all(isinstance(session.get(key, ""), str) for key in _SESSION_KEYS):
            raise InvalidRequestPayload("`sessions` holds what is no session")
        parsed.append({key: session.get(key, "") for key in _SESSION_KEYS})
    return parsed
