"""`doctor`'s checks of this machine: its clock, name, settings, commands and scripts."""

from __future__ import annotations

import os
import stat
from contextlib import suppress

from sot_tui.base import paths, program
from sot_tui.base.clock import CLOCK_SLACK_SECS, age_text, seconds_of
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.program import NAME, NAMED_BY
from sot_tui.comm import names, registry
from sot_tui.comm.mounts import NETWORK_KINDS, Mount
from sot_tui.comm.registry import LIVE_SECS, Registry
from sot_tui.fleet import former_names, from_registry, set_aside
from sot_tui.setup import libraries, probes, scripts
from sot_tui.setup.checks.finding import Entry, Finding, Level, leads_nowhere, word
from sot_tui.setup.scripts import SCRIPTS, Stand, Standing

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.comm.home import Home
    from sot_tui.setup.checks.finding import Subject


class Seen(NamedTuple):
    """A timestamp written by another process or machine, to compare with the local clock."""

    of: str
    """Where it comes from: `@handle on host`, or a file name."""
    at: float


def check_names(subject: Subject) -> list[Finding]:
    """Check the machine's name and the user's address."""
    host, settings = subject.host, subject.settings
    if not host:
        return [of_host(host, subject.host_error)]
    return [
        of_host(host, ""),
        of_operator(from_registry.operator(host, settings), settings.of("operator"), settings.path),
    ]


def check_stored_marks(subject: Subject) -> list[Finding]:
    """Check the snooze file, and look for data stored under an earlier name of the machine or the comm home."""
    unreadable = of_set_aside(paths.set_aside_file(os.environ), set_aside.read(subject.home, os.environ).fault)
    former = former_names.found(subject.home, os.environ, subject.host)
    return [*unreadable, *(Finding(Level.WARN, former_names.WHAT, *problem) for problem in former)]


def check_scripts(home: Home) -> Finding:
    return of_scripts(scripts.standing(home, probes.release()))


def check_clock(home: Home, snapshot: Registry | registry.Unread) -> Finding:
    """Compare the local clock with each handle's `last_seen` and with the registry's modification time."""
    timestamps: list[Seen] = []
    if isinstance(snapshot, Registry):
        for handle in snapshot.agents:
            entry = snapshot.entry(handle) or {}
            at = seconds_of(entry.get("last_seen"))
            if at is not None:
                host = entry.get("host")
                timestamps.append(
                    Seen(f"@{handle} on {host if isinstance(host, str) and host else 'an unknown machine'}", at)
                )
    with suppress(OSError):  # the registry check reports this
        timestamps.append(Seen("registry.json", home.disk.stat(home.registry).st_mtime))
    return of_clock(home.clock.now(), timestamps)


def check_settings(subject: Subject) -> list[Finding]:
    """Check the settings file and the environment variables."""
    home, settings = subject.home, subject.settings
    there = probes.entry_at(home, settings.path).mode is not None
    findings = list(of_settings(settings.path, settings.warnings, there=there))
    for variable in probes.VARIABLES:
        error = probes.fault_of(variable)
        if error:
            findings.append(of_variable(error, variable.name))
    return findings


def check_installation(_subject: Subject) -> list[Finding]:
    """Check where this program is installed, and with which libraries."""
    if why := program.in_cache(os.environ):
        command = Finding(Level.WARN, "command", why, program.OWN_ENVIRONMENT)
    else:
        run, link = program.of_the_scripts(os.environ), program.to_link(os.environ)
        command = of_command(*run, program.own_path(), link)
    level = Level.FAULT if libraries.conflict(pinned_only=True) else Level.WARN
    fact, _, step = libraries.conflict().partition("; ")
    return [command, Finding(level, "libraries", fact, step)] if fact else [command]


def of_clock(now: float, newest: Sequence[Seen]) -> Finding:
    """Report a timestamp in the future, which means that this clock is slow or another one is fast.

    A local clock that is ahead of all others cannot be detected: it looks like an idle comm home.
    """
    what = "clock"
    ahead = max(newest, key=lambda timestamp: timestamp.at, default=None)
    if ahead is None or ahead.at - now <= CLOCK_SLACK_SECS:
        return Finding(Level.OK, what, "no timestamp is in the future")
    ahead_secs = ahead.at - now
    fact = (
        f"the timestamp of {ahead.of} is {age_text(ahead_secs)} in the future: this clock is slow, or that one is fast"
    )
    if ahead_secs < LIVE_SECS:
        return Finding(Level.WARN, what, fact, "timedatectl status")
    return Finding(Level.FAULT, what, f"{fact}; running agents may look offline", "timedatectl status")


def of_host(host: str, error: str) -> Finding:
    if error:
        return Finding(Level.FAULT, "host", error, "unset SOT_SELF_HOST" if "SOT_SELF_HOST=" in error else "hostname")
    return Finding(Level.OK, "host", host)


def of_operator(handle: str, wanted: str, path: str) -> Finding:
    """Report the user's own handle. An empty `handle` means that the configured name is invalid."""
    if handle:
        return Finding(Level.OK, "operator", f"@{handle}")
    fact = (
        f"the settings name {wanted!r}, which is not a valid name ({names.HANDLE_LIMIT} of A-Z a-z 0-9 . _ - at most)"
    )
    return Finding(Level.FAULT, "operator", fact, f"${{EDITOR:-vi}} {word(path)}")


def of_settings(path: str, warnings: Sequence[str], *, there: bool) -> tuple[Finding, ...]:
    if warnings:
        step = f"${{EDITOR:-vi}} {word(path)}"
        return tuple(Finding(Level.WARN, "settings", warning, step) for warning in warnings)
    fact = path if there else f"{path} does not exist, so the defaults apply"
    return (Finding(Level.OK, "settings", fact, quiet=not there),)


def of_variable(message: str, name: str) -> Finding:
    """Report an environment variable with an invalid value, which fails every command that reads it."""
    return Finding(Level.FAULT, "environment", message, f"unset {name}")


def of_state_root(path: str, mount: Mount | None, info: Entry) -> Finding:
    what = "state root"
    if info.dangling:
        return leads_nowhere(what, path, info.dangling)
    if info.fault:
        return Finding(Level.FAULT, what, f"{path} cannot be read: {info.fault}", f"ls -ld {word(path)}")
    if info.mode is not None and not stat.S_ISDIR(info.mode):
        return Finding(Level.FAULT, what, f"{path} is not a folder", f"mv {word(path)} {word(path + '.aside')}")
    if mount is not None and mount.kind in NETWORK_KINDS:
        fact = f"{path} is on {mount.kind}, a network file system, but must not be shared with other machines"
        return Finding(Level.WARN, what, fact, "export XDG_STATE_HOME=/a/folder/on/a/local/disk")
    return Finding(Level.OK, what, path if info.mode is not None else f"{path} (created when needed)")


def of_set_aside(path: str, error: str) -> tuple[Finding, ...]:
    """Warn if the snooze file cannot be read. Nothing is snoozed then, so no need is hidden."""
    if not error:
        return ()
    return (Finding(Level.WARN, "set aside", error, f"mv {word(path)} {word(path + '.aside')}"),)


def of_command(name: str, resolved: str, own: str, link: str) -> Finding:
    """Check that the scripts in `bin/` would run this program.

    They run `name`, which resolves to `resolved`. `own` is this program's path, and `link` is the shell command that
    puts it on PATH.
    """
    what = "command"
    if not resolved and name != NAME:
        fact = f"{NAMED_BY} names {name}, which cannot be run, so the comm-*.sh scripts fail"
        return Finding(Level.WARN, what, fact, f"unset {NAMED_BY}")
    if not resolved:
        fact = f"{name} is not on your PATH, so agents in other terminals cannot run it"
        return Finding(Level.WARN, what, fact, link)
    if os.path.realpath(resolved) != os.path.realpath(own):
        fact = f"the comm-*.sh scripts run {resolved} instead of this program, {own}"
        return Finding(Level.WARN, what, fact, f"export {NAMED_BY}={word(own)}")
    return Finding(Level.OK, what, f"{name} is {resolved}")


def of_scripts(status: Standing) -> Finding:
    """Report whether the `comm-*.sh` scripts, which agents are told to run, are installed and current."""
    what, install = "scripts", "sot-tui install"
    listed = f"{', '.join(status.names[:3])}{', …' if len(status.names) > 3 else ''}"
    version_note = f"VERSION says {status.version!r}" if status.version else "there is no VERSION"
    match status.stand:
        case Stand.INSTALLED:
            return Finding(Level.OK, what, f"all {len(SCRIPTS)} in {status.folder}, of {status.version}")
        case Stand.MISSING:
            fact = f"none in {status.folder}, so agents in other terminals cannot run comm-poll.sh"
            return Finding(Level.WARN, what, fact, install)
        case Stand.INCOMPLETE:
            return Finding(Level.WARN, what, f"missing from {status.folder}: {listed}", install)
        case Stand.OTHER_VERSION:
            return Finding(
                Level.WARN, what, f"those in {status.folder} are from another release: {version_note}", install
            )
        case Stand.FOREIGN:
            fact = f"{status.folder} has another program's scripts ({listed}); {version_note}; --force replaces them"
            return Finding(Level.WARN, what, fact, f"{install} --force")
        case Stand.UNREAD:
            return Finding(Level.FAULT, what, f"{status.folder}: {status.fault}", f"ls -la {word(status.folder)}")
