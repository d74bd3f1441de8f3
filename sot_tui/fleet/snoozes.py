"""Stores which agents the user has snoozed, in a JSON file in sot-tui's state folder, outside the mail folder.

The file has the form `{mail folder path: {agent address: snooze}}`. Each snooze (`AgentStateWhenSnoozed`)
is the agent's state when it was snoozed. The file is replaced atomically. If it is unreadable, nothing counts as
snoozed, so no waiting agent stays hidden. An unreadable file is never overwritten, because it may hold the user's data.
"""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile, decode_intact_entries
from sot_tui.base.json_values import encode_value
from sot_tui.base.records import Record
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
lazy from sot_tui.comm.home import CommHome

FILE_LIMIT = 1 << 22
"""The maximum file size in bytes. One snooze takes about 100."""


class StoredSnoozes(Record):
    """The agents that the user has snoozed, for one comm home."""

    by_handle: Mapping[str, AgentStateWhenSnoozed]
    error: str = ""
    """Why the file could not be read; empty if it was read or does not exist."""


def read_snoozes(home: CommHome, environ: Mapping[str, str]) -> StoredSnoozes:
    """Read which agents the user has snoozed."""
    try:
        stored = _snooze_file(home, environ).read_or_default_only_if_missing(lambda fields: fields.get(home.path), None)
    except UnreadableError as error:
        return StoredSnoozes(frozendict(), error.message)
    return StoredSnoozes(frozendict(decode_intact_entries(AgentStateWhenSnoozed, stored)))


def write_snoozes(home: CommHome, environ: Mapping[str, str], by_handle: Mapping[str, AgentStateWhenSnoozed]) -> str:
    """Store which agents the user has snoozed. Returns an error message, or "" on success.

    The snoozes stored for other comm homes are preserved.
    """
    file = _snooze_file(home, environ)
    try:
        by_home: dict[str, object] = file.read_or_default_only_if_missing(dict, {})
        by_home[home.path] = encode_value(by_handle)
        file.write_or_raise_user_error({home_path: snoozes for home_path, snoozes in by_home.items() if snoozes})
    except UnreadableError as error:
        return error.message
    return ""


def _snooze_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, paths.snoozed_agents_file_path(environ), FILE_LIMIT)
