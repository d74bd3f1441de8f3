"""Reports the state of phone notifications: configuration, notify server, quiet hours and last result.

This module only reads files, and neither connects to the notify socket nor takes a lock. The server is the process
named in the socket's lock file, if that process is alive. The last result comes from the log of push decisions. The
status never includes the topic's address, the token or the text of a push.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.notify import (
    decision_feed,
    decision_log,
    listening_socket,
    quiet,
    rate_limit,
    running_senders as serving,
    settings,
)
from sot_tui.notify.decision_feed import PushOutcome
lazy from sot_tui.base.config import Config
lazy from sot_tui.comm.home import CommHome

LOG_BYTES = 1 << 16
"""How much of the end of the decision log is read: about 200 decisions."""
_PUSH_OUTCOMES = frozenset({PushOutcome.SENT, PushOutcome.FAILED, PushOutcome.HELD_BACK})
"""The outcomes that count as a push, unlike dry runs and silent events."""


class LastPushResult(Record):
    """The result of the most recent push notification, as read from the log of push decisions."""

    at: str
    """The timestamp as written in the log. Untrusted text, like `reason`."""
    result: str
    """`sent`, `not delivered` or `held back`."""
    reason: str

    @property
    def has_failed(self) -> bool:
        return self.result == PushOutcome.FAILED.value

    @property
    def failure_cause(self) -> str:
        """The cause of a failed delivery, or "" if the log gives none."""
        return self.reason.partition(decision_log.CAUSE_PREFIX)[2]


class PhonePushStatus(Record):
    """The state of phone notifications on this machine."""

    sender: bool
    """Whether a push topic is configured."""
    disabled: bool
    """Whether pushes are switched off by $STEWARD_NTFY_DISABLED."""
    socket: str
    server: listening_socket.NotifySocketOwner | None
    quiet_hours: str
    """Empty when there are none."""
    quiet_now: bool
    held: int | None
    """The number of pushes held until the end of quiet hours; None if the queue cannot be read."""
    last: LastPushResult | None
    serving: tuple[serving.PushSenderProcess, ...]
    """The running processes that send pushes, each compared with this environment's topic."""
    doubts: tuple[str, ...] = ()
    """Warnings about unusable settings."""
    rate_limit_warning: str = ""


def read_notifier_status(home: CommHome, environ: Mapping[str, str], config: Config) -> PhonePushStatus:
    state_dir = settings.notify_state_dir(environ)
    path = settings.get_notify_socket_path(environ)
    hours = quiet.read_quiet_hours(config)
    target = settings.read_push_target(home, environ)
    rate_limit_warning = (
        rate_limit.RateLimitFile(home, state_dir, target).read().format_warning(home.clock.now()) if target else ""
    )
    return PhonePushStatus(
        sender=target is not None,
        disabled=settings.are_pushes_disabled(environ),
        socket=path,
        server=listening_socket.read_socket_owner(home, path),
        quiet_hours=quiet.format_quiet_hours(hours) if hours else "",
        quiet_now=hours is not None
        and quiet.is_quiet_time(hours, quiet.to_minutes_since_local_midnight(home.clock.now())),
        held=quiet.HeldPushQueue(home, state_dir, hours).count_held_pushes(),
        last=_read_last_push_result(home, f"{state_dir}/{decision_log.FILE_NAME}"),
        serving=serving.list_running_push_senders(home, environ),
        doubts=tuple(settings.find_push_config_warnings(home, environ)),
        rate_limit_warning=rate_limit_warning,
    )


def _read_last_push_result(home: CommHome, path: str) -> LastPushResult | None:
    data = b""
    with suppress(OSError), home.disk.opened(path, os.O_RDONLY) as descriptor:
        data = home.disk.read_at(descriptor, LOG_BYTES, max(0, home.disk.size(descriptor) - LOG_BYTES))
    for line in reversed(data.split(b"\n")):
        decision = decision_feed.parse_push_decision(line)
        if decision is not None and decision.outcome in _PUSH_OUTCOMES and decision.timestamp:
            return LastPushResult(decision.timestamp, decision.outcome.value, decision.reason)
    return None
