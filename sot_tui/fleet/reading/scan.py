"""Builds a fleet from the files, for a command whose engine is absent, older or silent. See `current.py`.

A scan marks no mail as read, takes no registry lock and writes nothing. Counting mail holds a shared lock on the inbox
while reading it. The engine reads the lock and the inboxes with the same functions.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from typing import Any

from msgspec.structs import asdict

from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.base import json_values, paths
from sot_tui.base.config import Config, load_config
from sot_tui.base.errors import SotError, UnreadableError, describe_error
from sot_tui.client import endpoints
from sot_tui.comm import inbox, lock_inspection, names
from sot_tui.comm.lock_files import LockFileState
from sot_tui.fleet import from_registry, mail_notice_failures, session_matching, snoozes, unopened_mail
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.reviews import REVIEW_FILE
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry_lock import (
    STUCK_LOCK_SECS,
    RegistryLockPhase,
    RegistryLockState,
    update_lock_state_from_inspection,
)
from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.client import rpc
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry
lazy from sot_tui.fleet import open_questions, opened_mail, queue_file
lazy from sot_tui.fleet.checks.check_file import read_checks
lazy from sot_tui.fleet.lifecycle.merge_file import read_merges
lazy from sot_tui.fleet.planned import task_file
lazy from sot_tui.fleet.queue_file import QueueFileContents
lazy from sot_tui.fleet.status import peer_mail
lazy from sot_tui.fleet.status.peer_mail import read_peer_mail
lazy from sot_tui.fleet.turns.turn_file import TURN_FILE
lazy from sot_tui.git.decisions.decision_file import DECISION_FILE
lazy from sot_tui.git.merges.pending.offers import read_offers
lazy from sot_tui.git.merges.pending.shell_landings import read_landing_folders
lazy from sot_tui.git.pulls.cache import PullRequestCache

COUNT_WAIT_SECS = 0.2
"""How long counting waits for an inbox that is being written. The next scan retries."""
LOCK_RECHECK_SECS = 0.1
"""The delay before the registry lock is rechecked, to rule out a brief write."""

ROWS_TIMEOUT_SECS = 2.0
"""The timeout for listing the local daemon's rows. A healthy daemon answers in milliseconds."""
_NO_DAEMON = (
    "no background service runs, so the agents' status may be out of date; open sot-tui, or start one with: sotd run"
)

_PHASES = {
    LockFileState.FREE: RegistryLockPhase.FREE,
    LockFileState.HELD: RegistryLockPhase.HELD,
    LockFileState.OLDER_VERSION: RegistryLockPhase.OLDER_VERSION,
    LockFileState.UNPARSABLE: RegistryLockPhase.UNPARSABLE,
    LockFileState.UNREADABLE: RegistryLockPhase.UNREADABLE,
}


def read_registry_lock_state(home: CommHome) -> RegistryLockState:
    return convert_inspection_to_lock_state(home, lock_inspection.inspect_lock(home))


def convert_inspection_to_lock_state(
    home: CommHome, inspection: lock_inspection.RegistryLockSnapshot
) -> RegistryLockState:
    """Convert the result of inspecting the registry lock to a `RegistryLockState`."""
    record = inspection.record
    return RegistryLockState(
        _PHASES[inspection.state],
        record=record.serialized_lock_file_line.rstrip("\n") if record else "",
        holder=f"{record.name} pid {record.pid} start {record.start}" if record else "",
        age_s=inspection.age_s,
        dead=inspection.provable,
        verdict=inspection.verdict,
        recovery=inspection.recovery,
        inspected_at=home.clock.now(),
    )


def count_unread_mail(home: CommHome, handle: str, *, locked: bool = True) -> InboxSummary:
    """Count the unread mail of an address. If counting fails, the result's `count_status` says so.

    With `locked`, the inbox is locked while counting, which creates its lock file if needed. Without it, the count may
    include a message whose sender then fails and removes it again.
    """
    result = inbox.count_unread(home, handle, None if locked else "", COUNT_WAIT_SECS)
    if isinstance(result, inbox.UnreadCount):
        return InboxSummary(MailCountStatus.COUNTED, result.unread, result.oldest, total=result.total)
    if isinstance(result, inbox.InboxBusy):
        return InboxSummary(MailCountStatus.BUSY, error=result.message)
    return InboxSummary(MailCountStatus.FAULT, error=result.why)


def scan_fleet(
    home: CommHome,
    environ: Mapping[str, str],
    snapshot: Registry,
    *,
    is_brief: bool = False,
    is_engine_silent: bool = False,
) -> Fleet:
    """Read all sources once. One that cannot be read is reported in the result's `service_failures`.

    A brief scan leaves out what decides no state and no phase: other inboxes, the registry lock and snoozes.
    """
    settings = load_config(environ, home.disk)
    fleet = _with_questions_to_user(home, from_registry.build_fleet_from_registry(home, environ, settings, snapshot))
    terminals = None if is_engine_silent else fetch_terminals_from_daemon(home, environ, fleet.host)
    fleet = _join_terminals_with_files(home, environ, settings, fleet, terminals)
    if fleet.has_task_records or not is_brief:
        fleet = _with_pull_requests_and_held_mail(home, environ, fleet)
    if is_brief:
        return fleet
    mail = _read_mail_of_all_addresses(home, environ, fleet)
    lock = _inspect_registry_lock_twice_if_stuck(home)
    return fleet.replace(mail=frozendict(mail), lock=lock, snoozes=snoozes.read_snoozes(home, environ).by_handle)


def _with_pull_requests_and_held_mail(home: CommHome, environ: Mapping[str, str], fleet: Fleet) -> Fleet:
    pull_requests = PullRequestCache(home, environ).read().get_pull_request_status_by_folder()
    notice_failures = mail_notice_failures.read_mail_notice_failures(home, environ)
    return fleet.replace(pull_requests=frozendict(pull_requests), mail_notice_failures=frozendict(notice_failures))


def _read_mail_of_all_addresses(home: CommHome, environ: Mapping[str, str], fleet: Fleet) -> dict[str, InboxSummary]:
    """Summarize each registered inbox. The user's also lists the questions that they have not answered."""
    unopened = unopened_mail.read_unopened_messages(home, paths.tui_state_folder(environ))
    user = fleet.operator
    summaries = {}
    for handle in filter(names.is_file_safe_handle, fleet.registry_entries):
        summary = unopened_mail.with_unopened_message_count(count_unread_mail(home, handle), unopened.get(handle, ()))
        if handle != user:
            summary = peer_mail.read_peer_mail(home, handle, summary)
        summaries[handle] = summary
    if user in summaries:
        opened = opened_mail.read_marks(home, paths.tui_state_folder(environ)) if summaries[user].unread else ()
        summaries[user] = open_questions.complete_user_summary(
            home, user, summaries[user], unopened.get(user, ()), summaries, opened
        )
    return summaries


def _join_terminals_with_files(
    home: CommHome,
    environ: Mapping[str, str],
    settings: Config,
    fleet: Fleet,
    terminals: tuple[RowSnapshot, ...] | None,
) -> Fleet:
    """Add the terminals, the sessions and the engine's files. `terminals` is None if the daemon did not list them."""
    # Read the sources, and collect an error message for each that fails.
    with closing(SessionScanner(home, environ, settings.get_str("agent_folders"))) as scanner:
        sessions = scanner.scan_sessions()
        links = handle_links.read_address_to_session_links(home, environ, fleet.registry_entries)
    queues, queue_error = _read_prompt_queues(home, environ)
    fleet, errors = with_task_files(home, environ, fleet)
    errors["prompts"] = queue_error
    if terminals is None:
        errors["rows"] = "the background service did not answer, so agents may be missing here"
    errors["sessions"] = scanner.error
    if terminals == () and _has_local_terminals(environ, fleet):
        errors["daemon"] = _NO_DAEMON
    faults = tuple(ServiceFailure(service, message, home.clock.now()) for service, message in errors.items() if message)

    # Join them. The terminals come first, because each later step looks them up.
    fleet = fleet.replace(
        rows={terminal.id: terminal for terminal in terminals or ()}, session_links=links, service_failures=faults
    )
    fleet = fleet.replace(sessions=session_matching.match_sessions_to_agents(fleet, sessions, links, home.clock.now()))
    fleet = fleet.replace(mail={**fleet.mail, **_read_mail_of_terminals(home, fleet)})
    return _with_prompt_queues(fleet, queues)


def _with_questions_to_user(home: CommHome, fleet: Fleet) -> Fleet:
    """Add the unanswered questions in the user's inbox, because an agent that has asked one is waiting."""
    if fleet.operator not in fleet.registry_entries:
        return fleet
    summary = open_questions.complete_user_summary(
        home, fleet.operator, InboxSummary(), unopened_messages=(), listed=()
    )
    return fleet.replace(mail={fleet.operator: summary})


def _read_prompt_queues(home: CommHome, environ: Mapping[str, str]) -> tuple[QueueFileContents, str]:
    """Return the stored prompt queues, and an error message that is empty if they could be read."""
    try:
        return queue_file.QUEUE_FILE.read(home.disk, environ), ""
    except OSError as error:
        return queue_file.QueueFileContents({}), f"the queued prompts could not be read: {error.strerror}"


def _with_prompt_queues(fleet: Fleet, stored: QueueFileContents) -> Fleet:
    """Add the prompt queues, each marked with the agent that it belongs to."""
    wire_keys = {agent.queue_key: agent.wire_key for agent in get_roster(fleet)} if stored.queues else {}
    queues = {key: queue.to_prompt_queue(line=wire_keys.get(key, "")) for key, queue in stored.queues.items()}
    return fleet.replace(queues=queues, sent_prompts=stored.sent)


def with_task_files(home: CommHome, environ: Mapping[str, str], fleet: Fleet) -> tuple[Fleet, dict[str, str]]:
    """Add the turns, planned tasks, decisions, checks, reviews and merges.

    Also returns an error message for each service, which is empty if its files could be read.
    """
    fleet = fleet.replace(**asdict(TURN_FILE.load_or_empty(home.disk, environ)))
    errors = dict.fromkeys(("reviewers", "checks", "merges", "planned tasks"), "")  # in the order that they are shown
    with _noting_unreadable_file(errors, "planned tasks"):
        tasks = task_file.TASK_FILE.load(home.disk, environ)
        fleet = fleet.replace(planned_tasks=tasks.planned, started_tasks=tasks.started)
        fleet = fleet.replace(decisions=DECISION_FILE.load(home.disk, environ))
    with _noting_unreadable_file(errors, "checks"):
        checks = read_checks(home, environ)
        if checks and endpoints.find_running_engine(home, environ):  # only an engine notices that a result has lapsed
            fleet = fleet.replace(checks=checks)
    with _noting_unreadable_file(errors, "reviewers"):
        fleet = fleet.replace(reviews=REVIEW_FILE.load(home.disk, environ))
    with _noting_unreadable_file(errors, "merges"):
        fleet = fleet.replace(merges=read_merges(home.disk, environ), shell_landings=read_landing_folders(environ))
        fleet = fleet.replace(offers=read_offers(environ))
    return fleet, errors


@contextmanager
def _noting_unreadable_file(errors: dict[str, str], service: str) -> Iterator[None]:
    try:
        yield
    except (UnreadableError, OSError) as error:
        errors[service] = describe_error(error)


def _read_mail_of_terminals(home: CommHome, fleet: Fleet) -> dict[str, InboxSummary]:
    """Read the inboxes of the agents in our terminals, because the phase of a task depends on its mail."""
    handles = (handle for handle, entry in fleet.registry_entries.items() if entry.workspace_id in fleet.rows)
    return {
        handle: read_peer_mail(home, handle, count_unread_mail(home, handle, locked=False))
        for handle in handles
        if names.is_file_safe_handle(handle) and handle != fleet.operator
    }


def add_external_agents_to_startup_snapshot(
    home: CommHome, environ: Mapping[str, str], fleet: Fleet | None
) -> Fleet | None:
    """Add the agents that run outside sot-tui to the snapshot that the dashboard shows while its engine starts.

    `fleet` is that snapshot, or None if the registry could not be read. Returns None if there are no such agents or an
    engine is already running. It also returns None on an error, which the engine will report later.
    """
    try:
        if endpoints.find_running_engine(home, environ):
            return None
        fleet = fleet or Fleet(home.path, names.get_configured_host_name(environ, home.procs))
        with closing(SessionScanner(home, environ, load_config(environ).get_str("agent_folders"))) as scanner:
            # Only the engine knows our own terminals, and which of them a session in a container belongs to.
            sessions = [session for session in scanner.scan_sessions() if not session.row and not session.elsewhere]
        if not sessions:
            return None
        links = handle_links.read_address_to_session_links(home, environ, fleet.registry_entries)
    except SotError, OSError:
        return None
    matched = session_matching.match_sessions_to_agents(fleet, sessions, links, home.clock.now())
    return fleet.replace(sessions=frozendict(matched), session_links=frozendict(links))


def fetch_terminals_from_daemon(
    home: CommHome, environ: Mapping[str, str], host: str
) -> tuple[RowSnapshot, ...] | None:
    """Ask the local daemon for its terminals.

    Returns () if no daemon runs, and None if it gives no usable answer.
    """
    endpoint = endpoints.find_running_engine(home, environ)
    if not endpoint:
        return ()
    caller = rpc.build_client_identity(environ, host, "", home.path)
    # A daemon that does not know `tui.rows` still answers the protocol's own op, with fewer fields.
    for op, key, parse_row in (
        ("tui.rows", "rows", _parse_terminal),
        ("workspace.list", "workspaces", _parse_legacy_terminal),
    ):
        answer = rpc.send_request(home.clock, endpoint, caller, op, {}, ROWS_TIMEOUT_SECS)
        if isinstance(answer, rpc.NoResponse):
            break
        with suppress(LookupError, TypeError, ValueError, AttributeError):
            return tuple(map(parse_row, answer.payload[key]))
    return None


def _has_local_terminals(environ: Mapping[str, str], fleet: Fleet) -> bool:
    """Return whether any registered agent runs in a terminal whose socket exists on this machine."""
    row_ids = (
        agent.workspace_id for agent in fleet.registry_entries.values() if names.is_file_safe_handle(agent.workspace_id)
    )
    return any(os.path.exists(paths.capsule_socket_path(paths.row_folder(environ, row))) for row in row_ids)


def _parse_terminal(payload: Any) -> RowSnapshot:
    row: RowSnapshot = json_values.decode_value(RowSnapshot, payload, lenient=True)
    return row


def _parse_legacy_terminal(payload: Any) -> RowSnapshot:
    return RowSnapshot(
        id=str(payload["workspace_id"]),
        slug=str(payload["slug"]),
        label=str(payload["label"]),
        root=str(payload["project_root"]),
        agent=str(payload["agent"]),
        phase=str(payload["phase"]),
        handle=str(payload["agent_name"]),
    )


def _inspect_registry_lock_twice_if_stuck(home: CommHome) -> RegistryLockState:
    """Inspect the registry lock. If it looks stuck, look again, in case it was held only for a brief write."""
    state = update_lock_state_from_inspection(
        RegistryLockState(), read_registry_lock_state(home), home.clock.monotonic()
    )
    if state.phase is RegistryLockPhase.FREE or state.age_s < STUCK_LOCK_SECS:
        return state
    home.clock.sleep(LOCK_RECHECK_SECS)
    return update_lock_state_from_inspection(state, read_registry_lock_state(home), home.clock.monotonic())
