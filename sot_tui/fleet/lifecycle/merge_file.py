"""Reads the merge queue's entries in `tui/merges.json`, which only the engine writes."""

import json
from collections.abc import Mapping
from typing import Any

from sot_tui.base import json_values, paths
from sot_tui.base.json_file import JsonFile
from sot_tui.fleet.merges import MergeQueueEntry
lazy from sot_tui.base.disk import Disk

_MAX_FILE_BYTES = 1 << 26


def open_merge_file(disk: Disk, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(disk, f"{paths.tui_state_folder(environ)}/merges.json", _MAX_FILE_BYTES)


def read_merges(disk: Disk, environ: Mapping[str, str]) -> dict[str, MergeQueueEntry]:
    """Return the entries by id, oldest first. Raises UnreadableError."""
    return open_merge_file(disk, environ).read_or_default_only_if_missing(_parse_entries, {})


def _parse_entries(fields: dict[str, Any]) -> dict[str, MergeQueueEntry]:
    entries = [json_values.decode_stored(MergeQueueEntry, json.loads(text)["progress"]) for text in fields["merges"]]
    return {entry.id: entry for entry in entries}
