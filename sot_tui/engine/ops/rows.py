"""Control socket ops that list, create, remove, view, read and type into rows, and assign their handles.

The row supervisor decides what is allowed; this module turns its results into replies (docs/reference/socket.md). Two
inputs for one row are typed one after the other, never interleaved. When an agent session acts on a row, the log names
it.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from sot_tui.agents import arguments, catalog
from sot_tui.agents.report import BLOCKED
from sot_tui.base import paths, processes
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.engine.ops.mail import unless_own_name
from sot_tui.engine.ops.request import Asked, BadPayload, Control, Reply, refusal, refused
from sot_tui.engine.ops.window_ops import origin_of, unless_person
from sot_tui.engine.rows.row import Phase, Refused, Row, Wanted
from sot_tui.fleet import prompts
from sot_tui.session import person, start_defaults
from sot_tui.wake import dialog

if TYPE_CHECKING:
    from sot_tui.comm.registry import Registry

ORIGIN_BYTES = 128
"""The maximum size of the `origin` field, which says who typed the input (docs/reference/socket.md)."""
READY_SECS = 5.0
"""How long a resumed row has to become ready for input (docs/reference/socket.md)."""
READY_POLL_SECS = 0.05


async def join(context: Control, request: Asked) -> Reply:
    """Assign a handle to a row. For a process outside any row, only check that no row holds it.

    See docs/reference/socket.md.
    """
    row, handle = request.text("workspace_id", ""), request.text("handle")
    if row:
        if denied := await unless_own_name(context, request, handle):
            return denied
        previous_holder = context.rows.find(context.rows.holder_of(handle))
        error = await context.rows.declare(row, handle)
        if error is None and previous_holder and previous_holder.id != row:
            _log(context, await _author(context, request), f"took @{handle} from", previous_holder)
        new_holder = context.rows.find(row) if error is None else None
        if new_holder and await context.in_thread(lambda: processes.row_of(request.peer.pid)) != new_holder.id:
            _log(context, await _author(context, request), f"gave @{handle} to", new_holder)
        return refusal(error) if error is not None else Reply({"ok": True})
    if not names.is_file_safe(handle):
        return refused("bad_handle", f'invalid handle: "{handle}"')
    holder = context.rows.holder_of(handle)
    if not holder:
        return Reply({"ok": True})
    return refused("held_by_row", f"@{handle} is held by a row", held_by_row=holder, row=holder)


async def listed(context: Control, _request: Asked) -> Reply:
    """Return every row except side shells, with the state from its registry entry (docs/reference/socket.md)."""
    read_result = await context.in_thread(lambda: registry.read(context.home))
    parsed = None if isinstance(read_result, registry.Unread) else read_result
    return Reply({"workspaces": [_object(context, row, parsed) for row in context.rows.listed() if not row.beside]})


async def create(context: Control, request: Asked) -> Reply:
    """Create a row and start its agent (docs/reference/socket.md)."""
    wanted = Wanted(
        label=request.text("label"),
        root=request.text("project_root"),
        agent=request.text("agent", ""),
        autostart_claude=request.switch("autostart_claude"),
        agent_name=request.text("agent_name", ""),
        task=request.text("task", ""),
        account="" if request.text("account", "") == "default" else request.text("account", ""),
        runtime=request.text("runtime", ""),
        folder=request.text("folder", ""),
        # A request from another machine arrives through sshd, whose environment is not the user's terminal's.
        asker=request.peer.pid if request.peer.hello.host.lower() == context.host.lower() else 0,
        arguments=_arguments(request),
        replaces_ended=request.switch("replace_ended"),
    )
    if denied := await unless_own_name(context, request, wanted.agent_name):
        return denied
    author = await _author(context, request)
    from_user = bool(wanted.asker) and not author
    table = catalog.table_of(wanted.agent or catalog.DEFAULT.key)
    if problem := arguments.problem(table, wanted.arguments, from_user=from_user):
        return refused("bad_arguments", problem)
    row = await context.rows.create(wanted)
    if isinstance(row, Refused):
        return refusal(row)
    _log(context, author, "started", row)
    if from_user:
        choice = (row.root, row.agent, row.arguments if "arguments" in request.record() else None)
        try:
            await context.in_thread(lambda: start_defaults.remember(context.home, context.environ, *choice))
        except SotError as error:
            context.told(error.sentence, False)
    created = {"workspace_id": row.id, "slug": row.slug, "label": row.label, "project_root": row.root}
    return Reply({**created, "session_name": row.session_name}, context.roster.revision)


def _arguments(request: Asked) -> tuple[str, ...]:
    values = request.record().get("arguments", [])
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise BadPayload("arguments must be a list of strings")
    return tuple(values)


async def destroy(context: Control, request: Asked) -> Reply:
    """Stop a row's process, verify that it has ended, and remove the row (docs/reference/socket.md)."""
    key = request.text("workspace_id")
    row = context.rows.find(key)
    if row is None:
        return _unknown(key)
    author = await _author(context, request)
    result = await context.rows.destroy(row.id)
    _log(context, author, "tried to remove" if isinstance(result, Refused) else "removed", row)
    if isinstance(result, Refused):
        return refusal(result)
    removed = {"workspace_id": row.id, "slug": row.slug, "label": row.label}
    return Reply({**removed, "tmux_killed": False, "toml_removed": True}, context.roster.revision)


async def activate(context: Control, request: Asked) -> Reply:
    """Handle the user viewing a row. Its `done` flag is cleared only if the request sets `read`.

    See docs/reference/socket.md.
    """
    key, read = request.text("workspace_id", ""), request.switch("read")
    row = context.rows.find(key) if key else None
    if row is None:
        return Reply({})
    if read:
        await context.rows.viewed(row.id)  # first, so that no later request overtakes it
        _log(context, await _author(context, request), "marked as viewed", row)
    return Reply({"workspace_id": row.id})


class Typing:
    """The op that types into a row. A lock per row keeps concurrent inputs from interleaving."""

    def __init__(self) -> None:
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def __call__(self, context: Control, request: Asked) -> Reply:
        """Type bytes into a row, followed by Enter if requested (docs/reference/socket.md)."""
        key, enter = request.text("workspace_id"), request.switch("enter")
        row = context.rows.find(key)
        if row is None:
            return _unknown(key)
        try:
            data = base64.b64decode(request.text("data_b64"), validate=True)
        except (binascii.Error, ValueError):
            return refused("bad_request", "data_b64 is no standard base64")
        if len(request.text("origin", "").encode()) > ORIGIN_BYTES:
            return refused("bad_origin", f"origin is longer than {ORIGIN_BYTES} bytes")
        if not data and not enter:
            return Reply({"ok": True, "runtime": "capsule", "bytes": 0, "enter": "not_sent"})
        lock = self._turns.setdefault(row.id, asyncio.Lock())
        async with lock:
            author = await _author(context, request)
            reply = await self._typed(context, request, row, data, by_session=bool(author))
            _log(context, author, "typed into" if reply.payload.get("ok") else "tried to type into", row)
            return reply

    @staticmethod
    async def _typed(context: Control, request: Asked, row: Row, data: bytes, *, by_session: bool) -> Reply:
        if await _is_stopped(context, row.id):
            resumed = await context.rows.resume(row.id)
            if isinstance(resumed, Refused):
                return refused("capsule_not_ready", resumed.sentence, phase=row.phase.value)
            await _until_ready(context, row.id)
        fleet_row = context.client.fleet.rows.get(row.id)
        if fleet_row and by_session:  # the fleet learns of a dialog a moment after it is drawn
            snapshot = await context.rows.screen(row.id)
            if not isinstance(snapshot, Refused) and dialog.read(snapshot.screen):
                fleet_row = fleet_row._replace(screen=fleet_row.screen._replace(state=BLOCKED))
        # In an agent's terminal a key answers a dialog or becomes a prompt.
        is_guarded = fleet_row and (fleet_row.report.asks or fleet_row.screen.asks or prompts.agent_in(fleet_row))
        if (is_guarded or row.agent != catalog.SHELL.key) and (denied := await unless_person(context, request.peer)):
            context.client.log_refusal(
                f"typing into '{row.slug}'", origin_of(request.peer), str(denied.payload["error"])
            )
            return denied
        result = await context.rows.type(row.id, data, enter=request.switch("enter"))
        if isinstance(result, Refused):
            return refusal(result)
        return Reply({"ok": True, "runtime": "capsule", "bytes": result.count, "enter": result.enter})


async def screen(context: Control, request: Asked) -> Reply:
    """Return the text and cursor position of a row's terminal (docs/reference/socket.md)."""
    snapshot = await context.rows.screen(request.text("workspace_id"))
    if isinstance(snapshot, Refused):
        return refusal(snapshot)
    terminal = snapshot.screen
    lines = ["".join(cell.data for cell in row).rstrip(" ") for row in terminal.rows]
    cursor = {"row": terminal.cursor_y, "col": terminal.cursor_x}
    return Reply(
        {"runtime": "capsule", "cols": terminal.columns, "rows": terminal.lines, "lines": lines, "cursor": cursor}
    )


def changed(action: str, row: Row) -> dict[str, object]:
    """Return the payload of a `workspace.changed` event (docs/reference/socket.md)."""
    return {"action": action, "slug": row.slug, "workspace_id": row.id}


async def _author(context: Control, request: Asked) -> str:
    """Describe the calling agent session for the log, by its pid rather than its hello. Return "" for the user."""
    pid = request.peer.pid
    row_id, reason = await context.in_thread(
        lambda: (processes.row_of(pid), person.why_not(context.home, context.environ, pid))
    )
    if row_id and (row := context.rows.find(row_id)):
        return f"process {pid} of agent '{row.slug}'"
    return f"process {pid} ({reason})" if reason else ""


def _log(context: Control, author: str, action: str, row: Row) -> None:
    if author:
        context.told(f"{author} {action} agent '{row.slug}'", True)


async def _is_stopped(context: Control, row_id: str) -> bool:
    """Return whether a row is stopped. Waits up to `READY_SECS` if the rows have not been checked since startup."""
    deadline = context.home.clock.monotonic() + READY_SECS
    while True:
        row = context.rows.find(row_id)
        if row is None or row.phase is not Phase.STOPPED:
            return False
        if context.rows.began:
            return True
        if context.home.clock.monotonic() >= deadline:
            return False
        await asyncio.sleep(READY_POLL_SECS)


async def _until_ready(context: Control, row_id: str) -> None:
    """Wait up to `READY_SECS` for a row to finish starting. The caller's next step reports a row that is not ready."""
    deadline = context.home.clock.monotonic() + READY_SECS
    while context.home.clock.monotonic() < deadline:
        row = context.rows.find(row_id)
        if row is None or row.phase is not Phase.STARTING:
            return
        await asyncio.sleep(READY_POLL_SECS)


def _unknown(key: str) -> Reply:
    return refused("unknown_workspace", f"unknown workspace: {key}")


def _object(context: Control, row: Row, parsed_registry: Registry | None) -> dict[str, object]:
    handle = context.rows.handle_of(row)
    entry = (parsed_registry.entry(handle) if parsed_registry is not None and handle else None) or {}
    if not registry.is_of_host(entry, context.host):
        entry = {}
    return {
        "workspace_id": row.id,
        "slug": row.slug,
        "label": row.label,
        "project_root": row.root,
        "session_name": row.session_name,
        "kernel_running": False,
        "is_default": False,
        "autostart_claude": row.agent == catalog.DEFAULT.key,
        "agent": row.agent,
        "agent_name": handle or row.agent_name,
        "agent_handle": row.agent_handle,
        "task": row.task,
        "agent_state": _text(entry, "state"),
        "agent_summary": _text(entry, "summary"),
        "agent_status_at": _text(entry, "status_at"),
        "repl_state": "not_started",
        "runtime": "capsule",
        "state_dir": paths.row_folder(context.environ, row.id),
        "phase": row.phase.value,
        **({"activation_error": row.activation_error} if row.activation_error else {}),
        "account": row.account,
    }


def _text(entry: dict[str, object], key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""
