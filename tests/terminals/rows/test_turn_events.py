"""A service of a real engine hears the turns of a program in a real terminal."""

import os

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import NewTerminalSpec
from sot_tui.fleet.turns.events import Turn
from sot_tui.fleet.values.states import State
from tests.support.polling import eventually

pytestmark = pytest.mark.e2e

REPORTER = """for state in working blocked idle done; do
    until [ -e $state ]; do sleep 0.02; done
    printf '\\033]7501;state=%s:msg=aGk=\\007' $state
done; exec cat"""


@pytest.mark.usefixtures("start_row_manager")
async def test_each_listener_gets_the_kinds_of_turn_event_that_it_chose(comm_home):
    project = comm_home.parent / "api"
    project.mkdir()
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        await eventually(lambda: engine.rows is not None)
        row = await engine.rows.create_terminal(NewTerminalSpec("api", str(project), command=("sh", "-c", REPORTER)))
        turns = engine.core.turns
        with turns.listen(Turn.STARTED, Turn.ASKS, Turn.ENDED) as steps, turns.listen(Turn.ENDED) as ends:
            for state, kind in (
                (State.WORKING, Turn.STARTED),
                (State.BLOCKED, Turn.ASKS),
                (State.IDLE, Turn.ENDED),
                (State.DONE, Turn.ENDED),
            ):
                (project / state.value).touch()
                await eventually(steps.qsize)
                event = steps.get_nowait()
                assert (event.kind, event.state, event.agent.row.id) == (kind, state, row.id)
            assert (steps.qsize(), ends.qsize()) == (0, 2)
