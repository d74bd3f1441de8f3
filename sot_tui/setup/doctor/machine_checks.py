"""`doctor`'s checks of this machine: its clock, name, settings, commands, scripts and past crashes."""

import os
import stat
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base import about, crash_log, paths, program
from sot_tui.base.clock import CLOCK_SLACK_SECS, format_age, parse_timestamp
from sot_tui.base.program import BIN_VARIABLE, NAME
from sot_tui.base.records import Record
from sot_tui.comm import names, registry
from sot_tui.comm.mounts import NETWORK_TYPES, Mount
from sot_tui.comm.registry import LIVE_SECS, Registry
from sot_tui.fleet import former_names, from_registry, snoozes
from sot_tui.keys.settings import load_keymap
from sot_tui.setup import libraries, missing_steps, probes, scripts
from sot_tui.setup.doctor.finding import (
    DoctorCheckInputs,
    DoctorFinding,
    FindingLevel,
    PathStatResult,
    fault,
    ok,
    quote_for_shell,
    report_broken_symlink,
    warn,
)
from sot_tui.setup.scripts import SCRIPTS, ScriptsInspectionResult, ScriptsInstallState
lazy from sot_tui.comm.home import CommHome

RECENT_SECS = 7 * 86400
"""An older crash is still mentioned, but is no longer a warning."""


class TimestampFromOtherProcess(Record):
    """A timestamp written by another process or machine, to compare with the local clock."""

    source: str
    """Where it comes from: `@handle on host`, or a file name."""
    at: float


def check_host_name_and_user_address(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the machine's name and the user's address."""
    host = subject.host
    settings = subject.settings
    if not host:
        return [assess_host_name(host, subject.host_error, is_from_variable=bool(os.environ.get("SOT_SELF_HOST")))]
    return [
        assess_host_name(host, ""),
        assess_user_address(
            from_registry.get_user_mail_address(host, settings), settings.get_str("operator"), settings.path
        ),
    ]


def check_snooze_file_and_orphaned_data(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the snooze file, and look for data stored under an earlier host name or message folder name."""
    unreadable = assess_snooze_file(
        paths.snoozed_agents_file_path(os.environ), snoozes.read_snoozes(subject.home, os.environ).error
    )
    former = former_names.find_data_under_old_host_or_path(subject.home, os.environ, subject.host)
    return [
        *unreadable,
        *(warn(former_names.FINDING_LABEL, *problem) for problem in former),
    ]


def check_scripts(home: CommHome) -> DoctorFinding:
    """Check that the `comm-*.sh` messaging scripts are installed.

    Missing scripts are not shown as a problem if an agent's hooks are missing too, because installing the hooks also
    installs the scripts.
    """
    status = scripts.inspect_scripts(home, about.RELEASE)
    finding = assess_installed_scripts(status)
    if status.state is not ScriptsInstallState.MISSING:
        return finding
    return finding.replace(quiet=bool(missing_steps.find_accounts_without_hooks(home, os.environ, notify=False)))


def check_clock(home: CommHome, snapshot: Registry | registry.RegistryReadFailed) -> DoctorFinding:
    """Compare the local clock with each agent's `last_seen` and with the registry's modification time."""
    timestamps: list[TimestampFromOtherProcess] = []
    if isinstance(snapshot, Registry):
        for handle in snapshot.entries_by_handle:
            entry = snapshot.entry(handle) or {}
            at = parse_timestamp(entry.get("last_seen"))
            if at is not None:
                host = entry.get("host")
                machine = host if isinstance(host, str) and host else "an unknown machine"
                timestamps.append(TimestampFromOtherProcess(f"@{handle} on {machine}", at))
    with suppress(OSError):  # the registry check reports this
        timestamps.append(TimestampFromOtherProcess("registry.json", home.disk.stat(home.registry_path).st_mtime))
    return assess_clock(home.clock.now(), timestamps)


def check_settings(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the settings file and the environment variables."""
    home = subject.home
    settings = subject.settings
    there = probes.stat_path(home, settings.path).mode is not None
    warnings = (*settings.warnings, *load_keymap(settings)[1])
    findings = list(assess_settings_file(settings.path, warnings, there=there))
    for variable in probes.DURATION_VARIABLES:
        error = probes.find_env_variable_error(variable)
        if error:
            findings.append(fault("environment", error, f"unset {variable.name}"))
    return findings


def check_installation(_subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check where this program is installed, and with which libraries."""
    why = program.format_temporary_install_warning(os.environ)
    if why:
        command = warn("command", why, program.INSTALL_ADVICE)
    else:
        name, resolved = program.find_executable_for_scripts(os.environ)
        link = program.build_add_to_path_command(os.environ)
        command = assess_command_on_path(name, resolved, program.executable_path(), link)
    level = FindingLevel.FAULT if libraries.describe_library_conflict(pinned_only=True) else FindingLevel.WARN
    fact, _, step = libraries.describe_library_conflict().partition("; ")
    return [command, DoctorFinding(level, "libraries", fact, step)] if fact else [command]


def assess_clock(now: float, newest: Sequence[TimestampFromOtherProcess]) -> DoctorFinding:
    """Report a timestamp that lies in the future: either this machine's clock is slow, or its writer's is fast.

    This check cannot detect a local clock that is too fast, because that only makes every agent look idle.
    """
    what = "clock"
    ahead = max(newest, key=lambda timestamp: timestamp.at, default=None)
    if ahead is None or ahead.at - now <= CLOCK_SLACK_SECS:
        return ok(what, "no timestamp is in the future")
    ahead_secs = ahead.at - now
    fact = (
        f"the timestamp of {ahead.source} is {format_age(ahead_secs)} in the future: "
        "this clock is slow, or that one is fast"
    )
    if ahead_secs < LIVE_SECS:
        return warn(what, fact, "timedatectl status")
    return fault(what, f"{fact}; running agents may look offline", "timedatectl status")


def assess_host_name(host: str, error: str, *, is_from_variable: bool = False) -> DoctorFinding:
    if error:
        return fault("host", error, "unset SOT_SELF_HOST" if is_from_variable else "hostname")
    return ok("host", host)


def assess_user_address(handle: str, wanted: str, path: str) -> DoctorFinding:
    """Report the user's own address. An empty `handle` means that the configured name is invalid."""
    if handle:
        return ok("operator", f"your own address is @{handle}")
    fact = (
        f"the settings name {wanted!r}, which is not a valid name ({names.HANDLE_LIMIT} of A-Z a-z 0-9 . _ - at most)"
    )
    return fault("operator", fact, f"${{EDITOR:-vi}} {quote_for_shell(path)}")


def assess_settings_file(path: str, warnings: Sequence[str], *, there: bool) -> tuple[DoctorFinding, ...]:
    if warnings:
        step = f"${{EDITOR:-vi}} {quote_for_shell(path)}"
        return tuple(warn("settings", warning, step) for warning in warnings)
    fact = path if there else f"{path} does not exist, so the defaults apply"
    return (ok("settings", fact, quiet=not there),)


def assess_state_folder(path: str, mount: Mount | None, info: PathStatResult) -> DoctorFinding:
    """Report whether the state root is a usable folder on a local disk. A missing one is fine."""
    what = "state root"
    if info.broken_symlink:
        return report_broken_symlink(what, path, info.broken_symlink)
    if info.error:
        return fault(what, f"{path} cannot be read: {info.error}", f"ls -ld {quote_for_shell(path)}")
    if info.mode is not None and not stat.S_ISDIR(info.mode):
        return fault(what, f"{path} is not a folder", f"mv {quote_for_shell(path)} {quote_for_shell(path + '.aside')}")
    if mount is not None and mount.fs_type in NETWORK_TYPES:
        fact = f"{path} is on {mount.fs_type}, a network file system, but must not be shared with other machines"
        return warn(what, fact, "export XDG_STATE_HOME=/a/folder/on/a/local/disk")
    return ok(what, path if info.mode is not None else f"{path} (created when needed)")


def assess_snooze_file(path: str, error: str) -> tuple[DoctorFinding, ...]:
    """Return a warning if the file that lists snoozed agents could not be read.

    It is only a warning: without the file no agent counts as snoozed, so no waiting agent is hidden.
    """
    if not error:
        return ()
    return (warn("set aside", error, f"mv {quote_for_shell(path)} {quote_for_shell(path + '.aside')}"),)


def assess_command_on_path(name: str, resolved: str, own: str, link: str) -> DoctorFinding:
    """Check that the `comm-*.sh` scripts in `bin/` would run this installation of sot-tui.

    The scripts run the command `name`, and `resolved` is where PATH finds it. `own` is this installation's path. `link`
    is the shell command to suggest for putting this installation on PATH.
    """
    what = "command"
    if not resolved and name != NAME:
        fact = f"{BIN_VARIABLE} names {name}, which cannot be run, so the message scripts fail"
        return warn(what, fact, f"unset {BIN_VARIABLE}")
    if not resolved:
        fact = f"{name} is not on your PATH, so agents in other terminals cannot run it"
        return warn(what, fact, link)
    if os.path.realpath(resolved) != os.path.realpath(own):
        fact = f"the message scripts run {resolved} instead of this program, {own}"
        return warn(what, fact, f"export {BIN_VARIABLE}={quote_for_shell(own)}")
    return ok(what, f"{name} is {resolved}")


def assess_installed_scripts(status: ScriptsInspectionResult) -> DoctorFinding:
    """Report whether the `comm-*.sh` scripts, which agents are told to run, are installed and current."""
    what = "scripts"
    install = "sot-tui install"
    listed = f"{', '.join(status.names[:3])}{', …' if len(status.names) > 3 else ''}"
    version_note = f"VERSION says {status.version!r}" if status.version else "there is no VERSION"
    match status.state:
        case ScriptsInstallState.INSTALLED:
            return ok(what, f"all {len(SCRIPTS)} in {status.folder}, of {status.version}")
        case ScriptsInstallState.MISSING:
            fact = f"none in {status.folder}, so agents in other terminals may fail to read their messages"
            return warn(what, fact, install)
        case ScriptsInstallState.INCOMPLETE:
            return warn(what, f"missing from {status.folder}: {listed}", install)
        # Only the VERSION file differs. The scripts themselves are what this release would write.
        case ScriptsInstallState.OTHER_VERSION if not status.names:
            return ok(what, f"all {len(SCRIPTS)} in {status.folder} are up to date")
        case ScriptsInstallState.OTHER_VERSION:
            return warn(what, f"those in {status.folder} are from another release: {version_note}", install)
        case ScriptsInstallState.FOREIGN:
            fact = f"{status.folder} has another program's scripts ({listed}); {version_note}; --force replaces them"
            return warn(what, fact, f"{install} --force")
        case ScriptsInstallState.UNREAD:
            return fault(what, f"{status.folder}: {status.error}", f"ls -la {quote_for_shell(status.folder)}")


def check_crash_log(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Report when the dashboard last crashed, and where the traceback is."""
    path = crash_log.crash_log_path(os.environ)
    try:
        crashed_at = crash_log.last_crash_time(subject.home.disk, os.environ)
    except OSError:
        return []  # the check of the state root reports this
    if crashed_at is None:
        return []
    age = subject.home.clock.now() - crashed_at
    fact = f"the dashboard crashed {format_age(max(age, 0))} ago; attach {path} to a bug report"
    return [
        DoctorFinding(
            FindingLevel.WARN if age < RECENT_SECS else FindingLevel.OK,
            "crash",
            fact,
            f"tail -n 40 {quote_for_shell(path)}",
        )
    ]
