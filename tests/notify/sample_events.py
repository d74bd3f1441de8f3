"""Sample events and request frames for the notifier's tests."""

import json
from pathlib import Path
from typing import Any

from msgspec.structs import asdict

from sot_tui.notify.composer import SummaryCommandConfig
from sot_tui.notify.event import NotifyEvent
from tests.support.programs import build_shebang

PI_TURN = NotifyEvent(
    version=1,
    harness="pi",
    session_id="session-1",
    kind="completion",
    source_event="TurnComplete",
    cwd="/home/u/project",
    completion_id="completion-1",
    user="user",
    assistant="assistant",
    notification_type="",
    message="",
    agent_id="",
    agent_type="",
    goal_active=False,
)
STOP = PI_TURN.replace(harness="claude-code", source_event="Stop")
PERMISSION_REQUEST = PI_TURN.replace(
    harness="claude-code",
    kind="input",
    source_event="Notification",
    notification_type="permission_prompt",
    message="Allow it?",
    completion_id="",
    user="",
    assistant="",
)
SESSION_END = PERMISSION_REQUEST.replace(kind="cleanup", source_event="SessionEnd", notification_type="", message="")
IDLE = PERMISSION_REQUEST.replace(kind="ignored", notification_type="idle_prompt")


def fields(event: NotifyEvent = PI_TURN, workspace: object = "earth:3", **top: object) -> dict[str, Any]:
    """Return a valid request as a dict, for a test to modify."""
    return {"event": asdict(event), "workspace": workspace, **top}


def line(value: object) -> bytes:
    """Encode a value as one JSON line, escaping lone surrogates."""
    return json.dumps(value, separators=(",", ":")).encode() + b"\n"


def write_summary_program(folder: Path, code: str) -> SummaryCommandConfig:
    """Write a Python script that runs `code`, and return settings that use it as the summary command."""
    path = folder / "composer"
    path.write_text(f"{build_shebang('-IS')}\nimport os, sys\n{code}\n")
    path.chmod(0o755)
    return SummaryCommandConfig(str(path), "p", "m", "low")
