"""Checks of the notifier: who serves the hooks, and with which settings."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import settings as notifier
from sot_tui.setup.checks.finding import Finding, Level, word

if TYPE_CHECKING:
    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home
    from sot_tui.setup.checks.finding import Subject

PUSH, PUSHES = "sot-tui notify test", "sot-tui info"


class Unlike(NamedTuple):
    """A process that pushes, or would, and began with another environment than this one."""

    pid: int
    what: str
    """`dashboard`, `daemon` or `notifyd`. Foreign text."""
    managed: bool
    """Whether a service manager started it."""
    sends: bool
    """Whether it has a sender at all."""
    same: bool
    """Whether it is the one of this environment."""
    settings: str
    """The settings file that it reads, where it is another one than is read here. Foreign text."""


def check(subject: Subject) -> list[Finding]:
    """Check the pushes, without sending any."""
    return [
        *of_notifier(_notifier(subject.home, subject.settings)),
        *_taken(subject.home, notifier.socket_path(os.environ)),
    ]


def of_unlike(found: Unlike, *, here: bool) -> Finding:
    """Judge a process that began with another environment: that this one alone names no sender is no harm."""
    facts = []
    if not found.same:
        other = "uses a different topic or token than this shell"
        only = "has a topic, but this shell has none"
        facts.append((other if here else only) if found.sends else "has no topic, but this shell has one")
    if found.settings:
        facts.append(f"reads its quiet hours from {found.settings}")
    until = ", until you close it (q) and open it again" if found.what == "dashboard" else ""
    fact = f"the {found.what} (pid {found.pid}) {' and '.join(facts)}; it keeps the settings it started with{until}"
    if not (here or found.settings):
        return Finding(Level.OK, "pushes", fact)
    return Finding(Level.WARN, "pushes", fact, _anew(found))


def _anew(found: Unlike) -> str:
    """Return the command by which a process begins with this environment; no row ends with any of them."""
    if found.managed:
        return "sot-tui service install && systemctl --user daemon-reload && systemctl --user restart sotd.service"
    if found.what == "dashboard":
        return "sot-tui"
    return f"kill {found.pid} && sot-tui{' notifyd' if found.what == 'notifyd' else ''}"


class Notifier(NamedTuple):
    """How the pushes to a person who is away stand."""

    sender: bool
    """Whether somebody is configured to send to."""
    disabled: bool
    served_by: str
    """Who takes the hooks' events, as `daemon, pid 7`; empty when none of ours does. Foreign text."""
    quiet: str
    """The quiet hours; empty when there are none."""
    quiet_now: bool
    held: int | None
    """Pushes that wait for their end; None when that cannot be read."""
    last: str
    """What came of the last push; empty when there was none. Foreign text."""
    last_failed: bool
    unlike: tuple[Unlike, ...] = ()
    """Who pushes otherwise than this environment says."""
    doubts: tuple[str, ...] = ()
    """What of the environment cannot be used, a sentence each."""


def of_notifier(found: Notifier) -> tuple[Finding, ...]:
    """Judge the pushes: that nobody is configured is well, that the last one was not delivered is not."""
    what = "pushes"
    findings = [
        Finding(Level.WARN, what, doubt, PUSH if "HTTP 429" in doubt else "env | grep ^STEWARD_NTFY_")
        for doubt in found.doubts
    ]
    if found.disabled:
        findings.append(Finding(Level.OK, what, "switched off by $STEWARD_NTFY_DISABLED"))
    elif not found.sender:
        elsewhere = any(one.sends for one in found.unlike)
        fact = "off for programs started from this shell" if elsewhere else "off: no topic is configured"
        findings.append(Finding(Level.OK, what, fact, quiet=not elsewhere))
    else:
        serves = f"sent by the {found.served_by}" if found.served_by else "sent by each agent's hooks"
        fact = f"on; {serves}; last one: {found.last or 'none'}"
        step = PUSH if found.last_failed else ""
        findings.append(Finding(Level.WARN if found.last_failed else Level.OK, what, fact, step))
    if found.held is None:
        findings.append(Finding(Level.WARN, "quiet hours", "the held notifications cannot be read", PUSHES))
    elif found.quiet or found.held:
        now = ", now" if found.quiet_now else ""
        findings.append(Finding(Level.OK, "quiet hours", f"{found.quiet or 'none'}{now}; {found.held} held back"))
    findings += [of_unlike(one, here=found.sender) for one in found.unlike]
    return tuple(findings)


def of_taken(path: str) -> Finding:
    """Judge a socket of the notifier, or its folder, that another account has made."""
    fact = (
        f"{path} belongs to another account, so hooks send their notifications directly; "
        "set XDG_RUNTIME_DIR to a folder of your own"
    )
    return Finding(Level.WARN, "pushes", fact, f"ls -ld {word(path)}")


def _notifier(home: Home, settings: Config) -> Notifier:
    """Return how the pushes stand; nobody is dialled and nothing is sent."""
    from sot_tui.notify import notifier_status  # noqa: PLC0415  (what serves is heavy, and a usage error needs none)
    from sot_tui.notify.decision_outcome import Came  # noqa: PLC0415
    from sot_tui.notify.running_senders import Sends  # noqa: PLC0415

    found = notifier_status.standing(home, os.environ, settings)
    serves, last = found.server, found.last
    return Notifier(
        found.sender,
        found.disabled,
        f"{serves.what}, pid {serves.pid}" if serves else "",
        found.quiet_hours,
        found.quiet_now,
        found.held,
        f"{last.result} at {last.at}" + (f" ({last.cause})" if last.cause else "") if last else "",
        last is not None and last.result == Came.FAILED.value,
        tuple(
            Unlike(
                one.pid,
                one.what,
                one.managed,
                sends=one.sends is not Sends.NOWHERE,
                same=one.sends is Sends.AS_HERE,
                settings=one.settings,
            )
            for one in found.serving
            if one.sends is not Sends.AS_HERE or one.settings
        ),
        found.doubts,
    )


def _taken(home: Home, socket: str) -> list[Finding]:
    """Judge whose the notifier's socket and its folder are."""
    for path in (os.path.dirname(socket), socket):
        with suppress(OSError):
            if home.disk.stat(path).st_uid != os.geteuid():
                return [of_taken(path)]
    return []
