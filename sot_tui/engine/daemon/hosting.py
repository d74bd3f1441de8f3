"""Decides an engine's role, which says whether it may write.

* `HOST` holds the daemon lock, and is the only engine that writes. There is one per state directory and machine.
* `VIEWER` is read-only until the host exits, and then takes over.
* `READ_ONLY` never takes over. Its dashboard was opened read-only, inside an agent terminal or by an agent, or the lock
  or the state folder cannot be used.

A read-only engine updates no `last_seen` time, marks no mail as read and writes no file. It refuses commands that would
write, giving the reason.
"""

from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import machine_name
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.client import daemon_lock, endpoints, rpc
from sot_tui.comm import names
from sot_tui.engine.control_socket import listener
from sot_tui.engine.fleet_events import EngineRoleDecided
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.identity import ancestry
from sot_tui.migrations.home.start import migrate_for_engine
from sot_tui.migrations.runner import MigrationError
lazy from sot_tui.comm.home import CommHome

TAKE_OVER_RETRY_SECS = 1.0
"""How often a read-only engine tries to take over. A takeover must take at most three seconds."""
VERSION_QUERY_SECS = 1.0
"""The timeout for asking another program's daemon for its version."""
READ_ONLY_REQUESTED = "this dashboard was opened read-only (--readonly)"
"""The reason shown when the user asked for read-only mode."""


def get_read_only_reason(home: CommHome, *, requested: bool) -> str:
    """Return why a dashboard in this process must be read-only; empty if it may write.

    A dashboard started by an agent is read-only, because it would otherwise act in the user's name without their
    consent (SUB-03).
    """
    if requested:
        return READ_ONLY_REQUESTED
    ancestors = ancestry.read_process_and_ancestors(home, home.procs.pid())
    analysis = ancestry.analyze_ancestry(ancestors, row="")
    if analysis.agents:
        return f"this dashboard was started by {analysis.agents[0]}, an agent, so it is read-only"
    if analysis.verdict is ancestry.TerminalAncestryCheckResult.UNREAD:
        return "it is not clear who started this dashboard, so it is read-only"
    reason = ancestry.explain_why_process_is_not_user(home, home.procs.pid())
    return f"this dashboard is read-only: {reason}" if reason else ""


class EngineWriteLock:
    """Acquires and holds the daemon lock. Only the engine that holds it may change files; all others are read-only."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        read_only_reason: str,
        socket: str = "",
        *,
        process_kind: str = "dashboard",
        kept: daemon_lock.HeldDaemonLock | None = None,
    ) -> None:
        """`process_kind` is "dashboard" or "daemon". Other processes see it when they find the lock held.

        `kept` is a lock that this process holds already, from `detach`.
        """
        self._home = home
        self._environ = environ
        self._read_only_reason = read_only_reason
        self._held: daemon_lock.HeldDaemonLock | None = None
        self._kept = kept
        self.path = socket or endpoints.socket_path_for_label(home, environ, get_daemon_label(environ))
        """The path of the hosting engine's control socket."""
        self._process_kind = process_kind
        self._advice_suffix = "; stop it first" if process_kind == "daemon" else "; this one is read-only until it ends"
        self._other_daemon = ""
        self.rejection_reason = ""
        """Why the host refused this dashboard's connection, or "". `window/host_or_client.py` sets it."""

    @property
    def is_other_daemon_listening(self) -> bool:
        """Return whether another daemon was found on the control socket, one that does not hold the daemon lock."""
        return bool(self._other_daemon)

    def try_lock_and_decide_role(self) -> EngineRoleDecided:
        """Try once to take the daemon lock. Return the engine's role: host (may write) on success, else read-only.

        `VIEWER` means that another process is in the way, so the caller should try again. `READ_ONLY` is final.
        """
        if self._read_only_reason:
            return EngineRoleDecided(EngineRole.READ_ONLY, self._read_only_reason)
        if self._held is not None:
            return EngineRoleDecided(EngineRole.HOST)
        lock = daemon_lock.try_acquire_daemon_lock(self._home, self._environ, self._process_kind, self._kept)
        self._kept = None
        if isinstance(lock, daemon_lock.DaemonLockUnavailable):
            prefix = "" if self._process_kind == "daemon" else "this dashboard is read-only: "
            return EngineRoleDecided(EngineRole.READ_ONLY, f"{prefix}{lock.reason}")
        if isinstance(lock, daemon_lock.DaemonLockHolder):
            return EngineRoleDecided(EngineRole.VIEWER, self._describe_lock_holder(lock))
        return self._keep_or_release(lock)

    def _keep_or_release(self, lock: daemon_lock.HeldDaemonLock) -> EngineRoleDecided:
        """Keep a new lock, unless another daemon serves the socket or the files cannot be brought to our format."""
        other_daemon = self._probe_for_other_daemon()
        if other_daemon:
            daemon_lock.release_daemon_lock(self._home, lock)
            return EngineRoleDecided(EngineRole.VIEWER, other_daemon)
        try:
            migrate_for_engine(self._home, self._environ)
        except MigrationError as error:
            daemon_lock.release_daemon_lock(self._home, lock)
            return EngineRoleDecided(EngineRole.READ_ONLY, error.message)
        # A full disk must not keep the engine from starting; the next start tries again.
        with suppress(OSError, UnicodeError):
            machine_name.store_machine_name(self._home.disk, self._environ, self._home.procs)
        self._held = lock
        return EngineRoleDecided(EngineRole.HOST)

    def _probe_for_other_daemon(self) -> str:
        """Probe the control socket, and describe the daemon that serves it; empty if there is none.

        Such a daemon belongs to another program or uses another state directory. It started first and has its own agent
        terminals, so this engine stays read-only. The result is remembered for `is_other_daemon_listening`.
        """
        try:
            state = listener.probe_socket(self._home, self.path)
        except RefusedError:
            return ""  # the socket service reports the error
        if state is not listener.ControlSocketState.LIVE:
            self._other_daemon = ""
            return ""
        self._other_daemon = self._other_daemon or _describe_other_daemon(self._home, self._environ, self.path)
        return f"{self._other_daemon}{self._advice_suffix}"

    def is_still_held(self) -> bool:
        """Return whether this process still holds the daemon lock. A lock whose file was deleted does not count."""
        return self._held is not None and daemon_lock.is_daemon_lock_still_valid(self._home, self._environ, self._held)

    def release(self) -> None:
        """Release the daemon lock, so that another dashboard can take it."""
        if self._held is not None:
            daemon_lock.release_daemon_lock(self._home, self._held)
            self._held = None

    def detach(self) -> daemon_lock.HeldDaemonLock:
        """Hand the held lock to the caller, so that `release` leaves it held."""
        held, self._held = self._held, None
        if held is None:
            raise RuntimeError("the daemon lock is not held")
        return held

    def _describe_lock_holder(self, holder: daemon_lock.DaemonLockHolder) -> str:
        """Return why this engine cannot host: who holds the lock, and what the user can do about it.

        For example: "the dashboard of pid 812 hosts; stop it first".
        """
        if not holder.pid:  # our own engines write their pid, so the holder may be another program's daemon
            other_daemon = self._probe_for_other_daemon()
            if other_daemon:
                return other_daemon
        kind = "daemon" if holder.process_kind == "daemon" else "dashboard"
        who = f"the {kind} of pid {holder.pid}" if holder.pid else "another dashboard"
        hosts = "hosts" if holder.home in {"", self._home.path} else f"hosts {holder.home}"
        rejection = f" and serves no window here: {self.rejection_reason}" if self.rejection_reason else ""
        return f"{who} {hosts}{rejection}{self._advice_suffix}"


def get_daemon_label(environ: Mapping[str, str]) -> str:
    """Return the label that tells daemons apart: `SOT_BACKEND_LABEL`, or the default (docs/reference/socket.md)."""
    return environ.get("SOT_BACKEND_LABEL") or endpoints.DEFAULT_LABEL


def _describe_other_daemon(home: CommHome, environ: Mapping[str, str], path: str) -> str:
    """Query the daemon at a socket and return a description of it for the user.

    Advice is added if that daemon uses a different comm home.
    """
    try:
        host = names.get_configured_host_name(environ, home.procs)
    except SotError:
        return f"another daemon serves {path}"
    caller = rpc.ClientIdentity(host=host, name="", role="cli")
    answer = rpc.send_request(home.clock, f"unix:{path}", caller, "version.query", {}, VERSION_QUERY_SECS)
    about = answer.payload.get("daemon") if isinstance(answer, rpc.DaemonResponse) else None
    if not isinstance(about, dict):
        return f"another daemon serves {path}"
    message = f"another daemon ({about.get('program') or 'sotd'} {about.get('app_version')}) serves {path}"
    other_home = about.get("comm_home")
    if isinstance(other_home, str) and other_home != home.path:
        message += (
            f" for the message folder {other_home} (give this one an XDG_STATE_HOME and an XDG_RUNTIME_DIR of its own)"
        )
    return sanitize_line(message)
