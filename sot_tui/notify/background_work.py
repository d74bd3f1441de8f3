"""Whether a turn's end is not the end of the work: Claude Code lists what goes on, and ends another turn after it.

The list says of no command since when it runs, so the first sight of each is kept in a file for the session. Where that
cannot be written, commands hold nothing back: a server that never ends must not silence every later turn.
"""

from __future__ import annotations

from sot_tui.agents.report import WORKING, Part, Report
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import evidence

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.notify.hook import Payload

REASON = "work goes on in the background"

_LIMIT = 1 << 16


def goes_on(home: Home, path: str, payload: Payload) -> bool:
    """Tell whether what a Stop lists still counts as work; `path` is the session's file."""
    now = home.clock.now()
    file = JsonFile(home.disk, path, _LIMIT)
    first = file.fields_or_empty()
    parts = [
        Part(name, WORKING, "", at if isinstance(at := first.get(name), float) else now, command=kind != "subagent")
        for name, kind in payload.background
    ]
    try:
        file.write({part.id: part.since for part in parts})
    except OSError:
        parts = [part for part in parts if not part.command]
    return bool(evidence.at_work(Report(parts=tuple(parts)), now))
