"""Which messages belong together, and in what order. No I/O.

The user reads a thread as a "conversation". The code keeps that word for an agent's transcript.
"""

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Iterable
from enum import Enum
from operator import itemgetter
from typing import NamedTuple

from sot_tui.base.records import Record

CLOCK_SKEW_SECS = 86400.0
"""A time further in the future is ignored. It would put all of its sender's later messages at their thread's end."""
BROADCAST_WINDOW_SECS = 60.0
"""Copies of one broadcast each have their own timestamp, and are filed within this many seconds."""
_SENDER_CHARS = 100
"""More than any address has. Only a damaged line names a longer sender."""


class ThreadKind(Enum):
    PAIR = "pair"
    """What two addresses have written to each other."""
    BROADCAST = "broadcast"
    """What one address has written to all."""
    DAMAGED = "damaged"
    """The lines of one inbox that name no sender."""


class ThreadId(Record):
    kind: ThreadKind
    parties: tuple[str, ...]
    """Their addresses, sorted. They are untrusted text."""


class BroadcastCopy(NamedTuple):
    """What tells the copies of one broadcast from those of another."""

    content: Hashable
    sent_at: float
    inbox: str


def identify_thread(sender: str, inbox: str, *, is_broadcast: bool = False) -> ThreadId:
    sender = sender[:_SENDER_CHARS]
    if not sender:
        return ThreadId(ThreadKind.DAMAGED, (inbox,))
    if is_broadcast:
        return ThreadId(ThreadKind.BROADCAST, (sender,))
    return ThreadId(ThreadKind.PAIR, tuple(sorted({sender, inbox})))


def extract_first_unquoted_line(text: str) -> str:
    """Return a message's preview: its first line that is neither a quote nor a quote's attribution."""
    lines = [line for line in text.split("\n") if line.strip()]
    unquoted = [
        line
        for line, below in zip(lines, [*lines[1:], ""], strict=False)
        if not line.startswith(">") and not (line.endswith(":") and below.startswith(">"))
    ]
    return (unquoted or lines or [""])[0]


def interleave[T](one: Iterable[T], other: Iterable[T], sent_at: Callable[[T], float]) -> list[T]:
    """Merge the two directions of a thread by time. Each keeps its own order, whatever its timestamps say.

    Timestamps are whole seconds. Within one second, the two sides take turns.
    """
    merged = []
    to_speak = deque(one)
    has_spoken = deque(other)
    while to_speak and has_spoken:
        if sent_at(has_spoken[0]) < sent_at(to_speak[0]):
            merged.append(has_spoken.popleft())
        else:
            merged.append(to_speak.popleft())
            to_speak, has_spoken = has_spoken, to_speak
    return [*merged, *to_speak, *has_spoken]


def group_broadcast_copies[T](copies: Iterable[T], describe: Callable[[T], BroadcastCopy]) -> list[dict[str, T]]:
    """Return each broadcast's copies by inbox, the oldest broadcast first."""
    broadcasts: list[dict[str, T]] = []
    by_content: defaultdict[Hashable, list[tuple[float, dict[str, T]]]] = defaultdict(list)
    next_positions: dict[tuple[Hashable, str], int] = {}
    for copy in sorted(copies, key=lambda copy: describe(copy).sent_at):
        content, sent_at, inbox = describe(copy)
        # Copies share no id. The same text is another broadcast if it is much later, or if the inbox has it already.
        alike = by_content[content]
        first_recent = bisect_left(alike, sent_at - BROADCAST_WINDOW_SECS, key=itemgetter(0))
        position = max(first_recent, next_positions.get((content, inbox), 0))
        if position == len(alike):
            broadcasts.append({})
            alike.append((sent_at, broadcasts[-1]))
        _, group = alike[position]
        group[inbox] = copy
        next_positions[content, inbox] = position + 1
    return broadcasts
