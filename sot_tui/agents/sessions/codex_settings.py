"""Reads the settings under which a Codex thread runs now: from its server, or from its log while it is stopped."""

from __future__ import annotations

from contextlib import suppress

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, search_log_backwards
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base.clock import SystemClock
from sot_tui.base.jsonline import get_str
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

_TIMEOUT_SECS = 4.0
_READ_ONLY = frozenset({"readOnly", "read-only"})
_SANDBOXES = frozenset({*_READ_ONLY, "workspaceWrite", "workspace-write"})
"""Each as the server and as the log spell it."""


class ThreadMode(NamedTuple):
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


class ThreadSettings(NamedTuple):
    id: str
    mode: ThreadMode
    folder: str
    writable_folders: tuple[str, ...]
    """Those that it has besides `folder` and the temporary ones."""
    variables: Mapping[str, str]
    """What the settings add to the environment of its commands."""
    is_subagent: bool


def fetch_thread_settings(socket: str, thread_id: str) -> ThreadSettings:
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
        folder = get_str(resumed, "cwd")
        config = _call(server, "config/read", cwd=folder).get("config")
    mode = ThreadMode(
        sandbox=get_nested_text(resumed, "sandbox", "type"),
        approval_policy=get_str(resumed, "approvalPolicy"),
        is_planning=get_nested_text(resumed, "collaborationMode", "mode") == "plan",
    )
    writable = (
        *list_or_empty(resumed.get("runtimeWorkspaceRoots")),
        *list_or_empty(get_nested_value(resumed, "sandbox", "writableRoots")),
    )
    variables = get_nested_value(config, "shell_environment_policy", "set")
    return ThreadSettings(
        id=thread_id,
        mode=mode,
        folder=folder,
        writable_folders=tuple(map(str, writable)),
        variables=variables if isinstance(variables, dict) else {},
        is_subagent=bool(get_nested_text(thread, "parentThreadId")),
    )


def fetch_mode(sockets: Iterable[str], thread_id: str) -> ThreadMode | None:
    """Return a thread's mode, or None if none of these servers has it open."""
    for socket in sockets:
        with suppress(OSError):
            return fetch_thread_settings(socket, thread_id).mode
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


def read_last_mode(transcript: str) -> ThreadMode | None:
    """Return the mode of a stopped thread's last turn, in which it will be resumed."""
    for record in search_log_backwards(transcript, b'"turn_context"'):
        if record.get("type") == "turn_context":
            turn = record.get("payload")
            return ThreadMode(
                sandbox=get_nested_text(turn, "sandbox_policy", "type"),
                approval_policy=get_nested_text(turn, "approval_policy"),
                is_planning=get_nested_text(turn, "collaboration_mode", "mode") == "plan",
            )
    return None
