"""The hub's side of the links from other machines: offers them messages for unknown handles (RT2-03).

A message for a handle that is not in the hub's registry is sent to all links at once, marked as forwarded, and their
responses are combined into one result. A response counts only once, from the link that was asked, and before the
timeout. The hub stops waiting for a link that disconnects. Messages are never stored or offered twice.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from itertools import count
from typing import TYPE_CHECKING

from sot_tui.base.text import visible
from sot_tui.comm import inbox_lock
from sot_tui.engine.mail.filer import Filed, NotFiled
from sot_tui.wire import client as wire, links, topology
from sot_tui.wire.links import Ok, Refusal, Silent

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.control.connection import PeerConnection
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.mail.filer import Request
    from sot_tui.wire.client import Frame

OFFERS_LIMIT = 64
"""Maximum concurrent offers per link. Further offers wait for a slot until their own timeout."""
OP = "comm.file"
_ANY_NUMBER = (1 << 53) - 1
"""The longest possible request id, used to compute a frame's maximum size."""


@dataclass(eq=False, slots=True)
class _Link:
    """A machine that is linked to this hub."""

    connection: PeerConnection
    turns: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(OFFERS_LIMIT))

    @property
    def host(self) -> str:
        return self.connection.hello.host


@dataclass(eq=False, slots=True)
class _Waited:
    """A message offered to one linked machine that has not responded yet."""

    link: _Link
    answer: asyncio.Future[Ok | Refusal | None]
    """Resolves to None if the link disconnects."""


class Hub:
    """Tracks the machines linked to this daemon. Call it to offer a message to all of them."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        host: str,
        in_thread: InThread,
        told: Callable[[str, bool], None],
    ) -> None:
        """`host` is the declared host name. `log` takes a message and whether it is good news."""
        self._home, self._environ, self._host = home, environ, host
        self._in_thread, self._told = in_thread, told
        self._links: dict[str, _Link] = {}
        self._waited: dict[int, _Waited] = {}
        self._numbers = count(1)

    # -- links ---------------------------------------------------------------------------------------------------------

    def joined(self, connection: PeerConnection) -> None:
        """Register a machine's link. An older link from the same machine is closed."""
        link = _Link(connection)
        older, self._links[link.host.lower()] = self._links.get(link.host.lower()), link
        if older is not None:
            self._give_up(older)
            older.connection.drop("a newer link of its box took its place")
        self._told(f"{_shown(link)} is linked", True)

    def left(self, connection: PeerConnection) -> None:
        """Unregister a link and stop waiting for its responses."""
        host = connection.hello.host.lower()
        link = self._links.get(host)
        if link is None or link.connection is not connection:
            return
        del self._links[host]
        self._give_up(link)
        self._told(f"{_shown(link)} is not linked any more", False)

    def _give_up(self, link: _Link) -> None:
        for offer in self._waited.values():
            if offer.link is link and not offer.answer.done():
                offer.answer.set_result(None)

    def linked(self) -> tuple[str, ...]:
        """Return the host names of the linked machines, oldest link first."""
        return tuple(link.host for link in self._links.values())

    async def missing(self, linked: Sequence[str]) -> tuple[str, ...]:
        """Return the machines that are configured to link to this hub but are not in `linked`."""
        hosts_config = await self._in_thread(lambda: topology.read(self._environ, self._home.disk))
        return links.not_linked(hosts_config, self._host, linked)

    # -- offers ------------------------------------------------------------------------------------------------------

    async def __call__(self, request: Request) -> Filed | NotFiled:
        """Offer a message to all links at once. Return at the first success, or else with the combined failure."""
        seconds = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT, self._environ) + links.PASSED_ON_SECS
        payload = request.passed_on()
        size = len(wire.encode(_ANY_NUMBER, "req", OP, payload)) - 1 if self._links else 0
        if size > wire.FRAME_LIMIT:
            return NotFiled("file_failed", f"frame envelope is {size} bytes; cap is {wire.FRAME_LIMIT}")
        tasks = [
            asyncio.create_task(self._asked(link, payload, seconds), name="sot-offer") for link in self._links.values()
        ]
        answers: list[Ok | Refusal | Silent] = []
        responded: list[str] = []
        try:
            for completed in asyncio.as_completed(tasks):
                host, answer = await completed
                if answer is None:
                    continue
                if isinstance(answer, Ok):
                    return Filed()
                answers.append(answer)
                responded.append(host)
        finally:
            for task in tasks:
                task.cancel()
        result = links.combined(request.to, answers, seconds, await self.missing(responded))
        return Filed() if isinstance(result, Ok) else NotFiled(result.code, result.sentence)

    async def _asked(
        self, link: _Link, payload: Mapping[str, object], seconds: float
    ) -> tuple[str, Ok | Refusal | Silent | None]:
        """Offer a message to one link. Return its host and response, or None if it closed before anything was sent.

        A link that closes after receiving the offer may have filed it, so that counts as a timeout.
        """
        number = next(self._numbers)
        loop = asyncio.get_running_loop()
        offer = self._waited[number] = _Waited(link, loop.create_future())
        sent: asyncio.Future[bool] | None = None
        unsent = True
        try:
            async with asyncio.timeout(seconds), link.turns:
                if not offer.answer.done():
                    sent = link.connection.send(wire.encode(number, "req", OP, payload))
                answer: Ok | Refusal | Silent | None = await offer.answer
        except TimeoutError:
            return link.host, Silent(link.host)
        finally:
            del self._waited[number]
            if sent is not None:
                unsent = not sent.result() if sent.done() else link.connection.withdraw(sent)
        if answer is None and not unsent:
            answer = Silent(link.host)
        return link.host, answer

    def heard(self, connection: PeerConnection, frame: Frame) -> None:
        """Resolve a pending offer with a link's response. Late, mismatched and malformed responses are ignored."""
        offer = self._waited.get(frame.number)
        if offer is None or offer.link.connection is not connection or frame.op != OP or offer.answer.done():
            return
        answer = links.read(frame.payload)
        if answer is not None:
            offer.answer.set_result(answer)


def _shown(link: _Link) -> str:
    return f"the box {visible(link.host, links.WHY_LIMIT)}"
