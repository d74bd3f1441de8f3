"""Keeps the last error that each session's plugin got from its agent, in `tui/plugin-errors.json`, for `doctor`."""

from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents.sessions.session import get_nested_text, parse_json_object
from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
lazy from sot_tui.comm.home import CommHome

_KEPT_SESSIONS = 100


def save_plugin_error(home: CommHome, environ: Mapping[str, str], pid: int, message: bytes) -> None:
    file = _open_file(home, environ)
    reason = get_nested_text(parse_json_object(message), "reason")
    with suppress(OSError), file.hold_lock():  # a full disk must not stop the prompts
        errors = {**file.read_fields_or_empty(), _identify_process(home, pid): reason}
        file.write(dict(list(errors.items())[-_KEPT_SESSIONS:]))


def read_plugin_error(home: CommHome, environ: Mapping[str, str], pid: int) -> str:
    return get_nested_text(_open_file(home, environ).read_fields_or_empty(), _identify_process(home, pid))


def _identify_process(home: CommHome, pid: int) -> str:
    # The start time tells a process from a later one with the same pid.
    return f"{pid} {home.procs.read_process_start_time(pid)}"


def _open_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/plugin-errors.json")
