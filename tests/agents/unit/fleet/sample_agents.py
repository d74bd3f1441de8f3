"""Sessions and requests for the tests of the fleet, and shortcuts for reading an agent's state."""

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.fleet import overview
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.git.pulls.values import PullRequest, PullRequestStatus
from tests.support.state_scene import NOW


def session(state="idle", says="", since=-100, **fields):
    return Session("claude", "s", "/p", report=StatusReport(state, says, FILE, NOW + since), pid=5).replace(**fields)


def feedback(at):
    return {"/work/r": PullRequestStatus(PullRequest(1, feedback=("comment:1",), feedback_at=at))}


def first(fleet):
    return get_roster(fleet).listed[0]


def list_agents(fleet, marks=None, machine=""):
    return overview.build_agent_list_snapshot(fleet, UserMarks(marks or {}), NOW, machine)
