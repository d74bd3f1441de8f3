"""Implements the `comm.file` request, which appends a client's message to an inbox.

Checks follow the order in docs/reference/socket.md. Each delivery rereads the file that says how inboxes are locked.
This daemon appends only if that file's first line names the daemon's own locking method and is not just `none`
(RT1-22). If it may not append and runs on the hub, it refuses and says how to recover. On any other machine it forwards
the message to the hub once and relays the reply (RT1-23). A message from the hub is delivered only to a local address,
and is never forwarded.

An `ok` reply means that the message is flushed to disk. Each blocking step has its own thread, so a locked inbox delays
no other request. Messages that arrive while their inbox is being written are written together next, then answered.
A message is not appended if its sender would time out before the reply.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import UsageError
from sot_tui.base.records import Record
from sot_tui.client import endpoints, rpc, topology
from sot_tui.client.links import FORWARD_GRACE_SECS, NOT_HERE
from sot_tui.comm import frames, inbox, inbox_lock, mounts, names, registry
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner

type OfferToLinks = Callable[["DeliveryRequest"], Awaitable["InboxDeliverySuccess | InboxDeliveryFailure"]]
"""Offers a message to every machine linked to this hub, and returns their combined result (RT2-03)."""

REPO = "daemon"
"""The project name written in messages that a daemon files (docs/reference/socket.md)."""
APPEND_DEADLINE_SECS = 2.5
"""No append starts after this delay: adding the lock wait, the sender would time out before the response."""
FORWARD_DEADLINE_SECS = FORWARD_GRACE_SECS
"""The same deadline for messages forwarded from or to another daemon, which waits this long plus the lock wait."""


class DeliveryRequest(Record):
    """A message to append to an inbox."""

    sender: str
    to: str
    text: str
    broadcast: bool = False
    forwarded: bool = False
    """Whether another daemon forwarded it. If so, it is not forwarded again."""
    offered: bool = False
    """Whether the hub offered it over the link. If so, it is filed only for a handle on this machine."""

    def to_forwarding_payload(self) -> dict[str, object]:
        """Return the payload for forwarding this message to another daemon."""
        return {"from": self.sender, "to": self.to, "text": self.text, "broadcast": self.broadcast, "forwarded": True}


class InboxDeliverySuccess(Record):
    """The message was appended to the inbox and flushed to disk."""


class InboxDeliveryFailure(Record):
    """The message was not appended to any inbox."""

    code: str
    message: str


async def refuse_remote_delivery(request: DeliveryRequest) -> InboxDeliverySuccess | InboxDeliveryFailure:
    """Refuse to pass a message on to other machines. This is the default for a daemon that is connected to none."""
    return _build_unknown_address_failure(request.to)


class _RecipientNotInRegistry(Record):
    """Routing result: the recipient is not in the local session registry."""

    may_offer: bool


class _ForwardToHubRoute(Record):
    """Routing result: the message must be forwarded to the hub, the machine that relays mail."""

    wait_s: float


class _LocalAppendRoute(Record):
    """Routing result: this daemon appends the message to the inbox itself, using the given kind of file lock."""

    manager: str
    wait_s: float


_Outcome = InboxDeliverySuccess | InboxDeliveryFailure | _RecipientNotInRegistry | _ForwardToHubRoute


class _PendingInboxDelivery(Record):
    """A message waiting to be appended to an inbox with the next batch."""

    request: DeliveryRequest
    started_at: float
    answer: asyncio.Future[_Outcome]


class InboxDeliverer:
    """Routes messages and appends them to inboxes, batching concurrent messages to the same recipient."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        host: str,
        in_thread: ThreadRunner,
        log: Callable[[str, bool], None],
        offers: OfferToLinks = refuse_remote_delivery,
    ) -> None:
        """`in_thread` runs each batch in its own thread. `log` takes a log line and whether it reports a success."""
        self._home = home
        self._environ = environ
        self._host = host
        self._in_thread = in_thread
        self._log = log
        self.offers = offers
        self._waiting: dict[DeliveryRequest, list[_PendingInboxDelivery]] = {}
        """The queued messages for each route with a batch in progress. The key is the request without its content."""
        self._batch_tasks: set[asyncio.Task[None]] = set()

    async def deliver_message(self, request: DeliveryRequest) -> InboxDeliverySuccess | InboxDeliveryFailure:
        """Deliver a message to its recipient's inbox, directly or through another daemon."""
        if not names.is_file_safe_handle(request.to):
            return InboxDeliveryFailure("bad_handle", names.format_invalid_handle_error(request.to))
        started_at = self._home.clock.monotonic()
        outcome = await self._add_message_to_delivery_batch(request, started_at)
        if isinstance(outcome, _ForwardToHubRoute):
            outcome = await self._in_thread(partial(self._forward_to_hub, request, started_at, outcome.wait_s))
        if isinstance(outcome, _RecipientNotInRegistry):
            if not outcome.may_offer or request.forwarded:
                outcome = _build_unknown_address_failure(request.to)
            else:
                late = self._fail_if_sender_timed_out(FORWARD_DEADLINE_SECS, started_at)
                outcome = late or await self.offers(request)
        if isinstance(outcome, InboxDeliveryFailure) and outcome.code == "file_failed":
            self._log(f"mail to @{request.to} was not filed: {outcome.message}", False)
        return outcome

    async def _add_message_to_delivery_batch(self, request: DeliveryRequest, started_at: float) -> _Outcome:
        """Add a message to the next batch for its destination, and await the result.

        The batch starts at once unless another one for that destination is still being written.
        """
        route = request.replace(sender="", text="", broadcast=False)
        pending = _PendingInboxDelivery(request, started_at, asyncio.get_running_loop().create_future())
        if route in self._waiting:
            self._waiting[route].append(pending)
        else:
            self._waiting[route] = [pending]
            task = asyncio.create_task(self._process_message_batches(route), name=f"sot-file-{request.to}")
            self._batch_tasks.add(task)  # a separate task, so cancelling one request does not cancel the batch
            task.add_done_callback(self._batch_tasks.discard)
        return await pending.answer

    async def _process_message_batches(self, route: DeliveryRequest) -> None:
        while waiting := self._waiting[route]:
            self._waiting[route] = []
            notes: list[str] = []
            try:
                outcomes = await self._in_thread(partial(self._append_batch_to_inbox, waiting, notes))
            except Exception as error:  # noqa: BLE001  (re-raised in each waiting request)
                for pending in waiting:
                    if not pending.answer.done():
                        pending.answer.set_exception(error)
                continue
            for note in notes:
                self._log(note, True)
            for pending, outcome in zip(waiting, outcomes, strict=True):
                if not pending.answer.done():
                    pending.answer.set_result(outcome)
        del self._waiting[route]

    # -- blocking steps, run in a thread -------------------------------------------------------------------------------

    def _append_batch_to_inbox(self, waiting: Sequence[_PendingInboxDelivery], notes: list[str]) -> list[_Outcome]:
        """Append a batch of messages to one inbox, and return an outcome for each.

        If this daemon cannot append them itself, the outcome is a refusal or says where to forward them.
        """
        route = self._decide_append_forward_or_refuse(waiting[0].request)
        if not isinstance(route, _LocalAppendRoute):
            return [route] * len(waiting)
        timeout_s = FORWARD_DEADLINE_SECS if waiting[0].request.forwarded else APPEND_DEADLINE_SECS
        late = [self._fail_if_sender_timed_out(timeout_s, pending.started_at) for pending in waiting]
        in_time = [pending.request for pending, refused in zip(waiting, late, strict=True) if refused is None]
        outcome = self._append_messages(in_time, route, notes) if in_time else InboxDeliverySuccess()
        return [refused or outcome for refused in late]

    def _decide_append_forward_or_refuse(
        self, request: DeliveryRequest
    ) -> InboxDeliveryFailure | _RecipientNotInRegistry | _ForwardToHubRoute | _LocalAppendRoute:
        """Decide whether to append a message locally, forward it or refuse it (docs/reference/socket.md, Filing)."""
        home = self._home
        unroutable = self._refuse_if_unroutable(request)
        if unroutable is not None:
            return unroutable
        try:
            wait_s = inbox_lock.read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE, self._environ)
        except UsageError as error:
            return _build_delivery_failure(error.message)
        own_manager = mounts.identify_file_locking_system(home)
        is_hub = topology.is_hub(self._environ, self._host, home.disk) or mounts.is_on_local_disk(home)
        try:
            record = mounts.read_lock_manager_record(home)
        except OSError as error:
            return _build_delivery_failure(
                f"the inbox lock record at {home.lock_manager_file_path} could not be read: {error.strerror}"
            )
        if record is None or record.manager != own_manager or own_manager == mounts.NO_MANAGER:
            if is_hub:
                return _build_delivery_failure(mounts.format_lock_manager_mismatch(home, record, own_manager))
            return _ForwardToHubRoute(wait_s)
        refused = self._check_recipient(request.to)
        if refused == _UNLISTED:
            return _RecipientNotInRegistry(may_offer=is_hub)
        return refused if isinstance(refused, InboxDeliveryFailure) else _LocalAppendRoute(own_manager, wait_s)

    def _refuse_if_unroutable(self, request: DeliveryRequest) -> InboxDeliveryFailure | None:
        """Return a failure if this machine cannot deliver the message, else None.

        It cannot if the mail folder is missing, or if the hub sent the message and its recipient is not online on this
        machine.
        """
        with suppress(OSError):  # the next step reports the error
            if not self._home.disk.exists(self._home.path):
                return _build_unknown_address_failure(request.to)
        refused = self._check_recipient(request.to, local_only=True) if request.offered else ""
        if refused == _UNLISTED:
            return _build_unknown_address_failure(request.to)
        return refused if isinstance(refused, InboxDeliveryFailure) else None

    def _fail_if_sender_timed_out(self, timeout_s: float, started_at: float) -> InboxDeliveryFailure | None:
        """Return a failure if the delivery has waited longer than `timeout_s`, or None if it may go ahead.

        After that time the sender stops waiting, and would never learn that the message was delivered.
        """
        if self._home.clock.monotonic() - started_at <= timeout_s:
            return None
        return _build_delivery_failure(f"this daemon was busy for {timeout_s:g}s — nothing was appended")

    def _check_recipient(self, to: str, *, local_only: bool = False) -> InboxDeliveryFailure | str:
        """Return "" if the recipient is registered and online, `_UNLISTED` if it is not registered, else a failure.

        With `local_only`, a recipient on another machine counts as not registered.
        """
        entries = registry.read_registry(self._home)
        if isinstance(entries, registry.RegistryReadFailed):
            if entries.missing:
                return _build_unknown_address_failure(to)
            return _build_delivery_failure(f"the registry could not be read, so @{to} is unverified; nothing was filed")
        entry = entries.entry(to)
        host = entry.get("host") if entry is not None else None
        if not isinstance(host, str) or not host:
            return _UNLISTED
        if local_only and host.lower() != self._host.lower():
            return _UNLISTED
        if not registry.is_entry_recently_seen(entry, self._home.clock.now()):
            return InboxDeliveryFailure("no_live_session", f"no live session holds @{to}")
        return ""

    def _append_messages(
        self, requests: Sequence[DeliveryRequest], route: _LocalAppendRoute, notes: list[str]
    ) -> InboxDeliverySuccess | InboxDeliveryFailure:
        """Append messages to one inbox, either all of them or none."""
        home = self._home
        to = requests[0].to
        now = format_timestamp(home.clock.now())
        lines = [
            frames.encode_frame(request.sender, "" if request.broadcast else to, REPO, request.text, now)
            for request in requests
        ]
        outcome = inbox.append_lines(home, to, b"".join(lines), route.manager, route.wait_s)
        if outcome.cut_bytes:
            path = home.inbox_path(to)
            notes.append(f"cut {outcome.cut_bytes} bytes of an unterminated line a dead writer left in {path}")
        if isinstance(outcome, inbox.AppendFailed):
            return _build_delivery_failure(outcome.reason)
        return InboxDeliverySuccess()

    def _forward_to_hub(
        self, request: DeliveryRequest, started_at: float, wait_s: float
    ) -> InboxDeliverySuccess | InboxDeliveryFailure:
        """Forward a message to the hub machine, without retrying, and return the hub's result."""
        late = self._fail_if_sender_timed_out(FORWARD_DEADLINE_SECS, started_at)
        if late is not None:
            return late
        if request.forwarded:
            return _build_delivery_failure(
                f"a forwarded frame reached a daemon that is not its folder's hub ({self._host})"
            )
        endpoint = endpoints.read_route_to_hub(self._home, self._environ, self._host)
        if isinstance(endpoint, topology.NoRouteToMachine):
            return _build_delivery_failure(
                f"this box's hosts.toml cannot be read, so it names no hub: {endpoint.reason}"
            )
        caller = rpc.ClientIdentity(self._host, f"sotd-{self._host}", "cli")
        seconds = wait_s + FORWARD_GRACE_SECS
        answer = rpc.send_request(
            self._home.clock,
            endpoint,
            caller,
            "comm.file",
            request.to_forwarding_payload(),
            seconds,
            daemon_name="the hub",
        )
        if isinstance(answer, rpc.NoResponse):
            return _build_delivery_failure(answer.reason)
        if answer.error_message:
            return InboxDeliveryFailure(answer.error_code or "file_failed", answer.error_message)
        if answer.payload.get("ok") is not True:
            return _build_delivery_failure(
                f"the hub answered neither ok nor a refusal: {rpc.format_payload_for_error(answer.payload)}"
            )
        return InboxDeliverySuccess()


_UNLISTED = "unlisted"


def _build_unknown_address_failure(to: str) -> InboxDeliveryFailure:
    return InboxDeliveryFailure(NOT_HERE, f"no box knows that handle: {to}")


def _build_delivery_failure(message: str) -> InboxDeliveryFailure:
    return InboxDeliveryFailure("file_failed", message)
