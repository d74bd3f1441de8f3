"""Asks the engine what it recognises on an agent's screen. Commands do not load the terminal emulator."""

import os

from sot_tui.client import endpoints
from sot_tui.fleet.explanation import StateExplanationLine
from sot_tui.fleet.reading.current import TIMEOUT_SECS
lazy from sot_tui.client import rpc
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView


def fetch_screen_reasons(home: CommHome, host: str, agent: AgentView) -> list[StateExplanationLine]:
    """Return what matches on its screen, or why that is unknown. Empty unless it runs in one of our terminals."""
    if agent.row is None or agent.row.phase != "ready" or not agent.kind:
        return []
    endpoint = endpoints.find_running_engine(home, os.environ)
    if not endpoint:
        return _report_unknown("the background service is not running")
    caller = rpc.build_client_identity(os.environ, host, "", home.path)
    request = {"workspace_id": agent.row.id, "explain": True}
    answer = rpc.send_request(home.clock, endpoint, caller, "pty.screen", request, TIMEOUT_SECS)
    if isinstance(answer, rpc.NoResponse):
        return _report_unknown("the background service does not answer")
    if "error" in answer.payload:
        return _report_unknown(str(answer.payload["error"]))
    try:
        return [StateExplanationLine(str(line["label"]), str(line["text"])) for line in answer.payload["matches"]]
    except KeyError, TypeError:
        return _report_unknown("the background service's answer cannot be read")


def _report_unknown(reason: str) -> list[StateExplanationLine]:
    return [StateExplanationLine("screen", f"unknown: {reason}")]
