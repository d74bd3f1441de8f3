"""A request of Codex's server is listed for as long as scans find it."""

import os

from sot_tui.agents.doors import server_forms
from sot_tui.agents.sessions.codex_server import Asked
from sot_tui.comm.home import Home
from sot_tui.engine.core import Core
from sot_tui.engine.doors.requests import Requests
from sot_tui.engine.doors.server_door import ServerDoor
from sot_tui.fleet.values import Fleet


def test_request_is_listed_once_and_removed_when_it_is_settled(comm_home):
    core = Core(Home(str(comm_home)), os.environ, Fleet(home=str(comm_home), host="box"))
    door, form = ServerDoor(Requests(core), None, None), server_forms.form_of(server_forms.COMMAND, {"command": "ls"})
    found = [(object(), Asked(1, "thread", "turn", "item", 1.0, form, "thread", ""))]
    door.seen(found)
    door.seen(found)
    assert [request.title for request in core.fleet.requests.values()] == ["approve: ls"]
    door.seen([])
    assert not core.fleet.requests
