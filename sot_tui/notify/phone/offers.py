"""The book of buttons that were pushed, and what a tap on one comes to. It touches no disk and no network.

A button posts a random code, and the book keeps only its digest. The caller saves the book before a push goes out and
before an answer is given. So all of the answer topic can be read again after a restart: nothing is done twice.
"""

from __future__ import annotations

import secrets
from dataclasses import asdict, dataclass, field
from typing import TYPE_CHECKING, Any

from sot_tui.notify.phone.switch import digest

if TYPE_CHECKING:
    from collections.abc import Container, Iterable

LIFE_SECS = 900
KEPT = 300
"""Offers that are remembered besides those whose need is still open."""
TAGS = 999
TAPS = 2
"""Taps on one push that get a reaction, so that nobody can use up the day's pushes by repeating one."""

USED = "Too late: a button for this was already used."
GONE = "Too late: this was answered elsewhere, has changed, or is gone."
EXPIRED = f"Too late: buttons work for {LIFE_SECS // 60} minutes. A new push follows if the agent is online."
CHANGED = "Not allowed: its files or your list have changed since the push. A new push follows."
CUT_SHORT = "The daemon stopped while it passed on your answer. If the agent still waits, a new push follows."


@dataclass(slots=True)
class Offer:
    """One push with its buttons."""

    need: str
    """The digest of all that the request says."""
    title: str
    made: float
    answers: dict[str, int]
    """The number of each answer, by the digest of its code."""
    stands: bool = False
    """It was delivered and not tapped, so its need gets no other push."""
    used: bool = False
    under_way: bool = False
    taps: list[str] = field(default_factory=list)
    sequence: str = ""
    """ntfy's sequence id of the push, for as long as it may be on the phone."""
    tag: int = 0
    """The number in its title and on its buttons; 0 for none."""
    awaits_confirmation: bool = False
    """Its button asked for the confirming push, which has not been delivered yet."""
    confirms: bool = False
    """It is a confirming push."""


class Offers:
    """The book. What `saved` holds is dropped if it is damaged: that only makes old buttons stop working."""

    def __init__(self, saved: Any) -> None:
        try:
            self.all = [Offer(**one) for one in saved["offers"]]
            self.notes = [(str(title), str(words)) for title, words in saved["notes"]]
            """What the person is yet to be told about their taps."""
        except (KeyError, TypeError, ValueError):
            self.all, self.notes = [], []
        for offer in self.all:
            if offer.under_way:
                self.settle(offer, CUT_SHORT)

    def saved(self) -> dict[str, object]:
        """Return a copy to store."""
        return {"offers": [asdict(one) for one in self.all], "notes": list(self.notes)}

    def pushed(self) -> set[str]:
        """Return the needs that get no further push."""
        return {one.need for one in self.all if one.stands or one.under_way}

    def add(self, need: str, title: str, numbers: Iterable[int], now: float) -> tuple[Offer, list[str]]:
        """Make an offer, and return it with the codes of its buttons."""
        codes = {new_code(): number for number in numbers}
        offer = Offer(need, title, now, {digest(code): number for code, number in codes.items()}, sequence=new_code())
        for earlier in self.all:
            if earlier.need == need and earlier.sequence and not earlier.used:  # it may have arrived: replace it
                offer.sequence, earlier.sequence = earlier.sequence, ""
        self.all.append(offer)
        return offer, list(codes)

    def mark_delivered(self, offer: Offer) -> None:
        """Record that the server has taken a push."""
        offer.stands = not offer.used
        for earlier in self.all:
            earlier.awaits_confirmation &= earlier is offer or earlier.need != offer.need

    def to_confirm(self) -> set[str]:
        """Return the needs whose next push is the confirming one."""
        return {one.need for one in self.all if one.awaits_confirmation}

    def next_tag(self, need: str, waiting: Container[str]) -> int:
        """Return the number for a push whose buttons could be taken for those of another push, else 0."""
        others = [one for one in self.all if one.sequence and one.answers and one.need != need and one.need in waiting]
        last = next((one.tag for one in reversed(self.all) if one.tag), 1)
        return last % TAGS + 1 if others or need in self.to_confirm() else 0

    def outdated(self, waiting: Container[str]) -> list[Offer]:
        """Return the pushes to take off the phone: their button was used, or their request no longer waits."""
        return [one for one in self.all if one.sequence and (one.used or one.need not in waiting)]

    def prune(self, waiting: Container[str]) -> None:
        """Forget the oldest offers."""
        self.all[:-KEPT] = [one for one in self.all[:-KEPT] if one.stands and one.need in waiting]

    def tapped(self, message: str, code: str) -> Offer | None:
        """Return the offer that a message of the answer topic is a new tap on."""
        known = digest(code)
        found = next((one for one in self.all if known in one.answers), None)
        return found if found and message not in found.taps and len(found.taps) < TAPS else None

    def take(self, offer: Offer, message: str, waiting: Container[str], now: float) -> str:
        """Use up an offer. Return why it is too late; else the caller acts on the tap and settles the offer."""
        is_fresh = abs(now - offer.made) <= LIFE_SECS
        why = USED if offer.used else GONE if offer.need not in waiting else "" if is_fresh else EXPIRED
        offer.taps.append(message)
        for one in [offer] if why else [one for one in self.all if one.need == offer.need]:
            one.used, one.stands = True, False
            one.awaits_confirmation &= bool(why)
        self.settle(offer, why)
        offer.under_way = not why
        return why

    def settle(self, offer: Offer, note: str) -> None:
        """Close a tap, with what the person is to be told of it, if anything."""
        offer.under_way = False
        self.notes += [(offer.title, note)] if note else []


def new_code() -> str:
    """Return what one button posts."""
    return secrets.token_hex(16)
