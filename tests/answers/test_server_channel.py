"""A request of Codex's server is listed for as long as scans find it."""

import os

from sot_tui.agents.adapters.server import ServerRequest
from sot_tui.agents.channels import server_forms
from sot_tui.comm.home import CommHome
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.answers.server_requests import ServerRequestTracker
from sot_tui.engine.core import EngineCore
from sot_tui.fleet.values.fleet import Fleet


def test_request_is_listed_once_and_removed_when_it_is_settled(comm_home):
    core = EngineCore(CommHome(str(comm_home)), os.environ, Fleet(home=str(comm_home), host="box"))
    door = ServerRequestTracker(PendingRequests(core), None, None)
    form = server_forms.form_from_codex_request(server_forms.COMMAND, {"command": "ls"})
    found = [(object(), ServerRequest(1, "thread", "turn", "item", 1.0, form, "thread", ""))]
    door.sync_with_open_requests(found)
    door.sync_with_open_requests(found)
    assert [request.title for request in core.fleet.requests.values()] == ["approve: ls"]
    door.sync_with_open_requests([])
    assert not core.fleet.requests
