"""An agent's self-reported status, in one format for all sources. No I/O; all text is untrusted.

The most detailed source is the terminal status report, `OSC 7501 ; key=value:key=value`. It has a `state`, a `kind` if
`blocked`, and base64 text in `msg`. A report with an `id` describes a background task (a sub-agent, a background
command, a startup question), and `state=clear` withdraws a report.
"""

import binascii
from typing import Any

from msgspec import field

from sot_tui.base.records import Record

IDLE = "idle"
WORKING = "working"
BLOCKED = "blocked"
DONE = "done"
ERROR = "error"
STATES = (IDLE, WORKING, BLOCKED, DONE, ERROR)

REPORT = "report"
TITLE = "title"
PROGRESS = "progress"
SCREEN = "screen"
FILE = "session file"
SERVER = "server"
ASKED = "request"
"""The sources of a status report."""

SETTING_UP = "setup"
"""The `kind` of the idle report with which a worktree's set-up holds the terminal before its agent starts."""

PASSING = "passing"
"""The `kind` of an error that the agent's definition says is worth another try."""

NO_NETWORK = "no network"
RETRYING = "retrying"
"""The `kind` of a screen on which the agent repeats a request: it cannot connect, or it has had any other error."""

DASHBOARD_APP = "sot-tui"
"""The `app` in the reports that a dashboard sends to its own terminal."""

TEXT_LIMIT = 1000
NAME_LIMIT = 120
PARTS_LIMIT = 32
"""The maximum length of a report's text and of its other strings, and the maximum number of background tasks."""


class BackgroundTask(Record):
    """A sub-agent, command or question that runs alongside an agent's main turn."""

    id: str
    state: str
    summary: str = field(name="says")
    """The task's description, as the agent reported it."""
    since: float
    command: bool = False
    """The task is a background command, which may never end."""
    port: int = 0
    """The port that the command listens on. A command with a port counts as a server, not as work."""


class StatusReport(Record):
    """An agent's most recently reported status."""

    state: str = ""
    """The main turn's state: one of `STATES`, or empty if none was reported."""
    summary: str = field(default="", name="says")
    """The text that came with the state, such as the agent's activity or its question."""
    source: str = ""
    """Where the report was read: `REPORT`, `TITLE`, `SCREEN` and so on."""
    since: float = 0.0
    """When the agent entered this state, in seconds since the epoch; 0 if unknown."""
    kind: str = ""
    """The kind of dialog that blocks the agent."""
    app: str = ""
    """The name by which the reporting program identifies itself."""
    parts: tuple[BackgroundTask, ...] = ()
    """The agent's background tasks."""
    unsure: bool = False
    """The source cannot distinguish working from waiting for a permission."""
    vague: bool = False
    """The text only indicates that some dialog is open."""

    @property
    def is_blocked(self) -> bool:
        """Whether the main turn or a background task is waiting for the user."""
        return self.state == BLOCKED or any(part.state == BLOCKED for part in self.parts)


NO_REPORT = StatusReport()


def apply_osc_status_report(previous: StatusReport, text: str, now: float) -> StatusReport:
    """Return `previous` updated with an agent's status report, the `text` of an OSC 7501 escape sequence.

    A report with an unknown state is ignored. So is a report from sot-tui's own dashboard. A dashboard may run inside a
    terminal that it lists, and would otherwise keep showing itself as waiting for the user.
    """
    fields = {key: value for key, _, value in (field.partition("=") for field in text.split(":"))}
    if fields.get("app") == DASHBOARD_APP:
        return previous
    state = fields.get("state", "")
    name = fields.get("id", "")[:NAME_LIMIT]
    if state == "clear":
        # Ids form a tree: clearing `a` also clears `a/b`. Clearing without an id withdraws everything.
        remaining = tuple(part for part in previous.parts if not f"{part.id}/".startswith(f"{name}/"))
        return previous.replace(parts=remaining) if name and (remaining or previous.state) else NO_REPORT
    if state not in STATES:
        return previous
    message = _decode_base64(fields.get("msg", ""))
    app = fields.get("app", previous.app)[:NAME_LIMIT]
    if not name:
        # The text of a working agent changes with each step, which must not restart the clock.
        is_same_state = state == previous.state and (state == WORKING or message == previous.summary)
        return StatusReport(
            state=state,
            summary=message,
            source=REPORT,
            since=previous.since if is_same_state else now,
            kind=fields.get("kind", "")[:NAME_LIMIT],
            app=app,
            parts=previous.parts,
        )
    since = next((part.since for part in previous.parts if (part.id, part.state) == (name, state)), now)
    parts = [part for part in previous.parts if part.id != name]
    if state in {WORKING, BLOCKED}:
        description = message or _decode_base64(fields.get("title", ""))
        parts.append(BackgroundTask(name, state, description[:NAME_LIMIT], since))
    parts.sort(key=lambda part: part.state == BLOCKED)  # sort blocked tasks last, so truncation keeps them
    return previous.replace(source=REPORT, app=app, parts=tuple(parts[-PARTS_LIMIT:]))


def status_report_from_json(data: Any) -> StatusReport:
    """Decode a report that another sot-tui process sent as a JSON list. Raises TypeError if it is malformed."""
    # The capsule's protocol may grow, so further fields are dropped.
    report = StatusReport(*data[: len(StatusReport.__struct_fields__)])
    parts: Any = report.parts
    return report.replace(parts=tuple(BackgroundTask(*part[: len(BackgroundTask.__struct_fields__)]) for part in parts))


def _decode_base64(text: str) -> str:
    try:
        # The padding may be missing, and surplus padding is ignored.
        return binascii.a2b_base64(text + "==").decode("utf-8", "replace")[:TEXT_LIMIT]
    except ValueError:
        return ""
