"""A stable name for this machine: the host name it had when sot-tui first ran on it (docs/internals/engine.md).

A laptop may get a new host name on every network. But the name is part of agents' addresses, terminal records and
session identity files, so the first one is stored in `machine.json`. The machine id is stored with it, so that the name
is ignored if the state folder is copied to another machine.

The `format` in `machine.json` is that of the whole home, and belongs to `migrations/`.
"""

from collections.abc import Mapping

from sot_tui.base import jsonline, paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import JsonFile
from sot_tui.base.process_proof import UNREADABLE_FIELD, ProcessInfoProvider


def machine_name_file_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/machine.json"


def short_host_name(procs: ProcessInfoProvider) -> str:
    """Return the first label of the current host name."""
    return procs.host_name().split(".", 1)[0].strip()


def get_stable_machine_name(environ: Mapping[str, str], procs: ProcessInfoProvider) -> str:
    """Return the stored name of this machine, or its current host name if none is stored."""
    current = short_host_name(procs)
    stored = JsonFile(Disk(), machine_name_file_path(environ), 4096, is_versioned=False).read_fields_or_empty()
    stored_name = jsonline.get_str(stored, "name")
    usable = stored_name not in {"", current} and stored_name.isprintable() and "/" not in stored_name
    if not usable:
        return current
    machine_id = procs.machine_id()
    is_this_machine = machine_id != UNREADABLE_FIELD and stored.get("id") == machine_id
    return stored_name if is_this_machine else current


def store_machine_name(
    disk: Disk, environ: Mapping[str, str], procs: ProcessInfoProvider, name: str | None = None
) -> None:
    """Store the machine's id with its name, which by default stays as it is. Raises OSError."""
    file = JsonFile(disk, machine_name_file_path(environ), is_versioned=False)
    stored = file.read_fields_or_empty()
    fields = stored | {"id": procs.machine_id(), "name": name or get_stable_machine_name(environ, procs)}
    if fields != stored:
        file.write(fields)
