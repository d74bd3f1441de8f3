"""The engine reads only listed conversations, and a search that stops early says so."""

import os
from copy import replace

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import ReadConversationPage, SearchConversations
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.core import EngineCore
from sot_tui.engine.history import service as history
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from tests.support.fake_session import MachineWithAncestors
from tests.support.fake_system import JumpingClock, MountedDisk

pytestmark = pytest.mark.guard


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home), MountedDisk(), JumpingClock(), MachineWithAncestors())


@pytest.fixture
async def core(home):
    core = EngineCore(home, os.environ, Fleet())
    yield core
    await core.close()


async def test_conversation_with_an_unlisted_path_or_impossible_position_is_not_read(core):
    service = core.get(history.HistoryService)
    request = ReadConversationPage("claude", "/nonexistent/log.jsonl", "1")
    with pytest.raises(RefusedError, match="not a listed"):
        await service.read_page(Fleet(), request)
    fleet = Fleet(sessions={"1": Session("claude", "1", transcript=request.path)})
    with pytest.raises(RefusedError, match="no such position"):
        await service.read_page(fleet, replace(request, position=-1))


async def search(core):
    request = SearchConversations("1", ("tax",), may_index=True)
    while (results := await CommandContext(core).run_command(request)).has_more:
        pass
    return results


@pytest.mark.parametrize("stance", [EngineRole.HOST, EngineRole.READ_ONLY])
async def test_stopped_search_is_incomplete_and_a_read_only_one_writes_no_index(core, monkeypatch, stance):
    indexed = []

    def stop(archive, _terms, *, may_index):
        indexed.append(may_index)
        archive.stopped = True
        return ()

    monkeypatch.setattr(history.search, "search_conversations", stop)
    core.update_fleet(role=stance)
    assert "interrupted" in (await search(core)).error
    assert indexed == [stance is EngineRole.HOST]


async def test_crashed_search_does_not_end_as_if_nothing_was_found(core, monkeypatch):
    monkeypatch.setattr(history.search, "search_conversations", None)
    with pytest.raises(TypeError):
        await search(core)
