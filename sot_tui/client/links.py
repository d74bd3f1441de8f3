"""Rules for links: connections between the hub and machines that keep their own inboxes.

When the hub does not know a message's recipient, it offers the message to all linked machines in parallel (RT2-03).
Their responses are combined by taking the best one, or the earliest of equally good ones. From best to worst: success,
any refusal other than `not_here`, a timeout, an unknown recipient. A message counts as delivered (`filed`) only if a
machine confirmed it. No I/O.
"""

from collections.abc import Iterable, Sequence

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import endpoints, rpc, topology
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.client.topology import MachineTopology, NoRouteToMachine
lazy from sot_tui.base.json_values import decode_stored_or_none

FORWARD_GRACE_SECS = 1.0
"""Extra time, on top of the lock wait, allowed for a forwarded or offered message (RES-08)."""
FIRST_PAUSE_SECS = 1.0
LONGEST_PAUSE_SECS = 30.0
"""The initial and maximum backoff before reconnecting a lost link (docs/reference/socket.md)."""
STABLE_CONNECTION_SECS = 60.0
"""A connection that lasted this long resets the backoff (docs/reference/socket.md)."""
NOT_HERE = "not_here"
"""The error code from a machine that does not know a handle (docs/reference/socket.md)."""
MAX_REASON_CHARS = 300
"""The maximum number of characters of untrusted text in a link status."""
MAX_MESSAGE_CHARS = 8192
"""The maximum length of a forwarded error message. Our longest holds two paths of up to 4,096 characters."""


# Responses from linked machines


class MessageDeliveredOverLink(Record):
    """A linked machine stored the message in the recipient's inbox and flushed it to disk."""


class LinkDeliveryRefused(Record):
    """A refusal to deliver a message, either from one linked machine or combined from all of them."""

    code: str
    message: str
    """The error message for the sender."""


class LinkDeliveryTimedOut(Record):
    """A linked machine did not respond in time, so it may or may not have delivered the message."""

    host: str


def parse_link_response(payload: object) -> MessageDeliveredOverLink | LinkDeliveryRefused | None:
    """Parse a linked machine's response to a delivery request. Return None if it is neither a success nor a refusal."""
    if not isinstance(payload, dict):
        return None
    answer = rpc.DaemonResponse(payload)
    if answer.error_message:
        return LinkDeliveryRefused(answer.error_code or "file_failed", answer.error_message[:MAX_MESSAGE_CHARS])
    return MessageDeliveredOverLink() if payload.get("ok") is True else None


def combine_link_responses(
    to: str,
    answers: Iterable[MessageDeliveredOverLink | LinkDeliveryRefused | LinkDeliveryTimedOut],
    timeout: float,
    missing: Sequence[str],
) -> MessageDeliveredOverLink | LinkDeliveryRefused:
    """Combine the linked machines' responses to one message delivery into a single result (RT2-03).

    A delivery wins, then the first refusal, then a timeout. `answers` are in order of arrival. `missing` names the
    machines that should be connected to the hub but are not.
    """
    refusal: LinkDeliveryRefused | None = None
    timed_out: LinkDeliveryTimedOut | None = None
    for answer in answers:
        if isinstance(answer, MessageDeliveredOverLink):
            return answer
        if isinstance(answer, LinkDeliveryTimedOut):
            timed_out = timed_out or answer
        elif answer.code != NOT_HERE:
            refusal = refusal or answer
    if refusal is not None:
        return refusal
    if timed_out is not None:
        host = sanitize_line(timed_out.host, MAX_REASON_CHARS)
        message = f"the daemon on {host} did not answer within {timeout:g}s; @{to} may still be filed"
        return LinkDeliveryRefused("file_failed", message)
    if missing:
        return LinkDeliveryRefused(NOT_HERE, f"no linked box knows that handle: {to}; not linked: {', '.join(missing)}")
    return LinkDeliveryRefused(NOT_HERE, f"no box knows that handle: {to}")


# Which machines are linked


def find_hub_link_endpoint(hosts: MachineTopology | NoRouteToMachine | None, host: str) -> SshEndpoint | None:
    """Return the ssh endpoint that machine `host` stays connected to in order to reach the hub.

    Returns None if `host` needs no such connection. See docs/reference/socket.md.
    """
    if not isinstance(hosts, topology.MachineTopology):
        return None
    route = topology.find_route_to_hub(hosts, host, topology.default_runtime_dir())
    address = endpoints.parse_endpoint(route) if isinstance(route, str) and route else None
    return address if isinstance(address, SshEndpoint) else None


def find_unlinked_machines(
    hosts: MachineTopology | NoRouteToMachine | None, host: str, linked: Iterable[str]
) -> tuple[str, ...]:
    """Return the machines that `hosts.toml` expects to be connected to the hub `host` but that are not in `linked`.

    The result is empty unless the file names `host` as the hub. It is not enough that `host` acts as the hub because
    the messaging folder is on its disk.
    """
    if not isinstance(hosts, topology.MachineTopology) or hosts.hub != host:
        return ()
    linked_names = {name.lower() for name in linked}
    return tuple(
        name for name, machine in hosts.machines.items() if machine.frontend and name not in {host, *linked_names}
    )


def next_reconnect_delay(previous_delay: float, lasted_s: float) -> float:
    """Return the seconds to wait before reconnecting to the hub.

    `previous_delay` is 0 on the first attempt. `lasted_s` is how long the last connection was up, or 0 if it failed.
    """
    if not previous_delay or lasted_s >= STABLE_CONNECTION_SECS:
        return FIRST_PAUSE_SECS
    return min(LONGEST_PAUSE_SECS, previous_delay * 2)


class ExpectedHubLinks(Record):
    """The connections to or from the hub that a machine should have, according to `hosts.toml`."""

    hub: str = ""
    """The machine that it links to; empty for none."""
    others: tuple[str, ...] = ()
    """The machines that should link to it."""


def find_expected_hub_links(hosts: MachineTopology | NoRouteToMachine | None, host: str) -> ExpectedHubLinks | None:
    """Return the connections that `host` should have with the hub, or None if it needs none.

    They come from `hosts.toml`. If `host` is the hub itself, they are the other machines' connections to it.
    """
    address = find_hub_link_endpoint(hosts, host)
    others = find_unlinked_machines(hosts, host, ())
    if address is not None or others:
        return ExpectedHubLinks(address.target if address is not None else "", others)
    return None


# Link status


class LinkStatus(Record):
    """A daemon's report on its connection to the hub, and on the machines connected to it."""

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


def parse_link_status(payload: object) -> LinkStatus | None:
    """Parse the link status in a daemon's response. Return None if it is missing or malformed."""
    return decode_stored_or_none(LinkStatus, payload)
