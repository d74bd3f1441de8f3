"""An independent model of what the agent list must show. It shares no code with the product.

It uses only the standard library. A `World` holds plain values: registry entries, mailboxes, a lock and a clock.
Details of presentation (the wording for a stale status, column widths) are left out or matched by prefix. Every
character used here is one cell wide, so width equals length.
"""

import json
import math
import re
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NamedTuple

LIVE_SECS = 600
"""LIV-01: the age of `last_seen`, in seconds, at which a handle goes stale."""
DOUBT_SECS = 300
"""The default age of `status_at` at which `working` turns into `working?`."""
STUCK_LOCK_SECS = 2
"""A lock held for more than two seconds raises a banner."""
SHAPES = {
    "blocked": "◆",
    "done": "✓",
    "working": "●",
    "waiting": "◌",
    "idle": "○",
    "no signal": "?",
    "you": "◇",
    "stale": "╌",
}
DEFAULT_SUMMARIES = {
    "blocked": "Asking",
    "done": "Finished",
    "working": "Working",
    "waiting": "Waiting",
    "idle": "Idle",
}
"""The text shown for an agent that has no summary."""
NEEDS, WORKING, QUIET = range(3)
UNLISTED = "FAILED: the registry could not be read; nothing was listed"
"""WRI-17: the message for an unreadable registry."""

_STAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")


def stamp(at: float) -> str:
    return datetime.fromtimestamp(math.floor(at), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_timestamp(text: object) -> float | None:
    if not isinstance(text, str) or not _STAMP.fullmatch(text):
        return None
    return datetime.strptime(text, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC).timestamp()


def age(since: float | None, now: float) -> str:
    """Return an age in one unit, the largest that fits."""
    if since is None:
        return "–"
    left = max(0, int(now - since))
    sizes = ((86400, "d"), (3600, "h"), (60, "m"))
    return next((f"{left // size}{unit}" for size, unit in sizes if left >= size), f"{left}s")


def matches_truncated(shown: str, text: str) -> bool:
    """Return whether `shown` is all of `text`, or its beginning followed by an ellipsis."""
    return shown == text.rstrip() or (shown.endswith("…") and len(shown) > 4 and text.startswith(shown[:-1]))


def derive_state(entry: dict[str, Any]) -> tuple[str, str]:
    """Derive the state and summary from an entry's fields. The first matching rule wins (WRK-04)."""

    def text(name: str) -> str:
        value = entry.get(name)
        return value if isinstance(value, str) else ""

    have = {name for name in ("dialog", "question", "floor", "waiting", "done") if entry.get(name) not in (None, False)}
    if "dialog" in have:
        return "blocked", text("dialog")
    if "question" in have and "floor" not in have:
        return "blocked", text("question")
    if "floor" in have:
        return "working", text("note")
    if "waiting" in have:
        return "waiting", text("waiting")
    return ("done" if "done" in have else "idle"), text("note")


def cksum(data: bytes) -> int:
    """Return the POSIX `cksum` checksum: a bitwise CRC of the data followed by its length."""
    length = len(data)
    tail = b""
    while length:
        tail += bytes([length & 0xFF])
        length >>= 8
    crc = 0
    for byte in data + tail:
        crc ^= byte << 24
        for _ in range(8):
            crc = ((crc << 1) ^ 0x04C11DB7 if crc & 0x80000000 else crc << 1) & 0xFFFFFFFF
    return crc ^ 0xFFFFFFFF


@dataclass
class Mailbox:
    """One inbox and its cursor."""

    lines: list[bytes] = field(default_factory=list)
    """The complete lines, without their newlines."""
    torn: bytes = b""
    """A partial last line, left by a writer that died."""
    shown: int = 0
    """The number of lines that the cursor has passed."""
    broken: bool = False
    """Whether the inbox's path is something other than a file."""

    def unread(self, handle: str) -> tuple[int, str]:
        """Return the number of unread messages from others to `handle`, and the oldest one's timestamp."""
        timestamps = self._unread_timestamps(handle)
        return len(timestamps), timestamps[0] if timestamps else ""

    def _unread_timestamps(self, handle: str) -> list[str]:
        """Return the timestamps of the messages after the cursor that others sent to `handle`."""
        timestamps: list[str] = []
        for line in self.lines[self.shown :]:
            try:
                frame = json.loads(line)
            except ValueError:
                continue
            if isinstance(frame, dict) and frame.get("to") == handle and frame.get("from") != handle:
                timestamps.append(str(frame.get("ts", "")))
        return timestamps

    def cursor(self, form: str) -> bytes:
        """Return the cursor file's contents: a line count, followed by a checksum unless `form` is `count`."""
        if form == "count" or not self.shown:
            return b"%d\n" % self.shown
        line = self.lines[self.shown - 1].replace(b"\0", b"")
        return b"%d %d-%d\n" % (self.shown, cksum(line), len(line))


class Lock(NamedTuple):
    """The registry lock."""

    record: str
    taken_at: float
    """The lock file's wall-clock time."""
    taken_mono: float
    dead: bool = False
    """Whether this machine can prove that the holder is dead."""


class Line(NamedTuple):
    """The expected contents of one list entry."""

    state: str
    summary: str | None
    """None if the model does not predict the wording."""
    since: float | None


@dataclass
class World:
    """All the state that determines what the list shows."""

    now: float
    mono: float
    host: str
    operator: str
    entries: dict[str, Any] = field(default_factory=dict)
    """The entries of the last registry that could be read."""
    readable: bool = True
    boxes: dict[str, Mailbox] = field(default_factory=dict)
    counted: dict[str, tuple[int, str]] = field(default_factory=dict)
    """The last successful unread count for each registered handle."""
    lock: Lock | None = None
    snoozed: dict[str, tuple[object, ...]] = field(default_factory=dict)
    selected: str | None = None
    sort_keys: dict[str, tuple] = field(default_factory=dict)

    def box(self, handle: str) -> Mailbox:
        return self.boxes.setdefault(handle, Mailbox())

    def count(self) -> None:
        """Recount the unread mail of all registered handles. An unreadable inbox keeps its previous count."""
        self.counted = {handle: self._count(handle) for handle in self.entries}

    def _count(self, handle: str) -> tuple[int, str]:
        box = self.box(handle)
        return self.counted.get(handle, (0, "")) if box.broken else box.unread(handle)

    # -- one handle ----------------------------------------------------------------------------------------------------

    def state_and_summary(self, handle: str) -> tuple[str, str]:
        """Return a registry entry's state and summary. The state is `no signal` if it reports nothing."""
        entry = self.entries[handle]
        if not isinstance(entry, dict):
            return "no signal", ""
        if entry.get("state") in ("blocked", "done", "working", "waiting", "idle"):
            summary = entry.get("summary")
            return entry["state"], summary if isinstance(summary, str) else ""
        facts = ("floor", "dialog", "question", "waiting", "done")
        if all(entry.get(name) in (None, False) for name in facts):
            return "no signal", ""
        return derive_state(entry)

    def value(self, handle: str, name: str) -> object:
        entry = self.entries[handle]
        return entry.get(name) if isinstance(entry, dict) else None

    def since(self, handle: str, name: str) -> float | None:
        return parse_timestamp(self.value(handle, name))

    def is_live(self, handle: str) -> bool:
        seen = self.since(handle, "last_seen")
        return seen is not None and math.floor(self.now) - seen < LIVE_SECS

    def is_here(self, handle: str) -> bool:
        host = self.value(handle, "host")
        return isinstance(host, str) and host.lower() == self.host.lower()

    def is_done(self, handle: str) -> bool:
        """Return whether the entry's `done` field is set. Viewing the agent on this machine clears it."""
        return self.value(handle, "done") not in (None, False)

    def project(self, handle: str) -> str:
        if handle == self.operator:
            return "You"
        host = self.value(handle, "host")
        return handle.removesuffix(f"-{host.lower()}" if isinstance(host, str) else "").replace("-wt-", "/")

    def group(self, handle: str) -> tuple[str, str, str]:
        """Return the project that an agent's folder belongs to, and its machine."""
        root = self.value(handle, "root")
        host = self.value(handle, "host")
        folder = root.partition("-wt-")[0] if isinstance(root, str) else ""
        machine = "" if self.is_here(handle) else host if isinstance(host, str) and host else "another machine"
        return (folder.rpartition("/")[2] or self.name(handle)).casefold(), machine, folder

    def name(self, handle: str) -> str:
        """Return the project's name, with its machine added if that is remote and the name is ambiguous."""
        project = self.project(handle)
        clashes = any(other != handle and self.project(other) == project for other in self.entries)
        return f"{project}@{self.value(handle, 'host')}" if clashes and not self.is_here(handle) else project

    def line(self, handle: str) -> Line:
        unread, oldest = self.counted.get(handle, (0, ""))
        messages = "messages" if unread > 1 else "message"
        state, summary = self.state_and_summary(handle)
        if handle == self.operator:
            return Line("you", f"{unread} {messages} for you" if unread else "No new messages", parse_timestamp(oldest))
        if not isinstance(self.entries[handle], dict):
            return Line("no signal", None, None)
        if not self.is_live(handle):
            label = f"Offline, {unread} unread {messages}" if unread else "Offline"
            return Line("stale", label, self.since(handle, "last_seen"))
        since = self.since(handle, "status_at")
        if state == "no signal":
            return Line(state, None, self.since(handle, "joined"))
        if state == "working" and (since is None or self.now - since >= DOUBT_SECS):
            summary = f"Working? {summary}"
        if state == "waiting" and summary.startswith("for "):
            summary = f"Waiting {summary}"
        return Line(state, summary or DEFAULT_SUMMARIES[state], since)

    def list_tails(self, handle: str) -> list[str]:
        """Return the ways in which an entry may end, with its unread count and age. The fullest comes first."""
        unread = self.counted[handle][0]
        since = self.line(handle).since
        notes = [""]
        if self.box(handle).broken:
            notes = ["inbox unreadable", "!"]
        elif unread and self.line(handle).state not in ("you", "stale"):
            notes = [f"{unread} unread", ""]
        ages = [""] if since is None else [age(since, self.now), ""]
        return [f"{note} *{shown_age}" for note in notes for shown_age in ages]

    # -- agents that need the user -------------------------------------------------------------------------------------

    def snooze_key(self, handle: str) -> tuple[object, ...]:
        """Return the values that a snooze is tied to. The snooze ends when any of them changes."""
        state = self.state_and_summary(handle)[0]
        at = self.value(handle, "status_at")
        recorded = "" if state == "no signal" else state
        return (recorded, at if isinstance(at, str) else "", *self.counted.get(handle, (0, "")))

    def is_snoozed(self, handle: str) -> bool:
        return self.snoozed.get(handle) == self.snooze_key(handle)

    def need_of(self, handle: str) -> tuple[int, float] | None:
        """Return the priority and start time of an agent's need for attention, or None. Ignores snoozing."""
        state, _ = self.state_and_summary(handle)
        unread, oldest = self.counted.get(handle, (0, ""))
        if handle == self.operator:
            return (3, parse_timestamp(oldest) or 0.0) if unread else None
        if state == "blocked" or (state == "done" and self.is_done(handle) and self.is_here(handle)):
            return int(state == "done"), self.since(handle, "status_at") or 0.0
        return (2, self.since(handle, "last_seen") or 0.0) if unread and not self.is_live(handle) else None

    def sort_key(self, handle: str) -> tuple:
        """Sort agents that need attention by priority and age, the others by project, and the user last."""
        group = self.group(handle)
        project = (self.project(handle).lower().split("/"), handle)
        need = self.need_of(handle)
        if need and not self.is_snoozed(handle):
            return (NEEDS, (1, group, need[1]) if need[0] == 1 else need, (group, project))
        project = (group, project)
        return WORKING if self.line(handle).state in ("working", "waiting") else QUIET, handle == self.operator, project

    def update_sort_keys(self) -> None:
        """Sort the entries again. A selected entry keeps its position for as long as it needs attention."""
        previous = self.sort_keys
        self.sort_keys = {handle: self.sort_key(handle) for handle in self.entries}
        if self.selected in previous and self.selected in self.needs() and previous[self.selected][0] == NEEDS:
            self.sort_keys[self.selected] = previous[self.selected]

    def order(self) -> list[str]:
        return sorted(self.sort_keys, key=self.sort_keys.get)

    def needs(self) -> list[str]:
        return [handle for handle in self.entries if self.sort_key(handle)[0] == NEEDS]

    # -- the lock ------------------------------------------------------------------------------------------------------

    def lock_held_seconds(self) -> float:
        """Return how long the lock has been held, by its file's time or the monotonic clock, whichever is more."""
        if self.lock is None:
            return 0.0
        return max(0.0, self.now - self.lock.taken_at, self.mono - self.lock.taken_mono)

    def is_lock_stuck(self) -> bool:
        return self.lock is not None and self.lock_held_seconds() >= STUCK_LOCK_SECS

    def top_bar_text(self, width: int) -> str:
        """Count the agents that need attention, by kind. The user's own messages are counted separately."""
        kinds = [self.need_of(handle)[0] for handle in self.needs() if handle != self.operator]
        words = ("asks" if kinds.count(0) == 1 else "ask", "finished", "offline")
        text = ", ".join(f"{kinds.count(kind)} {words[kind]}" for kind in sorted(set(kinds)))
        return text if len(text) <= width else f"{text.split(',')[0]}, {len(kinds) - kinds.count(min(kinds))} more"
