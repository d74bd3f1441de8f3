"""Relays mail between machines. It runs on the hub, the machine to which the others keep a connection (link).

A message for an address that is not in the hub's registry is sent to all linked machines at once, marked as forwarded,
and their responses are combined into one result (RT2-03). A response counts only once, from the machine that was asked,
and before the timeout. The hub stops waiting for a machine that disconnects. Messages are never stored or sent twice.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count

from sot_tui.base.text import sanitize_line
from sot_tui.client import links, rpc, topology
from sot_tui.client.links import LinkDeliveryRefused, LinkDeliveryTimedOut, MessageDeliveredOverLink
from sot_tui.comm import inbox_lock
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliveryFailure, InboxDeliverySuccess
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.control_socket.ops.connection import PeerConnection
lazy from sot_tui.engine.executors import ThreadRunner

OFFERS_LIMIT = 64
"""Maximum concurrent offers per link. Further offers wait for a slot until their own timeout."""
OP = "comm.file"
_MAX_REQUEST_ID = (1 << 53) - 1
"""The longest possible request id, used to compute a frame's maximum size."""


@dataclass(eq=False, slots=True)
class _ConnectedMachine:
    """Another machine that is connected to this one in order to receive relayed mail."""

    connection: PeerConnection
    offer_slots: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(OFFERS_LIMIT))

    @property
    def host(self) -> str:
        return self.connection.hello.host


@dataclass(eq=False, slots=True)
class _PendingRemoteDelivery:
    """A message that one connected machine was asked to deliver, while its response is still awaited."""

    link: _ConnectedMachine
    answer: asyncio.Future[MessageDeliveredOverLink | LinkDeliveryRefused | None]
    """Resolves to None if the link disconnects."""


class MailHub:
    """Relays mail to the other machines that are connected to this daemon.

    Calling an instance with a message asks all of those machines to deliver it.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        host: str,
        in_thread: ThreadRunner,
        log: Callable[[str, bool], None],
    ) -> None:
        """`host` is this machine's configured name. `log` takes a log line and whether it reports a success."""
        self._home = home
        self._environ = environ
        self._host = host
        self._in_thread = in_thread
        self._log = log
        self._links: dict[str, _ConnectedMachine] = {}
        self._pending_offers: dict[int, _PendingRemoteDelivery] = {}
        self._numbers = count(1)

    # -- links ---------------------------------------------------------------------------------------------------------

    def add_link(self, connection: PeerConnection) -> None:
        """Register a machine's connection. An older connection from the same machine is closed."""
        link = _ConnectedMachine(connection)
        older = self._links.get(link.host.lower())
        self._links[link.host.lower()] = link
        if older is not None:
            self._cancel_pending_deliveries(older)
            older.connection.abort_connection("a newer link of its box took its place")
        self._log(f"{_format_machine_name_for_error(link)} is linked", True)

    def remove_link(self, connection: PeerConnection) -> None:
        """Unregister a machine's connection and stop waiting for its responses."""
        host = connection.hello.host.lower()
        link = self._links.get(host)
        if link is None or link.connection is not connection:
            return
        del self._links[host]
        self._cancel_pending_deliveries(link)
        self._log(f"{_format_machine_name_for_error(link)} is not linked any more", False)

    def _cancel_pending_deliveries(self, link: _ConnectedMachine) -> None:
        for offer in self._pending_offers.values():
            if offer.link is link and not offer.answer.done():
                offer.answer.set_result(None)

    def list_connected_host_names(self) -> tuple[str, ...]:
        """Return the host names of the linked machines, oldest link first."""
        return tuple(link.host for link in self._links.values())

    async def list_disconnected_machines(self, linked: Sequence[str]) -> tuple[str, ...]:
        """Return the machines that are configured to connect to this hub but are missing from `linked`."""
        hosts_config = await self._in_thread(lambda: topology.read_topology(self._environ, self._home.disk))
        return links.find_unlinked_machines(hosts_config, self._host, linked)

    # -- offers ------------------------------------------------------------------------------------------------------

    async def __call__(self, request: DeliveryRequest) -> InboxDeliverySuccess | InboxDeliveryFailure:
        """Ask all connected machines at once to deliver a message.

        Return as soon as one succeeds. If none does, return one failure that sums up their answers.
        """
        seconds = (
            inbox_lock.read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE, self._environ)
            + links.FORWARD_GRACE_SECS
        )
        payload = request.to_forwarding_payload()
        size = len(rpc.encode_frame(_MAX_REQUEST_ID, "req", OP, payload)) - 1 if self._links else 0
        if size > rpc.FRAME_LIMIT:
            return InboxDeliveryFailure("file_failed", f"frame envelope is {size} bytes; cap is {rpc.FRAME_LIMIT}")
        tasks = [
            asyncio.create_task(self._offer_message_to_machine(link, payload, seconds), name="sot-offer")
            for link in self._links.values()
        ]
        answers: list[MessageDeliveredOverLink | LinkDeliveryRefused | LinkDeliveryTimedOut] = []
        responded: list[str] = []
        try:
            for completed in asyncio.as_completed(tasks):
                host, answer = await completed
                if answer is None:
                    continue
                if isinstance(answer, MessageDeliveredOverLink):
                    return InboxDeliverySuccess()
                answers.append(answer)
                responded.append(host)
        finally:
            for task in tasks:
                task.cancel()
        result = links.combine_link_responses(
            request.to, answers, seconds, await self.list_disconnected_machines(responded)
        )
        if isinstance(result, MessageDeliveredOverLink):
            return InboxDeliverySuccess()
        return InboxDeliveryFailure(result.code, result.message)

    async def _offer_message_to_machine(
        self, link: _ConnectedMachine, payload: Mapping[str, object], seconds: float
    ) -> tuple[str, MessageDeliveredOverLink | LinkDeliveryRefused | LinkDeliveryTimedOut | None]:
        """Ask one machine to deliver a message.

        Return its host and response, or None if it disconnected before the send.

        A machine that disconnects after receiving the message may have delivered it, so that counts as a timeout.
        """
        number = next(self._numbers)
        loop = asyncio.get_running_loop()
        offer = _PendingRemoteDelivery(link, loop.create_future())
        self._pending_offers[number] = offer
        sent: asyncio.Future[bool] | None = None
        unsent = True
        try:
            async with asyncio.timeout(seconds), link.offer_slots:
                # The link may have ended while this offer waited for a slot.
                if not offer.answer.done():
                    sent = link.connection.send(rpc.encode_frame(number, "req", OP, payload))
                answer: (
                    MessageDeliveredOverLink | LinkDeliveryRefused | LinkDeliveryTimedOut | None
                ) = await offer.answer
        except TimeoutError:
            return link.host, LinkDeliveryTimedOut(link.host)
        finally:
            del self._pending_offers[number]
            if sent is not None and sent.done():
                unsent = not sent.result()
            elif sent is not None:
                unsent = link.connection.cancel_queued_frame(sent)
        if answer is None and not unsent:
            answer = LinkDeliveryTimedOut(link.host)
        return link.host, answer

    def handle_response(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> None:
        """Pass a machine's response to the delivery that awaits it.

        Late, mismatched and malformed responses are ignored.
        """
        offer = self._pending_offers.get(frame.number)
        if offer is None or offer.link.connection is not connection or frame.op != OP or offer.answer.done():
            return
        answer = links.parse_link_response(frame.payload)
        if answer is not None:
            offer.answer.set_result(answer)


def _format_machine_name_for_error(link: _ConnectedMachine) -> str:
    return f"the box {sanitize_line(link.host, links.MAX_REASON_CHARS)}"
