"""What `info` prints and `doctor` judges: variables of the environment, files and folders at their paths, and links.

Both only look: nothing is made, locked, stamped or written. This box's own daemon is asked how its links stand, once,
where the list of boxes says that there have to be any; nobody else is asked anything.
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
"""Seconds in which this box's own daemon says how its links stand; one that is alive takes milliseconds."""


class Links(NamedTuple):
    """The links of this box: what it has to do with any, and how they stand."""

    concern: Concern
    standing: LinkStanding | None
    fault: str = ""
    """Why it is not known how they stand; empty, without a standing, where no daemon runs."""


class Variable(NamedTuple):
    """A variable of the environment that sets a time."""

    name: str
    default: float
    """Seconds."""
    help: str


VARIABLES = (
    Variable("COMM_LIVE_SECS", registry.LIVE_SECS, "how long a silent agent counts as online"),
    Variable("SOT_LOCK_WAIT_SECS", Wait.RULED.value, "how long a command waits for the agent list lock"),
    Variable(WRITE_WAIT, DEFAULT_WAITS[WRITE_WAIT], "how long a send waits for an inbox"),
    Variable(READ_WAIT, DEFAULT_WAITS[READ_WAIT], "how long a poll waits for an inbox"),
)
"""Every one there is."""


def fault_of(variable: Variable) -> str:
    """Return what is wrong with a variable as it is set, or nothing."""
    try:
        seconds_said(os.environ, variable.name, variable.default)
    except SotError as fault:
        return fault.sentence
    return ""


def release() -> str:
    """Return the release of this program, as an install stamps it."""
    return about.RELEASE


def host_of(home: Home) -> tuple[str, str]:
    """Return this box's declared host, or why it has none."""
    try:
        return names.declared_host(os.environ, home.procs), ""
    except SotError as fault:
        return "", fault.sentence


def silence_of(home: Home, host: str, endpoint: str) -> str:
    """Return why this box's own daemon does not answer; empty when it does, or when none is there."""
    if not isinstance(endpoints.parsed(endpoint), Local):
        return ""
    from sot_tui.wire import client as wire  # noqa: PLC0415  (as below)

    answer = wire.ask(home.clock, endpoint, wire.caller(os.environ, host, "", home.path), "ping", {}, DAEMON_SECS)
    return answer.why if isinstance(answer, wire.NoAnswer) else ""


def links_of(home: Home, host: str) -> Links | None:
    """Return how the links of this box stand, as its own daemon says it; None where it has to do with none."""
    concern = links.concern(topology.read(os.environ, home.disk), host)
    if concern is None:
        return None
    endpoint = endpoints.of_this_box(home, os.environ).endpoint
    if not endpoint:
        return Links(concern, None)
    if not isinstance(endpoints.parsed(endpoint), Local):
        return Links(concern, None, f"{endpoint} is used instead of this machine's daemon")
    from sot_tui.wire import client as wire  # noqa: PLC0415  (most boxes have no links)

    asker = wire.caller(os.environ, host, "", home.path)
    answer = wire.ask(home.clock, endpoint, asker, "version.query", {}, DAEMON_SECS)
    if isinstance(answer, wire.NoAnswer):
        return Links(concern, None, answer.why)
    standing = links.standing_in(answer.payload.get("links"))
    fault = answer.error or ("" if standing is not None else f"the daemon at {endpoint} does not report its links")
    return Links(concern, None if fault else standing, fault)


def entry_at(home: Home, path: str) -> Entry:
    """Return what stands at a path, links followed."""
    try:
        found = home.disk.target_stat(path)
    except FileNotFoundError:
        return Entry(dangling=_dangling(home, path))
    except (OSError, ValueError) as error:
        return Entry(fault=getattr(error, "strerror", "") or str(error))
    return Entry(mode=found.st_mode, owner=found.st_uid)


def _dangling(home: Home, path: str) -> str:
    """Return the link that leads nowhere, at a path where nothing is found or above it; "" for none."""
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
    """Return the space that is left on the file system of a path."""
    try:
        found = home.disk.space(path)
    except OSError as error:
        return Fault(error.strerror or str(error), error.errno or 0)
    return Room(found.f_bavail * found.f_frsize, found.f_favail if found.f_files else None)
