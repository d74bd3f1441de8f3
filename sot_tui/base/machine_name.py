"""The name that this machine had when an engine first ran on it (decision 0046).

Rows, handles and self files carry the host name, and a laptop may get a new one from every network. So the first name
is kept, together with the machine's id: a state root that is copied to another machine does not bring the name along.
The format number of this file also stands for the state root as a whole.
"""

from __future__ import annotations

from contextlib import suppress

from sot_tui.base import jsonline, paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import Damaged, JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import UNREAD

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.process_proof import Procs


def file(environ: Mapping[str, str]) -> str:
    """Return where the name is kept."""
    return f"{paths.own_state(environ)}/machine.json"


def system_name(procs: Procs) -> str:
    """Return the first label of the current host name."""
    return procs.host_name().split(".", 1)[0].strip()


def name(environ: Mapping[str, str], procs: Procs) -> str:
    """Return the name that was kept for this machine, else its current one."""
    now = system_name(procs)
    kept = JsonFile(Disk(), file(environ), 4096).fields_or_empty()
    was = jsonline.text_at(kept, "name")
    usable = was not in {"", now} and was.isprintable() and "/" not in was
    return was if usable and kept.get("id") == procs.machine_id() != UNREAD else now


def keep(disk: Disk, environ: Mapping[str, str], procs: Procs) -> None:
    """Keep the name in use; raises OSError."""
    stored, fields = JsonFile(disk, file(environ)), {"id": procs.machine_id(), "name": name(environ, procs)}
    with suppress(FileNotFoundError, Damaged):
        if stored.read(dict) == fields:
            return
    stored.write(fields)
