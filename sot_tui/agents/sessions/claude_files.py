"""Claude Code's sessions: `sessions/<pid>.json`, which goes at a session's end and stays after a kill.

There is none before the question of trust is answered, and an API error reads `idle`. The keys and the socket that it
names are the agent's own business: they are never read or used.

Its figures are what our status line has kept. That a limit has stopped it stands at the end of its transcript.
"""

from __future__ import annotations

import json
import re
import sys
from functools import cache, partial

from sot_tui.agents import claude, conversations, limit_words
from sot_tui.agents.report import BLOCKED, ERROR, FILE, IDLE, WORKING, Part, Report
from sot_tui.agents.sessions.session import Session, at, moment, newest_first, object_in, pid_in, text
from sot_tui.agents.sessions.usage import FIVE_HOURS, NO_USAGE, WEEK, Usage, Window, percent
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import UNREAD

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from typing import Any

    from sot_tui.agents.sessions.session import Files
    from sot_tui.base.process_proof import Procs

FOLDER = "sessions"

_STATES = {"idle": IDLE, "shell": IDLE, "busy": WORKING, "waiting": BLOCKED}
_KINDS = {"permission prompt": "permission", "input needed": "question"}


def usage_folder(environ: Mapping[str, str]) -> str:
    """Return the folder in which the status line keeps its newest input, under each session's id."""
    return f"{paths.own_state(environ)}/usage"


def sessions(files: Files, procs: Procs, folder: str, figures: str = "") -> Iterator[Session]:
    """Yield the sessions in one folder of Claude Code that are not proved to be gone; see `usage_folder`."""
    is_ours = cache(partial(_is_ours, procs=procs))
    for name in files.names(f"{folder}/{FOLDER}"):
        pid = pid_in(name.removesuffix(".json"))
        written = files.read(f"{folder}/{FOLDER}/{name}", _written) if pid else None
        if written is None:
            continue
        one, domain, start, began = written
        if not is_ours(domain):
            yield one._replace(elsewhere=True)
        elif _lives(procs.start_of(pid), start):
            yield _with_usage(files, one._replace(pid=pid), folder, figures, began)


def _with_usage(files: Files, one: Session, folder: str, figures: str, began: float) -> Session:
    """Return a session with its figures and its limit, unless those are of a process before this one."""
    if not figures or not conversations.is_id(one.id):
        return one
    whose, told = files.read(f"{figures}/{one.id}", _figures) or ("", NO_USAGE)
    usage, written = NO_USAGE, files.written_at(f"{figures}/{one.id}")
    if whose == one.id and written >= int(began):
        usage = told._replace(at=written, windows=tuple(window._replace(at=written) for window in told.windows))
    if one.report.state == IDLE or one.report.says == claude.TABLE.vague:  # a limit may open a dialog of its own
        transcript = f"{folder}/projects/{re.sub('[^A-Za-z0-9]', '-', one.folder)}/{one.id}.jsonl"
        words, since, until = files.read(transcript, _refusal, end=True)
        if words and since >= int(began):
            return one._replace(report=Report(ERROR, words, FILE, since), usage=usage._replace(refused_until=until))
    return one._replace(usage=usage)


def _figures(data: bytes) -> tuple[str, Usage] | None:
    try:  # the end of a longer, older input may stand behind it
        said = json.JSONDecoder().raw_decode(data.decode("utf-8", "replace").lstrip())[0] if data else None
    except (ValueError, RecursionError):
        return None
    windows = tuple(
        Window(minutes, used, moment(at(said, "rate_limits", key, "resets_at")), 0.0)
        for key, minutes in (("five_hour", FIVE_HOURS), ("seven_day", WEEK))
        if (used := percent(at(said, "rate_limits", key, "used_percentage"))) is not None
    )
    model = text(said, "model", "display_name") or text(said, "model", "id")
    context = percent(at(said, "context_window", "used_percentage"))
    return (text(said, "session_id"), Usage(model, context, 0.0, windows)) if said else None


def _refusal(data: bytes) -> tuple[str, float, float]:
    """Return the words, the moment and the reset of the limit with which a transcript ends, if it does."""
    lines = newest_first(data) if b'"isApiErrorMessage"' in data else ()
    last = next((line for line in lines if text(line, "type") in {"user", "assistant"}), {})
    parts = at(last, "message", "content")
    words = text(parts[0], "text") if last.get("isApiErrorMessage") and isinstance(parts, list) and parts else ""
    return (
        words * limit_words.is_limit(words),
        moment(last.get("timestamp")),
        moment(at(last, "quotaLimits", "resetsAt")),
    )


def report_of(files: Files, folder: str, pid: int) -> Report:
    """Return what the session of one process says now."""
    files.next_look()
    written = files.read(f"{folder}/{FOLDER}/{pid}.json", _written)
    return written[0].report if written else Report()


def _written(data: bytes) -> tuple[Session, str, str, float] | None:
    """Return the session in a file, with the domain and the start of its process, and when it began."""
    said = object_in(data)
    one = Session(claude.TABLE.key, text(said, "sessionId"), text(said, "cwd"), text(said, "name"), _report(said))
    began = moment(said.get("startedAt"), 1000)
    return (one, text(said, "pidDomain"), str(said.get("procStart", "")), began) if one.id else None


def _report(said: dict[str, Any]) -> Report:
    status, since = text(said, "status"), moment(said.get("statusUpdatedAt"), 1000)
    says = text(said, "waitingFor") if status == "waiting" else ""
    parts = (Part(status, WORKING, "a background command", since, command=True),) if status == "shell" else ()
    return Report(_STATES.get(status, ""), says, FILE, since, _KINDS.get(says, ""), parts=parts, vague=True)


def _is_ours(domain: str, procs: Procs) -> bool:
    """Tell whether a pid means the same here; a domain is the system, on Linux with machine and pid namespace."""
    system, _, rest = domain.partition(":")
    if system != "linux":
        return system in {"", sys.platform}
    machine, _, namespace = rest.partition(":")
    same_machine = machine == procs.machine_id() or (not machine and procs.machine_id() == UNREAD)
    return same_machine and namespace == f"pid:[{procs.pid_namespace()}]"


def _lives(start: str | None, written: str) -> bool:
    return start is not None and not (start.isdecimal() and written.isdecimal() and start != written)
