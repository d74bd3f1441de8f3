"""The user's acceptances and rejections on disk: `tui/decisions.json`. While an engine runs, only that writes it."""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.git.decisions.values import Decision
lazy from sot_tui.base.disk import Disk


def _open_file(disk: Disk, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(disk, f"{paths.tui_state_folder(environ)}/decisions.json")


def read_decisions(disk: Disk, environ: Mapping[str, str]) -> dict[str, Decision]:
    """Return the decisions by task id, oldest first. Raises UnreadableError."""
    parse = stored_as(dict[str, Decision], "decisions")
    return _open_file(disk, environ).read_or_default_only_if_missing(parse, {}, "move it away to accept tasks again")


def write_decisions(disk: Disk, environ: Mapping[str, str], decisions: Mapping[str, Decision]) -> None:
    _open_file(disk, environ).write_or_raise_user_error({"decisions": encode_value(decisions)})
