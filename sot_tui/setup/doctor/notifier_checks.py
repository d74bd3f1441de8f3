"""`doctor`'s checks of push notifications: which process sends them, and with which settings."""

import os
from contextlib import suppress

from sot_tui.notify import settings as notifier
from sot_tui.notify.running_senders import PushSenderProcess, PushTopicMatch
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, name_process, ok, quote_for_shell, warn
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify import notifier_status
lazy from sot_tui.notify.notifier_status import PhonePushStatus

TEST_COMMAND = "sot-tui notify test"
INFO_COMMAND = "sot-tui info"


def check_notifications(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the push notification setup without sending anything."""
    return [
        *assess_notifications(notifier_status.read_notifier_status(subject.home, os.environ, subject.settings)),
        *_check_notifier_socket_owner(subject.home, notifier.get_notify_socket_path(os.environ)),
    ]


def assess_notifier_settings_mismatch(process: PushSenderProcess, *, here: bool) -> DoctorFinding:
    """Report that the running process that sends phone notifications has different settings from this shell.

    This is not a problem if that process has an ntfy topic and this shell has none.
    """
    facts = []
    if process.sends is PushTopicMatch.NOWHERE:
        facts.append("has no topic, but this shell has one")
    elif process.sends is not PushTopicMatch.AS_HERE:
        facts.append(
            "uses a different topic or token than this shell" if here else "has a topic, but this shell has none"
        )
    if process.settings:
        facts.append(f"reads its quiet hours from {process.settings}")
    until = ", until you close it (q) and open it again" if process.what == "dashboard" else ""
    who = f"the {name_process(process.what)} (pid {process.pid})"
    fact = f"{who} {' and '.join(facts)}; it keeps the settings it started with{until}"
    if not (here or process.settings):
        return ok("pushes", fact)
    return warn("pushes", fact, _format_notifier_restart_command(process))


def _format_notifier_restart_command(process: PushSenderProcess) -> str:
    """Return the shell command that restarts the push notification sender with this shell's environment.

    Running that command does not stop any agent.
    """
    if process.managed:
        return "sot-tui service install && systemctl --user daemon-reload && systemctl --user restart sotd.service"
    if process.what == "dashboard":
        return "sot-tui"
    return f"kill {process.pid} && sot-tui{' notifyd' if process.what == 'notifyd' else ''}"


def assess_notifications(facts: PhonePushStatus) -> tuple[DoctorFinding, ...]:
    """Report on push notifications. Having none configured is fine, but a failed last delivery is a warning.

    A running daemon or dashboard may have other settings than this shell. Each such process gets a finding of its own.
    """
    what = "pushes"
    server = facts.server
    last = facts.last
    mismatched = [
        process for process in facts.serving if process.sends is not PushTopicMatch.AS_HERE or process.settings
    ]
    findings = [warn(what, problem, "env | grep ^STEWARD_NTFY_") for problem in facts.doubts]
    if facts.rate_limit_warning:
        findings.append(warn(what, facts.rate_limit_warning, TEST_COMMAND))
    if facts.disabled:
        findings.append(ok(what, "switched off by $STEWARD_NTFY_DISABLED"))
    elif not facts.sender:
        elsewhere = any(process.sends is not PushTopicMatch.NOWHERE for process in mismatched)
        fact = "off for programs started from this shell" if elsewhere else "off: no topic is configured"
        findings.append(ok(what, fact, quiet=not elsewhere))
    else:
        sent_by = f"the {name_process(server.what)}, pid {server.pid}" if server else "each agent's hooks"
        cause = f" ({last.failure_cause})" if last and last.failure_cause else ""
        fact = f"on; sent by {sent_by}; last one: " + (f"{last.result} at {last.at}{cause}" if last else "none")
        findings.append(warn(what, fact, TEST_COMMAND) if last and last.has_failed else ok(what, fact))
    if facts.held is None:
        findings.append(warn("quiet hours", "the held notifications cannot be read", INFO_COMMAND))
    elif facts.quiet_hours or facts.held:
        now = ", now" if facts.quiet_now else ""
        findings.append(ok("quiet hours", f"{facts.quiet_hours or 'none'}{now}; {facts.held} held back"))
    findings += [assess_notifier_settings_mismatch(process, here=facts.sender) for process in mismatched]
    return tuple(findings)


def report_wrong_socket_owner(path: str) -> DoctorFinding:
    """Warn that another user owns the notifier's socket or its folder."""
    fact = (
        f"{path} belongs to another account, so hooks send their notifications directly; "
        "set XDG_RUNTIME_DIR to a folder of your own"
    )
    return warn("pushes", fact, f"ls -ld {quote_for_shell(path)}")


def _check_notifier_socket_owner(home: CommHome, socket: str) -> list[DoctorFinding]:
    """Check that this user owns the notifier's socket and its folder."""
    for path in (os.path.dirname(socket), socket):
        with suppress(OSError):
            if home.disk.stat(path).st_uid != os.geteuid():
                return [report_wrong_socket_owner(path)]
    return []
