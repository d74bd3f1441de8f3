"""The user's acceptances and rejections on disk: `tui/decisions.json`. The engine writes it; commands only read it."""

from __future__ import annotations

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.lifecycle.records import Decision

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome


def _open_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/decisions.json")


def read_decisions(home: CommHome, environ: Mapping[str, str]) -> dict[str, Decision]:
    """Return the decisions by task id, oldest first. Raises UnreadableError."""
    parse = stored_as(dict[str, Decision], "decisions")
    return _open_file(home, environ).read_or_default_only_if_missing(parse, {}, "move it away to accept tasks again")


def write_decisions(home: CommHome, environ: Mapping[str, str], decisions: Mapping[str, Decision]) -> None:
    _open_file(home, environ).write_or_raise_user_error({"decisions": encode_value(decisions)})
