"""Read-only probes shared by `info` and `doctor`: environment variables, files, free space and daemon links.

Nothing is created, locked or written. Only this machine's own daemon is contacted.
"""

from __future__ import annotations

import os
import stat

from sot_tui.base import about
from sot_tui.base.clock import seconds_said
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import names, registry
from sot_tui.comm.inbox_lock import DEFAULT_WAITS, READ_WAIT, WRITE_WAIT
from sot_tui.comm.registry_lock import Wait
from sot_tui.setup.checks.finding import Entry, Fault, Room
from sot_tui.wire import endpoints, links, topology
from sot_tui.wire.endpoints import Local

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.wire.links import Concern, LinkStanding


DAEMON_SECS = 2.0
"""Timeout for a request to the local daemon. A healthy one answers within milliseconds."""


class Links(NamedTuple):
    """The links to other machines that this one should have, and their current state."""

    concern: Concern
    standing: LinkStanding | None
    fault: str = ""
    """Why the state is unknown. If this is empty and `standing` is None, no daemon is running."""


class Variable(NamedTuple):
    """An environment variable that sets a duration in seconds."""

    name: str
    default: float
    help: str


VARIABLES = (
    Variable("COMM_LIVE_SECS", registry.LIVE_SECS, "how long a silent agent counts as online"),
    Variable("SOT_LOCK_WAIT_SECS", Wait.RULED.value, "how long a command waits for the agent list lock"),
    Variable(WRITE_WAIT, DEFAULT_WAITS[WRITE_WAIT], "how long a send waits for an inbox"),
    Variable(READ_WAIT, DEFAULT_WAITS[READ_WAIT], "how long a poll waits for an inbox"),
)


def fault_of(variable: Variable) -> str:
    """Return the error message if the variable's value is not a valid duration, else ""."""
    try:
        seconds_said(os.environ, variable.name, variable.default)
    except SotError as error:
        return error.sentence
    return ""


def release() -> str:
    return about.RELEASE


def host_of(home: Home) -> tuple[str, str]:
    """Return this machine's host name and an error message; one of the two is empty."""
    try:
        return names.declared_host(os.environ, home.procs), ""
    except SotError as error:
        return "", error.sentence


def silence_of(home: Home, host: str, endpoint: str) -> str:
    """Ping the local daemon. Return why it did not answer, or "" if it did or none is listening."""
    if not isinstance(endpoints.parsed(endpoint), Local):
        return ""
    from sot_tui.wire import client as wire  # noqa: PLC0415  (only needed if a daemon is listening)

    answer = wire.ask(home.clock, endpoint, wire.caller(os.environ, host, "", home.path), "ping", {}, DAEMON_SECS)
    return answer.why if isinstance(answer, wire.NoAnswer) else ""


def links_of(home: Home, host: str) -> Links | None:
    """Ask the local daemon for the state of its links. Return None if the topology gives this machine none."""
    concern = links.concern(topology.read(os.environ, home.disk), host)
    if concern is None:
        return None
    endpoint = endpoints.of_this_box(home, os.environ).endpoint
    if not endpoint:
        return Links(concern, None)
    if not isinstance(endpoints.parsed(endpoint), Local):
        return Links(concern, None, f"{endpoint} is used instead of this machine's daemon")
    from sot_tui.wire import client as wire  # noqa: PLC0415  (most machines have no links)

    caller = wire.caller(os.environ, host, "", home.path)
    answer = wire.ask(home.clock, endpoint, caller, "version.query", {}, DAEMON_SECS)
    if isinstance(answer, wire.NoAnswer):
        return Links(concern, None, answer.why)
    link_state = links.standing_in(answer.payload.get("links"))
    error = answer.error or ("" if link_state is not None else f"the daemon at {endpoint} does not report its links")
    return Links(concern, None if error else link_state, error)


def entry_at(home: Home, path: str) -> Entry:
    """Stat a path, following symlinks. Errors are reported in the result, not raised."""
    try:
        stats = home.disk.target_stat(path)
    except FileNotFoundError:
        return Entry(dangling=_dangling(home, path))
    except (OSError, ValueError) as error:
        return Entry(fault=getattr(error, "strerror", "") or str(error))
    return Entry(mode=stats.st_mode, owner=stats.st_uid)


def _dangling(home: Home, path: str) -> str:
    """Return the broken symlink at or above a missing path, or "" if there is none."""
    while path:
        try:
            is_link = stat.S_ISLNK(home.disk.stat(path).st_mode)
        except FileNotFoundError:
            path = os.path.dirname(path)
        except OSError:
            return ""
        else:
            return path if is_link and not home.disk.exists(path) else ""
    return ""


def room_at(home: Home, path: str) -> Room | Fault:
    """Return the free space on a path's file system, or the error from reading it."""
    try:
        stats = home.disk.space(path)
    except OSError as error:
        return Fault(error.strerror or str(error), error.errno or 0)
    return Room(stats.f_bavail * stats.f_frsize, stats.f_favail if stats.f_files else None)
