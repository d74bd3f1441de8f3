"""Reads the registry of sessions, and updates it atomically.

A failed read never means that an entry is missing (WRI-11). A failed or empty read gets three retries within roughly
200 ms (WRI-13). The file counts as missing only if `open` reports that it does not exist (WRI-14). Every write takes
the lock, reads the file again, and renames a flushed temp file over it (WRI-01, WRI-02). This module never creates,
truncates or repairs a registry, and no other module replaces one.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base.clock import format_timestamp, is_last_seen_recent, read_env_seconds
from sot_tui.base.disk import create_temp_file
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
from sot_tui.comm.registry_json import (
    Registry as Registry,
    RegistryEntries as RegistryEntries,
    parse_registry as parse_registry,
    serialize_registry,
)
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    LockNotAcquired,
    RegistryLockTimeout as RegistryLockTimeout,
    acquire_registry_lock,
    is_lock_still_held,
    release_registry_lock,
)
lazy from sot_tui.comm.home import CommHome

RETRY_DELAYS_S = (0.0, 0.1, 0.1)
"""Seconds before each of the three retries of a failed read, about 200 ms in all (WRI-13)."""
MAX_REGISTRY_BYTES = 32 << 20
"""Maximum bytes read from the registry. A thousand sessions take about a fiftieth of this."""
LIVE_SECS = 600
"""Seconds for which a handle is live after its `last_seen` (LIV-01). `COMM_LIVE_SECS` overrides it."""

NOT_WRITTEN = "FAILED: the registry could not be read or updated, so nothing was written"
"""The message for a failure to read the registry or to write its temp file (WRI-03)."""


class RegistryReadFailed(Record):
    """The registry could not be read. This does not mean that it is empty."""

    missing: bool
    """Whether opening the file showed that it does not exist."""
    why: str
    """The reason, worded for the user."""
    errno: int = 0
    """The system error, or 0 if the file was read but is not a valid registry."""


class RegistryWriteSucceeded(Record):
    """The registry update is on disk, or there was nothing to change."""

    registry: Registry
    """The registry after the update."""


class RegistryWriteFailed(Record):
    """The registry update failed and nothing was written."""

    message: str
    """The complete FAILED or ERROR line."""
    is_lock_failure: bool = False
    """Whether the update failed because the lock could not be acquired."""


def read_registry_bytes(home: CommHome) -> bytes | RegistryReadFailed:
    """Return the registry's bytes, retrying after a failed or empty read.

    On NFS, a read can fail with ESTALE if another machine replaces the file after it was opened. The partial data is
    then discarded, the folder's cache is refreshed, and the file is opened again.
    """
    result = _read_registry_once(home)
    for pause in RETRY_DELAYS_S:
        if isinstance(result, bytes) or result.missing:
            break
        if pause:
            home.clock.sleep(pause)
        with suppress(OSError):  # the open reports any real error
            home.disk.refresh_folder_cache(home.path)
        result = _read_registry_once(home)
    return result


def read_registry(home: CommHome) -> Registry | RegistryReadFailed:
    """Read and parse the registry. A parse error is not retried (WRI-15)."""
    data = read_registry_bytes(home)
    if isinstance(data, RegistryReadFailed):
        return data
    return parse_registry(data) or RegistryReadFailed(
        missing=False, why="it is not one JSON document with an object .agents"
    )


def update_registry(
    home: CommHome, change: Callable[[Registry], bool], wait: RegistryLockTimeout
) -> RegistryWriteSucceeded | RegistryWriteFailed:
    """Update the registry under its lock.

    `change` modifies the current registry in place, and returns False if there is nothing to write. Raises UsageError
    if `SOT_LOCK_WAIT_SECS` is invalid.
    """
    lock = acquire_registry_lock(home, wait)
    if isinstance(lock, LockNotAcquired):
        return RegistryWriteFailed(f"ERROR: {lock.message}", is_lock_failure=True)
    try:
        return update_registry_while_locked(home, lock, change)
    finally:
        release_registry_lock(home, lock)


def update_registry_while_locked(
    home: CommHome, lock: HeldRegistryLock, change: Callable[[Registry], bool]
) -> RegistryWriteSucceeded | RegistryWriteFailed:
    """Like `update_registry`, for a caller that already holds the registry lock."""
    registry = read_registry(home)
    if isinstance(registry, RegistryReadFailed):
        return RegistryWriteFailed(NOT_WRITTEN)
    notify_test_of_race_point("registry.read")
    if not change(registry):
        return RegistryWriteSucceeded(registry)
    try:
        data = serialize_registry(registry)
    except ValueError, RecursionError:  # it contains a value that JSON cannot represent
        return RegistryWriteFailed(NOT_WRITTEN)
    failure = _write_atomically(home, lock, data)
    return RegistryWriteFailed(failure) if failure else RegistryWriteSucceeded(registry)


def read_agent_liveness_timeout() -> float:
    """Return how many seconds an agent counts as live after it was last seen: `COMM_LIVE_SECS`, or ten minutes.

    Raises UsageError if the variable is invalid.
    """
    return read_env_seconds(os.environ, "COMM_LIVE_SECS", LIVE_SECS)


def is_entry_recently_seen(entry: object, now: float, secs: float | None = None) -> bool:
    """Return whether a registry entry's `last_seen` is recent enough for it to count as live."""
    last_seen = entry.get("last_seen") if isinstance(entry, dict) else None
    return is_last_seen_recent(last_seen, now, read_agent_liveness_timeout() if secs is None else secs)


def update_last_seen(
    home: CommHome, handle: str, wait: RegistryLockTimeout = RegistryLockTimeout.TOUCH
) -> RegistryWriteSucceeded | RegistryWriteFailed:
    """Set a registered agent's `last_seen` to now. A failure is harmless, so commands do not report it."""

    def set_last_seen(registry: Registry) -> bool:
        entry = registry.entry(handle)
        if entry is None:
            return False
        entry["last_seen"] = format_timestamp(home.clock.now())
        return True

    return update_registry(home, set_last_seen, wait)


def clear_done_flag(home: CommHome, handle: str, own_host: str) -> RegistryWriteSucceeded | RegistryWriteFailed | None:
    """Clear the `done` flag in an agent's registry entry, once the user has seen that the agent finished.

    Returns the result of the write, or None if there was nothing to clear. Only an entry of the machine `own_host` is
    changed. A `done` state becomes `idle`, and other keys are untouched. The registry is first read without its lock,
    which is taken only if there is a flag to clear.
    """
    already_cleared = False

    def remove_done_flag_from_entry(registry: Registry) -> bool:
        nonlocal already_cleared
        entry = _find_local_entry_with_done_flag(registry, handle, own_host)
        if entry is None:
            already_cleared = True
            return False
        del entry["done"]
        if entry.get("state") == "done":
            entry["state"] = "idle"
        return True

    snapshot = read_registry(home)
    if isinstance(snapshot, RegistryReadFailed) or _find_local_entry_with_done_flag(snapshot, handle, own_host) is None:
        return None
    result = update_registry(home, remove_done_flag_from_entry, RegistryLockTimeout.TOUCH)
    return None if already_cleared else result


def entry_belongs_to_host(entry: Mapping[str, Any], host: str) -> bool:
    """Return whether a registry entry belongs to `host`, ignoring case. An entry without a host matches none."""
    entry_host = entry.get("host")
    return isinstance(entry_host, str) and entry_host.lower() == host.lower()


def remove_row_entries(registry: Registry, row: str, handle: str, own_host: str | None) -> bool:
    """Remove the registry entries of an agent terminal that has ended. Return whether any were removed.

    `row` is the terminal's id. An entry is removed if its `workspace_id` is that id, or if it has no `workspace_id` and
    its address is `handle`. If `own_host` is given, only that machine's entries are removed.
    """
    removed = [
        name
        for name, entry in registry.entries_by_handle.items()
        if isinstance(entry, dict)
        and _entry_belongs_to_row(entry, name, row, handle)
        and (own_host is None or entry_belongs_to_host(entry, own_host))
    ]
    for name in removed:
        del registry.entries_by_handle[name]
    return bool(removed)


def _entry_belongs_to_row(entry: dict[str, Any], name: str, row: str, handle: str) -> bool:
    return entry.get("workspace_id") == row or (name == handle and not entry.get("workspace_id"))


def _find_local_entry_with_done_flag(registry: Registry, handle: str, own_host: str) -> dict[str, Any] | None:
    """Return an agent's registry entry if it is on `own_host` and has a finished turn (`done`), otherwise None."""
    entry = registry.entry(handle)
    if entry is None or "done" not in entry:
        return None
    return entry if entry_belongs_to_host(entry, own_host) else None


def _read_registry_once(home: CommHome) -> bytes | RegistryReadFailed:
    disk = home.disk
    try:
        descriptor = disk.open(home.registry_path, os.O_RDONLY)
    except FileNotFoundError:
        return RegistryReadFailed(missing=True, why="there is no registry.json")
    except OSError as error:
        return _to_registry_read_failure(error)
    try:
        try:
            data = disk.read_all(descriptor, MAX_REGISTRY_BYTES)
        finally:
            disk.close(descriptor)
    except OSError as error:
        return _to_registry_read_failure(error)
    return data or RegistryReadFailed(missing=False, why="it is empty")


def _to_registry_read_failure(error: OSError) -> RegistryReadFailed:
    return RegistryReadFailed(missing=False, why=_describe_error(error), errno=error.errno or 0)


def _write_atomically(home: CommHome, lock: HeldRegistryLock, data: bytes) -> str:
    """Atomically replace the registry with `data`. Return an error message, or "" on success.

    Just before the rename, this checks that the lock is still held. The user may have removed the lock while this
    process was suspended, and outdated data must not overwrite what another process has written since.
    """
    disk = home.disk
    temp = f"{home.registry_path}.tmp"
    try:
        descriptor = create_temp_file(disk, temp)
    except OSError:
        return NOT_WRITTEN
    failure = NOT_WRITTEN  # always the message for the step that comes next
    try:
        try:
            disk.write(descriptor, data)
            failure = "FAILED: the registry update could not be flushed ({}), so nothing was written"
            disk.flush(descriptor)
        finally:
            disk.close(descriptor)
        notify_test_of_race_point("registry.flushed")
        failure = "FAILED: the registry update could not be renamed into place ({}), so nothing was written"
        if not is_lock_still_held(home, lock):
            home.disk.discard(temp)
            return NOT_WRITTEN
        disk.rename(temp, home.registry_path)
    except OSError as error:
        if _read_registry_once(home) == data:  # NFS can report an error for a rename that succeeded
            return ""
        home.disk.discard(temp)
        return failure.format(_describe_error(error))
    notify_test_of_race_point("registry.renamed")
    return ""


def _describe_error(error: OSError) -> str:
    return error.strerror or str(error)
