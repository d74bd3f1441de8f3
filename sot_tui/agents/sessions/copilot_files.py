"""Copilot CLI's sessions: `session-state/<id>/`, with `inuse.<pid>.lock` while it is open and a log of its events.

The lock names no start of its process, so it counts only while that pid runs Copilot, as far as that can be seen.
"""

from __future__ import annotations

from sot_tui.agents import copilot
from sot_tui.agents.report import BLOCKED, ERROR, FILE, IDLE, NOTHING, WORKING, Report
from sot_tui.agents.sessions.session import INTERRUPTED, Session, moment, newest_first, pid_in, text
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.agents.sessions.session import Files
    from sot_tui.base.process_proof import Procs

FOLDER = "session-state"

_STATES = {
    "session.start": IDLE,
    "session.resume": IDLE,
    "assistant.turn_end": IDLE,
    "abort": IDLE,
    "user.message": WORKING,
    "assistant.turn_start": WORKING,
    "session.error": ERROR,
}


def sessions(files: Files, procs: Procs, folder: str) -> Iterator[Session]:
    """Yield the open sessions in one folder of Copilot CLI."""
    for name in files.names(f"{folder}/{FOLDER}"):
        place = f"{folder}/{FOLDER}/{name}"
        locks = (pid_in(one[6:-5]) for one in files.names(place) if one.startswith("inuse.") and one.endswith(".lock"))
        pid = next((pid for pid in locks if pid and _runs(procs, pid)), 0)
        if pid and name.isprintable():
            about = files.read(f"{place}/workspace.yaml", _about)
            report = files.read(f"{place}/events.jsonl", _report, end=True)
            yield Session(copilot.TABLE.key, name, text(about, "cwd"), text(about, "name"), report, pid)


def _runs(procs: Procs, pid: int) -> bool:
    words = processes.words_of(pid)
    return procs.start_of(pid) is not None and (not words or any(copilot.TABLE.program in word for word in words))


def _about(data: bytes) -> dict[str, str]:
    pairs = (line.partition(": ") for line in data.decode("utf-8", "replace").split("\n"))
    return {key: value.strip("'\"\r") for key, _, value in pairs if value and value[0] not in "|>"}


def _report(data: bytes) -> Report:
    """Return what the end of a log says; there is none before the first prompt."""
    settled: set[str] = set()
    for event in newest_first(data):
        kind, said, since = text(event, "type"), event.get("data"), moment(event.get("timestamp"))
        request = text(said, "requestId") or text(said, "toolCallId")
        if kind in {"permission.completed", "tool.execution_complete"}:
            settled.add(request)
        elif kind == "permission.requested" and request not in settled:
            what = text(said, "permissionRequest", "fullCommandText") or text(said, "permissionRequest", "intention")
            return Report(BLOCKED, f"approve: {what}" if what else "", FILE, since, "permission")
        elif kind == "tool.execution_start" and text(said, "toolName") == "ask_user" and request not in settled:
            asked = text(said, "arguments", "question") or text(said, "arguments", "message")
            return Report(BLOCKED, asked, FILE, since, "question")
        elif kind in _STATES:
            return Report(_STATES[kind], text(said, "message"), FILE, since, INTERRUPTED if kind == "abort" else "")
    if settled:
        return Report(WORKING, "", FILE)
    return NOTHING if data else Report(IDLE, "", FILE)
