"""Deduplicates turn-finished events, so that each finished turn is pushed once.

The first event for a turn leaves a record (a claim), keyed by agent program, session, event kind and completion id
(NCL-02). Later events with that key are duplicates. A claim lasts 24 hours (NCL-05), and a duplicate does not renew it
(NCL-06). Up to 10,000 are kept (NCL-07). If a push fails permanently, its claim is removed, but never a newer one
(NCL-09). Claims are kept in memory, so a restart forgets them (NCL-11).
"""

from itertools import takewhile
from threading import Lock

from sot_tui.base.records import Record
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.notify.event import NotifyEvent

CLAIM_TTL_SECS = 24 * 3600.0
"""Counted from the first claim (NCL-05)."""
CAPACITY = 10_000
"""The maximum number of claims (NCL-07)."""


class FinishedTurnKey(Record):
    """The fields that identify a finished turn, used to avoid sending two pushes for it."""

    harness: str
    session_id: str
    kind: str
    completion_id: str


class _TurnPushReservation(Record):
    since: float
    token: int


def make_finished_turn_key(event: NotifyEvent) -> FinishedTurnKey:
    return FinishedTurnKey(event.harness, event.session_id, event.kind, event.completion_id)


class PushedTurnRegistry:
    """A thread-safe record of the finished turns that the notify server has already accepted."""

    def __init__(self, clock: Clock, capacity: int = CAPACITY) -> None:
        self._clock = clock
        self._capacity = capacity
        self._lock = Lock()
        self._last_token = 0
        # Insertion order is also age order, so the oldest claim is always first.
        self._claims: dict[FinishedTurnKey, _TurnPushReservation] = {}

    def __len__(self) -> int:
        with self._lock:
            return len(self._claims)

    def reserve_turn_unless_duplicate(self, key: FinishedTurnKey) -> int | None:
        """Record that a finished turn is being pushed. Return None if it was already recorded.

        Otherwise return a number that the caller can pass to `release_turn_for_retry` to undo this call if the push
        fails.
        """
        with self._lock:
            now = self._clock.monotonic()
            expired = takewhile(lambda turn: now - self._claims[turn].since >= CLAIM_TTL_SECS, self._claims)
            for old in list(expired):
                del self._claims[old]
            if key in self._claims:
                return None
            if len(self._claims) >= self._capacity:
                del self._claims[next(iter(self._claims))]
            self._last_token += 1
            self._claims[key] = _TurnPushReservation(now, self._last_token)
            return self._last_token

    def release_turn_for_retry(self, key: FinishedTurnKey, token: int) -> None:
        """Drop the claim on a finished turn, so that a later event can retry its push.

        Does nothing unless `token` is the number that `reserve_turn_unless_duplicate` returned for the current claim.
        """
        with self._lock:
            claim = self._claims.get(key)
            if claim is not None and claim.token == token:
                del self._claims[key]
