"""An answer goes only to the request that the user saw."""

from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents.doors.effects import ALLOW_ONCE
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.answers import hook_requests, identical
from sot_tui.engine.requests.pending import TOO_LATE
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import PendingAgentRequest
from sot_tui.hooks.hook_input import HookInput
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene


@pytest.mark.parametrize(("on_screen", "answers"), [("make db", 1), ("git push", 0)])
async def test_allowed_command_when_answered_by_keys_then_the_dialog_must_show_it(monkeypatch, on_screen, answers):
    fleet = Scene({"api": "o"}).fleet
    agent = get_roster(fleet).find_in_terminal("api")
    request = PendingAgentRequest("id", "api", "", NOW, "permission", "Run?", ("make db",), (), command="make db")
    dialog = request._replace(lines=(on_screen,), effects=(ALLOW_ONCE,))
    monkeypatch.setattr(identical, "read_screen_dialogs_as_requests", AsyncMock(return_value={agent.id: dialog}))
    monkeypatch.setattr(identical.AllowedRequests, "_find", lambda *_: (agent, request))
    core = Mock(fleet=fleet)
    core.home.clock.now.return_value, core.get().count_free_places.return_value = NOW, 1
    context = AsyncMock()
    await identical.AllowedRequests(core)._allow_in_turn(context, "id")
    assert context.run_command.await_count == answers


async def test_answer_when_the_hook_has_ended_then_nothing_is_written():
    core, writer = Mock(), Mock()
    core.home.clock.now.return_value = NOW
    message = HookInput({"since": "2026-01-01T00:00:00Z", "event": {"tool_name": "Bash"}})
    request = hook_requests._HookRequest(core, Mock(), AsyncMock(), message, Session("claude", "id"))
    request._pending = Mock(id="id")
    request._finished.set()
    assert await request._send_reply(writer, Mock(data={})) == TOO_LATE
    writer.write.assert_not_called()
