"""Handlers of the control socket's `tui.` requests, which read the agents' state and run commands.

Any process may read the state. Only the user's own processes may run commands. A process is refused if it descends from
an agent or an agent terminal, or if its ancestors cannot all be read (SUB-03, SUB-07). Values for dashboards are
encoded as ASCII JSON text and split into parts if long, so that any value arrives unchanged. See
docs/reference/socket.md.

A dashboard that follows the fleet has changes pushed to it. A push also goes out every few seconds when nothing
changes, so that it notices a dead connection.
"""

import asyncio
import json
from functools import partial
from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.base import json_values, processes
from sot_tui.base.text import sanitize_line
from sot_tui.client import rpc
from sot_tui.client.local_engine import NOT_A_PERSON
from sot_tui.engine.client import (
    COMMANDS,
    Command,
    CommandOrigin,
    CommandOriginChannel,
    CommandOutcome,
    PauseRegistryWrites,
    ReadKeyboardOnlyDialogs,
    UsesCallerEnvironment,
)
from sot_tui.engine.control_socket.ops.command_receipts import CommandRunStatus, RemoteCommandOutcome
from sot_tui.engine.control_socket.ops.request import (
    InvalidRequestPayload,
    OpContext,
    OpReply,
    OpRequest,
    build_error_reply,
)
from sot_tui.engine.service_supervisor import poll_until, wait_for_event
from sot_tui.fleet import as_json
from sot_tui.fleet.needs import list_items_needing_user
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.identity import user_check
from sot_tui.notify import settings, unhooked_needs
from sot_tui.notify.phone import switch
lazy from sot_tui.engine.control_socket.ops.connection import PeerConnection

PART_CHARS = 1 << 18
"""Characters of text in one reply. Each takes at most two bytes there, and a frame holds one mebibyte."""
PARTS_LIMIT = 8
"""How many unfinished replies are kept for a connection; the oldest is dropped first."""
_ID_CHARS = 64
PUSH_PAUSE_SECS = 0.03
"""The shortest pause between two pushes, so that a burst of changes travels as one."""
_SUSPENDED_POLL_SECS = 0.25
_JOIN_SECS = 10.0
_JOIN_POLL_SECS = 0.1
_DELAY_SECS = 60.0
"""The longest that a request can have been on its way, by which the age that it states may be too low."""


async def get_fleet(context: OpContext, request: OpRequest) -> OpReply:
    """Return all agents' state as `sot-tui list --json` prints it, and subscribe the caller to the next change."""
    newest = context.client.fleet
    marks = await context.in_thread(UserPreferencesFile(context.home, context.environ).read)
    encoded = await context.in_thread(as_json.serialize_fleet, newest, context.client.now(), marks)
    _subscribe_to_fleet(context, request.peer, newest)
    return OpReply({"revision": newest.revision, **encoded})


async def get_current_fleet(context: OpContext, request: OpRequest) -> OpReply:
    """Bring the fleet up to date and return all of it, for a command. All parts but the last go ahead as events."""
    changed = request.as_dict().get("changed", [])
    if not isinstance(changed, list) or not all(isinstance(folder, str) for folder in changed):
        raise InvalidRequestPayload("`changed` is not a list of folders")
    await context.client.refresh_fleet(changed)
    text = await context.in_thread(_encode_fleet_delta, Fleet(), context.client.fleet)
    *earlier, last = [text[start : start + PART_CHARS] for start in range(0, len(text), PART_CHARS)]
    for part in earlier:
        await request.peer.send(rpc.encode_frame(0, "evt", request.op, {"json": part}))
    return OpReply({"json": last})


async def get_terminals(context: OpContext, _request: OpRequest) -> OpReply:
    """Return the terminals, for read-only dashboards and for commands."""
    rows = context.client.fleet.rows.values()
    return OpReply({"rows": [json_values.encode_value(row) for row in rows]})


async def get_agent_requests_awaiting_user(context: OpContext, request: OpRequest) -> OpReply:
    """Return the agents' requests that wait for the user's answer, as many as fit in one reply.

    The caller lists the ids that it already has in the `have` field, and those requests are left out.
    """
    terminal_dialogs = dict((await context.client.run_command(ReadKeyboardOnlyDialogs())).requests)
    have = list_or_empty(request.as_dict().get("have"))
    batch = list[object]()
    chars_left = PART_CHARS
    for need in list_items_needing_user(context.client.fleet, terminal_dialogs, context.client.now()):
        if need["id"] not in have:
            chars_left -= len(json.dumps(need))
            # The first need is always sent, however long, so that the caller gets on.
            if batch and chars_left < 0:
                break
            batch.append(need)
    return OpReply({"needs": batch, "more": chars_left < 0, "away": context.client.fleet.is_away})


async def _wait_until_user_is_live(context: OpContext) -> None:
    context.client.keep_user_reachable()
    await poll_until(context.home.clock, lambda: _is_user_live(context), _JOIN_SECS, _JOIN_POLL_SECS)


def _is_user_live(context: OpContext) -> bool:
    fleet = context.client.fleet
    return get_roster(fleet).at_address(fleet.operator).is_live(context.home.clock.now())


async def get_user_reachability(context: OpContext, request: OpRequest) -> OpReply:
    """Report whether the user is at a dashboard or can answer on the phone, and whether their address is live."""
    if isinstance(request.payload, dict) and request.payload.get("join") is True:
        await _wait_until_user_is_live(context)
    home = context.home
    environ = context.environ
    fleet = context.client.fleet
    phone = await context.in_thread(
        lambda: switch.read_phone_answer_settings(home, environ, settings.read_push_target(home, environ))
    )
    is_open = bool(context.own_window) or any(peer.window for peer in context.roster.list_clients())
    works = phone and not any(fault.service == "answers" for fault in fleet.service_failures)
    pushes = unhooked_needs.list_sessions_answerable_by_phone(fleet) if works else []
    return OpReply({"window": is_open, "phone": bool(phone), "live": _is_user_live(context), "pushes": pushes})


def identify_command_sender(peer: PeerConnection) -> CommandOrigin:
    """Return who is sending commands on a connection, based on the pid that the kernel reports for it."""
    return CommandOrigin(
        CommandOriginChannel.WINDOW if peer.window else CommandOriginChannel.SOCKET,
        peer.pid,
        processes.read_controlling_terminal(peer.pid),
        sanitize_line(peer.hello.host, _ID_CHARS) if peer.hello.remote else "",
    )


async def refuse_unless_peer_is_user(context: OpContext, peer: PeerConnection) -> OpReply | None:
    """Return an error reply if the client process is not run by the user (an agent, for example); otherwise None."""
    reason = await context.in_thread(user_check.explain_why_caller_is_not_user, context.home, context.environ, peer.pid)
    if not reason:
        return None
    return build_error_reply(NOT_A_PERSON, f"only a person may do this, and not this process: {reason}")


def _subscribe_to_fleet(context: OpContext, peer: PeerConnection, newest: Fleet) -> None:
    """Arrange for a client to be notified of the next change in the agents' state.

    `newest` is the state being sent to the client. If it is already out of date, the notification follows at once.
    """
    peer.wants_changes = True
    if context.client.fleet.revision != newest.revision:
        asyncio.get_running_loop().call_soon(context.roster.notify_fleet_changed)


async def register_dashboard_connection(context: OpContext, request: OpRequest) -> OpReply:
    """Mark this connection as an open dashboard window. The user counts as present until it closes."""
    reason = await _explain_why_peer_is_not_user(context, request.peer)
    if reason:
        context.client.log_refused_caller("opening a window", identify_command_sender(request.peer), reason)
        return build_error_reply(NOT_A_PERSON, reason)
    if not request.peer.window:
        request.peer.window = True
        context.roster.report_connected_dashboard_count()
    return OpReply({"ok": True})


async def get_fleet_delta(context: OpContext, request: OpRequest) -> OpReply:
    """Return the changes to the agents' state since this connection last fetched it, or the whole state at first."""
    newest = context.client.fleet
    previous = request.peer.last_sent_fleet
    request.peer.last_sent_fleet = newest
    text = await context.in_thread(
        lambda: json.dumps(fleet_deltas.compute_fleet_delta(previous, newest), separators=(",", ":"))
    )
    _subscribe_to_fleet(context, request.peer, newest)
    return OpReply({"revision": newest.revision, **split_reply_and_return_first_part(request.peer, text)})


async def run_command(context: OpContext, request: OpRequest) -> OpReply:
    """Check the caller's permission, run its command and return the result.

    A dashboard sends the command's fields as a JSON string, and gets the result as one too. It also gets the revision
    of a fleet that shows the command's effect.
    """
    name = request.get_string("command")
    command_type = COMMANDS.get(name)
    if command_type is None:
        return build_error_reply("unknown_command", f"there is no command {name!r}")
    text = request.get_string("json", "")
    try:
        fields = _parse_command_fields(text) if text else (request.as_dict().get("fields") or {})
        command = json_values.decode_value(command_type, fields)
    except json_values.JsonDecodingError as error:
        return build_error_reply("bad_command", f"{name}: {error}")
    origin = identify_command_sender(request.peer)
    denied = await refuse_unless_peer_is_user(context, request.peer) if command.is_user_only() else None
    denied = denied or await refuse_if_run_by_agent(context, request.peer, name)
    if denied:
        context.client.log_refused_caller(name, origin, str(denied.payload["error"]))
        return denied
    if isinstance(command, UsesCallerEnvironment):
        # The pid comes from the kernel, whatever the command itself claims.
        command = command.replace(caller_pid=request.peer.pid)
    if "once" in request.as_dict():
        return await _run_command_at_most_once(context, request, command, origin)
    outcome = await _run_command_for_peer(context, request.peer, command, origin)
    if not text:
        return OpReply({"ok": True, "outcome": json_values.encode_value(outcome)})
    return _build_result_reply(context, request.peer, await _encode_command_result_as_json(context, outcome))


def _build_result_reply(context: OpContext, peer: PeerConnection, result: str) -> OpReply:
    revision = context.client.fleet.revision
    return OpReply({"ok": True, "revision": revision, **split_reply_and_return_first_part(peer, result)})


def get_command_id(request: OpRequest) -> str:
    """Return the id that a caller on another machine has given its command. Raises InvalidRequestPayload."""
    command_id = request.get_string("once")
    if not 0 < len(command_id) <= _ID_CHARS:
        raise InvalidRequestPayload(f"`once` is not a text of 1 to {_ID_CHARS} characters")
    return command_id


async def refuse_if_run_by_agent(context: OpContext, peer: PeerConnection, action: str) -> OpReply | None:
    """Return a refusal if the peer runs under an agent or in an agent's terminal."""
    reason = await _explain_why_peer_is_not_user(context, peer)
    return build_error_reply(NOT_A_PERSON, f"{action} is not done for {reason}") if reason else None


async def _run_command_at_most_once(
    context: OpContext, request: OpRequest, command: Command[Any], origin: CommandOrigin
) -> OpReply:
    pending = context.receipts.reserve_command_id(get_command_id(request), context.client.now())
    if pending is None:
        return build_error_reply("repeated_command", "a command with this id has already run or been cancelled")
    receipt = RemoteCommandOutcome(CommandRunStatus.UNKNOWN)
    try:
        outcome = await _run_command_for_peer(context, request.peer, command, origin)
        receipt = RemoteCommandOutcome(CommandRunStatus.RAN, await _encode_command_result_as_json(context, outcome))
    finally:
        pending.set_result(receipt)
    return _build_result_reply(context, request.peer, receipt.result)


async def _run_command_for_peer(
    context: OpContext, peer: PeerConnection, command: Command[Any], origin: CommandOrigin
) -> object:
    if isinstance(command, PauseRegistryWrites):
        return await _pause_or_resume_registry_writes(context, peer, command)
    return await context.client.run_command(command, origin)


async def _encode_command_result_as_json(context: OpContext, outcome: object) -> str:
    return await context.in_thread(lambda: json.dumps(json_values.encode_value(outcome), separators=(",", ":")))


async def _pause_or_resume_registry_writes(
    context: OpContext, peer: PeerConnection, command: PauseRegistryWrites
) -> CommandOutcome:
    """Pause or resume the engine's registry writes at a dashboard's request.

    A request to resume is ignored unless the same dashboard has paused them.
    """
    if not command.paused and not peer.write_pauses:
        return CommandOutcome(succeeded=True)
    peer.write_pauses += 1 if command.paused else -1
    return await context.client.run_command(command)


async def get_next_reply_part(_context: OpContext, request: OpRequest) -> OpReply:
    """Return the next part of a long reply."""
    ticket = request.as_dict().get("ticket")
    if not isinstance(ticket, int) or ticket not in request.peer.parts:
        raise InvalidRequestPayload("there is nothing left of such a ticket")
    return OpReply(split_reply_and_return_first_part(request.peer, request.peer.parts.pop(ticket), ticket))


def _parse_command_fields(text: str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise json_values.JsonDecodingError(f"its fields are no JSON: {error}") from error


def split_reply_and_return_first_part(peer: PeerConnection, text: str, ticket: int = 0) -> dict[str, object]:
    """Return a reply payload with the first part of `text`.

    Any remainder is stored, and the payload's `more` field holds the id with which the client fetches it.
    """
    if len(text) <= PART_CHARS:
        return {"json": text}
    ticket = ticket or max(peer.parts, default=0) + 1
    peer.parts[ticket] = text[PART_CHARS:]
    while len(peer.parts) > PARTS_LIMIT:
        del peer.parts[min(peer.parts)]
    return {"json": text[:PART_CHARS], "more": ticket}


async def _explain_why_peer_is_not_user(context: OpContext, peer: PeerConnection) -> str:
    """Return why the peer is not one of the user's own processes; empty if it is."""
    pid = peer.pid
    reason = await context.in_thread(context.why_not_user, context.home, pid) if pid else "it is not shown here"
    return f"process {pid}: {reason}; only a person's own process may ask for it" if reason else ""


async def start_pushing_fleet_changes(context: OpContext, request: OpRequest) -> OpReply:
    """Start pushing the agents' state to the caller: all of it first, then each change."""
    request.peer.start_task("follow", partial(_push_fleet_changes, context, request.peer))
    return OpReply({"ok": True})


async def get_command_run_status(context: OpContext, request: OpRequest) -> OpReply:
    """Report whether a command whose reply was lost has run. If it has not, cancel it so that it cannot run later."""
    refusal = await refuse_if_run_by_agent(context, request.peer, request.op)
    if refusal:
        return refusal
    age = request.as_dict().get("age")
    now = context.client.now()
    if not isinstance(age, int | float):
        raise InvalidRequestPayload("`age` is not a number")
    receipt = await context.receipts.get_result_or_cancel_command(get_command_id(request), now - age - _DELAY_SECS, now)
    result = (
        split_reply_and_return_first_part(request.peer, receipt.result) if receipt.fate is CommandRunStatus.RAN else {}
    )
    return OpReply({"fate": receipt.fate.value, **result})


async def _push_fleet_changes(context: OpContext, peer: PeerConnection) -> None:
    changed = asyncio.Event()
    sent = Fleet()
    unsubscribe = context.client.subscribe_to_changes(changed.set)
    heartbeat = fleet_deltas.HEARTBEAT_SECS if peer.hello.remote else fleet_deltas.LOCAL_HEARTBEAT_SECS
    try:
        while True:
            # A suspended window reads nothing, and would be dropped once its socket is full.
            if not peer.hello.remote and await context.in_thread(processes.is_stopped_by_signal, peer.pid):
                await asyncio.sleep(_SUSPENDED_POLL_SECS)
                continue
            changed.clear()
            newest = context.client.fleet
            text = await context.in_thread(_encode_fleet_delta, sent, newest)
            for start in range(0, len(text), PART_CHARS):
                end = start + PART_CHARS
                # The time marks the last part, and tells the window how far the two clocks differ.
                last = {"now": round(context.client.now(), 3)} if end >= len(text) else {}
                await peer.send(rpc.encode_frame(0, "evt", "tui.delta", {"json": text[start:end], **last}))
            sent = newest
            await asyncio.sleep(PUSH_PAUSE_SECS)
            await wait_for_event(changed, heartbeat)
    finally:
        unsubscribe()


def _encode_fleet_delta(sent: Fleet, newest: Fleet) -> str:
    return json.dumps(fleet_deltas.compute_fleet_delta(sent, newest, by_field=True), separators=(",", ":"))
