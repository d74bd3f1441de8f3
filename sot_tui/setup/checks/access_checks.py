"""Checks that our folders can be used at all: after a command run with sudo, or in a read-only home.

In both cases the other checks would suggest steps that cannot work, such as `chmod` on a file of root's. Their steps
are replaced by the one that helps. `chown` is only suggested for something inside a folder of the person's own.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents.catalog import SHIPPED
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.notify import settings as notifier
from sot_tui.setup.checks.finding import Finding, Level, word
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from sot_tui.comm.home import Home

_DEPTH = 3


def corrected(findings: list[Finding], home: Home, environ: Mapping[str, str]) -> list[Finding]:
    """Return the findings, led by any problem of access."""
    others = [notifier.state_base(environ), notifier.socket_path(environ), endpoints.own_socket(home, environ)]
    others += [f"{one.folder_in(environ)}/{one.hooks_file}" for one in SHIPPED.values() if one.hooks_file]
    folders = {
        "SOT_COMM_HOME": home.path,
        "XDG_STATE_HOME": paths.state_root(environ),
        "XDG_CONFIG_HOME": paths.config_folder(environ),
    }
    taken = sorted({found for path in (*folders.values(), *others) for found in _left_by_root(path)})
    if taken:
        more = f" (and {len(taken) - 1} more)" if len(taken) > 1 else ""
        fact = f"{taken[0]}{more} belongs to root, probably after a command that was run with sudo"
        step = f"sudo chown -hR {os.geteuid()}:{os.getegid()} {' '.join(map(word, taken))}"
        return _led_by(Finding(Level.FAULT, "owner", fact, step), findings, taken)
    if stuck := {name: path for name, path in folders.items() if _is_read_only(path)}:
        fact = f"cannot write to {', '.join(stuck.values())}; choose a writable place and set it in your shell profile"
        place = f"/var/tmp/sot-{os.geteuid()}"  # noqa: S108  (mkdir fails if somebody else has made it)
        moved = " ".join(f"{name}={place}/{name.split('_')[1].lower()}" for name in stuck)
        level = Level.WARN if set(stuck) == {"XDG_CONFIG_HOME"} else Level.FAULT
        cause = Finding(level, "read-only", fact, f"mkdir -m 700 {place} && export {moved}")
        return _led_by(cause, findings, list(stuck.values()))
    return findings


def _led_by(cause: Finding, findings: list[Finding], blocked: Sequence[str]) -> list[Finding]:
    def follows(one: Finding) -> bool:
        return bool(one.step) and any(path in one.fact or word(path) in one.step for path in blocked)

    return [cause, *(one._replace(step=cause.step) if follows(one) else one for one in findings)]


def _nearest(path: str) -> str:
    """Return the path, or the closest folder above it that can be seen."""
    path = os.path.abspath(path)
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return path


def _left_by_root(path: str, depth: int = _DEPTH) -> Iterator[str]:
    """Yield what root has closed to the person at, above or below a path."""
    seen = _nearest(path)
    with suppress(OSError):
        if os.lstat(seen).st_uid == 0 and os.geteuid() and not os.access(seen, os.R_OK):
            if os.stat(os.path.dirname(seen)).st_uid == os.geteuid():
                yield seen
        elif depth and (depth == _DEPTH or not os.path.islink(path)):
            for name in os.listdir(path):
                yield from _left_by_root(f"{path}/{name}", depth - 1)


def _is_read_only(path: str) -> bool:
    """Tell whether a folder cannot be created, or is on a read-only file system."""
    seen = _nearest(path)
    try:
        on_read_only = bool(os.statvfs(seen).f_flag & os.ST_RDONLY)
    except OSError:
        return False  # the folder's own check reports this
    return on_read_only or (not os.path.lexists(path) and os.path.isdir(seen) and not os.access(seen, os.W_OK))
