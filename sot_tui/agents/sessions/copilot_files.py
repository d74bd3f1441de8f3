"""Reads Copilot CLI's sessions from `session-state/<id>/`, which has an event log and, while open, `inuse.<pid>.lock`.

The lock does not record its process's start time, so it only counts while that pid appears to be running Copilot.
"""

from __future__ import annotations

from sot_tui.agents import copilot
from sot_tui.agents.report import FILE, IDLE, StatusReport
from sot_tui.agents.sessions.session import Session, get_nested_text, parse_pid
from sot_tui.agents.transcripts.summaries import copilot_log, wording
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.agents.sessions.session import CachedFileReader
    from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
    from sot_tui.base.process_proof import ProcessInfoProvider

FOLDER = "session-state"


def read_sessions(
    files: CachedFileReader, logs: TranscriptFollower, procs: ProcessInfoProvider, folder: str
) -> Iterator[Session]:
    """Yield the open sessions in a Copilot CLI config folder."""
    for name in files.list_folder(f"{folder}/{FOLDER}"):
        session_dir = f"{folder}/{FOLDER}/{name}"
        locks = (
            parse_pid(file[6:-5])
            for file in files.list_folder(session_dir)
            if file.startswith("inuse.") and file.endswith(".lock")
        )
        pid = next((pid for pid in locks if pid and _is_copilot_process(procs, pid)), 0)
        if pid and name.isprintable():
            workspace = files.read_and_parse(f"{session_dir}/workspace.yaml", _parse_workspace_yaml)
            title, log = (
                wording.to_one_line(get_nested_text(workspace, "name"), wording.TITLE_CHARS),
                f"{session_dir}/events.jsonl",
            )
            session = Session(
                copilot.TABLE.key,
                name,
                get_nested_text(workspace, "cwd"),
                get_nested_text(workspace, "name"),
                pid=pid,
                title=title,
            )
            summary = logs.read_summary(log, copilot_log.FORMAT)
            if summary is None:  # there is no log before the first prompt
                yield session._replace(report=StatusReport(IDLE, "", FILE))
            else:
                report = summary.to_status_report(hides_approvals=False)
                yield summary.fill_session_from_summary(session._replace(report=report, transcript=log), 0.0)


def _is_copilot_process(procs: ProcessInfoProvider, pid: int) -> bool:
    argv = processes.read_arguments_or_process_name(pid)
    return procs.read_process_start_time(pid) is not None and (
        not argv or any(copilot.TABLE.program in arg for arg in argv)
    )


def _parse_workspace_yaml(data: bytes) -> dict[str, str]:
    pairs = (line.partition(": ") for line in data.decode("utf-8", "replace").split("\n"))
    return {key: value.strip("'\"\r") for key, _, value in pairs if value and value[0] not in "|>"}
