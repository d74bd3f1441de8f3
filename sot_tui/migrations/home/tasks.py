"""Step 54: the user's decisions, and the records of tasks."""

import json
import re
import time
from collections.abc import Mapping
from typing import Any

from sot_tui.base import paths
from sot_tui.base.text import short_hash
from sot_tui.migrations.files import DAMAGE, BackedUpFiles
from sot_tui.migrations.home.terminals import read_terminals
lazy from sot_tui.git import changes

_LOST_VERSION = "lost"
"""No files have this version, so the task has to be accepted again."""
_ACCOUNT_VARIABLES = (
    r"(?:ANTHROPIC|OPENAI|AZURE|AWS|GOOGLE|GEMINI|CLAUDE_CODE_USE|COPILOT_PROVIDER)_"
    r"|(?:\w+_)?(?:KEY|TOKEN|SECRET|PASSWORD|BASE_URL|API_BASE|ENDPOINT|(?i:proxy))$"
)


def convert_tasks(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    state = paths.tui_state_folder(environ)
    tasks = files.read_json(f"{state}/tasks.json") or {}
    files.edit_json(f"{state}/decisions.json", _outdate_unread_resolutions)
    files.edit_json(f"{state}/checks.json", lambda checks: _add_ids_to_merged_tasks(checks, tasks))
    files.edit_json(f"{state}/tasks.json", _make_inherited_variables_optional)
    files.edit_json(f"{state}/marks.json", lambda marks: _move_acceptances(files, environ, marks["marks"], tasks))


def _outdate_unread_resolutions(fields: dict[str, Any]) -> None:
    """Releases 0.7 and 0.8 put a conflict's resolution in place of the version that the user had accepted."""
    for decision in fields["decisions"].values():
        if decision.get("has_unread_resolution"):
            del decision["has_unread_resolution"]
            decision["accepted"] = _LOST_VERSION
            if decision.get("work"):
                decision["work"]["tree"] = None


def _add_ids_to_merged_tasks(fields: dict[str, Any], tasks: Mapping[str, Any]) -> None:
    """Up to release 0.4, only its folder tied a merged task to its plan."""
    checks = json.loads(fields["checks"])
    ids = {stored["task"].get("folder"): stored["task"]["id"] for stored in tasks.get("finished", ())}
    for _, merged in checks.get("merged", ()):
        if not merged.get("task_id") and merged["folder"] in ids:
            merged["task_id"] = ids[merged["folder"]]
            fields["checks"] = json.dumps(checks)


def _make_inherited_variables_optional(fields: dict[str, Any]) -> None:
    """Up to release 0.8, a plan did not tell what was merely inherited, such as TZ. That must hold no started task."""
    for stored in (*fields["tasks"], *fields.get("finished", ())):
        kept = stored.get("environment", {})
        if stored.get("row") and kept.get("names") and not kept.get("salt"):
            inherited = (name for name in kept["names"] if name not in kept.get("set_by_hand", ()))
            kept["optional"] = [name for name in inherited if not re.match(_ACCOUNT_VARIABLES, name)]


def _move_acceptances(
    files: BackedUpFiles, environ: Mapping[str, str], marks: dict[str, Any], tasks: Mapping[str, Any]
) -> None:
    """Release 0.4 kept acceptances among the marks, with a `+` while a conflict was resolved."""
    path = f"{paths.tui_state_folder(environ)}/decisions.json"
    for key, mark in marks.items():
        if not mark.get("accepted"):
            continue
        mark["accepted"] = mark["accepted"].removesuffix("+")
        folder = _find_work_folder(files, environ, key)
        if folder is None:
            continue
        version = _read_version_if_accepted(folder, mark["accepted"])
        empty: dict[str, Any] = {"decisions": {}, "format": 1}
        stored = files.read_json(path) if files.disk.exists(path) else empty
        if version is None or stored is None:
            continue
        task_id = _find_task_id(tasks, key, folder)
        if task_id not in stored["decisions"]:
            stored["decisions"][task_id] = {"accepted": version, "at": time.time()}
            files.write_json(path, stored)
        if stored["decisions"][task_id].get("accepted") == version:
            del mark["accepted"]


def _find_work_folder(files: BackedUpFiles, environ: Mapping[str, str], agent_id: str) -> str | None:
    try:
        checks = json.loads((files.read_json(f"{paths.tui_state_folder(environ)}/checks.json") or {})["checks"])
        checked = {record["agent"]: record["folder"] for record in checks["records"]}
    except DAMAGE:
        checked = {}
    started = {f"row:{terminal.id}": terminal.root for terminal in read_terminals(files, environ)}
    return (started | checked).get(agent_id)


def _find_task_id(tasks: Mapping[str, Any], agent_id: str, folder: str) -> str:
    for stored in (*tasks.get("tasks", ()), *tasks.get("finished", ())):
        if f"row:{stored.get('row')}" == agent_id:
            return str(stored["task"]["id"])
    return f"task:{short_hash(ascii(folder))}"


def _read_version_if_accepted(folder: str, accepted: str) -> str | None:
    """Return the version of a folder's files if they are the accepted ones, which 0.4 named by their commit."""
    snapshot = changes.read_git_snapshot(folder)
    if not snapshot.tree:
        return None
    version = snapshot.require_version()
    return version if accepted in {version, short_hash(repr((snapshot.tree, snapshot.omitted)))} else None
