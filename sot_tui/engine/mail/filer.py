"""Filing a message that a client hands over: `comm.file`, with the checks in the order of docs/wire.md.

The lock record is reread for each filing, and we append only if its first line names our lock manager, which bare
`none` never does (RT1-22). Otherwise a hub refuses and says how to recover, while a guest asks the hub once and relays
the reply (RT1-23). What the hub offered over the link is filed only for a handle of this very box, and goes no further.
`ok` means that the line is flushed. Every step that can block runs in a thread of its own, so one held inbox lock
delays no other answer. What comes for an inbox while lines are being filed there waits, and then goes in together: one
lock, one write, one flush, and each is answered after it (decision 0035). A filing that comes to its turn too
late for its sender to hear of it appends nothing.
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
    """Asks every box that holds a link to this hub whether it files a message, for their one answer (RT2-03)."""

REPO = "daemon"
"""What stands as the project of a line that a daemon filed (docs/wire.md)."""
LATE_SECS = 2.5
"""Seconds after which no append begins: with the lock wait, its sender would not hear of it."""
LATE_PASSED_ON_SECS = PASSED_ON_SECS
"""The same for what came from another daemon, or is to go to one: that wait is the lock wait and no more than this."""


class Request(NamedTuple):
    """One message to be filed."""

    sender: str
    to: str
    text: str
    broadcast: bool = False
    forwarded: bool = False
    """Another daemon handed it on: it goes no further."""
    offered: bool = False
    """The hub offered it over the link: it is only for a handle of this very box."""

    def passed_on(self) -> dict[str, object]:
        """Return the payload with which it is handed to another daemon."""
        return {"from": self.sender, "to": self.to, "text": self.text, "broadcast": self.broadcast, "forwarded": True}


@dataclass(frozen=True, slots=True)
class Filed:
    """The line is in the inbox, flushed."""


@dataclass(frozen=True, slots=True)
class NotFiled:
    """Nothing was added."""

    code: str
    sentence: str


async def no_links(request: Request) -> Filed | NotFiled:
    """Answer for a daemon that no box is linked to."""
    return _not_here(request.to)


@dataclass(frozen=True, slots=True)
class _Elsewhere:
    """This folder does not list the handle."""

    may_offer: bool


@dataclass(frozen=True, slots=True)
class _Hub:
    """The hub of this folder has to be asked."""

    wait_s: float


@dataclass(frozen=True, slots=True)
class _Here:
    """This daemon appends itself, under this lock manager."""

    manager: str
    wait_s: float


_Outcome = Filed | NotFiled | _Elsewhere | _Hub


class _Waiting(NamedTuple):
    """A message that waits for its turn."""

    request: Request
    begun: float
    answer: asyncio.Future[_Outcome]


class Filer:
    """The filing of one daemon."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        host: str,
        in_thread: InThread,
        told: Callable[[str, bool], None],
        offers: Offers = no_links,
    ) -> None:
        """`in_thread` runs each filing in a thread of its own; `told` logs a line, and whether all is well."""
        self._home, self._environ, self._host = home, environ, host
        self._in_thread, self._told = in_thread, told
        self.offers = offers
        self._waiting: dict[Request, list[_Waiting]] = {}
        """What waits for each route that a thread is busy with; the key is a request without its words."""
        self._turns: set[asyncio.Task[None]] = set()

    async def file(self, request: Request) -> Filed | NotFiled:
        """File a message, or say why nothing was added."""
        if not names.is_file_safe(request.to):
            return NotFiled("bad_handle", names.not_a_handle(request.to))
        begun = self._home.clock.monotonic()
        outcome = await self._in_turn(request, begun)
        if isinstance(outcome, _Hub):
            outcome = await self._in_thread(partial(self._forwarded, request, begun, outcome.wait_s))
        if isinstance(outcome, _Elsewhere):
            if not outcome.may_offer or request.forwarded:
                outcome = _not_here(request.to)
            else:
                late = self._late(LATE_PASSED_ON_SECS, begun)
                outcome = late or await self.offers(request)
        if isinstance(outcome, NotFiled) and outcome.code == "file_failed":
            self._told(f"mail to @{request.to} was not filed: {outcome.sentence}", False)
        return outcome

    async def _in_turn(self, request: Request, begun: float) -> _Outcome:
        """Let a message go with all that wait for the same route; begin at once when none is under way there."""
        route = request._replace(sender="", text="", broadcast=False)
        one = _Waiting(request, begun, asyncio.get_running_loop().create_future())
        if route in self._waiting:
            self._waiting[route].append(one)
        else:
            self._waiting[route] = [one]
            turn = asyncio.create_task(self._take_turns(route), name=f"sot-file-{request.to}")
            self._turns.add(turn)  # not the task of any request: one that is given up must not take the others with it
            turn.add_done_callback(self._turns.discard)
        return await one.answer

    async def _take_turns(self, route: Request) -> None:
        while waiting := self._waiting[route]:
            self._waiting[route] = []
            notes: list[str] = []
            try:
                outcomes = await self._in_thread(partial(self._filed, waiting, notes))
            except Exception as fault:  # noqa: BLE001  (it is raised where each message was handed over)
                for one in waiting:
                    if not one.answer.done():
                        one.answer.set_exception(fault)
                continue
            for note in notes:
                self._told(note, True)
            for one, outcome in zip(waiting, outcomes, strict=True):
                if not one.answer.done():
                    one.answer.set_result(outcome)
        del self._waiting[route]

    # -- in a thread -------------------------------------------------------------------------------------------------

    def _filed(self, waiting: Sequence[_Waiting], notes: list[str]) -> list[_Outcome]:
        """File the messages of one route together, or say what is to be done with them."""
        route = self._route(waiting[0].request)
        if not isinstance(route, _Here):
            return [route] * len(waiting)
        bound_s = LATE_PASSED_ON_SECS if waiting[0].request.forwarded else LATE_SECS
        late = [self._late(bound_s, one.begun) for one in waiting]
        in_time = [one.request for one, refused in zip(waiting, late, strict=True) if refused is None]
        outcome = self._appended(in_time, route, notes) if in_time else Filed()
        return [refused or outcome for refused in late]

    def _route(self, request: Request) -> NotFiled | _Elsewhere | _Hub | _Here:
        """Choose the route (docs/wire.md, Filing)."""
        home = self._home
        nowhere = self._nowhere(request)
        if nowhere is not None:
            return nowhere
        try:
            wait_s = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT, self._environ)
        except Misuse as error:
            return _failed(error.sentence)
        own = mounts.lock_identity(home)
        is_hub = topology.names_hub(self._environ, self._host, home.disk) or mounts.is_on_own_disk(home)
        try:
            record = mounts.lock_record(home)
        except OSError as error:
            return _failed(f"the inbox lock record at {home.lock_manager} could not be read: {error.strerror}")
        if record is None or record.manager != own or own == mounts.NO_MANAGER:
            return _failed(mounts.not_this_manager(home, record, own)) if is_hub else _Hub(wait_s)
        refused = self._refused_by_registry(request.to)
        if refused == _UNLISTED:
            return _Elsewhere(may_offer=is_hub)
        return refused if isinstance(refused, NotFiled) else _Here(own, wait_s)

    def _nowhere(self, request: Request) -> NotFiled | None:
        """Return why there is nothing to route: no comm home, or an offer of what is not for a session of this box."""
        with suppress(OSError):  # what cannot be looked at is told by the next step
            if not self._home.disk.exists(self._home.path):
                return _not_here(request.to)
        refused = self._refused_by_registry(request.to, own=True) if request.offered else ""
        if refused == _UNLISTED:
            return _not_here(request.to)
        return refused if isinstance(refused, NotFiled) else None

    def _late(self, bound_s: float, begun: float) -> NotFiled | None:
        """Return the refusal of what comes to its turn too late for whoever waits for its answer."""
        if self._home.clock.monotonic() - begun <= bound_s:
            return None
        return _failed(f"this daemon was busy for {bound_s:g}s — nothing was appended")

    def _refused_by_registry(self, to: str, *, own: bool = False) -> NotFiled | str:
        """Return why the registry speaks against a handle; "" when it does not. `own` asks for one of this very box."""
        book = registry.read(self._home)
        if isinstance(book, registry.Unread):
            if book.missing:
                return _not_here(to)
            return _failed(f"the registry could not be read, so @{to} is unverified; nothing was filed")
        entry = book.entry(to)
        host = entry.get("host") if entry is not None else None
        if not isinstance(host, str) or not host or (own and host.lower() != self._host.lower()):
            return _UNLISTED
        if not registry.is_live(entry, self._home.clock.now()):
            return NotFiled("no_live_session", f"no live session holds @{to}")
        return ""

    def _appended(self, requests: Sequence[Request], route: _Here, notes: list[str]) -> Filed | NotFiled:
        """Append the lines of messages to one handle: all of them are kept, or none."""
        home, to = self._home, requests[0].to
        now = stamp(home.clock.now())
        lines = [frames.frame(one.sender, "" if one.broadcast else to, REPO, one.text, now) for one in requests]
        outcome = inbox.file_lines(home, to, b"".join(lines), route.manager, route.wait_s)
        if outcome.cut_bytes:
            path = home.inbox(to)
            notes.append(f"cut {outcome.cut_bytes} bytes of an unterminated line a dead writer left in {path}")
        return _failed(outcome.reason) if isinstance(outcome, inbox.NotFiled) else Filed()

    def _forwarded(self, request: Request, begun: float, wait_s: float) -> Filed | NotFiled:
        """Hand a message to the hub of this folder, once, and pass its verdict on."""
        late = self._late(LATE_PASSED_ON_SECS, begun)
        if late is not None:
            return late
        if request.forwarded:
            return _failed(f"a forwarded frame reached a daemon that is not its folder's hub ({self._host})")
        endpoint = endpoints.way_to_hub(self._home, self._environ, self._host)
        if isinstance(endpoint, Unlisted):
            return _failed(f"this box's hosts.toml cannot be read, so it names no hub: {endpoint.why}")
        asker = wire.Caller(self._host, f"sotd-{self._host}", "cli")
        seconds = wait_s + PASSED_ON_SECS
        answer = wire.ask(self._home.clock, endpoint, asker, "comm.file", request.passed_on(), seconds, who="the hub")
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


def _failed(sentence: str) -> NotFiled:
    return NotFiled("file_failed", sentence)
