"""Control socket requests that list, create, remove, read and type into terminals.

They also assign addresses and mark a row as viewed. The row supervisor decides what is allowed; this module turns its
results into replies (docs/reference/socket.md). Two inputs for one row are typed one after the other, never
interleaved. When an agent session acts on a row, the log names it.
"""

import asyncio
import base64
import binascii
from weakref import WeakValueDictionary

from sot_tui.agents import arguments, catalog
from sot_tui.agents.report import BLOCKED
from sot_tui.base import paths, processes
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.engine.control_socket.ops.mail import refuse_impersonation
from sot_tui.engine.control_socket.ops.request import (
    InvalidRequestPayload,
    OpContext,
    OpReply,
    OpRequest,
    build_error_reply,
    build_terminal_refusal_reply,
)
from sot_tui.engine.control_socket.ops.window_ops import identify_command_sender, refuse_unless_peer_is_user
from sot_tui.engine.terminals.recognition.live_screen import explain_live_screen
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.fleet.explanation import lines_as_json
from sot_tui.fleet.terminals import agent_kind_in_terminal
from sot_tui.identity import user_check
from sot_tui.spawn import start_defaults
from sot_tui.wake import dialog

ORIGIN_BYTES = 128
"""The maximum size of the `origin` field, which says who typed the input (docs/reference/socket.md)."""
READY_SECS = 5.0
"""How long a resumed row has to become ready for input (docs/reference/socket.md)."""
READY_POLL_SECS = 0.05


async def assign_terminal_address(context: OpContext, request: OpRequest) -> OpReply:
    """Assign an address to the agent terminal named by the request's `workspace_id`.

    Without a `workspace_id`, only check that no terminal has that address. See docs/reference/socket.md.
    """
    row = request.get_string("workspace_id", "")
    handle = request.get_string("handle")
    if row:
        return await _give_address_to_terminal(context, request, row, handle)
    if not names.is_file_safe_handle(handle):
        return build_error_reply("bad_handle", f'invalid handle: "{handle}"')
    holder = context.rows.addresses.find_row_id_by_handle(handle)
    if not holder:
        return OpReply({"ok": True})
    return build_error_reply("held_by_row", f"@{handle} is held by a row", held_by_row=holder, row=holder)


async def _give_address_to_terminal(context: OpContext, request: OpRequest, row: str, handle: str) -> OpReply:
    denied = await refuse_impersonation(context, request, handle)
    if denied:
        return denied
    previous_holder = context.rows.find_terminal(context.rows.addresses.find_row_id_by_handle(handle))
    error = await context.rows.assign_mail_address(row, handle)
    if error is not None:
        return build_terminal_refusal_reply(error)
    if previous_holder and previous_holder.id != row:
        author = await _describe_caller_for_log(context, request)
        _log_action_on_agent(context, author, f"took @{handle} from", previous_holder)
    new_holder = context.rows.find_terminal(row)
    if new_holder:
        callers_row = await context.in_thread(lambda: processes.find_row_id_of_process(request.peer.pid))
        if callers_row != new_holder.id:  # an agent that joins in its own terminal is routine
            author = await _describe_caller_for_log(context, request)
            _log_action_on_agent(context, author, f"gave @{handle} to", new_holder)
    return OpReply({"ok": True})


async def list_rows(context: OpContext, _request: OpRequest) -> OpReply:
    """Return every terminal with its registry state, but no plain shells (docs/reference/socket.md)."""
    read_result = await context.in_thread(lambda: registry.read_registry(context.home))
    parsed = None if isinstance(read_result, registry.RegistryReadFailed) else read_result
    return OpReply(
        {
            "workspaces": [
                _serialize_terminal(context, row, parsed) for row in context.rows.list_rows() if not row.beside
            ]
        }
    )


async def create_row(context: OpContext, request: OpRequest) -> OpReply:
    """Create a terminal and start an agent in it (docs/reference/socket.md)."""
    wanted = NewTerminalSpec(
        label=request.get_string("label"),
        root=request.get_string("project_root"),
        agent=request.get_string("agent", ""),
        autostart_claude=request.get_bool("autostart_claude"),
        agent_name=request.get_string("agent_name", ""),
        task=request.get_string("task", ""),
        account=request.get_string("account", ""),
        runtime=request.get_string("runtime", ""),
        folder=request.get_string("folder", ""),
        # A request from another machine arrives through sshd, whose environment is not the user's terminal's.
        caller_pid=request.peer.pid if request.peer.hello.host.lower() == context.host.lower() else 0,
        arguments=_parse_agent_arguments(request),
        replaces_ended=request.get_bool("replace_ended"),
    )
    denied = await refuse_impersonation(context, request, wanted.agent_name)
    if denied:
        return denied
    author = await _describe_caller_for_log(context, request)
    from_user = bool(wanted.caller_pid) and not author
    definition = catalog.get_agent_definition(wanted.agent or catalog.DEFAULT.key)
    problem = arguments.find_agent_start_argument_error(definition, wanted.arguments, from_user=from_user)
    if problem:
        return build_error_reply("bad_arguments", problem)
    row = await context.rows.create_terminal(wanted)
    if isinstance(row, TerminalRequestRefused):
        return build_terminal_refusal_reply(row)
    _log_action_on_agent(context, author, "started", row)
    if from_user:
        choice = (row.root, row.agent, row.arguments if "arguments" in request.as_dict() else None)
        try:
            await context.in_thread(lambda: start_defaults.save_start_defaults(context.home, context.environ, *choice))
        except SotError as error:
            context.log(error.message, False)
    created = {"workspace_id": row.id, "slug": row.slug, "label": row.label, "project_root": row.root}
    warnings = {"warnings": list(row.notes)} if row.notes else {}
    return OpReply({**created, "session_name": row.legacy_session_name, **warnings}, context.roster.latest_event_number)


def _parse_agent_arguments(request: OpRequest) -> tuple[str, ...]:
    values = request.as_dict().get("arguments", [])
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise InvalidRequestPayload("arguments must be a list of strings")
    return tuple(values)


async def destroy_row(context: OpContext, request: OpRequest) -> OpReply:
    """Stop a terminal's process, verify that it has ended, and remove the terminal (docs/reference/socket.md)."""
    key = request.get_string("workspace_id")
    row = context.rows.find_terminal(key)
    if row is None:
        return _build_unknown_terminal_reply(key)
    author = await _describe_caller_for_log(context, request)
    result = await context.rows.stop_and_remove_terminal(row.id)
    _log_action_on_agent(
        context, author, "tried to remove" if isinstance(result, TerminalRequestRefused) else "removed", row
    )
    if isinstance(result, TerminalRequestRefused):
        return build_terminal_refusal_reply(result)
    removed = {"workspace_id": row.id, "slug": row.slug, "label": row.label}
    return OpReply({**removed, "tmux_killed": False, "toml_removed": True}, context.roster.latest_event_number)


async def record_terminal_viewed(context: OpContext, request: OpRequest) -> OpReply:
    """Record that the user is viewing an agent's terminal.

    Its finished turn is marked as seen (`done` is cleared) only if the request sets `read`. See
    docs/reference/socket.md.
    """
    key = request.get_string("workspace_id", "")
    read = request.get_bool("read")
    row = context.rows.find_terminal(key) if key else None
    if row is None:
        return OpReply({})
    if read:
        await context.rows.mark_turn_seen(row.id)  # first, so that no later request overtakes it
        _log_action_on_agent(context, await _describe_caller_for_log(context, request), "marked as viewed", row)
    return OpReply({"workspace_id": row.id})


class TerminalTypingHandler:
    """Handles requests to type into a terminal. A lock per terminal keeps inputs from interleaving."""

    def __init__(self) -> None:
        self._row_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def __call__(self, context: OpContext, request: OpRequest) -> OpReply:
        """Type bytes into an agent terminal, followed by Enter if requested (docs/reference/socket.md)."""
        key = request.get_string("workspace_id")
        enter = request.get_bool("enter")
        row = context.rows.find_terminal(key)
        if row is None:
            return _build_unknown_terminal_reply(key)
        try:
            data = base64.b64decode(request.get_string("data_b64"), validate=True)
        except binascii.Error, ValueError:
            return build_error_reply("bad_request", "data_b64 is no standard base64")
        if len(request.get_string("origin", "").encode()) > ORIGIN_BYTES:
            return build_error_reply("bad_origin", f"origin is longer than {ORIGIN_BYTES} bytes")
        if not data and not enter:
            return OpReply({"ok": True, "runtime": "capsule", "bytes": 0, "enter": "not_sent"})
        lock = self._row_locks.setdefault(row.id, asyncio.Lock())
        async with lock:
            author = await _describe_caller_for_log(context, request)
            reply = await self._resume_if_stopped_and_type(context, request, row, data, by_session=bool(author))
            _log_action_on_agent(
                context, author, "typed into" if reply.payload.get("ok") else "tried to type into", row
            )
            return reply

    @staticmethod
    async def _resume_if_stopped_and_type(
        context: OpContext, request: OpRequest, row: Row, data: bytes, *, by_session: bool
    ) -> OpReply:
        """Type into a terminal, restarting it first if it is stopped. `by_session` means that an agent is the caller.

        Anyone may type into a plain shell. Only the user may type where an agent runs or a dialog is open.
        """
        if await _is_terminal_stopped(context, row.id):
            resumed = await context.rows.restarts.restart_agent(row.id)
            if isinstance(resumed, TerminalRequestRefused):
                return build_error_reply("capsule_not_ready", resumed.message, phase=row.phase.value)
            await _wait_for_terminal_start(context, row.id)
        fleet_row = context.client.fleet.rows.get(row.id)
        if fleet_row and by_session:  # the fleet learns of a dialog a moment after it is drawn
            snapshot = await context.rows.screens.read_screen(row.id)
            if not isinstance(snapshot, TerminalRequestRefused) and dialog.detect_dialog(snapshot.screen):
                fleet_row = fleet_row.replace(screen_report=fleet_row.screen_report.replace(state=BLOCKED))
        # In an agent's terminal a key answers a dialog or becomes a prompt.
        is_guarded = fleet_row and (
            fleet_row.report.is_blocked or fleet_row.screen_report.is_blocked or agent_kind_in_terminal(fleet_row)
        )
        if is_guarded or row.agent != catalog.SHELL.key:
            denied = await refuse_unless_peer_is_user(context, request.peer)
            if denied:
                context.client.log_refused_caller(
                    f"typing into '{row.slug}'", identify_command_sender(request.peer), str(denied.payload["error"])
                )
                return denied
        result = await context.rows.screens.type_input(row.id, data, enter=request.get_bool("enter"))
        if isinstance(result, TerminalRequestRefused):
            return build_terminal_refusal_reply(result)
        return OpReply({"ok": True, "runtime": "capsule", "bytes": result.count, "enter": result.enter})


async def read_row_screen(context: OpContext, request: OpRequest) -> OpReply:
    """Return the text and cursor position of an agent terminal (docs/reference/socket.md)."""
    snapshot = await context.rows.screens.read_screen(request.get_string("workspace_id"))
    if isinstance(snapshot, TerminalRequestRefused):
        return build_terminal_refusal_reply(snapshot)
    terminal = snapshot.screen
    lines = ["".join(cell.data for cell in row).rstrip(" ") for row in terminal.rows]
    cursor = {"row": terminal.cursor_y, "col": terminal.cursor_x}
    reply = {"runtime": "capsule", "cols": terminal.columns, "rows": terminal.lines, "lines": lines, "cursor": cursor}
    if request.get_bool("explain"):
        row = context.rows.find_terminal(request.get_string("workspace_id"))
        shown = context.client.fleet.rows.get(row.id) if row else None
        matches = await explain_live_screen(context.rows, shown, snapshot, context.environ) if shown else []
        reply["matches"] = lines_as_json(matches)
    return OpReply(reply)


def build_row_changed_event(action: str, row: Row) -> dict[str, object]:
    """Return the payload of a `workspace.changed` event (docs/reference/socket.md)."""
    return {"action": action, "slug": row.slug, "workspace_id": row.id}


async def _describe_caller_for_log(context: OpContext, request: OpRequest) -> str:
    """Describe the calling agent for the log, by its pid rather than the name it claims. Return "" for the user."""
    pid = request.peer.pid
    row_id, reason = await context.in_thread(
        lambda: (
            processes.find_row_id_of_process(pid),
            user_check.explain_why_caller_is_not_user(context.home, context.environ, pid),
        )
    )
    row = context.rows.find_terminal(row_id) if row_id else None
    if row:
        return f"process {pid} of agent '{row.slug}'"
    return f"process {pid} ({reason})" if reason else ""


def _log_action_on_agent(context: OpContext, author: str, action: str, row: Row) -> None:
    if author:
        context.log(f"{author} {action} agent '{row.slug}'", True)


async def _is_terminal_stopped(context: OpContext, row_id: str) -> bool:
    """Return whether an agent's terminal is known to be stopped.

    Just after startup the daemon has not yet checked its terminals, so this waits up to `READY_SECS` for that.
    """
    deadline = context.home.clock.monotonic() + READY_SECS
    while True:
        row = context.rows.find_terminal(row_id)
        if row is None or row.phase is not TerminalPhase.STOPPED:
            return False
        if context.rows.has_finished_startup_checks:
            return True
        if context.home.clock.monotonic() >= deadline:
            return False
        await asyncio.sleep(READY_POLL_SECS)


async def _wait_for_terminal_start(context: OpContext, row_id: str) -> None:
    """Wait up to `READY_SECS` for an agent terminal to start. A timeout is not an error here; the caller detects it."""
    deadline = context.home.clock.monotonic() + READY_SECS
    while context.home.clock.monotonic() < deadline:
        row = context.rows.find_terminal(row_id)
        if row is None or row.phase is not TerminalPhase.STARTING:
            return
        await asyncio.sleep(READY_POLL_SECS)


def _build_unknown_terminal_reply(key: str) -> OpReply:
    return build_error_reply("unknown_workspace", f"unknown workspace: {key}")


def _serialize_terminal(context: OpContext, row: Row, parsed_registry: registry.Registry | None) -> dict[str, object]:
    handle = context.rows.addresses.get_mail_address(row)
    entry = parsed_registry.entry(handle) if parsed_registry is not None and handle else None
    if entry is None or not registry.entry_belongs_to_host(entry, context.host):
        entry = {}
    return {
        "workspace_id": row.id,
        "slug": row.slug,
        "label": row.label,
        "project_root": row.root,
        "session_name": row.legacy_session_name,
        "kernel_running": False,
        "is_default": False,
        "autostart_claude": row.agent == catalog.DEFAULT.key,
        "agent": row.agent,
        "agent_name": handle or row.agent_name,
        "agent_handle": row.agent_handle,
        "task": row.task,
        "agent_state": _get_string_or_empty(entry, "state"),
        "agent_summary": _get_string_or_empty(entry, "summary"),
        "agent_status_at": _get_string_or_empty(entry, "status_at"),
        "repl_state": "not_started",
        "runtime": "capsule",
        "state_dir": paths.row_folder(context.environ, row.id),
        "phase": row.phase.value,
        **({"activation_error": row.activation_error} if row.activation_error else {}),
        "account": "" if row.account == "default" else row.account,
    }


def _get_string_or_empty(entry: dict[str, object], key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""
