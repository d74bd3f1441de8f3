"""Rules for links, which connect the hub to machines that have their own comm folders.

When a recipient is not in its registry, the hub offers the message to all linked machines in parallel (RT2-03). Their
answers rank as follows, earliest first within a rank: success, any refusal but `not_here`, a timeout, and last an
unknown handle. A message counts as `filed` only if a machine confirmed it. This module does no I/O.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible
from sot_tui.wire import client as wire, endpoints, topology
from sot_tui.wire.endpoints import Remote

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from typing import Any

    from sot_tui.wire.topology import Topology, Unlisted

PASSED_ON_SECS = 1.0
"""Extra time, on top of the lock wait, allowed for a forwarded or offered message (RES-08)."""
FIRST_PAUSE_SECS, LONGEST_PAUSE_SECS = 1.0, 30.0
"""The initial and maximum backoff before reconnecting a lost link (docs/reference/socket.md)."""
LASTED_SECS = 60.0
"""A connection that lasted this long resets the backoff (docs/reference/socket.md)."""
NOT_HERE = "not_here"
"""The error code from a machine that does not know a handle (docs/reference/socket.md)."""
WHY_LIMIT = 300
"""The maximum number of characters of untrusted text in a link status."""
WORDS_LIMIT = 8192
"""The maximum length of a forwarded error message. Our longest holds two paths of up to 4,096 characters."""


# Responses from linked machines


class Ok(NamedTuple):
    """A linked machine filed the message and flushed it to disk."""


class Refusal(NamedTuple):
    """A linked machine, or all of them, did not file the message."""

    code: str
    sentence: str
    """That machine's error message."""


class Silent(NamedTuple):
    """A linked machine did not respond in time, so it may or may not have filed the message."""

    host: str


def read(payload: object) -> Ok | Refusal | None:
    """Parse a machine's response to an offered message. Return None if it is neither a success nor a refusal."""
    if not isinstance(payload, dict):
        return None
    answer = wire.Answer(payload)
    if answer.error:
        return Refusal(answer.code or "file_failed", answer.error[:WORDS_LIMIT])
    return Ok() if payload.get("ok") is True else None


def combined(to: str, answers: Iterable[Ok | Refusal | Silent], timeout: float, missing: Sequence[str]) -> Ok | Refusal:
    """Combine the responses of all linked machines into one result, ranked as in RT2-03.

    `answers` are in order of arrival. `missing` names the machines that should be linked but are not.
    """
    refusal: Refusal | None = None
    timed_out: Silent | None = None
    for answer in answers:
        if isinstance(answer, Ok):
            return answer
        if isinstance(answer, Silent):
            timed_out = timed_out or answer
        elif answer.code != NOT_HERE:
            refusal = refusal or answer
    if refusal is not None:
        return refusal
    if timed_out is not None:
        host = visible(timed_out.host, WHY_LIMIT)
        message = f"the daemon on {host} did not answer within {timeout:g}s; @{to} may still be filed"
        return Refusal("file_failed", message)
    if missing:
        return Refusal(NOT_HERE, f"no linked box knows that handle: {to}; not linked: {', '.join(missing)}")
    return Refusal(NOT_HERE, f"no box knows that handle: {to}")


# Which machines are linked


def to_hub(hosts: Topology | Unlisted | None, host: str) -> Remote | None:
    """Return the ssh endpoint of the link from `host` to its hub, or None if it needs no link.

    See docs/reference/socket.md.
    """
    if not isinstance(hosts, topology.Topology):
        return None
    route = topology.way_to_hub(hosts, host, topology.runtime_base())
    address = endpoints.parsed(route) if isinstance(route, str) and route else None
    return address if isinstance(address, Remote) else None


def not_linked(hosts: Topology | Unlisted | None, host: str, linked: Iterable[str]) -> tuple[str, ...]:
    """Return the machines that should be linked to `host` but are not.

    Only the hub named in the topology expects links. A daemon that acts as a hub just because its comm folder is local
    expects none.
    """
    if not isinstance(hosts, topology.Topology) or hosts.hub != host:
        return ()
    linked_names = {name.lower() for name in linked}
    return tuple(
        name for name, machine in hosts.boxes.items() if machine.frontend and name not in {host, *linked_names}
    )


def next_pause(previous_delay: float, lasted_s: float) -> float:
    """Return the backoff in seconds before reconnecting a link.

    `previous_delay` is 0 on the first attempt. `lasted_s` is how long the last connection was up, or 0 if it failed.
    """
    if not previous_delay or lasted_s >= LASTED_SECS:
        return FIRST_PAUSE_SECS
    return min(LONGEST_PAUSE_SECS, previous_delay * 2)


class Concern(NamedTuple):
    """The links that a machine should have, according to the topology."""

    hub: str = ""
    """The machine that it links to; empty for none."""
    others: tuple[str, ...] = ()
    """The machines that should link to it."""


def concern(hosts: Topology | Unlisted | None, host: str) -> Concern | None:
    """Return the links that `host` should have, or None if it needs none."""
    address = to_hub(hosts, host)
    others = not_linked(hosts, host, ())
    return Concern(address.target if address is not None else "", others) if address is not None or others else None


# Link status


class LinkStanding(NamedTuple):
    """A daemon's report on its own link to the hub and on other machines' links to it."""

    hub: str = ""
    """The machine that it links to; empty for none."""
    up: bool = False
    """Whether the link to the hub is connected."""
    since_s: int = 0
    """How long the link has been up or down."""
    why: str = ""
    """Why the link is down. Untrusted text, sanitised and truncated."""
    next_try_s: int = 0
    """Seconds until the next attempt; 0 while connecting or connected."""
    linked: tuple[str, ...] = ()
    """The machines linked to this daemon. Untrusted text, sanitised and truncated."""
    missing: tuple[str, ...] = ()
    """The machines that should be linked but are not."""


def standing_in(payload: object) -> LinkStanding | None:
    """Parse the link status in a daemon's response. Return None if it is missing or malformed."""
    if not isinstance(payload, dict):
        return None
    fields: Mapping[str, Any] = {key: payload.get(key, default) for key, default in LinkStanding()._asdict().items()}
    texts, numbers = (fields["hub"], fields["why"]), (fields["since_s"], fields["next_try_s"])
    if not all(isinstance(item, str) for item in texts) or not isinstance(fields["up"], bool):
        return None
    if not all(isinstance(item, int) and not isinstance(item, bool) for item in numbers):
        return None
    lists = {}
    for key in ("linked", "missing"):
        value = fields[key]
        if not isinstance(value, list | tuple) or not all(isinstance(item, str) for item in value):
            return None
        lists[key] = tuple(value)
    return LinkStanding(**{**fields, **lists})
