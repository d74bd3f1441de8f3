"""Builds the push notifications that come from the engine itself, and not from an agent's hook.

They report new mail for the user, a stuck registry lock, and waiting agents that no hook reports (`unhooked_needs`).
They bypass the notify socket, which is only for hooks. Each push's key is saved in `PushQueueState`, so nothing is
pushed twice after a restart or when another engine takes over. This module also decides which inbox lines are new; mail
that arrived before the engine first ran is not pushed. All functions are pure.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import starmap
from typing import Any

from msgspec.structs import astuple

from sot_tui.base.clock import format_age
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.records import Record
from sot_tui.comm import frames
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.notify import event as events, text
from sot_tui.notify.decide import BLOCKED, DONE, INFO, PushNotification
from sot_tui.notify.event import NotifyEvent

WEDGED_SECS = 90.0
"""A lock held this long is pushed. Every engine writes once a minute, which clears a dead holder's lock."""
MAX_MARKS = 32
"""How many of an inbox's newest lines are remembered, to find our position again after truncation."""
MAX_NEEDS = 1000
"""How many pushed needs are remembered."""

MAX_SEPARATE_PUSHES = 3
"""Up to this many new messages get a push each. More are combined into one."""
MAX_QUEUED = 100
"""The maximum length of the send queue. The oldest pushes are dropped."""
FIRST_PAUSE = 30.0
LONGEST_PAUSE = 900.0
"""The initial and maximum backoff, in seconds, before a failed push is retried."""
MAX_AGE_SECS = 86400.0
"""A push that could not be sent for this long is dropped."""

MAIL = "Mail"
LOCK = "WedgedLock"
DIGEST = "Digest"
TEST = "Test"
NEED = "Need"
FINISHED = "Finished"
ASKED = "Request"
TAPPED = "Tap"
LIMITED = "LimitDigest"
"""The event names of these pushes in the decision log."""
REASONS = {
    MAIL: "mail to the operator",
    LOCK: "wedged registry lock",
    DIGEST: "quiet hours are over",
    NEED: "a need that no hook tells of",
    FINISHED: "a finished turn that no hook tells of",
    ASKED: "a request that waits for you",
    TAPPED: "the result of your tap",
    LIMITED: "held back by the server's limit",
    TEST: "asked for as a test",
}
RETRIED_KINDS = frozenset({MAIL, LOCK, DIGEST, NEED, FINISHED, ASKED, TAPPED, LIMITED})
"""The kinds of push that are retried. A failed test push is reported to the user instead."""
HARNESS = "sot-tui"
"""The harness name of these events in the decision log."""

_HELD_PHASES = frozenset(
    {
        RegistryLockPhase.HELD,
        RegistryLockPhase.OLDER_VERSION,
        RegistryLockPhase.UNPARSABLE,
        RegistryLockPhase.UNREADABLE,
    }
)


class InboxLineFingerprint(Record):
    """Identifies an inbox line by number and checksum, since line numbers can be reused."""

    line: int
    mark: str
    """`<crc>-<len>` of its bytes."""


class ScannedInboxLine(Record):
    """A line read from the user's inbox."""

    at: InboxLineFingerprint
    line: bytes
    read: bool
    """Whether the user's cursor has passed it."""


class QueuedPush(Record):
    """A push notification in the engine's send queue."""

    key: str
    about: str
    title: str
    body: str
    made: float
    """Seconds since the epoch."""
    tries: int = 0
    begun: bool = False
    """Whether sending has started. If the engine then exits, the push may have arrived and is not sent again."""
    after: float = 0.0
    """The earliest time for a retry, in seconds since the epoch."""

    @property
    def as_push_notification(self) -> PushNotification:
        """This queued push as the `PushNotification` that `PushSender` sends."""
        return PushNotification(self.title, self.body, {NEED: BLOCKED, FINISHED: DONE}.get(self.about, INFO))


class PushQueueState(Record):
    """The push notifications waiting to be sent, and a record of those already sent."""

    mail: Mapping[str, tuple[InboxLineFingerprint, ...]] = {}
    """The newest lines seen in each handle's inbox. A missing handle has never been scanned."""
    lock: str = ""
    """The key of the stuck lock that was pushed, until the lock is released."""
    waiting: tuple[QueuedPush, ...] = ()
    needs: tuple[str, ...] = ()
    """The keys of the most recently pushed needs."""


def find_new_inbox_lines(
    seen: Sequence[InboxLineFingerprint], lines: Sequence[ScannedInboxLine]
) -> list[ScannedInboxLine] | None:
    """Return the inbox lines that were added since the previous read.

    `seen` identifies the lines found by the previous read. Returns None if all of those lines have since disappeared
    from the inbox, because old and new lines then cannot be told apart.
    """
    present = {line.at for line in lines}
    last = max((mark.line for mark in seen if mark in present), default=0)
    if seen and not last:
        return None
    return [line for line in lines if line.at.line > last]


def queue_mail_pushes(
    queue: PushQueueState,
    handle: str,
    new: Sequence[ScannedInboxLine],
    marks: Sequence[InboxLineFingerprint],
    host: str,
    now: float,
    find_program: Callable[[str], str] = lambda _: "",
) -> PushQueueState:
    """Return the push queue with phone notifications added for an inbox's new unread messages.

    Mail that is already in an inbox when it is read for the first time is not pushed. `find_program` returns the name
    of the program at an address, or "".
    """
    mail = {**queue.mail, handle: tuple(marks[-MAX_MARKS:])}
    if handle not in queue.mail:
        return queue.replace(mail=mail)
    unread = [line for line in new if not line.read and frames.is_message_addressed_to(line.line, handle)]
    known = {push.key for push in queue.waiting}
    pushes = [push for push in _build_mail_pushes(handle, unread, host, now, find_program) if push.key not in known]
    return queue.replace(mail=mail, waiting=(*queue.waiting, *pushes)[-MAX_QUEUED:])


def queue_push_if_registry_lock_stuck(
    queue: PushQueueState, lock: RegistryLockState, host: str, now: float, wedged_s: float = WEDGED_SECS
) -> PushQueueState:
    """Return the push queue with a warning added if the agent registry's lock is stuck.

    The user is warned only once for each stuck lock.
    """
    if lock.phase is RegistryLockPhase.FREE:
        return queue.replace(lock="")
    key = f"{lock.phase.name}:{lock.record}"
    held = lock.held_seconds(now)
    if lock.phase not in _HELD_PHASES or not lock.is_stuck or held < wedged_s or key == queue.lock:
        return queue
    holder_text = f"by {lock.holder} " if lock.holder else ""
    body = (
        f"{lock.status_label.capitalize()} {holder_text}for {format_age(held)}: "
        f"{lock.verdict or 'its holder is not known'}"
    )
    push = QueuedPush(
        f"{LOCK}:{key}",
        LOCK,
        f"address book locked · {host}",
        text.truncate_end(text.strip_markdown(body), text.COMPOSED_BYTES),
        now,
    )
    return queue.replace(lock=key, waiting=(*queue.waiting, push)[-MAX_QUEUED:])


def queue_pushes_for_waiting_agents(
    queue: PushQueueState, pushes: Iterable[QueuedPush], closed: set[str]
) -> PushQueueState:
    """Return the push queue with `pushes` about waiting agents added, except those that were queued before.

    `closed` holds the deduplication keys of dialogs that have closed. These keys are removed from the record, so that
    the same dialog gets a new push if it opens again.
    """
    new = [push for push in pushes if push.key not in queue.needs]
    needs = (*(key for key in queue.needs if key not in closed), *(push.key for push in new))[-MAX_NEEDS:]
    return queue.replace(needs=needs, waiting=(*queue.waiting, *new)[-MAX_QUEUED:])


def record_pushed_dialogs(
    queue: PushQueueState, dialogs: Iterable[tuple[str, str, bool]], *, has_buttons: bool
) -> PushQueueState:
    """Return the push queue with Codex dialogs marked as pushed, so that none is pushed twice.

    Each item of `dialogs` is (push key, request key, whether a push is due), from `iter_codex_dialog_dedup_keys`. A
    dialog is marked under both keys if it is already marked under one. If `has_buttons` is true, every due dialog is
    marked too, because it gets a separate push with answer buttons.
    """
    for push_key, request_key, is_due in dialogs:
        if has_buttons and is_due and push_key not in queue.needs:
            queue = queue.replace(needs=(*queue.needs, push_key))
        queue = record_shared_causes(queue, [(push_key, request_key)])
    return queue


def record_shared_causes(queue: PushQueueState, groups: Iterable[Sequence[str]]) -> PushQueueState:
    """Return the push queue with every key of a group marked as pushed, if one of them is."""
    known = queue.needs
    for keys in groups:
        if any(key in known for key in keys):
            known = (*known, *(key for key in keys if key not in known))
    return queue.replace(needs=known[-MAX_NEEDS:])


def find_next_due_push(queue: PushQueueState, now: float) -> QueuedPush | None:
    """Return the next queued push that is ready to send, if any."""
    return next((push for push in queue.waiting if not push.begun and push.after <= now), None)


def mark_push_as_sending(queue: PushQueueState, push: QueuedPush) -> PushQueueState:
    """Return the push queue with `push` marked as being sent."""
    return _replace_queued_push(queue, push.key, push.replace(begun=True))


def remove_push(queue: PushQueueState, push: QueuedPush) -> PushQueueState:
    """Return the push queue without `push`. Call it once the push is delivered, postponed or given up on."""
    return _replace_queued_push(queue, push.key, None)


def schedule_retry(queue: PushQueueState, push: QueuedPush, now: float) -> PushQueueState:
    """Return the push queue with a retry scheduled for a failed push. A push that is too old is dropped instead."""
    if now - push.made >= MAX_AGE_SECS:
        return remove_push(queue, push)
    after = now + compute_retry_delay(push.tries)
    return _replace_queued_push(queue, push.key, push.replace(begun=False, tries=push.tries + 1, after=after))


def compute_retry_delay(tries: int) -> float:
    """Return the retry backoff in seconds, given the number of earlier failures."""
    return min(LONGEST_PAUSE, FIRST_PAUSE * float(1 << min(tries, 10)))


def drop_interrupted_pushes(queue: PushQueueState) -> tuple[PushQueueState, int]:
    """Drop the pushes that were still being sent when an engine exited.

    Returns the new push queue and the number of pushes dropped.
    """
    remaining = tuple(push for push in queue.waiting if not push.begun)
    return queue.replace(waiting=remaining), len(queue.waiting) - len(remaining)


def make_placeholder_event_for_log(about: str, key: str) -> NotifyEvent:
    """Build a dummy hook event for a push that the engine sends itself, since each log entry needs an event."""
    return events.NotifyEvent(
        version=1,
        harness=HARNESS,
        session_id="",
        kind=events.IGNORED,
        source_event=about,
        cwd="",
        completion_id=key,
        user="",
        assistant="",
        notification_type="",
        message="",
        agent_id="",
        agent_type="",
        goal_active=False,
    )


# Storage


def encode_push_queue_state(queue: PushQueueState) -> dict[str, Any]:
    """Convert the push queue to JSON data. An inbox line's fingerprint is stored as a pair."""
    mail = {handle: [astuple(mark) for mark in marks] for handle, marks in queue.mail.items()}
    return {**encode_value(queue), "mail": mail}


def decode_push_queue_state(data: Any) -> PushQueueState:
    """Rebuild the push queue from JSON data, as a `parse` function of `JsonFile` does."""
    mail = decode_stored(dict[str, tuple[tuple[int, str], ...]], data["mail"])
    return PushQueueState(
        {handle: tuple(starmap(InboxLineFingerprint, marks)) for handle, marks in mail.items()},
        decode_stored(str, data["lock"]),
        decode_stored(tuple[QueuedPush, ...], data["waiting"]),
        decode_stored(tuple[str, ...], data.get("needs", [])),
    )


# Wording


def _build_mail_pushes(
    handle: str, lines: Sequence[ScannedInboxLine], host: str, now: float, find_program: Callable[[str], str]
) -> list[QueuedPush]:
    if len(lines) <= MAX_SEPARATE_PUSHES:
        return [_build_mail_push(handle, line, _name_sender(line, find_program), host, now) for line in lines]
    senders = list(dict.fromkeys(_name_sender(line, find_program) for line in lines))
    body = text.truncate_end(text.strip_markdown(f"From {', '.join(senders)}"), text.COMPOSED_BYTES)
    last = lines[-1].at
    return [QueuedPush(f"{MAIL}:{handle}:{last.line}:{last.mark}", MAIL, f"{len(lines)} messages · {host}", body, now)]


def _build_mail_push(handle: str, line: ScannedInboxLine, sender: str, host: str, now: float) -> QueuedPush:
    message = frames.parse_inbox_line(line.line)
    body = (
        text.truncate_end(text.strip_markdown(message.msg if message else ""), text.COMPOSED_BYTES)
        or "a message without a text"
    )
    return QueuedPush(
        f"{MAIL}:{handle}:{line.at.line}:{line.at.mark}",
        MAIL,
        f"message from {sender} · {host}",
        body,
        now,
    )


def _name_sender(line: ScannedInboxLine, find_program: Callable[[str], str]) -> str:
    """Return "Codex @shop". The program comes first, because a phone cuts off the end of a title."""
    message = frames.parse_inbox_line(line.line)
    sender = message.sender if message else ""
    address = text.truncate_end(text.strip_markdown(sender), 64) or "?"
    return f"{find_program(sender)} @{address}".lstrip()


def _replace_queued_push(queue: PushQueueState, key: str, replacement: QueuedPush | None) -> PushQueueState:
    pushes = (replacement if push.key == key else push for push in queue.waiting)
    return queue.replace(waiting=tuple(push for push in pushes if push is not None))
