"""Whether this engine writes: it hosts the duties, or it only looks, and why.

One engine per state root and box hosts; a kernel lock decides which. Another one on the same state root only looks,
with no stamp, no poll and no file of its own, until the first ends. A dashboard that was opened read-only, in a row or
below an agent, never asks for the lock. Whatever would write is then refused with the reason.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base import machine_name, paths, stored_format
from sot_tui.base.errors import Refused, SotError
from sot_tui.base.text import visible
from sot_tui.comm import names
from sot_tui.engine.control import listener
from sot_tui.engine.next_fleet import StanceIs
from sot_tui.fleet.values import Stance
from sot_tui.session import ancestry
from sot_tui.wire import client as wire, daemon_lock, endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

HOST_TRY_SECS = 1.0
"""Seconds between a viewer's attempts to take over the duties; a takeover may take three at most."""
ASK_SECS = 1.0
"""Seconds in which a daemon that is not ours says who it is."""
READ_ONLY = "this dashboard was opened read-only (--readonly)"
"""Why nothing is written when a person asked for it."""


def why_only_look(home: Home, *, asked: bool) -> str:
    """Return why a dashboard in this process must only look; empty when it may host.

    An agent is not a person: nobody asked for what it would do here as the operator (SUB-03).
    """
    if asked:
        return READ_ONLY
    judged = ancestry.judge(ancestry.lineage(home, home.procs.pid()), "")
    if judged.agents:
        return f"this dashboard was started by {judged.agents[0]}, an agent, so it is read-only"
    if judged.verdict is ancestry.Verdict.UNREAD:
        return "it is not clear who started this dashboard, so it is read-only"
    why = ancestry.not_a_person(home, home.procs.pid())
    return f"this dashboard is read-only: {why}" if why else ""


class Hosting:
    """One engine's claim on the duties that write."""

    def __init__(
        self, home: Home, environ: Mapping[str, str], only_look: str, socket: str = "", *, what: str = "dashboard"
    ) -> None:
        """`what` this is, for whoever finds that it hosts."""
        self._home = home
        self._environ = environ
        self._only_look = only_look
        self._held: daemon_lock.Held | None = None
        self.path = socket or endpoints.session_socket(home, environ, label(environ))
        """Where the engine that hosts is asked."""
        self._what = what
        self._then = "; stop it first" if what == "daemon" else "; this one is read-only until it ends"
        self._foreign = ""
        self.unserved = ""
        """Why the engine that hosts lets no window of this process in; empty where that was not asked."""

    @property
    def is_served_by_another(self) -> bool:
        """Tell whether a daemon that does not hold our lock was found at the socket."""
        return bool(self._foreign)

    def settle(self) -> StanceIs:
        """Try once to host, and return how this engine stands now."""
        if self._only_look:
            return StanceIs(Stance.READ_ONLY, self._only_look)
        if self._held is None:
            got = daemon_lock.take(self._home, self._environ, self._what)
            if isinstance(got, daemon_lock.NotHere):
                only = "" if self._what == "daemon" else "this dashboard is read-only: "
                return StanceIs(Stance.READ_ONLY, f"{only}{got.why}")
            if isinstance(got, daemon_lock.HeldBy):
                return StanceIs(Stance.VIEWER, self._viewer_words(got))
            foreign = self._served_by_another()
            if foreign:
                daemon_lock.release(self._home, got)
                return StanceIs(Stance.VIEWER, foreign)
            try:
                machine_name.keep(self._home.disk, self._environ, self._home.procs)
            except stored_format.Newer as error:
                daemon_lock.release(self._home, got)
                return StanceIs(Stance.READ_ONLY, f"{paths.state_root(self._environ)} is left alone: {error.strerror}")
            except (OSError, UnicodeError):
                pass  # a full disk must not keep the engine from starting; the next start tries again
            self._held = got
        return StanceIs(Stance.HOST)

    def _served_by_another(self) -> str:
        """Return who serves the socket though it has not the lock: a daemon that is not ours, or of another state root.

        It was here first and has rows of its own, so nothing is hosted beside it.
        """
        try:
            found = listener.look(self._home, self.path)
        except Refused:
            return ""  # the duty that listens there says what is wrong
        if found is not listener.Found.LIVE:
            self._foreign = ""
            return ""
        self._foreign = self._foreign or _who_serves(self._home, self._environ, self.path)
        return f"{self._foreign}{self._then}"

    def still_hosts(self) -> bool:
        """Tell whether the claim still keeps others out; one whose lock file is gone does not."""
        return self._held is not None and daemon_lock.still_counts(self._home, self._environ, self._held)

    def release(self) -> None:
        """Let another dashboard host."""
        if self._held is not None:
            daemon_lock.release(self._home, self._held)
            self._held = None

    def _viewer_words(self, by: daemon_lock.HeldBy) -> str:
        if not by.pid and (foreign := self._served_by_another()):
            return foreign  # it holds the lock, and is none of ours
        what = "daemon" if by.what == "daemon" else "dashboard"
        who = f"the {what} of pid {by.pid}" if by.pid else "another dashboard"
        what = "hosts" if by.home in {"", self._home.path} else f"hosts {by.home}"
        why = f" and serves no window here: {self.unserved}" if self.unserved else ""
        return f"{who} {what}{why}{self._then}"


def label(environ: Mapping[str, str]) -> str:
    """Return the label of a daemon of this environment (docs/wire.md)."""
    return environ.get("SOT_BACKEND_LABEL") or endpoints.DEFAULT_LABEL


def _who_serves(home: Home, environ: Mapping[str, str], path: str) -> str:
    """Return which daemon serves a socket, as it says itself, and how to part it from this one where that is needed."""
    try:
        asker = wire.Caller(names.declared_host(environ, home.procs), "", "cli")
    except SotError:
        return f"another daemon serves {path}"
    answer = wire.ask(home.clock, f"unix:{path}", asker, "version.query", {}, ASK_SECS)
    about = answer.payload.get("daemon") if isinstance(answer, wire.Answer) else None
    if not isinstance(about, dict):
        return f"another daemon serves {path}"
    words = f"another daemon ({about.get('program') or 'sotd'} {about.get('app_version')}) serves {path}"
    its_home = about.get("comm_home")
    if isinstance(its_home, str) and its_home != home.path:
        words += (
            f" for the comm home {its_home} (to part them, give this one an XDG_STATE_HOME and an XDG_RUNTIME_DIR of "
            "its own)"
        )
    return visible(words)
