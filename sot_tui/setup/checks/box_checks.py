"""Checks of this box: its clock, name, settings, commands and scripts."""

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
    """The newest stamp there is."""

    of: str
    """Whose it is: `@handle on host`, or a file."""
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
    """Check the file of snoozed needs, and look for data under the machine's or the home's former names."""
    unreadable = of_set_aside(paths.set_aside_file(os.environ), set_aside.read(subject.home, os.environ).fault)
    former = former_names.found(subject.home, os.environ, subject.host)
    return [*unreadable, *(Finding(Level.WARN, former_names.WHAT, *one) for one in former)]


def check_scripts(home: Home) -> Finding:
    """Check the scripts in `bin/`."""
    return of_scripts(scripts.standing(home, probes.release()))


def check_clock(home: Home, book: Registry | registry.Unread) -> Finding:
    """Compare the clock with each handle's last stamp and with the registry's modification time."""
    found: list[Seen] = []
    if isinstance(book, Registry):
        for handle in book.agents:
            entry = book.entry(handle) or {}
            at = seconds_of(entry.get("last_seen"))
            if at is not None:
                host = entry.get("host")
                found.append(
                    Seen(f"@{handle} on {host if isinstance(host, str) and host else 'an unknown machine'}", at)
                )
    with suppress(OSError):  # the registry's own finding says so
        found.append(Seen("registry.json", home.disk.stat(home.registry).st_mtime))
    return of_clock(home.clock.now(), found)


def check_settings(subject: Subject) -> list[Finding]:
    """Check the settings file and the environment variables."""
    home, settings = subject.home, subject.settings
    there = probes.entry_at(home, settings.path).mode is not None
    findings = list(of_settings(settings.path, settings.warnings, there=there))
    for variable in probes.VARIABLES:
        fault = probes.fault_of(variable)
        if fault:
            findings.append(of_variable(fault, variable.name))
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
    """Judge this box's clock by the newest stamps of others and the file server's time on the registry.

    A stamp in the future shows that this clock is behind, or another one ahead. One that is ahead of all others cannot
    be told from a quiet comm home.
    """
    what = "clock"
    ahead = max(newest, key=lambda seen: seen.at, default=None)
    if ahead is None or ahead.at - now <= CLOCK_SLACK_SECS:
        return Finding(Level.OK, what, "no timestamp is in the future")
    by = ahead.at - now
    fact = f"the timestamp of {ahead.of} is {age_text(by)} in the future: this clock is slow, or that one is fast"
    if by < LIVE_SECS:
        return Finding(Level.WARN, what, fact, "timedatectl status")
    return Finding(Level.FAULT, what, f"{fact}; running agents may look offline", "timedatectl status")


def of_host(host: str, fault: str) -> Finding:
    """Judge the name that this box goes by; `fault` says why it has none."""
    if fault:
        return Finding(Level.FAULT, "host", fault, "unset SOT_SELF_HOST" if "SOT_SELF_HOST=" in fault else "hostname")
    return Finding(Level.OK, "host", host)


def of_operator(handle: str, wanted: str, path: str) -> Finding:
    """Judge the person's own handle; an empty one cannot be taken."""
    if handle:
        return Finding(Level.OK, "operator", f"@{handle}")
    fact = (
        f"the settings name {wanted!r}, which is not a valid name ({names.HANDLE_LIMIT} of A-Z a-z 0-9 . _ - at most)"
    )
    return Finding(Level.FAULT, "operator", fact, f"${{EDITOR:-vi}} {word(path)}")


def of_settings(path: str, warnings: Sequence[str], *, there: bool) -> tuple[Finding, ...]:
    """Judge the settings file: one finding for each warning."""
    if warnings:
        step = f"${{EDITOR:-vi}} {word(path)}"
        return tuple(Finding(Level.WARN, "settings", warning, step) for warning in warnings)
    fact = path if there else f"{path} does not exist, so the defaults apply"
    return (Finding(Level.OK, "settings", fact, quiet=not there),)


def of_variable(sentence: str, name: str) -> Finding:
    """Judge a variable of the environment that makes no sense; whatever needs it fails."""
    return Finding(Level.FAULT, "environment", sentence, f"unset {name}")


def of_state_root(path: str, mount: Mount | None, found: Entry) -> Finding:
    """Judge the folder of what is kept on this box alone."""
    what = "state root"
    if found.dangling:
        return leads_nowhere(what, path, found.dangling)
    if found.fault:
        return Finding(Level.FAULT, what, f"{path} cannot be read: {found.fault}", f"ls -ld {word(path)}")
    if found.mode is not None and not stat.S_ISDIR(found.mode):
        return Finding(Level.FAULT, what, f"{path} is not a folder", f"mv {word(path)} {word(path + '.aside')}")
    if mount is not None and mount.kind in NETWORK_KINDS:
        fact = f"{path} is on {mount.kind}, a network file system, but must not be shared with other machines"
        return Finding(Level.WARN, what, fact, "export XDG_STATE_HOME=/a/folder/on/a/local/disk")
    return Finding(Level.OK, what, path if found.mode is not None else f"{path} (created when needed)")


def of_set_aside(path: str, fault: str) -> tuple[Finding, ...]:
    """Judge what the person set aside; a file that cannot be read hides no need, and only that is worth a line."""
    if not fault:
        return ()
    return (Finding(Level.WARN, "set aside", fault, f"mv {word(path)} {word(path + '.aside')}"),)


def of_command(name: str, found: str, own: str, link: str) -> Finding:
    """Judge what the scripts in `bin/` run here, `found` under the `name`: without it none of them does anything.

    `own` is the path of this very command, `link` what has it found by its name.
    """
    what = "command"
    if not found and name != NAME:
        fact = f"{NAMED_BY} names {name}, which cannot be run, so the comm-*.sh scripts fail"
        return Finding(Level.WARN, what, fact, f"unset {NAMED_BY}")
    if not found:
        fact = f"{name} is not on your PATH, so agents in other terminals cannot run it"
        return Finding(Level.WARN, what, fact, link)
    if os.path.realpath(found) != os.path.realpath(own):
        fact = f"the comm-*.sh scripts run {found} instead of this program, {own}"
        return Finding(Level.WARN, what, fact, f"export {NAMED_BY}={word(own)}")
    return Finding(Level.OK, what, f"{name} is {found}")


def of_scripts(found: Standing) -> Finding:
    """Judge the scripts in `bin/`: what a session is told to run has to be there."""
    what, install = "scripts", "sot-tui install"
    some = f"{', '.join(found.names[:3])}{', …' if len(found.names) > 3 else ''}"
    said = f"VERSION says {found.version!r}" if found.version else "there is no VERSION"
    match found.stand:
        case Stand.INSTALLED:
            return Finding(Level.OK, what, f"all {len(SCRIPTS)} in {found.folder}, of {found.version}")
        case Stand.MISSING:
            fact = f"none in {found.folder}, so agents in other terminals cannot run comm-poll.sh"
            return Finding(Level.WARN, what, fact, install)
        case Stand.INCOMPLETE:
            return Finding(Level.WARN, what, f"missing from {found.folder}: {some}", install)
        case Stand.OTHER_VERSION:
            return Finding(Level.WARN, what, f"those in {found.folder} are from another release: {said}", install)
        case Stand.FOREIGN:
            fact = f"{found.folder} has another program's scripts ({some}); {said}; --force replaces them"
            return Finding(Level.WARN, what, fact, f"{install} --force")
        case Stand.UNREAD:
            return Finding(Level.FAULT, what, f"{found.folder}: {found.fault}", f"ls -la {word(found.folder)}")
