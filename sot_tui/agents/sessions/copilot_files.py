"""Reads Copilot CLI's sessions from `session-state/<id>/`, which has an event log and, while open, `inuse.<pid>.lock`.

The lock does not record its process's start time, so it only counts while that pid appears to be running Copilot.
"""

from __future__ import annotations

from sot_tui.agents import copilot
from sot_tui.agents.report import FILE, IDLE, Report
from sot_tui.agents.sessions.session import Session, pid_in, text
from sot_tui.agents.transcripts.summaries import copilot_log, wording
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.agents.sessions.session import Files
    from sot_tui.agents.transcripts.summaries.follower import Follower
    from sot_tui.base.process_proof import Procs

FOLDER = "session-state"


def sessions(files: Files, logs: Follower, procs: Procs, folder: str) -> Iterator[Session]:
    """Yield the open sessions in a Copilot CLI config folder."""
    for name in files.names(f"{folder}/{FOLDER}"):
        session_dir = f"{folder}/{FOLDER}/{name}"
        locks = (
            pid_in(file[6:-5])
            for file in files.names(session_dir)
            if file.startswith("inuse.") and file.endswith(".lock")
        )
        pid = next((pid for pid in locks if pid and _runs(procs, pid)), 0)
        if pid and name.isprintable():
            workspace = files.read(f"{session_dir}/workspace.yaml", _about)
            title, log = wording.one_line(text(workspace, "name"), wording.TITLE_CHARS), f"{session_dir}/events.jsonl"
            session = Session(
                copilot.TABLE.key, name, text(workspace, "cwd"), text(workspace, "name"), pid=pid, title=title
            )
            summary = logs.summary(log, copilot_log.FORMAT)
            if summary is None:  # there is no log before the first prompt
                yield session._replace(report=Report(IDLE, "", FILE))
            else:
                report = summary.report(hides_approvals=False)
                yield summary.describe(session._replace(report=report, transcript=log), 0.0)


def _runs(procs: Procs, pid: int) -> bool:
    argv = processes.words_of(pid)
    return procs.start_of(pid) is not None and (not argv or any(copilot.TABLE.program in arg for arg in argv))


def _about(data: bytes) -> dict[str, str]:
    pairs = (line.partition(": ") for line in data.decode("utf-8", "replace").split("\n"))
    return {key: value.strip("'\"\r") for key, _, value in pairs if value and value[0] not in "|>"}
