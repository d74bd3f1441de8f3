"""Probe rows: plain shells for trying things out, each in its own folder in the comm home.

A probe row runs in `probe/<handle>/` (LAY-17). Its handle is built from the probe's name and the host. It has no agent,
so nothing joins automatically. An existing probe row is reused.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.clock import seconds_said
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.session import rows, spawning
from sot_tui.session.rows import NotDone
from sot_tui.session.spawning import Done, Failed

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context
    from sot_tui.session.rows import Daemon

ORIGIN = "comm-probe"
"""The sender that the daemon records for input typed into a probe."""


def probe(
    home: Home, environ: Mapping[str, str], context: Context, name: str, line: str, endpoint: str = ""
) -> Done | Failed:
    """Find or create the probe row `name`, wait until it is ready, and type `line` into it if given.

    Raises UsageError if a timeout environment variable is invalid.
    """
    timeout = seconds_said(environ, spawning.START_WAIT, spawning.START_SECS)
    refused = spawning.no_identity("comm-probe.sh", context)
    if refused:
        return Failed(refused)
    handle = f"probe-{name}-{names.host_piece(context.handle_host)}"
    if not names.is_file_safe(handle):
        return Failed(f"comm-probe.sh: {names.not_a_handle(handle)}")
    daemon = rows.daemon_of(home, environ, context, endpoint)
    if isinstance(daemon, NotDone):
        return _not_probed(daemon)
    row = _row(home, daemon, handle)
    not_ready = row if isinstance(row, NotDone) else rows.until_ready(daemon, row, timeout)
    if isinstance(row, NotDone) or not_ready is not None:
        return _not_probed(not_ready or NotDone(""), daemon.notes)
    message = f"Probe row {row} (@{handle}) at {folder_of(home, handle)}."
    if not line:
        return Done(message, daemon.notes)
    typed = rows.type_line(daemon, row, line, ORIGIN)
    if isinstance(typed, NotDone):
        return _not_probed(typed, daemon.notes)
    return Done(f"{message} Typed; Enter: {typed or 'unknown'}.", daemon.notes)


def folder_of(home: Home, handle: str) -> str:
    """Return the project root of a probe row."""
    return f"{home.path}/probe/{handle}"


def _row(home: Home, daemon: Daemon, handle: str) -> str | NotDone:
    """Return the id of the probe's row, creating the row if needed."""
    existing_rows = rows.listed(daemon)
    if isinstance(existing_rows, NotDone):
        return existing_rows._replace(unknown=False)
    folder = folder_of(home, handle)
    real = os.path.realpath(folder)
    row_id = next((row.id for row in existing_rows if os.path.realpath(row.root) == real), "")
    if row_id:
        return row_id
    try:
        for path in (f"{home.path}/probe", folder):
            with suppress(FileExistsError):
                home.disk.mkdir(path)
    except OSError as error:
        return NotDone(f"{folder} could not be made: {error.strerror}")
    request: dict[str, Any] = {
        "label": handle,
        "project_root": folder,
        "autostart_claude": False,
        "agent": "none",
        "agent_name": handle,
        "task": "",
        "boot": True,
    }
    return rows.create(daemon, request)


def _not_probed(failure: NotDone, notes: tuple[str, ...] = ()) -> Failed:
    consequence = "what came of it is not known" if failure.unknown else "nothing was typed"
    return Failed(f"FAILED: {failure.why}; {consequence}", notes)
