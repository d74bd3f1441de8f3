"""A look at the comm home: what its registry, its inboxes and its registry lock say, as values of the fleet.

The dashboard's engine looks again and again and a verb looks once; both make their fleet of these functions, so that
`sot-tui list --json` and the nav cannot disagree. A look moves no cursor, takes no registry lock and writes nothing; a
count shares the inbox lock of a mailbox for as long as it reads.
"""

from __future__ import annotations

import os
from contextlib import suppress
from types import MappingProxyType

from sot_tui.agents import report
from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.discovery import Machine
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import inbox, lock_look, names, registry
from sot_tui.comm.lock_files import LockIs
from sot_tui.comm.registry import Registry, Unread
from sot_tui.fleet import from_registry, session_lines, set_aside, unopened_mail, wake_reasons
from sot_tui.fleet.values import WEDGED_SECS, Fault, Fleet, LockPhase, LockState, Mail, MailCount, RowSeen, looked
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home

COUNT_WAIT_SECS = 0.2
"""Seconds that a count waits for an inbox that is being written; who looks again soon counts it then."""
SECOND_LOOK_SECS = 0.1
"""Seconds between the two looks that show whether a held lock is more than a write of a moment."""

ROWS_SECS = 2.0
"""Seconds in which this box's daemon lists its rows; one that is alive takes milliseconds."""

_NO_DAEMON = "no daemon runs, so what is said of rows may be old; open sot-tui, or start one with: sotd run"

_PHASES = {
    LockIs.FREE: LockPhase.FREE,
    LockIs.HELD: LockPhase.HELD,
    LockIs.OLDER_VERSION: LockPhase.OLDER_VERSION,
    LockIs.UNPARSABLE: LockPhase.UNPARSABLE,
    LockIs.UNREADABLE: LockPhase.UNREADABLE,
}


def lock(home: Home) -> LockState:
    """Look at the registry lock."""
    return lock_state(home, lock_look.look(home))


def lock_state(home: Home, found: lock_look.LockLook) -> LockState:
    """Return a look at the registry lock as the fleet holds it."""
    record = found.record
    return LockState(
        _PHASES[found.state],
        record=record.line.rstrip("\n") if record else "",
        holder=f"{record.name} pid {record.pid} start {record.start}" if record else "",
        age_s=found.age_s,
        dead=found.provable,
        verdict=found.verdict,
        recovery=found.recovery,
        looked_at=home.clock.now(),
    )


def mail(home: Home, handle: str, *, locked: bool = True) -> Mail:
    """Count the unread mail of a handle; what could not be counted says so, and is never 0.

    Without the lock, which makes a file where there is none, a line that a writer then cuts back may be counted once.
    """
    found = inbox.unread(home, handle, None if locked else "", COUNT_WAIT_SECS)
    if isinstance(found, inbox.Count):
        return Mail(MailCount.COUNTED, found.unread, found.oldest, total=found.total)
    if isinstance(found, inbox.Busy):
        return Mail(MailCount.BUSY, words=found.sentence)
    return Mail(MailCount.FAULT, words=found.why)


def fleet(home: Home, environ: Mapping[str, str], settings: Config) -> Fleet | Unread:
    """Read the whole fleet once, as the dashboard would show it; a registry without a good read is no fleet.

    Raises Misuse when a variable makes no sense, Refused when the machine has no name.
    """
    from sot_tui.fleet import open_questions  # noqa: PLC0415  (behind the first frame)

    book = registry.read(home)
    if isinstance(book, Unread):
        return book
    seen, kept = states(home, environ, settings, book), unopened_mail.read(home, paths.own_state(environ))
    handles = filter(names.is_file_safe, seen.agents)
    counts = {name: unopened_mail.counted(mail(home, name), kept.get(name, ())) for name in handles}
    if (person := seen.operator) in counts:
        counts[person] = open_questions.counted(home, person, counts[person], kept.get(person, ()), counts)
    return seen._replace(
        mail=MappingProxyType(counts),
        lock=_lock_seen_twice(home),
        aside=set_aside.read(home, environ).by_handle,
        unwoken=MappingProxyType(wake_reasons.read(home, environ)),
    )


def states(home: Home, environ: Mapping[str, str], settings: Config, book: Registry) -> Fleet:
    """Read as much of the fleet as says what each line does: entries, rows and sessions. Raises as `fleet` does."""
    from sot_tui.fleet import open_questions, prompts, queue_file, state as rules  # noqa: PLC0415  (as above)

    seen = from_registry.fleet(home, environ, settings, book)
    if seen.operator in seen.agents:
        seen = seen._replace(mail={seen.operator: open_questions.counted(home, seen.operator, Mail(), (), ())})
    found, machine = rows(home, environ, seen.host), Machine(home, environ, settings.of("agent_folders"))
    try:
        sessions, linked = machine.look(), handle_links.read(home, environ, seen.agents)
    finally:
        machine.close()
    try:
        queues, queue_fault = queue_file.read(home, environ).queues, ""
    except OSError as error:
        queues, queue_fault = {}, f"the queued prompts could not be read: {error.strerror}"
    unseen = {
        "prompts": queue_fault,
        "rows": "the daemon did not list its rows, so they are missing here" if found is None else "",
        "sessions": machine.fault,
        "daemon": _NO_DAEMON if found == () and _has_rows(environ, seen) else "",
    }
    faults = tuple(Fault(duty, words, home.clock.now()) for duty, words in unseen.items() if words)
    seen = seen._replace(rows={row.id: row for row in found or ()}, links=linked, faults=faults)
    seen = seen._replace(sessions=session_lines.by_line(seen, sessions, linked, home.clock.now()))
    lines = {prompts.target_of(seen, one): one.handle for one in rules.lines(seen)} if queues else {}
    return seen._replace(queues={key: queue.shown(line=lines.get(key, "")) for key, queue in queues.items()})


def rows(home: Home, environ: Mapping[str, str], host: str) -> tuple[RowSeen, ...] | None:
    """Ask this box's daemon for its rows; None when it did not say them, which is not that it has none."""
    endpoint = endpoints.of_running_engine(home, environ)
    if not endpoint:
        return ()
    from sot_tui.wire import client as wire  # noqa: PLC0415  (only where a daemon listens)

    asker = wire.caller(environ, host, "", home.path)
    for op, key, row_in in (("tui.rows", "rows", _row), ("workspace.list", "workspaces", _row_of_older_daemon)):
        answer = wire.ask(home.clock, endpoint, asker, op, {}, ROWS_SECS)
        if isinstance(answer, wire.NoAnswer):
            break
        with suppress(LookupError, TypeError, AttributeError):
            return tuple(map(row_in, answer.payload[key]))
    return None


def _has_rows(environ: Mapping[str, str], seen: Fleet) -> bool:
    """Tell whether a handle is in a row whose capsule listens here."""
    named = (one.workspace_id for one in seen.agents.values() if names.is_file_safe(one.workspace_id))
    return any(os.path.exists(paths.lane_socket(paths.row_folder(environ, row))) for row in named)


def _row(said: Any) -> RowSeen:
    row = RowSeen(*said[: len(RowSeen._fields)])
    return row._replace(report=report.from_json(row.report), screen=report.from_json(row.screen))


def _row_of_older_daemon(said: Any) -> RowSeen:
    keys = ("workspace_id", "slug", "label", "project_root", "agent", "phase", "agent_name")
    return RowSeen._make(str(said[key]) for key in keys)


def _lock_seen_twice(home: Home) -> LockState:
    """Look at the lock, and once more when it seems to be wedged: one look alone may meet a write of a moment."""
    seen = looked(LockState(), lock(home), home.clock.monotonic())
    if seen.phase is LockPhase.FREE or seen.age_s < WEDGED_SECS:
        return seen
    home.clock.sleep(SECOND_LOOK_SECS)
    return looked(seen, lock(home), home.clock.monotonic())
