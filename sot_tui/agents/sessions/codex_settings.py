"""Reads the permission mode under which a Codex thread runs now: from its server, or else from its log."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_timestamp, search_log_backwards
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base.clock import SystemClock
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record

_TIMEOUT_SECS = 30.0
"""Only a call of a tool waits for it. On a busy machine, giving up early would turn a message into a question."""
_READ_ONLY = frozenset({"readOnly", "read-only"})
_SANDBOXES = frozenset({*_READ_ONLY, "workspaceWrite", "workspace-write"})
"""Each as the server and as the log spell it."""


class ThreadMode(Record):
    sandbox: str
    approval_policy: str
    is_planning: bool

    @property
    def is_guarded(self) -> bool:
        # Without a sandbox, only this policy still asks before commands.
        return self.sandbox in _SANDBOXES or self.approval_policy == "untrusted"

    @property
    def may_only_read(self) -> bool:
        return self.is_planning or self.sandbox in _READ_ONLY


def _fetch_mode(socket: str, thread_id: str) -> ThreadMode:
    """Ask the server that has a thread open. Raises OSError."""
    server = WebSocket(SystemClock())
    with server.socket:
        server.set_deadline(_TIMEOUT_SECS)
        server.connect(socket)
        client = {"name": "sot-tui", "version": "1"}
        _call(server, "initialize", clientInfo=client, capabilities={"experimentalApi": True})
        server.send(method="initialized")
        thread = _call(server, "thread/read", threadId=thread_id).get("thread")
        # A resume would open a closed thread.
        if get_nested_text(thread, "status", "type") in {"", "notLoaded"}:
            raise ConnectionError("the conversation is not open")
        if not get_nested_text(thread, "preview"):
            # Only a resume tells the mode, and it needs a log. Before the first turn, this call creates one.
            _call(server, "thread/read", threadId=thread_id, includeTurns=True)
        resumed = _call(server, "thread/resume", threadId=thread_id, excludeTurns=True)
    return ThreadMode(
        sandbox=get_nested_text(resumed, "sandbox", "type"),
        approval_policy=get_str(resumed, "approvalPolicy"),
        is_planning=get_nested_text(resumed, "collaborationMode", "mode") == "plan",
    )


def fetch_mode(sockets: Iterable[str], thread_id: str) -> ThreadMode | None:
    """Return a thread's mode, or None if none of these servers has it open."""
    for socket in sockets:
        with suppress(OSError):
            return _fetch_mode(socket, thread_id)
    return None


def _call(server: WebSocket, method: str, **params: object) -> dict[str, Any]:
    server.send(id=method, method=method, params=params)
    message = server.receive()
    while message.get("id") != method:  # a notification, or a request that is for another client to answer
        message = server.receive()
    result = message.get("result")
    if not isinstance(result, dict):
        raise ConnectionError(f"it refused {method}")
    return result


def read_last_mode(transcript: str, since: float = 0.0) -> ThreadMode | None:
    """Return the mode that a thread's log has last recorded, or None if that was before `since`.

    Codex records it for each turn, and at once when the user changes it.
    """
    for record in search_log_backwards(transcript, b'"approval_policy"'):
        payload = record.get("payload")
        settings = payload if record.get("type") == "turn_context" else get_nested_value(payload, "thread_settings")
        if settings is None:
            continue
        if parse_timestamp(record.get("timestamp")) < since:
            return None
        return ThreadMode(
            sandbox=_name_logged_sandbox(settings),
            approval_policy=get_nested_text(settings, "approval_policy"),
            is_planning=get_nested_text(settings, "collaboration_mode", "mode") == "plan",
        )
    return None


def _name_logged_sandbox(settings: object) -> str:
    """The profile comes first, since Codex also calls full access with one denied file `workspace-write`."""
    profile = get_nested_value(settings, "permission_profile")
    if profile is None:
        return get_nested_text(settings, "sandbox_policy", "type")
    if get_nested_text(profile, "file_system", "type") != "restricted":
        return ""
    entries = list_or_empty(get_nested_value(profile, "file_system", "entries"))
    writable = [entry for entry in entries if get_nested_text(entry, "access") == "write"]
    if any(get_nested_text(entry, "path", "value", "kind") == "root" for entry in writable):
        return ""
    return "workspace-write" if writable else "read-only"
