"""Sends a message: chooses the delivery route and returns a single result.

The recipient's liveness is always checked first (LVC-01). If the local registry lists the recipient (DEL-11), this
process appends to its inbox under the inbox lock (RT1-18). That needs this machine to use the same lock manager as the
message folder's hub; otherwise the folder's daemon appends instead (RT1-20). Mail for an unlisted address goes to the
hub, the daemon that relays between machines (RT2-01).

A send ends in `filed -> @h` or `FAILED -> @h: <reason>`, with no queue and no fallback route (RES-11). `filed` is
reported only after the line is flushed, and only for an address that a live session holds.
"""

import os
from collections.abc import Mapping

from sot_tui.base.clock import format_timestamp
from sot_tui.base.records import Record
from sot_tui.comm import frames, inbox, inbox_lock, mounts, names, registry
lazy from sot_tui.client import endpoints, rpc
lazy from sot_tui.comm.home import CommHome

NO_DAEMON = (
    "no sotd daemon found; `sotd topology relay-endpoint` gave no endpoint for this box, or no sotd is installed"
)
"""The error for a handle that is not in the local registry when there is no daemon to forward to."""
NO_LOCK_HERE = "this box cannot take the inbox lock itself, and no daemon is reachable to file it"
"""The error for a listed handle when this machine uses another lock manager and no daemon is reachable."""

ANSWER_SECS = 3.0
"""Extra seconds to wait for the daemon beyond the lock timeout, so that a last-moment filing is seen (RES-07)."""


class SendSuccess(Record):
    """The message was stored in the recipient's inbox."""

    message: str
    """The result line, `filed -> @h`."""
    note: str = ""
    """A note for stderr: a dead writer's partial line was removed, or an endpoint was skipped."""
    by_daemon: bool = False
    """Whether a daemon filed the message. The result of a direct append is printed indented."""


class SendFailure(Record):
    """The message was not delivered."""

    message: str
    """The result line, `FAILED -> @h: <reason>`."""
    note: str = ""
    """A note for stderr."""


class _OutgoingMessage(Record):
    sender: str
    to: str
    text: str
    broadcast: bool


def send_message(  # noqa: PLR0913  (the frame has five fields, and two kinds of copy)
    home: CommHome,
    sender: str,
    repo: str,
    to: str,
    msg: str,
    *,
    broadcast: bool = False,
    is_prompt_copy: bool = False,
    environ: Mapping[str, str] = os.environ,
) -> SendSuccess | SendFailure:
    """Send `msg` from the verified handle `sender` to the address `to`.

    `broadcast` marks it as a broadcast copy. A prompt's copy is not mail, unless a daemon has to file it.

    Raises UsageError if an environment variable for the lock timeout or liveness is invalid.
    """
    if not names.is_file_safe_handle(to):
        return _make_send_failure(to, names.format_invalid_handle_error(to))
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return _make_send_failure(
            to, f"the registry could not be read, so identity @{sender} is unverified; nothing was sent"
        )
    entry = snapshot.entry(to)
    host = entry.get("host") if entry is not None else None
    message = _OutgoingMessage(sender, to, msg, broadcast)
    if not isinstance(host, str) or not host:
        return _send_via_daemon(home, environ, message, listed=False)
    if not registry.is_entry_recently_seen(entry, home.clock.now()):
        return _make_send_failure(to, f"no live session holds @{to}")
    manager = mounts.get_lock_manager_if_may_write_inbox(home)
    if manager is None:
        # A lock taken here would not keep the hub's writers out (RT1-20).
        return _send_via_daemon(home, environ, message, listed=True)
    addressee = frames.PROMPT_COPY if is_prompt_copy else to
    # An empty recipient marks a broadcast copy.
    line = frames.encode_frame(sender, "" if broadcast else addressee, repo, msg, format_timestamp(home.clock.now()))
    outcome = inbox.append_lines(home, to, line, manager)
    note = inbox.format_removed_partial_line_note(to, outcome)
    if isinstance(outcome, inbox.AppendFailed):
        return _make_send_failure(to, outcome.reason, note)
    return SendSuccess(f"filed -> @{to}", note)


def send_notice(
    home: CommHome, to: str, text: str, *, environ: Mapping[str, str] = os.environ
) -> SendSuccess | SendFailure:
    """Send a message in sot-tui's own name, which has no authority and takes no reply."""
    return send_message(home, names.NOTICE_SENDER, "notice", to, text, environ=environ)


def _send_via_daemon(
    home: CommHome, environ: Mapping[str, str], message: _OutgoingMessage, *, listed: bool
) -> SendSuccess | SendFailure:
    """Ask a daemon to deliver the message, with a single request.

    If the recipient is in the local registry (`listed`) and a daemon runs on this machine, that daemon is asked.
    Otherwise the request goes to the hub, the daemon that relays messages between machines.
    """
    host = names.get_configured_host_name(environ, home.procs)
    lookup = (endpoints.find_local_daemon_or_hub if listed else endpoints.find_hub)(home, environ, host)
    note = "\n".join(lookup.warnings)
    if not lookup.endpoint:
        return _make_send_failure(message.to, NO_LOCK_HERE if listed else NO_DAEMON, note)
    caller = rpc.build_client_identity(environ, host, message.sender, home.path)
    request = {"from": message.sender, "to": message.to, "text": message.text, "broadcast": message.broadcast}
    timeout = inbox_lock.read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE, environ) + ANSWER_SECS
    answer = rpc.send_request(home.clock, lookup.endpoint, caller, "comm.file", request, timeout)
    if reason := rpc.describe_response_error(answer):
        return _make_send_failure(message.to, reason, note)
    return SendSuccess(f"filed -> @{message.to}", note, by_daemon=True)


def _make_send_failure(to: str, reason: str, note: str = "") -> SendFailure:
    return SendFailure(f"FAILED -> @{to}: {reason}", note)
