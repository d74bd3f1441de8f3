"""The `tui.` ops of the control socket: reading the fleet, and running a command by its wire name.

Any process may read the fleet. Commands run only for the user's own processes: one below an agent or a row's capsule,
or whose ancestors cannot all be read, is refused (SUB-03, SUB-07). Our own windows get values as ASCII JSON text, in
parts if it is long, so that a value of any content and length arrives unchanged.

See docs/reference/socket.md.
"""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from sot_tui.agents.doors.request_form import listed
from sot_tui.base import processes
from sot_tui.engine.client import COMMANDS, FromProcess, Origin, Outcome, ReadScreens, RestWrites, Via
from sot_tui.engine.ops import fleet_deltas, json_values
from sot_tui.engine.ops.request import Asked, BadPayload, Control, Reply, refused
from sot_tui.fleet import as_json, state as rules
from sot_tui.fleet.needs import listed as listed_needs
from sot_tui.fleet.own_marks import MarksFile
from sot_tui.notify import settings, unhooked_needs
from sot_tui.notify.phone import switch
from sot_tui.session import person

if TYPE_CHECKING:
    from sot_tui.engine.ops.request import Peer
    from sot_tui.fleet.values import Fleet

PART_CHARS = 1 << 18
"""Characters of text in one reply. Each takes at most two bytes there, and a frame holds one mebibyte."""
PARTS_LIMIT = 8
"""How many unfinished replies are kept for a connection; the oldest is dropped first."""


async def fleet(context: Control, request: Asked) -> Reply:
    """Return the fleet as `sot-tui list --json` prints it, and subscribe to its next change."""
    newest = context.client.fleet
    marks = await context.in_thread(MarksFile(context.home, context.environ).read)
    encoded = await context.in_thread(partial(as_json.fleet_object, newest, context.client.now(), marks))
    _subscribe(context, request.peer, newest)
    return Reply({"revision": newest.revision, **encoded})


async def rows(context: Control, _request: Asked) -> Reply:
    """Return the fleet's rows, for sot-tui's own command-line verbs."""
    return Reply({"rows": list(context.client.fleet.rows.values())})


async def needs(context: Control, request: Asked) -> Reply:
    """Return the needs that the caller does not have yet, as many as fit in one reply."""
    terminal_dialogs = dict((await context.client.do(ReadScreens())).requests)
    have, batch, chars_left = listed(request.record().get("have")), list[object](), PART_CHARS
    for need in listed_needs(context.client.fleet, terminal_dialogs, context.client.now()):
        if need["id"] not in have:
            chars_left -= len(json.dumps(need))
            if batch and chars_left < 0:
                break
            batch.append(need)
    return Reply({"needs": batch, "more": chars_left < 0, "away": context.client.fleet.away})


async def reachable(context: Control, _request: Asked) -> Reply:
    """Report whether a question would reach the user, through an open window or on the phone."""
    home, environ, fleet = context.home, context.environ, context.client.fleet
    phone = await context.in_thread(lambda: switch.read(home, environ, settings.target(home, environ)))
    is_open = bool(context.own_window) or any(peer.window for peer in context.roster.peers())
    is_live = fleet.operator in fleet.agents and rules.is_live(fleet, fleet.agents[fleet.operator], home.clock.now())
    works = phone and not any(fault.duty == "answers" for fault in fleet.faults)
    pushes = unhooked_needs.waiting_sessions(fleet) if works else []
    return Reply({"window": is_open, "phone": bool(phone), "live": is_live, "pushes": pushes})


def origin_of(peer: Peer) -> Origin:
    """Return a connection's origin, based on the pid that the kernel reports for it."""
    return Origin(Via.WINDOW if peer.window else Via.SOCKET, peer.pid, processes.controlling_terminal(peer.pid))


async def unless_person(context: Control, peer: Peer) -> Reply | None:
    """Return a refusal if the peer is not allowed to answer agents on the user's behalf."""
    reason = await context.in_thread(partial(person.why_not, context.home, context.environ, peer.pid))
    return refused("not_a_person", f"only a person may do this, and not this process: {reason}") if reason else None


def _subscribe(context: Control, peer: Peer, newest: Fleet) -> None:
    """Subscribe the peer to the next change. If one has already happened, notify it right after the reply."""
    peer.wants_changes = True
    if context.client.fleet.revision != newest.revision:
        asyncio.get_running_loop().call_soon(context.roster.fleet_changed)


async def window(context: Control, request: Asked) -> Reply:
    """Register the connection as a window. The user counts as present while it is open."""
    reason = await _not_a_person(context, request.peer)
    if reason:
        context.client.log_refusal("opening a window", origin_of(request.peer), reason)
        return refused("not_a_person", reason)
    if not request.peer.window:
        request.peer.window = True
        context.roster.windows_changed()
    return Reply({"ok": True})


async def state(context: Control, request: Asked) -> Reply:
    """Return the delta from the fleet that this connection last received; the first time, the whole fleet."""
    newest, previous = context.client.fleet, request.peer.given
    request.peer.given = newest
    text = await context.in_thread(lambda: json.dumps(fleet_deltas.changes(previous, newest), separators=(",", ":")))
    _subscribe(context, request.peer, newest)
    return Reply({"revision": newest.revision, **_in_parts(request.peer, text)})


async def do(context: Control, request: Asked) -> Reply:
    """Check the caller, run a command and return its result. A window sends and receives both as JSON text."""
    name = request.text("command")
    command_type = COMMANDS.get(name)
    if command_type is None:
        return refused("unknown_command", f"there is no command {name!r}")
    text = request.text("json", "")
    try:
        command = json_values.decoded(command_type, _fields(text) if text else request.record().get("fields") or {})
    except json_values.BadValue as error:
        return refused("bad_command", f"{name}: {error}")
    origin = origin_of(request.peer)
    denied = await unless_person(context, request.peer) if command.is_user_only() else None
    if denied is None and (reason := await _not_a_person(context, request.peer)):
        denied = refused("not_a_person", f"{name} is not done for {reason}")
    if denied:
        context.client.log_refusal(name, origin, str(denied.payload["error"]))
        return denied
    if isinstance(command, FromProcess):
        command = cast("Any", replace(command, asker=request.peer.pid))
    outcome: object
    if isinstance(command, RestWrites):
        outcome = await _pause_writes(context, request.peer, command)
    else:
        outcome = await context.client.do(command, origin)
    if not text:
        return Reply({"ok": True, "outcome": json_values.encoded(outcome)})
    encoded = await context.in_thread(lambda: json.dumps(json_values.encoded(outcome), separators=(",", ":")))
    return Reply({"ok": True, **_in_parts(request.peer, encoded)})


async def _pause_writes(context: Control, peer: Peer, command: RestWrites) -> Outcome:
    """Pause or resume the engine's writes for a window, which can end only its own pauses."""
    if not command.rest and not peer.rests:
        return Outcome(good=True)
    peer.rests += 1 if command.rest else -1
    return await context.client.do(command)


async def more(_context: Control, request: Asked) -> Reply:
    """Return the next part of a long reply."""
    ticket = request.record().get("ticket")
    if not isinstance(ticket, int) or ticket not in request.peer.parts:
        raise BadPayload("there is nothing left of such a ticket")
    return Reply(_in_parts(request.peer, request.peer.parts.pop(ticket), ticket))


def _fields(text: str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise json_values.BadValue(f"its fields are no JSON: {error}") from error


def _in_parts(peer: Peer, text: str, ticket: int = 0) -> dict[str, object]:
    """Return the first part of a long reply, and store the rest under a ticket that is the same for all parts."""
    if len(text) <= PART_CHARS:
        return {"json": text}
    ticket = ticket or max(peer.parts, default=0) + 1
    peer.parts[ticket] = text[PART_CHARS:]
    while len(peer.parts) > PARTS_LIMIT:
        del peer.parts[min(peer.parts)]
    return {"json": text[:PART_CHARS], "more": ticket}


async def _not_a_person(context: Control, peer: Peer) -> str:
    """Return why the peer is not one of the user's own processes; empty if it is."""
    pid = peer.pid
    reason = await context.in_thread(partial(context.no_person, context.home, pid)) if pid else "it is not shown here"
    return f"process {pid}: {reason}; only a person's own process may ask for it" if reason else ""
