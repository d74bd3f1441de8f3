"""What to tell the person when two versions of this program meet (decision 0046)."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.wire import client, daemon_lock

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

RESTART = "sotd restart"
REOPEN = "close this dashboard (q) and open it again"
NOT_UNDERSTOOD = frozenset({"unknown_command", "bad_command"})
"""The codes with which an engine refuses a command of a newer version."""


def advice(home: Home, environ: Mapping[str, str]) -> str:
    """Return how to replace the engine or this process, whichever has run longer and so missed the upgrade."""
    engine = daemon_lock.last_holder(home, environ)
    theirs = (engine.pid and home.procs.start_of(int(engine.pid))) or ""
    ours = home.procs.start_of(home.procs.pid()) or ""
    if ours.isdecimal() and theirs.isdecimal() and int(ours) < int(theirs):
        return REOPEN
    if engine.what == "dashboard":
        return f"close the dashboard with pid {engine.pid} (q) and open it again"
    return f"run `{RESTART}` (agents keep running)"


def running(home: Home, environ: Mapping[str, str], host: str, endpoint: str) -> str:
    """Return the version of our own engine at a local endpoint; empty if none answers there."""
    if not endpoint.startswith("unix:"):
        return ""
    answer = client.ask(home.clock, endpoint, client.caller(environ, host, "", home.path), "version.query", {}, 5.0)
    about = answer.payload.get("daemon") if isinstance(answer, client.Answer) else None
    return str(about.get("app_version")) if isinstance(about, dict) and about.get("program") == "sot-tui" else ""
