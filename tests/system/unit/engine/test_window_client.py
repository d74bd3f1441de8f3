"""A long reply that breaks off, on any transport."""

import asyncio
import json

import pytest

from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.engine.window.window_client import RequestNotSent, WindowClient


class ScriptedChannel(WindowClient):
    """Gives the responses in order, and is lost right after the last."""

    def __init__(self, *responses: dict[str, object]) -> None:
        super().__init__()
        self._responses = list(responses)

    _on_fleet = _on_stray_line = None

    def _write(self, data: bytes) -> None:
        asyncio.get_running_loop().call_soon(self._respond, json.loads(data)["id"])

    def _respond(self, number: int) -> None:
        self._resolve_request(number, self._responses.pop(0))
        if not self._responses:
            self.abort("gone")


async def test_command_may_have_run_if_its_reply_is_lost_between_parts() -> None:
    with pytest.raises(MachineUnreachable, match="gone") as caught:
        await ScriptedChannel({"json": "[", "more": 1}).request_and_collect_reply("tui.do", {})
    assert not isinstance(caught.value, RequestNotSent)


async def test_reply_has_the_error_of_a_refused_later_part() -> None:
    channel = ScriptedChannel({"json": "[", "more": 1}, {"error": "no such ticket"})
    reply = await channel.request_and_collect_reply("tui.do", {})
    assert reply.response.error_message == "no such ticket"
