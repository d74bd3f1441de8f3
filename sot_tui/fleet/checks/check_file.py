"""Reads the results in `tui/checks.json`, which only the engine writes."""

import json
from collections.abc import Mapping
from typing import Any

from sot_tui.base import json_values, paths
from sot_tui.base.json_file import JsonFile
from sot_tui.git.checks.results import WorkCheck
lazy from sot_tui.comm.home import CommHome

_MAX_FILE_BYTES = 1 << 26


def open_check_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/checks.json", _MAX_FILE_BYTES)


def read_checks(home: CommHome, environ: Mapping[str, str]) -> dict[str, WorkCheck]:
    """Return the checks by agent id. Raises UnreadableError."""
    return open_check_file(home, environ).read_or_default_only_if_missing(_parse_results, {})


def _parse_results(fields: dict[str, Any]) -> dict[str, WorkCheck]:
    records = json.loads(fields["checks"]).get("records", ())
    return {record["agent"]: json_values.decode_stored(WorkCheck, record.get("check", {})) for record in records}
