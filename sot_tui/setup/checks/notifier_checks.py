"""`doctor`'s checks of push notifications: which process sends them, and with which settings."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import settings as notifier
from sot_tui.setup.checks.finding import DoctorFinding, FindingLevel, name_process, quote_for_shell

if TYPE_CHECKING:
    from sot_tui.base.config import Config
    from sot_tui.comm.home import CommHome
    from sot_tui.setup.checks.finding import DoctorCheckInputs

TEST_COMMAND, INFO_COMMAND = "sot-tui notify test", "sot-tui info"


class NotifierWithDifferentSettings(NamedTuple):
    """A running notification sender whose settings differ from this shell's."""

    pid: int
    what: str
    """`dashboard`, `daemon` or `notifyd`. Untrusted text."""
    managed: bool
    """Whether a service manager started it."""
    sends: bool
    """Whether it has a topic configured."""
    same: bool
    """Whether its topic and token match this shell's."""
    settings: str
    """Its settings file, if that differs from this shell's. Untrusted text."""


def check_notifications(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the push notification setup without sending anything."""
    return [
        *assess_notifications(_gather_notification_diagnostics(subject.home, subject.settings)),
        *_check_notifier_socket_owner(subject.home, notifier.get_notify_socket_path(os.environ)),
    ]


def assess_notifier_settings_mismatch(process: NotifierWithDifferentSettings, *, here: bool) -> DoctorFinding:
    """Report that the running process that sends phone notifications has different settings from this shell.

    This is not a problem if that process has an ntfy topic and this shell has none.
    """
    facts = []
    if not process.same:
        other = "uses a different topic or token than this shell"
        only = "has a topic, but this shell has none"
        facts.append((other if here else only) if process.sends else "has no topic, but this shell has one")
    if process.settings:
        facts.append(f"reads its quiet hours from {process.settings}")
    until = ", until you close it (q) and open it again" if process.what == "dashboard" else ""
    who = f"the {name_process(process.what)} (pid {process.pid})"
    fact = f"{who} {' and '.join(facts)}; it keeps the settings it started with{until}"
    if not (here or process.settings):
        return DoctorFinding(FindingLevel.OK, "pushes", fact)
    return DoctorFinding(FindingLevel.WARN, "pushes", fact, _format_notifier_restart_command(process))


def _format_notifier_restart_command(process: NotifierWithDifferentSettings) -> str:
    """Return the shell command that restarts the push notification sender with this shell's environment.

    Running that command does not stop any agent.
    """
    if process.managed:
        return "sot-tui service install && systemctl --user daemon-reload && systemctl --user restart sotd.service"
    if process.what == "dashboard":
        return "sot-tui"
    return f"kill {process.pid} && sot-tui{' notifyd' if process.what == 'notifyd' else ''}"


class NotificationDiagnostics(NamedTuple):
    """The facts about push notifications that `doctor` reports on."""

    sender: bool
    """Whether a topic is configured."""
    disabled: bool
    served_by: str
    """The process that receives hook events, such as `dashboard, pid 7`; empty if there is none. Untrusted text."""
    quiet_hours: str
    """The quiet hours; empty when there are none."""
    quiet_now: bool
    held: int | None
    """The number of notifications held until quiet hours end; None if that cannot be read."""
    last: str
    """The outcome of the last notification; empty if there was none. Untrusted text."""
    last_failed: bool
    mismatched: tuple[NotifierWithDifferentSettings, ...] = ()
    problems: tuple[str, ...] = ()
    """One message for each configuration problem."""
    rate_limit_warning: str = ""


def assess_notifications(facts: NotificationDiagnostics) -> tuple[DoctorFinding, ...]:
    """Report on push notifications. Having none configured is fine, but a failed last delivery is a warning."""
    what = "pushes"
    findings = [
        DoctorFinding(FindingLevel.WARN, what, problem, "env | grep ^STEWARD_NTFY_") for problem in facts.problems
    ]
    if facts.rate_limit_warning:
        findings.append(DoctorFinding(FindingLevel.WARN, what, facts.rate_limit_warning, TEST_COMMAND))
    if facts.disabled:
        findings.append(DoctorFinding(FindingLevel.OK, what, "switched off by $STEWARD_NTFY_DISABLED"))
    elif not facts.sender:
        elsewhere = any(process.sends for process in facts.mismatched)
        fact = "off for programs started from this shell" if elsewhere else "off: no topic is configured"
        findings.append(DoctorFinding(FindingLevel.OK, what, fact, quiet=not elsewhere))
    else:
        sent_by = f"sent by the {facts.served_by}" if facts.served_by else "sent by each agent's hooks"
        fact = f"on; {sent_by}; last one: {facts.last or 'none'}"
        step = TEST_COMMAND if facts.last_failed else ""
        findings.append(DoctorFinding(FindingLevel.WARN if facts.last_failed else FindingLevel.OK, what, fact, step))
    if facts.held is None:
        findings.append(
            DoctorFinding(FindingLevel.WARN, "quiet hours", "the held notifications cannot be read", INFO_COMMAND)
        )
    elif facts.quiet_hours or facts.held:
        now = ", now" if facts.quiet_now else ""
        findings.append(
            DoctorFinding(FindingLevel.OK, "quiet hours", f"{facts.quiet_hours or 'none'}{now}; {facts.held} held back")
        )
    findings += [assess_notifier_settings_mismatch(process, here=facts.sender) for process in facts.mismatched]
    return tuple(findings)


def report_wrong_socket_owner(path: str) -> DoctorFinding:
    """Warn that another user owns the notifier's socket or its folder."""
    fact = (
        f"{path} belongs to another account, so hooks send their notifications directly; "
        "set XDG_RUNTIME_DIR to a folder of your own"
    )
    return DoctorFinding(FindingLevel.WARN, "pushes", fact, f"ls -ld {quote_for_shell(path)}")


def _gather_notification_diagnostics(home: CommHome, settings: Config) -> NotificationDiagnostics:
    from sot_tui.notify import notifier_status  # noqa: PLC0415  (slow to import, and not needed for a usage error)
    from sot_tui.notify.decision_feed import PushOutcome  # noqa: PLC0415
    from sot_tui.notify.running_senders import PushTopicMatch  # noqa: PLC0415

    status = notifier_status.read_notifier_status(home, os.environ, settings)
    server, last = status.server, status.last
    return NotificationDiagnostics(
        status.sender,
        status.disabled,
        f"{name_process(server.what)}, pid {server.pid}" if server else "",
        status.quiet_hours,
        status.quiet_now,
        status.held,
        f"{last.result} at {last.at}" + (f" ({last.failure_cause})" if last.failure_cause else "") if last else "",
        last is not None and last.result == PushOutcome.FAILED.value,
        tuple(
            NotifierWithDifferentSettings(
                process.pid,
                process.what,
                process.managed,
                sends=process.sends is not PushTopicMatch.NOWHERE,
                same=process.sends is PushTopicMatch.AS_HERE,
                settings=process.settings,
            )
            for process in status.serving
            if process.sends is not PushTopicMatch.AS_HERE or process.settings
        ),
        status.doubts,
        status.rate_limit_warning,
    )


def _check_notifier_socket_owner(home: CommHome, socket: str) -> list[DoctorFinding]:
    """Check that this user owns the notifier's socket and its folder."""
    for path in (os.path.dirname(socket), socket):
        with suppress(OSError):
            if home.disk.stat(path).st_uid != os.geteuid():
                return [report_wrong_socket_owner(path)]
    return []
