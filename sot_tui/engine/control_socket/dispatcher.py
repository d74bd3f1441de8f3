"""Runs the handler of each request on the control socket, and sends its response."""

import asyncio
from weakref import WeakValueDictionary

from sot_tui.base.errors import SotError
from sot_tui.client import rpc
from sot_tui.engine.control_socket.ops.connection import PeerConnection
from sot_tui.engine.control_socket.ops.request import InvalidRequestPayload, OpContext, OpReply, OpRequest
from sot_tui.engine.control_socket.ops.table import build_op_table

REQUESTS_PER_PROCESS = 128
"""The most concurrent requests of one process, over all its connections: half of the threads."""


class RequestDispatcher:
    def __init__(self, context: OpContext) -> None:
        self.context = context
        self._ops = build_op_table()
        self._process_slots: WeakValueDictionary[int, asyncio.Semaphore] = WeakValueDictionary()
        """By pid, the limit on a process's concurrent requests. An entry disappears with the last of them."""

    async def handle_request(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> None:
        """Run one request, send its response, and free the `pending` slot that was taken when it was read."""
        try:
            async with self._get_request_slots(connection.pid):
                reply = await self._run_request_handler(connection, frame)
            await connection.send(_encode_response(frame, reply))
        finally:
            connection.pending.release()

    def _get_request_slots(self, pid: int) -> asyncio.Semaphore:
        """Return the semaphore that all running requests of a process share, creating it for the first one."""
        return self._process_slots.setdefault(pid, asyncio.Semaphore(REQUESTS_PER_PROCESS))

    async def _run_request_handler(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> OpReply:
        op = self._ops.get(frame.op)
        if op is None:
            return OpReply({"error": f"unknown op: {frame.op}"})
        try:
            return await op(self.context, OpRequest(frame.op, frame.payload, connection))
        except InvalidRequestPayload as error:
            message = str(error)
        except SotError as exception:
            message = exception.message
            self.context.log(f"{frame.op} failed: {message}", False)
        except Exception as exception:  # noqa: BLE001  (any error is reported to the caller)
            message = f"{type(exception).__name__}: {exception}"
            self.context.log(f"{frame.op} failed: {message}", False)
        return OpReply({"error": f"{frame.op} payload: {message}", "code": "handler_error"})


def _encode_response(request: rpc.DaemonFrame, reply: OpReply) -> bytes:
    """Encode the response to a request, or an error in its place if it exceeds the protocol's frame limit."""
    data = rpc.encode_frame(request.number, "res", request.op, reply.payload, reply.rev)
    size = len(data) - 1  # the limit does not count the line break
    if size <= rpc.FRAME_LIMIT:
        return data
    message = f"frame envelope is {size} bytes; cap is {rpc.FRAME_LIMIT}"
    return rpc.encode_frame(request.number, "res", request.op, {"error": message, "code": "envelope_too_large"})
