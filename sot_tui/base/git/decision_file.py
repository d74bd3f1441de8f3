"""The user's acceptances and rejections on disk: `tui/decisions.json`. While an engine runs, only that writes it."""

from __future__ import annotations

from sot_tui.base import paths
from sot_tui.base.git.decisions import Decision
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.disk import Disk

_LOST_VERSION = "lost"
"""No files have this version, so the task has to be accepted again."""


def _open_file(disk: Disk, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(disk, f"{paths.tui_state_folder(environ)}/decisions.json")


def read_decisions(disk: Disk, environ: Mapping[str, str]) -> dict[str, Decision]:
    """Return the decisions by task id, oldest first. Raises UnreadableError."""
    return _open_file(disk, environ).read_or_default_only_if_missing(_parse, {}, "move it away to accept tasks again")


def _parse(fields: dict[str, Any]) -> dict[str, Decision]:
    decisions = stored_as(dict[str, Decision], "decisions")(fields)
    for task_id, decision in decisions.items():
        # Earlier releases put a conflict's resolution in place of the version that the user had accepted.
        if fields["decisions"][task_id].get("has_unread_resolution"):
            work = decision.work._replace(tree=None) if decision.work else None
            decisions[task_id] = decision._replace(accepted_version=_LOST_VERSION, work=work)
    return decisions


def write_decisions(disk: Disk, environ: Mapping[str, str], decisions: Mapping[str, Decision]) -> None:
    _open_file(disk, environ).write_or_raise_user_error({"decisions": encode_value(decisions)})
