"""The requests with which a dashboard in another process subscribes to this engine (docs/reference/socket.md).

Changes are pushed, so the dashboard need not poll. A push with this machine's time also goes out every few seconds when
nothing changes. If these stop arriving, the dashboard knows that the connection is dead.
"""

from __future__ import annotations

import asyncio
import json
from functools import partial

from sot_tui.base import processes
from sot_tui.engine.ops import fleet_deltas, window_ops
from sot_tui.engine.ops.command_receipts import CommandRunStatus
from sot_tui.engine.ops.request import ConnectedClient, InvalidRequestPayload, OpContext, OpReply, OpRequest
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.fleet.values import Fleet
from sot_tui.wire import client as wire

PUSH_PAUSE_SECS = 0.03
"""The shortest pause between two pushes, so that a burst of changes travels as one."""
_SUSPENDED_POLL_SECS = 0.25
_DELAY_SECS = 60.0
"""The longest that a request can have been on its way, by which the age that it states may be too low."""


async def start_pushing_fleet_changes(context: OpContext, request: OpRequest) -> OpReply:
    """Start pushing the agents' state to the caller: all of it first, then each change."""
    request.peer.start_task("follow", partial(_push_fleet_changes, context, request.peer))
    return OpReply({"ok": True})


async def get_command_run_status(context: OpContext, request: OpRequest) -> OpReply:
    """Report whether a command whose reply was lost has run. If it has not, cancel it so that it cannot run later."""
    if refusal := await window_ops.refuse_if_run_by_agent(context, request.peer, request.op):
        return refusal
    age, now = request.as_dict().get("age"), context.client.now()
    if not isinstance(age, int | float):
        raise InvalidRequestPayload("`age` is not a number")
    receipt = await context.receipts.get_result_or_cancel_command(
        window_ops.get_command_id(request), now - age - _DELAY_SECS, now
    )
    result = (
        window_ops.split_reply_and_return_first_part(request.peer, receipt.result)
        if receipt.fate is CommandRunStatus.RAN
        else {}
    )
    return OpReply({"fate": receipt.fate.value, **result})


async def _push_fleet_changes(context: OpContext, peer: ConnectedClient) -> None:
    changed, sent = asyncio.Event(), Fleet()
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
            for start in range(0, len(text), window_ops.PART_CHARS):
                end = start + window_ops.PART_CHARS
                last = {"now": round(context.client.now(), 3)} if end >= len(text) else {}
                await peer.send(wire.encode_frame(0, "evt", "tui.delta", {"json": text[start:end], **last}))
            sent = newest
            await asyncio.sleep(PUSH_PAUSE_SECS)
            await wait_for_event(changed, heartbeat)
    finally:
        unsubscribe()


def _encode_fleet_delta(sent: Fleet, newest: Fleet) -> str:
    return json.dumps(fleet_deltas.compute_fleet_delta(sent, newest, by_field=True), separators=(",", ":"))
