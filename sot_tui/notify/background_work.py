"""Detects a Claude Code turn that ended with background tasks still running, which means another turn will follow.

The push for such a turn is held back, but a background command only counts for a limited time. The hook's input has no
start times, so a file per session records when each task was first seen. If that file cannot be written, background
commands are ignored. Otherwise a server that never exits would suppress the push for every later turn.
"""

from sot_tui.agents.report import WORKING, BackgroundTask, StatusReport
from sot_tui.base.json_file import JsonFile
from sot_tui.fleet import evidence
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify.hook import NotifyHookPayload

REASON = "work goes on in the background"

_MAX_FILE_BYTES = 1 << 16


def has_background_work(home: CommHome, path: str, payload: NotifyHookPayload) -> bool:
    """Return whether a finished turn's background tasks are still running, so that its push should wait.

    The tasks come from the Stop hook's payload. `path` is the file that records when each was first seen.
    """
    now = home.clock.now()
    file = JsonFile(home.disk, path, _MAX_FILE_BYTES)
    first_seen = file.read_fields_or_empty()
    parts = []
    for name, kind in payload.background:
        since = first_seen.get(name)
        if not isinstance(since, float):
            since = now
        parts.append(BackgroundTask(name, WORKING, "", since, command=kind != "subagent"))
    try:
        file.write({part.id: part.since for part in parts})
    except OSError:
        # Without the file, a command would look new at every turn and hold back every push.
        parts = [part for part in parts if not part.command]
    return bool(evidence.active_background_tasks(StatusReport(parts=tuple(parts)), evidence.Moment(now)))
