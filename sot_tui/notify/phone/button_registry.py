"""Tracks the answer buttons sent to the phone, and decides what a tap on one does. No I/O.

Tapping a button posts a random code to an ntfy topic. Only the code's hash is stored. The caller must save the
`PushedButtonRegistry` before it sends a push and before it answers an agent. Old taps that are read again after a
restart then repeat no push or answer.
"""

import secrets
from collections.abc import Container, Iterable
from dataclasses import dataclass

from sot_tui.base.records import Record
from sot_tui.notify.phone.switch import hash_secret

BUTTON_TTL_SECS = 900
MAX_PUSHES = 300
"""How many pushes are kept, in addition to those whose need is still open."""
MAX_TAG = 999
MAX_TAPS = 2
"""Only this many taps per push get a response, so that repeated taps cannot use up the daily push limit."""

USED = "Too late: a button for this was already used."
GONE = "Too late: this was answered elsewhere, has changed, or is gone."
EXPIRED = f"Too late: buttons work for {BUTTON_TTL_SECS // 60} minutes. A new push follows if the agent is online."
CHANGED = "Not allowed: its files or your list have changed since the push. A new push follows."
INTERRUPTED = "sot-tui stopped while it passed on your answer. If the agent still waits, a new push follows."


@dataclass(slots=True)
class PushWithButtonsRecord:
    """The stored record of one push notification with answer buttons.

    `made` is when the push was recorded. `used` means that its buttons no longer work, and `under_way` that a tap was
    accepted and is being acted on. `taps` holds the ntfy message ids of the taps that have been handled.
    """

    need: str
    """A hash of the request's full content."""
    title: str
    made: float
    answers: dict[str, int]
    """Answer numbers, keyed by the hash of each button's code."""
    stands: bool = False
    """Whether the push was delivered and not yet tapped, so that its request is not pushed again."""
    used: bool = False
    under_way: bool = False
    taps: tuple[str, ...] = ()
    sequence: str = ""
    """ntfy's sequence id of the push, kept while the push may still be on the phone."""
    tag: int = 0
    """The number in its title and on its buttons; 0 for none."""
    awaits_confirmation: bool = False
    """Whether a tap requested a confirmation push that has not been delivered yet."""
    confirms: bool = False
    """Whether this is a confirmation push."""


class StoredButtons(Record):
    """The contents of `buttons.json`. If it is damaged, only the old buttons stop working."""

    offers: tuple[PushWithButtonsRecord, ...] = ()
    notes: tuple[tuple[str, str], ...] = ()
    switch: str = ""
    """The `trial` of the phone settings under which they were sent."""


class PushedButtonRegistry:
    """The record of pushes with answer buttons, oldest first in `all`.

    A "need" is the key of the agent's request that a push is about, and `waiting` holds the needs that are still open.
    """

    def __init__(self, saved: StoredButtons) -> None:
        self.all = list(saved.offers)
        self.notes = list(saved.notes)
        """Feedback about taps that has yet to be pushed to the user, as (title, text) pairs."""
        for push in self.all:
            # The previous daemon stopped while it was acting on a tap, so the result is unknown.
            if push.under_way:
                self.mark_button_tap_handled(push, INTERRUPTED)

    def to_stored(self, switch: str) -> StoredButtons:
        return StoredButtons(tuple(self.all), tuple(self.notes), switch)

    def get_already_pushed_request_keys(self) -> set[str]:
        """Return the keys of the agent requests that already have an active push and must not be pushed again."""
        return {push.need for push in self.all if push.stands or push.under_way}

    def register_push_and_button_codes(
        self, need: str, title: str, numbers: Iterable[int], now: float
    ) -> tuple[PushWithButtonsRecord, list[str]]:
        """Record a new push, and return it with a random code for each button."""
        codes = {generate_secret_button_code(): number for number in numbers}
        push = PushWithButtonsRecord(
            need,
            title,
            now,
            {hash_secret(code): number for code, number in codes.items()},
            sequence=generate_secret_button_code(),
        )
        for earlier in self.all:
            if earlier.need == need and earlier.sequence and not earlier.used:  # it may have arrived: replace it
                push.sequence = earlier.sequence
                earlier.sequence = ""
        self.all.append(push)
        return push, list(codes)

    def mark_delivered(self, push: PushWithButtonsRecord) -> None:
        """Record that the server accepted a push."""
        push.stands = not push.used
        for earlier in self.all:
            if earlier is not push and earlier.need == push.need:
                earlier.awaits_confirmation = False

    def get_requests_awaiting_confirmation(self) -> set[str]:
        """Return the keys of the agent requests whose tapped answer still needs a confirming tap."""
        return {push.need for push in self.all if push.awaits_confirmation}

    def choose_push_reference_number(self, need: str, waiting: Container[str]) -> int:
        """Return the number that tells a request's next push apart from others, such as 7 for `#7`, or 0 for none.

        `need` is the request's key. A push is numbered if it asks for a confirmation, or if another unanswered request
        has buttons on the phone.
        """
        others = [
            push for push in self.all if push.sequence and push.answers and push.need != need and push.need in waiting
        ]
        last = next((push.tag for push in reversed(self.all) if push.tag), 1)
        return last % MAX_TAG + 1 if others or need in self.get_requests_awaiting_confirmation() else 0

    def list_pushes_to_remove_from_phone(self, waiting: Container[str]) -> list[PushWithButtonsRecord]:
        """Return the pushes to remove from the phone, because a button was used or the request is gone."""
        return [push for push in self.all if push.sequence and (push.used or push.need not in waiting)]

    def forget_oldest_pushes(self, waiting: Container[str]) -> None:
        """Forget all but the newest `MAX_PUSHES` pushes. Keep older ones whose buttons can still be used."""
        self.all[:-MAX_PUSHES] = [push for push in self.all[:-MAX_PUSHES] if push.stands and push.need in waiting]

    def find_push_for_button_tap(self, message_id: str, code: str) -> PushWithButtonsRecord | None:
        """Return the push whose button was tapped.

        Return None if the code is unknown, this tap was already handled, or the push has had `MAX_TAPS` taps.
        """
        code_hash = hash_secret(code)
        match = next((push for push in self.all if code_hash in push.answers), None)
        if match is None or message_id in match.taps or len(match.taps) >= MAX_TAPS:
            return None
        return match

    def accept_button_tap(
        self, push: PushWithButtonsRecord, message_id: str, waiting: Container[str], now: float
    ) -> str:
        """Mark a push's buttons as used. Return "" if the tap is accepted, or else the reason why it is not.

        A tap is refused if the buttons were already used or have expired, or if the request is gone. After an accepted
        tap, the caller must act on it and then call `mark_button_tap_handled`.
        """
        # The clock may have been set back, so a time far in the future also counts as expired.
        is_fresh = abs(now - push.made) <= BUTTON_TTL_SECS
        if push.used:
            reason = USED
        elif push.need not in waiting:
            reason = GONE
        elif is_fresh:
            reason = ""
        else:
            reason = EXPIRED
        push.taps += (message_id,)
        if reason:
            push.used = True
            push.stands = False
        else:
            # A request is answered once, so the buttons of its other pushes stop working too.
            for related in self.all:
                if related.need == push.need:
                    related.used = True
                    related.stands = False
                    related.awaits_confirmation = False
        self.mark_button_tap_handled(push, reason)
        push.under_way = not reason
        return reason

    def mark_button_tap_handled(self, push: PushWithButtonsRecord, note: str) -> None:
        """Record that a button tap has been handled. A non-empty `note` is queued as feedback for the user's phone."""
        push.under_way = False
        if note:
            self.notes.append((push.title, note))


def generate_secret_button_code() -> str:
    """Generate the random secret that a button posts."""
    return secrets.token_hex(16)
