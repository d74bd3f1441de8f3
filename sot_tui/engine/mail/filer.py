"""Implements `comm.file`, which appends a client's message to an inbox.

Checks follow the order in docs/reference/socket.md.

The lock record is reread for each filing, and we append only if its first line names our lock manager, which bare
`none` never does (RT1-22). Otherwise a hub refuses and explains how to recover, while a guest forwards the message to
the hub once and relays the reply (RT1-23). A message that the hub offered over the link is filed only for a handle on
this machine, and is never forwarded.

`ok` means that the line has been flushed to disk. Each blocking step runs in its own thread, so one held inbox lock
delays no other request. Messages that arrive for an inbox during a write are batched into one lock, write and flush,
and are answered afterwards (decision 0035). A message is not appended if its sender would time out before getting the
response.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.clock import stamp
from sot_tui.base.errors import Misuse
from sot_tui.comm import frames, inbox, inbox_lock, mounts, names, registry
from sot_tui.wire import client as wire, endpoints, topology
from sot_tui.wire.links import NOT_HERE, PASSED_ON_SECS
from sot_tui.wire.topology import Unlisted

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread

    Offers = Callable[["Request"], Awaitable["Filed | NotFiled"]]
    """Offers a message to every machine linked to this hub, and returns their combined result (RT2-03)."""

REPO = "daemon"
"""The project name written in messages that a daemon files (docs/reference/socket.md)."""
LATE_SECS = 2.5
"""No append starts after this delay: adding the lock wait, the sender would time out before the response."""
LATE_PASSED_ON_SECS = PASSED_ON_SECS
"""The same deadline for messages forwarded from or to another daemon, which waits this long plus the lock wait."""


class Request(NamedTuple):
    """A message to append to an inbox."""

    sender: str
    to: str
    text: str
    broadcast: bool = False
    forwarded: bool = False
    """Whether another daemon forwarded it. If so, it is not forwarded again."""
    offered: bool = False
    """Whether the hub offered it over the link. If so, it is filed only for a handle on this machine."""

    def passed_on(self) -> dict[str, object]:
        """Return the payload for forwarding this message to another daemon."""
        return {"from": self.sender, "to": self.to, "text": self.text, "broadcast": self.broadcast, "forwarded": True}


@dataclass(frozen=True, slots=True)
class Filed:
    """The message was appended to the inbox and flushed to disk."""


@dataclass(frozen=True, slots=True)
class NotFiled:
    """The message was not appended to any inbox."""

    code: str
    sentence: str


async def no_links(request: Request) -> Filed | NotFiled:
    """Refuse to offer a message to other machines. The default for a daemon without links."""
    return _not_here(request.to)


@dataclass(frozen=True, slots=True)
class _Elsewhere:
    """Routing result: the recipient is not in this comm home's registry."""

    may_offer: bool


@dataclass(frozen=True, slots=True)
class _Hub:
    """Routing result: the message must be forwarded to this comm home's hub."""

    wait_s: float


@dataclass(frozen=True, slots=True)
class _Here:
    """Routing result: this daemon appends the message itself, under the given lock manager."""

    manager: str
    wait_s: float


_Outcome = Filed | NotFiled | _Elsewhere | _Hub


class _Waiting(NamedTuple):
    """A message waiting for the next batch."""

    request: Request
    begun: float
    answer: asyncio.Future[_Outcome]


class Filer:
    """Routes messages and appends them to inboxes, batching concurrent messages to the same recipient."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        host: str,
        in_thread: InThread,
        told: Callable[[str, bool], None],
        offers: Offers = no_links,
    ) -> None:
        """`in_thread` runs each batch in its own thread. `log` takes a message and whether it is good news."""
        self._home, self._environ, self._host = home, environ, host
        self._in_thread, self._told = in_thread, told
        self.offers = offers
        self._waiting: dict[Request, list[_Waiting]] = {}
        """The queued messages for each route with a batch in progress. The key is the request without its content."""
        self._turns: set[asyncio.Task[None]] = set()

    async def file(self, request: Request) -> Filed | NotFiled:
        """Deliver a message to its recipient's inbox, directly or through another daemon."""
        if not names.is_file_safe(request.to):
            return NotFiled("bad_handle", names.not_a_handle(request.to))
        started_at = self._home.clock.monotonic()
        outcome = await self._in_turn(request, started_at)
        if isinstance(outcome, _Hub):
            outcome = await self._in_thread(partial(self._forwarded, request, started_at, outcome.wait_s))
        if isinstance(outcome, _Elsewhere):
            if not outcome.may_offer or request.forwarded:
                outcome = _not_here(request.to)
            else:
                late = self._late(LATE_PASSED_ON_SECS, started_at)
                outcome = late or await self.offers(request)
        if isinstance(outcome, NotFiled) and outcome.code == "file_failed":
            self._told(f"mail to @{request.to} was not filed: {outcome.sentence}", False)
        return outcome

    async def _in_turn(self, request: Request, started_at: float) -> _Outcome:
        """Add a message to the next batch for its route and await the result. An idle route starts immediately."""
        route = request._replace(sender="", text="", broadcast=False)
        pending = _Waiting(request, started_at, asyncio.get_running_loop().create_future())
        if route in self._waiting:
            self._waiting[route].append(pending)
        else:
            self._waiting[route] = [pending]
            task = asyncio.create_task(self._take_turns(route), name=f"sot-file-{request.to}")
            self._turns.add(task)  # a separate task, so cancelling one request does not cancel the batch
            task.add_done_callback(self._turns.discard)
        return await pending.answer

    async def _take_turns(self, route: Request) -> None:
        while waiting := self._waiting[route]:
            self._waiting[route] = []
            notes: list[str] = []
            try:
                outcomes = await self._in_thread(partial(self._filed, waiting, notes))
            except Exception as error:  # noqa: BLE001  (re-raised in each waiting request)
                for pending in waiting:
                    if not pending.answer.done():
                        pending.answer.set_exception(error)
                continue
            for note in notes:
                self._told(note, True)
            for pending, outcome in zip(waiting, outcomes, strict=True):
                if not pending.answer.done():
                    pending.answer.set_result(outcome)
        del self._waiting[route]

    # -- blocking steps, run in a thread -------------------------------------------------------------------------------

    def _filed(self, waiting: Sequence[_Waiting], notes: list[str]) -> list[_Outcome]:
        """Append a batch of messages with the same route, or return the routing result if they go elsewhere."""
        route = self._route(waiting[0].request)
        if not isinstance(route, _Here):
            return [route] * len(waiting)
        timeout_s = LATE_PASSED_ON_SECS if waiting[0].request.forwarded else LATE_SECS
        late = [self._late(timeout_s, pending.begun) for pending in waiting]
        in_time = [pending.request for pending, refused in zip(waiting, late, strict=True) if refused is None]
        outcome = self._appended(in_time, route, notes) if in_time else Filed()
        return [refused or outcome for refused in late]

    def _route(self, request: Request) -> NotFiled | _Elsewhere | _Hub | _Here:
        """Choose the route (docs/reference/socket.md, Filing)."""
        home = self._home
        unroutable = self._nowhere(request)
        if unroutable is not None:
            return unroutable
        try:
            wait_s = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT, self._environ)
        except Misuse as error:
            return _failed(error.sentence)
        own_manager = mounts.lock_identity(home)
        is_hub = topology.names_hub(self._environ, self._host, home.disk) or mounts.is_on_own_disk(home)
        try:
            record = mounts.lock_record(home)
        except OSError as error:
            return _failed(f"the inbox lock record at {home.lock_manager} could not be read: {error.strerror}")
        if record is None or record.manager != own_manager or own_manager == mounts.NO_MANAGER:
            return _failed(mounts.not_this_manager(home, record, own_manager)) if is_hub else _Hub(wait_s)
        refused = self._refused_by_registry(request.to)
        if refused == _UNLISTED:
            return _Elsewhere(may_offer=is_hub)
        return refused if isinstance(refused, NotFiled) else _Here(own_manager, wait_s)

    def _nowhere(self, request: Request) -> NotFiled | None:
        """Refuse a message if there is no comm home, or if the hub offered it for a handle on another machine."""
        with suppress(OSError):  # the next step reports the error
            if not self._home.disk.exists(self._home.path):
                return _not_here(request.to)
        refused = self._refused_by_registry(request.to, own=True) if request.offered else ""
        if refused == _UNLISTED:
            return _not_here(request.to)
        return refused if isinstance(refused, NotFiled) else None

    def _late(self, timeout_s: float, started_at: float) -> NotFiled | None:
        """Return a failure if more than `timeout_s` has passed, since the sender would miss the response."""
        if self._home.clock.monotonic() - started_at <= timeout_s:
            return None
        return _failed(f"this daemon was busy for {timeout_s:g}s — nothing was appended")

    def _refused_by_registry(self, to: str, *, own: bool = False) -> NotFiled | str:
        """Check that the recipient is registered and live. Return "" if so, else `_UNLISTED` or a failure.

        With `local_only`, a handle on another machine counts as unlisted.
        """
        entries = registry.read(self._home)
        if isinstance(entries, registry.Unread):
            if entries.missing:
                return _not_here(to)
            return _failed(f"the registry could not be read, so @{to} is unverified; nothing was filed")
        entry = entries.entry(to)
        host = entry.get("host") if entry is not None else None
        if not isinstance(host, str) or not host or (own and host.lower() != self._host.lower()):
            return _UNLISTED
        if not registry.is_live(entry, self._home.clock.now()):
            return NotFiled("no_live_session", f"no live session holds @{to}")
        return ""

    def _appended(self, requests: Sequence[Request], route: _Here, notes: list[str]) -> Filed | NotFiled:
        """Append messages to one inbox, either all of them or none."""
        home, to = self._home, requests[0].to
        now = stamp(home.clock.now())
        lines = [
            frames.frame(request.sender, "" if request.broadcast else to, REPO, request.text, now)
            for request in requests
        ]
        outcome = inbox.file_lines(home, to, b"".join(lines), route.manager, route.wait_s)
        if outcome.cut_bytes:
            path = home.inbox(to)
            notes.append(f"cut {outcome.cut_bytes} bytes of an unterminated line a dead writer left in {path}")
        return _failed(outcome.reason) if isinstance(outcome, inbox.NotFiled) else Filed()

    def _forwarded(self, request: Request, started_at: float, wait_s: float) -> Filed | NotFiled:
        """Forward a message to this comm home's hub, without retrying, and return the hub's result."""
        late = self._late(LATE_PASSED_ON_SECS, started_at)
        if late is not None:
            return late
        if request.forwarded:
            return _failed(f"a forwarded frame reached a daemon that is not its folder's hub ({self._host})")
        endpoint = endpoints.way_to_hub(self._home, self._environ, self._host)
        if isinstance(endpoint, Unlisted):
            return _failed(f"this box's hosts.toml cannot be read, so it names no hub: {endpoint.why}")
        caller = wire.Caller(self._host, f"sotd-{self._host}", "cli")
        seconds = wait_s + PASSED_ON_SECS
        answer = wire.ask(self._home.clock, endpoint, caller, "comm.file", request.passed_on(), seconds, who="the hub")
        if isinstance(answer, wire.NoAnswer):
            return _failed(answer.why)
        if answer.error:
            return NotFiled(answer.code or "file_failed", answer.error)
        if answer.payload.get("ok") is not True:
            return _failed(f"the hub answered neither ok nor a refusal: {wire.shown(answer.payload)}")
        return Filed()


_UNLISTED = "unlisted"


def _not_here(to: str) -> NotFiled:
    return NotFiled(NOT_HERE, f"no box knows that handle: {to}")


def _failed(message: str) -> NotFiled:
    return NotFiled("file_failed", message)
