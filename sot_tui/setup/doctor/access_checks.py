"""Detects unusable folders: those that root owns after a sudo command, and read-only ones.

In both cases the other checks would suggest fixes that cannot work, such as `chmod` on a file that root owns. This
module replaces those suggestions with one that works. `chown` is only suggested for paths inside a folder that the user
owns.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from sot_tui.agents.catalog import BUILT_IN
from sot_tui.base import paths
from sot_tui.client import endpoints
from sot_tui.notify import settings as notifier
from sot_tui.setup.doctor.finding import DoctorFinding, FindingLevel, fault, quote_for_shell
lazy from sot_tui.comm.home import CommHome

_DEPTH = 3


def prepend_permission_findings(
    findings: list[DoctorFinding], home: CommHome, environ: Mapping[str, str]
) -> list[DoctorFinding]:
    """Return `findings`, preceded by a finding for any folder that root owns or that is read-only.

    Other findings caused by such a folder are changed to suggest the same fix.
    """
    others = [
        notifier.notify_state_dir(environ),
        notifier.get_notify_socket_path(environ),
        endpoints.local_socket_path(home, environ),
    ]
    others += [
        f"{definition.config_folder(environ)}/{definition.hooks_file}"
        for definition in BUILT_IN.values()
        if definition.hooks_file
    ]
    folders = {
        "SOT_COMM_HOME": home.path,
        "XDG_STATE_HOME": paths.daemon_state_folder(environ),
        "XDG_CONFIG_HOME": paths.config_folder(environ),
    }
    owned_by_root = sorted(
        {root_owned for path in (*folders.values(), *others) for root_owned in _find_root_owned_paths(path)}
    )
    if owned_by_root:
        more = f" (and {len(owned_by_root) - 1} more)" if len(owned_by_root) > 1 else ""
        fact = f"{owned_by_root[0]}{more} belongs to root, probably after a command that was run with sudo"
        step = f"sudo chown -hR {os.geteuid()}:{os.getegid()} {' '.join(map(quote_for_shell, owned_by_root))}"
        return _prepend_root_cause_finding(fault("owner", fact, step), findings, owned_by_root)
    read_only = {name: path for name, path in folders.items() if _is_read_only(path)}
    if read_only:
        fact = (
            f"cannot write to {', '.join(read_only.values())}; choose a writable place and set it in your shell profile"
        )
        fallback = f"/var/tmp/sot-{os.geteuid()}"  # noqa: S108  (mkdir fails if somebody else has made it)
        assignments = " ".join(f"{name}={fallback}/{name.split('_')[1].lower()}" for name in read_only)
        level = FindingLevel.WARN if set(read_only) == {"XDG_CONFIG_HOME"} else FindingLevel.FAULT
        cause = DoctorFinding(level, "read-only", fact, f"mkdir -m 700 {fallback} && export {assignments}")
        return _prepend_root_cause_finding(cause, findings, list(read_only.values()))
    return findings


def _prepend_root_cause_finding(
    cause: DoctorFinding, findings: list[DoctorFinding], blocked: Sequence[str]
) -> list[DoctorFinding]:
    def is_caused_by_blocked_path(finding: DoctorFinding) -> bool:
        return bool(finding.step) and any(
            path in finding.fact or quote_for_shell(path) in finding.step for path in blocked
        )

    return [
        cause,
        *(finding.replace(step=cause.step) if is_caused_by_blocked_path(finding) else finding for finding in findings),
    ]


def _nearest_existing_path(path: str) -> str:
    """Return the path if it exists, else its nearest existing ancestor."""
    path = os.path.abspath(path)
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return path


def _find_root_owned_paths(path: str, depth: int = _DEPTH) -> Iterator[str]:
    """Yield the paths at, above or below `path` that root owns and the user cannot read."""
    existing = _nearest_existing_path(path)
    with suppress(OSError):
        if os.lstat(existing).st_uid == 0 and os.geteuid() != 0 and not os.access(existing, os.R_OK):
            if os.stat(os.path.dirname(existing)).st_uid == os.geteuid():
                yield existing
        # Only the starting path may be a symlink. One further down could lead anywhere.
        elif depth and (depth == _DEPTH or not os.path.islink(path)):
            for name in os.listdir(path):
                yield from _find_root_owned_paths(f"{path}/{name}", depth - 1)


def _is_read_only(path: str) -> bool:
    """Return whether a folder is on a read-only file system, or is missing and its parent is not writable."""
    existing = _nearest_existing_path(path)
    try:
        on_read_only = bool(os.statvfs(existing).f_flag & os.ST_RDONLY)
    except OSError:
        return False  # the folder's own check reports this
    if on_read_only:
        return True
    return not os.path.lexists(path) and os.path.isdir(existing) and not os.access(existing, os.W_OK)
